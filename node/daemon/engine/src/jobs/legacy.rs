//! Batches that exist only as a note: single tasks that name the same `batch_id`, as Retire-Cluster's programs submit
//! them. They are counted like a batch, among the newest tasks.

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use rc_node_base::clock;
use rc_node_model::api::{BatchHead, BatchTaskView, BatchView, DeviceNames, TaskView, input, noted_batch, shorten};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::TaskReport;
use rc_scheduler::{BatchFound, BatchId, Status};

/// Number of tasks, from the newest, that are searched.
const TASKS_SOUGHT: u32 = 1_000;

/// The tasks that name this batch, as a batch; `None` if there are none. Lists up to `limit` tasks with a status in
/// `which`.
pub(super) async fn view<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    noted: &str,
    which: &[Status],
    limit: usize,
) -> Result<Option<BatchView>, ApiProblem> {
    let (mut tasks, silent) = cluster.node().list(TASKS_SOUGHT, Vec::new()).await?;
    let names_it = |task: &TaskReport| task.spec.as_ref().and_then(noted_batch).is_some_and(|batch| batch == noted);
    tasks.retain(names_it);
    if tasks.is_empty() {
        return Ok(None);
    }

    // In the order of submission.
    tasks.reverse();
    let found = BatchFound {
        batch: BatchId::default(),
        statuses: tasks.iter().map(|task| Some(task.status)).collect(),
        rounds: Vec::new(),
        tasks: Vec::new(),
    };

    let names = cluster.names().await;
    let silent = silent.iter().map(|device| names.name(*device)).collect();
    let since = tasks.iter().map(|task| task.submitted_wall_ms).min().unwrap_or_default();
    let mut view = BatchView::new(&found, silent, &BatchHead::default(), since, clock::now().wall_ms);
    noted.clone_into(&mut view.batch_id);

    let mut wanted = (0..).zip(&tasks).filter(|(_, task)| which.contains(&task.status));
    let row = |(index, report): (u32, &TaskReport)| {
        let TaskView { task_id, status, name, device, error, .. } = TaskView::new(report, &names);
        let input = input(report.spec.as_ref(), &report.payload, limit);
        BatchTaskView { index, task_id, status, name, input, device, error }
    };

    view.tasks = wanted.by_ref().take(limit).map(row).collect();
    view.more = wanted.next().is_some();
    shorten(view.tasks.iter_mut().filter_map(|task| task.input.as_mut()), &[]);
    Ok(Some(view))
}
