//! Follows a command while it runs: its output, its limits, suspensions and checkpoints. A replica, a warm process and a
//! command on a terminal each have a loop of their own.

pub(super) mod beside;
#[cfg(unix)]
pub(super) mod checkpoint;
pub(super) mod late_group;
pub(super) mod output;
pub(super) mod output_spill;
pub(super) mod replica;
pub(super) mod rerun_alarm;
pub(super) mod supervise;
pub(super) mod suspension;
#[cfg(unix)]
pub(super) mod terminal;
pub(super) mod unsaved;
#[cfg(unix)]
pub(super) mod warm;
pub(super) mod watch;

#[cfg(windows)]
pub(super) use super::{absent as checkpoint, absent as terminal, absent as warm};
