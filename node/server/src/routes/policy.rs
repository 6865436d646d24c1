//! `/v1/policy`: shows and changes this device's owner policy. `/v1/peers/{device}/{order}`: pauses or drains any
//! device.

use crate::body::decoded;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, State};
use rc_node_base::suggest::did_you_mean;
use rc_node_device::policy::{DeviceOrder, OrderError, OrderSender, PolicyHandle};
use rc_node_engine::node::api::NodeApi;
use rc_node_model::api::{PolicyView, ReasonView, distinct, matching, parse_limits, parse_pause};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::PeerReport;
use rc_node_model::routes::{self, OrderOutcome};
use rc_scheduler::{Blocked, DeviceId, TimeSpan};
use std::time::Duration;

/// Longest body in bytes; it holds a few words.
const BODY_BYTES_MAX: usize = 16 * 1024;

/// How often, and how many times, this device looks for the effect of an order.
const LOOK_EVERY: Duration = Duration::from_millis(50);
const LOOKS_MAX: u32 = 60;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::ORDER, order::<N>);
    table.add(routes::POLICY, show::<N>);
    table.add(routes::SET_POLICY, set::<N>);
    table.add(routes::PAUSE, pause::<N>);
    table.add(routes::RESUME, resume::<N>);
}

fn policy<N: NodeApi>(app: &AppState<N>) -> Result<(&PolicyHandle, &OrderSender), ApiProblem> {
    app.node().policy().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no policy"))
}

pub(super) async fn body(body: Body) -> Result<Vec<u8>, ApiProblem> {
    let read = to_bytes(body, BODY_BYTES_MAX).await;
    let why = |error: axum::Error| format!("cannot read the body, which may have {BODY_BYTES_MAX} bytes: {error}");
    decoded(read.map_err(|error| ApiProblem::new(ErrorCode::InvalidRequest, why(error)))?.into())
}

pub(super) async fn show<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<PolicyView>, ApiProblem> {
    Ok(Json(policy(&app)?.0.show().await?.into()))
}

pub(super) async fn set<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<PolicyView>, ApiProblem> {
    let limits = parse_limits(&body(from).await?)?;
    Ok(Json(policy(&app)?.0.set(limits).await?.into()))
}

pub(super) async fn pause<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<PolicyView>, ApiProblem> {
    let span = parse_pause(&body(from).await?)?;
    Ok(Json(policy(&app)?.0.pause(span).await?.into()))
}

pub(super) async fn resume<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<PolicyView>, ApiProblem> {
    Ok(Json(policy(&app)?.0.resume().await?.into()))
}

/// `POST /v1/peers/{device}/{order}`, where the order is `pause`, `resume`, `drain` or `undrain`.
pub(super) async fn order<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path((device, order)): Path<(String, String)>,
    from: Body,
) -> Result<Json<OrderOutcome>, ApiProblem> {
    let bytes = body(from).await?;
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
    let (here, orders) = policy(&app)?;
    let (id, name, me) = named(&app, &device).await?;
    let blocked: Vec<_> = if me {
        let view: PolicyView = rc_node_device::policy::obey(here, order).await?.into();
        view.reasons
    } else {
        let blocked = orders.give(id, order).await.map_err(|error| {
            let hint = match error {
                OrderError::Unreachable => {
                    "start its node or wake it, and try again when `rc-node peers` shows it online"
                }
                _ => "check the device with `rc-node peers`",
            };
            ApiProblem::new(ErrorCode::NoAnswer, format!("{name}: {error}")).hint(hint)
        })?;
        blocked.into_iter().map(|(by, text)| ReasonView { by, text }).collect()
    };
    heard(&app, id, &blocked).await;
    Ok(Json(OrderOutcome { id: id.to_string(), name, reasons: blocked }))
}

/// Waits until this device has heard of an order's effect, so that the next command here does not find the old state.
async fn heard<N: NodeApi>(app: &AppState<N>, device: DeviceId, reasons: &[ReasonView]) {
    let is_current = |peer: &PeerReport| {
        let blocked = peer.record.as_ref().map(|record| &record.capacity.blocked);
        let agrees = |by: Blocked| {
            blocked.is_none_or(|blocked| blocked.contains(&by) == reasons.iter().any(|reason| reason.by == by.word()))
        };
        peer.id != device || agrees(Blocked::Paused) && agrees(Blocked::Draining)
    };
    for _ in 0..LOOKS_MAX {
        match app.node().peers().await {
            Ok(peers) if !peers.iter().all(is_current) => tokio::time::sleep(LOOK_EVERY).await,
            _ => return,
        }
    }
}

/// Finds a device by its name, its id or the first characters of its id. Returns its id, its name, and whether it is
/// this device.
pub(super) async fn named<N: NodeApi>(app: &AppState<N>, text: &str) -> Result<(DeviceId, String, bool), ApiProblem> {
    let peers = app.node().peers().await?;
    let given: Vec<_> = peers.iter().map(|peer| (peer.id, peer.name())).collect();
    let names = distinct(given.iter().copied());
    let name = |device: &DeviceId| names.get(device).cloned().unwrap_or_else(|| device.to_string());
    let mut found = matching(&given, text);
    found.retain(|device| peers.iter().any(|peer| peer.id == *device));
    match found[..] {
        [device] => Ok((device, name(&device), peers.iter().any(|peer| peer.me && peer.id == device))),
        [] => Err(ApiProblem::new(
            ErrorCode::NoDevice,
            format!("no device's name is {text:?}, and no device's id starts with it"),
        )
        .hint("`rc-node peers` lists the devices")),
        _ => Err(ApiProblem {
            matches: found.iter().map(|device| format!("{device}  {}", name(device))).collect(),
            ..ApiProblem::new(ErrorCode::Ambiguous, format!("several devices match {text:?}"))
                .hint("use the device's id, or the name that `rc-node peers` shows")
        }),
    }
}
