//! A task that was reported as completed is completed in the end, whatever another side of a split has decided. Only a
//! user can end it otherwise, by cancelling the newer attempt that has set its result aside.

use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{FactRecord, Status};

/// Checks after everything has settled.
pub fn check(world: &SimWorld) -> CheckResult {
    for ((task, round), told) in
        world.oracle.told.iter().filter(|((task, _), _)| !world.oracle.purged.contains_key(task))
    {
        let is_kept = |device: usize| !world.is_gone(device) && !world.forgetful[device];
        let Some(success) = told.iter().find(|it| it.status == Status::Completed && is_kept(it.device)) else {
            continue;
        };
        let is_set_aside = world.oracle.told.range((*task, round + 1)..=(*task, u32::MAX)).next().is_some();

        for device in (0..world.n()).filter(|device| is_kept(*device)) {
            let stored = || FactRecord::from_facts(world.devices[device].disk.facts(*task).cloned()).resolve().status();
            match world.reads.get(&(*task, device)).filter(|status| status.is_terminal()) {
                None | Some(Status::Completed) => {}
                Some(Status::Cancelled) if is_set_aside && world.oracle.cancels.contains_key(task) => {}
                // A user's retry may come after the last read.
                Some(_) if *round > 0 && stored() == Status::Completed => {}
                Some(status) => {
                    let (name, by) = (world.names.t(*task), success.device);
                    return Err(format!("d{by} has reported {name} as completed, but it is {status} on d{device}"));
                }
            }
        }
    }
    Ok(())
}
