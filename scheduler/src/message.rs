//! The messages that devices exchange over a link. Only facts must arrive, and they are sent until they are
//! acknowledged; everything else may be lost.

use crate::bytes::Bytes;
use crate::device::DeviceRecord;
use crate::effect::Tombstone;
use crate::id::{BatchId, DeviceId, Epoch, Incarnation, TaskId, Term};
use crate::member::ClusterMember;
use crate::record::Fact;
use crate::task::{Priority, Status};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

/// The version of messages and rules that this code implements.
pub const PROTOCOL_VERSION: u16 = 1;

/// One message from one device to another.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "each variant wraps the documented type of its name")]
pub enum PeerMessage {
    Hello(SessionHello),
    Beat(Heartbeat),
    Facts(FactsFrame),
    Stored(StoredAck),
    Members(Vec<ClusterMember>),
    Ask(SyncRequest),
    Answer(SyncReply),
    Want(CreditRequest),
    Grant(CreditGrant),
    Move(MoveOffer),
    Announce(RecordAnnouncement),
    Digest(BucketDigest),
    Summary(BucketSummary),
    Lack(MissingRecords),
    Strays(StrayRecords),
    Strayed(StraysReply),
    PurgedNumbers(Vec<(DeviceId, Vec<(u64, u64)>)>),
    Tombstones(TombstoneList),
    Resend(ResendRequest),
    Query(RecordQuery),
    Reply(QueryReply),
    Live(ProgressUpdate),
    Record(Box<DeviceRecord>),
    Await(DependencyQuery),
    Awaited(DependencyReply),
    BatchReply(BatchReply),
    Gone(GoneDevices),
    /// Asks for the receiver's record, if its readings have changed since the sender got it.
    Look,
}

impl PeerMessage {
    /// Whether devices that exchange it also exchange heartbeats, in a large cluster too (rule 19a).
    pub(crate) const fn needs_beats(&self) -> bool {
        !matches!(self, Self::Beat(_) | Self::Digest(_) | Self::Gone(_) | Self::Look | Self::Record(_))
    }
}

/// Opens a session: the first message on every link, and sent again when the incarnation changes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SessionHello {
    /// The sender's incarnation.
    pub incarnation: Incarnation,
    /// The sender's protocol version.
    pub protocol: u16,
    /// Hash of the members known to the sender.
    pub members_hash: u64,
    /// The receiver's incarnation that the sender has declared dead or fenced: the receiver must not continue as if
    /// nothing had happened.
    pub declared_dead: Option<Incarnation>,
    /// The receiver's incarnation as the sender knows it, which tells the receiver whether its last hello arrived.
    pub known: Option<Incarnation>,
    /// Asks the receiver for a hello.
    pub reply: bool,
}

/// The heartbeat. One beat renews every lease between two devices.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Heartbeat {
    /// The sender's incarnation; a beat is dropped if it differs from that of its hello.
    pub incarnation: Incarnation,
    /// Grows by one with each beat between these two devices.
    pub number: u64,
    /// The receiver's last beat that the sender heard: proof that both directions work.
    pub echo: u64,
    /// This beat answers another one and is not answered itself.
    pub reply: bool,
    /// The sender can coordinate tasks: its disk answers.
    pub can_coordinate: bool,
    /// The sender accepts leases.
    pub take: bool,
    /// The sender has asked its peers since its last start, wake or loss.
    pub synced: bool,
    /// The number of leases that the sender holds from the receiver.
    pub held: u32,
    /// XOR of hashes of those leases.
    pub held_hash: u64,
}

/// Facts that the sender has on disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FactsFrame {
    /// Grows by one with each frame between two devices.
    pub frame: u64,
    /// The oldest unacknowledged frame; facts of earlier ones are stored, or come again in later frames.
    pub first: u64,
    /// The facts, each with its task.
    pub facts: Vec<(TaskId, Fact)>,
}

/// Acknowledges frames: the sender has the facts of all frames up to this one on disk and has missed none.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StoredAck {
    /// The last acknowledged frame.
    pub upto: u64,
}

/// Sent by a device before it acts for others: after a start, a wake or a loss.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SyncRequest {
    /// Matches answers to rounds of questions.
    pub round: u64,
    /// The devices that the sender has lost but not confirmed dead; empty after a start or a wake.
    pub lost: Vec<(DeviceId, Incarnation)>,
    /// The term in which the sender wants to act.
    pub term: Term,
}

/// The answer to a [`SyncRequest`]; everything that the receiver had not stored was sent before it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SyncReply {
    /// The round of the question.
    pub round: u64,
    /// The lost devices that the sender still hears: a veto. The sender relays facts between the two.
    pub heard: Vec<DeviceId>,
    /// The highest term known to the sender before the question, and its owner. If the pair is above the asker's, the
    /// asker must choose a higher term and ask again.
    pub term: (Term, DeviceId),
}

/// Tells which devices are gone for certain: the sender has asked all others. Only in clusters in which not every two
/// devices exchange heartbeats.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GoneDevices {
    /// The devices, each with its last incarnation.
    pub devices: Vec<(DeviceId, Incarnation)>,
    /// Their hosts refused a connection.
    pub proven: bool,
}

/// Asks for credits to lease to the receiver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CreditRequest {
    /// The number of tasks waiting for the receiver; zero withdraws the request.
    pub count: u32,
    /// The highest priority among them.
    pub priority: Priority,
}

/// Grants credits: the receiver may have this many open leases at the sender, including existing ones. Replaces earlier
/// grants. A limit and not an increment, so that messages in flight cannot make the two sides disagree for long.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CreditGrant {
    /// The limit of open leases.
    pub limit: u32,
}

