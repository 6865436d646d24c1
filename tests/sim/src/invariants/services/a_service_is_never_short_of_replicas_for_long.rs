//! While a spare device is there, an update or a drain never leaves a service with fewer ready replicas, and a lost
//! replica starts again within a second of a kill and within seven of a silent loss. If two revisions must not share a
//! device, an update takes away one replica at a time, and only on a device that has the new software.

use crate::class::FaultClass;
use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::world::{PROGRAM_START, SimWorld};

/// Checks whenever a device has looked at the service.
pub fn check(world: &mut SimWorld) -> CheckResult {
    let allowed = match world.plan.class {
        FaultClass::None => 0,
        FaultClass::CrashOne => SECOND + PROGRAM_START,
        FaultClass::PowerOne => 7 * SECOND + PROGRAM_START,
        _ => return Ok(()),
    };
    let counts = world.definitions().map(|(script, it)| if world.is_removed(script) { 0 } else { it.replicas.min });
    let Some(count) = counts.min() else { return Ok(()) };
    let cannot_share = world.has_fixed_port()
        || world.scripts.iter().any(|script| {
            script.spec.required_permissions.contains("write_files")
                || script.spec.requirements.min_memory_bytes.is_some()
        });
    let is_stopped_early = |device| world.lacks_software(device) && world.ready_revisions(device).next().is_none();
    let may_lack_one = cannot_share && !(0..world.n()).any(is_stopped_early);

    let ready = world.ready_count();
    match world.service.complete_at {
        _ if ready >= count => world.service.complete_at = Some(world.now),
        _ if may_lack_one && ready + 1 == count => {}
        Some(at) if world.now > at + allowed => {
            return Err(format!("only {ready} of {count} replicas are ready since {at}"));
        }
        _ => {}
    }
    Ok(())
}
