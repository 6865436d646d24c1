//! Submits, lists and shows batches, and cancels or retries all their tasks.

mod batch;
mod flow;
mod large;
mod legacy;
mod map;
mod overview;
mod single;
mod submit;
mod target;
mod timeline;

pub(crate) use batch::state::{BatchState, TaskFilter};
pub(crate) use large::parts::never_run;
pub use large::parts::unpack as unpack_part;
pub(crate) use map::{MapJob, first_run_of};
pub(crate) use submit::accept::accept_batch;

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use crate::operations::submit::SubmitOptions;
use crate::operations::task_list::open_statuses;
use rc_node_base::suggest::did_you_mean;
use rc_node_model::api::{
    BatchAccepted, BatchDone, BatchHead, BatchRequest, BatchTaskView, BatchView, InvalidRequest, TaskView,
    batch_wall_ms, input, is_bad_end, is_long, shorten,
};
use rc_node_model::job::JobRef;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{BATCH_TASKS_SHOWN_MAX, BatchListQuery, BatchQuery, RetryQuery};
use rc_scheduler::{BatchFound, BatchId, Status, TaskId};

const LIST_DEFAULT: u32 = 20;
const LIST_MAX: u32 = 200;
const TASKS_DEFAULT: usize = 100;
/// Most tasks that one request retries, because open tasks take memory.
const RETRIED_MAX: usize = 50_000;

impl<N: NodeApi> ClusterOperations<N> {
    /// Submits a batch, as a whole or not at all.
    #[doc(hidden)]
    pub async fn submit_batch(
        &self,
        request: BatchRequest,
        options: &SubmitOptions<'_>,
    ) -> Result<BatchAccepted, ApiProblem> {
        let head = BatchHead::new(request.name, request.description, false)?;
        accept_batch(self, request.tasks, head, options, &InvalidRequest::of_tasks).await
    }

    /// The newest batches and flows.
    #[doc(hidden)]
    pub async fn list_batches(&self, query: BatchListQuery) -> Result<Vec<BatchView>, ApiProblem> {
        // The commands that a `map` has detached are part of its job.
        views(self, query, |view| view.parent_job().is_none()).await
    }

    /// The progress of the batch that `id` means, and some of its tasks.
    #[doc(hidden)]
    pub async fn show_batch(&self, id: &str, query: BatchQuery) -> Result<BatchView, ApiProblem> {
        let limit = query.limit.unwrap_or(TASKS_DEFAULT);
        if !(1..=BATCH_TASKS_SHOWN_MAX).contains(&limit) {
            return Err(InvalidRequest::new("limit", format!("must be 1 to {BATCH_TASKS_SHOWN_MAX}")).into());
        }
        let which = statuses_meant(query.tasks.as_deref().unwrap_or("failed"))?;
        let filter = TaskFilter { which: &which, from: query.from.unwrap_or(0), limit };
        let looked = async { BatchState::of(self, self.resolve_batch(id).await?, filter).await };
        let state = match looked.await {
            Ok(looked) => looked,
            Err(none) if &*none.code == ErrorCode::NoBatch.word() => {
                return legacy::view(self, id, &which, limit).await?.ok_or(none);
            }
            Err(error) => return Err(error),
        };
        if let Some(job) = MapJob::of(self, &state).await? {
            return Ok(job.view(self, state.view, filter).await);
        }

        let BatchState { found, mut view, wanted, .. } = state;
        let status_at = |index: u32| found.statuses.get(index as usize).copied().flatten();
        view.tasks = rows_of(self, wanted, limit, status_at).await;
        let other = match &view.tasks[..] {
            [only] if only.input.as_deref().is_some_and(is_long) => input_of_another(self, &found, only.index).await,
            _ => None,
        };
        shorten(view.tasks.iter_mut().filter_map(|task| task.input.as_mut()), other.as_slice());
        Ok(view)
    }

    /// Cancels the tasks that have not ended, of the batch that `id` means.
    #[doc(hidden)]
    pub async fn cancel_batch(&self, id: &str) -> Result<BatchDone, ApiProblem> {
        let batch = self.last_run_of(id).await?;
        match as_map_job(self, batch).await? {
            (Some(job), view) => Ok(job.cancel(self, view).await),
            _ => cancel_all(self, batch).await,
        }
    }

