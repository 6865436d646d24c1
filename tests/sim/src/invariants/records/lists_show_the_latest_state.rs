//! A list of open tasks has none whose end was reported half a second before, also while the disk of a device is full.

use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::FoundTask;

/// Checks the answer of a device to a request made at `since`.
pub fn check(world: &SimWorld, device: usize, since: TrueMicros, tasks: &[FoundTask]) -> CheckResult {
    let told = |found: &&FoundTask| {
        let mut ends = world.oracle.told.range((found.task, 0)..=(found.task, u32::MAX)).flat_map(|(_, told)| told);
        ends.any(|told| told.at + SECOND / 2 <= since) && !world.oracle.reopens.contains(&found.task)
    };
    match tasks.iter().find(told) {
        Some(found) => Err(format!("d{device} lists {} as open after its end", world.names.t(found.task))),
        None => Ok(()),
    }
}
