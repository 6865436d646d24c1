//! `GET /v1/checkup`: how the other devices see this one, for `rc-node doctor`.

use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::extract::State;
use rc_node_engine::node::api::NodeApi;
use rc_node_engine::node::checkup::{CheckupReport, PeerCheckup};
use rc_node_model::api::DeviceNames;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, CheckedView, CheckupView, HeardView};
use rc_scheduler::DeviceId;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::CHECKUP, show::<N>);
}

pub(super) async fn show<N: NodeApi>(State(app): State<AppState<N>>) -> Result<Json<CheckupView>, ApiProblem> {
    let checkup =
        app.node().checkup().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no network"))?;
    let CheckupReport { multicast, multicast_problem, heard, rejected_by, relayed, silent, checked } =
        checkup.run().await;
    let names = app.names().await;
    let device = |device: DeviceId| CheckedView {
        device: names.name(device),
        device_id: device.to_string(),
        relayed: relayed.contains(&device),
        ..CheckedView::default()
    };
    let answered =
        |PeerCheckup { device: id, version, clock_ahead_ms, hears, ports, twins }: PeerCheckup| CheckedView {
            version: Some(version),
            clock_ahead_seconds: clock_ahead_ms.map(|ms| ms as f64 / 1_000.0),
            hears,
            ports,
            twins,
            ..device(id)
        };
    let heard = heard.into_iter().map(|(id, addresses)| HeardView { device_id: id.to_string(), addresses });
    Ok(Json(CheckupView {
        multicast,
        multicast_problem,
        heard: heard.collect(),
        rejected_by,
        devices: checked.into_iter().map(answered).chain(silent.iter().map(|id| device(*id))).collect(),
    }))
}
