//! `/v1/batches`: submits, lists and shows batches, and cancels or retries all their tasks.

use super::each_device::spread;
use super::noted;
use super::submit::{self, SubmitQuery, each};
use super::tasks::{TRACERESPONSE, open};
use super::unfit::{kinds, unfit};
use crate::api::body;
use crate::api::model::{
    BatchAccepted, BatchDone, BatchHead, BatchTaskView, BatchView, DeviceNames, Invalid, TaskRequest, TaskView,
    batch_wall_ms, began_again, eta_seconds, input, is_bad_end, is_long, new_batch_id, parse_batch, shorten,
};
use crate::api::node::NodeApi;
use crate::api::problem::{Code, Problem};
use crate::api::state::{App, BATCHES_SOUGHT};
use crate::base::clock;
use crate::base::near::instead;
use crate::observe::reports::DriverError;
use crate::observe::trace::Trace;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use axum::http::{HeaderMap, StatusCode};
use rc_scheduler::{BatchFound, BatchId, BatchPlace, Status, TaskId};
use serde::{Deserialize, Serialize};

const LIST_DEFAULT: u32 = 20;
const LIST_MAX: u32 = 200;
const TASKS_DEFAULT: usize = 100;
const TASKS_MAX: usize = 10_000;

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ListQuery {
    pub(crate) limit: Option<u32>,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ShowQuery {
    /// `failed` (default), `cancelled`, `open`, `all` or `none`.
    pub(crate) tasks: Option<String>,
    pub(crate) limit: Option<usize>,
}

pub(super) async fn submit<N: NodeApi>(
    State(app): State<App<N>>,
    query: Result<Query<SubmitQuery>, QueryRejection>,
    headers: HeaderMap,
    body: Body,
) -> Result<AcceptedReply, Problem> {
    let disks = query?.0.of_many()?;
    let request = parse_batch(&body::read_many(&headers, body, app.payload_bytes_max()).await?)?;
    let head = BatchHead::new(request.name, request.description, false)?;
    Ok(accepted_reply(accept_batch(&app, request.tasks, head, disks, &headers, &Invalid::of_tasks).await?))
}

/// The answer to a submitted batch or flow.
pub(super) type AcceptedReply = (StatusCode, [(&'static str, String); 1], Json<BatchAccepted>);

pub(super) fn accepted_reply(accepted: BatchAccepted) -> AcceptedReply {
    (StatusCode::ACCEPTED, [(TRACERESPONSE, accepted.traceresponse.clone())], Json(accepted))
}

/// Submits tasks as one batch; there must be at least one. `of` adds the place of a request to an error.
pub(super) async fn accept_batch<N: NodeApi>(
    app: &App<N>,
    requests: Vec<TaskRequest>,
    head: BatchHead,
    disks: Option<usize>,
    headers: &HeaderMap,
    of: &(dyn Fn(Invalid, usize) -> Invalid + Sync),
) -> Result<BatchAccepted, Problem> {
    let key = submit::key(headers)?;
    let mut spread = spread(app, requests, of).await?;
    let (mut requests, origins) = (std::mem::take(&mut spread.requests), std::mem::take(&mut spread.origins));
    let of = &|error, index: usize| of(error, origins.get(index).copied().unwrap_or(index));
    if let Some(key) = key {
        for (index, request) in requests.iter_mut().enumerate() {
            request.set_key(&format!("{key}/{index}")).map_err(|error| of(error, index))?;
        }
    }
    submit::note_follower(headers, &mut requests);
    requests[0].set_head(head.clone());
    let names = requests.iter().filter(|_| head.flow).map(|request| request.name.clone().unwrap_or_default());
    let names = names.collect();
    let mut tasks = submit::convert(app, requests, of).await?;
    clock::confirmed().await;
    let batch = new_batch_id(key.map(|key| (key, tasks.as_slice())), clock::now().wall_ms);
    let of = u32::try_from(tasks.len()).unwrap_or(u32::MAX);
    for (index, task) in (0..).zip(&mut tasks) {
        task.spec.batch = Some(BatchPlace { batch, index, of });
    }
    app.node().trace(&mut tasks, submit::context(headers));
    let trace = tasks.first().and_then(|task| Trace::told(&task.spec));
    let kinds = kinds(&tasks);
    let accepted = app.node().submit(tasks, disks).await?;
    let first = accepted.tasks.first().copied().unwrap_or_default();
    let trace = trace.unwrap_or_else(|| Trace::of(first, None));
    let known = app.names().await;
    let task_ids: Vec<_> = accepted.tasks.iter().map(ToString::to_string).collect();
    Ok(BatchAccepted {
        batch_id: batch.to_string(),
        name: head.name,
        total: accepted.tasks.len(),
        status: Status::Pending.word().to_owned(),
        acks: accepted.least,
        ack_devices: accepted.disks.iter().map(|id| known.name(*id)).collect(),
        devices_up: submit::up(app, accepted.least).await,
        devices: spread.devices(&task_ids),
        task_ids,
        names,
        trace_id: trace.id.to_string(),
        traceresponse: trace.response(first).to_string(),
        unfit: unfit(app, &kinds, &accepted.tasks).await,
    })
}

pub(super) async fn list<N: NodeApi>(
    State(app): State<App<N>>,
    query: Result<Query<ListQuery>, QueryRejection>,
) -> Result<Json<Vec<BatchView>>, Problem> {
    Ok(Json(views(&app, query?.0, |_| true).await?))
}

/// The newest batches for which `which` is true.
pub(super) async fn views<N: NodeApi>(
    app: &App<N>,
    query: ListQuery,
    which: impl Fn(&BatchView) -> bool,
) -> Result<Vec<BatchView>, Problem> {
    let limit = query.limit.unwrap_or(LIST_DEFAULT);
    if !(1..=LIST_MAX).contains(&limit) {
        return Err(Invalid::new("limit", format!("must be 1 to {LIST_MAX}")).into());
    }
    let (batches, _) = app.node().batches(BATCHES_SOUGHT).await?;
    // The id of a batch that was submitted with a key does not contain its time, so all of those are loaded, and of the
    // others the newest.
    let (keyed, timed): (Vec<_>, Vec<_>) =
        batches.into_iter().map(|(batch, _)| batch).partition(|batch| batch_wall_ms(*batch) == 0);
    // A batch that was deleted in the meantime is left out.
    let view = |batch| {
        let app = app.clone();
        async move { look(&app, batch, Vec::new()).await.ok().map(|(_, view)| view) }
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

pub(super) async fn show<N: NodeApi>(
    State(app): State<App<N>>,
    Path(id): Path<String>,
    query: Result<Query<ShowQuery>, QueryRejection>,
) -> Result<Json<BatchView>, Problem> {
    let Query(query) = query?;
    let limit = query.limit.unwrap_or(TASKS_DEFAULT);
    if !(1..=TASKS_MAX).contains(&limit) {
        return Err(Invalid::new("limit", format!("must be 1 to {TASKS_MAX}")).into());
    }
    let which = match query.tasks.as_deref().unwrap_or("failed") {
        "failed" => Status::ALL.iter().copied().filter(|status| is_bad_end(*status)).collect(),
        "cancelled" => vec![Status::Cancelled],
        "open" => open(),
        "all" => Status::ALL.to_vec(),
        "none" => Vec::new(),
        other => {
            let allowed = instead(other, &["failed", "cancelled", "open", "all", "none"]);
            let message = format!("{other:?} is unknown; {allowed}");
            return Err(Invalid::new("tasks", message).into());
        }
    };
    let looked = async { look(&app, app.resolve_batch(&id).await?, which.clone()).await };
    let (found, mut view) = match looked.await {
        Ok(looked) => looked,
        Err(none) if &*none.code == Code::NoBatch.word() => {
            return noted::view(&app, &id, &which, limit).await?.map(Json).ok_or(none);
        }
        Err(error) => return Err(error),
    };
    let status_at = |index: u32| found.statuses.get(index as usize).copied().flatten();
    let wanted = found.tasks.iter().filter(|(index, _)| status_at(*index).is_some_and(|s| which.contains(&s)));
    let wanted: Vec<_> = wanted.copied().collect();
    view.more = wanted.len() > limit;
    let names = app.names().await;
    let described = each(wanted.into_iter().take(limit), |(index, task)| {
        let (app, names, status) = (app.clone(), names.clone(), status_at(index));
        async move {
            let mut row = BatchTaskView {
                index,
                task_id: task.to_string(),
                status: status.map_or("unknown", Status::word).to_owned(),
                name: None,
                input: None,
                device: None,
                error: None,
            };
            // If the details cannot be read, the task's status is still shown.
            if let Ok(report) = app.node().task(task).await {
                let task = TaskView::new(&report, &names);
                (row.name, row.device, row.error) = (task.name, task.device, task.error);
                row.input = input(report.spec.as_ref(), &report.payload, limit);
            }
            row
        }
    });
    view.tasks = described.await;
    let other = match &view.tasks[..] {
        [only] if only.input.as_deref().is_some_and(is_long) => input_of_another(&app, &found, only.index).await,
        _ => None,
    };
    shorten(view.tasks.iter_mut().filter_map(|task| task.input.as_mut()), other.as_slice());
    Ok(Json(view))
}

/// The command of another task of the batch, to compare a single one with.
async fn input_of_another<N: NodeApi>(app: &App<N>, found: &BatchFound, index: u32) -> Option<String> {
    let is_other = |(other, _): &&(u32, TaskId)| *other != index;
    let task = match found.tasks.iter().find(is_other) {
        Some((_, task)) => *task,
        None => {
            let (all, _) = app.node().batch(found.batch, Status::ALL.to_vec()).await.ok()?;
            all.tasks.iter().find(is_other)?.1
        }
    };
    let report = app.node().task(task).await.ok()?;
    input(report.spec.as_ref(), &report.payload, 1)
}

/// The state of a batch, collected from all devices.
pub(super) async fn look<N: NodeApi>(
    app: &App<N>,
    batch: BatchId,
    which: Vec<Status>,
) -> Result<(BatchFound, BatchView), Problem> {
    let (found, silent) = app.node().batch(batch, which).await.map_err(|error| match error {
        DriverError::NotFound => Problem::new(Code::NoBatch, format!("no device has a task of batch {batch}"))
            .hint("`rc-node batch ls` lists the cluster's batches"),
        error => error.into(),
    })?;
    let first = found.tasks.first().filter(|(index, _)| *index == 0);
    let by_id = batch_wall_ms(batch);
    // The device that accepted the batch may not have known the time.
    let by_id = if clock::are_comparable(by_id, clock::now().wall_ms) { by_id } else { 0 };
    let (mut head, mut submitted) = (BatchHead::default(), by_id);
    if let Some((_, first)) = first
        && let Ok(report) = app.node().task(*first).await
    {
        head = report.spec.as_ref().map(BatchHead::of).unwrap_or_default();
        submitted = report.submitted_wall_ms;
    }
    let names = app.names().await;
    let silent: Vec<_> = silent.iter().map(|device| names.name(*device)).collect();
    let all_answered = silent.is_empty();
    let mut view = BatchView::new(&found, silent, &head, submitted, clock::now().wall_ms);
    if let Some(task) = began_again(&found) {
        let since = round_began(app, task).await;
        view.eta_seconds = since.and_then(|since| eta_seconds(&found, all_answered, since, clock::now().wall_ms));
    }
    Ok((found, view))
}

/// When a task's latest retry started, by the clock of the device that ran it first; `None` before that.
async fn round_began<N: NodeApi>(app: &App<N>, task: TaskId) -> Option<u64> {
    let facts = app.node().history(task).await.ok()?;
    let again = facts.iter().rposition(|row| row.fact == "reopened")?;
    let epoch = facts[again..].iter().find(|row| row.fact == "leased")?.epoch?;
    let report = app.node().task(task).await.ok()?;
    report.attempts.iter().find(|attempt| attempt.epoch == epoch)?.started_wall_ms
}

pub(super) async fn cancel<N: NodeApi>(
    State(app): State<App<N>>,
    Path(id): Path<String>,
) -> Result<Json<BatchDone>, Problem> {
    let batch = app.resolve_own_batch(&id).await?;
    let (found, view) = look(&app, batch, open()).await?;
    // In reverse order, so that a dependent task is cancelled instead of failing because of the task before it.
    let open = with_status(&found, &open());
    let done = each(open.into_iter().rev(), |task| {
        let app = app.clone();
        async move { app.node().cancel(task).await }
    });
    Ok(Json(done_to(batch, view.name, done.await)))
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct RetryQuery {
    /// Also retry cancelled tasks.
    #[serde(default)]
    #[serde(deserialize_with = "crate::base::switch::switch")]
    pub(crate) cancelled: bool,
}

/// Retries failed and timed-out tasks; cancelled ones only on request, because cancelling was intended. In order, so
/// that dependent tasks find the tasks before them open again.
pub(super) async fn retry_failed<N: NodeApi>(
    State(app): State<App<N>>,
    Path(id): Path<String>,
    query: Result<Query<RetryQuery>, QueryRejection>,
) -> Result<Json<BatchDone>, Problem> {
    let Query(query) = query?;
    let batch = app.resolve_own_batch(&id).await?;
    let cancelled = query.cancelled.then_some(Status::Cancelled);
    let which: Vec<_> = [Status::Failed, Status::Timeout].into_iter().chain(cancelled).collect();
    let (found, view) = look(&app, batch, which.clone()).await?;
    let done = each(with_status(&found, &which).into_iter(), |task| {
        let app = app.clone();
        async move { app.node().reopen(task).await }
    });
    Ok(Json(done_to(batch, view.name, done.await)))
}

/// The tasks with one of these statuses, in order.
fn with_status(found: &BatchFound, which: &[Status]) -> Vec<TaskId> {
    let stands = |index: u32| found.statuses.get(index as usize).copied().flatten();
    let wanted = found.tasks.iter().filter(|(index, _)| stands(*index).is_some_and(|status| which.contains(&status)));
    wanted.map(|(_, task)| *task).collect()
}

fn done_to(batch: BatchId, name: Option<String>, answers: Vec<Result<Status, DriverError>>) -> BatchDone {
    let asked = answers.len();
    let refused: Vec<_> = answers.into_iter().filter_map(Result::err).collect();
    BatchDone {
        batch_id: batch.to_string(),
        name,
        tasks: asked - refused.len(),
        refused: refused.len(),
        why: refused.into_iter().next().map(|error| Problem::from(error).detail.into_string()),
    }
}
