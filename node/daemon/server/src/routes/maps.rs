//! `/v1/maps`: the jobs of `map`, and the part of the API that their agents may use.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::{HeaderMap, Method};
use axum::middleware::Next;
use axum::response::Response;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{TaskRequests, parse_json, parse_tasks};
use rc_node_model::capabilities::{self, CACHE_CAPABILITY, MAP_CAPABILITY, SECRETS_CAPABILITY};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::map_job::MapJobView;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes;

/// Several times the longest report.
const REQUEST_BYTES_MAX: u64 = 1 << 20;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::MAP_JOB, show::<N>);
    table.add(routes::BEGIN_MAP_JOB, begin::<N>);
    table.add(routes::REPORT_MAP_JOB, report::<N>);
}

async fn show<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<MapJobView>, ApiProblem> {
    Ok(Json(app.jobs().show_map_job(&id).await?))
}

async fn begin<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<String>, ApiProblem> {
    let request = parse_json(&body::read(&headers, body, REQUEST_BYTES_MAX).await?)?;
    Ok(Json(app.jobs().begin_map_job(&id, request).await?.to_string()))
}

async fn report<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<usize>, ApiProblem> {
    let progress = parse_json(&body::read(&headers, body, REQUEST_BYTES_MAX).await?)?;
    Ok(Json(app.jobs().report_map_job(&id, progress).await?))
}

pub(super) fn is_for_agents(method: &Method, path: &str) -> bool {
    macro_rules! any_of {
        ($($route:ident),+) => { $((routes::$route.method() == method && routes::$route.path() == path))||+ };
    }
    any_of!(MAP_JOB, BEGIN_MAP_JOB, REPORT_MAP_JOB, PEERS, RESOLVE_SOFTWARE, SOFTWARE)
        || any_of!(SUBMIT, TASK, RESULT, WAIT, EXPLAIN, CANCEL)
        || any_of!(BLOBS, PUT_BLOB, GET_BLOB, MISSING_BLOBS, RELEASE_BLOB, INLINE_ROOM, ARRIVAL, FREE_DISK)
}

/// An agent submits in the name of this device, but works for any member. So it gets nothing that depends on who asks.
pub(super) async fn limit_agent<N: NodeApi>(
    State(app): State<AppState<N>>,
    request: Request,
    next: Next,
) -> Result<Response, ApiProblem> {
    let hash = request.uri().path().rsplit('/').next().and_then(|last| last.parse().ok());
    let is_withheld = hash.zip(app.node().blobs()).is_some_and(|(hash, blobs)| blobs.is_withheld(&hash));
    // A route would decode the path.
    if is_withheld || request.uri().path().contains('%') {
        return Err(ApiProblem::volume_refused("the agent of a `map` reads no snapshot of a volume".to_owned()));
    }
    if request.uri().path() != routes::SUBMIT.path() {
        return Ok(next.run(request).await);
    }

    let (head, body) = request.into_parts();
    let body = body::read(&head.headers, body, app.payload_bytes_max()).await?;
    let tasks = match parse_tasks(&body)? {
        TaskRequests::One(task) => vec![*task],
        TaskRequests::Many(tasks) => tasks,
    };
    for task in tasks {
        let required = capabilities::required(&task.task_type, task.payload.get().as_bytes());
        let is_personal = [SECRETS_CAPABILITY, CACHE_CAPABILITY, MAP_CAPABILITY].iter().any(|it| required.contains(it))
            || !CommandPayload::decode(task.payload.get().as_bytes()).volume.is_unset();
        if task.task_type != CommandPayload::TASK_TYPE || is_personal {
            let why = "the files of another device can go only to commands without secrets, caches and volumes";
            return Err(ApiProblem::new(ErrorCode::InvalidRequest, why));
        }
    }
    Ok(next.run(Request::from_parts(head, body.into())).await)
}
