//! A device keeps no lease that could start only after a replica has ended, because all other leases would wait, too.
//! No task waits for a device on which only sleeping replicas run. They wake when they have room again.

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::workload::ServiceRole;
use crate::world::SimWorld;
use rc_scheduler::service::is_replica;

/// Enough for a task to be placed and started.
const START_TIME_MAX: TrueMicros = 5 * SECOND;

/// Checks all devices, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    for (device, it) in world.devices.iter().enumerate().filter(|_| world.plan.class.is_calm() && world.has_service()) {
        let Some(view) = it.core.as_ref().map(|core| core.view()) else { continue };
        let running = view.running().count() as u32;
        let is_stuck = view.own().queued_tasks > 0 && (1..it.capacity.max_concurrent_tasks).contains(&running);
        if is_stuck && view.running().all(|(task, _)| view.spec(task).is_some_and(is_replica)) {
            return Err(format!("a lease waits on d{device}, which has a free slot and runs only replicas"));
        }

        let runs = || it.executor.runs.values();
        if running > 0 && runs().all(|run| world.is_asleep(device, run)) {
            let is_open = |task| view.record(task).is_some_and(|record| record.resolve().lease.is_none());
            let is_late = |script: usize| world.now > world.scripts[script].at + START_TIME_MAX;
            let mut tasks = world.tasks.iter().filter(|(script, _)| world.scripts[**script].in_service.is_none());
            if tasks.any(|(script, task)| is_late(*script) && is_open(*task)) {
                return Err(format!("a task waits for d{device}, whose replicas hold no room"));
            }

            let is_needed =
                |role| matches!(role, Some(ServiceRole::SleepingReplica(_, until)) if world.now > until + 60 * SECOND);
            if runs().any(|run| is_needed(world.scripts[run.script].in_service)) {
                return Err(format!("a replica does not wake on d{device}, which runs nothing else"));
            }
        }
    }
    Ok(())
}
