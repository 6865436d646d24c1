//! Everything that the core asks its driver to do. The driver may carry effects out in any order: what must wait for
//! the disk is not issued before [`crate::SchedulerInput::Persisted`].

use crate::bytes::Bytes;
use crate::device::DeviceRecord;
use crate::id::{BatchId, DeviceId, Epoch, Incarnation, TaskId};
use crate::input::CommandId;
use crate::member::ClusterMember;
use crate::message::PeerMessage;
use crate::record::{Fact, FactKey};
use crate::store::LiveState;
use crate::task::{ErrorClass, Status, TaskSpec};
use crate::time::{MonoTime, TimeSpan};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The text of [`SchedulerEvent::Alarm`].
pub const CONFLICTING_FACTS: &str = "two values for one key";

/// The result of [`crate::Scheduler::poll`].
#[derive(Clone, PartialEq, Debug)]
pub enum PollOutput {
    /// Carry this out.
    Effect(Effect),
    /// Nothing to do until the next input or this time.
    Idle {
        /// When to send [`crate::SchedulerInput::Tick`], if no input comes before.
        wake: Option<MonoTime>,
    },
}

/// One action for the driver.
#[derive(Clone, PartialEq, Debug)]
pub enum Effect {
    /// Write these entries; answer with `Persisted` when they and all earlier ones are on disk.
    Persist {
        /// The number to answer with; grows by one.
        upto: u64,
        /// The entries to write.
        entries: Vec<DiskEntry>,
    },
    /// Read all persisted facts of a task; answer with `Loaded`.
    Load {
        /// The task.
        task: TaskId,
    },
    /// Send a message to a member; may be lost if the link goes down.
    Send {
        /// The recipient.
        to: DeviceId,
        /// The message.
        message: PeerMessage,
    },
    /// Gossip this device's record to all; may be lost.
    Gossip(Box<DeviceRecord>),
    /// Start an attempt.
    Start(StartAttempt),
    /// Stop an attempt; its `Ended` event is still expected.
    Stop {
        /// The task.
        task: TaskId,
        /// The lease.
        epoch: Epoch,
        /// The reason, for the log.
        why: StopReason,
    },
    /// Suspend an attempt: another device may be about to start the task. An attempt that cannot be suspended is to be
    /// stopped; its `Ended` event follows.
    Suspend {
        /// The task.
        task: TaskId,
        /// The lease.
        epoch: Epoch,
    },
    /// Let a suspended attempt go on.
    Resume {
        /// The task.
        task: TaskId,
        /// The lease.
        epoch: Epoch,
    },
    /// An attempt continues under a later lease. Effects about it go on to name the one under which it started, and its
    /// events may name either.
    Continue {
        /// The task.
        task: TaskId,
        /// The lease under which it started.
        epoch: Epoch,
        /// The later lease.
        later: Epoch,
    },
    /// Answer a command.
    Reply {
        /// The command.
        id: CommandId,
        /// The answer.
        reply: CommandReply,
    },
    /// Tell users and watchers about an event.
    Notify(SchedulerEvent),
}

/// A change to what is on disk.
#[derive(Clone, PartialEq, Debug)]
pub enum DiskEntry {
    /// Store a fact.
    Fact(TaskId, Fact),
    /// Delete a fact that is no longer needed.
    Forget(TaskId, FactKey),
    /// Delete a whole record.
    Drop(TaskId),
    /// Store the fact that commits a task's end, with this device's running time at that moment, in seconds.
    Ended(TaskId, Fact, u32),
    /// Replace a whole record by its tombstone.
    Purge(TaskId, Tombstone),
    /// Replace the stored set of numbers that an acceptor has purged: first and last of each interval.
    PurgedNumbers(DeviceId, Vec<(u64, u64)>),
    /// Store how long this device has run over all its starts, and the series of its numbers.
    Clock {
        /// Seconds; sleep does not count.
        ran_s: u64,
        /// The upper half of the highest number under which it has accepted a task.
        series: u32,
    },
    /// Store a member.
    Member(ClusterMember),
}

/// The remains of an ended task until its acceptors have purged it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Tombstone {
    /// The record's hash, for digests.
    pub hash: u64,
    /// The device's running time in seconds when the end became known; zero on the wire.
    pub ended_s: u32,
    /// The devices that accepted the task, each with its number for it.
    pub numbers: Vec<(DeviceId, u64)>,
}

/// An attempt to start.
#[derive(Clone, PartialEq, Debug)]
pub struct StartAttempt {
    /// The task.
    pub task: TaskId,
    /// The lease's epoch, the attempt's fencing token.
    pub epoch: Epoch,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// The specification.
    pub spec: Arc<TaskSpec>,
    /// The payload for the handler.
    pub payload: Bytes,
    /// The outcome bodies of the dependencies that the task uses, in the order in which it names them.
    pub inputs: Vec<(TaskId, Bytes)>,
    /// Longest run time.
    pub timeout: TimeSpan,
}

/// Why an attempt is stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StopReason {
    /// The task was cancelled.
    Cancelled,
    /// Another lease or a settlement made it obsolete.
    Superseded,
    /// This device is isolated, and another one may start the task.
    Isolated,
    /// This device slept or was declared dead.
    Woke,
    /// This device is being drained.
    Drained,
}

