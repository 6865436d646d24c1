//! The routes of the API, and which listener serves them.

mod barriers;
pub(crate) mod batches;
pub(crate) mod blobs;
pub(crate) mod checkup;
pub(crate) mod cluster;
mod concurrently;
mod docs;
mod each_device;
pub(crate) mod earlier_releases;
pub(crate) mod events;
pub(crate) mod filter;
mod flows;
pub(crate) mod invitations;
mod legacy;
pub(crate) mod logs;
pub(crate) mod members;
mod metrics;
pub(crate) mod name;
mod noted;
pub(crate) mod page;
mod plan;
pub(crate) mod policy;
mod schedules;
mod series;
mod simulate;
pub(crate) mod stats;
pub(crate) mod submit;
pub(crate) mod tasks;
mod unfit;
pub(crate) mod wait;

use super::door::Door;
use super::endpoint::Endpoint;
use super::guard;
use super::model::{
    AcceptedView, BatchAccepted, BatchDone, BatchView, BlobView, BlobsView, CancelledView, ClusterView, EventView,
    ExplainView, FlowView, HistoryView, LogView, PeerView, PolicyView, ResultView, ScheduleRunView, ScheduleView,
    SeriesView, SimulateView, StatsView, TaskDetail, TaskView,
};
// The types of bodies only describe the routes; their handlers read them.
#[cfg(test)]
use super::model::{BatchRequest, PauseRequest, ScheduleRequest, SimulateRequest, TaskRequest, TaskRequests};
#[cfg(test)]
use super::openapi::tests::FlowRequest;
use super::problem::{Code, Problem};
use super::state::App;
use super::token::Token;
use crate::base::parse_error::reworded;
use crate::node::api::NodeApi;
use crate::node::invitations::InvitationReport;
use crate::observe::reports::Leaving;
use axum::Router;
use axum::extract::{Request, rejection::QueryRejection};
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::routing::{delete, get, patch, post, put};
use serde_json::Value;
#[cfg(test)]
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

/// Time limit for requests that do not wait for a task.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(60);

/// Longest pause in the body of a request with large data; it may come from a slow pipe.
const BODY_PAUSE_MAX: Duration = Duration::from_secs(4 * 3600);

