//! Decides which device submits the task of a schedule, and when. Every device that stores the schedule asks this module
//! about each due time. The first one in line acts at once, the others only if nothing has happened after their turn.
//!
//! The task has an idempotency key made of the schedule and the due time. So two devices that act at once, because they
//! do not hear each other or their clocks differ, submit the same task. Knows no calendar: due times come in as numbers.

mod clocks;
mod runs;

pub use clocks::{ClockHorizon, OUTVOTED_MS};
pub use runs::{RunStanding, ScheduleEdit, done_here, is_left_to_others};

use crate::id::{DeviceId, TaskId};
use crate::replication::rendezvous;
use crate::task::words;

/// The beginning of the idempotency keys of runs.
pub const RUN_KEY_PREFIX: &str = "schedule/";
/// How long a device waits for each one before it in line, milliseconds; less if due times are close together.
pub const TURN_MS: u64 = 5_000;
/// All devices behind this place act together with it: those before it may run a version without schedules.
pub const TURN_MAX: usize = 5;
/// Time at the beginning of an incarnation in which a device learns what the others have done, milliseconds.
pub const SETTLE_MS: u64 = 10_000;
/// A due time was missed if no device could act for so long, milliseconds.
pub const LATE_MS: u64 = 60_000;
/// Pause between two looks at a run that has to end before the next one starts, milliseconds.
pub const BUSY_PAUSE_MS: u64 = 2_000;

words! {
    /// Treatment of a due time that came while no device could act.
    Missed {
        /// One run as soon as a device can act, however many due times were missed.
        Once = 0 "once",
        /// No run before the next due time.
        Skip = 1 "skip",
    }
}

words! {
    /// Treatment of a due time that comes while the run before is still going.
    Overlap {
        /// No run for this due time.
        Skip = 0 "skip",
        /// The run starts when the one before has ended; only the latest due time waits.
        Queue = 1 "queue",
        /// The run before is cancelled.
        Replace = 2 "replace",
    }
}

/// A device's knowledge of a schedule at one moment. All times are in milliseconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ScheduleState {
    /// The present.
    pub now_ms: u64,
    /// The latest due time that has come.
    pub due_ms: u64,
    /// The latest due time for which some device has done everything.
    pub done_ms: u64,
    /// The time since which this device has heard what the others do.
    pub since_ms: u64,
    /// An earlier run [is still going](RunStanding::is_going).
    pub is_busy: bool,
    /// When this device last saw that; 0 if it never did.
    pub busy_ms: u64,
    /// The number of devices that are before this one in line.
    pub turn: usize,
    /// See [`Missed`].
    pub missed: Missed,
    /// See [`Overlap`].
    pub overlap: Overlap,
}

/// The next step for a schedule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScheduleStep {
    /// Nothing is left to do for this due time.
    Done,
    /// Look again at this time, or when something has changed.
    Wait(u64),
    /// Submit the task, then note that the due time is done.
    Submit,
    /// The same, but cancel the run before first.
    Replace,
    /// Only note that the due time is done: it was missed.
    SkipMissed,
    /// Only note that the due time is done: the run before is still going.
    SkipBusy,
}

impl ScheduleState {
    /// Decides what this device does now. `next_ms` is the due time after `due_ms`, if there is one.
    #[must_use]
    pub fn step_before(&self, next_ms: Option<u64>) -> ScheduleStep {
        if self.done_ms >= self.due_ms {
            return ScheduleStep::Done;
        }
        let queued_ms = if self.overlap == Overlap::Queue { self.busy_ms } else { 0 };
        let free_ms = self.due_ms.max(queued_ms);
        // The next due time starts the wait anew, so all turns must come well before it.
        let half_ms = next_ms.map_or(u64::MAX, |next_ms| next_ms.saturating_sub(self.due_ms) / 2);
        let each_ms = TURN_MS.min(half_ms / TURN_MAX as u64);
        let turn_ms = free_ms.max(self.since_ms) + self.turn.min(TURN_MAX) as u64 * each_ms;
        if self.now_ms < turn_ms {
            return ScheduleStep::Wait(turn_ms);
        }
        if self.is_busy {
            return match self.overlap {
                Overlap::Skip => ScheduleStep::SkipBusy,
                Overlap::Queue => ScheduleStep::Wait(self.now_ms + BUSY_PAUSE_MS),
                Overlap::Replace => ScheduleStep::Replace,
            };
        }
        let is_missed = self.since_ms > free_ms + LATE_MS;
        if is_missed && self.missed == Missed::Skip { ScheduleStep::SkipMissed } else { ScheduleStep::Submit }
    }
}

/// The number of `online` devices that are before `me` in line for a schedule that is stored as the task `stored_as`. The
/// order is that of its replica set, so the first ones in line have it.
#[must_use]
pub fn turn(me: DeviceId, online: impl IntoIterator<Item = DeviceId>, stored_as: TaskId) -> usize {
    let mine = rendezvous(me, stored_as);
    online.into_iter().filter(|device| rendezvous(*device, stored_as) > mine).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_online_device_has_its_own_place_in_line() {
        let devices: [DeviceId; 5] = core::array::from_fn(|at| DeviceId([at as u8 + 1; 16]));
        let task = TaskId([9; 16]);
        let mut turns = devices.map(|me| turn(me, devices, task));
        turns.sort_unstable();
        assert_eq!(turns, [0, 1, 2, 3, 4]);
        let first = crate::replication::first(devices.into_iter(), task, 1)[0];
        assert_eq!(turn(first, devices, task), 0, "the first of the replica set");
    }
}
