//! Everything that can happen to the core. A run consists of `restore` and a list of inputs, each with its time.

use crate::bytes::Bytes;
use crate::device::{Capacity, DeviceRecord};
use crate::effect::Tombstone;
use crate::id::{BatchId, DeviceId, Epoch, Incarnation, TaskId};
use crate::member::{ClusterMember, MemberRights};
use crate::message::PeerMessage;
use crate::record::{AttemptOutcome, Fact};
use crate::task::{Status, TaskSpec};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// Matches a reply to its command.
pub type CommandId = u64;

/// One event for the core.
#[derive(Clone, PartialEq, Debug)]
pub enum SchedulerInput {
    /// The wake time that `poll` returned has come.
    Tick,
    /// A link to a member is up; as far as the transport can tell, both directions work.
    PeerUp(DeviceId),
    /// The link is gone; whether the device is alive is unknown.
    PeerDown(DeviceId),
    /// The link is gone and the device's host refused a new one: its process is dead.
    PeerRefused(DeviceId),
    /// A message from a member.
    Message {
        /// The sender, authenticated by the link.
        from: DeviceId,
        /// The message.
        message: PeerMessage,
    },
    /// The cluster is certified, and these devices belong to it, with these rights; replaces what was said before.
    Belongs(BTreeMap<DeviceId, MemberRights>),
    /// A gossiped record.
    Device(Box<DeviceRecord>),
    /// A command of this device's user.
    Command {
        /// The id for the reply.
        id: CommandId,
        /// The command.
        command: UserCommand,
    },
    /// An event of an attempt on this device.
    Attempt {
        /// The task.
        task: TaskId,
        /// The lease.
        epoch: Epoch,
        /// The event.
        event: AttemptEvent,
    },
    /// New measurements or settings of this device.
    Capacity(Box<Capacity>),
    /// How much of this device's CPU its own attempts use, whatever else keeps it busy. Need not be repeated
    /// while it is low.
    OwnUsage {
        /// Parts per million of all its cores.
        cpu_ppm: u32,
    },
    /// Somebody looks at the records of all devices. In a large cluster, their readings are only then kept current.
    RefreshReadings,
    /// The owner reclaims this device: attempts are stopped and handed back, to continue elsewhere. `blocked` in
    /// [`SchedulerInput::Capacity`] must have said before that the device accepts nothing new.
    Reclaim,
    /// All `Persist` effects up to this number are on disk.
    Persisted {
        /// The `upto` of the last one.
        upto: u64,
    },
    /// The facts of a task on disk, after a `Load`, including everything persisted before. Empty if the record cannot
    /// be read.
    Loaded {
        /// The task.
        task: TaskId,
        /// Its facts, in any order.
        facts: Vec<Fact>,
    },
    /// The disk started or stopped to refuse writes (full, failing).
    Storage {
        /// It accepts writes.
        healthy: bool,
    },
}

/// An event of a started attempt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AttemptEvent {
    /// It started running.
    Started,
    /// The task reports progress.
    Progress {
        /// Percent done.
        percent: Option<u8>,
        /// Free text.
        text: String,
    },
    /// It ended, by itself or because it was stopped. Exactly once for every start.
    Ended(AttemptOutcome),
}

/// A command of this device's user.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum UserCommand {
    /// Accept all of these tasks, or none.
    Submit {
        /// The tasks.
        tasks: Vec<NewTask>,
        /// The number of devices that must have stored the tasks before the reply, this one included; `None` for the
        /// configured number.
        disks: Option<usize>,
    },
    /// Cancel a task.
    Cancel(TaskId),
    /// Retry a task that ended without a result.
    Reopen(TaskId),
    /// Read a task, from here or from peers.
    Read(TaskId),
    /// Find tasks by a prefix of their written id.
    Find(String),
    /// List the tasks of this type that have not ended.
    OpenOf(String),
    /// List the cluster's tasks, the newest first.
    List {
        /// Most tasks to return.
        limit: u32,
        /// Only tasks with one of these statuses; empty for all.
        which: Vec<Status>,
    },
    /// Query the status of a batch's tasks.
    Batch {
        /// The batch.
        batch: BatchId,
        /// Return the ids of tasks with these statuses, and that of the first task.
        which: Vec<Status>,
    },
    /// List the cluster's batches, the newest first.
    Batches {
        /// Most batches to return.
        limit: u32,
    },
}

/// A task to accept.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewTask {
    /// The specification.
    pub spec: TaskSpec,
    /// The payload for the handler, as JSON text.
    pub payload: Bytes,
    /// Indices of earlier tasks in the same submit that it also waits for. They are appended to `spec.after` in this
    /// order.
    pub after_new: Vec<u32>,
}

impl NewTask {
    /// A task that waits for no other task of its submit.
    #[must_use]
    pub const fn new(spec: TaskSpec, payload: Bytes) -> Self {
        Self { spec, payload, after_new: Vec::new() }
    }
}

/// The state that a device finds on its disk when it starts.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct DurableState {
    /// The incarnation for this start, already saved.
    pub incarnation: Incarnation,
    /// The known members.
    pub members: Vec<ClusterMember>,
    /// In a certified cluster, the devices that belong to it, with their rights.
    pub belongs: Option<BTreeMap<DeviceId, MemberRights>>,
    /// The last known records of other devices.
    pub devices: Vec<DeviceRecord>,
    /// All facts, in any order.
    pub facts: Vec<(TaskId, Fact)>,
    /// When the end of each task became known, in seconds of running time.
    pub ended: Vec<(TaskId, u32)>,
    /// Tombstones of purged tasks.
    pub tombstones: Vec<(TaskId, Tombstone)>,
    /// The numbers that each acceptor has purged.
    pub purged_numbers: Vec<(DeviceId, Vec<(u64, u64)>)>,
    /// Total running time, seconds.
    pub ran_s: u64,
    /// The last series of its task numbers that was saved; the next one is above it.
    pub series: Option<u32>,
}
