//! Records what an outside observer sees: replies to clients, writes and actions of devices, and the contents of all
//! disks at those moments. Invariants are checked against these records and not against the internal state of the
//! schedulers.

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::submitters_take_turns::OvertakeCounts;
use rc_scheduler::{DeviceId, Epoch, Incarnation, SettledFact, Status, StopReason, TaskId, TaskVerdict};
use std::collections::{BTreeMap, BTreeSet};

/// A set of devices, by index.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeviceSet(pub u64);

impl DeviceSet {
    /// The devices for which `is_in` holds.
    #[must_use]
    pub fn of(n: usize, is_in: impl Fn(usize) -> bool) -> Self {
        Self((0..n).filter(|i| is_in(*i)).fold(0, |set, i| set | 1 << i))
    }

    /// The number of devices in the set.
    #[must_use]
    pub const fn len(self) -> u32 {
        self.0.count_ones()
    }

    /// Whether the set is empty.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The intersection.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

/// A task, the device that accepted it and the number by which that device tells this acceptance from others of the
/// same task.
pub type AcceptanceKey = (TaskId, DeviceId, u64);

/// The guarantee that a client has for a task it has submitted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ClientGuarantee {
    /// The request was not answered: the task may exist or not. If it does, it must end like any other.
    Unknown,
    /// The client was told that the task is accepted: the task must not get lost.
    Acked,
    /// The client was told how the task ended: that must not change.
    Reported,
}

/// Time after which a device's writes have certainly reached another disk.
const WRITTEN: TrueMicros = 30 * SECOND;

impl RunOracle {
    /// Records the end of a device's process. It will not finish the tasks that it held, nor report ends that it had
    /// not yet written.
    pub fn life_ends(&mut self, device: usize, now: TrueMicros) {
        for ((task, _), ended) in self.held.remove(&device).unwrap_or_default() {
            if ended.saturating_add(WRITTEN) >= now {
                self.died_with.entry(task).or_default().insert((device, now));
            }
        }
    }

    /// The lease that identifies an attempt: for a copy, the lease of the original.
    #[must_use]
    pub fn first_of(&self, task: TaskId, epoch: Epoch) -> Epoch {
        self.copies.get(&(task, epoch)).map_or(epoch, |copy| copy.first)
    }

    /// Records the failure of an attempt or its copy. The two count as one failure, at the time when the later one
    /// failed.
    pub fn failed(&mut self, task: TaskId, epoch: Epoch, now: TrueMicros) {
        let first = self.first_of(task, epoch);
        let failures = self.failures.entry(task).or_default();
        match failures.iter_mut().find(|(other, _)| *other == first) {
            Some((_, at)) => *at = now,
            None => failures.push((first, now)),
        }
    }

    /// Whether a lease was ever written for the task.
    #[must_use]
    pub fn was_leased(&self, task: TaskId) -> bool {
        self.leases.range((task, Epoch(0))..=(task, Epoch(u64::MAX))).next().is_some()
    }

    /// The guarantee that the task's clients have.
    #[must_use]
    pub fn known(&self, task: TaskId) -> ClientGuarantee {
        if self.told.range((task, 0)..=(task, u32::MAX)).next().is_some() {
            ClientGuarantee::Reported
        } else if self.accepted.contains_key(&task) {
            ClientGuarantee::Acked
        } else {
            ClientGuarantee::Unknown
        }
    }
}

/// A reply that told a client that its task is accepted.
#[derive(Clone, Debug)]
pub struct ObservedAcceptance {
    /// The index of the task's script.
    pub script: usize,
    /// Virtual time of the reply.
    pub at: TrueMicros,
    /// The devices named in the reply.
    pub disks: DeviceSet,
}

