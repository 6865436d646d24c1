//! `/v1/services`: stores, lists, scales, restarts and removes services, and opens ports that lead to them.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{ForwardView, InvalidRequest, JSON_LINES, ScaleRequest, ServiceView, parse_json};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, ForwardQuery};
use rc_node_model::serve::listen_address;
use std::convert::Infallible;
use tokio_util::task::AbortOnDropHandle;

type ServiceAnswer = Result<Json<ServiceView>, ApiProblem>;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::SERVICES, list::<N>);
    table.add(routes::SERVICE, show::<N>);
    table.add(routes::ADD_SERVICE, add::<N>);
    table.add(routes::SCALE_SERVICE, scale::<N>);
    table.add(routes::RESTART_SERVICE, restart::<N>);
    table.add(routes::REMOVE_SERVICE, remove::<N>);
    table.add(routes::FORWARD, forward::<N>);
}

async fn list<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<Vec<ServiceView>>, ApiProblem> {
    Ok(Json(app.services().list_services().await?))
}

async fn show<N: NodeApi>(State(app): State<AppState<N>>, Path(name): Path<String>) -> ServiceAnswer {
    Ok(Json(app.services().show_service(&name).await?))
}

async fn add<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<ServiceView>), ApiProblem> {
    let request = parse_json(&body::read(&headers, body, app.payload_bytes_max()).await?)?;
    Ok((StatusCode::CREATED, Json(app.services().add_service(request).await?)))
}

async fn scale<N: NodeApi>(State(app): State<AppState<N>>, Path(name): Path<String>, body: Body) -> ServiceAnswer {
    let request: ScaleRequest = parse_json(&body::read_short(body).await?)?;
    Ok(Json(app.services().scale_service(&name, (request.replicas, request.replicas_max)).await?))
}

async fn restart<N: NodeApi>(State(app): State<AppState<N>>, Path(name): Path<String>) -> ServiceAnswer {
    Ok(Json(app.services().restart_service(&name).await?))
}

async fn remove<N: NodeApi>(State(app): State<AppState<N>>, Path(name): Path<String>) -> ServiceAnswer {
    Ok(Json(app.services().remove_service(&name).await?))
}

/// The answer never ends, so the port lasts as long as the connection, however its program ends.
async fn forward<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
    query: Result<Query<ForwardQuery>, QueryRejection>,
) -> Result<Response, ApiProblem> {
    let read =
        |text: String| listen_address(&text).map_err(|why| InvalidRequest::new("listen", format!("{text:?} {why}")));
    let (address, serving) = app.services().forward(&name, query?.0.listen.map(read).transpose()?).await?;
    let serving = AbortOnDropHandle::new(tokio::spawn(serving));
    let mut view = ForwardView::default();
    view.listen = address.to_string();
    let line = Bytes::from(format!("{}\n", serde_json::json!(view)));
    let lines = stream::iter([line]).chain(stream::pending()).map(move |line| {
        let _held = &serving;
        Ok::<_, Infallible>(line)
    });
    Ok(([(header::CONTENT_TYPE, JSON_LINES)], Body::from_stream(lines)).into_response())
}
