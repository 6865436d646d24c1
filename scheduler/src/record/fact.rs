//! The facts of a record. Each is written once, by one device, under a key that contains the writer and its
//! incarnation, or something only that writer can have. As long as writers are honest, a key therefore has one
//! value, and merging is set union.

use super::kind::{KeyHasher, KeyPart, facts};
use crate::bytes::Bytes;
use crate::id::{DeviceId, Epoch, Incarnation, TaskId, Term};
use crate::task::{ErrorClass, Status};
use crate::time::TimeSpan;
use alloc::string::String;
use alloc::vec::Vec;

/// A device accepted the task and has it on disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SubmittedFact {
    /// The accepting device.
    pub by: DeviceId,
    /// Its incarnation at that time.
    pub by_inc: Incarnation,
    /// The sequence number of the task among the tasks that `by` accepted.
    pub number: u64,
    /// Gives two equal submissions different ids. Zero for a task with an idempotency key.
    pub nonce: u64,
    /// The time of acceptance on the clock of `by`, milliseconds since 1970. Meant for display.
    pub wall_ms: u64,
    /// The [`crate::task::TaskSpec`] in CBOR. The task id is a hash of it, the payload, and either `by` and `nonce` or
    /// the key.
    pub spec: Bytes,
    /// The payload as given, JSON text.
    pub payload: Bytes,
}

/// A coordinator leased the task to a device.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeasedFact {
    /// The fencing token, greater than that of every earlier lease.
    pub epoch: Epoch,
    /// The holder: the device that is to run the task.
    pub to: DeviceId,
    /// The holder's incarnation. No other incarnation may start the task under this lease.
    pub to_inc: Incarnation,
    /// The coordinator.
    pub by: DeviceId,
    /// The coordinator's incarnation.
    pub by_inc: Incarnation,
    /// The number of the attempt, from 1. A lease after a loss or a release keeps the number of the previous one.
    pub attempt: u32,
    /// How many leases have ended without the task's fault.
    pub losses: u32,
    /// The device's score, parts per million.
    pub score_ppm: u32,
    /// If this lease is a copy, the epoch of the original lease. A copy does not end the original (rule 28c).
    pub copy_of: Option<Epoch>,
}

impl LeasedFact {
    /// Whether the attempt under `earlier` goes on under this lease: its holder has taken the task over from a lost
    /// coordinator (rule 27).
    #[must_use]
    pub fn continues(&self, earlier: &Self) -> bool {
        let is_copy = self.copy_of.is_some() || earlier.copy_of.is_some();
        !is_copy
            && self.epoch > earlier.epoch
            && (self.by, self.to) == (earlier.to, earlier.to)
            && (self.attempt, self.losses) == (earlier.attempt, earlier.losses)
    }
}

/// The holder closed a lease.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClosedFact {
    /// The lease.
    pub epoch: Epoch,
    /// The holder.
    pub by: DeviceId,
    /// The holder's incarnation, as in the lease.
    pub by_inc: Incarnation,
    /// How it ended.
    pub close: LeaseEnd,
}

/// How a lease ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LeaseEnd {
    /// The attempt finished, successfully or not.
    Finished(AttemptOutcome),
    /// The attempt did not start, or was stopped.
    Released(ReleaseReason),
}

/// The outcome of an attempt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AttemptOutcome {
    /// The error; `None` is success.
    pub error: Option<(ErrorClass, String)>,
    /// Result, output, resource usage: JSON text that the core does not read.
    pub body: Bytes,
    /// When the attempt started by the holder's clock, milliseconds since 1970.
    pub started_wall_ms: u64,
    /// When it ended by the holder's clock.
    pub finished_wall_ms: u64,
    /// How long it ran.
    pub run: TimeSpan,
}

impl AttemptOutcome {
    /// Whether the attempt succeeded.
    #[must_use]
    pub const fn is_ok(&self) -> bool {
        self.error.is_none()
    }

    /// Whether the device stopped the attempt, for no fault of the task.
    #[must_use]
    pub const fn is_preempted(&self) -> bool {
        matches!(self.error, Some((ErrorClass::Preempted, _)))
    }
}

/// Why a holder released a lease.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ReleaseReason {
    /// A later lease, a settlement or a cancel made the lease obsolete.
    Superseded,
    /// The lease names another incarnation of the holder or of its coordinator.
    Stale,
    /// The device refuses the lease for now (paused, policy, full). It is not offered the task again before its record
    /// changes.
    Refused {
        /// The sequence of the device record on which the refusal is based.
        record_sequence: u64,
        /// The reason.
        grounds: RefusalGrounds,
    },
    /// The device was isolated, or slept.
    Isolated,
    /// The device is being drained or shut down, or was reclaimed by its owner.
    Drained,
    /// The device's process ended while it held the lease; its next incarnation reports it.
    Died,
}

impl ReleaseReason {
    /// Whether the release counts neither against the task nor as a lost device: owners reclaim their devices, and work
    /// moves from busy devices to idle ones, as often as they like.
    #[must_use]
    pub const fn is_free(&self) -> bool {
        matches!(self, Self::Drained | Self::Refused { grounds: RefusalGrounds::Busy, .. })
    }
}

/// Why a device refuses a lease.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RefusalGrounds {
    /// It is busy or accepts nothing now; an idle device can start the task sooner.
    Busy,
    /// Its owner does not allow this type, or it has no handler for it.
    TaskType,
    /// Its owner does not grant a required permission.
    Permissions,
    /// It cannot enforce the limits that the task asks for.
    Sandbox,
}

