//! `GET /v1/series`: recent values of this device's metrics.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::extract::{Query, State, rejection::QueryRejection};
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{InvalidRequest, SeriesView};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{self, SeriesQuery};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::SERIES, series::<N>);
}

pub(super) async fn series<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<SeriesQuery>, QueryRejection>,
) -> Result<Json<SeriesView>, ApiProblem> {
    let Query(query) = query?;
    match query.period.as_deref() {
        None | Some("1h") => Ok(Json(app.series().hour())),
        Some("24h") => Ok(Json(app.series().day())),
        Some(_) => Err(InvalidRequest::new("period", "must be 1h or 24h").into()),
    }
}
