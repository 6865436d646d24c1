//! Submitters with tasks of equal priority and length at one device take turns while their tasks wait, however many
//! tasks the others have queued.

use crate::invariants::CheckResult;
use crate::workload::TaskScript;
use crate::world::SimWorld;
use rc_scheduler::TaskId;
use std::collections::BTreeMap;

/// Most consecutive turns of one submitter: two by the clocks, and some more while a line waits for an answer.
pub const IN_A_ROW_MAX: u32 = 6;

/// For each incarnation of a coordinator: how many leases one submitter got since another one that waits had any. Keyed
/// by the waiting one, then the other.
pub type OvertakeCounts = BTreeMap<(usize, u32), BTreeMap<(String, String), u32>>;

/// Checks a lease that a device grants.
pub fn check(world: &mut SimWorld, granter: usize, task: TaskId) -> CheckResult {
    let Some(script) = world.names.script(task).map(|script| &world.scripts[script]) else { return Ok(()) };
    let (Some(served), priority) = (script.spec.submitter.clone(), script.spec.priority) else { return Ok(()) };
    let rivals = |script: &&TaskScript| {
        script.device == granter
            && script.spec.priority == priority
            && script.spec.submitter.as_ref().is_some_and(|name| *name != served)
    };
    let names = world.scripts.iter().filter(rivals).filter_map(|script| script.spec.submitter.clone());
    let rivals: std::collections::BTreeSet<_> = names.collect();
    let waiting: Vec<_> = rivals.iter().filter(|name| waits(world, granter, name)).cloned().collect();
    let life = (granter, world.devices[granter].life);
    let passed = world.oracle.passed.entry(life).or_default();
    passed.retain(|(waits, by), _| *waits != served && (*by != served || waiting.contains(waits)));
    for name in waiting {
        let count = passed.entry((name.clone(), served.clone())).or_default();
        *count += 1;
        if *count > IN_A_ROW_MAX {
            return Err(format!("d{granter} has given {served} {count} leases in a row while {name} waits"));
        }
    }
    Ok(())
}

/// Whether a task of this submitter was accepted in this incarnation of the device and has not been leased yet.
fn waits(world: &SimWorld, granter: usize, name: &str) -> bool {
    let born = world.devices[granter].born;
    world.oracle.accepted.iter().any(|(task, accepted)| {
        let script = &world.scripts[accepted.script];
        script.device == granter
            && script.spec.submitter.as_deref() == Some(name)
            && accepted.at >= born
            && !world.oracle.was_leased(*task)
            && !world.oracle.cancels.contains_key(task)
    })
}
