//! Tells the [provisioner](crate::software) which tasks wait for software, and puts its words into this device's
//! record.

use super::PLATFORM_NOTE;
use super::SoftwareSignals;
use super::planner::{FittingDevice, SoftwareDemand};
use crate::handle::NodeHandle;
use rc_node_base::text::mentions;
use rc_node_driver::hooks::TaskObserver;
use rc_node_driver::report::record_of;
use rc_node_model::command::software_notes::{SoftwareNote, software_of, software_permission};
use rc_node_model::reports::DriverError;
use rc_scheduler::reservation::Reservation;
use rc_scheduler::service::{ReplicaId, could_run, is_replica, keeper_turn, listed_replicas};
use rc_scheduler::volume::without_volume;
use rc_scheduler::{
    Blocked, Capacity, DeviceId, ExplanationRow, Fact, Liveness, SchedulerView, Status, TaskId, TaskSpec,
    UnmetRequirement,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Most groups of tasks with different software or requirements that one look considers.
const DEMANDS_MAX: usize = 128;

/// Wakes the provisioner when a task may need software.
pub(crate) struct SoftwareObserver(pub(crate) Arc<SoftwareSignals>);

impl TaskObserver for SoftwareObserver {
    fn fact_stored(&mut self, _: TaskId, fact: &Fact, _: SchedulerView<'_>) {
        let may_need_software = match fact {
            Fact::Submitted(submitted) => mentions(&submitted.spec, Capacity::SOFTWARE_PREFIX.as_bytes()),
            fact => matches!(fact, Fact::Reopened(_)),
        };
        if may_need_software {
            self.0.task_arrived();
        }
    }
}

impl NodeHandle {
    /// The tasks that wait for software, and the time that it took to find them; `None` if no open task names any,
    /// but for replicas whose devices all have it.
    pub(crate) async fn software_demands(&self) -> Result<Option<(Vec<SoftwareDemand>, Duration)>, DriverError> {
        self.query(|driver| {
            let view = driver.core.view();
            let begun = Instant::now();
            let demands = view.tasks_with_software().next().map(|_| demands(view))?;
            let is_met = demands.iter().all(|demand| demand.devices.iter().all(|device| device.is_ready));
            let has_tasks = view.tasks_with_software().any(|task| !view.spec(task).is_some_and(is_replica));
            (has_tasks || !is_met).then(|| (demands, begun.elapsed()))
        })
        .await
    }

    /// The ids of the locks of open tasks on this device, each with whether one of them was submitted here.
    pub(crate) async fn software_in_use(&self) -> Result<BTreeMap<String, bool>, DriverError> {
        self.query(|driver| {
            let view = driver.core.view();
            let mut in_use = BTreeMap::<String, bool>::new();
            for task in view.tasks_with_software() {
                let Some(id) = view.spec(task).and_then(software_of) else { continue };
                let submitted = view.record(task).and_then(|record| record.resolve().submitted);
                *in_use.entry(id.to_owned()).or_default() |= submitted.is_some_and(|fact| fact.by == view.me());
            }
            in_use
        })
        .await
    }

    /// The notes of these devices about the software of a task; `None` unless each has one.
    pub(crate) async fn software_notes(
        &self,
        task: TaskId,
        devices: Vec<DeviceId>,
    ) -> Option<Vec<(DeviceId, SoftwareNote)>> {
        let notes = self.query(move |driver| {
            let view = driver.core.view();
            let permission = software_permission(software_of(view.spec(task)?)?);
            let note_of = |device| SoftwareNote::decode(capacity_of(view, device)?.notes.get(&permission)?);
            devices.into_iter().map(|device| Some((device, note_of(device)?))).collect()
        });
        notes.await.ok()?
    }

    /// Changes the words about software in this device's record.
    #[cfg(unix)]
    pub(crate) async fn offer_software(&self, offer: super::SoftwareOffer) -> Result<(), DriverError> {
        let signals = Arc::clone(self.software().signals());
        self.query(move |driver| {
            if signals.set_offer(offer) {
                driver.update_capacity(driver.capacity.current().clone());
            }
        })
        .await
    }
}

fn capacity_of(view: SchedulerView<'_>, device: DeviceId) -> Option<&Capacity> {
    record_of(view, device).map(|record| &record.capacity)
}

/// Open tasks with the same software and the same requirements.
struct TaskGroup<'a> {
    spec: &'a TaskSpec,
    demand: SoftwareDemand,
    /// The number of those that no online device has.
    waiting: usize,
}

