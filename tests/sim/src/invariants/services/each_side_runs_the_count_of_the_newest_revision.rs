//! Some time after the last fault or change, each group of devices that reach each other runs exactly as many replicas
//! as its newest working definition asks for, or as it has devices, and none of another revision.

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::workload::{AttemptPattern, ServiceRole};
use crate::world::SimWorld;
use rc_scheduler::service::ReplicaId;

/// Enough for the last in line to act, and for an update of all replicas.
pub const SETTLES_WITHIN: TrueMicros = 60 * SECOND;

/// Checks whenever a device has looked at the service.
pub fn check(world: &SimWorld) -> CheckResult {
    if world.now < world.service.changes.1 + SETTLES_WITHIN || world.has_replica_range() {
        return Ok(());
    }
    let awake = || (0..world.n()).filter(|device| world.devices[*device].is_awake() && !world.passive[*device]);
    let works = |revision| {
        let mut scripts =
            world.scripts.iter().filter(|it| ReplicaId::of(&it.spec).is_some_and(|id| id.revision == revision));
        scripts.all(|script| {
            script.plot == AttemptPattern::Ok && !matches!(script.in_service, Some(ServiceRole::DyingReplica(_)))
        })
    };
    for first in awake() {
        let side: Vec<_> = awake().filter(|other| *other == first || world.net.is_open(first, *other)).collect();
        // Every device has a definition that was added while it could be reached.
        let is_known = |script: usize, task| {
            let has = |device: &usize| world.devices[*device].disk.facts(task).next().is_some();
            script == 0 || side.iter().any(has)
        };
        let newest = world.definitions().rfind(|(script, it)| works(it.revision) && is_known(*script, it.task));
        let revision = newest.map(|(_, it)| it.revision);
        let unable =
            world.scripts.iter().find(|it| ReplicaId::of(&it.spec).is_some_and(|id| Some(id.revision) == revision));
        let unable = unable.and_then(|script| script.fails_on);
        let is_able = |device: &&usize| world.devices[**device].capacity.blocked.is_empty() && unable != Some(**device);
        let able = side.iter().filter(is_able).count();
        let newest = newest.filter(|(script, _)| !world.is_removed(*script));
        let wanted = newest.map_or_else(Vec::new, |(_, it)| vec![it.revision; it.replicas.min.min(able)]);
        let mut ready: Vec<_> = side.iter().flat_map(|device| world.ready_revisions(*device)).collect();
        // An old replica stays in place of one that cannot run.
        ready.retain(|ready| unable.is_none() || Some(*ready) == revision);
        let on_blocked = |device: &usize| {
            !world.devices[*device].capacity.blocked.is_empty() && world.ready_revisions(*device).next().is_some()
        };
        if ready != wanted || side.iter().any(on_blocked) {
            return Err(format!(
                "the devices {side:?} run the revisions {ready:?}, not {wanted:?} on those that take work"
            ));
        }
    }
    Ok(())
}
