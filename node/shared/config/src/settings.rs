//! [`NodeSettings`], a flat view of the validated settings for programs that read rc-node's configuration. The node
//! itself does not use it.

use super::daemon::DaemonConfig;
use super::http::{HttpSetting, PageReach};
use super::layer::SettingsLayer;
use super::node::PolicySources;
use super::telemetry::{CollectorAddress, LogFormat};
use super::values::{SettingsError, words};
use rc_node_store::blobs::StoreLimits;
use rc_p2p::Multiaddr;
use rc_scheduler::Role;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// The validated settings of a node. The fields are frozen: new settings stand only in
/// [`NodeConfig`](super::NodeConfig).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// Directory with identity, data and socket.
    pub data_dir: PathBuf,
    /// The device's name in the cluster.
    pub name: String,
    /// The setting that the name comes from; `None` if there is none, so that `rc-node name` decides it.
    pub name_from: Option<String>,
    /// The device's role.
    pub role: Role,
    /// Tags that tasks can require.
    pub tags: BTreeSet<String>,
    /// Sensors in addition to those that are detected.
    pub sensors: BTreeSet<String>,
    /// The speed of the network link in Mbit/s, if the owner states it.
    pub bandwidth_mbps: Option<u32>,
    /// Listening addresses as multiaddr strings; empty leaves the choice to the network layer.
    pub listen: Vec<String>,
    /// Addresses of devices to connect to, as multiaddr strings.
    pub peers: Vec<String>,
    /// Whether to search for devices on the local network.
    pub mdns: bool,
    /// Additional task types and permissions that the owner allows.
    pub allow: BTreeSet<String>,
    /// Files and directories that tasks may access, as absolute paths.
    pub allowed_paths: Vec<PathBuf>,
    /// Software that every command may read.
    pub software: Vec<PathBuf>,
    /// Additional task types that are allowed only while the cluster has no other member.
    pub allow_alone: BTreeSet<String>,
    /// Local addresses that `http_request` tasks may access.
    pub http_allow: Vec<String>,
    /// Addresses to test the Internet connection with; empty turns the test off.
    pub internet_probe: Vec<SocketAddr>,
    /// URL for alerts about tasks that have finally failed.
    pub alert_webhook: Option<String>,
    /// Maximum number of tasks at once.
    pub max_concurrent_tasks: u32,
    /// Longest run of a task.
    pub max_task_time: Option<Duration>,
    /// Most disk space for the files of a command, in bytes.
    pub max_task_disk: Option<u64>,
    /// The owner policy from the file and the flags.
    pub policy: PolicySources,
    /// Whether the owner policy applies. It does not for a temporary node that works only for the user who started it.
    pub policy_on: bool,
    /// Limits for blobs.
    pub blobs: StoreLimits,
    /// Time to keep ended tasks that this device accepted, counting only time in which it runs.
    pub retention: Duration,
    /// Number of them to keep.
    pub keep_tasks: u32,
    /// Maximum number of open tasks on this device.
    pub queue_max: u32,
    /// The HTTP port.
    pub http: HttpSetting,
    /// The browsers that may open the web page.
    pub page: PageReach,
    /// A certificate and its key for the HTTP port, in PEM files.
    pub page_cert: Vec<PathBuf>,
    /// Whether programs on this device may use the older HTTP routes without the token.
    pub tasks_without_token: bool,
    /// The log format.
    pub log_format: LogFormat,
    /// The collector for traces of tasks.
    pub otlp: Option<CollectorAddress>,
    /// Task types that run a program of the owner, with the program and its arguments.
    pub scripts: BTreeMap<String, Vec<String>>,
}

impl NodeSettings {
    /// Validates a merged layer. `host_name` is the default for the device's name, unless its user has renamed it.
    ///
    /// # Errors
    /// Names the setting and says what is accepted.
    pub fn resolve(layer: SettingsLayer, data_dir: PathBuf, host_name: Option<String>) -> Result<Self, SettingsError> {
        let allow = words("allow", layer.allow.as_deref().unwrap_or_default())?;
        let DaemonConfig { node, http, page, page_cert, tasks_without_token, log_format, .. } =
            layer.resolve(data_dir, host_name)?;
        let texts = |addresses: &[Multiaddr]| addresses.iter().map(Multiaddr::to_string).collect();
        let narrow = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        Ok(Self {
            data_dir: node.data_dir,
            name: node.name,
            name_from: node.name_from,
            role: node.role,
            tags: node.tags,
            sensors: node.sensors,
            bandwidth_mbps: node.bandwidth_mbps,
            mdns: node.mdns,
            allowed_paths: node.allowed_paths,
            software: node.software,
            allow_alone: node.allow_alone,
            http_allow: node.http_allow,
            internet_probe: node.internet_probe,
            alert_webhook: node.alert_webhook,
            max_concurrent_tasks: node.max_concurrent_tasks,
            max_task_time: node.max_task_time,
            max_task_disk: node.max_task_disk,
            blobs: node.blobs,
            retention: node.retention,
            otlp: node.otlp,
            scripts: node.scripts,
            listen: texts(&node.listen),
            peers: texts(&node.peers),
            allow,
            policy_on: node.policy.is_some(),
            policy: node.policy.unwrap_or_default(),
            keep_tasks: narrow(node.keep_tasks),
            queue_max: narrow(node.queue_max),
            http,
            page,
            page_cert,
            tasks_without_token,
            log_format,
        })
    }
}
