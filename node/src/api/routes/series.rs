//! `GET /v1/series`: recent values of this device's metrics.

use crate::api::model::{InvalidRequest, SeriesView};
use crate::api::problem::ApiProblem;
use crate::api::route_table::RouteTable;
use crate::api::state::AppState;
use crate::model::routes::{self, SeriesQuery};
use crate::node::api::NodeApi;
use axum::Json;
use axum::extract::{Query, State, rejection::QueryRejection};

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
