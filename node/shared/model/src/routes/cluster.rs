//! The routes for the state of the cluster, and the name and policy of devices.

#[cfg(test)]
use crate::api::PauseRequest;
use crate::api::{ClusterView, PeerView, PolicyView, ReasonView};
use crate::endpoint::routes;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

routes! {
    /// Stops the node.
    SHUTDOWN: Owner = POST "/v1/shutdown" () -> Value;
    /// Stops the node and starts it again in the same process. Not for the temporary node of a command.
    RESTART: Owner = POST "/v1/restart" () -> Value;
    /// Keeps new tasks away from this device for ten seconds. A client repeats it until it can restart the node.
    RESTART_DRAIN: Owner = POST "/v1/restart/drain" () -> RestartDrainView;
    /// Keeps new tasks away from this device for ten seconds if it is idle, or becomes so within three seconds.
    RESTART_IDLE: Owner = POST "/v1/restart/idle" () -> RestartDrainView;
    /// Whether this device is alone, and the nodes that it could join.
    NEARBY: Quick = GET "/v1/nearby" () -> NearbyView;
    /// All devices of the cluster.
    PEERS: Quick = GET "/v1/peers" () -> Vec<PeerView>;
    /// The versions of the devices' own handlers, by the id of the device and by task type.
    FINGERPRINTS: Quick = GET "/v1/fingerprints" () -> HandlerFingerprints;
    /// Pauses or drains a device, or ends that.
    ORDER: Quick = POST "/v1/peers/{device}/{order}" (; PauseRequest) -> OrderOutcome;
    /// The limits of this device's owner, and whether it works.
    POLICY: Quick = GET "/v1/policy" () -> PolicyView;
    /// Sets limits; `null` removes one.
    SET_POLICY: Quick = PATCH "/v1/policy" (; BTreeMap<String, Value>) -> PolicyView;
    /// Replaces limits of the configuration file and of the options until the node stops; `null` removes one.
    CONFIGURE_POLICY: Owner = PATCH "/v1/policy/configured" (; BTreeMap<String, Value>) -> PolicyView;
    /// Pauses this device.
    PAUSE: Quick = POST "/v1/policy/pause" (; PauseRequest) -> PolicyView;
    /// Pauses this device, and suspends its commands instead of ending them.
    SUSPEND: Quick = POST "/v1/policy/suspend" (; PauseRequest) -> PolicyView;
    /// Ends the pause of this device.
    RESUME: Quick = POST "/v1/policy/resume" () -> PolicyView;
    /// The permissions that this device's owner grants.
    PERMISSIONS: Owner = GET "/v1/permissions" () -> DevicePermissions;
    /// Replaces the permissions until the node stops. Attempts that need a withdrawn one are given back.
    SET_PERMISSIONS: Owner = PUT "/v1/permissions" (; DevicePermissions) -> DevicePermissions;
    /// Renames this device.
    RENAME: Quick = POST "/v1/name" (; RenameRequest) -> DeviceNameView;
    /// The state of this node, and what waits here.
    CLUSTER: Quick = GET "/v1/cluster" () -> ClusterView;
    /// How the other devices see this one.
    CHECKUP: Quick = GET "/v1/checkup" () -> CheckupView;
    /// Whether the process answers.
    HEALTH: Open = GET "/healthz" () -> Value;
    /// Whether the node accepts tasks.
    READINESS: Open = GET "/readyz" () -> Value;
}

/// The versions of handlers, by the id of the device and by task type.
pub type HandlerFingerprints = BTreeMap<String, BTreeMap<String, String>>;

/// The work that a restart waits for.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct RestartDrainView {
    /// The number of tasks that run on this device or are being submitted to it, without the replicas of services.
    pub running: usize,
    /// The number of further commands that the owner's policy has suspended.
    pub resting: usize,
}

