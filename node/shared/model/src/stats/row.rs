//! An ended task with the values that the statistics need, extracted from its record.

use rc_node_base::clock::are_comparable;
use rc_scheduler::{AttemptOutcome, DeviceId, Fact, FactRecord, LeaseEnd, Status, TaskId, TimeSpan};

/// A part of the list of ended tasks, and where the next part starts.
#[derive(Debug)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct EndedPart {
    pub rows: Vec<EndedRow>,
    pub next: Option<TaskId>,
    /// Total running time of this device, over all its starts.
    pub ran: TimeSpan,
}

/// An ended task.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct EndedRow {
    pub task_type: String,
    pub(crate) status: Status,
    /// The device whose attempt counts.
    pub(crate) device: Option<DeviceId>,
    /// Milliseconds since 1970; for a task that never ran, the time of its submission.
    pub(crate) ended_wall_ms: u64,
    /// Delay, run and response of the attempt that counts, in microseconds. Delay and response are unknown if a clock
    /// was not set.
    pub(crate) times: [Option<u64>; 3],
    /// The devices that ran it, each with the start and end of its attempt.
    pub(crate) busy: Vec<(DeviceId, u64, u64)>,
}

impl EndedRow {
    /// `None` if the task's end may not be reported yet.
    pub fn of(record: &FactRecord, task_type: String) -> Option<Self> {
        let state = record.resolve();
        if !state.is_reportable() {
            return None;
        }

        let submitted = state.submitted.map_or(0, |submitted| submitted.wall_ms);
        let device = record.decided_lease().map(|lease| lease.to);
        let busy: Vec<_> = record
            .facts()
            .filter_map(|fact| match fact {
                Fact::Closed(closed) => match &closed.close {
                    LeaseEnd::Finished(outcome) => Some((closed.by, outcome)),
                    LeaseEnd::Released(_) => None,
                },
                _ => None,
            })
            .map(|(by, outcome)| {
                let ended = ended(outcome, submitted);
                // The device's clock may have been changed during the attempt.
                (by, ended.saturating_sub(outcome.run.as_ms()), ended)
            })
            .collect();

        let run = state.outcome.map(|outcome| outcome.run.0);
        let delay = state.outcome.filter(|outcome| are_comparable(outcome.started_wall_ms, submitted));
        let delay = delay.map(|outcome| outcome.started_wall_ms.saturating_sub(submitted).saturating_mul(1_000));
        let response = delay.zip(state.outcome).map(|(delay, outcome)| delay.saturating_add(elapsed(outcome).0));
        let times = [delay, run, response];
        let last = busy.iter().map(|(_, _, ended)| *ended).max().unwrap_or(submitted);
        let ended_wall_ms = state.outcome.map_or(last, |outcome| ended(outcome, submitted));
        Some(Self { task_type, status: state.status(), device, ended_wall_ms, times, busy })
    }
}

/// The time from the start of an attempt to its end, with its suspensions.
pub fn elapsed(outcome: &AttemptOutcome) -> TimeSpan {
    let by_wall_clock = TimeSpan::from_ms(outcome.finished_wall_ms.saturating_sub(outcome.started_wall_ms));
    let has_paused = by_wall_clock > outcome.run + TimeSpan::from_secs(1);
    if has_paused && are_comparable(outcome.started_wall_ms, outcome.finished_wall_ms) {
        by_wall_clock
    } else {
        outcome.run
    }
}

/// When an attempt ended. If its device did not know the time, but the one that accepted the task did, the attempt
/// counts as begun with the submission.
fn ended(outcome: &AttemptOutcome, submitted: u64) -> u64 {
    let is_unset = outcome.finished_wall_ms < submitted && !are_comparable(outcome.finished_wall_ms, submitted);
    if is_unset { submitted.saturating_add(outcome.run.as_ms()) } else { outcome.finished_wall_ms }
}
