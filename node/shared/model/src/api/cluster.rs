//! Devices and the state of this node, as the API shows them. An unknown value is `null`, never a number.

use super::distinct;
use crate::member_role::MembershipRole;
use crate::reasons::CodedReason;
use crate::reports::{NodeStatus, PeerReport};
use crate::task::request::requirements::GB_BYTES;
use rc_node_base::system::isolation::SandboxReport;
use rc_scheduler::{Blocked, Priority, TimeSpan, WaitingTasks};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A device of the cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the field names are clear, and end with their unit")]
pub struct PeerView {
    pub id: String,
    pub name: String,
    /// The name with the first characters of the id, if another device has the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distinct_name: Option<String>,
    pub role: Option<String>,
    pub platform: Option<String>,
    pub arch: Option<String>,
    /// `idle working paused draining suspect dead`.
    pub state: String,
    /// In a certified cluster: `member`, `worker`, `submit-only`, `worker-only`, or `waiting` for approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<String>,
    /// The id of the device that has let it in, if it was not the recovery phrase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub let_in_by: Option<String>,
    /// Whether this is the device that answers.
    pub me: bool,
    pub os_version: Option<String>,
    pub tags: Vec<String>,
    pub cpu_cores: Option<f64>,
    /// The speed of its fastest core, where 100 is ordinary. Older versions have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speed: Option<u32>,
    /// Percent.
    pub cpu_usage: Option<f64>,
    pub memory_total_gb: Option<f64>,
    pub memory_available_gb: Option<f64>,
    pub storage_total_gb: Option<f64>,
    pub storage_available_gb: Option<f64>,
    pub gpu: Option<bool>,
    pub sensors: Option<Vec<String>>,
    /// Percent.
    pub battery_level: Option<f64>,
    pub charging: Option<bool>,
    /// Whether it is known to run on mains power.
    #[serde(default)]
    pub mains: bool,
    pub temperature_c: Option<f64>,
    pub internet: Option<bool>,
    pub bandwidth_mbps: Option<f64>,
    /// Median round-trip time to its peers.
    pub latency_ms: Option<f64>,
    pub active_tasks: Option<u32>,
    pub queued_tasks: Option<u32>,
    pub max_concurrent_tasks: Option<u32>,
    pub task_types: Vec<String>,
    /// Task types that it does not run, and why.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lacks: BTreeMap<String, String>,
    pub permissions: Vec<String>,
    pub sandbox_level: Option<u8>,
    /// Sandbox limits that it can enforce on commands.
    pub enforces: Vec<String>,
    /// Reasons why it accepts no new work.
    pub blocked: Vec<String>,
    /// Details about the entries of `blocked`, where there are any.
    pub blocked_why: BTreeMap<String, String>,
    /// `blocked` and `blocked_why` with codes, in plain words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blocked_causes: Vec<CodedReason>,
    pub incarnation: Option<String>,
    /// The version of rc-node; for an offline device, the last known one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Whether it is refused because its version is too old. Its state is then `dead`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_upgrade: bool,
    pub protocol: Option<u16>,
    pub heard_ms_ago: Option<u64>,
    pub address: Option<String>,
    /// Whether it has a duplicate identity: two hosts use its data directory, or an older copy of it was restored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub twins: bool,
    /// Whether the path to it drops large packets, so that smaller ones are sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drops_large_packets: bool,
}

/// The state of this node and its view of the cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the names are those of the report")]
pub struct ClusterView {
    pub id: String,
    pub name: String,
    /// As in [`PeerView`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distinct_name: Option<String>,
    pub version: String,
    pub incarnation: String,
    pub synced: bool,
    pub listening: Vec<String>,
    pub peers_up: usize,
    pub members: usize,
    pub tasks_open: usize,
    pub tasks_kept: usize,
    pub running: usize,
    /// Tasks that wait for a device, by priority; each task of the cluster waits on one device.
    pub queue: BTreeMap<String, QueueView>,
    pub storage_healthy: bool,
    /// The disk has too little free space for the files of tasks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub disk_full: bool,
    /// Truncated or damaged data that the last start found on the disk.
    pub storage_found: Vec<String>,
    /// Why it accepts no work; empty if it does.
    pub blocked: Vec<String>,
    /// The same with codes, in plain words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blocked_causes: Vec<CodedReason>,
    /// How well it isolates commands, as in [`PeerView`]; `None` if it runs none.
    pub sandbox_level: Option<u8>,
    /// The sandbox's shortcomings, with their causes.
    pub sandbox_lacks: Vec<String>,
    /// Advice for the owner on reaching a higher level, if there is any.
    pub sandbox_advice: Option<String>,
    pub uptime_s: u64,
    pub disk_syncs: u64,
    pub frames_out: u64,
    pub frame_bytes_out: u64,
    pub frame_bytes_in: u64,
    pub blob_bytes_out: u64,
    pub blob_bytes_in: u64,
}

