//! `GET /metrics`: this device's metrics in the Prometheus format.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use rc_node_engine::handle::NodeApi;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes;
use rc_node_store::blobs::BlobRepository;
use rc_node_telemetry::metrics::render;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::METRICS, metrics::<N>);
}

pub(super) async fn metrics<N: NodeApi>(State(app): State<AppState<N>>) -> Result<impl IntoResponse, ApiProblem> {
    let report = app.node().metrics().await?;
    let text = render(&report, app.node().blobs().map(BlobRepository::stats));
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text))
}
