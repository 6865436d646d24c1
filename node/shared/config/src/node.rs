//! The configuration of a node. Does not know where the values come from (flags, files).

use super::hooks::TaskHooks;
use super::telemetry::CollectorAddress;
use rc_node_device::capabilities::memory_total_bytes;
use rc_node_device::policy::LimitStrings;
use rc_node_handler::TaskHandler;
use rc_node_model::routes::DevicePermissions;
use rc_node_model::task_types::offered;
use rc_node_store::blobs::StoreLimits;
use rc_p2p::Multiaddr;
use rc_scheduler::Role;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Public DNS servers of two operators, on the port that the fewest networks block.
pub const INTERNET_PROBE_DEFAULT: [SocketAddr; 3] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(1, 1, 1, 1)), 443),
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(9, 9, 9, 9)), 443),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2606, 0x4700, 0x4700, 0, 0, 0, 0, 0x1111)), 443),
];

/// The role of a device whose owner names none.
fn role_default() -> Role {
    if rc_node_base::system::android::is_android() { Role::Mobile } else { Role::Worker }
}

/// Tasks at once on a mobile device, which would overheat with more.
pub(super) const MOBILE_TASKS: u32 = 2;
/// The fewest tasks at once on any other device: many tasks wait rather than compute.
pub(super) const TASKS_MIN: u32 = 5;
/// The memory that a device needs for each further task.
const TASK_MEMORY_BYTES: u64 = 512 << 20;

/// The number of tasks at once that this device runs with this role.
pub(super) fn tasks_default(role: Role) -> u32 {
    let cores = std::thread::available_parallelism().map_or(1, |cores| u32::try_from(cores.get()).unwrap_or(1));
    tasks_for(role, cores, memory_total_bytes)
}

/// One task for each core, as far as the memory allows.
pub(super) fn tasks_for(role: Role, cores: u32, memory_bytes: impl FnOnce() -> Option<u64>) -> u32 {
    match role {
        Role::Mobile => MOBILE_TASKS,
        _ if cores <= TASKS_MIN => TASKS_MIN,
        // The system reports somewhat less memory than is installed.
        _ => u32::try_from(memory_bytes().unwrap_or(0).div_ceil(TASK_MEMORY_BYTES))
            .map_or(cores, |room| room.min(cores))
            .clamp(TASKS_MIN, 1_024),
    }
}

/// Everything `Node::start` needs. [`NodeConfig::new`] has the defaults, which `rc-node --help` shows.
#[derive(Clone)]
#[non_exhaustive]
pub struct NodeConfig {
    /// Directory of identity, cluster secret and log. Created for this user only, if it does not exist.
    pub data_dir: PathBuf,
    /// The name of this device in the cluster.
    pub name: String,
    /// The setting that the name comes from. It decides the name at the next start, too, and `rc-node name` says so.
    pub name_from: Option<String>,
    /// The role of this device.
    pub role: Role,
    /// Tags that tasks can require.
    pub tags: BTreeSet<String>,
    /// Sensors in addition to the detected ones, e.g. `gps` on a phone.
    pub sensors: BTreeSet<String>,
    /// The speed of the network link in Mbit/s; `None` for what the link reports.
    pub bandwidth_mbps: Option<u32>,
    /// The speed of a core in percent of that of an ordinary one; `None` to measure it.
    pub speed_percent: Option<u32>,
    /// TCP addresses to listen on; empty for all interfaces. Port 0 chooses a free port, which is then kept.
    pub listen: Vec<Multiaddr>,
    /// Addresses at which to look for the cluster, in addition to the saved ones.
    pub peers: Vec<Multiaddr>,
    /// Look for members on the local network.
    pub mdns: bool,
    /// Take the secrets that name this device, and run the commands that use them.
    pub secrets: bool,
    /// Task types to run here, and permissions (`read_files`, …) beyond those that these types always have. Default:
    /// `echo sleep system_info python_eval wasm`, which cannot access anything on the device.
    pub allow: BTreeSet<String>,
    /// Files and directories that tasks may request if `read_files` or `write_files` is granted. Default: none.
    pub allowed_paths: Vec<PathBuf>,
    /// Files and directories that every program may read, e.g. software in a home directory.
    pub software: Vec<PathBuf>,
    /// The software that tasks name in `with`, if `allow` has `software`.
    pub packages: PackageSettings,
    /// Further entries for `allow` while this device is the only member: its user may run commands here, and no other
    /// device can submit any. Task types among them are withdrawn as soon as another member joins.
    pub allow_alone: BTreeSet<String>,
    /// Addresses that `http_request` may reach besides public ones: `192.168.1.0/24:8080`, `127.0.0.1:9000`,
    /// `[fd00::]/8`.
    pub http_allow: Vec<String>,
    /// The ports of this device that lead to services.
    pub forward: Vec<rc_node_model::serve::ForwardRule>,
    /// Number of tasks at once.
    pub max_concurrent_tasks: u32,
    /// A setting states that number, even if it equals the default.
    pub(super) is_task_limit_stated: bool,
    /// Longest run of a task on this device, whatever the task says. Default: no limit.
    pub max_task_time: Option<Duration>,
    /// Most disk space for the files of one command, in bytes. Default: no limit but the free space, of which some is
    /// kept.
    pub max_task_disk: Option<u64>,
    /// How long the work directory of a failed command is kept.
    pub keep_failed_time: Duration,
    /// Most disk space for all of these directories, in bytes; 0 keeps none.
    pub keep_failed_bytes: u64,
    /// Most such directories.
    pub keep_failed_dirs: usize,
    /// The owner's policy for when this device works. `None`: it always works, and `policy` saves nothing.
    pub policy: Option<PolicySources>,
    /// Disk space and storage time of large data.
    pub blobs: StoreLimits,
    /// How long ended tasks that this device accepted are kept, measured in its running time.
    pub retention: Duration,
    /// Most ended tasks kept; beyond that, the oldest are removed early.
    pub keep_tasks: usize,
    /// Most open tasks on this device, its own and replicas; beyond that, it accepts no new ones.
    pub queue_max: usize,
    /// Addresses used to check for Internet access while a task requires it: only a TCP handshake is made. If empty,
    /// nothing is checked and no task that requires the Internet runs here.
    pub internet_probe: Vec<SocketAddr>,
    /// An `http` or `https` address that receives an event as JSON when this device decides that a task has failed for
    /// good.
    pub alert_webhook: Option<String>,
    /// Store the addresses of the cluster's notifications, and send to them.
    pub notify: bool,
    /// Further task types; they need not be in `allow`.
    pub handlers: Vec<Arc<dyn TaskHandler>>,
    /// Further task types, each implemented by a program with arguments.
    pub scripts: BTreeMap<String, Vec<String>>,
    /// The types among `scripts` whose processes stay for further tasks, each with the time for which an idle one does.
    pub warm_scripts: BTreeMap<String, Duration>,
    /// Notified of events of tasks. A node with hooks runs until it is stopped; dropping it is not enough.
    pub hooks: Option<Arc<dyn TaskHooks>>,
    /// Receives the trace spans of tasks accepted here. Default: none.
    pub otlp: Option<CollectorAddress>,
    /// The program to start for worker processes and commands; it must call `rc_node::worker_main`. Default: this
    /// program.
    pub worker_program: Option<PathBuf>,
    /// Files to keep from tasks, besides the data directory.
    #[doc(hidden)]
    pub private_paths: Vec<PathBuf>,
}

