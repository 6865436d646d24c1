//! A reply that names disks, or their number, is true at that moment.

use crate::invariants::CheckResult;
use crate::oracle::{DeviceSet, ObservedEnd};
use crate::world::SimWorld;
use rc_scheduler::{Fact, TaskId};

/// Checks the reply to a submit.
pub fn accepted(world: &SimWorld, device: usize, script: usize, task: TaskId, disks: DeviceSet) -> CheckResult {
    if disks.0 & (1 << device) == 0 {
        return Err(format!("d{device} accepts {} but does not name itself", world.names.t(task)));
    }
    for i in (0..world.n()).filter(|i| disks.0 & (1 << i) != 0) {
        let disk = &world.devices[i].disk;
        if !disk.destroyed && !disk.facts(task).any(|fact| matches!(fact, Fact::Submitted(_))) {
            return Err(format!(
                "d{device} reports {} on the disk of d{i}, which does not have it",
                world.names.t(task)
            ));
        }
    }
    let keyed = world.scripts[script].spec.idempotency_key.is_some();
    match world.tasks.get(&script) {
        Some(known) if keyed && *known != task => {
            Err(format!("the same key and specification gave {known} and {task}"))
        }
        _ => Ok(()),
    }
}

/// Checks a reported end.
pub fn told(world: &SimWorld, task: TaskId, told: &ObservedEnd) -> CheckResult {
    let gone = world.devices.iter().filter(|d| d.disk.destroyed).count() as u32;
    // A device that purged it had it.
    let purged = world.oracle.purged.get(&task).map_or(0, |purged| purged.0 & !told.holders.0).count_ones();
    // A device that knows of a retry had the decision, too.
    let later = |fact: &Fact| matches!(fact, Fact::Reopened(f) if f.round > told.settled.round);
    let later = DeviceSet::of(world.n(), |i| world.devices[i].disk.facts(task).any(later)).0 & !told.holders.0;
    if told.claimed > told.holders.len() + gone + purged + later.count_ones() || told.claimed == 0 {
        return Err(format!(
            "d{} reports {} {} on {} disks, but it is on {:b}",
            told.device,
            world.names.t(task),
            told.status,
            told.claimed,
            told.holders.0
        ));
    }
    // Devices that join later find decisions made while there was only one device.
    let first = !world.oracle.told.keys().any(|(known, _)| *known == task);
    let lonely = first && told.claimed < 2 && world.plan.class.is_calm() && world.n() > 1;
    let near = world.devices[told.device]
        .core
        .as_ref()
        .is_some_and(|core| core.view().peers().any(|peer| peer.liveness == rc_scheduler::Liveness::Online));
    if lonely && near && world.devices.iter().all(|d| d.joined) {
        return Err(format!("{} is reported on one disk although no device is away", world.names.t(task)));
    }
    Ok(())
}
