//! An accepted task is known to some device at the end, if any disk named in the reply is left.

use crate::invariants::CheckResult;
use crate::world::SimWorld;

/// Checks the world when all remaining devices are up.
pub fn check(world: &SimWorld) -> CheckResult {
    for (task, accepted) in &world.oracle.accepted {
        let left = (0..world.n()).any(|i| accepted.disks.0 & (1 << i) != 0 && !world.is_gone(i));
        let known = world.devices.iter().any(|d| d.core.as_ref().is_some_and(|core| core.view().keeps(*task)));
        if left && !known && !world.oracle.purged.contains_key(task) {
            return Err(format!(
                "{} was accepted on disks {:b}, but no device has it",
                world.names.t(*task),
                accepted.disks.0
            ));
        }
    }
    Ok(())
}
