//! Read-only access to the core, for the driver's answers to people and for the simulator's invariants.

mod ended;
mod only_here;

pub use ended::EndedAsk;

use crate::coordinator::{progress, suspension_of};
use crate::core::{DropCounters, Scheduler};
use crate::device::DeviceRecord;
use crate::effect::CommandRefusal;
use crate::id::{BatchId, DeviceId, Epoch, Incarnation, TaskId};
use crate::input::NewTask;
use crate::member::MemberSet;
use crate::queue::WaitingTasks;
use crate::record::{FactRecord, LeasedFact};
use crate::session::PeerLiveness;
use crate::store::LiveState;
use crate::suspension::{AttemptNote, SuspensionCause};
use crate::task::{Priority, Reason, Status, TaskSpec};
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// A read-only view of the core.
#[derive(Clone, Copy, Debug)]
pub struct SchedulerView<'a>(&'a Scheduler);

/// Whether a device is online, as this one sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Liveness {
    /// Not heard since this device started.
    Unknown,
    /// In session.
    Online,
    /// Not in session but not declared dead, or heard by another device only.
    NotResponding,
    /// Declared dead.
    Offline,
}

/// A peer as this device sees it.
#[derive(Clone, Debug)]
pub struct PeerSnapshot<'a> {
    /// The device.
    pub device: DeviceId,
    /// Its gossiped record.
    pub record: Option<&'a DeviceRecord>,
    /// Whether it is online.
    pub liveness: Liveness,
    /// The incarnation of its last hello.
    pub incarnation: Option<Incarnation>,
    /// When it was last heard.
    pub heard: MonoTime,
    /// Round trip of beats.
    pub rtt: Option<TimeSpan>,
    /// Two hosts use its identity, or its disk was restored from an older image; reported recently.
    pub duplicate_identity: bool,
}

impl Scheduler {
    /// A view of the core.
    #[must_use]
    pub const fn view(&self) -> SchedulerView<'_> {
        SchedulerView(self)
    }
}

