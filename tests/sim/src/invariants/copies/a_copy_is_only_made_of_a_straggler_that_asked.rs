//! A task is copied only if it asks for copies and may run twice at once, only after its attempt has run for long, and
//! only by the coordinator that leased it. A command among many need not ask, and is copied sooner, also before it
//! has started (rule 28e).

use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::workload::is_bulk_command;
use crate::world::SimWorld;
use rc_scheduler::{Epoch, TaskId};

/// Checks the lease of a copy.
pub fn check(world: &SimWorld, granter: usize, task: TaskId, epoch: Epoch) -> CheckResult {
    let name = || format!("d{granter} leases a copy of {} as {epoch}", world.names.t(task));
    let Some(script) = world.names.script(task).map(|script| &world.scripts[script]) else { return Ok(()) };
    let is_bulk = is_bulk_command(&script.spec);
    if (!script.spec.speculative || script.spec.side_effects) && !is_bulk || script.spec.requirements.exclusive {
        return Err(format!("{}, whose specification does not allow copies", name()));
    }
    let first = world.oracle.first_of(task, epoch);
    if world.oracle.leases.get(&(task, first)).is_none_or(|lease| lease.device != granter) {
        return Err(format!("{}, but another device had leased {first}", name()));
    }
    if is_bulk {
        let age = world.oracle.leases.get(&(task, first)).map_or(0, |lease| world.now - lease.at);
        let is_early = age < SECOND / 2 * 97 / 100;
        return if is_early { Err(format!("{}, but {first} is only {age} µs old", name())) } else { Ok(()) };
    }

    let starts = world.oracle.starts.get(&task);
    let Some(start) = starts.and_then(|starts| starts.iter().find(|start| start.epoch == first)) else {
        return Err(format!("{}, but {first} has not started", name()));
    };
    // Clocks run up to 1 % apart.
    let ran = world.now - start.at;
    if ran < SECOND * 97 / 100 {
        return Err(format!("{}, but {first} has run for only {ran} µs", name()));
    }
    Ok(())
}
