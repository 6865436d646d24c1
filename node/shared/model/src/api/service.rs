//! Services in requests and answers.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// Most replicas of one service.
pub const REPLICAS_MAX: u32 = 100;

/// A request to store a service.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ServiceRequest {
    /// Its name; a service of the same name is replaced.
    #[cfg_attr(test, schemars(length(min = 1, max = rc_node_base::names::NAME_CHARS_MAX)))]
    pub name: String,
    /// The `command` task of each replica, as for `POST /v1/tasks`.
    #[cfg_attr(test, schemars(with = "serde_json::Value"))]
    pub task: Box<RawValue>,
    /// The number of replicas, each on another device; by default as before, or 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(max = REPLICAS_MAX)))]
    pub replicas: Option<u32>,
    /// The number up to which further replicas run while all are busy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(max = REPLICAS_MAX)))]
    pub replicas_max: Option<u32>,
    /// The TCP port of the service. The program listens on the one that it gets in `{port}` and `PORT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub port: Option<u16>,
    /// A replica is ready while a `GET` of this path answers with 2xx; by default when the port accepts connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<String>,
    /// Stops the program after this long without a connection: seconds, or a text such as `10m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1, max = crate::conventions::SECONDS_MAX)))]
    pub idle: Option<f64>,
    /// The program fails if it is not ready after this long; by default 10 minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1, max = crate::conventions::SECONDS_MAX)))]
    pub start_timeout: Option<f64>,
    /// The program is killed if it has not ended this long after SIGTERM; by default 10 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1, max = crate::serve::STOP_SECONDS_MAX)))]
    pub stop_timeout: Option<f64>,
    /// Hosts without a node reach the port at `NAME.local`, on a device that allows `publish`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub publish: bool,
    /// The same at this port, in place of the service's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub publish_port: Option<u16>,
    /// A running replica moves when another device has been much better for this long: seconds, or a text such as `3m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1, max = crate::conventions::SECONDS_MAX)))]
    pub move_after: Option<f64>,
    /// Replicas are added as soon as the trend of the load predicts that they will be needed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scale_ahead: bool,
}

/// A request to change the number of replicas.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ScaleRequest {
    /// The number of replicas; 0 stops the service and keeps it.
    #[cfg_attr(test, schemars(range(max = REPLICAS_MAX)))]
    pub replicas: u32,
    /// The number up to which further replicas run while all are busy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(max = REPLICAS_MAX)))]
    pub replicas_max: Option<u32>,
}

/// The state of a service as a whole.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ServiceStatus {
    /// Replicas are being started.
    #[default]
    Starting,
    /// Replicas of an earlier revision are being replaced.
    Updating,
    /// All replicas are ready.
    Ready,
    /// Some replicas are ready, and the others have no device.
    Partial,
    /// No device can run the newest revision now.
    Waiting,
    /// A replica has failed or keeps ending, and has not run well since.
    Failing,
    /// It has no replicas.
    Stopped,
}

/// A stored service.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ServiceView {
    /// Its name.
    pub name: String,
    /// Its state.
    pub status: ServiceStatus,
    /// Why a replica fails or waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// Why the last update was withdrawn, if this device has seen that since it started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub withdrawn: Option<String>,
    /// A file that its program has written outside of a volume, and that goes with the replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsaved_file: Option<String>,
    /// Its host name in the local network, if it is published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The device that answers for that name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published_by: Option<String>,
    /// The IP address of that device, for clients that do not resolve the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published_address: Option<String>,
    /// The port at which it is published, if that is not its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publish_port: Option<u16>,
    /// Why it is not published, or that a program was killed before it had ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// An early release has stored it, and its commands follow other rules now. `doctor` says which.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outdated: bool,
    /// From where, when and why replicas have moved within the last day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<String>,
    /// The number of replicas that should run.
    pub replicas: u32,
    /// The number up to which further replicas run while all are busy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(max = REPLICAS_MAX)))]
    pub replicas_max: Option<u32>,
    /// The number of replicas that take connections, of any revision.
    pub ready_replicas: u32,
    /// Grows with each replacement and restart.
    pub revision: u64,
    /// The command, for people.
    pub command: String,
    /// Its port.
    pub port: Option<u16>,
    /// The path that tells whether a replica is ready.
    pub ready: Option<String>,
    /// Seconds without a connection after which a program is stopped.
    pub idle: Option<f64>,
    /// Its replicas.
    pub tasks: Vec<ReplicaView>,
    /// The devices that have stored a change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ack_devices: Vec<String>,
}

/// A replica of a service.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ReplicaView {
    /// The id of its task, which has its output.
    pub task_id: String,
    /// The revision that it runs.
    pub revision: u64,
    /// `waiting`, `starting`, `ready`, `idle`, `unhealthy`, `restarting`, `failed` or `stopping`.
    pub state: String,
    /// The name of its device.
    pub device: Option<String>,
    /// Why it fails or waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// How often its program was started again, and why the last time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<String>,
}

impl ReplicaView {
    /// Whether its attempt has failed, and the next one has not begun.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        matches!(self.state.as_str(), crate::serve::FAILED_STATE)
    }
}

/// A port that leads to a service.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ForwardView {
    /// The address on which this device listens.
    pub listen: String,
}
