//! Promises about the second attempt that overtakes a straggler.

pub mod a_copy_is_only_made_of_a_straggler_that_asked;
pub mod a_copy_never_runs_on_battery;
pub mod a_copy_that_nobody_asked_for_is_harmless;
pub mod at_most_one_copy_runs_beside_an_attempt;
pub mod without_trouble_backups_waste_little;
