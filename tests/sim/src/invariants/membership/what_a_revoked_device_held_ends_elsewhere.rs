//! A task that was leased to a revoked device gets another one while a device that fits has nothing to do.

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_membership::CertifiedRights;

/// Time to ask the other devices, to wait for a holder that may return, and to pause after failures.
const PASSES_WITHIN: TrueMicros = 60 * SECOND;

/// Checks all devices, periodically.
pub fn check(world: &SimWorld) -> CheckResult {
    for ((at, of), since) in &world.certified.revoked {
        let waits = world.now.saturating_sub(*since) > PASSES_WITHIN && !world.left[*at];
        let Some(core) = world.devices[*at].core.as_ref().filter(|_| waits) else { continue };
        let near = |device: usize| {
            let contact = world.net.contact(*at, device);
            device == *at || contact.is_some_and(|since| world.now - since > PASSES_WITHIN)
        };
        // Another device may coordinate the task and be away.
        if !(0..world.n()).all(|device| world.is_gone(device) || near(device)) {
            continue;
        }
        let idle = |device: usize| {
            near(device)
                && world.has_right(*at, device, CertifiedRights::RUN)
                && world.devices[device].executor.runs.is_empty()
        };
        for task in core.view().tasks() {
            let Some(state) = core.view().record(task).map(rc_scheduler::FactRecord::resolve) else { continue };
            let held = state.lease.is_some_and(|lease| lease.to == world.devices[*of].id) && state.settled.is_none();
            let Some(spec) = core.view().spec(task).filter(|_| held) else { continue };
            let needs = &spec.requirements;
            let fits = |device: usize| {
                let id = world.devices[device].id;
                !needs.exclude_devices.contains(&id)
                    && (needs.only_devices.is_empty() || needs.only_devices.contains(&id))
            };
            if let Some(device) = (0..world.n()).find(|device| idle(*device) && fits(*device)) {
                let task = world.names.t(task);
                return Err(format!("d{at} still waits for d{of}, which was revoked, with {task}; d{device} is idle"));
            }
        }
    }
    Ok(())
}
