//! An annotation (rule 6a) reaches every device that stores the record, also one that was off when it was made.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::Fact;

/// Checks at the time by which the scene says that all tasks have ended.
pub fn check(world: &SimWorld) -> CheckResult {
    for (task, accepted) in &world.oracle.accepted {
        let lacks = |device: &usize| {
            let facts = || world.devices[*device].disk.facts(*task);
            facts().next().is_some() && !facts().any(|fact| matches!(fact, Fact::Unknown { .. }))
        };
        if let Some(device) = world.scripts[accepted.script].annotated_after.and_then(|_| (0..world.n()).find(lacks)) {
            return Err(format!("d{device} stores {} without its annotation", world.names.t(*task)));
        }
    }
    Ok(())
}