    /// Retries failed and timed-out tasks; cancelled ones only on request, because cancelling was intended.
    #[doc(hidden)]
    pub async fn retry_batch(&self, id: &str, query: RetryQuery) -> Result<BatchDone, ApiProblem> {
        let batch = self.last_run_of(id).await?;
        match as_map_job(self, batch).await? {
            (Some(job), view) => job.retry(self, view, query.cancelled).await,
            _ => Ok(retry_all(self, batch, query.cancelled).await?.0),
        }
    }
}

/// Retries in order, so that dependent tasks find the tasks before them open again. Also returns the size of the batch.
async fn retry_all<N: NodeApi>(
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
        each(tasks.into_iter(), |(task, counts)| async move { (counts, cluster.reopen_task(task).await) }).await;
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

/// Describes tasks, each with its index. `count` limits the length of their commands. Where `status_at` has no status,
/// that of the task's record counts.
async fn rows_of<N: NodeApi>(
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

/// The counts of a batch, and the job of `map` if it is one.
pub(crate) async fn as_map_job<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    batch: BatchId,
) -> Result<(Option<MapJob>, BatchView), ApiProblem> {
    let filter = TaskFilter::first(0, &[]);
    let state = BatchState::of(cluster, batch, filter).await?;
    Ok(match MapJob::of(cluster, &state).await? {
        Some(job) => {
            let view = job.view(cluster, state.view, filter).await;
            (Some(job), view)
        }
        None => (None, state.view),
    })
}

/// The statuses that a word for some tasks of a batch stands for.
fn statuses_meant(word: &str) -> Result<Vec<Status>, InvalidRequest> {
    Ok(match word {
        "failed" => Status::ALL.iter().copied().filter(|status| is_bad_end(*status)).collect(),
        "cancelled" => vec![Status::Cancelled],
        "open" => open_statuses(),
        "all" => Status::ALL.to_vec(),
        "none" => Vec::new(),
        other => {
            let allowed = did_you_mean(other, &["failed", "cancelled", "open", "all", "none"]);
            let message = format!("{other:?} is unknown; {allowed}");
            return Err(InvalidRequest::new("tasks", message));
        }
    })
}

/// The newest batches for which `which` is true.
pub(crate) async fn views<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    query: BatchListQuery,
    which: impl Fn(&BatchView) -> bool,
) -> Result<Vec<BatchView>, ApiProblem> {
    let limit = query.limit.unwrap_or(LIST_DEFAULT);
    if !(1..=LIST_MAX).contains(&limit) {
        return Err(InvalidRequest::new("limit", format!("must be 1 to {LIST_MAX}")).into());
    }

    let batches = cluster.newest_batches().await?;
    // The id of a batch that was submitted with a key does not contain its time, so all of those are loaded, and of the
    // others the newest.
    let (keyed, timed): (Vec<_>, Vec<_>) = batches.iter().copied().partition(|batch| batch_wall_ms(*batch) == 0);
    let batches = &batches;
    let view = |batch| async move {
        // A batch that was deleted in the meantime is left out, and so is a run of `retry --fresh` beside its job.
        let (map, view) = as_map_job(cluster, batch).await.ok()?;
        let is_retry = map.and_then(|map| map.first_run).is_some_and(|job| batches.contains(&job));
        (!is_retry).then_some(view)
    };

    let mut views: Vec<_> = each(keyed.into_iter(), view).await.into_iter().flatten().filter(&which).collect();
    let enough = views.len() + limit as usize;
    for batch in timed {
        views.extend(view(batch).await.filter(&which));
        if views.len() >= enough {
            break;
        }
    }

    // RFC 3339 timestamps sort by time.
    views.sort_by(|a, b| b.submitted_at.cmp(&a.submitted_at));
    views.truncate(limit as usize);
    Ok(views)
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

/// The counts of a batch, collected from all devices.
pub(crate) async fn batch_status<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    batch: BatchId,
) -> Result<BatchView, ApiProblem> {
    Ok(as_map_job(cluster, batch).await?.1)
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
fn done_to(batch: BatchView, answers: Vec<(usize, Result<Status, impl Into<ApiProblem>>)>) -> BatchDone {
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
