//! Without faults, devices that watch their CPU hand back at most one lease for every four commands of a job. A lease
//! that waits for a core does not count as stalled, and so is not recalled (rule 28e).

use crate::class::FaultClass;
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{CPU_WATCH_NOTE, Fact, LeaseEnd, TaskId};

/// Checks after everything has settled. The scenes in which commands with files wait for CPU have fast links.
pub fn check(world: &SimWorld) -> CheckResult {
    let all_watch_cpu = world.devices.iter().all(|device| device.capacity.notes.contains_key(CPU_WATCH_NOTE));
    let has_files = world.scripts.iter().any(|script| script.data_on.is_some());
    if world.plan.class != FaultClass::None || !all_watch_cpu || !has_files {
        return Ok(());
    }

    let commands = world.oracle.accepted.len();
    let handed_back: usize = world.oracle.accepted.keys().map(|task| releases_of(world, *task)).sum();
    if 4 * handed_back > commands {
        return Err(format!("{handed_back} leases of {commands} commands were handed back"));
    }
    Ok(())
}

/// How often a task was handed back, according to the disk of its coordinator.
fn releases_of(world: &SimWorld, task: TaskId) -> usize {
    let is_release = |fact: &&Fact| matches!(fact, Fact::Closed(end) if matches!(end.close, LeaseEnd::Released(_)));
    world.devices[0].disk.facts(task).filter(is_release).count()
}
