//! `POST /v1/tasks`: submits tasks, all or none. With `wait`, submits one task and answers with its result.

use super::concurrently::each;
use super::earlier_releases::{self, without_timeout};
use super::tasks::{TRACERESPONSE, patience, result_within};
use super::{BODY_PAUSE_MAX, within};
use crate::api::body;
use crate::api::model::{AcceptedView, DeviceNames, Invalid, PlacementView, TaskRequest, TaskRequests, parse_tasks};
use crate::api::problem::{Code, Problem};
use crate::api::registered;
use crate::api::route_table::RouteTable;
use crate::api::state::{App, Names};
use crate::base::blocking::compute;
use crate::model::routes::{self, SubmitQuery, UnreportedTask};
use crate::node::api::NodeApi;
use crate::node::membership::{Membership, Registrar};
use crate::observe::reports::DriverError;
use crate::observe::states::DeviceState;
use crate::observe::trace::{self, Trace, Traceparent};
use axum::Json;
use axum::extract::{Query, Request, State, rejection::QueryRejection};
use axum::http::{HeaderMap, StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use rc_scheduler::{NewTask, Status, TaskId};
use std::collections::BTreeMap;

/// Up to this many tasks, the answer includes their placement.
const PLACED_MAX: usize = 16;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::SUBMIT, tasks::<N>);
}

pub(super) async fn tasks<N: NodeApi>(
    State(app): State<App<N>>,
    query: Result<Query<SubmitQuery>, QueryRejection>,
    request: Request,
) -> Result<Response, Problem> {
    let Query(query) = query?;
    let (disks, wait) = (query.checked()?, query.wait.map(patience).transpose()?);
    let (Parts { headers, .. }, body) = request.into_parts();
    let (key, context) = (key(&headers)?, context(&headers));
    let body = within(BODY_PAUSE_MAX, body::read(&headers, body, app.payload_bytes_max())).await??;
    let (mut requests, many) = match compute(body.len(), move || parse_tasks(&body))? {
        TaskRequests::One(task) => (vec![*task], false),
        TaskRequests::Many(tasks) => (tasks, query.of_many().map(|_| true)?),
    };
    if let Some(key) = key {
        for (index, request) in requests.iter_mut().enumerate() {
            let own = if many { format!("{key}/{index}") } else { key.to_owned() };
            request.set_key(&own).map_err(|error| if many { error.at(index) } else { error })?;
        }
    }
    if follows(&headers) {
        requests.iter_mut().for_each(|request| request.followed = true);
    }
    // Frees the buffer of the connection, which a long wait would otherwise keep in memory.
    drop(headers);
    let unset = without_timeout(&requests);
    let tasks = convert(&app, requests, &|error, index| if many { error.at(index) } else { error }).await?;
    let mut tasks = earlier_releases::chosen(&app, tasks, unset).await;
    if let Some(wait) = wait {
        app.node().trace(&mut tasks, context);
        let id = app.node().submit(tasks, disks).await?.tasks.first().copied().unwrap_or_default();
        // The task is accepted, whatever happens now, and only this answer can tell the client its id.
        let unreported = |problem| (StatusCode::ACCEPTED, Json(UnreportedTask::new(id, problem))).into_response();
        return Ok(result_within(&app, id, wait).await.unwrap_or_else(unreported));
    }
    let views = accept(&app, tasks, disks, context).await?;
    Ok(if many {
        (StatusCode::ACCEPTED, Json(views)).into_response()
    } else {
        let view = views.into_iter().next();
        let header = [(TRACERESPONSE, view.as_ref().map_or_else(String::new, |view| view.traceresponse.clone()))];
        (StatusCode::ACCEPTED, header, Json(view)).into_response()
    })
}

/// The trace of the request. An invalid header is ignored, as the standard demands.
pub(super) fn context(headers: &HeaderMap) -> Option<Traceparent> {
    let mut values = headers.get_all("traceparent").iter();
    let value = values.next()?.to_str().ok()?.trim().parse().ok()?;
    values.next().is_none().then_some(value)
}

/// Whether the client has sent `Prefer: follow` (RFC 7240). Older versions ignore the header, but would refuse a field.
pub(super) fn follows(headers: &HeaderMap) -> bool {
    let values = headers.get_all("prefer").iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|word| word.trim().eq_ignore_ascii_case("follow"))
}

