//! After all faults have ended, every accepted task ends, and so does one whose client never got an answer, if it
//! exists: all devices with a record agree, and every device reports the end.

use super::a_task_fails_when_its_devices_have_left::is_stranded;
use crate::invariants::CheckResult;
use crate::oracle::{ClientGuarantee, DeviceSet};
use crate::world::SimWorld;
use rc_membership::CertifiedRights;
use rc_scheduler::{DeviceId, FactRecord, Incarnation, Status, TaskId, Term};
use std::collections::{BTreeMap, BTreeSet};

/// The tasks that are not settled on all devices concerned, each with a reason.
#[must_use]
pub fn open(world: &SimWorld) -> Vec<String> {
    // A submit still delayed by a slow disk becomes a task that must end, too.
    let mut open: Vec<String> = world
        .pending
        .iter()
        .map(|(id, pending)| format!("command {id} at d{} has no answer", pending.device))
        .collect();
    let mut hopes = CanEndCache::default();
    for task in submitted(world) {
        let acked = world.oracle.known(task) != ClientGuarantee::Unknown;
        let disks = world.oracle.accepted.get(&task).map_or_else(|| holders(world, task), |accepted| accepted.disks);
        if !hopes.can_end(world, task, disks) {
            continue;
        }
        let name = world.names.t(task);
        let mut ends: BTreeSet<Status> = BTreeSet::new();
        let mut decisions = BTreeSet::new();
        let mut replicas = 0;
        for (index, device) in world.devices.iter().enumerate() {
            let Some(core) = device.core.as_ref().filter(|_| !world.forgetful[index]) else { continue };
            let view = core.view();
            let Some(status) = view.status(task) else { continue };
            replicas += 1;
            if let Some(record) = view.record(task).filter(|_| !status.is_terminal()) {
                let state = record.resolve();
                let lease =
                    state.lease.map(|l| format!("{} to {} by {}", l.epoch, world.names.d(l.to), world.names.d(l.by)));
                open.push(format!(
                    "{name} is {status} on d{index} (lease {lease:?}, closed {}, settled {}, committed {}, cancel {})",
                    state.closed.is_some(),
                    state.settled.is_some(),
                    state.committed.is_some(),
                    state.cancel_asked
                ));
            }
            ends.insert(status);
            // Disks are read only when nothing else is open.
            if open.is_empty() {
                decisions.extend(decision(world, index, task));
            }
        }
        if ends.len() > 1 {
            open.push(format!("{name} is {ends:?}"));
        } else if decisions.len() > 1 {
            open.push(format!("{name} ended by {decisions:?}"));
        }
        if replicas == 0 && acked && !world.oracle.purged.contains_key(&task) {
            open.push(format!("no device has {name}"));
        }
    }
    open
}

/// The decision, by term and incarnation, by which a task ended according to a device's disk.
fn decision(world: &SimWorld, device: usize, task: TaskId) -> Option<(Term, DeviceId, Incarnation)> {
    let facts = world.devices[device].disk.records.get(&task)?;
    let record = FactRecord::from_facts(facts.values().cloned());
    record.resolve().settled.map(|settled| (settled.term, settled.by, settled.by_inc))
}

/// The tasks submitted: those accepted, and those that exist without an answer to the client.
fn submitted(world: &SimWorld) -> BTreeSet<TaskId> {
    let there = world
        .devices
        .iter()
        .filter_map(|device| device.core.as_ref())
        .flat_map(|core| core.view().tasks().collect::<Vec<_>>());
    let counts = |task: &TaskId| !world.certified.void.contains(task);
    world.oracle.accepted.keys().copied().chain(there).filter(counts).collect()
}

/// The devices that know a task.
fn holders(world: &SimWorld, task: TaskId) -> DeviceSet {
    DeviceSet::of(world.n(), |i| world.devices[i].core.as_ref().is_some_and(|core| core.view().status(task).is_some()))
}

/// Caches which tasks can end.
#[derive(Default)]
struct CanEndCache(BTreeMap<TaskId, bool>);

impl CanEndCache {
    /// Whether a task can still end: a remaining device fits it or all that it names have left, a remaining disk has it,
    /// and its dependencies can end.
    fn can_end(&mut self, world: &SimWorld, task: TaskId, disks: DeviceSet) -> bool {
        if let Some(known) = self.0.get(&task) {
            return *known;
        }
        let Some(script) = world.names.script(task).map(|index| &world.scripts[index]) else {
            return true;
        };
        let left = |id: DeviceId| world.names.index(id).is_some_and(|i| !world.is_gone(i));
        let needs = &script.spec.requirements;
        let fits = world.devices.iter().enumerate().any(|(index, d)| {
            left(d.id)
                && world.has_right(index, index, CertifiedRights::RUN)
                && !needs.exclude_devices.contains(&d.id)
                && (needs.only_devices.is_empty() || needs.only_devices.contains(&d.id))
        });
        let stored = (0..world.n()).any(|i| disks.0 & (1 << i) != 0 && !world.is_gone(i));
        let accepted = |dep: &TaskId| world.oracle.accepted.get(dep);
        let can = (fits || is_stranded(world, needs))
            && stored
            && script.spec.after.iter().all(|dep| accepted(dep).is_some_and(|a| self.can_end(world, *dep, a.disks)));
        self.0.insert(task, can);
        can
    }
}

/// Checks the tasks after the time to settle.
pub fn check(world: &SimWorld) -> CheckResult {
    let open = open(world);
    if open.is_empty() {
        return Ok(());
    }
    let some: Vec<_> = open.iter().take(6).cloned().collect();
    Err(format!("{} after healing: {}", open.len(), some.join("; ")))
}

/// Checks what clients then read at every device.
pub fn answers(world: &SimWorld) -> CheckResult {
    let mut hopes = CanEndCache::default();
    for (task, accepted) in &world.oracle.accepted {
        if !hopes.can_end(world, *task, accepted.disks) {
            continue;
        }
        if world.oracle.purged.contains_key(task) {
            continue;
        }
        let mut answers: BTreeSet<Status> = BTreeSet::new();
        for device in (0..world.n()).filter(|i| world.devices[*i].core.is_some() && !world.forgetful[*i]) {
            match world.reads.get(&(*task, device)) {
                Some(status) => answers.insert(*status),
                None => return Err(format!("d{device} does not find {}", world.names.t(*task))),
            };
        }
        if answers.len() > 1 || answers.iter().any(|status| !status.is_terminal()) {
            return Err(format!("{} reads as {answers:?}", world.names.t(*task)));
        }
    }
    Ok(())
}
