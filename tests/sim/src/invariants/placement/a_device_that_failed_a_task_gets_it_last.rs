//! A task is not leased to a device that failed it or crashed with it while its coordinator knows another available
//! device that fits, however busy.

use crate::invariants::CheckResult;
use crate::workload::TaskScript;
use crate::world::SimWorld;
use rc_scheduler::{
    ClosedFact, DeviceId, DeviceRecord, Epoch, Fact, FactRecord, Incarnation, LeaseEnd, Liveness, ReleaseReason,
    SchedulerView, TaskId,
};

/// Number of leases that a record keeps (rule 9).
const LEASES_KEPT: usize = 8;

/// Checks a new lease.
pub fn check(world: &SimWorld, granter: usize, task: TaskId, epoch: Epoch) -> CheckResult {
    let Some(view) = world.devices[granter].core.as_ref().map(|core| core.view()) else { return Ok(()) };
    let (Some(record), Some(script)) = (view.record(task), world.names.script(task)) else { return Ok(()) };
    // The size of a device counts more (rule 24g).
    if world.scripts[script].hunger_bytes.is_some() {
        return Ok(());
    }
    // A full record has forgotten earlier holders.
    if record.facts().filter(|fact| matches!(fact, Fact::Leased(_))).count() >= LEASES_KEPT {
        return Ok(());
    }
    let leased = record.facts().find_map(|fact| match fact {
        Fact::Leased(lease) if lease.epoch == epoch => Some((lease.to, lease.to_inc)),
        _ => None,
    });
    let Some((to, _)) = leased.filter(|(to, life)| is_to_blame(record, *to, *life)) else { return Ok(()) };
    let others =
        takers(view).into_iter().filter(|(device, life)| *device != to && !is_to_blame(record, *device, *life));
    // Without a sandbox, the command might have its effects again (rule 24c).
    let is_safe = |device: &DeviceId| {
        let has_sandbox = world.devices.iter().any(|it| it.id == *device && !it.capacity.enforces.is_empty());
        has_sandbox || world.scripts[script].blames.is_none()
    };
    match others.map(|(device, _)| device).filter(is_safe).find(|device| fits(&world.scripts[script], record, *device))
    {
        Some(other) => {
            let [to, other] = [to, other].map(|device| world.names.d(device));
            let name = world.names.t(task);
            Err(format!(
                "d{granter} leases {name} to {to}, where it failed or which died with it, although {other} accepts work"
            ))
        }
        None => Ok(()),
    }
}

/// Whether the device failed the task, or held it in an earlier incarnation and never reported its end.
fn is_to_blame(record: &FactRecord, device: DeviceId, life: Incarnation) -> bool {
    record.facts().any(|fact| match fact {
        Fact::Closed(ClosedFact { by, close: LeaseEnd::Finished(end), .. }) => {
            *by == device && !end.is_ok() && !end.waits_for_data()
        }
        Fact::Leased(lease) if lease.to == device && lease.to_inc.boots < life.boots => {
            let end = record.facts().find_map(|fact| match fact {
                Fact::Closed(end) if end.epoch == lease.epoch && (end.by, end.by_inc) == (device, lease.to_inc) => {
                    Some(&end.close)
                }
                _ => None,
            });
            end.is_none_or(|end| *end == LeaseEnd::Released(ReleaseReason::Died))
        }
        _ => false,
    })
}

/// The devices that accept work according to one of them, with their incarnations. One with a replica takes no other.
fn takers(view: SchedulerView<'_>) -> Vec<(DeviceId, Incarnation)> {
    let peers = view.peers().filter(|peer| peer.liveness == Liveness::Online);
    let peers = peers.filter_map(|peer| Some((peer.device, peer.incarnation?, peer.record?)));
    let all = peers.chain([(view.me(), view.incarnation(), view.own())]);
    let takes = |device, told: &DeviceRecord| {
        let has_replica = rc_scheduler::service::listed_replicas(&told.capacity).next().is_some();
        told.capacity.blocked.is_empty() && view.members().may_run(device) && !has_replica
    };
    all.filter(|(device, _, told)| takes(*device, told)).map(|(device, life, _)| (device, life)).collect()
}

/// Whether it fits there and was not refused there.
fn fits(script: &TaskScript, record: &FactRecord, device: DeviceId) -> bool {
    let needs = &script.spec.requirements;
    let is_refusal = |fact: &Fact| match fact {
        Fact::Closed(end) => end.by == device && matches!(end.close, LeaseEnd::Released(ReleaseReason::Refused { .. })),
        _ => false,
    };
    (needs.only_devices.is_empty() || needs.only_devices.contains(&device))
        && !needs.exclude_devices.contains(&device)
        && !record.facts().any(is_refusal)
}
