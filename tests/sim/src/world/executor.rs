//! Simulates the attempts on a device, each with the time of its next stage.

use crate::clock::TrueMicros;
use rc_scheduler::{AttemptOutcome, Epoch, TaskId};
use std::collections::BTreeMap;

/// The stage of an attempt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AttemptStage {
    /// Will report `Started`.
    Starting,
    /// Will report `Ended` by itself.
    Running,
    /// Was told to stop and will report `Ended`.
    Stopping,
}

/// An attempt in progress.
#[derive(Clone, Debug)]
pub struct SimAttempt {
    /// The script of its task.
    pub script: usize,
    /// Its present stage.
    pub stage: AttemptStage,
    /// When its next stage begins.
    pub at: TrueMicros,
    /// Distinguishes the event of the next stage from older ones.
    pub stamp: u64,
    /// When it was started.
    pub started: TrueMicros,
    /// Its duration if it is not stopped.
    pub length: TrueMicros,
    /// The time that its results take to travel, and whether they do so now.
    pub delivery: Option<TrueMicros>,
    /// See `delivery`.
    pub is_delivering: bool,
    /// Its outcome at the end.
    pub outcome: AttemptOutcome,
    /// Its task is exclusive.
    pub exclusive: bool,
    /// Its task has side effects, so it must not run twice at the same time.
    pub side_effects: bool,
    /// Time for which it ignores a request to stop.
    pub deaf: TrueMicros,
    /// When its last suspension began.
    pub suspended_at: Option<TrueMicros>,
    /// When it last resumed.
    pub resumed_at: Option<TrueMicros>,
    /// It was told to stop during a rest or a loan, and needs no slot to clean up.
    pub is_cleaning_up: bool,
    /// It waits for a subtask, and needs no slot.
    pub is_waiting: bool,
}

/// A device's attempts.
#[derive(Clone, Debug, Default)]
pub struct SimExecutor {
    /// Attempts by task and lease.
    pub runs: BTreeMap<(TaskId, Epoch), SimAttempt>,
    /// The lease under which an attempt continues, by that under which it started.
    pub later: BTreeMap<(TaskId, Epoch), Epoch>,
    /// Suspended attempts. Each would need the time `at` to its next stage.
    pub suspended: BTreeMap<(TaskId, Epoch), SimAttempt>,
    /// Attempts that a killed daemon left running: the task, and when the attempt ends.
    pub orphans: Vec<(TaskId, TrueMicros)>,
    /// The number of handlers that still work although their attempts have ended.
    pub abandoned: u32,
    /// Since when the attempts are suspended, with the device or alone.
    pub asleep_since: Option<TrueMicros>,
}

impl SimExecutor {
    /// The attempts of one task.
    pub fn of(&self, task: TaskId) -> impl Iterator<Item = (Epoch, &SimAttempt)> {
        self.runs.range((task, Epoch(0))..=(task, Epoch(u64::MAX))).map(|((_, epoch), run)| (*epoch, run))
    }

    /// Suspends an attempt, unless it is being stopped.
    pub fn suspend(&mut self, now: TrueMicros, task: TaskId, epoch: Epoch) {
        let clock = self.asleep_since.unwrap_or(now);
        if self.runs.get(&(task, epoch)).is_some_and(|run| run.stage != AttemptStage::Stopping)
            && let Some(run) = self.runs.remove(&(task, epoch))
        {
            let at = run.at.saturating_sub(clock);
            self.suspended.insert((task, epoch), SimAttempt { at, suspended_at: Some(now), ..run });
        }
    }

    /// Lets a suspended attempt go on. Returns when its next stage begins, unless the whole device sleeps.
    pub fn resume(&mut self, now: TrueMicros, task: TaskId, epoch: Epoch, stamp: u64) -> Option<TrueMicros> {
        let run = self.suspended.remove(&(task, epoch))?;
        let at = self.asleep_since.unwrap_or(now) + run.at;
        self.runs.insert((task, epoch), SimAttempt { at, stamp, resumed_at: Some(now), ..run });
        self.asleep_since.is_none().then_some(at)
    }

    /// The attempt runs under a later lease from now on.
    pub fn continue_as(&mut self, task: TaskId, epoch: Epoch, later: Epoch) {
        let before = self.lease_of(task, epoch);
        for runs in [&mut self.runs, &mut self.suspended] {
            if let Some(run) = runs.remove(&(task, before)) {
                runs.insert((task, later), run);
            }
        }
        self.later.insert((task, epoch), later);
    }

    /// The present lease of the attempt that started under this one.
    pub fn lease_of(&self, task: TaskId, epoch: Epoch) -> Epoch {
        self.later.get(&(task, epoch)).copied().unwrap_or(epoch)
    }
}
