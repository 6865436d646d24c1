//! A command that would take longer on a slow device than its whole job does starts on the fastest one, before more than
//! a few commands with smaller inputs.

use crate::invariants::CheckResult;
use crate::workload::LARGE_OF_MAP;
use crate::world::SimWorld;

/// Checks after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    let large = world.oracle.accepted.iter().filter(|(_, it)| *world.scripts[it.script].spec.extra == *LARGE_OF_MAP);
    for (task, _) in large {
        let Some(start) = world.oracle.starts.get(task).and_then(|starts| starts.first()) else { continue };
        // The first device is the fastest. Its two slots may have been taken when the command arrived.
        let earlier = world.oracle.starts.values().flatten().filter(|it| it.device == 0 && it.at < start.at).count();
        if start.device != 0 || earlier > 3 {
            return Err(format!("{} started on d{}, after {earlier} on d0", world.names.t(*task), start.device));
        }
    }
    Ok(())
}