/// The task was cancelled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CancelAsked {
    /// The device where the command was given.
    pub by: DeviceId,
    /// The cancelled round.
    pub round: u32,
}

/// A task that ended without a result was retried, or a newer attempt has overtaken its end (rule 24f).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReopenedFact {
    /// The new round, one above the settled one.
    pub round: u32,
    /// The device that wrote this.
    pub by: DeviceId,
    /// The term of the `Settled` that it reopens.
    pub settled_term: Term,
    /// The highest lease of earlier rounds, zero if there was none. Leases up to this epoch no longer count.
    pub epoch: Epoch,
}

/// A dependency has completed, or a whole group of them has (see [`crate::task::dependency_groups`]). The coordinator
/// of the waiting task writes this. A dependency that ends otherwise is not recorded: it ends the waiting task.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DepDone {
    /// The dependency, or the first of the group.
    pub dep: TaskId,
    /// The coordinator that wrote this.
    pub by: DeviceId,
    /// How it ended.
    pub status: Status,
    /// The body of its outcome, if the waiting task uses it.
    pub values: Bytes,
}

/// The coordinator, or the holder, decided how the task ended. The decision is stored, and never derived again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettledFact {
    /// The round that it ends.
    pub round: u32,
    /// The term of the decision; the highest wins.
    pub term: Term,
    /// The device that decided.
    pub by: DeviceId,
    /// Its incarnation.
    pub by_inc: Incarnation,
    /// The decision.
    pub verdict: TaskVerdict,
}

/// How a task ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TaskVerdict {
    /// The task's result is the outcome of this lease, which is in the `Closed` of the same epoch.
    Result(Epoch),
    /// The task failed. `epoch` is the lease whose outcome has details, if any.
    Failed {
        /// The class of the error.
        class: ErrorClass,
        /// The error message for the user.
        message: String,
        /// The last attempt.
        epoch: Option<Epoch>,
    },
    /// The task was cancelled.
    Cancelled,
    /// The last attempt ran out of time.
    Timeout(Epoch),
}

/// The settlement is on the disks of two devices (or its writer is alone) and may be reported. A commit is never
/// revoked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CommittedFact {
    /// The round of the settlement.
    pub round: u32,
    /// Its term.
    pub term: Term,
    /// Its writer.
    pub by: DeviceId,
    /// The number of disks that had it when it was committed.
    pub disks: u32,
}

facts! {
    Submitted(SubmittedFact) = 1 { by: DeviceId }
    Leased(LeasedFact) = 2 { epoch: Epoch }
    Closed(ClosedFact) = 3 { epoch: Epoch, by: DeviceId, by_inc: Incarnation }
    CancelAsked(CancelAsked) = 4 { by: DeviceId, round: u32 }
    Reopened(ReopenedFact) = 5 { round: u32, by: DeviceId }
    DepDone(DepDone) = 6 { dep: TaskId, by: DeviceId }
    Settled(SettledFact) = 7 { round: u32, term: Term, by: DeviceId, by_inc: Incarnation }
    Committed(CommittedFact) = 8 { round: u32, term: Term, by: DeviceId }
}

impl Fact {
    /// A hash of the whole fact, for choosing between two values of one key in the same way everywhere.
    #[must_use]
    pub fn content_hash(&self) -> [u8; 32] {
        let (_kind, body) = crate::wire::encode_fact(self);
        *blake3::hash(&body).as_bytes()
    }

    /// Whether this value of a key wins over `other`. A successful outcome wins, because a settlement may name it. Next
    /// comes any other outcome, and then the smaller hash.
    #[must_use]
    pub fn is_kept_before(&self, other: &Self) -> bool {
        (self.conflict_rank(), self.content_hash()) < (other.conflict_rank(), other.content_hash())
    }

    /// Orders two values of one key; the lower rank wins.
    const fn conflict_rank(&self) -> u8 {
        match self {
            Self::Closed(ClosedFact { close: LeaseEnd::Finished(outcome), .. }) if outcome.is_ok() => 0,
            Self::Closed(ClosedFact { close: LeaseEnd::Finished(_), .. }) => 1,
            _ => 2,
        }
    }

    /// A 64-bit hash of the key and of the value's main fields, so that two devices notice if they have different
    /// values for one key. It is not cryptographic, because digests only trigger repairs and prove nothing.
    #[must_use]
    pub fn hash(&self) -> u64 {
        // Each arm adds fields to `mix` and returns it. An arm that is only `&mut mix` adds nothing to the hash of the
        // key.
        let mut mix = KeyHasher(self.key().hash());
        match self {
            Self::Submitted(f) => mix.word(f.number),
            Self::Leased(f) => mix.id(&f.to.0),
            Self::Closed(f) => match &f.close {
                LeaseEnd::Finished(outcome) => mix.word(outcome.finished_wall_ms).word(outcome.run.0),
                LeaseEnd::Released(_) => &mut mix,
            },
            Self::Settled(f) => match &f.verdict {
                TaskVerdict::Result(epoch) => mix.tag(1).word(epoch.0),
                TaskVerdict::Failed { epoch, .. } => mix.tag(2).word(epoch.map_or(0, |epoch| epoch.0)),
                TaskVerdict::Cancelled => mix.tag(3),
                TaskVerdict::Timeout(epoch) => mix.tag(4).word(epoch.0),
            },
            Self::CancelAsked(_) | Self::Reopened(_) | Self::DepDone(_) | Self::Committed(_) => &mut mix,
            Self::Unknown { .. } => &mut mix,
        };
        mix.0
    }
}
