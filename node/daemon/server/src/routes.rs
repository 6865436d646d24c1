//! The routes of the API, and which listener serves them.

mod arrival;
mod batches;
mod blobs;
mod checkup;
mod cluster;
mod directories;
mod docs;
mod events;
mod examine;
mod flows;
mod health;
mod invitations;
mod legacy;
mod logs;
mod maps;
mod members;
mod metrics;
mod name;
mod notify;
mod page;
mod permissions;
mod plan;
mod policy;
mod schedules;
mod secrets;
mod series;
mod services;
mod simulate;
mod software;
mod stats;
mod stores;
mod submit;
mod tasks;
mod templates;
mod volumes;
mod wait;
mod workers;

use super::guard;
use super::middleware::ApiFrontend;
use super::route_table::RouteTable;
use super::state::AppState;
use super::token::ApiToken;
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::header;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use rc_node_engine::handle::NodeApi;
use rc_node_manual::ManualText;
use rc_node_model::endpoint::RouteClass;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{PLAN, SIMULATE, WAIT};
use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

/// Time limit for requests that do not wait for a task.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(60);

/// Longest pause in the body of a request with large data; it may come from a slow pipe.
const BODY_PAUSE_MAX: Duration = Duration::from_secs(4 * 3600);
/// Most notices of one answer. Clients limit the number of headers.
const NOTICES_MAX: usize = 32;

/// All routes but those of the documentation, which agents do not get.
fn table<N: NodeApi>() -> RouteTable<N> {
    RouteTable::of(&[
        batches::register,
        arrival::register,
        blobs::register,
        directories::register,
        checkup::register,
        cluster::register,
        events::register,
        examine::register,
        flows::register,
        health::register,
        invitations::register,
        legacy::register,
        logs::register,
        maps::register,
        members::register,
        metrics::register,
        name::register,
        notify::register,
        page::register,
        permissions::register,
        plan::register,
        policy::register,
        schedules::register,
        series::register,
        services::register,
        simulate::register,
        secrets::register,
        software::register,
        stats::register,
        stores::register,
        submit::register,
        tasks::register,
        templates::register,
        volumes::register,
        wait::register,
        workers::register,
    ])
}

/// All routes, for the unix socket.
pub fn socket_frontend<N: NodeApi>(app: AppState<N>, manual: &'static dyn ManualText) -> ApiFrontend<N> {
    let mut table = table();
    docs::register(&mut table, manual);
    finish(
        common(&mut table)
            .merge(table.take(RouteClass::Owner))
            .merge(table.take(RouteClass::Open).layer(middleware::from_fn(in_time))),
        app,
    )
}

/// The routes for the agents of `map`, which run in a sandbox.
pub fn agent_frontend<N: NodeApi>(app: AppState<N>) -> ApiFrontend<N> {
    let mut table = table().only(maps::is_for_agents);
    let all = common(&mut table).merge(table.take(RouteClass::Owner));
    finish(all.layer(middleware::from_fn_with_state(app.clone(), maps::limit_agent::<N>)), app)
}

/// The routes for the TCP port: all except those for the owner, behind the token; what only informs is open.
pub fn tcp_frontend<N: NodeApi>(app: AppState<N>, token: ApiToken, manual: &'static dyn ManualText) -> ApiFrontend<N> {
    let keys = guard::AccessSecrets {
        token,
        page: Arc::clone(app.page()),
        bridge: Arc::clone(app.bridge()),
        questions: [PLAN.path(), SIMULATE.path(), WAIT.path()],
    };

    let mut table = table();
    docs::register(&mut table, manual);
    let common = common(&mut table).merge(invitations::for_browsers(&app));
    let common = common.layer(middleware::from_fn_with_state(app.clone(), guard::templates_only::limit::<N>));
    let common = common.layer(middleware::from_fn_with_state(keys, guard::check));
    finish(
        common.merge(
            table.take(RouteClass::Open).merge(table.take(RouteClass::Site)).layer(middleware::from_fn(in_time)),
        ),
        app,
    )
}

/// The routes for every client that has the token.
fn common<N: NodeApi>(table: &mut RouteTable<N>) -> Router<AppState<N>> {
    let quick = table.take(RouteClass::Quick).layer(middleware::from_fn(in_time));
    let bulk = table.take(RouteClass::Bulk).layer(middleware::map_request(limit_pauses));
    quick.merge(table.take(RouteClass::Waiting).merge(bulk).layer(middleware::from_fn(with_notices)))
}

fn finish<N: NodeApi>(router: Router<AppState<N>>, app: AppState<N>) -> ApiFrontend<N> {
    ApiFrontend::new(app, router.fallback(no_route).method_not_allowed_fallback(method))
}

/// An answer that never ends. It drops `guard` when the connection closes, however the client's program ends.
fn open_until_closed(guard: impl Send + 'static) -> Response {
    let text = stream::iter([Bytes::from_static(b"open\n")]).chain(stream::pending()).map(move |text| {
        let _held = &guard;
        Ok::<_, Infallible>(text)
    });
    ([(header::CONTENT_TYPE, "text/plain")], Body::from_stream(text)).into_response()
}

async fn no_route(request: Request) -> ApiProblem {
    ApiProblem::new(ErrorCode::NoRoute, format!("no {} {}", request.method(), request.uri().path()))
}

async fn method(request: Request) -> ApiProblem {
    ApiProblem::new(ErrorCode::Method, format!("{} does not take {}", request.uri().path(), request.method()))
}

async fn in_time(request: Request, next: Next) -> Result<Response, ApiProblem> {
    within(REQUEST_TIME_MAX, next.run(request)).await
}

async fn with_notices(request: Request, next: Next) -> Response {
    let (mut response, notices) = rc_node_engine::software::operations::with_software_notices(next.run(request)).await;
    for notice in notices.iter().take(NOTICES_MAX) {
        if let Ok(value) = notice.replace(|c: char| !c.is_ascii_graphic(), " ").parse() {
            response.headers_mut().append(rc_node_model::conventions::NOTICE_HEADER, value);
        }
    }
    response
}

async fn limit_pauses(request: Request) -> Request {
    request.map(|body| super::body::with_pauses_up_to(BODY_PAUSE_MAX, body))
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, ApiProblem> {
    let done = tokio::time::timeout(limit, work).await;
    done.map_err(|_| ApiProblem::new(ErrorCode::Timeout, format!("it took longer than {} s", limit.as_secs())))
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_declared_route_has_a_handler() {
        let document: serde_json::Value = serde_json::from_str(include_str!("openapi.json")).expect("JSON");
        let mut declared = Vec::new();
        for (path, methods) in document["paths"].as_object().expect("paths") {
            declared.extend(methods.as_object().expect("methods").keys().map(|_| path.as_str()));
        }
        let mut table = super::table::<rc_node_engine::handle::NodeHandle>();
        super::docs::register(&mut table, &rc_node_manual::CheckoutManual);
        let mut served = table.paths();
        declared.sort_unstable();
        served.sort_unstable();
        assert_eq!(served, declared, "add the route to `register` in the file of its topic");
    }
}
