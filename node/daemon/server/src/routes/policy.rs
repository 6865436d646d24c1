//! `/v1/policy`: shows and changes this device's owner policy. `/v1/peers/{device}/{order}`: pauses or drains any
//! device.

use crate::body::read_short;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use rc_node_base::suggest::did_you_mean;
use rc_node_device::policy::DeviceOrder;
use rc_node_device::policy::parse_limits;
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{PolicyView, parse_pause};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, OrderOutcome};
use rc_scheduler::TimeSpan;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::ORDER, order::<N>);
    table.add(routes::POLICY, show::<N>);
    table.add(routes::SET_POLICY, set::<N>);
    table.add(routes::CONFIGURE_POLICY, configure::<N>);
    table.add(routes::PAUSE, pause::<N>);
    table.add(routes::SUSPEND, suspend::<N>);
    table.add(routes::RESUME, resume::<N>);
}

pub(super) async fn show<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<PolicyView>, ApiProblem> {
    Ok(Json(app.devices().policy()?.0.show().await?.into()))
}

pub(super) async fn set<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<PolicyView>, ApiProblem> {
    let limits = parse_limits(&read_short(from).await?)?;
    Ok(Json(app.devices().policy()?.0.set(limits).await?.into()))
}

async fn configure<N: NodeApi>(State(app): State<AppState<N>>, from: Body) -> Result<Json<PolicyView>, ApiProblem> {
    let limits = parse_limits(&read_short(from).await?)?;
    Ok(Json(app.devices().policy()?.0.configure(limits).await?.into()))
}

pub(super) async fn pause<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<PolicyView>, ApiProblem> {
    let span = parse_pause(&read_short(from).await?)?;
    Ok(Json(app.devices().policy()?.0.pause(span).await?.into()))
}

async fn suspend<N: NodeApi>(State(app): State<AppState<N>>, from: Body) -> Result<Json<PolicyView>, ApiProblem> {
    let span = parse_pause(&read_short(from).await?)?;
    Ok(Json(app.devices().policy()?.0.suspend(span).await?.into()))
}

pub(super) async fn resume<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<PolicyView>, ApiProblem> {
    Ok(Json(app.devices().policy()?.0.resume().await?.into()))
}

/// `POST /v1/peers/{device}/{order}`, where the order is `pause`, `resume`, `drain` or `undrain`.
pub(super) async fn order<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path((device, order)): Path<(String, String)>,
    from: Body,
) -> Result<Json<OrderOutcome>, ApiProblem> {
    let bytes = read_short(from).await?;
    let order = match order.as_str() {
        "pause" => DeviceOrder::Pause { ms: parse_pause(&bytes)?.map(TimeSpan::as_ms) },
        "resume" => DeviceOrder::Resume,
        "drain" => DeviceOrder::Drain,
        "undrain" => DeviceOrder::Undrain,
        other => {
            let allowed = did_you_mean(other, &["pause", "resume", "drain", "undrain"]);
            return Err(ApiProblem::new(ErrorCode::NoRoute, format!("unknown order {other:?}; {allowed}")));
        }
    };
    Ok(Json(app.devices().order_device(&device, order).await?))
}
