//! The state of tasks, devices and a node, or why it cannot be told. Plain data, which the driver fills in.

use crate::reasons::CodedReason;
use crate::states::DeviceState;
use rc_node_base::blobs::BlobError;
use rc_scheduler::{
    AttemptOutcome, BatchId, CommandRefusal, DeviceId, DeviceRecord, Epoch, ErrorClass, Incarnation, Priority, Reason,
    Status, TaskId, TaskSpec, WaitingTasks,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The state of a task and its history, derived from its facts and from live information.
#[derive(Clone, Debug)]
pub struct TaskReport {
    /// The task's id.
    pub id: TaskId,
    /// The task as submitted; `None` if only later facts have arrived on this device.
    pub spec: Option<TaskSpec>,
    /// Payload as JSON text; a long one is left out in lists.
    pub payload: rc_scheduler::Bytes,
    /// The current status.
    pub status: Status,
    /// Why the task is not running.
    pub reason: Option<Reason>,
    /// The reason in words, e.g. which requirement no device meets.
    pub detail: Option<String>,
    /// The reason with its code, in plain words.
    pub cause: Option<CodedReason>,
    /// The device that accepted the task.
    pub acceptor: Option<DeviceId>,
    /// Submission time in milliseconds since 1970.
    pub submitted_wall_ms: u64,
    /// The device that runs or last ran the task.
    pub device: Option<DeviceId>,
    /// All known leases, oldest first.
    pub attempts: Vec<AttemptReport>,
    /// The lease whose result was chosen as the task's result, if any.
    pub decided: Option<Epoch>,
    /// The outcome that counts, if the task has ended with one. A body that is too long for a fact is stored in a blob,
    /// which [`rc_node_base::blobs::BodyBlobs`] names and `BlobRepository::load` reads.
    pub outcome: Option<AttemptOutcome>,
    /// Why the task failed, if it did.
    pub error: Option<(ErrorClass, String)>,
    /// Number of disks that held the final decision when it was reported; 0 before.
    pub disks: u32,
    /// Progress in percent, as the running attempt reports it.
    pub progress: Option<u8>,
    /// The running attempt's own status text.
    pub progress_text: Option<String>,
}

impl TaskReport {
    /// The attempt that counts: the one chosen as the result, otherwise the last. Later leases from another side of a
    /// network split do not count.
    #[must_use]
    pub fn attempt(&self) -> Option<&AttemptReport> {
        match self.decided {
            Some(epoch) => self.attempts.iter().find(|attempt| attempt.epoch == epoch),
            None => self.attempts.last(),
        }
    }
}

/// One lease of a task.
#[derive(Clone, Debug)]
pub struct AttemptReport {
    /// The lease's epoch.
    pub epoch: Epoch,
    /// The number of the attempt, starting at 1.
    pub attempt: u32,
    /// The device that received the lease.
    pub device: DeviceId,
    /// The coordinator that granted the lease.
    pub guardian: DeviceId,
    /// Start time in milliseconds since 1970, by the holder's clock.
    pub started_wall_ms: Option<u64>,
    /// End time, likewise.
    pub finished_wall_ms: Option<u64>,
    /// `completed`, an error class (`preempted` if the owner reclaimed the device), `released …`, `running`,
    /// `assigned`, `crashed` if the device reports that it crashed during the attempt, or `lost`.
    pub outcome: String,
    /// The attempt ended after the task had been decided otherwise.
    pub late: bool,
    /// The epoch of the lease that this attempt is a copy of.
    pub beside: Option<Epoch>,
}

/// One line of a task's history, usually a fact.
#[derive(Clone, Debug)]
pub struct HistoryRow {
    /// `submitted`, `leased`, …; `lost` for an attempt without a recorded end, and `suspended` for a suspension.
    pub fact: &'static str,
    /// Time in milliseconds since 1970, by the writer's clock; missing for most facts. For a lease, the start of its
    /// attempt, known once that has ended.
    pub at_wall_ms: Option<u64>,
    /// The device that wrote the fact; for `lost`, the device that ran the attempt.
    pub by: Option<DeviceId>,
    /// The device that received the lease.
    pub to: Option<DeviceId>,
    /// The lease that the fact refers to.
    pub epoch: Option<Epoch>,
    /// The attempt that the fact refers to.
    pub attempt: Option<u32>,
    /// Further details in words.
    pub text: String,
    /// The same details as a value, unless the text needs no other words.
    pub cause: Option<CodedReason>,
    /// The fact had no effect, because another lease or settlement won.
    pub superseded: bool,
}

/// A member as this device sees it.
#[derive(Clone, Debug)]
pub struct PeerReport {
    /// The device's id.
    pub id: DeviceId,
    /// Whether it is the device that answers.
    pub me: bool,
    /// The last published record; `None` if none has arrived yet.
    pub record: Option<DeviceRecord>,
    /// `idle working paused draining suspect dead`.
    pub state: &'static str,
    /// Its incarnation, if it has connected.
    pub incarnation: Option<Incarnation>,
    /// Milliseconds since its last message; `None` if there was none.
    pub heard_ms_ago: Option<u64>,
    /// The address of its connection, or of the connection that was recently refused because of its version.
    pub address: Option<String>,
    /// The version of its program when it was last connected.
    pub version: Option<String>,
    /// Duplicate identity: two hosts run with its data directory, or an older copy of the directory was restored.
    pub twins: bool,
    /// The path to it drops large packets, so smaller ones are sent.
    pub drops_large_packets: bool,
}

impl PeerReport {
    /// The name that the device's owner chose; empty if it is unknown.
    #[must_use]
    pub fn name(&self) -> &str {
        self.record.as_ref().map_or("", |record| &record.capacity.name)
    }

    /// Whether the device runs, and is refused because its release is too old.
    #[must_use]
    pub fn needs_upgrade(&self) -> bool {
        let is_outdated = self.version.as_deref().is_some_and(rc_p2p::is_outdated);
        is_outdated && self.address.is_some() && !DeviceState::answers(self.state)
    }
}

/// The state of this node, for `status`.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// The device's id.
    pub id: DeviceId,
    /// Its name.
    pub name: String,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// Whether it has exchanged records with every device that stores replicas since its last start, wake-up or lost
    /// connection.
    pub synced: bool,
    /// Addresses it listens on.
    pub listening: Vec<String>,
    /// Members online, including this one.
    pub peers_up: usize,
    /// Members known, itself included.
    pub members: usize,
    /// Open tasks whose records are on this device.
    pub tasks_open: usize,
    /// All task records on this device.
    pub tasks_kept: usize,
    /// Records of ended tasks that are only on disk, not in memory.
    pub tasks_resting: usize,
    /// Attempts running on this device.
    pub running: usize,
    /// Tasks that this device coordinates and that wait for a device, by priority.
    pub waiting: BTreeMap<Priority, WaitingTasks>,
    /// Whether the disk accepts new records.
    pub storage_healthy: bool,
    /// Cut or damaged places found at the last start, in words.
    pub storage_found: Vec<String>,
    /// Why this device accepts no work, in words; empty if it does.
    pub blocked: Vec<String>,
    /// The same with codes, in plain words.
    pub blocked_causes: Vec<CodedReason>,
    /// The last batch that this device accepted, also before a restart, if it is still stored.
    pub last_batch: Option<BatchId>,
    /// Seconds since the start.
    pub uptime_s: u64,
    /// Number of syncs to disk; each may cover many writes.
    pub disk_syncs: u64,
    /// Frames queued for the devices connected now, since each one connected.
    pub frames_out: u64,
    /// Bytes of those frames before encryption.
    pub frame_bytes_out: u64,
    /// Bytes of the frames that came from these devices.
    pub frame_bytes_in: u64,
    /// Bytes of blobs sent to other devices since the start; they do not travel in frames.
    pub blob_bytes_out: u64,
    /// Bytes of blobs received from other devices since the start.
    pub blob_bytes_in: u64,
}