/// A reply that told a client how a task ended.
#[derive(Clone, Debug)]
pub struct ObservedEnd {
    /// Virtual time of the reply.
    pub at: TrueMicros,
    /// The device that replied.
    pub device: usize,
    /// The reported status.
    pub status: Status,
    /// The decision behind it.
    pub settled: SettledFact,
    /// The number of disks claimed in the reply.
    pub claimed: u32,
    /// The devices that had the decision on disk.
    pub holders: DeviceSet,
    /// The acceptances known at that moment.
    pub accepted_as: Vec<AcceptanceKey>,
}

/// A lease or settlement written by the device that decided it.
#[derive(Clone, Copy, Debug)]
pub struct ObservedDecision {
    /// Virtual time of the write.
    pub at: TrueMicros,
    /// The device that wrote it.
    pub device: usize,
    /// The device itself and those with which it had been in undisturbed contact for longer than any device takes to
    /// declare another one offline.
    pub contacts: DeviceSet,
    /// The devices that it had not been able to reach for so long that their work may go to others.
    pub silent: DeviceSet,
    /// For a settlement, the devices that had written or stored an earlier one of the task.
    pub informed: DeviceSet,
}

/// A started attempt.
#[derive(Clone, Copy, Debug)]
pub struct ObservedStart {
    /// Virtual time of the start.
    pub at: TrueMicros,
    /// The device that runs it.
    pub device: usize,
    /// Its lease.
    pub epoch: Epoch,
    /// As in [`ObservedDecision`], for the device that starts the attempt.
    pub contacts: DeviceSet,
}

/// The work of an attempt that has ended, or was told to stop.
#[derive(Clone, Copy, Debug)]
pub struct ObservedWork {
    /// The device that ran it.
    pub device: usize,
    /// Virtual time of its start.
    pub started: TrueMicros,
    /// Virtual time of its end.
    pub ended: TrueMicros,
    /// Its run time, converted to a device of ordinary speed.
    pub work: TrueMicros,
    /// Why it was stopped; `None` if it ran to its end.
    pub stopped: Option<StopReason>,
    /// Its device was resting or paused at its end.
    pub was_blocked: bool,
}

/// The lease of a copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ObservedCopy {
    /// The lease of the original.
    pub first: Epoch,
    /// The number of the attempt that is copied.
    pub attempt: u32,
}

/// The write of a task that a resource has kept.
#[derive(Clone, Copy, Debug)]
pub struct FencedWrite {
    /// The fencing token of the attempt.
    pub token: Epoch,
    /// The attempt was stopped in favour of another one's result.
    pub was_overruled: bool,
}

