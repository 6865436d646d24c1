//! `/v1/schedules`: stores, lists, pauses, runs and removes schedules.

use crate::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{NewSchedule, ScheduleRunView, ScheduleView, parse_json};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::SCHEDULES, list::<N>);
    table.add(routes::SCHEDULE, show::<N>);
    table.add(routes::REMOVE_SCHEDULE, remove::<N>);
    table.add(routes::PAUSE_SCHEDULE, pause::<N>);
    table.add(routes::RESUME_SCHEDULE, resume::<N>);
    table.add(routes::SCHEDULE_HISTORY, history::<N>);
    table.add(routes::ADD_SCHEDULE, add::<N>);
    table.add(routes::RUN_SCHEDULE, run::<N>);
}

pub(super) async fn add<N: NodeApi>(
    State(app): State<AppState<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<ScheduleView>), ApiProblem> {
    let request: NewSchedule = parse_json(&body::read(&headers, body, app.payload_bytes_max()).await?)?;
    Ok((StatusCode::CREATED, Json(app.schedules().add_schedule(request).await?)))
}

pub(super) async fn list<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<Vec<ScheduleView>>, ApiProblem> {
    Ok(Json(app.schedules().list_schedules().await?))
}

pub(super) async fn show<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
) -> Result<Json<ScheduleView>, ApiProblem> {
    Ok(Json(app.schedules().show_schedule(&name).await?))
}

pub(super) async fn history<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
) -> Result<Json<Vec<ScheduleRunView>>, ApiProblem> {
    Ok(Json(app.schedules().schedule_history(&name).await?))
}

pub(super) async fn pause<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
) -> Result<Json<ScheduleView>, ApiProblem> {
    Ok(Json(app.schedules().set_schedule_paused(&name, true).await?))
}

pub(super) async fn resume<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
) -> Result<Json<ScheduleView>, ApiProblem> {
    Ok(Json(app.schedules().set_schedule_paused(&name, false).await?))
}

pub(super) async fn remove<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
) -> Result<Json<ScheduleView>, ApiProblem> {
    Ok(Json(app.schedules().remove_schedule(&name).await?))
}

pub(super) async fn run<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(name): Path<String>,
    query: Result<Query<routes::RunScheduleQuery>, QueryRejection>,
) -> Result<(StatusCode, Json<ScheduleRunView>), ApiProblem> {
    Ok((StatusCode::ACCEPTED, Json(app.schedules().start_run(&name, query?.force).await?)))
}