/// How the other devices see this one.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct CheckupView {
    /// Whether this device looks for others by multicast DNS.
    pub multicast: bool,
    /// The system's error, if that does not work.
    pub multicast_problem: Option<String>,
    /// The devices whose announcements arrive, of this cluster and of others.
    pub heard: Vec<HeardView>,
    /// Addresses of devices that do not let this one in.
    pub rejected_by: BTreeSet<String>,
    /// The ids of the devices that were reached, and are not in one cluster with this one.
    pub outsiders: BTreeSet<String>,
    /// The ids of the devices in `heard` that are linked or, if none is, at whose address a connection was accepted.
    pub accepting: BTreeSet<String>,
    /// The addresses of the ticket and of `--peer`, each with the result of a connection attempt in words; `null` if
    /// this device was given neither, or has met a member.
    pub unreached: Option<BTreeMap<String, String>>,
    /// Whether a device has seen two hosts with the identity of this one within the last minute.
    pub twins: bool,
    /// The connected devices.
    pub devices: Vec<CheckedView>,
    /// IP addresses of devices to which large packets are lost.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub drops_large_packets: BTreeSet<String>,
    /// The addresses of members and of nodes nearby that accept no connection; empty while a device is connected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_dials: Vec<FailedDialView>,
}

/// A failed attempt to connect to another node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct FailedDialView {
    /// The device that should be there; `null` for an address of a ticket or of `--peer`.
    pub device_id: Option<String>,
    /// The IP address and the port.
    pub address: String,
    /// Whether the connection was refused, as it is where no program listens.
    pub refused: bool,
    /// Whether the host is in a subnet of this device and answers ARP. Only Linux tells, and only for IPv4.
    pub host_answers: bool,
}

/// The nodes around a device that is alone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct NearbyView {
    /// This device has never met another member.
    pub alone: bool,
    /// It has joined a cluster, or was given the address of one.
    pub expects_members: bool,
    /// An IP address and port of each node whose announcements arrive; empty unless this device is alone.
    pub nodes: BTreeSet<String>,
}

/// A device whose announcements arrive.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct HeardView {
    pub device_id: String,
    pub addresses: BTreeSet<String>,
}

/// A connected device, and what it has answered.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct CheckedView {
    pub device: String,
    pub device_id: String,
    /// It is connected only through another device.
    pub relayed: bool,
    /// The version of its program; `null` if it has not answered.
    pub version: Option<String>,
    /// How far its clock is ahead of this device's.
    pub clock_ahead_seconds: Option<f64>,
    /// Whether it hears this device's announcements; `null` if it does not listen for any.
    pub hears: Option<bool>,
    /// For each port of this device, whether that device could connect to it.
    pub ports: BTreeMap<u16, PortReachability>,
    /// The IP address at which it sees this device and has tried these ports; `null` if it does not say.
    pub seen_as: Option<String>,
    /// Whether a router between them translates addresses (NAT), so that `seen_as` is not an address of this device.
    pub translated: bool,
    /// Whether it sees two hosts with the identity of this device.
    pub twins: bool,
}

/// The permissions that a device's owner grants.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[non_exhaustive]
pub struct DevicePermissions {
    /// The words of `--allow`.
    pub allow: BTreeSet<String>,
    /// The absolute paths of `--allowed-path`.
    pub allowed_paths: Vec<std::path::PathBuf>,
}

/// The new name of a device.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Rename"))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct RenameRequest {
    #[cfg_attr(test, schemars(length(min = 1, max = rc_node_base::names::NAME_CHARS_MAX)))]
    pub name: String,
}

/// The name of this device.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Named"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct DeviceNameView {
    pub name: String,
    /// The name from the next start on, if a setting decides that it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_at_next_start: Option<String>,
    /// This setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decided_by: Option<String>,
}

/// A device after an order.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Ordered"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct OrderOutcome {
    pub id: String,
    pub name: String,
    /// Why it accepts no work; empty if it does.
    pub reasons: Vec<ReasonView>,
}

/// Whether a device could connect to a port of this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, schemars(rename = "Reached"))]
pub enum PortReachability {
    /// It was connected.
    Open,
    /// The host refused, or something before it.
    Refused,
    /// Nothing came back.
    Silent,
}
