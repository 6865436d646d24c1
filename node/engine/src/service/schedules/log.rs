//! Reads and writes the logs of the runs of schedules.

use crate::node::api::NodeApi;
use crate::service::ClusterService;
use rc_node_model::catalog::{CatalogEntry, NewEntry, ScheduleEntry, ScheduleLogKind, ScheduleRun, StoredScheduleLog};
use rc_node_model::problem::ApiProblem;
use rc_scheduler::TaskId;
use std::collections::{BTreeMap, BTreeSet};

/// Runs that a log keeps.
const RUNS_KEPT: usize = 30;

/// The log of a schedule. Two devices may have written at the same time, so it may be stored in several tasks.
#[derive(Debug, Clone, Default)]
pub(super) struct ScheduleLog {
    /// The latest due time that is done, in milliseconds since 1970.
    pub(super) done_ms: u64,
    /// The latest runs, oldest first.
    pub(super) runs: Vec<ScheduleRun>,
    pub(super) stored_as: Vec<TaskId>,
}

/// The logs of all schedules, by the schedule's id.
pub(super) async fn logs<N: NodeApi>(service: &ClusterService<N>) -> Result<BTreeMap<String, ScheduleLog>, ApiProblem> {
    let mut logs: BTreeMap<String, ScheduleLog> = BTreeMap::new();
    for CatalogEntry { stored_as, metadata: stored, .. } in service.catalog().versions::<ScheduleLogKind>().await? {
        let log = logs.entry(stored.schedule).or_default();
        log.done_ms = log.done_ms.max(stored.done_ms);
        log.runs.extend(stored.runs);
        log.stored_as.push(stored_as);
    }
    logs.values_mut().for_each(ScheduleLog::tidy);
    Ok(logs)
}

impl ScheduleLog {
    /// Orders the runs, and drops repeated and old ones.
    fn tidy(&mut self) {
        self.runs.sort_by(|a, b| (a.at_ms, &a.task, &a.batch).cmp(&(b.at_ms, &b.task, &b.batch)));
        // Both sides of a split submit the same task.
        let mut seen = BTreeSet::new();
        self.runs.retain(|run| seen.insert((run.due_ms, run.task.clone(), run.batch.clone())));
        let old = self.runs.len().saturating_sub(RUNS_KEPT);
        self.runs.drain(..old);
    }

    /// Adds a run and stores the log.
    pub(super) async fn add<N: NodeApi>(
        mut self,
        service: &ClusterService<N>,
        schedule: &ScheduleEntry,
        run: ScheduleRun,
    ) -> Result<(), ApiProblem> {
        self.done_ms = self.done_ms.max(run.due_ms.unwrap_or(0));
        self.runs.push(run);
        self.tidy();
        let metadata =
            StoredScheduleLog { schedule: schedule.metadata.id.clone(), done_ms: self.done_ms, runs: self.runs };
        let entry = NewEntry::<ScheduleLogKind> { name: &schedule.name, metadata: &metadata, payload: &(), blobs: &[] };
        service.catalog().add(&entry).await?;
        service.catalog().remove_versions(self.stored_as).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_two_devices_wrote_becomes_one() {
        let run = |at_ms: u64| ScheduleRun {
            due_ms: Some(at_ms),
            at_ms,
            task: Some(at_ms.to_string()),
            batch: None,
            skipped: None,
        };
        let mut log = ScheduleLog { runs: (0..25).chain(20..40).map(run).collect(), ..ScheduleLog::default() };
        log.tidy();
        assert_eq!(log.runs, (10..40).map(run).collect::<Vec<_>>());
        log.runs.push(ScheduleRun { at_ms: 99, ..run(39) });
        log.tidy();
        let last = log.runs.last().map(|run| run.at_ms);
        assert_eq!(last, Some(39), "the other side of a split submitted the same task later");
    }
}
