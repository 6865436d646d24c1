//! Faults of certified clusters: devices are let in, revoked, approved and stolen.

use super::{CALM_BEFORE, InjectedFault, TimedFault, cut, down_for, split};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::rng::SimRng;
use crate::world::MEMBERS;

pub(super) fn draw(class: FaultClass, n: usize, end: TrueMicros, rng: &mut SimRng, out: &mut Vec<TimedFault>) {
    let (joins, of) = (n - 1, rng.index(n - 1));
    let member = |rng: &mut SimRng, but: usize| (but + 1 + rng.index(MEMBERS - 1)) % MEMBERS;
    let by = if of < MEMBERS { member(rng, of) } else { rng.index(MEMBERS) };
    let at = rng.between(CALM_BEFORE + SECOND, end);
    if class == FaultClass::Theft || rng.chance(400_000) {
        let begin = at.saturating_sub(rng.skewed(MS, 10 * SECOND));
        cut(&split(n, rng), false, begin, at + rng.skewed(SECOND, 40 * SECOND), out);
    }
    out.push((at, InjectedFault::Revoke(by, of, rng.chance(500_000))));
    if rng.chance(300_000) {
        // Its revocation must arrive although it is off.
        let off = at + rng.skewed(MS, 5 * SECOND);
        out.push((off, InjectedFault::PowerOff(by, 0)));
        out.push((off + down_for(rng), InjectedFault::Boot(by)));
    }
    if class == FaultClass::Theft {
        out.push((at.saturating_sub(rng.skewed(MS, 20 * SECOND)), InjectedFault::Steal(of)));
        let mut later = |rng: &mut SimRng, fault| out.push((at + rng.skewed(MS, 30 * SECOND), fault));
        later(rng, InjectedFault::Certify(of, joins));
        if rng.chance(500_000) {
            let victim = member(rng, of % MEMBERS);
            later(rng, InjectedFault::Revoke(of, victim, false));
            let owner = member(rng, of % MEMBERS);
            later(rng, InjectedFault::LastWord(owner, of));
        }
        return;
    }
    // A member lets the new device in. If that member is revoked, another one approves the device.
    let lets_in = if of < MEMBERS && rng.chance(700_000) { of } else { by };
    out.push((rng.between(CALM_BEFORE, at), InjectedFault::Certify(lets_in, joins)));
    if rng.chance(500_000) {
        out.push((at + rng.skewed(SECOND, 20 * SECOND), InjectedFault::Certify(member(rng, lets_in), joins)));
    }
    if of < MEMBERS && rng.chance(300_000) {
        out.push((at + rng.skewed(0, SECOND), InjectedFault::Revoke(of, by, rng.chance(500_000))));
    }
}