/// Defines routes for all sides: constants for clients, a function that returns the router for the server, and the rows
/// that describe them. A row has a line about the route, the method and the path, and the handler with the types of its
/// query, its body and its answer. `_` is a route that no client here calls.
macro_rules! routes {
    ($group:ident: $(#[doc = $about:literal] $name:tt = $method:ident $path:literal $module:ident::$handler:ident($($query:ty)? $(; $body:ty)?) -> $answer:ty;)+) => {
        $(#[doc = $about] pub(crate) const $name: Endpoint<$answer $(, $query)?> = Endpoint::$method($path);)+

        fn $group<N: NodeApi>() -> Router<App<N>> {
            Router::new()$(.route($path, $method($module::$handler::<N>)))+
        }

        #[cfg(test)]
        pub(super) mod $group {
            use super::*;
            use crate::api::openapi::tests::{Row, Shape, shape};

            pub(in crate::api) fn rows() -> Vec<Row> {
                vec![$(Row {
                    about: $about,
                    method: stringify!($method),
                    path: $path,
                    query: Option::<Shape>::None$(.or(Some(shape::<$query>)))?,
                    body: Option::<Shape>::None$(.or(Some(shape::<$body>)))?,
                    answer: shape::<$answer>,
                }),+]
            }
        }
    };
}

routes! { owner:
    /// Makes an address that signs one browser in.
    OPEN_PAGE = post "/v1/page/codes" page::codes(; page::CodeRequest) -> page::Started;
    /// The ticket with which other devices join.
    INVITE = get "/v1/invite" cluster::invite() -> cluster::Ticket;
    /// Lets other devices join with three words.
    OPEN_INVITATION = post "/v1/invitations" invitations::invite(; invitations::Invite) -> InvitationReport;
    /// The open invitation.
    INVITATION = get "/v1/invitations" invitations::show() -> Option<InvitationReport>;
    /// Ends the open invitation.
    END_INVITATION = delete "/v1/invitations" invitations::end() -> Option<InvitationReport>;
    /// Gives every device a certificate of its own, so that one can be revoked.
    CERTIFY = post "/v1/certify" members::certify(; members::Certify) -> members::Certified;
    /// Shuts a device out for good.
    REVOKE = post "/v1/peers/{device}/revoke" members::revoke(; members::Change) -> members::Told;
    /// Lets a device in that waits because the one that invited it was revoked.
    APPROVE = post "/v1/peers/{device}/approve" members::approve(; members::Change) -> members::Told;
    /// Changes what a device may do.
    SET_ROLE = post "/v1/peers/{device}/role" members::role(; members::Change) -> members::Told;
    /// Leaves the cluster as soon as other devices have what this one keeps.
    LEAVE = post "/v1/leave" members::leave(members::LeaveQuery) -> Leaving;
    /// Stops the node.
    SHUTDOWN = post "/v1/shutdown" cluster::shutdown() -> Value;
}

routes! { quick:
    /// The newest tasks.
    TASKS = get "/v1/tasks" tasks::list(filter::ListQuery) -> Vec<TaskView>;
    /// A task in full, with its attempts.
    TASK = get "/v1/tasks/{id}" tasks::show(tasks::ShowQuery) -> TaskDetail;
    /// Cancels a task.
    CANCEL = delete "/v1/tasks/{id}" tasks::cancel() -> CancelledView;
    /// Retries a failed, timed-out or cancelled task.
    RETRY = post "/v1/tasks/{id}/retry" tasks::retry() -> CancelledView;
    /// Every recorded step of a task.
    HISTORY = get "/v1/tasks/{id}/history" tasks::history() -> Vec<HistoryView>;
    /// Why a task is where it is: every device with its score and what it lacks.
    EXPLAIN = get "/v1/tasks/{id}/explain" tasks::explain() -> ExplainView;
    /// Where a task would go; nothing is submitted.
    PLAN = post "/v1/plan" plan::plan(; TaskRequests) -> ExplainView;
    /// The newest batches and flows.
    BATCHES = get "/v1/batches" batches::list(batches::ListQuery) -> Vec<BatchView>;
    /// The progress of a batch, and some of its tasks.
    BATCH = get "/v1/batches/{id}" batches::show(batches::ShowQuery) -> BatchView;
    /// The newest flows.
    FLOWS = get "/v1/flows" flows::list(batches::ListQuery) -> Vec<BatchView>;
    /// A flow with all its tasks.
    FLOW = get "/v1/flows/{id}" flows::show() -> FlowView;
    /// The schedules, each with its next due times and its latest run.
    SCHEDULES = get "/v1/schedules" schedules::list() -> Vec<ScheduleView>;
    /// A schedule with its task or flow.
    SCHEDULE = get "/v1/schedules/{name}" schedules::show() -> ScheduleView;
    /// Removes a schedule; what it has submitted goes on.
    REMOVE_SCHEDULE = delete "/v1/schedules/{name}" schedules::remove() -> ScheduleView;
    /// Pauses a schedule.
    PAUSE_SCHEDULE = post "/v1/schedules/{name}/pause" schedules::pause() -> ScheduleView;
    /// Ends the pause of a schedule.
    RESUME_SCHEDULE = post "/v1/schedules/{name}/resume" schedules::resume() -> ScheduleView;
    /// The latest runs of a schedule.
    SCHEDULE_HISTORY = get "/v1/schedules/{name}/history" schedules::history() -> Vec<ScheduleRunView>;
    /// The blobs on this device, and the room for them.
    BLOBS = get "/v1/blobs" blobs::list() -> BlobsView;
    /// All devices of the cluster.
    PEERS = get "/v1/peers" cluster::peers() -> Vec<PeerView>;
    /// Removes a device that is gone for good from the lists.
    FORGET = post "/v1/peers/{device}/forget" members::forget() -> members::Forgotten;
    /// Pauses or drains a device, or ends that.
    ORDER = post "/v1/peers/{device}/{order}" policy::order(; PauseRequest) -> policy::Ordered;
    /// The limits of this device's owner, and whether it works.
    POLICY = get "/v1/policy" policy::show() -> PolicyView;
    /// Sets limits; `null` removes one.
    SET_POLICY = patch "/v1/policy" policy::set(; BTreeMap<String, Value>) -> PolicyView;
    /// Pauses this device.
    PAUSE = post "/v1/policy/pause" policy::pause(; PauseRequest) -> PolicyView;
    /// Ends the pause of this device.
    RESUME = post "/v1/policy/resume" policy::resume() -> PolicyView;
    /// Renames this device.
    RENAME = post "/v1/name" name::rename(; name::Rename) -> name::Named;
    /// The state of this node, and what waits here.
    CLUSTER = get "/v1/cluster" cluster::status() -> ClusterView;
    /// How the other devices see this one.
    CHECKUP = get "/v1/checkup" checkup::show() -> checkup::CheckupView;
    /// Recent values of this device's figures.
    _ = get "/v1/series" series::series(series::SeriesQuery) -> SeriesView;
    /// The signed-in browsers.
    SESSIONS = get "/v1/sessions" page::list() -> Vec<page::SessionView>;
    /// Signs a browser out, or `all`.
    END_SESSION = delete "/v1/sessions/{id}" page::end() -> Vec<page::SessionView>;
    /// This device's metrics, for Prometheus.
    METRICS = get "/metrics" metrics::metrics() -> String;
    /// A task, as the older system showed it.
    _ = get "/tasks/{id}" legacy::show() -> legacy::Shown;
    /// Cancels a task, as in the older system.
    _ = delete "/tasks/{id}" legacy::cancel() -> legacy::Cancelled;
}

// These routes limit their own time. They are the most frequent ones, and a middleware layer would cost time on each
// request.
routes! { patient:
    /// Submits tasks, all or none.
    SUBMIT = post "/v1/tasks" submit::tasks(submit::SubmitQuery; TaskRequests) -> AcceptedView;
    /// The result of a task, or its state if it has not ended.
    RESULT = get "/v1/tasks/{id}/result" tasks::result(tasks::ResultQuery) -> ResultView;
    /// The results of many tasks, each as soon as its task has ended.
    WAIT = post "/v1/wait" wait::wait(; wait::WaitRequest) -> ResultView;
    /// The output of a task.
    LOGS = get "/v1/tasks/{id}/logs" logs::logs(logs::LogsQuery) -> LogView;
    /// The events of the cluster.
    EVENTS = get "/v1/events" events::events(events::EventsQuery) -> EventView;
    /// Statistics of a period.
    STATS = get "/v1/stats" stats::stats(stats::StatsQuery) -> StatsView;
    /// Simulates adding or removing devices, and replays past tasks.
    SIMULATE = post "/v1/simulate" simulate::simulate(; SimulateRequest) -> SimulateView;
}

// Large data has no time limit: a transfer ends when it stops making progress.
routes! { large:
    /// Submits a batch, as a whole or not at all.
    SUBMIT_BATCH = post "/v1/batches" batches::submit(submit::SubmitQuery; BatchRequest) -> BatchAccepted;
    /// Cancels the tasks of a batch that have not ended.
    CANCEL_BATCH = delete "/v1/batches/{id}" batches::cancel() -> BatchDone;
    /// Retries the failed and timed-out tasks of a batch.
    RETRY_BATCH = post "/v1/batches/{id}/retry-failed" batches::retry_failed(batches::RetryQuery) -> BatchDone;
    /// Submits a flow, as a whole or not at all.
    RUN_FLOW = post "/v1/flows" flows::run(submit::SubmitQuery; FlowRequest) -> BatchAccepted;
    /// Cancels the tasks of a flow that have not ended.
    _ = delete "/v1/flows/{id}" batches::cancel() -> BatchDone;
    /// Retries the failed and timed-out tasks of a flow.
    _ = post "/v1/flows/{id}/retry-failed" batches::retry_failed(batches::RetryQuery) -> BatchDone;
    /// Stores a schedule, or replaces the one of its name.
    ADD_SCHEDULE = post "/v1/schedules" schedules::add(; ScheduleRequest) -> ScheduleView;
    /// Starts a run of a schedule now.
    RUN_SCHEDULE = post "/v1/schedules/{name}/run" schedules::run() -> ScheduleRunView;
    /// Stores a blob.
    PUT_BLOB = post "/v1/blobs" blobs::put(; Vec<u8>) -> BlobView;
    /// Stores a blob.
    _ = put "/v1/blobs" blobs::put(; Vec<u8>) -> BlobView;
    /// The bytes of a blob, from this device or another one.
    GET_BLOB = get "/v1/blobs/{hash}" blobs::get() -> Vec<u8>;
    /// Releases a blob; this device keeps it only if a task names it.
    RELEASE_BLOB = delete "/v1/blobs/{hash}" blobs::release() -> ();
    /// Submits a task, as in the older system.
    _ = post "/tasks" legacy::submit(; TaskRequest) -> legacy::Submitted;
}

// These need neither token nor session.
routes! { open:
    /// Whether the process answers.
    _ = get "/healthz" cluster::healthz() -> Value;
    /// Whether the node accepts tasks.
    _ = get "/readyz" cluster::readyz() -> Value;
    /// This document.
    _ = get "/openapi.json" docs::openapi() -> Value;
    /// The pages of the manual.
    _ = get "/v1/manual" docs::topics() -> Vec<docs::TopicView>;
    /// A page of the manual.
    _ = get "/v1/manual/{topic}" docs::page() -> String;
}

// The web page, and signing in.
routes! { site:
    /// The web page.
    _ = get "/" page::index() -> String;
    /// The manual and the description of the API, as a web page.
    _ = get "/docs" page::docs() -> String;
    /// A file of the web page.
    _ = get "/page/{file}" page::file() -> String;
    /// Signs a browser in with a code.
    _ = post "/v1/session" page::sign_in(; page::SignInRequest) -> page::SessionView;
}

/// All routes, for the unix socket.
pub fn door_socket<N: NodeApi>(app: App<N>) -> Door<N> {
    finish(common().merge(owner()).merge(open().layer(middleware::from_fn(in_time))), app)
}

/// The routes for the TCP port: all except those for the owner, behind the token; what only informs is open.
pub fn door_http<N: NodeApi>(app: App<N>, token: Token) -> Door<N> {
    let keys =
        guard::Keys { token, page: Arc::clone(app.page()), questions: [PLAN.path(), SIMULATE.path(), WAIT.path()] };
    let common = common().layer(middleware::from_fn_with_state(keys, guard::check));
    finish(common.merge(open().merge(site()).layer(middleware::from_fn(in_time))), app)
}

/// The routes for every client that has the token.
fn common<N: NodeApi>() -> Router<App<N>> {
    let quick = quick().layer(middleware::from_fn(in_time));
    quick.merge(patient()).merge(large().layer(middleware::map_request(limit_pauses)))
}

fn finish<N: NodeApi>(router: Router<App<N>>, app: App<N>) -> Door<N> {
    Door::new(app, router.fallback(no_route).method_not_allowed_fallback(method))
}

async fn no_route(request: Request) -> Problem {
    Problem::new(Code::NoRoute, format!("no {} {}", request.method(), request.uri().path()))
}

async fn method(request: Request) -> Problem {
    Problem::new(Code::Method, format!("{} does not take {}", request.uri().path(), request.method()))
}

async fn in_time(request: Request, next: Next) -> Result<Response, Problem> {
    within(REQUEST_TIME_MAX, next.run(request)).await
}

async fn limit_pauses(request: Request) -> Request {
    request.map(|body| super::body::with_pauses_up_to(BODY_PAUSE_MAX, body))
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, Problem> {
    let done = tokio::time::timeout(limit, work).await;
    done.map_err(|_| Problem::new(Code::Timeout, format!("it took longer than {} s", limit.as_secs())))
}

impl From<QueryRejection> for Problem {
    fn from(rejection: QueryRejection) -> Self {
        Self::new(Code::InvalidRequest, reworded(&rejection.body_text(), "an object"))
    }
}