/// Waiting tasks of one priority.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the field names are clear, and end with their unit")]
pub struct QueueView {
    pub tasks: usize,
    pub mean_wait_seconds: f64,
    pub longest_wait_seconds: f64,
}

impl From<WaitingTasks> for QueueView {
    fn from(WaitingTasks { tasks, total, longest }: WaitingTasks) -> Self {
        let seconds = |span: TimeSpan| span.as_ms() as f64 / 1_000.0;
        let mean = TimeSpan(total.0 / (tasks as u64).max(1));
        Self { tasks, mean_wait_seconds: seconds(mean), longest_wait_seconds: seconds(longest) }
    }
}

/// The terms of a score, from 0 to 1.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the field names are clear")]
pub struct TermsView {
    pub cpu: f64,
    pub memory: f64,
    pub load: f64,
    pub network: f64,
    pub affinity: f64,
}

impl TermsView {
    /// Converts from parts per million.
    #[must_use]
    pub fn new([cpu, memory, load, network, affinity]: [u32; 5]) -> Self {
        Self {
            cpu: unit(cpu),
            memory: unit(memory),
            load: unit(load),
            network: unit(network),
            affinity: unit(affinity),
        }
    }
}

/// Converts parts per million to a fraction.
pub(super) fn unit(ppm: u32) -> f64 {
    f64::from(ppm) / 1_000_000.0
}

fn list<T: ToString>(items: &BTreeSet<T>) -> Vec<String> {
    items.iter().map(T::to_string).collect()
}