/// Everything recorded in a run.
#[derive(Clone, Debug, Default)]
pub struct RunOracle {
    /// By receiver and number of faults so far: the records of long-ended tasks that were sent, and the repetitions.
    pub old_records_sent: BTreeMap<(DeviceId, u64), (BTreeSet<TaskId>, usize)>,
    /// The time for which ended copies have run.
    pub time_in_copies: TrueMicros,
    /// The same for all other attempts.
    pub time_in_others: TrueMicros,
    /// The work of attempts, by task and last lease.
    pub work: BTreeMap<(TaskId, Epoch), ObservedWork>,
    /// Accepted tasks.
    pub accepted: BTreeMap<TaskId, ObservedAcceptance>,
    /// The task to which an acceptor has given a number.
    pub numbers: BTreeMap<(DeviceId, u64), TaskId>,
    /// The life in which a device first said hello: by the peer that heard it, the peer's life, the device and the
    /// incarnation that it named.
    pub greeted: BTreeMap<(usize, u32, usize, Incarnation), u32>,
    /// How many peers a device has told news of a member.
    pub member_news: BTreeMap<(usize, rc_scheduler::DeviceId), usize>,
    /// The devices that each one has asked for room.
    pub asked_for_room: BTreeMap<usize, std::collections::BTreeSet<rc_scheduler::DeviceId>>,
    /// The CPU load that a device has last sent to a single peer.
    pub shown_load: BTreeMap<(usize, rc_scheduler::DeviceId), Option<u32>>,
    /// The record that a device gossiped last, and when.
    pub gossiped: BTreeMap<usize, (TrueMicros, Box<rc_scheduler::DeviceRecord>)>,
    /// Scripts whose submit was refused for lack of space.
    pub refused: BTreeSet<usize>,
    /// Reported ends by task and round, in the order of the replies.
    pub told: BTreeMap<(TaskId, u32), Vec<ObservedEnd>>,
    /// Tasks with a cancel request, and when it was made.
    pub cancels: BTreeMap<TaskId, TrueMicros>,
    /// Tasks with a retry request.
    pub reopens: BTreeSet<TaskId>,
    /// Tasks that started a new round after their last cancel request.
    pub again: BTreeSet<TaskId>,
    /// Leases by task and epoch.
    pub leases: BTreeMap<(TaskId, Epoch), ObservedDecision>,
    /// The lease under which an attempt started, by the one under which it goes on.
    pub began: BTreeMap<(TaskId, Epoch), Epoch>,
    /// A resource that checks fencing tokens, by task.
    pub resource: BTreeMap<TaskId, FencedWrite>,
    /// Settlements by task.
    pub settlements: BTreeMap<TaskId, Vec<(SettledFact, ObservedDecision)>>,
    /// Started attempts by task.
    pub starts: BTreeMap<TaskId, Vec<ObservedStart>>,
    /// The acceptances known of a task when an attempt was started under a lease.
    pub started_as: BTreeMap<(TaskId, Epoch), Vec<AcceptanceKey>>,
    /// Devices that purged a task's record or keep only its tombstone.
    pub purged: BTreeMap<TaskId, DeviceSet>,
    /// The acceptances in the records that were purged.
    pub purged_as: BTreeSet<AcceptanceKey>,
    /// Failed attempts by task: the lease (for a copy, the lease of the original) and the time when the later of the
    /// two failed.
    pub failures: BTreeMap<TaskId, Vec<(Epoch, TrueMicros)>>,
    /// Leases of copies, by task and epoch.
    pub copies: BTreeMap<(TaskId, Epoch), ObservedCopy>,
    /// Leases that were written and not yet ended by their holder, by the holder's index.
    pub open: BTreeMap<usize, BTreeSet<(TaskId, Epoch)>>,
    /// The leases of each holder's present incarnation, by its index, and when it ended them.
    pub held: BTreeMap<usize, BTreeMap<(TaskId, Epoch), TrueMicros>>,
    /// Devices whose process died while they held a task or while it was on its way to them, by task, and when.
    pub died_with: BTreeMap<TaskId, BTreeSet<(usize, TrueMicros)>>,
    /// Leases of the present round whose attempts crashed their device, by task.
    pub kills: BTreeMap<TaskId, Vec<Epoch>>,
    /// Tasks that a coordinator has leased while others waited.
    pub passed: OvertakeCounts,
    /// Number of consecutive leases for tasks that should come after others of their batch, by the first script of the
    /// batch.
    pub shorter: BTreeMap<usize, u32>,
    /// Times at which attempts ended, by the holder's index.
    pub ends: BTreeMap<usize, Vec<TrueMicros>>,
    /// How often a promise was not kept because two sides of a split decided differently; for the statistics.
    pub excused: u64,
}

/// Whether two decisions mean the same to a client.
#[must_use]
pub fn same_end(a: &SettledFact, b: &SettledFact) -> bool {
    match (&a.verdict, &b.verdict) {
        (TaskVerdict::Failed { class: a, .. }, TaskVerdict::Failed { class: b, .. }) => a == b,
        (a, b) => a == b,
    }
}

/// The status that a client is told for a verdict.
#[must_use]
pub const fn status_of(verdict: &TaskVerdict) -> Status {
    match verdict {
        TaskVerdict::Result(_) => Status::Completed,
        TaskVerdict::Failed { .. } => Status::Failed,
        TaskVerdict::Cancelled => Status::Cancelled,
        TaskVerdict::Timeout(_) => Status::Timeout,
    }
}
