//! `/v1/secrets`: lists, sets, shares and removes secrets.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{InvalidRequest, SecretRequest, SecretView};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes;

/// Room for the longest value, with an escape for each byte.
const BODY_BYTES_MAX: u64 = 256 * 1024;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::SECRETS, list::<N>);
    table.add(routes::SET_SECRET, set::<N>);
    table.add(routes::SHARE_SECRET, share::<N>);
    table.add(routes::REMOVE_SECRET, remove::<N>);
}

/// The parser's own message could quote the value.
async fn request(headers: &HeaderMap, body: Body) -> Result<SecretRequest, ApiProblem> {
    let why =
        "must be a JSON object with the string `value` or `value_base64`, the list `devices`, and the boolean `force`";
    let json = body::read(headers, body, BODY_BYTES_MAX).await?;
    serde_json::from_slice(&json).map_err(|_| InvalidRequest::new("body", why).into())
}

async fn list<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<Vec<SecretView>>, ApiProblem> {
    Ok(Json(app.secrets().list_secrets().await?))
}

async fn set<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<SecretView>, ApiProblem> {
    Ok(Json(app.secrets().set_secret(&name, request(&headers, body).await?).await?))
}

async fn share<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<SecretView>, ApiProblem> {
    Ok(Json(app.secrets().share_secret(&name, request(&headers, body).await?).await?))
}

async fn remove<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
) -> Result<Json<SecretView>, ApiProblem> {
    Ok(Json(app.secrets().remove_secret(&name).await?))
}