fn given(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

impl PeerView {
    /// Converts the reports about all devices.
    #[must_use]
    pub fn all(reports: &[PeerReport]) -> Vec<Self> {
        let names = distinct(reports.iter().map(|report| (report.id, report.name())));
        let view = |report: &PeerReport| {
            let distinct_name = names.get(&report.id).filter(|name| *name != report.name()).cloned();
            Self { distinct_name, ..Self::new(report) }
        };
        reports.iter().map(view).collect()
    }

    /// A name that no other device has.
    #[must_use]
    pub fn shown_name(&self) -> &str {
        self.distinct_name.as_ref().unwrap_or(&self.name)
    }

    /// Whether its role in the cluster keeps it from running tasks.
    #[must_use]
    pub fn only_submits(&self) -> bool {
        self.membership_role() == Some(MembershipRole::SubmitOnly)
    }

    /// Whether a sandbox keeps its commands in their directories.
    #[must_use]
    pub fn confines(&self) -> bool {
        self.sandbox_level > Some(0)
    }

    /// Why the device accepts no new work, as text.
    #[must_use]
    pub fn why_blocked(&self) -> String {
        let say = |by: &String| match self.blocked_why.get(by) {
            // The detail of a pause is its end.
            Some(why) if by == Blocked::Paused.word() => format!("{by} {}", why.escape_debug()),
            Some(why) => format!("{by}: {}", why.escape_debug()),
            None => by.clone(),
        };
        self.blocked.iter().map(say).collect::<Vec<_>>().join("; ")
    }

    /// Converts the driver's report about a device.
    #[must_use]
    pub fn new(report: &PeerReport) -> Self {
        let id = report.id.to_string();
        let seen = Self {
            name: id.clone(),
            id,
            state: report.state.to_owned(),
            me: report.me,
            incarnation: report.incarnation.map(|incarnation| incarnation.to_string()),
            heard_ms_ago: report.heard_ms_ago,
            address: report.address.clone(),
            version: report.version.clone(),
            needs_upgrade: report.needs_upgrade(),
            twins: report.twins,
            drops_large_packets: report.drops_large_packets,
            ..Self::default()
        };

        let Some(record) = &report.record else {
            return seen;
        };

        let gb = |bytes: u64| (bytes as f64 / GB_BYTES * 1_000.0).round() / 1_000.0;
        let percent = |ppm: u32| f64::from(ppm / 1_000) / 10.0;
        let capacity = &record.capacity;
        Self {
            name: given(&capacity.name).unwrap_or(seen.name),
            role: capacity.role.map(|role| role.word().to_owned()),
            platform: given(&capacity.platform),
            arch: given(&capacity.arch),
            os_version: given(&capacity.os_version),
            tags: list(&capacity.tags),
            cpu_cores: capacity.cpu_cores_milli.map(|milli| f64::from(milli) / 1_000.0),
            speed: capacity.speed_permille.map(|permille| permille / 10),
            cpu_usage: capacity.cpu_usage_ppm.map(percent),
            memory_total_gb: capacity.memory_total_bytes.map(gb),
            memory_available_gb: capacity.memory_available_bytes.map(gb),
            storage_total_gb: capacity.storage_total_bytes.map(gb),
            storage_available_gb: capacity.storage_available_bytes.map(gb),
            gpu: capacity.gpu,
            sensors: capacity.sensors.as_ref().map(list),
            battery_level: capacity.battery_ppm.map(percent),
            charging: capacity.charging,
            mains: capacity.mains,
            temperature_c: capacity.temperature_milli_c.map(|milli| f64::from(milli) / 1_000.0),
            internet: capacity.internet,
            bandwidth_mbps: capacity.bandwidth_kbps.map(|kbps| kbps as f64 / 1_000.0),
            latency_ms: record.latency_us.map(|us| f64::from(us) / 1_000.0),
            active_tasks: Some(record.active_tasks),
            queued_tasks: Some(record.queued_tasks),
            max_concurrent_tasks: Some(capacity.max_concurrent_tasks),
            task_types: list(&capacity.task_types),
            lacks: capacity.lacks.iter().map(|(name, why)| (name.clone(), why.word().to_owned())).collect(),
            permissions: crate::conventions::granted(&capacity.permissions),
            sandbox_level: Some(capacity.sandbox_level),
            enforces: list(&capacity.enforces),
            blocked: list(&capacity.blocked),
            blocked_causes: CodedReason::all_blocking(capacity),
            blocked_why: capacity.blocked_why.iter().map(|(by, why)| (by.to_string(), why.clone())).collect(),
            protocol: Some(record.protocol),
            incarnation: Some(record.incarnation.to_string()),
            ..seen
        }
    }
}

impl ClusterView {
    /// Adds what is known of the sandbox.
    #[must_use]
    pub fn with_sandbox(self, sandbox: &SandboxReport) -> Self {
        Self {
            sandbox_level: sandbox.tier.map(|tier| tier as u8),
            sandbox_lacks: sandbox.shortfalls.clone(),
            sandbox_advice: sandbox.advice.clone(),
            ..self
        }
    }
}

impl From<NodeStatus> for ClusterView {
    fn from(status: NodeStatus) -> Self {
        let waiting = |priority| QueueView::from(status.waiting.get(&priority).copied().unwrap_or_default());
        Self {
            id: status.id.to_string(),
            name: status.name,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            incarnation: status.incarnation.to_string(),
            synced: status.synced,
            listening: status.listening,
            peers_up: status.peers_up,
            members: status.members,
            tasks_open: status.tasks_open,
            tasks_kept: status.tasks_kept,
            running: status.running,
            queue: Priority::ALL.iter().map(|priority| (priority.word().to_owned(), waiting(*priority))).collect(),
            storage_healthy: status.storage_healthy,
            storage_found: status.storage_found,
            blocked: status.blocked,
            blocked_causes: status.blocked_causes,
            uptime_s: status.uptime_s,
            disk_syncs: status.disk_syncs,
            frames_out: status.frames_out,
            frame_bytes_out: status.frame_bytes_out,
            frame_bytes_in: status.frame_bytes_in,
            blob_bytes_out: status.blob_bytes_out,
            blob_bytes_in: status.blob_bytes_in,
            ..Self::default()
        }
    }
}
