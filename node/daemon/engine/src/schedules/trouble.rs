//! Judges whether a schedule is in trouble: a run is late, was missed or has failed, and none has completed since.

use super::log::ScheduleLog;
use super::runs::SeenRun;
use rc_node_base::calendar::timestamp::known;
use rc_node_base::units::show_duration;
use rc_node_model::api::{ScheduleTrouble, is_bad_end};
use rc_node_model::catalog::{ScheduleRun, ScheduleSpec};
use rc_node_model::schedule::show_here;
use rc_node_model::states::SkippedRun;
use rc_scheduler::Status;
use rc_scheduler::schedule::{Overlap, RunStanding};
use std::time::Duration;

/// A due time that is not done after this long is missed. Devices need 35 s at most, and their clocks differ.
const OVERDUE_MS: u64 = 120_000;
/// Without `late`, a run is late after this long if it does not run or holds back another one.
const LATE_MS: u64 = 3_600_000;
/// Shortest and longest pause between two looks while a run is open or a trouble lasts.
const LOOK_MS: (u64, u64) = (5_000, 300_000);

/// A schedule with its log and its runs, oldest first, at one moment.
pub(super) struct ScheduleHealth<'a> {
    pub(super) spec: &'a ScheduleSpec,
    pub(super) log: &'a ScheduleLog,
    pub(super) runs: &'a [SeenRun],
    pub(super) now_ms: u64,
}

fn trouble(kind: &str, seen: &SeenRun, what: &str) -> ScheduleTrouble {
    let detail = seen.why().map_or_else(|| what.to_owned(), |why| format!("{what}: {why}"));
    ScheduleTrouble::new(kind, detail).of_run(&seen.view)
}

