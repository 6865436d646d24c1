//! Finds the commands that the process of a `map` has submitted one by one. Only their labels tell their places.

use crate::handle::NodeApi;
use crate::jobs::batch::state::TaskFilter;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use rc_node_model::job::JobRef;
use rc_scheduler::{BatchId, Status, TaskId};
use std::collections::BTreeMap;

/// The records that are read at once, and the most for each wanted row beyond the first of these.
const READ_AT_ONCE: usize = 500;
const READ_PER_ROW: usize = 20;

/// The last task of each command that the filter asks for, and of one more. The job has at most `total` commands.
pub(super) async fn find<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    job: BatchId,
    total: usize,
    filter: TaskFilter<'_>,
) -> Vec<(u32, TaskId)> {
    // The report has the failures.
    let is_wanted = filter.limit > 0 && filter.which.contains(&Status::Running);
    let Some(node) = cluster.node().driver_handle() else { return Vec::new() };
    if !is_wanted {
        return Vec::new();
    }
    let mut tasks = Vec::from_iter(node.aliases().group(&job.to_string()).await.into_iter().enumerate());
    let from = filter.from as usize;
    let limit = filter.limit.min(total);
    // Commands start roughly in the order of their numbers, and the open ones are the newest.
    let middle = if filter.which.contains(&Status::Completed) { from + limit / 2 } else { tasks.len() };
    tasks.sort_by_key(|(at, _)| at.abs_diff(middle));
    tasks.truncate(READ_AT_ONCE + READ_PER_ROW * limit);

    let read = |(_, task): (usize, TaskId)| async move {
        let report = cluster.node().task(task).await.ok()?;
        Some((JobRef::of(report.spec.as_ref()?).labels().map_index()?, task, report.status))
    };
    let mut found = BTreeMap::new();
    for part in tasks.chunks(READ_AT_ONCE) {
        for (index, task, status) in each(Vec::from(part).into_iter(), read).await.into_iter().flatten() {
            if found.get(&index).is_none_or(|(earlier, _)| *earlier < task) {
                found.insert(index, (task, status));
            }
        }
        if (from..total.min(from + limit + 1)).all(|index| found.contains_key(&(index as u32))) {
            break;
        }
    }
    let wanted = found.range(filter.from..).filter(|(_, (_, status))| filter.which.contains(status));
    wanted.take(filter.limit.saturating_add(1)).map(|(index, (task, _))| (*index, *task)).collect()
}