impl<'a> SchedulerView<'a> {
    pub(crate) const fn core(&self) -> &'a Scheduler {
        self.0
    }

    /// This device.
    #[must_use]
    pub const fn me(&self) -> DeviceId {
        self.0.env.me()
    }

    /// Its incarnation.
    #[must_use]
    pub const fn incarnation(&self) -> Incarnation {
        self.0.env.inc()
    }

    /// How often this device has slept since it started. Others can cause a new incarnation, but not this.
    #[must_use]
    pub const fn sleeps(&self) -> u32 {
        self.0.env.sleeps()
    }

    /// Whether it has asked its peers since its last start, wake or loss.
    #[must_use]
    pub const fn is_synced(&self) -> bool {
        self.0.peers.is_synced()
    }

    /// Whether it hears nobody, although a member that runs tasks may be at work (rule 21a).
    #[must_use]
    pub fn hears_nobody(&self) -> bool {
        self.0.peers.hears_nobody()
    }

    /// Whether the readings of sensors in the records of other devices are current. In a large cluster they are only
    /// after a [`SchedulerInput::RefreshReadings`](crate::SchedulerInput::RefreshReadings), once the devices have
    /// answered.
    #[must_use]
    pub fn has_readings(&self) -> bool {
        self.0.has_readings()
    }

    /// Its own record.
    #[must_use]
    pub const fn own(&self) -> &'a DeviceRecord {
        self.0.devices.own()
    }

    /// The members.
    #[must_use]
    pub const fn members(&self) -> &'a MemberSet {
        self.0.peers.members()
    }

    /// The latest record of another device.
    #[must_use]
    pub fn device(&self, device: DeviceId) -> Option<&'a DeviceRecord> {
        if device == self.0.env.me() { None } else { self.0.devices.get(device) }
    }

    /// Whether a device has come back within this time, after it was offline.
    #[must_use]
    pub fn has_returned_within(&self, device: DeviceId, time: TimeSpan) -> bool {
        let returned = self.0.peers.get(device).and_then(|peer| peer.returned);
        returned.is_some_and(|at| self.0.env.now().since(at) < time)
    }

    /// The other devices.
    pub fn peers(&self) -> impl Iterator<Item = PeerSnapshot<'a>> + use<'a> {
        let core = self.0;
        core.peers.all().iter().map(|(device, peer)| PeerSnapshot {
            device: *device,
            record: core.devices.get(*device),
            liveness: match peer.life() {
                PeerLiveness::Unknown => Liveness::Unknown,
                PeerLiveness::Up if peer.is_in_session() => Liveness::Online,
                PeerLiveness::Up | PeerLiveness::Vetoed { .. } => Liveness::NotResponding,
                PeerLiveness::Lost { .. } => Liveness::Offline,
            },
            incarnation: peer.inc(),
            heard: peer.heard(),
            rtt: peer.rtt(),
            duplicate_identity: peer.is_duplicate(core.env.now()),
        })
    }

    /// Tasks with records in memory, in order of id: those that have not ended or did so recently.
    pub fn tasks(&self) -> impl DoubleEndedIterator<Item = TaskId> + use<'a> {
        self.0.store.entries().keys().copied()
    }

    /// The newest task accepted here, if it is still known.
    #[must_use]
    pub const fn newest_accepted(&self) -> Option<TaskId> {
        self.0.commands.accepted().newest()
    }

    /// The newest batch accepted here, if any of its tasks is still known.
    #[must_use]
    pub fn newest_batch(&self) -> Option<BatchId> {
        let core = self.0;
        let batch = core.commands.accepted().newest_batch()?;
        core.store.batches().get(batch)?.tasks.iter().any(|(_, task)| core.store.keeps(*task)).then_some(batch)
    }

    /// How long this device has run over all its starts; sleep does not count.
    #[must_use]
    pub const fn ran(&self) -> TimeSpan {
        TimeSpan(self.0.env.ran_us())
    }

    /// The number of tasks that have not ended.
    #[must_use]
    pub fn open_tasks(&self) -> usize {
        self.0.store.open().len()
    }

    /// The tasks that this device coordinates and that wait for a device, by priority. No other device counts them.
    /// `counts` tells which task types to count.
    #[must_use]
    pub fn waiting(&self, now: MonoTime, counts: impl Fn(&str) -> bool) -> BTreeMap<Priority, WaitingTasks> {
        self.0.coordinator.queue().waiting(now, counts)
    }

    /// The number of tasks with a record here.
    #[must_use]
    pub fn kept_tasks(&self) -> usize {
        self.0.store.entries().len() + self.0.store.cold().len()
    }

    /// The number of ended tasks whose records are on disk only.
    #[must_use]
    pub fn evicted_tasks(&self) -> usize {
        self.0.store.cold().len()
    }

    /// The number of tombstones, kept so that these tasks are recognised if they come back.
    #[must_use]
    pub const fn tombstones(&self) -> usize {
        self.0.store.cold().tombstones()
    }

    /// Whether this device has a record of the task, in memory or on disk only.
    #[must_use]
    pub fn keeps(&self, task: TaskId) -> bool {
        self.0.store.keeps(task)
    }

    /// The task to which an idempotency key belongs, if it is on this device's disk.
    #[must_use]
    pub fn stored_with_key(&self, key: &str) -> Option<TaskId> {
        self.0.store.with_key(key).filter(|task| self.0.store.disks_of(*task) > 0)
    }

    /// The status of a task with a record here.
    #[must_use]
    pub fn status(&self, task: TaskId) -> Option<Status> {
        let resting = || self.0.store.cold().record(task).map(|cold| cold.status());
        self.0.store.get(task).map(|entry| entry.record().resolve().status()).or_else(resting)
    }

    /// The record of a task, if it is in memory.
    #[must_use]
    pub fn record(&self, task: TaskId) -> Option<&'a FactRecord> {
        self.0.store.get(task).map(|entry| entry.record())
    }

    /// The specification of a task, if its record is in memory.
    #[must_use]
    pub fn spec(&self, task: TaskId) -> Option<&'a TaskSpec> {
        self.0.store.get(task).map(|entry| &**entry.spec())
    }

    /// The replica set of a task, regardless of which devices are online (rule 13).
    #[must_use]
    pub fn replica_set(&self, task: TaskId) -> Vec<DeviceId> {
        let size = self.0.env.config().replica_set_size;
        crate::replication::first(self.0.peers.members().replica_hosts(), task, size).into_vec()
    }

    /// Whether another device has acknowledged that it has a task on its disk.
    #[must_use]
    pub fn is_stored_by(&self, task: TaskId, device: DeviceId) -> bool {
        self.0.store.is_stored_by(task, device)
    }

    /// Whether all attempts that have failed since a task was submitted or retried ran in a sandbox.
    #[must_use]
    pub fn were_failures_sandboxed(&self, record: &FactRecord) -> bool {
        crate::coordinator::were_failures_sandboxed(record, &self.0.devices)
    }

    /// The progress of a running attempt, if this device holds or granted it.
    #[must_use]
    pub fn live(&self, task: TaskId) -> Option<LiveState> {
        progress(&self.0.store, &self.0.holder, task)
    }

    /// Why a task has no device yet, with a sentence for people. From this device's view, whichever device coordinates
    /// it.
    #[must_use]
    pub fn waiting_reason(&self, task: TaskId) -> Option<(Reason, String)> {
        self.0.chooser().waiting_reason(task)
    }

    /// Whether these tasks would be accepted if they were submitted here now.
    ///
    /// # Errors
    /// The reason for the refusal.
    pub fn would_accept(&self, tasks: &[NewTask]) -> Result<(), CommandRefusal> {
        self.0.would_accept(tasks)
    }

    /// The attempts running here.
    pub fn running(&self) -> impl Iterator<Item = (TaskId, Epoch)> + use<'a> {
        let runs = self.0.holder.runs().iter();
        runs.filter(|(_, run)| run.phase != crate::holder::LeasePhase::Waiting).map(|(task, run)| (task, run.epoch))
    }

    /// Whether the program of a replica that has slept here may start again (rule 33h).
    #[must_use]
    pub fn has_room_to_wake(&self, replica: TaskId) -> bool {
        self.0.holder.has_room_to_wake(replica, &self.own().capacity)
    }

    /// Whether short attempts complete here in quick succession while more wait for a slot: a driver may then write
    /// less often than for each.
    #[must_use]
    pub fn is_streaming(&self) -> bool {
        self.0.holder.is_streaming(&self.0.env)
    }

    /// The number of open leases that this device granted to another one or to itself.
    #[must_use]
    pub fn open_leases(&self, device: DeviceId) -> u32 {
        self.0.coordinator.counted_at(device).0
    }

    /// Whether any device of the cluster has a task that waits for internet access.
    #[must_use]
    pub fn asks_internet(&self) -> bool {
        let up = |device: &DeviceId| self.0.peers.is_up(*device);
        self.0.store.needs_internet()
            || self.0.devices.others().any(|(device, record)| record.asks_internet && up(&device))
    }

    /// The open tasks on this device that require installed software.
    pub fn tasks_with_software(&self) -> impl Iterator<Item = TaskId> + use<'a> {
        self.0.store.needs_software().iter().copied()
    }

    /// The GPU of an attempt that runs here, as an index in the `gpus` of this device's capacity.
    #[must_use]
    pub fn gpu_of(&self, task: TaskId) -> Option<usize> {
        self.0.holder.runs().get(task)?.gpu
    }

    /// The leases that wait for a slot here, and whose data should travel meanwhile (rule 28f).
    pub fn to_fetch_ahead(&self) -> impl Iterator<Item = TaskId> + use<'a> {
        self.0.holder.to_fetch_ahead()
    }

    /// The delay of a command that this device coordinates, if no other device may take it over (rule 28e).
    #[must_use]
    pub fn delay(&self, task: TaskId) -> Option<crate::WorkDelay> {
        self.0.chooser().delay_of(task)
    }

    /// The acceptor of a job's command, if it may make the results again that do not arrive from here (rule 28f).
    #[must_use]
    pub fn awaits_results(&self, task: TaskId) -> Option<DeviceId> {
        let env = &self.0.env;
        let entry = self.0.store.get(task)?;
        let home = self.0.devices.get(entry.record().resolve().submitted?.by).filter(|home| home.device != env.me())?;
        let may_redo = crate::coordinator::may_redo(env, entry, &self.own().capacity, &home.capacity);
        (may_redo && crate::coordinator::traits_of(env, entry).is_job_command).then_some(home.device)
    }

    /// Whether an attempt has had this device to itself since its start, apart from replicas (rule 24g).
    #[must_use]
    pub fn runs_alone(&self, task: TaskId) -> bool {
        self.0.holder.runs_alone(task)
    }

    /// The holder's note about a lease on any device, if its attempt is suspended.
    #[must_use]
    pub fn suspension(&self, task: TaskId, lease: &LeasedFact) -> Option<AttemptNote> {
        suspension_of(&self.0.devices, task, lease)
    }

    /// Why an attempt on this device is suspended, if it is.
    #[must_use]
    pub fn suspension_cause(&self, task: TaskId) -> Option<SuspensionCause> {
        self.0.holder.suspension_cause(task)
    }

    /// Whether an attempt on this device is suspended because another device may be about to start its task (rule 27).
    #[must_use]
    pub fn is_isolated(&self, task: TaskId) -> bool {
        self.0.holder.is_isolated(task)
    }

    /// Whether a failure of an attempt on this device would count as a preemption (rule 27g).
    #[must_use]
    pub fn is_disturbed(&self, task: TaskId) -> bool {
        self.0.holder.is_disturbed(task)
    }

    /// Whether this device holds a lease of the task.
    #[must_use]
    pub fn holds(&self, task: TaskId) -> bool {
        self.0.holder.runs().get(task).is_some()
    }

    /// Whether the disk accepts writes.
    #[must_use]
    pub fn is_storage_healthy(&self) -> bool {
        self.0.disk.is_healthy()
    }

    /// Counters of dropped input.
    #[must_use]
    pub const fn counters(&self) -> DropCounters {
        self.0.agenda.counters()
    }
}
