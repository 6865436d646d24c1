//! `/v1/software`: lists, resolves, updates and removes the software that tasks name.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::HeaderMap;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{SoftwareList, SoftwareResolveRequest, SoftwareUpdated, SoftwareView, parse_json};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::SOFTWARE, list::<N>);
    table.add(routes::RESOLVE_SOFTWARE, resolve::<N>);
    table.add(routes::UPDATE_SOFTWARE, update::<N>);
    table.add(routes::REMOVE_SOFTWARE, remove::<N>);
}

async fn list<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<SoftwareList>, ApiProblem> {
    Ok(Json(app.software().list_software().await?))
}

async fn resolve<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<routes::ResolveQuery>, QueryRejection>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<SoftwareView>, ApiProblem> {
    let request: SoftwareResolveRequest = parse_json(&body::read(&headers, body, app.payload_bytes_max()).await?)?;
    Ok(Json(app.software().resolve_software(&request.with, query?.gpu == Some(true)).await?))
}

async fn update<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<SoftwareUpdated>, ApiProblem> {
    Ok(Json(app.software().update_software(&id).await?))
}

async fn remove<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(id): Path<String>,
) -> Result<Json<SoftwareView>, ApiProblem> {
    Ok(Json(app.software().remove_software(&id).await?))
}
