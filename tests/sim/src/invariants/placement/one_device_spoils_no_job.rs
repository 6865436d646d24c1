//! A command of a job that fails only on one device completes, and that device soon gets no more of the job. No device
//! tries a command twice, and one that may not be repeated starts once. A command that awaits a program is declined once.

use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::workload::is_bulk_command;
use crate::world::SimWorld;
use rc_scheduler::RerunCause;
use std::collections::BTreeSet;

/// A device may get this many commands before its first failures are known.
const SPOILT_MAX: usize = 8;

/// Checks after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    let began = world.oracle.starts.values().flatten().map(|start| start.at).min().unwrap_or(0);
    let mut spoilt = 0;
    for (task, accepted) in &world.oracle.accepted {
        let script = &world.scripts[accepted.script];
        let awaits_program = script.blames.is_some_and(|blame| blame.cause == Some(RerunCause::AwaitsProgram));
        if awaits_program && world.oracle.starts.get(task).is_some_and(|starts| starts.len() > 2) {
            return Err(format!("{} did not wait for the device with its program", world.names.t(*task)));
        }

        let (Some(spoiler), Some(starts)) = (script.spoilt_on, world.oracle.starts.get(task)) else { continue };
        let devices = BTreeSet::from_iter(starts.iter().map(|start| start.device));
        let end = world.oracle.told.get(&(*task, 0)).and_then(|told| told.first()).map(|told| told.status);
        let may_repeat = script.spec.retry.max_retries > 0 && is_bulk_command(&script.spec);
        spoilt += usize::from(!may_repeat && devices.contains(&spoiler));

        let name = world.names.t(*task);
        if starts.len() > if may_repeat { devices.len() } else { 1 } {
            return Err(format!("{name} was started {} times on {devices:?}", starts.len()));
        } else if may_repeat && end != Some(script.end()) {
            return Err(format!("{name} was reported as {end:?} because of d{spoiler}"));
        } else if spoilt > SPOILT_MAX || may_repeat && devices.contains(&spoiler) && script.at > began + 8 * SECOND {
            return Err(format!("d{spoiler} still got {name}"));
        }
    }
    Ok(())
}
