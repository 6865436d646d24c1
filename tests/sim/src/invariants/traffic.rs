//! Limits on messages, facts and bytes.

pub mod a_returning_device_gets_a_record_once;
pub mod budgets_facts_and_bytes_per_task;
pub mod devices_do_not_answer_each_other_for_ever;
pub mod idle_traffic_is_constant;
pub mod news_does_not_go_from_all_to_all;
