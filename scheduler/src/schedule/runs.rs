//! Decides how the runs of a schedule treat each other, and what a pause survives (rules 32b to 32e).

use super::Overlap;
use crate::SchedulerView;
use crate::service::{could_run, is_available};
use crate::task::{Reason, Status, TaskSpec};

/// The state of a run, or of one of its tasks. A run has the highest state of its tasks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum RunStanding {
    /// It has ended.
    Ended,
    /// It waits for other tasks.
    Follows,
    /// It waits for a device that is gone, takes no work or does not exist.
    Stranded,
    /// It waits for something that comes by itself, such as a free slot.
    Waiting,
    /// A device has it.
    Running,
}

impl RunStanding {
    /// The state of one task. `has_progress` if it has saved work that a new run would have to repeat.
    #[must_use]
    pub fn of_task(status: Status, reason: Option<Reason>, has_progress: bool) -> Self {
        match (status, reason) {
            _ if status.is_terminal() => Self::Ended,
            (Status::Assigned | Status::Running | Status::Cancelling, _) => Self::Running,
            (_, Some(Reason::WaitingDependency)) => Self::Follows,
            (
                _,
                Some(Reason::NoEligibleDevice | Reason::DevicePaused | Reason::Draining | Reason::NotEnoughReplicas),
            ) if !has_progress => Self::Stranded,
            _ => Self::Waiting,
        }
    }

    /// The state of a run with these tasks.
    pub fn of_run(tasks: impl IntoIterator<Item = Self>) -> Self {
        tasks.into_iter().max().unwrap_or(Self::Ended)
    }

    /// Whether the run counts as still going.
    #[must_use]
    pub fn is_going(self) -> bool {
        !matches!(self, Self::Ended | Self::Stranded)
    }

    /// Whether the run is cancelled when another one is submitted.
    #[must_use]
    pub fn gives_way(self, overlap: Overlap) -> bool {
        matches!(self, Self::Stranded) || self.is_going() && matches!(overlap, Overlap::Replace)
    }

    /// Whether the run keeps a user from starting another one.
    #[must_use]
    pub fn holds_back_a_run_by_hand(self, overlap: Overlap) -> bool {
        self.is_going() && !self.gives_way(overlap)
    }
}

/// Whether this device leaves the due time of a run with these tasks to the others (rule 32e). If it hears nobody, a run
/// that it cannot start would wait for their return, although they may have done it or changed the schedule.
pub fn is_left_to_others<'a>(view: SchedulerView<'_>, mut tasks: impl Iterator<Item = &'a TaskSpec>) -> bool {
    let own = view.own();
    view.hears_nobody() && !(is_available(&own.capacity) && tasks.all(|spec| could_run(spec, own)))
}

/// The time up to which due times are done here, after a device has acted on `due_ms`. The offsets from UTC are those
/// that the time zone data of that device and of this one have for that moment. Where they differ, the same time on the
/// clock comes later here.
#[must_use]
pub fn done_here(due_ms: u64, its_offset_s: i32, own_offset_s: i32) -> u64 {
    let later_s = if its_offset_s > own_offset_s { its_offset_s.abs_diff(own_offset_s) } else { 0 };
    due_ms.saturating_add(later_s as u64 * 1_000)
}

/// A change that a user makes to a schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ScheduleEdit {
    /// It is added again under its name.
    Replace,
    /// It is paused.
    Pause,
    /// Its pause ends.
    Resume,
}

impl ScheduleEdit {
    /// Whether the schedule is paused afterwards.
    #[must_use]
    pub fn leaves_paused(self, was_paused: bool) -> bool {
        match self {
            Self::Replace => was_paused,
            Self::Pause => true,
            Self::Resume => false,
        }
    }
}
