//! Records when and why the attempts on this device were suspended, for their timelines.

use foldhash::HashMap;
use rc_node_model::api::TimelineSuspension;
use rc_scheduler::suspension::SuspensionCause;
use rc_scheduler::{Blocked, Capacity, ClockTimes, Epoch, MonoTime, TaskId, TimeSpan};

/// Most suspensions in an outcome. Further suspensions lengthen the last one, so that the sum stays right.
const RECORDED_MAX: usize = 32;

/// The cause of a suspension on a device, in words.
pub(crate) fn why_suspended(cause: SuspensionCause, device: &Capacity) -> String {
    let words = match cause {
        SuspensionCause::Priority => "a task of higher priority has its slot",
        SuspensionCause::Share => "another job has borrowed its slot",
        SuspensionCause::Isolation => "its device waits for the others to answer",
        _ if device.blocked.contains(&Blocked::Paused) => "its owner has paused it",
        _ => device.blocked_why.get(&Blocked::Policy).map_or("its owner's policy", String::as_str),
    };
    words.replace(char::is_control, " ")
}

/// The suspensions of one attempt.
#[derive(Debug, Default)]
struct AttemptSuspensions {
    past: Vec<TimelineSuspension>,
    current: Option<CurrentSuspension>,
}

#[derive(Debug)]
struct CurrentSuspension {
    since: ClockTimes,
    why: String,
}

/// The suspensions of the attempts that have not ended.
#[derive(Debug, Default)]
pub(crate) struct SuspensionLog(HashMap<(TaskId, Epoch), AttemptSuspensions>);

impl SuspensionLog {
    pub(crate) fn begin(&mut self, task: TaskId, epoch: Epoch, why: String, now: ClockTimes) {
        self.0.entry((task, epoch)).or_default().current = Some(CurrentSuspension { since: now, why });
    }

    pub(crate) fn end(&mut self, task: TaskId, epoch: Epoch, now: MonoTime) {
        let Some(attempt) = self.0.get_mut(&(task, epoch)) else { return };
        let Some(CurrentSuspension { since, why }) = attempt.current.take() else { return };

        let length_ms = now.since(since.mono).as_ms();
        match attempt.past.get_mut(RECORDED_MAX - 1) {
            Some(last) => last.to_ms += length_ms,
            None => attempt.past.push(TimelineSuspension::new(since.wall_ms, since.wall_ms + length_ms, why)),
        }
    }

    /// The attempts that are suspended now.
    pub(crate) fn current(&self) -> impl Iterator<Item = (TaskId, Epoch)> {
        self.0.iter().filter(|(_, attempt)| attempt.current.is_some()).map(|(key, _)| *key)
    }

    /// How long an attempt has been suspended in total.
    pub(crate) fn total(&self, task: TaskId, epoch: Epoch, now: MonoTime) -> TimeSpan {
        let Some(attempt) = self.0.get(&(task, epoch)) else { return TimeSpan::ZERO };
        let current = attempt.current.as_ref().map_or(TimeSpan::ZERO, |current| now.since(current.since.mono));
        current + TimeSpan::from_ms(attempt.past.iter().map(TimelineSuspension::length_ms).sum())
    }

    /// Removes an ended attempt, and returns its finished suspensions. A suspension that still lasts is dropped.
    pub(crate) fn take(&mut self, task: TaskId, epoch: Epoch) -> Vec<TimelineSuspension> {
        self.0.remove(&(task, epoch)).unwrap_or_default().past
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_suspensions_keep_their_sum_in_a_bounded_list() {
        let task = TaskId([1; 16]);
        let at = |seconds: u64| ClockTimes { mono: MonoTime(seconds * 1_000_000), wall_ms: seconds * 1_000 };
        let mut log = SuspensionLog::default();
        for turn in 0..100 {
            log.begin(task, Epoch(1), String::new(), at(10 * turn));
            log.end(task, Epoch(1), at(10 * turn + 3).mono);
        }
        log.begin(task, Epoch(1), String::new(), at(1_000));

        assert_eq!(log.total(task, Epoch(1), at(1_007).mono), TimeSpan::from_secs(307));
        assert_eq!(log.take(task, Epoch(1)).len(), RECORDED_MAX);
    }
}
