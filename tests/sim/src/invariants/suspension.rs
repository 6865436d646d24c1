//! Promises about devices that rest, and commands that are suspended.

pub mod a_command_gives_way_only_for_a_reason;
pub mod a_lender_runs_between_two_loans;
pub mod a_reclaimed_device_lets_go_of_its_work;
pub mod a_resting_device_runs_nothing;
pub mod a_suspension_counts_toward_no_timeout;
pub mod a_suspension_fails_no_command;
pub mod an_older_attempt_wins_only_with_more_work;
pub mod no_command_stays_suspended_in_vain;
pub mod only_a_harmless_command_lends_its_slot;
pub mod reclaiming_devices_changes_no_result;
