//! `GET /metrics`: this device's metrics in the Prometheus format.

use crate::api::problem::ApiProblem;
use crate::api::route_table::RouteTable;
use crate::api::state::AppState;
use crate::data::blobs::BlobService;
use crate::model::routes;
use crate::node::api::NodeApi;
use crate::observe::metrics::render;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::METRICS, metrics::<N>);
}

pub(super) async fn metrics<N: NodeApi>(State(app): State<AppState<N>>) -> Result<impl IntoResponse, ApiProblem> {
    let report = app.node().metrics().await?;
    let text = render(&report, app.node().blobs().map(BlobService::stats));
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text))
}