/// The answer to a command.
#[derive(Clone, PartialEq, Debug)]
pub enum CommandReply {
    /// The tasks are accepted and on disk.
    Accepted {
        /// Their ids, in the order asked.
        tasks: Vec<TaskId>,
        /// The devices that had stored all of them, the accepting one first.
        disks: Vec<DeviceId>,
        /// The lowest number of disks that any of the tasks is on; different tasks may be on different disks.
        least: usize,
    },
    /// Nothing was done.
    Refused(CommandRefusal),
    /// The status of a task after a cancel or a retry.
    Status(TaskId, Status),
    /// A task that was found.
    Found(FoundTask),
    /// The tasks found.
    Tasks {
        /// The tasks, without payloads.
        tasks: Vec<FoundTask>,
        /// Members that did not answer.
        silent: Vec<DeviceId>,
        /// More exist than were returned.
        more: bool,
    },
    /// The state of a batch.
    Batch {
        /// The state of its tasks.
        found: BatchFound,
        /// Members that did not answer.
        silent: Vec<DeviceId>,
    },
    /// Batches found, the newest first.
    Batches {
        /// Each with the number of its tasks.
        batches: Vec<(BatchId, u32)>,
        /// Members that did not answer.
        silent: Vec<DeviceId>,
        /// There were more.
        more: bool,
    },
    /// All members answered, and none has it.
    NotFound,
    /// No member that answered has it; these did not answer.
    Unknown(Vec<DeviceId>),
}

/// A task as found.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FoundTask {
    /// The task.
    pub task: TaskId,
    /// Its merged facts.
    pub facts: Vec<Fact>,
    /// The latest progress of its attempt.
    pub live: Option<LiveState>,
}

/// The state of the tasks of a batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BatchFound {
    /// The batch.
    pub batch: BatchId,
    /// Status by place in the batch; `None` if no member that answered has the task.
    pub statuses: Vec<Option<Status>>,
    /// Round by place in the batch: how often the task was retried.
    pub rounds: Vec<u8>,
    /// Place and id of the tasks asked for, of the first task, and of the first task in the latest round, where known;
    /// in order of place.
    pub tasks: Vec<(u32, TaskId)>,
}

/// Why a command was refused. Nothing was changed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CommandRefusal {
    /// The specification is invalid.
    Spec {
        /// The index of the task in the request, from 0.
        index: usize,
        /// The error.
        error: crate::task::SpecError,
    },
    /// This device has as many open tasks as it may accept.
    QueueFull {
        /// The limit.
        limit: usize,
    },
    /// This device's disk accepts no writes.
    Storage,
    /// This device's role in the cluster is to run tasks only.
    MayNotSubmit,
    /// The task has not ended, or completed: there is nothing to retry.
    NotFailed {
        /// Its status.
        status: Status,
    },
    /// The idempotency key was used for a different task.
    KeyConflict {
        /// The earlier task.
        earlier: TaskId,
    },
}

/// Something that happened, for people and watchers; nothing depends on it.
#[derive(Clone, PartialEq, Debug)]
#[expect(missing_docs, reason = "the fields are named for what they are")]
pub enum SchedulerEvent {
    Submitted {
        task: TaskId,
    },
    Leased {
        task: TaskId,
        epoch: Epoch,
        to: DeviceId,
    },
    /// A copy of a running attempt was leased.
    Speculated {
        task: TaskId,
        epoch: Epoch,
        to: DeviceId,
    },
    Started {
        task: TaskId,
        epoch: Epoch,
    },
    Progress {
        task: TaskId,
        epoch: Epoch,
        percent: Option<u8>,
        text: String,
    },
    Closed {
        task: TaskId,
        epoch: Epoch,
    },
    /// The task's end may be reported; the record says how it ended.
    Settled {
        task: TaskId,
    },
    PeerHeard {
        device: DeviceId,
        incarnation: Incarnation,
    },
    /// The peer was declared dead; the transport should close its links to it and dial again.
    PeerLost {
        device: DeviceId,
        proven: bool,
    },
    /// The peer is heard by another one but not by this device; the transport may reach it through that one.
    HeardThrough {
        device: DeviceId,
        by: DeviceId,
    },
    /// A peer declared this device dead, or this device slept: it begins a new incarnation.
    Woke {
        incarnation: Incarnation,
    },
    /// One fact key has two values: a device was cloned, or lies.
    Alarm {
        task: TaskId,
        what: &'static str,
    },
    /// A task ended without a result and may be reported; sent once, by the device that decided it.
    Alert {
        task: TaskId,
        class: ErrorClass,
        message: String,
        /// The number of attempts.
        attempts: u32,
    },
    /// The attempts that run here overload this device's CPU, or no longer do; while they do, it accepts no new
    /// work.
    Overloaded {
        is: bool,
    },
    /// Another device contradicts itself repeatedly: two hosts run with its key, or its disk was restored from an older
    /// image. Reported at most once a minute.
    Twins {
        device: DeviceId,
    },
    /// Tasks have waited longer than [`crate::SchedulerConfig::move_after`], and all devices that fit them are busy.
    /// Reported at most once a minute.
    AddDevice {
        /// The number of tasks waiting here for such devices.
        waiting: usize,
        /// The longest wait.
        wait: TimeSpan,
    },
}
