//! A task completes if one version of its handler accepts the payload. No version gets it twice, and a version that
//! rejects all payloads soon gets no more of the job.

use crate::invariants::CheckResult;
use crate::workload::RejectingVersions;
use crate::world::SimWorld;
use rc_scheduler::Status;

/// Each outdated device may get this many tasks before its first rejection is known.
const REJECTIONS_MAX: usize = 8;

/// Checks after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    let last = world.devices.len() - 1;
    let mut rejections = 0;
    for (task, accepted) in &world.oracle.accepted {
        let script = &world.scripts[accepted.script];
        let (Some(versions), Some(starts)) = (script.rejected_by, world.oracle.starts.get(task)) else { continue };
        let on_new = starts.iter().filter(|start| start.device == last).count();
        let on_old = starts.len() - on_new;
        rejections += on_old;

        let name = world.names.t(*task);
        let end = world.oracle.told.get(&(*task, 0)).and_then(|told| told.first()).map(|told| told.status);
        let expected = if versions == RejectingVersions::Both { Status::Failed } else { Status::Completed };
        if on_old > 1 || on_new > 1 {
            return Err(format!("{name} was started {on_old} times by the old version, and {on_new} by the new one"));
        } else if end != Some(expected) {
            return Err(format!("{name} was reported as {end:?}, and is rejected by: {versions:?}"));
        }
    }

    let is_outdated = world.scripts.iter().all(|script| script.rejected_by == Some(RejectingVersions::Old));
    if is_outdated && rejections > REJECTIONS_MAX * last {
        return Err(format!("the old version has rejected {rejections} tasks"));
    }
    Ok(())
}
