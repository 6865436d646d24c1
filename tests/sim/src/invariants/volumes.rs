//! Promises about volumes.

pub mod a_command_never_starts_on_an_older_volume;
pub mod a_restore_can_be_undone;
pub mod a_volume_ends_with_one_home_and_its_copies;
pub mod a_volume_loses_no_write;
pub mod a_volume_stays_with_the_side_that_stayed;
pub mod one_attempt_has_a_volume;
pub mod writes_set_aside_never_return;
