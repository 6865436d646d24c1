//! Promises about the start, the repetition and the end of attempts.

pub mod a_device_that_was_away_overrules_nothing;
pub mod a_lease_is_started_once;
pub mod a_retry_waits_as_long_as_asked;
pub mod a_task_fails_when_its_devices_have_left;
pub mod a_task_starts_after_its_dependencies;
pub mod a_task_that_crashes_devices_fails;
pub mod after_healing_everything_settles;
pub mod an_isolated_device_stops_before_others_start;
pub mod every_task_has_ended_when_the_scene_says;
pub mod finished_work_is_not_repeated;
pub mod no_guess_repeats_an_effect;
pub mod nothing_runs_long_after_its_end;
pub mod one_fault_at_a_time_never_two_holders_at_once;
pub mod only_real_crashes_fail_a_task;
pub mod the_result_is_what_a_fenced_resource_keeps;
pub mod without_faults_every_task_starts_once;
