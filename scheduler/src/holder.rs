//! Runs the tasks leased to this device and grants credits for more.
//!
//! A *run* is a lease that this device holds, whether it waits or has started. A *credit* allows a coordinator to lease
//! one more task to this device (rule 28). A *replica* here is a running instance of a service, not a device that
//! stores a record.

mod beside;
mod cpu;
mod credit;
mod decide;
mod disturbed;
mod give_way;
mod gpus;
mod hand_back;
mod handlers;
mod held;
mod keep;
mod kept_slot;
mod lend;
mod long_commands;
mod reclaim;
mod reserved;
mod run;
mod share;
mod suspend;
mod volumes;

pub(crate) use credit::LeaseWindow;
pub(crate) use handlers::waiting_parents;
pub(crate) use reclaim::is_blocked;

use crate::coordinator::lease_hash;
use crate::core::PendingWork;
use crate::device::{OVERLOAD_LOOKS, OVERLOAD_PPM};
use crate::effect::{Effect, StopReason};
use crate::id::{DeviceId, Epoch, Incarnation, TaskId};
use crate::invariant::{InvariantViolation, check};
use crate::message::{PeerMessage, ProgressUpdate};
use crate::queue::TaskQueue;
use crate::session::PeerSessions;
use crate::suspension::SuspensionCause;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use cpu::CpuLedger;
use credit::CreditLedger;
use held::HeldLeases;
use long_commands::LongCommands;
use reserved::ReservationLedger;
use suspend::Suspension;

/// This device's state as a holder of leases.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaseHolder {
    /// Leases that wait for a slot.
    queue: TaskQueue,
    /// Leases held, waiting or running.
    runs: HeldLeases,
    /// The number of attempts that have started and not ended, without the attempts in `beside`.
    active: u32,
    /// Commands that run *beside* a replica: they share its slot, and need none of their own (rule 33j).
    beside: BTreeSet<TaskId>,
    /// Suspended attempts. They count as active, so that no new lease takes their place.
    suspended: BTreeMap<TaskId, Suspension>,
    /// The long commands that share their slots, each with the task that runs beside it (rule 27f).
    shared_slots: BTreeMap<TaskId, TaskId>,
    long_commands: LongCommands,
    /// Attempts whose commands have ended, and whose results are being transferred.
    delivering: BTreeSet<TaskId>,
    /// Attempts that wait for subtasks, and need no slot meanwhile (rule 26d).
    waiting_parents: BTreeSet<TaskId>,
    /// Their number in this device's record.
    published_parents: usize,
    /// The number of handlers that still work although their attempts have ended. Each takes a slot (rule 26d).
    abandoned_handlers: u32,
    /// Whether an exclusive attempt is running.
    exclusive: bool,
    reserved: ReservationLedger,
    cpu: CpuLedger,
    /// Whether the next lease waits for cores or memory.
    lacks_room: bool,
    /// The attempt that has had the device to itself since its start, apart from replicas. If it runs out of memory,
    /// the device is too small for it (rule 24g).
    alone: Option<TaskId>,
    /// Whether the device takes leases beyond its slots, so that their data is fetched meanwhile (rule 28f).
    fetches_ahead: bool,
    /// Consecutive measurements above the overload threshold.
    high_readings: u8,
    /// Task types completed here recently, the latest last.
    affinity: VecDeque<String>,
    credits: CreditLedger,
}

impl LeaseHolder {
    /// The leases held.
    pub(crate) const fn runs(&self) -> &HeldLeases {
        &self.runs
    }

    /// The number of slots in use, out of `slots`, and the number of leases that wait for one.
    pub(crate) fn load(&self, slots: u32) -> (u32, u32) {
        // A device that could start nothing more shows all its slots as taken.
        let busy = if self.starts_nothing() || self.cpu.is_full() { slots } else { self.occupied_slots(slots) };
        let waiting = ((self.runs.len() - self.beside.len()) as u32).saturating_sub(self.active);
        (busy, waiting)
    }

    /// The number of slots, out of `slots`, that attempts have freed because only the transfer of their results
    /// remains (rule 28f), or because they wait for subtasks (rule 26d). These are not the loans of rule 27f, which
    /// `lenders` lists.
    pub(crate) fn lent_slots(&self, slots: u32) -> u32 {
        (self.delivering.len() as u32).min(slots) + self.waiting_parents.difference(&self.delivering).count() as u32
    }

