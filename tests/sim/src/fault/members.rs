//! Faults that change the membership or restore old disks.

use super::{CALM_BEFORE, InjectedFault, TimedFault, die, down_for};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::rng::SimRng;

pub(super) fn draw(class: FaultClass, n: usize, end: TrueMicros, rng: &mut SimRng, out: &mut Vec<TimedFault>) {
    match class {
        FaultClass::JoinDeath => {
            // Late devices boot at a moment drawn by the world; these die at about the same time as the first of them.
            for _ in 0..rng.between(1, 2) {
                let device = rng.index(n);
                let at = rng.between(CALM_BEFORE, end);
                out.push((at, die(device, rng)));
                out.push((at + SECOND + down_for(rng), InjectedFault::Boot(device)));
                for joining in 0..n {
                    out.push((at + rng.skewed(0, 2 * SECOND), InjectedFault::Boot(joining)));
                }
            }
        }
        FaultClass::Leave => {
            for _ in 0..rng.between(1, 2) {
                let of = rng.index(n);
                let at = rng.between(CALM_BEFORE, end);
                let (retired, revoked) = rng.pick(&[(false, false), (true, false), (false, true)]);
                let told = rng.index(n);
                out.push((
                    at,
                    InjectedFault::Member { at: told, of, hosts_replicas: retired || revoked, retired, revoked },
                ));
                if retired || revoked {
                    // It keeps running for a while: it may not know, or is saying good-bye.
                    out.push((at + rng.skewed(MS, 20 * SECOND), InjectedFault::PowerOff(of, 0)));
                }
            }
        }
        FaultClass::DuplicateIdentity => {
            let (original, copy) = (rng.index(n - 1), n - 1);
            let at = rng.between(CALM_BEFORE, end / 2);
            if rng.chance(500_000) {
                // Most disks are copied while the device is off.
                out.push((at, InjectedFault::Kill(original, 0)));
                out.push((at + rng.skewed(SECOND, 30 * SECOND), InjectedFault::Boot(original)));
            }
            out.push((at + 500 * MS, InjectedFault::Copy(original, copy)));
            for _ in 0..rng.between(0, 3) {
                let device = rng.pick(&[original, copy]);
                let then = rng.between(at + SECOND, end);
                out.push((then, die(device, rng)));
                out.push((then + down_for(rng), InjectedFault::Boot(device)));
            }
        }
        FaultClass::Restore => {
            for _ in 0..rng.between(1, 2) {
                let device = rng.index(n);
                let mut at = rng.between(CALM_BEFORE, end / 4);
                out.push((at, InjectedFault::Snapshot(device)));
                if rng.chance(500_000) {
                    // The first start after the restore has the same number as this one.
                    out.push((at, InjectedFault::Kill(device, 0)));
                    out.push((at + SECOND, InjectedFault::Boot(device)));
                }
                for _ in 0..rng.between(1, 2) {
                    at += rng.between(end / 4, end / 3);
                    out.push((at, InjectedFault::Rollback(device, true)));
                    out.push((at, InjectedFault::Wall(device, rng.pick(&[0, 1_700_000_000_000]))));
                    out.push((at + rng.skewed(MS, 8 * SECOND), InjectedFault::Boot(device)));
                }
            }
        }
        _ => {
            for _ in 0..rng.between(1, 2) {
                let device = rng.index(n);
                let at = rng.between(CALM_BEFORE, end);
                out.push((at, InjectedFault::Snapshot(device)));
                let mut then = at + rng.skewed(10 * MS, 20 * SECOND);
                for _ in 0..rng.between(0, 3) {
                    // Incarnations that it will have forgotten.
                    out.push((then, InjectedFault::Kill(device, 0)));
                    out.push((then + rng.skewed(10 * MS, 12 * SECOND), InjectedFault::Boot(device)));
                    then += 13 * SECOND;
                }
                out.push((then, InjectedFault::Rollback(device, rng.chance(500_000))));
                out.push((then + down_for(rng), InjectedFault::Boot(device)));
            }
        }
    }
}