/// The owner's settings for the software that tasks name.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PackageSettings {
    /// The program that downloads packages. Default: `micromamba` in `PATH`.
    pub micromamba: Option<PathBuf>,
    /// Most disk space for installed software, in bytes.
    pub bytes_max: u64,
    /// Programs and Python packages that the owner has installed, e.g. `ffmpeg` or `pip:numpy`.
    pub provides: Vec<String>,
}

impl Default for PackageSettings {
    fn default() -> Self {
        Self { micromamba: None, bytes_max: 5 << 30, provides: Vec::new() }
    }
}

/// The owner's limits by source. Limits set while the node runs rank between the two.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PolicySources {
    /// From the configuration file.
    pub file: LimitStrings,
    /// From flags and environment variables, which take priority.
    pub flags: LimitStrings,
}

impl NodeConfig {
    /// Whether the owner has chosen the number of tasks at once, so that it also limits replicas.
    #[doc(hidden)]
    pub fn has_task_limit(&self) -> bool {
        self.is_task_limit_stated || self.max_concurrent_tasks != tasks_default(self.role)
    }

    /// The permissions beyond the harmless task types.
    #[doc(hidden)]
    pub fn permissions(&self) -> DevicePermissions {
        let mut permissions = DevicePermissions::default();
        permissions.allow = &self.allow - &offered(true).map(str::to_owned).collect();
        permissions.allowed_paths.clone_from(&self.allowed_paths);
        permissions
    }

    /// Replaces those permissions.
    #[doc(hidden)]
    pub fn set_permissions(&mut self, permissions: DevicePermissions) {
        self.allow.retain(|word| offered(true).any(|harmless| harmless == word));
        self.allow.extend(permissions.allow);
        self.allowed_paths = permissions.allowed_paths;
    }

    /// Default values for everything except the data directory and the name.
    #[must_use]
    pub fn new(data_dir: impl Into<PathBuf>, name: impl Into<String>) -> Self {
        Self {
            data_dir: data_dir.into(),
            name: name.into(),
            name_from: None,
            role: role_default(),
            tags: BTreeSet::new(),
            sensors: BTreeSet::new(),
            bandwidth_mbps: None,
            speed_percent: None,
            listen: Vec::new(),
            peers: Vec::new(),
            mdns: true,
            secrets: true,
            allow: offered(true).map(str::to_owned).collect(),
            allowed_paths: Vec::new(),
            software: Vec::new(),
            packages: PackageSettings::default(),
            allow_alone: BTreeSet::new(),
            http_allow: Vec::new(),
            forward: Vec::new(),
            max_concurrent_tasks: tasks_default(role_default()),
            is_task_limit_stated: false,
            max_task_time: None,
            max_task_disk: None,
            keep_failed_time: Duration::from_secs(48 * 3_600),
            keep_failed_bytes: 1 << 30,
            keep_failed_dirs: 100,
            policy: Some(PolicySources::default()),
            blobs: StoreLimits::default(),
            retention: Duration::from_secs(7 * 24 * 3_600),
            keep_tasks: 100_000,
            queue_max: rc_scheduler::QUEUE_MAX as usize,
            internet_probe: INTERNET_PROBE_DEFAULT.to_vec(),
            alert_webhook: None,
            notify: true,
            handlers: Vec::new(),
            scripts: BTreeMap::new(),
            warm_scripts: BTreeMap::new(),
            hooks: None,
            otlp: None,
            worker_program: None,
            private_paths: Vec::new(),
        }
    }
}

impl std::fmt::Debug for NodeConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut show = f.debug_struct("NodeConfig");
        show.field("data_dir", &self.data_dir).field("name", &self.name).field("allow", &self.allow);
        show.finish_non_exhaustive()
    }
}
