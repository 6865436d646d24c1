//! A task with large data does not start on a device that lacks the data while an idle device that may run it has it:
//! the one that accepted the task, or one that ran a task with the same data. The same holds for a warm
//! process, which the device that accepted the task does not have, and for a device that the task prefers.

use crate::invariants::CheckResult;
use crate::oracle::ObservedStart;
use crate::workload::{large_blob, warm_process};
use crate::world::SimWorld;
use rc_scheduler::{PreferredDevices, StartAttempt, TaskId};

/// Checks a start. Only scenes without faults have such tasks; one device accepts them, one at a time.
pub fn check(world: &SimWorld, start: &StartAttempt, started: ObservedStart) -> CheckResult {
    let is_warm = warm_process(&start.spec, &start.payload).is_some();
    let reads = |script: &usize| match (&start.spec.blobs[..], &world.scripts[*script]) {
        ([blob], script) => script.large_blob.map(large_blob) == Some(*blob),
        (_, script) => script.warm,
    };
    if !is_warm && start.spec.blobs.len() != 1 {
        return Ok(());
    }
    let Some(script) = (0..world.scripts.len()).find(reads) else { return Ok(()) };
    let is_earlier = |task: &TaskId| {
        *task != start.task && world.oracle.accepted.get(task).is_some_and(|accepted| reads(&accepted.script))
    };
    let ran = world.oracle.starts.iter().filter(|(task, _)| is_earlier(task)).flat_map(|(_, starts)| starts);
    let preferred = world
        .devices
        .iter()
        .position(|it| Some(PreferredDevices::Device(it.id).key()) == world.scripts[script].prefers);
    let have: Vec<_> = ran
        .map(|start| start.device)
        .chain((!is_warm).then_some(world.scripts[script].device))
        .chain(preferred)
        .collect();
    let needs = &start.spec.requirements;
    let could = |device: &&usize| {
        let it = &world.devices[**device];
        it.executor.runs.is_empty() && needs.only_devices.is_empty() && !needs.exclude_devices.contains(&it.id)
    };
    match have.iter().find(could) {
        Some(idle) if !have.contains(&started.device) => {
            Err(format!("d{} starts {}, whose data the idle d{idle} has", started.device, world.names.t(start.task)))
        }
        _ => Ok(()),
    }
}
