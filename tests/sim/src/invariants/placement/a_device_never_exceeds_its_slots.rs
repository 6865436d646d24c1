//! A device runs no more attempts than it has slots, including those being stopped, and an exclusive one runs alone.
//! As many again may be sending their results. No two attempts share a GPU. Commands beside replicas take no slot,
//! nor does a suspended command that resumes only to clean up (rule 27d). Unless the owner has set a number of tasks, each
//! long command may share its slot with one further attempt (rule 27f). A parent that has waited for a subtask goes on
//! without a free slot, so parents are left to `only_working_handlers_take_slots` (rule 26d).

use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::world::{AttemptProgress, AttemptStage, SimWorld};
use rc_scheduler::service::is_beside;

/// Checks one device.
pub fn check(world: &SimWorld, device: usize) -> CheckResult {
    let it = &world.devices[device];
    let runs = &it.executor.runs;
    let slots = it.capacity.max_concurrent_tasks as usize;
    let names =
        || runs.keys().map(|(task, epoch)| format!("{}({epoch})", world.names.t(*task))).collect::<Vec<_>>().join(" ");
    let beside = runs.values().filter(|run| run.is_cleaning_up || is_beside(&world.scripts[run.script].spec)).count();
    let is_long = |attempt: &AttemptProgress<'_>| attempt.device == device && attempt.ran >= SECOND;
    let stopping = runs.values().filter(|run| run.stage == AttemptStage::Stopping).count();
    let shared = if it.capacity.has_task_limit() { 0 } else { world.attempts().filter(is_long).count() + stopping };
    let parents = runs.values().filter(|run| world.scripts[run.script].waits_for.is_some()).count();
    if runs.len() - beside - parents > slots + shared + runs.values().filter(|run| run.is_delivering).count().min(slots)
    {
        return Err(format!("d{device} has {slots} slots and runs {}", names()));
    }
    if runs.values().filter(|run| !world.is_asleep(device, run)).count() > 1 && runs.values().any(|run| run.exclusive) {
        return Err(format!("d{device} runs an exclusive task among {}", names()));
    }
    let needs = || runs.values().map(|run| &world.scripts[run.script].spec.requirements).filter(|it| it.requires_gpu);
    let gpus = &it.capacity.gpus;
    let is_short_of = |maker: &String| {
        let tag = format!("gpu:{maker}");
        needs().filter(|it| it.required_tags.contains(&tag)).count() > gpus.iter().filter(|gpu| *gpu == maker).count()
    };
    if needs().count() > gpus.len() || gpus.iter().any(is_short_of) {
        return Err(format!("d{device} has the GPUs {gpus:?} and runs {}", names()));
    }
    Ok(())
}