    /// The number of attempts that count against `slots`, suspended ones included.
    fn busy_slots(&self, slots: u32) -> u32 {
        self.active.saturating_sub(self.lent_slots(slots)) + self.abandoned_handlers
    }

    /// The number of slots that are in use, or that a lease waits for.
    pub(crate) fn claimed_slots(&self, slots: u32) -> u32 {
        self.runs.len() as u32 - self.lent_slots(slots) + self.abandoned_handlers
    }

    /// Whether no further lease could start, whatever the slots.
    const fn starts_nothing(&self) -> bool {
        self.exclusive || self.lacks_room
    }

    /// The waiting leases whose data the driver should fetch already.
    pub(crate) fn to_fetch_ahead(&self) -> impl Iterator<Item = TaskId> {
        // All leases or none: the condition is the same for each.
        let held = self.runs.iter().take_while(|_| self.fetches_ahead || self.cpu.is_full());
        held.filter(|(_, run)| run.phase == LeasePhase::Waiting).map(|(task, _)| task)
    }

    /// Notes how much of the CPU the attempts use. Returns whether they now overload the device, if that has
    /// changed.
    pub(crate) fn note_usage(&mut self, cpu_ppm: u32) -> Option<bool> {
        let was_overloaded = self.is_overloaded();
        // A device whose commands fill its cores already makes further commands wait (rule 26c), so it need not be
        // blocked as overloaded, too.
        let is_high = cpu_ppm > OVERLOAD_PPM && self.active > 0 && !self.cpu.is_full();
        self.high_readings = if is_high { self.high_readings.saturating_add(1) } else { 0 };

        let is_overloaded = self.is_overloaded();
        (is_overloaded != was_overloaded).then_some(is_overloaded)
    }

    /// Whether the attempts overload the device.
    pub(crate) const fn is_overloaded(&self) -> bool {
        self.high_readings >= OVERLOAD_LOOKS
    }

    /// How many more leases a coordinator may grant to this device.
    fn outstanding(&self, device: DeviceId, now: MonoTime) -> u32 {
        self.credits.limit(device, now).saturating_sub(self.runs.count_of(device))
    }

    /// How many leases of a coordinator wait here.
    pub(crate) fn waiting_of(&self, granter: DeviceId) -> u32 {
        self.runs.iter().filter(|(_, run)| run.by == granter && run.phase == LeasePhase::Waiting).count() as u32
    }

    /// Whether an attempt of an incarnation before `inc` is still ending.
    pub(crate) fn has_old_runs(&self, inc: Incarnation) -> bool {
        self.runs.iter().any(|(_, run)| run.inc != inc)
    }

    /// The number of leases of a coordinator that are held in this incarnation, and the XOR of their hashes.
    pub(crate) fn held_of(&self, granter: DeviceId, inc: Incarnation) -> (u32, u64) {
        // The coordinator no longer counts a lease whose task has ended.
        let ended = LeasePhase::Stopping(StopReason::Superseded);
        let held = self.runs.iter().filter(|(_, run)| run.by == granter && run.inc == inc && run.phase != ended);
        held.fold((0, 0), |(count, hash), (task, run)| (count + 1, hash ^ lease_hash(task, run.epoch)))
    }

    /// Stops a running attempt.
    fn stop(&mut self, task: TaskId, why: StopReason, agenda: &mut PendingWork) {
        let suspension = self.suspended.remove(&task);
        let Some(run) = self.runs.get_mut(task) else { return };
        run.phase = LeasePhase::Stopping(why);

        // A suspended command is resumed first, so that it can clean up when it is told to stop. It stays suspended if
        // the task may be running on another device by now.
        if let Some(suspension) = suspension
            && why != StopReason::Superseded
            && !suspension.has(SuspensionCause::Isolation)
        {
            agenda.emit(Effect::Resume { task, epoch: run.started_as });
        }
        agenda.emit(Effect::Stop { task, epoch: run.started_as, why });
        self.long_commands.note_end(task);
    }

