//! `GET /v1/checkup`: how the other devices see this one, for `rc-node doctor`.

use crate::api::model::DeviceNames;
use crate::api::problem::{Code, Problem};
use crate::api::state::App;
use crate::node::api::NodeApi;
use crate::node::checkup::{Checked, Reached, Report};
use axum::Json;
use axum::extract::State;
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How the other devices see this one.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub(crate) struct CheckupView {
    /// Whether this device looks for others by multicast DNS.
    pub(crate) multicast: bool,
    /// The system's error, if that does not work.
    pub(crate) multicast_problem: Option<String>,
    /// The devices whose announcements arrive, of this cluster and of others.
    pub(crate) heard: Vec<HeardView>,
    /// Addresses of devices that do not let this one in.
    pub(crate) rejected_by: BTreeSet<String>,
    /// The connected devices.
    pub(crate) devices: Vec<CheckedView>,
}

/// A device whose announcements arrive.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct HeardView {
    pub(crate) device_id: String,
    pub(crate) addresses: BTreeSet<String>,
}

/// A connected device, and what it has answered.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub(crate) struct CheckedView {
    pub(crate) device: String,
    pub(crate) device_id: String,
    /// It is connected only through another device.
    pub(crate) relayed: bool,
    /// The version of its program; `null` if it has not answered.
    pub(crate) version: Option<String>,
    /// How far its clock is ahead of this device's.
    pub(crate) clock_ahead_seconds: Option<f64>,
    /// Whether it hears this device's announcements; `null` if it does not listen for any.
    pub(crate) hears: Option<bool>,
    /// For each port of this device, whether that device could connect to it.
    pub(crate) ports: BTreeMap<u16, Reached>,
    /// Whether it sees two hosts with the identity of this device.
    pub(crate) twins: bool,
}

pub(super) async fn show<N: NodeApi>(State(app): State<App<N>>) -> Result<Json<CheckupView>, Problem> {
    let checkup = app.node().checkup().ok_or_else(|| Problem::new(Code::NoRoute, "this node has no network"))?;
    let Report { multicast, multicast_problem, heard, rejected_by, relayed, silent, checked } = checkup.run().await;
    let names = app.names().await;
    let device = |device: DeviceId| CheckedView {
        device: names.name(device),
        device_id: device.to_string(),
        relayed: relayed.contains(&device),
        ..CheckedView::default()
    };
    let answered = |Checked { device: id, version, clock_ahead_ms, hears, ports, twins }: Checked| CheckedView {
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
