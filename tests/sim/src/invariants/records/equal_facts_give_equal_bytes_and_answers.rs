//! A task's state depends on its facts alone: the same facts in another order give the same record and state.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Fact, FactRecord, TaskId};

/// Checks the records of all devices.
pub fn check(world: &SimWorld) -> CheckResult {
    for (index, device) in world.devices.iter().enumerate() {
        let Some(core) = &device.core else { continue };
        let view = core.view();
        let ids: Vec<TaskId> = view.tasks().collect();
        for task in ids {
            let Some(record) = view.record(task) else {
                continue;
            };
            let mut facts: Vec<Fact> = record.facts().cloned().collect();
            facts.reverse();
            let again = FactRecord::from_facts(facts);
            if again != *record {
                return Err(format!(
                    "d{index}'s facts of {} give another record in another order",
                    world.names.t(task)
                ));
            }
            if again.resolve() != record.resolve() {
                return Err(format!(
                    "d{index}'s facts of {} give another answer in another order",
                    world.names.t(task)
                ));
            }
        }
    }
    Ok(())
}
