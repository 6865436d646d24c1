//! While one device at a time is off, a device that lacks the records of tasks that ended long ago is sent each of them
//! once. Only a few may come from every device that has them.

use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use rc_scheduler::{Effect, Fact, PeerMessage};

/// Records that each device may send although another one does, too.
const FEW: usize = 32;
/// After this long, all online devices have evicted an ended task.
const EVICTED_AFTER: TrueMicros = 15 * SECOND;

/// Checks an effect.
pub fn check(world: &mut SimWorld, effect: &Effect) -> CheckResult {
    let Effect::Send { to, message: PeerMessage::Facts(frame) } = effect else { return Ok(()) };
    if world.plan.class != FaultClass::PowerOne {
        return Ok(());
    }

    let limit = FEW * world.n();
    let (sent, repeated) = world.oracle.old_records_sent.entry((*to, world.faults)).or_default();
    for (task, _) in frame.facts.iter().filter(|(_, fact)| matches!(fact, Fact::Submitted(_))) {
        let ends = world.oracle.told.get(&(*task, 0)).into_iter().flatten();
        if ends.map(|told| told.at).min().is_some_and(|ended| ended + EVICTED_AFTER < world.now) {
            *repeated += usize::from(!sent.insert(*task));
        }
    }
    if *repeated > limit { Err(format!("{} was sent {repeated} records again", world.names.d(*to))) } else { Ok(()) }
}
