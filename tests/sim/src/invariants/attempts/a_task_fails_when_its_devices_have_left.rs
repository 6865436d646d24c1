//! A task that names only devices which have left the cluster ends, and no task fails for this reason while a device
//! that may run it still belongs to the cluster, even if that device is offline.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_membership::CertifiedRights;
use rc_scheduler::{DeviceId, Requirements, SettledFact, TaskId, TaskVerdict};

/// Whether the task names only devices that are gone, and all devices that run know them as former members.
#[must_use]
pub fn is_stranded(world: &SimWorld, needs: &Requirements) -> bool {
    let has_left = |id: &DeviceId| {
        let mut views = world.devices.iter().filter_map(|device| Some(device.core.as_ref()?.view()));
        world.names.index(*id).is_some_and(|device| world.is_gone(device))
            && views.all(|view| view.members().get(*id).is_some() && view.members().has_left(*id))
    };
    !needs.only_devices.is_empty() && needs.only_devices.iter().all(has_left)
}

/// Checks a settlement.
pub fn check(world: &SimWorld, device: usize, task: TaskId, settled: &SettledFact) -> CheckResult {
    let TaskVerdict::Failed { message, .. } = &settled.verdict else { return Ok(()) };
    let is_first =
        world.oracle.settlements[&task].iter().filter(|(other, _)| other.verdict == settled.verdict).count() == 1;
    let script = world.names.script(task).filter(|_| is_first && message.contains("left the cluster"));
    let Some(needs) = script.map(|script| &world.scripts[script].spec.requirements) else { return Ok(()) };
    let may_run = |other: &usize| {
        let id = world.devices[*other].id;
        (world.plan.class.is_certified() || !world.left[*other])
            && world.has_right(device, *other, CertifiedRights::RUN)
            && world.devices[device].core.as_ref().is_some_and(|core| core.view().members().get(id).is_some())
            && !needs.exclude_devices.contains(&id)
            && (needs.only_devices.is_empty() || needs.only_devices.contains(&id))
    };
    match (0..world.n()).find(may_run) {
        Some(other) => Err(format!("d{device} fails {}, which d{other} may run: {message}", world.names.t(task))),
        None => Ok(()),
    }
}

/// Checks the tasks after the time to settle.
pub fn ended(world: &SimWorld) -> CheckResult {
    let is_open = |task: TaskId| {
        let mut statuses = world.devices.iter().filter_map(|device| device.core.as_ref()?.view().status(task));
        !world.certified.void.contains(&task) && statuses.any(|status| !status.is_terminal())
    };
    let waits = world.oracle.accepted.iter().find(|(task, accepted)| {
        let spec = &world.scripts[accepted.script].spec;
        spec.after.is_empty() && is_stranded(world, &spec.requirements) && is_open(**task)
    });
    waits.map_or(Ok(()), |(task, _)| Err(format!("{} waits for devices that have left", world.names.t(*task))))
}