impl ScheduleHealth<'_> {
    /// The most urgent trouble. A paused schedule has none.
    pub(super) fn trouble(&self) -> Option<ScheduleTrouble> {
        if self.spec.paused {
            return None;
        }
        self.overdue().or_else(|| self.late()).or_else(|| self.early()).or_else(|| self.last_end())
    }

    /// Whether an earlier trouble is over if there is none now. A late run that was cancelled has mended nothing.
    pub(super) fn has_recovered(&self) -> bool {
        let last_end =
            self.runs.iter().rev().find(|seen| seen.standing == RunStanding::Ended && seen.run.skipped.is_none());
        self.spec.paused || last_end.is_some_and(|seen| Status::from_word(&seen.view.status) == Some(Status::Completed))
    }

    /// Whether a device that answers has a run. Otherwise one that does not answer may have it, or may have had it.
    pub(super) fn is_running(&self) -> bool {
        self.runs.iter().any(|seen| seen.standing == RunStanding::Running)
    }

    /// The time of the next look at which the answer may differ without a due time being done.
    pub(super) fn next_look_ms(&self) -> u64 {
        let soon = |since_ms: u64| self.now_ms + (self.now_ms.saturating_sub(since_ms) / 4).clamp(LOOK_MS.0, LOOK_MS.1);
        let open = self.open().flat_map(|seen| [soon(seen.run.at_ms), self.late_ms(seen)]);
        let lasting = self.trouble().map(|_| soon(self.log.runs.last().map_or(0, |run| run.at_ms)));
        let all = open.chain(lasting).chain(self.next_due_ms().map(|due_ms| due_ms + OVERDUE_MS));
        all.filter(|at_ms| *at_ms > self.now_ms && !self.spec.paused).min().unwrap_or(u64::MAX)
    }

    /// Whether the records of ended runs could be purged before the next due time notes their ends.
    pub(super) fn is_rare(&self) -> bool {
        self.next_due_ms().is_none_or(|due_ms| due_ms > self.now_ms + LATE_MS)
    }

    fn open(&self) -> impl Iterator<Item = &SeenRun> {
        self.runs.iter().filter(|seen| seen.standing != RunStanding::Ended)
    }

    /// The first due time that is not done. A device that cannot read the due times relies on the one that could.
    fn next_due_ms(&self) -> Option<u64> {
        match self.spec.due_times() {
            Ok(times) => times.next(self.log.done_ms(self.spec, &times)),
            Err(_) if self.log.mark.done_ms > self.spec.after_ms => self.log.mark.next_ms,
            Err(_) => self.spec.first_ms,
        }
    }

    fn overdue_ms(&self) -> Option<u64> {
        self.next_due_ms().filter(|due_ms| due_ms + OVERDUE_MS <= self.now_ms)
    }

    fn overdue(&self) -> Option<ScheduleTrouble> {
        // A queued due time waits for the last run, and some seconds longer. The log notes that run's end only then.
        let is_queued =
            self.spec.overlap() == Overlap::Queue && self.log.runs.last().is_some_and(ScheduleRun::may_be_open);
        let due_ms = self.overdue_ms().filter(|_| !is_queued || self.spec.due_times().is_err())?;
        let why = self.spec.due_times().err().map_or_else(String::new, |error| format!("; on this one, {error}"));
        let mut trouble = ScheduleTrouble::new(ScheduleTrouble::MISSED, format!("no device has submitted a run{why}"));
        trouble.due_at = known(due_ms);
        Some(trouble)
    }

    /// The time from which an open run can be late.
    fn late_ms(&self, seen: &SeenRun) -> u64 {
        match self.spec.late_ms {
            Some(late_ms) => seen.run.due_ms.unwrap_or(seen.run.at_ms).saturating_add(late_ms),
            None => seen.run.at_ms.saturating_add(LATE_MS),
        }
    }

    fn late(&self) -> Option<ScheduleTrouble> {
        let is_left_out = |seen: &SeenRun| seen.view.status == SkippedRun::Busy.word();
        let holds_back = self.runs.last().is_some_and(is_left_out) || self.overdue_ms().is_some();
        // A run with checkpoints may wait for its device's hours every day.
        let is_under_way = |seen: &SeenRun| {
            seen.standing == RunStanding::Running || seen.standing.is_going() && seen.view.device.is_some()
        };
        let counts = |seen: &&SeenRun| self.spec.late_ms.is_some() || holds_back || !is_under_way(seen);
        let seen = self.open().filter(counts).find(|seen| self.late_ms(seen) <= self.now_ms)?;
        let state = if seen.standing == RunStanding::Running { "still runs" } else { "still waits" };
        let after = show_duration(Duration::from_millis(self.spec.late_ms.unwrap_or(LATE_MS)));
        Some(trouble(ScheduleTrouble::LATE, seen, &format!("a run {state} after {after}")))
    }

    /// The last run was started for a due time that has not come, which then gets no run of its own.
    fn early(&self) -> Option<ScheduleTrouble> {
        let seen = self.runs.last()?;
        let due_ms = seen.run.due_ms.filter(|due_ms| self.log.early_ms.contains(due_ms))?;
        let detail = format!(
            "the run for {} came too early: a device's clock was ahead, or the clock of this device is behind",
            show_here(due_ms)
        );
        Some(ScheduleTrouble::new(ScheduleTrouble::MISSED, detail).of_run(&seen.view))
    }

    fn last_end(&self) -> Option<ScheduleTrouble> {
        for seen in self.runs.iter().rev() {
            match (Status::from_word(&seen.view.status), SkippedRun::from_word(&seen.view.status)) {
                (Some(Status::Completed), _) => return None,
                (Some(end), _) if is_bad_end(end) => {
                    return Some(trouble(ScheduleTrouble::FAILED, seen, "a run failed"));
                }
                (_, Some(SkippedRun::Missed | SkippedRun::Refused)) => {
                    return Some(trouble(ScheduleTrouble::MISSED, seen, "a run was missed"));
                }
                _ if !seen.is_known() => return None,
                _ => {}
            }
        }
        None
    }
}
