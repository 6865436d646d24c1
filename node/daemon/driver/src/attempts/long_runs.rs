//! Notices attempts that have run for an hour and have no timeout. Nothing else ends a command that hangs, and it keeps
//! a task slot. The device that runs such an attempt reports it once, in its log and as an event. Every device adds a
//! note when it shows the task.

use rc_node_model::conventions::NO_TIMEOUT;
use rc_node_model::reasons::ReasonKind;
use rc_scheduler::{Epoch, LiveState, MonoTime, TaskId, TaskSpec, TimeSpan};

/// Running time after which an attempt is reported.
const LONG: TimeSpan = TimeSpan::from_secs(3_600);

/// Whether a task should end by itself, and nothing else ends it.
fn may_hang(spec: &TaskSpec) -> bool {
    spec.timeout >= NO_TIMEOUT && !rc_scheduler::service::is_replica(spec)
}

#[derive(Debug)]
struct WatchedAttempt {
    task: TaskId,
    epoch: Epoch,
    started_at: MonoTime,
}

/// The running attempts without a timeout that were not reported yet.
#[derive(Debug, Default)]
pub(crate) struct LongRuns(Vec<WatchedAttempt>);

impl LongRuns {
    /// Watches an attempt that has started, if it may hang.
    pub(crate) fn began(&mut self, task: TaskId, epoch: Epoch, spec: Option<&TaskSpec>, now: MonoTime) {
        if spec.is_some_and(may_hang) {
            self.0.push(WatchedAttempt { task, epoch, started_at: now });
        }
    }

    /// Removes and returns the attempts that are due. `suspended_for` gives the time that does not count, or `None` for
    /// an attempt that has ended.
    pub(crate) fn take(
        &mut self,
        now: MonoTime,
        suspended_for: impl Fn(TaskId, Epoch) -> Option<TimeSpan>,
    ) -> Vec<(TaskId, Epoch)> {
        let mut due = Vec::new();
        self.0.retain(|&WatchedAttempt { task, epoch, started_at }| {
            let Some(suspended) = suspended_for(task, epoch) else { return false };
            let is_long = now.since(started_at + suspended) >= LONG;
            if is_long {
                due.push((task, epoch));
            }
            !is_long
        });
        due
    }
}

/// The note for a task that has been running for a long time. Its start and `now_wall_ms` may come from the clocks of
/// two devices.
pub(crate) fn note(spec: Option<&TaskSpec>, live: Option<&LiveState>, now_wall_ms: u64) -> Option<ReasonKind> {
    /// A longer run means that one of the clocks is not set.
    const PLAUSIBLE: TimeSpan = TimeSpan::from_secs(366 * 24 * 3_600);

    let began = live?.started_wall_ms?;
    if !spec.is_some_and(may_hang) {
        return None;
    }

    let ran = TimeSpan::from_ms(now_wall_ms.checked_sub(began)?);
    let hours = ran.as_ms() / LONG.as_ms();
    (LONG..PLAUSIBLE).contains(&ran).then_some(ReasonKind::LongRun { hours })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_run_is_noted_unless_a_clock_is_wrong() {
        let spec = |timeout| TaskSpec { timeout, ..TaskSpec::idempotent() };
        let live = LiveState { epoch: Epoch(1), started_wall_ms: Some(1_000), percent: None, text: String::new() };
        let after = |hours: u64, timeout| {
            note(Some(&spec(timeout)), Some(&live), 1_000 + hours * LONG.as_ms()).map(|kind| kind.words())
        };
        assert_eq!(after(0, NO_TIMEOUT), None);
        assert!(after(3, NO_TIMEOUT).is_some_and(|text| text.starts_with("has run for 3 h")));
        assert_eq!(after(3, TimeSpan::from_secs(86_400)), None);
        assert_eq!(after(400_000, NO_TIMEOUT), None);
    }

    #[test]
    fn an_attempt_is_reported_once_if_it_still_runs() {
        let long = TaskId([1; 16]);
        let ended = TaskId([2; 16]);
        let short = TaskId([3; 16]);
        let late = MonoTime(LONG.0 / 2);
        let watched = |task, started_at| WatchedAttempt { task, epoch: Epoch(1), started_at };
        let mut runs = LongRuns(vec![watched(long, MonoTime(0)), watched(ended, MonoTime(0)), watched(short, late)]);
        let running = |task, _| (task != ended).then_some(TimeSpan::ZERO);
        assert!(runs.take(MonoTime(LONG.0), |_, _| Some(TimeSpan(1))).is_empty(), "they were suspended");
        assert!(runs.take(MonoTime(LONG.0 - 1), running).is_empty());
        assert_eq!(runs.take(MonoTime(LONG.0), running), [(long, Epoch(1))]);
        assert!(runs.take(MonoTime(LONG.0), running).is_empty());
        assert_eq!(runs.take(late + LONG, running), [(short, Epoch(1))]);
        assert!(runs.0.is_empty());
    }
}
