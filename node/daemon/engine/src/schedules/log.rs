//! Reads and writes the logs of the runs of schedules.

use super::clocks::horizon;
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use rc_node_base::clock;
use rc_node_model::catalog::{
    CatalogEntry, DoneMark, NewEntry, ScheduleEntry, ScheduleLogKind, ScheduleRun, ScheduleSpec, StoredScheduleLog,
};
use rc_node_model::problem::ApiProblem;
use rc_node_model::schedule::DueTimes;
use rc_node_model::states::SkippedRun;
use rc_scheduler::TaskId;
use rc_scheduler::schedule::ClockHorizon;
use std::collections::{BTreeMap, BTreeSet};

/// Runs that a log keeps.
const RUNS_KEPT: usize = 30;

/// The log of a schedule. Two devices may have written at the same time, so it may be stored in several tasks.
#[derive(Debug, Clone, Default)]
pub(super) struct ScheduleLog {
    /// The latest due time that is done.
    pub(super) mark: DoneMark,
    /// The latest runs, oldest first.
    pub(super) runs: Vec<ScheduleRun>,
    pub(super) stored_as: Vec<TaskId>,
    /// The due times in `runs` that no clock in use has reached.
    pub(super) early_ms: BTreeSet<u64>,
}

/// The logs of all schedules, by the schedule's id.
pub(super) async fn logs<N: NodeApi>(
    cluster: &ClusterOperations<N>,
) -> Result<BTreeMap<String, ScheduleLog>, ApiProblem> {
    let versions = cluster.catalog().versions::<ScheduleLogKind>().await?;
    let marks = versions.iter().map(|it| it.metadata.mark.done_ms);
    let runs = versions.iter().flat_map(|it| &it.metadata.runs).map(|run| run.at_ms.max(run.due_ms.unwrap_or(0)));
    let latest_ms = marks.chain(runs).max().unwrap_or(0);
    let horizon = horizon(cluster, latest_ms).await;

    let now_ms = clock::now().wall_ms;
    let mut logs: BTreeMap<String, ScheduleLog> = BTreeMap::new();
    for CatalogEntry { stored_as, metadata: stored, .. } in versions {
        let log = logs.entry(stored.schedule).or_default();
        log.add(stored.mark, stored.runs, horizon, now_ms);
        log.stored_as.push(stored_as);
    }
    logs.values_mut().for_each(ScheduleLog::tidy);
    Ok(logs)
}

impl ScheduleLog {
    /// The time up to which this device has nothing to do, in milliseconds since 1970 (rule 32c).
    pub(super) fn done_ms(&self, spec: &ScheduleSpec, times: &DueTimes) -> u64 {
        // An earlier version of the schedule may have had another zone.
        let offset_s = if self.mark.done_ms > spec.begun_ms { self.mark.offset_s } else { None };
        times.done_after(self.mark.done_ms, offset_s).max(spec.after_ms)
    }

    /// Adds a stored version, without the times of a clock that was ahead (rule 32f).
    fn add(&mut self, mark: DoneMark, runs: Vec<ScheduleRun>, horizon: ClockHorizon, now_ms: u64) {
        if horizon.includes(mark.done_ms) {
            self.mark = self.mark.max(mark);
        }

        for mut run in runs {
            match run.due_ms {
                Some(done_ms) if horizon.includes(done_ms) => {
                    self.mark = self.mark.max(DoneMark { done_ms, ..DoneMark::default() });
                }
                due_ms => self.early_ms.extend(due_ms),
            }
            if !horizon.includes(run.at_ms) {
                // It stays in the history, before the runs that are to come.
                run.at_ms = now_ms.saturating_sub(1);
            }
            self.runs.push(run);
        }
    }

