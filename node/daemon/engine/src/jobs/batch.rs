//! Shows, cancels and retries the tasks of a batch. A flow and the detached commands of a `map` are batches, too.

pub(super) mod state;

use super::single::reopen_task;
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::task_list::open_statuses;
use rc_node_model::api::{BatchDone, BatchTaskView, BatchView, TaskView, input, is_long, shorten};
use rc_node_model::job::JobRef;
use rc_node_model::problem::ApiProblem;
use rc_scheduler::{BatchFound, BatchId, Status, TaskId};
use state::{BatchState, TaskFilter};

/// Most tasks that one request retries, because open tasks take memory.
const RETRIED_MAX: usize = 50_000;

/// The view of a batch, with a row for each of the wanted tasks. `limit` is the most that were asked for.
pub(super) async fn view_with_rows<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    state: BatchState,
    limit: usize,
) -> BatchView {
    let BatchState { found, mut view, wanted, .. } = state;
    let status_at = |index: u32| found.statuses.get(index as usize).copied().flatten();
    view.tasks = rows_of(cluster, wanted, limit, status_at).await;
    let other = match &view.tasks[..] {
        [only] if only.input.as_deref().is_some_and(is_long) => input_of_another(cluster, &found, only.index).await,
        _ => None,
    };
    shorten(view.tasks.iter_mut().filter_map(|task| task.input.as_mut()), other.as_slice());
    view
}

/// Describes tasks, each with its index. `count` limits the length of their commands. Where `status_at` has no status,
/// that of the task's record counts.
pub(super) async fn rows_of<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    tasks: Vec<(u32, TaskId)>,
    count: usize,
    status_at: impl Fn(u32) -> Option<Status>,
) -> Vec<BatchTaskView> {
    let names = cluster.names().await;
    let described = each(tasks.into_iter(), |(index, task)| {
        let cluster = cluster.clone();
        let names = names.clone();
        let status = status_at(index);
        async move {
            // If the details cannot be read, the task's status is still shown.
            let report = cluster.node().task(task).await.ok();
            let status = status.or(report.as_ref().map(|report| report.status));
            let mut row = BatchTaskView {
                index,
                task_id: task.to_string(),
                status: status.map_or("unknown", Status::word).to_owned(),
                name: None,
                input: None,
                device: None,
                error: None,
            };

            if let Some(report) = report {
                let task = TaskView::new(&report, &names);
                let labels = report.spec.as_ref().map(|spec| JobRef::of(spec).labels()).unwrap_or_default();
                row.name = labels.map_files().map(str::to_owned).or(task.name);
                row.device = task.device;
                row.error = task.error;
                row.input = input(report.spec.as_ref(), &report.payload, count);
            }
            row
        }
    });
    described.await
}

/// The command of another task of the batch, to compare a single one with.
async fn input_of_another<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    found: &BatchFound,
    index: u32,
) -> Option<String> {
    let is_other = |(other, _): &&(u32, TaskId)| *other != index;
    let task = match found.tasks.iter().find(is_other) {
        Some((_, task)) => *task,
        None => {
            let all = BatchState::of(cluster, found.batch, TaskFilter::first(2, Status::ALL)).await.ok()?;
            all.wanted.iter().find(is_other)?.1
        }
    };
    let report = cluster.node().task(task).await.ok()?;
    input(report.spec.as_ref(), &report.payload, 1)
}

/// Retries in order, so that dependent tasks find the tasks before them open again. Also returns the size of the batch.
pub(super) async fn retry_all<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    batch: BatchId,
    with_cancelled: bool,
) -> Result<(BatchDone, usize), ApiProblem> {
    let cancelled = with_cancelled.then_some(Status::Cancelled);
    let which: Vec<_> = [Status::Failed, Status::Timeout].into_iter().chain(cancelled).collect();
    let state = BatchState::of(cluster, batch, TaskFilter::first(RETRIED_MAX, &which)).await?;
    let mut tasks = state.in_order(cluster).await;
    let parts = state.unsubmitted.iter().filter(|part| with_cancelled && !part.is_waiting);
    tasks.extend(parts.map(|part| (part.system_task, part.tasks)));

    let answers =
        each(tasks.into_iter(), |(task, counts)| async move { (counts, reopen_task(cluster, task).await) }).await;
    if let Some((first, manifest)) = state.manifest
        && answers.iter().any(|(_, answer)| answer.is_ok())
        && cluster.node().reopen(first).await.is_ok()
    {
        // Devices notice a new task, but not a retried one.
        cluster.node().submit(vec![manifest.task()], None).await?;
    }

    let BatchView { more, total, failed, cancelled, .. } = state.view;
    let mut done = done_to(state.view, answers);
    if more {
        done.refused = (failed + if with_cancelled { cancelled } else { 0 }).saturating_sub(done.tasks);
        done.why = Some(format!("at most {RETRIED_MAX} tasks are retried at once; repeat this when they have ended"));
    }
    Ok((done, total))
}

/// Cancels the tasks of a batch that have not ended.
pub(crate) async fn cancel_all<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    batch: BatchId,
) -> Result<BatchDone, ApiProblem> {
    if batch.part().is_some() {
        // From now on no further tasks are submitted.
        cluster.node().cancel(BatchState::first_task(cluster, batch).await?.id).await?;
    }
    let open = open_statuses();
    let state = BatchState::of(cluster, batch, TaskFilter::first(usize::MAX, &open)).await?;
    // In reverse order, so that a dependent task is cancelled instead of failing because of the task before it.
    let mut tasks = state.in_order(cluster).await;
    tasks.extend(state.unsubmitted.iter().filter(|part| part.is_waiting).map(|part| (part.system_task, part.tasks)));
    let answers =
        each(tasks.into_iter().rev(), |(task, counts)| async move { (counts, cluster.node().cancel(task).await) })
            .await;
    Ok(done_to(state.view, answers))
}

/// Sums up answers, each of which counts for a number of the user's tasks.
pub(super) fn done_to(batch: BatchView, answers: Vec<(usize, Result<Status, impl Into<ApiProblem>>)>) -> BatchDone {
    let mut done = BatchDone { batch_id: batch.batch_id, name: batch.name, tasks: 0, refused: 0, why: None };
    for (tasks, answer) in answers {
        match answer {
            Err(error) if tasks > 0 => {
                done.refused += tasks;
                done.why.get_or_insert_with(|| error.into().detail.into_string());
            }
            _ => done.tasks += tasks,
        }
    }
    done
}
