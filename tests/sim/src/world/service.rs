//! Simulates the part of a node that keeps a service, with the rules of `scheduler/src/service`.
//!
//! A client submits each definition as a task that no device runs. Each replica that may be needed has a script, which
//! only the devices submit.

use super::event::SimEvent;
use super::{AttemptStage, SimAttempt, SimWorld};
use crate::clock::{MS, SECOND, TrueMicros};
use crate::invariants;
use crate::scenes::{SOFTWARE, VOLUME};
use crate::workload::{AttemptPattern, ClientOp, ServiceRole};
use rc_scheduler::service::{
    BESIDE_CAPABILITY, DemandForecast, KeeperStep, LOAD_NOTE_PREFIX, LOAD_WINDOW_MS, MOVE_NOTE_PREFIX,
    MOVING_CAPABILITY, PORT_NOTE_PREFIX, READY_WORDS, ReplicaId, ReplicaLoad, ReplicaMove, ReplicaRange, ReplicaStage,
    ReplicaState, SCALING_CAPABILITY, SERVE_PERMISSION, SERVICES_CAPABILITY, StoredService, TRIAL_MS, keeper_steps,
    keeper_turn, lacking_devices, wanted_move,
};
use rc_scheduler::{Blocked, SchedulerView, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Pause between two looks; a node looks whenever something changes.
const PAUSE: TrueMicros = 100 * MS;
/// The time that the program of a replica needs to become ready.
pub(crate) const PROGRAM_START: TrueMicros = SECOND;
/// The time for which another device must be better before a replica moves.
pub(crate) const MOVE_AFTER: TrueMicros = 30 * SECOND;

/// The memory of the devices and of the invariants.
#[derive(Clone, Default, Debug)]
pub struct SimService {
    /// When a device carries out each step that it wants.
    due: BTreeMap<(usize, KeeperStep), TrueMicros>,
    /// The devices that have let a sleeping program start again.
    woken: BTreeSet<usize>,
    /// The faults and the users' changes so far, and the time of the last one.
    pub(crate) changes: (u64, TrueMicros),
    /// The last time at which enough replicas were ready.
    pub(crate) complete_at: Option<TrueMicros>,
    /// The load that each device has measured last, and when it measures again.
    loads: BTreeMap<usize, (ReplicaLoad, TrueMicros)>,
    /// For the beginning of each demand, the numbers of ready replicas since.
    pub(crate) counts: BTreeMap<TrueMicros, Vec<usize>>,
    forecasts: BTreeMap<usize, DemandForecast>,
    /// The move that each device has announced.
    moves: BTreeMap<usize, ReplicaMove>,
    /// Whether the fast device had a ready replica at the last look.
    pub(crate) was_on_fast_device: Option<bool>,
}

impl SimWorld {
    pub(crate) fn has_service(&self) -> bool {
        self.scripts.first().is_some_and(|script| script.in_service.is_some())
    }

    pub(crate) fn has_fixed_port(&self) -> bool {
        self.scripts.iter().any(|script| script.in_service == Some(ServiceRole::FixedPort))
    }

    /// Whether a device has yet to install the software of an update.
    pub(crate) fn lacks_software(&self, device: usize) -> bool {
        self.installed_at(device).is_some_and(|at| self.now < at)
    }

    fn installed_at(&self, device: usize) -> Option<TrueMicros> {
        self.scripts.iter().find_map(|script| match script.in_service? {
            ServiceRole::Installed(at) if script.device == device => Some(at),
            _ => None,
        })
    }

    /// The name of the replica that an attempt runs.
    pub(crate) fn replica_of(&self, run: &SimAttempt) -> Option<ReplicaId<'_>> {
        ReplicaId::of(&self.scripts[run.script].spec)
    }

    fn is_ready(&self, run: &SimAttempt) -> bool {
        let works = self.scripts[run.script].plot == AttemptPattern::Ok;
        works && run.stage == AttemptStage::Running && self.now >= run.started + PROGRAM_START
    }

    fn stage(&self, device: usize, run: &SimAttempt) -> ReplicaStage {
        match self.scripts[run.script].in_service {
            Some(ServiceRole::DyingReplica(after)) if self.now >= run.started + after => ReplicaStage::Died,
            Some(ServiceRole::SleepingReplica(from, until)) if self.now >= from => match self.now >= until {
                false => ReplicaStage::Asleep,
                true if self.service.woken.contains(&device) => ReplicaStage::Steady,
                true => ReplicaStage::Waking,
            },
            _ if self.is_ready(run) && self.now >= run.started + PROGRAM_START + TRIAL_MS * MS => ReplicaStage::Steady,
            _ => ReplicaStage::Trial,
        }
    }

    /// Whether an attempt is a replica whose program does not run, for lack of connections or of room.
    pub(crate) fn is_asleep(&self, device: usize, run: &SimAttempt) -> bool {
        matches!(self.stage(device, run), ReplicaStage::Asleep | ReplicaStage::Waking)
    }

    fn wake_replicas(&mut self, device: usize) {
        let Some(view) = self.devices[device].core.as_ref().map(rc_scheduler::Scheduler::view) else { return };
        let mut waking = self.devices[device].executor.runs.iter();
        if waking
            .any(|((task, _), run)| self.stage(device, run) == ReplicaStage::Waking && view.has_room_to_wake(*task))
        {
            self.service.woken.insert(device);
            invariants::replica_woke(self, device);
        }
    }

    /// The revisions of the replicas on a device that take connections.
    pub(crate) fn ready_revisions(&self, device: usize) -> impl Iterator<Item = u64> {
        let ready = self.devices[device].executor.runs.values().filter(|run| self.is_ready(run));
        ready.filter_map(|run| Some(self.replica_of(run)?.revision))
    }

    pub(crate) fn ready_count(&self) -> usize {
        (0..self.n()).flat_map(|device| self.ready_revisions(device)).count()
    }

    /// The beginning and the size of the current [demand](ServiceRole::Demand).
    pub(crate) fn demand(&self) -> Option<(TrueMicros, u64)> {
        self.scripts.iter().rev().find_map(|script| match script.in_service? {
            ServiceRole::Demand(since, percent) if since <= self.now => Some((since, percent)),
            _ => None,
        })
    }

    /// The current size, the rise and the noise of a [demand with a forecast](ServiceRole::ForecastDemand).
    pub(crate) fn forecast_demand(&self) -> Option<(u64, u64, u64)> {
        self.scripts.iter().find_map(|script| match script.in_service? {
            ServiceRole::ForecastDemand { percent, rise, noise } => {
                Some((percent + rise * self.now / (60 * SECOND), rise, noise))
            }
            _ => None,
        })
    }

    /// Whether the number of replicas follows the load.
    pub(crate) fn has_replica_range(&self) -> bool {
        self.demand().is_some() || self.forecast_demand().is_some()
    }

    /// The load that the replica on a device would measure now.
    fn measure_load(&mut self, device: usize) -> Option<ReplicaLoad> {
        let ready = self.ready_count().max(1);
        let Some((demand, _, noise)) = self.forecast_demand() else {
            return Some(ReplicaLoad::of_percent(self.demand()?.1 / ready as u64));
        };

        let percent = (demand / ready as u64 + self.dice.exec.between(0, noise)).min(100);
        let forecast = self.service.forecasts.entry(device).or_insert_with(|| DemandForecast::new(PROGRAM_START / MS));
        Some(forecast.measure(percent, ready))
    }

    /// The note with the load of the replica on a device. It lags by up to a window.
    fn load_note(&mut self, device: usize) -> Option<(String, String)> {
        if self.service.loads.get(&device).is_none_or(|(_, next)| self.now >= *next) {
            let load = self.measure_load(device)?;
            self.service.loads.insert(device, (load, self.now + LOAD_WINDOW_MS * MS));
        }
        let note = self.service.loads[&device].0.note()?;
        self.replica_note(device, LOAD_NOTE_PREFIX, note.to_owned())
    }

    fn replica_note(&self, device: usize, prefix: &str, text: String) -> Option<(String, String)> {
        let id = self.devices[device].executor.runs.values().find_map(|run| self.replica_of(run))?;
        Some((format!("{prefix}{id}"), text))
    }

    /// The device and the times of each period of [other work](ServiceRole::OtherWork).
    pub(crate) fn other_work(&self) -> impl Iterator<Item = (usize, Range<TrueMicros>)> {
        self.scripts.iter().filter_map(|script| match script.in_service? {
            ServiceRole::OtherWork(from, until) => Some((script.device, from..until)),
            _ => None,
        })
    }

    /// The times so far at which other work has begun or ended.
    pub(crate) fn changes_of_other_work(&self) -> impl Iterator<Item = TrueMicros> {
        self.other_work().flat_map(|(_, times)| [times.start, times.end]).filter(|at| *at <= self.now)
    }

    fn replicas_may_move(&self) -> bool {
        self.other_work().next().is_some()
    }

    /// The scripts of the definitions with their revisions and counts, the oldest first.
    pub(crate) fn definitions(&self) -> impl DoubleEndedIterator<Item = (usize, StoredService)> {
        self.tasks.iter().filter_map(|(script, task)| match self.scripts[*script].in_service? {
            ServiceRole::Definition { revision, replicas } => {
                let max = if self.has_replica_range() { self.n() } else { replicas };
                let replicas = ReplicaRange { max, ..replicas.into() };
                Some((*script, StoredService { task: *task, revision, replicas }))
            }
            _ => None,
        })
    }

    /// Brings the part of a device's capacity that is about services up to date. Returns whether it has changed.
    pub(crate) fn list_replicas(&mut self, device: usize) -> bool {
        if !(self.has_service() || self.has_catalog()) || self.passive[device] {
            return false;
        }
        let mut has = self.devices[device].capacity.clone();
        let note = |run| {
            let word = if self.is_ready(run) { READY_WORDS[0] } else { "starting" };
            Some((self.replica_of(run)?.to_string(), format!("{word} - {}", self.stage(device, run).word())))
        };
        has.notes = self.devices[device].executor.runs.values().filter_map(note).collect();
        if self.has_fixed_port() {
            has.notes
                .extend(Vec::from_iter(has.notes.keys().map(|id| (format!("{PORT_NOTE_PREFIX}{id}"), String::new()))));
        }
        has.notes.extend(self.load_note(device));
        if let Some(moving) = self.service.moves.get(&device) {
            has.notes.extend(self.replica_note(device, MOVE_NOTE_PREFIX, moving.to_string()));
        }
        if self.replicas_may_move() {
            let is_busy = self.other_work().any(|(on, times)| on == device && times.contains(&self.now));
            has.cpu_usage_ppm = Some(if is_busy { 950_000 } else { 50_000 });
            self.devices[device].load = has.cpu_usage_ppm;
        }
        has.permissions.extend(
            [
                SERVE_PERMISSION,
                SERVICES_CAPABILITY,
                BESIDE_CAPABILITY,
                SCALING_CAPABILITY,
                MOVING_CAPABILITY,
                "write_files",
            ]
            .map(str::to_owned),
        );
        if self.installed_at(device).is_some_and(|at| at <= self.now) {
            has.permissions.insert(SOFTWARE.to_owned());
        }
        let drains = |role| matches!(role, Some(ServiceRole::Drain(at)) if at <= self.now);
        if self.has_service() && self.scripts.iter().any(|script| script.device == device && drains(script.in_service))
        {
            has.blocked.insert(Blocked::Draining);
        }
        let is_home =
            |role| matches!(role, Some(ServiceRole::VolumeHome(from, until)) if (from..until).contains(&self.now));
        has.permissions.remove(VOLUME);
        if self.scripts.iter().any(|script| script.device == device && is_home(script.in_service)) {
            has.permissions.insert(VOLUME.to_owned());
        }
        std::mem::replace(&mut self.devices[device].capacity, has) != self.devices[device].capacity
    }

    /// A device looks at the service. After healing it is removed, so that everything can end.
    pub(crate) fn keep_service(&mut self, device: usize, life: u32) {
        self.queue.push(self.now + if self.healed { 2 * SECOND } else { PAUSE }, SimEvent::Clerk { device, life });
        if self.list_replicas(device) {
            self.tell_capacity(device);
        }
        self.wake_replicas(device);
        let Some(view) = self.devices[device].core.as_ref().map(rc_scheduler::Scheduler::view) else { return };
        let is_open = |task: &TaskId| view.record(*task).is_some_and(|record| !record.resolve().is_reportable());
        let open: Vec<_> = view.tasks().filter(is_open).collect();
        if self.healed {
            return open.into_iter().for_each(|task| self.client(ClientOp::Cancel(task, device)));
        }
        let shares = lacking_devices(view, open.iter().copied()).into_iter();
        let mut requests: Vec<_> =
            shares.filter_map(|(task, to)| Some(ClientOp::Share(task, device, self.names.index(to)?))).collect();
        let (steps, turn) = (self.keeper_steps(view, &open), keeper_turn(view));
        let mut starts = Vec::new();
        let is_moving = steps.iter().any(|step| matches!(step, KeeperStep::Move(..)));
        if !is_moving {
            self.service.moves.remove(&device);
        }
        for step in self.due_steps(device, steps, turn) {
            match step {
                KeeperStep::Cancel(task) | KeeperStep::CancelOrphan(task) | KeeperStep::Shrink(task, _) => {
                    requests.push(ClientOp::Cancel(task, device))
                }
                KeeperStep::Move(_, _, moving) => drop(self.service.moves.insert(device, moving)),
                // These definitions have no stamps.
                KeeperStep::Merge(_) => {}
                KeeperStep::Start(definition, number) | KeeperStep::Grow(definition, number) => {
                    starts.extend(self.script_of_replica(definition, number));
                }
            }
        }
        requests.into_iter().for_each(|request| self.client(request));
        starts.into_iter().for_each(|script| self.start_replica(device, script));
        self.note_service_changes();
        invariants::service_kept(self);
    }

    /// The steps that a device has wanted for long enough.
    pub(super) fn due_steps(&mut self, device: usize, mut steps: Vec<KeeperStep>, turn: usize) -> Vec<KeeperStep> {
        self.service.due.retain(|(by, step), _| *by != device || steps.contains(step));
        steps.retain(|step| {
            let due = self.service.due.entry((device, *step)).or_insert(self.now + step.wait_ms(turn) * MS);
            let is_due = *due <= self.now;
            if is_due {
                *due = self.now + SECOND;
            }
            is_due
        });
        steps
    }

    /// Submits a replica, or retries it if this device has it.
    pub(super) fn start_replica(&mut self, device: usize, script: usize) {
        let it = &self.devices[device];
        let is_here = |task: &TaskId| it.core.as_ref().is_some_and(|core| core.view().keeps(*task));
        match self.tasks.get(&script).copied().filter(is_here) {
            Some(task) => self.client(ClientOp::Reopen(task, device)),
            None => {
                self.oracle
                    .reopens
                    .extend(self.tasks.get(&script).filter(|task| self.oracle.purged.contains_key(task)));
                self.submit_alone(device, script);
            }
        }
    }

    fn keeper_steps(&self, view: SchedulerView<'_>, open: &[TaskId]) -> Vec<KeeperStep> {
        let is_current = |task| open.contains(&task) && view.record(task).is_some_and(|it| !it.resolve().cancel_asked);
        let versions: Vec<_> = self.definitions().map(|(_, it)| it).filter(|it| is_current(it.task)).collect();
        let replicas: Vec<_> = open.iter().filter_map(|task| ReplicaState::of(view, *task)).collect();
        if !view.is_synced() {
            return Vec::new();
        }

        let mut steps = keeper_steps(view, &versions, &replicas);
        if self.replicas_may_move() {
            for replica in &replicas {
                let wanted = wanted_move(view, replica, &replicas, 0);
                steps.extend(wanted.map(|wanted| KeeperStep::Move(replica.task, MOVE_AFTER / MS, wanted)));
            }
        }
        steps
    }

    fn script_of_replica(&self, definition: TaskId, number: u32) -> Option<usize> {
        let revision = self.definitions().find(|(_, it)| it.task == definition)?.1.revision;
        let is_it = |id: ReplicaId<'_>| (id.revision, id.number) == (revision, number);
        self.scripts.iter().position(|script| ReplicaId::of(&script.spec).is_some_and(is_it))
    }

    /// Whether a user has removed a definition.
    pub(crate) fn is_removed(&self, script: usize) -> bool {
        self.scripts[script].cancel_after.is_some_and(|after| self.scripts[script].at + after <= self.now)
    }

    fn note_service_changes(&mut self) {
        let drained = self.devices.iter().filter(|it| it.capacity.blocked.contains(&Blocked::Draining)).count();
        let edits: usize = self.definitions().map(|(script, _)| 1 + usize::from(self.is_removed(script))).sum();
        let changes = self.faults + (drained + edits + self.changes_of_other_work().count()) as u64;
        if changes != self.service.changes.0 {
            self.service.changes = (changes, self.now);
        }
    }
}