/// Converts requests for the scheduler, resolving names of devices and modules. `at` adds the task's place to an error.
pub(super) async fn convert<N: NodeApi>(
    app: &App<N>,
    mut requests: Vec<TaskRequest>,
    at: &(dyn Fn(Invalid, usize) -> Invalid + Sync),
) -> Result<Vec<NewTask>, Problem> {
    if let Some(index) = requests.iter().position(|request| request.each_device.is_some()) {
        let why = "works in batches and flows only: POST /v1/batches";
        return Err(at(Invalid::new("each_device", why), index).into());
    }
    registered::resolve(app, &mut requests, at).await?;
    let named = requests.iter().any(|request| request.devices_named().next().is_some());
    let names = if named { app.names_now().await } else { Names::default() };
    let convert = |(index, request): (usize, TaskRequest)| {
        request.into_task(&|text| names.find(text)).map_err(|error| at(error, index))
    };
    let bytes = requests.iter().map(|request| size_of::<TaskRequest>() + request.payload.get().len()).sum();
    let tasks = compute(bytes, || requests.into_iter().enumerate().map(convert).collect::<Result<Vec<_>, _>>())?;
    let mut after = BTreeMap::new();
    for (index, task) in tasks.iter().enumerate() {
        task.spec.after.iter().for_each(|earlier| _ = after.entry(*earlier).or_insert(index));
    }
    let known = each(after.into_iter(), |(earlier, index)| {
        let app = app.clone();
        // A device that does not answer may have the task.
        async move { (earlier, index, !matches!(app.node().task(earlier).await, Err(DriverError::NotFound))) }
    });
    match known.await.into_iter().find(|(.., is_known)| !is_known) {
        Some((earlier, index, _)) => {
            Err(at(Invalid::new("after", format!("there is no task {earlier}")), index).into())
        }
        None => Ok(tasks),
    }
}

/// Submits tasks and returns their state.
pub(super) async fn accept<N: NodeApi>(
    app: &App<N>,
    mut tasks: Vec<NewTask>,
    disks: Option<usize>,
    context: Option<Traceparent>,
) -> Result<Vec<AcceptedView>, Problem> {
    app.node().trace(&mut tasks, context);
    let traces: Vec<_> = tasks.iter().map(|task| trace::named(&task.spec.extra)).collect();
    let accepted = app.node().submit(tasks, disks).await?;
    let names = app.names().await;
    let ack_devices: Vec<_> = accepted.disks.iter().map(|id| names.name(*id)).collect();
    let devices_up = up(app, accepted.least).await;
    let mut views = Vec::with_capacity(accepted.tasks.len());
    for (task, trace) in accepted.tasks.iter().zip(traces) {
        let trace = trace.unwrap_or_else(|| Trace::of(*task, None));
        let mut view = AcceptedView {
            task_id: task.to_string(),
            status: Status::Pending.word().to_owned(),
            acks: accepted.least,
            ack_devices: ack_devices.clone(),
            devices_up,
            placement: None,
            trace_id: trace.id.to_string(),
            traceresponse: trace.response(*task).to_string(),
            reason: None,
            detail: None,
            cause: None,
        };
        if accepted.tasks.len() <= PLACED_MAX {
            place(app, *task, &mut view, &names).await;
        }
        views.push(view);
    }
    Ok(views)
}

/// The number of online devices that store tasks, if only one disk has stored this one: it tells the user whether others
/// could.
pub(super) async fn up<N: NodeApi>(app: &App<N>, disks: usize) -> Option<usize> {
    if disks > 1 {
        return None;
    }
    let up = app.node().status().await.ok()?.peers_up;
    let roles = app.node().registrar().map(Registrar::roles).unwrap_or_default();
    let stores = |role: &Option<Membership>| matches!(role, Some(Membership::Member | Membership::Worker));
    if roles.values().all(|(role, _)| stores(role)) {
        return Some(up);
    }
    let peers = app.node().peers().await.ok()?;
    let online = peers.iter().filter(|peer| DeviceState::answers(peer.state));
    Some(online.filter(|peer| roles.get(&peer.id).is_some_and(|(role, _)| stores(role))).count())
}

async fn place<N: NodeApi>(app: &App<N>, task: TaskId, view: &mut AcceptedView, names: &Names) {
    // Without an answer, the placement is just left out.
    let Ok(report) = app.node().task(task).await else {
        return;
    };
    view.status = report.status.word().to_owned();
    view.reason = report.reason.map(|reason| reason.word().to_owned());
    view.detail = report.detail;
    view.cause = report.cause;
    view.placement =
        report.device.map(|device| PlacementView { device: names.name(device), device_id: device.to_string() });
}

pub(super) fn key(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    let Some(value) = headers.get("idempotency-key") else {
        return Ok(None);
    };
    value.to_str().map(|key| Some(key.trim())).map_err(|_| {
        Problem::new(Code::InvalidRequest, "the Idempotency-Key header has characters other than printable ASCII")
    })
}
