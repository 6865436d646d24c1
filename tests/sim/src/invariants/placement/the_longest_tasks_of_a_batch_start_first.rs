//! Without faults, a coordinator that knows the run time of a type does not lease its tasks while tasks of a longer or
//! unknown type in the same batch wait; more than a few in a row only while those wait for an answer.

use crate::clock::TrueMicros;
use crate::invariants::CheckResult;
use crate::workload::TaskScript;
use crate::world::SimWorld;
use rc_scheduler::{Epoch, TaskId};

/// Most shorter tasks in a row: as many as there are credits for while the best device for a longer one is being asked.
pub const IN_A_ROW_MAX: u32 = 8;

/// Checks a lease that a device grants.
pub fn check(world: &mut SimWorld, granter: usize, task: TaskId, epoch: Epoch) -> CheckResult {
    if !world.plan.class.is_calm() || world.oracle.leases.range((task, Epoch(0))..(task, epoch)).next().is_some() {
        return Ok(());
    }
    let Some(script) = world.names.script(task) else { return Ok(()) };
    let Some(first) = first_of_its_batch(world, script) else { return Ok(()) };
    let count = if is_known(world, granter, &world.scripts[script]) && longer_waits(world, granter, script, first) {
        world.oracle.shorter.get(&first).map_or(1, |count| count + 1)
    } else {
        0
    };
    world.oracle.shorter.insert(first, count);
    if count > IN_A_ROW_MAX {
        let one = world.names.t(task);
        return Err(format!(
            "d{granter} has leased {count} short tasks in a row, {one} the last, while longer ones of the batch wait"
        ));
    }
    Ok(())
}

fn first_of_its_batch(world: &SimWorld, script: usize) -> Option<usize> {
    let is_of = |first: &usize| first + world.scripts[*first].batch >= script && !world.scripts[*first].asks.is_empty();
    (0..=script).rev().find(is_of)
}

/// Whether the end of a task of this type was reported there.
fn is_known(world: &SimWorld, granter: usize, script: &TaskScript) -> bool {
    world.oracle.told.keys().any(|(task, _)| {
        let told = world.names.script(*task).map(|script| &world.scripts[script]);
        told.is_some_and(|told| told.device == granter && told.spec.task_type == script.spec.task_type)
    })
}

fn longer_waits(world: &SimWorld, granter: usize, script: usize, first: usize) -> bool {
    let one = &world.scripts[script];
    let born = world.devices[granter].born;
    let lengths = |kind: &str| -> Vec<TrueMicros> {
        world.scripts.iter().filter(|script| script.spec.task_type == kind).map(|script| script.length).collect()
    };
    let longest = lengths(&one.spec.task_type).into_iter().max().unwrap_or_default();
    world.oracle.accepted.iter().any(|(task, accepted)| {
        let other = &world.scripts[accepted.script];
        (first..=first + world.scripts[first].batch).contains(&accepted.script)
            && other.device == granter
            && accepted.at >= born
            && other.spec.priority == one.spec.priority
            && other.spec.submitter == one.spec.submitter
            && other.spec.requirements == rc_scheduler::Requirements::default()
            && other.after.is_none()
            && !world.oracle.was_leased(*task)
            && !world.oracle.cancels.contains_key(task)
            && lengths(&other.spec.task_type).into_iter().min().is_some_and(|least| least > 2 * longest)
    })
}
