//! Promises about stored records, and the answers that come from them.

pub mod a_held_batch_is_not_purged;
pub mod a_list_is_never_ahead_of_its_holder;
pub mod a_refused_submit_leaves_nothing;
pub mod a_reported_end_never_changes_without_a_split;
pub mod a_reported_success_stays;
pub mod a_restored_device_repeats_nothing;
pub mod a_result_names_its_attempt;
pub mod a_result_waits_for_its_owner;
pub mod a_shared_record_arrives_with_its_end;
pub mod a_task_reported_cancelled_does_not_run;
pub mod a_task_reported_cancelled_never_starts;
pub mod an_annotation_reaches_every_copy;
pub mod batch_reports_are_true;
pub mod ended_tasks_are_purged_everywhere;
pub mod equal_facts_give_equal_bytes_and_answers;
pub mod lists_show_the_latest_state;
pub mod no_acked_task_is_lost_while_a_disk_that_stored_it_lives;
pub mod only_reported_tasks_are_purged;
pub mod reports_name_disks_that_have_the_task;
pub mod same_seed_same_trace;
