//! A command that fails has its effects outside its directory once, whatever its holder suspects. Only a device that is
//! known to have its missing program may repeat them, if retries are allowed. A command without such effects completes.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{RerunCause, Status};

/// Checks after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    for (task, accepted) in &world.oracle.accepted {
        let script = &world.scripts[accepted.script];
        let (Some(blame), Some(starts)) = (script.blames, world.oracle.starts.get(task)) else { continue };
        let has_grant = !script.spec.required_permissions.is_empty();
        let has_effect_on = |device: usize| {
            script.spec.side_effects && (has_grant || world.devices[device].capacity.enforces.is_empty())
        };
        let effects = starts.iter().filter(|start| has_effect_on(start.device)).count();

        let is_program_known = match blame.cause {
            Some(RerunCause::MissingProgram) => blame.names_device,
            Some(RerunCause::MissingInPipeline) => blame.names_device && !has_grant,
            _ => false,
        };
        let effects_max = if is_program_known && script.spec.retry.max_retries > 0 { 2 } else { 1 };
        let is_harmless = !(0..world.devices.len()).any(has_effect_on);
        let must_complete = effects_max == 2 || is_harmless && blame.cause.is_some();

        let name = world.names.t(*task);
        let end = world.oracle.told.get(&(*task, 0)).and_then(|told| told.first()).map(|told| told.status);
        if effects > effects_max {
            return Err(format!("{name} had its effects {effects} times after {blame:?}"));
        } else if must_complete && end != Some(Status::Completed) {
            return Err(format!("{name} was reported as {end:?} after {blame:?}"));
        }
    }
    Ok(())
}