/// How far this device is with leaving the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[cfg_attr(test, schemars(rename = "Leaving"))]
pub struct LeaveProgress {
    /// This device.
    #[cfg_attr(test, schemars(with = "String"))]
    pub id: DeviceId,
    /// It has begun. It does not while no other device is online to take over its tasks.
    pub has_begun: bool,
    /// The number of other members.
    pub others: usize,
    /// How many of them are online and store tasks of others.
    pub online: usize,
    /// Tasks that run or wait on this device.
    pub running: usize,
    /// Tasks of which no other device is known to have everything.
    pub tasks_only_here: usize,
    /// Blobs of tasks that no other device has confirmed.
    pub blobs_only_here: usize,
    /// Why it cannot leave now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
}

impl LeaveProgress {
    /// Whether nothing is missing.
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        self.has_begun
            && self.running == 0
            && self.tasks_only_here == 0
            && self.blobs_only_here == 0
            && self.refused.is_none()
    }
}

/// Why a request to the driver failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DriverError {
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
    /// A bounded queue is full.
    #[error("the node is too busy: try again")]
    Busy,
    /// Every member answered, and none has the task.
    #[error("no member has this task")]
    NotFound,
    /// No member that answered has the task.
    #[error(
        "no device that answered has this task; {} device{} answer",
        .0.len(), if .0.len() == 1 { " does not" } else { "s do not" }
    )]
    Unknown(Vec<DeviceId>),
    /// No task was accepted.
    #[error("refused: {0:?}")]
    Refused(CommandRefusal),
    /// A payload exceeds this node's limit. No task was accepted.
    #[error("task {index}: the payload has {bytes} bytes, but this node accepts at most {limit} (--payload-max-bytes)")]
    PayloadTooLarge {
        /// Position of the task in the request, starting at 0.
        index: usize,
        /// Length of the payload in bytes.
        bytes: u64,
        /// The limit in bytes.
        limit: u64,
    },
    /// There is no space for a blob. No task was accepted.
    #[error("{0}")]
    BlobsFull(String),
    /// A blob is unavailable. No task was accepted.
    #[error("{0}")]
    BlobMissing(String),
}

impl DriverError {
    #[doc(hidden)]
    pub fn blob(error: BlobError) -> Self {
        let text = error.to_string();
        if error.is_full() { Self::BlobsFull(text) } else { Self::BlobMissing(text) }
    }
}