/// The waiting tasks that this device looks after: its own, and those whose acceptor is offline or a guest.
fn demands(view: SchedulerView<'_>) -> Vec<SoftwareDemand> {
    if !view.members().may_serve(view.me()) {
        return Vec::new();
    }
    let others = view.peers().filter(|peer| peer.liveness == Liveness::Online).map(|peer| peer.device);
    let online: BTreeSet<_> = others.chain([view.me()]).collect();
    let mut groups: Vec<TaskGroup<'_>> = Vec::new();
    for task in view.tasks_with_software() {
        let (Some(spec), Some(record)) = (view.spec(task), view.record(task)) else { continue };
        let state = record.resolve();
        let (Some(id), Some(submitted)) = (software_of(spec), state.submitted) else { continue };
        let is_own = submitted.by == view.me();
        let waits = match state.status() {
            Status::Pending | Status::Queued | Status::Retrying => true,
            Status::Assigned => state.lease.is_some_and(|lease| !online.contains(&lease.to)),
            _ => false,
        };

        let is_looked_after = online.contains(&submitted.by) && view.members().may_serve(submitted.by);
        let is_mine = if is_replica(spec) { keeper_turn(view) == 0 } else { waits && (is_own || !is_looked_after) };
        if !is_mine {
            continue;
        }

        let is_alike = |TaskGroup { spec: other, .. }: &TaskGroup<'_>| {
            (&other.required_permissions, &other.requirements) == (&spec.required_permissions, &spec.requirements)
        };
        let at = groups.iter().position(is_alike).unwrap_or(groups.len());
        if at == groups.len() && at < DEMANDS_MAX {
            let demand = SoftwareDemand { id: id.to_owned(), ..SoftwareDemand::default() };
            groups.push(TaskGroup { spec, demand, waiting: 0 });
        }

        let Some(TaskGroup { demand, waiting, .. }) = groups.get_mut(at) else { continue };
        *waiting += usize::from(waits);
        let may_start = spec.after.is_empty() || record.facts().any(|fact| matches!(fact, Fact::DepDone(_)));
        demand.tasks += usize::from(may_start);
        if is_own || online.contains(&submitted.by) {
            demand.newest = demand.newest.max(submitted.wall_ms.saturating_add(state.round.into()));
        }
    }

    let mut demands = Vec::new();
    for group in groups {
        if is_replica(group.spec) {
            demands.extend(of_service(view, group));
        } else {
            let devices = fitting(view, group.spec, &group.demand.id);
            demands.push(SoftwareDemand { devices, ..group.demand });
        }
    }
    demands
}

/// Waiting replicas need the software where they can start now. One more device is ready to take over, and all others
/// stand by, including each that may get the service's volume.
fn of_service(view: SchedulerView<'_>, TaskGroup { spec, demand, waiting }: TaskGroup<'_>) -> Vec<SoftwareDemand> {
    let devices = |spec: &TaskSpec| {
        let all = fitting(view, spec, &demand.id).into_iter();
        all.map(|device| FittingDevice { free_slots: 1, ..device }).collect()
    };

    let mut demands = Vec::new();
    if waiting > 0 {
        demands.push(SoftwareDemand { tasks: waiting, devices: devices(spec), ..demand.clone() });
    }
    let devices = devices(&without_volume(spec));
    demands.push(SoftwareDemand { tasks: demand.tasks + 1, devices, all_stand_by: true, ..demand });
    demands
}

/// Whether a device runs an earlier revision of a replica's service, and may run the replica in its place. The earlier
/// revision frees its port, memory and cores only after the installation (rule 33f).
fn awaits_update(view: SchedulerView<'_>, spec: &TaskSpec, row: &ExplanationRow) -> bool {
    let (Some(new), Some(record)) = (ReplicaId::of(spec), record_of(view, row.device)) else { return false };
    let is_working = record.capacity.blocked.iter().all(|by| *by == Blocked::Busy);
    let has_earlier =
        listed_replicas(&record.capacity).any(|(old, _)| old.service == new.service && old.revision < new.revision);

    has_earlier && is_working && could_run(spec, record) && !row.unmet.contains(&UnmetRequirement::Unreachable)
}

/// The devices that could run a task if they had its software, the best first.
fn fitting(view: SchedulerView<'_>, spec: &TaskSpec, id: &str) -> Vec<FittingDevice> {
    let permission = &software_permission(id);
    let mut without = spec.clone();
    without.required_permissions.remove(permission);
    let needs_all = spec.requirements.exclusive || spec.requirements.requires_gpu;
    let fits = |row: ExplanationRow| {
        let is_busy = |unmet: &UnmetRequirement| matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Busy, .. });
        let has = capacity_of(view, row.device).filter(|has| has.notes.contains_key(PLATFORM_NOTE))?;
        let slots = if needs_all { 1 } else { Reservation::of(spec).slots_on(has) };
        let should_install = row.unmet.iter().all(is_busy) || awaits_update(view, &without, &row);
        should_install.then(|| FittingDevice {
            id: row.device,
            free_slots: if row.unmet.is_empty() { slots.saturating_sub(row.active_tasks) as usize } else { 0 },
            is_ready: has.permissions.contains(permission),
            note: has.notes.get(permission).and_then(|note| SoftwareNote::decode(note)),
        })
    };
    view.plan(&without).rows.into_iter().filter_map(fits).collect()
}