    /// Notes that a lease of the coordinator `by` has arrived.
    pub(crate) fn leased(&mut self, now: MonoTime, by: DeviceId) {
        self.credits.leased(now, by);
    }

    /// Forgets the credits of a coordinator: counts restart with each session.
    pub(crate) fn forget_credits(&mut self, of: DeviceId) {
        self.credits.forget(of);
    }

    /// Checks that the counts match the leases.
    pub(crate) fn check(&self, is_blocked: bool) -> Result<(), InvariantViolation> {
        let started = self.runs.iter().filter(|(_, run)| run.phase != LeasePhase::Waiting);
        let active = started.filter(|(task, _)| !self.beside.contains(task)).count() as u32;
        check(active == self.active, || format!("{active} attempts run, {} are counted", self.active))?;
        // An exclusive task may run beside sleeping replicas, which `active_tasks` leaves out (rule 33h).
        check(!self.exclusive || active == 1 || self.active_tasks() == 1, || {
            format!("an exclusive attempt runs beside {active}")
        })?;

        let mut granted = BTreeMap::new();
        for (task, run) in self.runs.iter() {
            *granted.entry(run.by).or_default() += 1;
            let queued = self.queue.contains(task);
            check(queued == (run.phase == LeasePhase::Waiting), || {
                format!("{task} is in phase {:?}, queued: {queued}", run.phase)
            })?;
        }

        check(!is_blocked || self.queue.len() == 0, || "the device accepts no work, and leases wait here".into())?;
        check(granted == *self.runs.counts(), || "the held leases differ from the counts by coordinator".into())
    }
}

/// A lease held by this device.
#[derive(Clone, Debug)]
pub(crate) struct HeldLease {
    /// The current lease. It changes if the attempt continues under a later one (rule 27).
    pub(crate) epoch: Epoch,
    /// The lease under which the attempt started. The driver knows the attempt by this epoch.
    pub(crate) started_as: Epoch,
    /// The incarnation of this device that the lease names.
    pub(crate) inc: Incarnation,
    /// The coordinator that granted the lease.
    pub(crate) by: DeviceId,
    /// Whether it is a copy of another attempt.
    pub(crate) is_copy: bool,
    pub(crate) phase: LeasePhase,
    /// The GPU of its attempt.
    pub(crate) gpu: Option<usize>,
    /// The devices that were told the latest progress. Clearing the list makes the next heartbeats bring the report
    /// again.
    pub(crate) live_told: Vec<DeviceId>,
    /// `command_started` by the wall clock.
    pub(crate) started_wall_ms: Option<u64>,
    /// While the lease waits, when it was taken. Afterwards, when it got its slot; its data may arrive later.
    pub(crate) started: MonoTime,
    /// When its command began to run, after its data had arrived.
    command_started: Option<MonoTime>,
    /// The length of its past suspensions.
    pub(crate) suspended_for: TimeSpan,
    /// Whether it was suspended, so that a failure counts as a preemption (rule 27g).
    is_disturbed: bool,
    /// When it will have made up for the time in which it lent its slot (rule 27f).
    repaid_at: MonoTime,
    /// Whether the attempt races its copy, or its original, on another device: both holders publish their run times,
    /// and the one with less work done stops (rule 27e).
    is_racing: bool,
    pub(crate) percent: Option<u8>,
    pub(crate) text: String,
}

impl HeldLease {
    /// The progress report for other devices.
    pub(crate) fn live(&self, task: TaskId) -> ProgressUpdate {
        let Self { epoch, started_wall_ms, percent, .. } = *self;
        ProgressUpdate { task, epoch, started_wall_ms, percent, text: self.text.clone() }
    }

    /// Sends the progress report to the coordinator now, instead of with the next heartbeat.
    fn tell_granter(&mut self, task: TaskId, peers: &PeerSessions, agenda: &mut PendingWork) {
        if peers.is_in_session(self.by) {
            self.live_told.push(self.by);
            agenda.send(self.by, PeerMessage::Live(self.live(task)));
        }
    }
}

/// The phase of a held lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LeasePhase {
    /// Waits for a slot.
    Waiting,
    /// Started.
    Running,
    /// Told to stop, but not ended yet.
    Stopping(StopReason),
}