impl ProgressUpdate {
    /// Whether it reports a transfer after the start, which is that of the results (rule 31c).
    pub(crate) const fn is_delivery(&self) -> bool {
        self.started_wall_ms.is_some() && self.percent.is_none() && !self.text.is_empty()
    }
}

/// The sender, a coordinator, has credits for an idle device: leases that it granted and that wait long at the receiver
/// may be handed back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MoveOffer {
    /// The most leases to hand back. With 0, the receiver gives up its copies of the attempts on `to` (rule 28e).
    pub count: u32,
    /// The idle device.
    pub to: DeviceId,
}

/// Hashes of the records that the sender has and believes both devices should have.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BucketDigest {
    /// Hash of the members; digests are only comparable if it is equal.
    pub members_hash: u64,
    /// XOR of the record hashes, by bucket.
    pub buckets: Vec<u64>,
    /// Asks the receiver for its own digest.
    pub reply: bool,
}

/// Announces records that the sender has on disk and the receiver should have got from another device; at most
/// [`SUMMARY_MAX`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordAnnouncement {
    /// Each record with its hash; zero for one that the sender does not have.
    pub entries: Vec<(TaskId, u64)>,
    /// Asks the receiver for its own hashes.
    pub reply: bool,
}

/// Most records in one [`BucketSummary`].
pub const SUMMARY_MAX: usize = 4_096;

/// The sender's records in buckets whose hashes differ, within a range of ids; answered with a [`MissingRecords`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BucketSummary {
    /// The buckets, ascending.
    pub buckets: Vec<u8>,
    /// The first id of the range.
    pub from: TaskId,
    /// The last id of the range.
    pub upto: TaskId,
    /// Each record with its hash, ascending.
    pub entries: Vec<(TaskId, u64)>,
}

/// The records of a [`BucketSummary`] that the sender lacks or has with other contents.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MissingRecords {
    /// The records.
    pub tasks: Vec<TaskId>,
}

/// Lists ended records that the sender has although it does not belong to their replica set, while the receiver does;
/// at most [`SUMMARY_MAX`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StrayRecords {
    /// Each record with its hash, ascending.
    pub entries: Vec<(TaskId, u64)>,
}

/// Answers [`StrayRecords`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StraysReply {
    /// The last record of the list that was examined.
    pub upto: TaskId,
    /// The records that the sender lacks or has with other contents.
    pub lack: Vec<TaskId>,
}

/// Purged tasks of which the sender has only tombstones.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TombstoneList {
    /// Each with its tombstone.
    pub tasks: Vec<(TaskId, Tombstone)>,
}

/// Something was lost on a live link (a frame is missing, or counts of leases differ): asks the receiver to send
/// everything again that is not acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ResendRequest;

/// A query about a task or about many.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordQuery {
    /// The sender's number for the query.
    pub id: u64,
    /// The subject.
    pub about: QuerySubject,
}

/// The subject of a query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum QuerySubject {
    /// All facts of a task.
    Task(TaskId),
    /// Tasks whose written id starts with this text.
    Prefix(String),
    /// A summary of each task that the receiver has: at most this many, the newest first; with a non-zero bit mask (`1
    /// << status`), only tasks with one of these statuses.
    List(u16, u16),
    /// A summary of each task of this type that has not ended.
    OpenOf(String),
    /// The status of a batch's tasks, with the ids of the first task and of those whose status is in the bit mask (`1
    /// << status`).
    Batch(BatchId, u16),
    /// The batches that the receiver knows: at most this many, the newest first.
    Batches(u32),
}

/// Most batches in one answer.
pub const BATCHES_MAX: usize = 1_000;

/// The answer to a [`RecordQuery`] about batches.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BatchReply {
    /// The number of the query.
    pub id: u64,
    /// The batches, each with the number of its tasks.
    pub batches: Vec<(BatchId, u32)>,
    /// For a single batch, one byte per task: 0 if the sender does not have it, else `round << 4 | status + 1`.
    pub status_bytes: Bytes,
    /// Place and id of tasks in that batch.
    pub tasks: Vec<(u32, TaskId)>,
    /// More exist than were returned.
    pub more: bool,
}

/// The answer to a [`RecordQuery`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QueryReply {
    /// The number of the query.
    pub id: u64,
    /// Facts of the tasks asked for; without payloads for lists.
    pub facts: Vec<(TaskId, Fact)>,
    /// More exist than were returned.
    pub more: bool,
}

/// Most tasks in one [`DependencyQuery`], and in one [`DependencyReply`].
pub const AWAIT_MAX: usize = 1_024;

/// Asks about dependencies of tasks that the sender coordinates. The receiver answers with what it knows, and reports
/// the ends of those it has a record of if they come soon.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DependencyQuery {
    /// The dependencies.
    pub tasks: Vec<TaskId>,
}

/// The answer to a [`DependencyQuery`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DependencyReply {
    /// Tasks whose end may be reported, with the outcome body of those that completed.
    pub ended: Vec<(TaskId, Status, Bytes)>,
    /// Tasks that the sender has no record of, or only a tombstone.
    pub lacking: Vec<TaskId>,
}

/// Progress of an attempt, told to its coordinator and kept in memory only.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProgressUpdate {
    /// The task.
    pub task: TaskId,
    /// The lease.
    pub epoch: Epoch,
    /// When it started by the holder's clock, milliseconds since 1970; `None` if it has not.
    pub started_wall_ms: Option<u64>,
    /// Percent done, as reported by the task.
    pub percent: Option<u8>,
    /// Progress text of the task.
    pub text: String,
}