    /// Orders the runs, and drops repeated and old ones.
    fn tidy(&mut self) {
        // Both sides of a split submit the same task, and one of them may have seen it end.
        let key = |run: &ScheduleRun| (run.due_ms, run.task.clone(), run.batch.clone());
        // The side without a suitable device calls it missed, although the other one has run it.
        let is_missed = |run: &ScheduleRun| run.end.as_ref().is_some_and(|end| end.0 == SkippedRun::Missed.word());
        self.runs.sort_by_cached_key(|run| (key(run), run.end.is_none(), is_missed(run), run.at_ms));
        self.runs.dedup_by_key(|run| key(run));

        // The same if one side has left out a due time for which the other one has submitted a run.
        let submitted: BTreeSet<_> =
            self.runs.iter().filter(|run| run.skipped.is_none()).map(|run| run.due_ms).collect();
        self.runs.retain(|run| run.skipped.is_none() || !submitted.contains(&run.due_ms));
        self.runs.sort_by_key(|run| run.at_ms);

        // The due times that a long run holds back must not push it out.
        let mut old = self.runs.len().saturating_sub(RUNS_KEPT);
        let mut spare = self.runs.iter().filter(|run| run.may_be_open()).count().saturating_sub(RUNS_KEPT / 2);
        self.runs.retain(|run| {
            let goes = old > 0 && (!run.may_be_open() || spare > 0);
            old -= usize::from(goes);
            spare -= usize::from(goes && run.may_be_open());
            !goes
        });
    }

    /// Stores the log with these runs.
    pub(super) async fn store<N: NodeApi>(
        mut self,
        cluster: &ClusterOperations<N>,
        schedule: &ScheduleEntry,
        runs: Vec<ScheduleRun>,
    ) -> Result<(), ApiProblem> {
        self.runs = runs;
        self.tidy();
        let metadata = StoredScheduleLog { schedule: schedule.metadata.id.clone(), mark: self.mark, runs: self.runs };
        let entry = NewEntry::<ScheduleLogKind> { name: &schedule.name, metadata: &metadata, payload: &(), blobs: &[] };
        cluster.catalog().add(&entry, None).await?;
        cluster.catalog().remove_versions(self.stored_as).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(at_ms: u64) -> ScheduleRun {
        ScheduleRun { due_ms: Some(at_ms), at_ms, task: Some(at_ms.to_string()), ..ScheduleRun::default() }
    }

    fn ended(at_ms: u64) -> ScheduleRun {
        ScheduleRun { end: Some(("completed".to_owned(), String::new())), ..run(at_ms) }
    }

    #[test]
    fn a_log_that_two_devices_wrote_becomes_one() {
        let mut log = ScheduleLog { runs: (0..25).chain(20..40).map(run).collect(), ..ScheduleLog::default() };
        log.tidy();
        assert_eq!(log.runs, (10..40).map(run).collect::<Vec<_>>());
        log.runs.extend([ScheduleRun { at_ms: 99, ..run(39) }, ended(38)]);
        log.tidy();
        assert_eq!(log.runs[28..], [ended(38), run(39)], "the other side of a split submitted the same task later");
    }

    #[test]
    fn a_run_that_one_side_of_a_split_has_done_was_not_missed() {
        let missed = ScheduleRun { end: Some(("missed".to_owned(), String::new())), ..run(1) };
        let done = ScheduleRun { at_ms: 2, ..ended(1) };
        let skipped = Some((rc_node_model::states::StateWord::Known(SkippedRun::Busy), String::new()));
        let left_out = ScheduleRun { task: None, skipped, ..run(1) };
        let mut log = ScheduleLog { runs: vec![missed, left_out, done.clone()], ..ScheduleLog::default() };
        log.tidy();
        assert_eq!(log.runs, [done]);
    }

    #[test]
    fn a_due_time_that_no_clock_has_reached_is_not_the_latest_one() {
        let (now_ms, early_ms) = (2_000, 9_000_000);
        let read = |others_ms: &[u64]| {
            let mut log = ScheduleLog::default();
            let mark = DoneMark { done_ms: early_ms, ..DoneMark::default() };
            log.add(mark, vec![run(1_000), run(early_ms)], ClockHorizon::new(now_ms, others_ms), now_ms);
            log.runs.push(run(now_ms));
            log.tidy();
            (log.mark.done_ms, Vec::from_iter(log.runs.iter().filter_map(|run| run.due_ms)))
        };
        assert_eq!(read(&[now_ms]), (1_000, vec![1_000, early_ms, now_ms]));
        assert_eq!(read(&[early_ms]).0, early_ms, "that clock is still ahead");
    }

    #[test]
    fn a_run_that_may_be_open_outlasts_later_entries() {
        let mut log = ScheduleLog { runs: (1..40).map(ended).chain([run(0)]).collect(), ..ScheduleLog::default() };
        log.tidy();
        assert_eq!(log.runs, [run(0)].into_iter().chain((11..40).map(ended)).collect::<Vec<_>>());
    }
}
