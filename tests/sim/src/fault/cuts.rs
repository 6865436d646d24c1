//! Cuts that leave a bridge, a star or a ring, and cuts during a takeover.

use super::{InjectedFault, TimedFault, cut, die, down_for, split, two};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::fault::CALM_BEFORE;
use crate::rng::SimRng;
use std::collections::BTreeSet;

pub(super) fn draw(class: FaultClass, n: usize, end: TrueMicros, rng: &mut SimRng, out: &mut Vec<TimedFault>) {
    let at = rng.between(CALM_BEFORE, end);
    match class {
        FaultClass::Bridge => {
            let mend = at + rng.skewed(SECOND, 50 * SECOND);
            let pairs = if rng.chance(300_000) { star(n, rng) } else { bridge(n, rng) };
            cut(&pairs, rng.chance(100_000), at, mend, out);
        }
        FaultClass::Ring => {
            let mend = at + rng.skewed(SECOND, 50 * SECOND);
            cut(&ring(n, rng), rng.chance(100_000), at, mend, out);
        }
        FaultClass::SplitRestart => {
            let mend = at + rng.skewed(10 * SECOND, 60 * SECOND);
            cut(&split(n, rng), false, at, mend, out);
            // A restarted device has forgotten which facts the others had stored: all restart at about the same time,
            // or some.
            for from in [at + 6 * SECOND, mend - 2 * SECOND, mend + 10 * SECOND] {
                let (all, dies) = (rng.chance(500_000), rng.between(from, from + 20 * SECOND));
                for device in (0..n).filter(|_| all || rng.chance(200_000)).collect::<Vec<_>>() {
                    out.push((dies + rng.skewed(0, 2 * SECOND), die(device, rng)));
                    out.push((dies + 3 * SECOND + rng.skewed(0, 5 * SECOND), InjectedFault::Boot(device)));
                }
            }
        }
        _ => {
            let device = rng.index(n);
            out.push((at, die(device, rng)));
            if rng.chance(700_000) {
                out.push((at + SECOND + down_for(rng), InjectedFault::Boot(device)));
            }
            for _ in 0..rng.between(1, 3) {
                // Declaring a device dead takes up to five seconds, asking up to ten.
                let cut_at = at + rng.between(0, 16 * SECOND);
                let mend = cut_at + rng.skewed(50 * MS, 20 * SECOND);
                let pairs = if rng.chance(500_000) { vec![two(n, rng)] } else { split(n, rng) };
                cut(&pairs, rng.chance(200_000), cut_at, mend, out);
            }
        }
    }
}

/// Whether a device ever loses all others, given cuts between pairs with their times and the time until two devices
/// have found each other again.
pub(super) fn is_alone(device: usize, n: usize, apart: &[(usize, usize, TrueMicros, TrueMicros)]) -> bool {
    let cuts = || apart.iter().filter(|(a, b, ..)| *a == device || *b == device);
    cuts().any(|(.., at, _)| {
        let then = cuts().filter(|(.., from, mend)| from <= at && *at < mend + 10 * SECOND);
        then.map(|(a, b, ..)| a + b - device).collect::<BTreeSet<_>>().len() == n - 1
    })
}

/// Two groups connected by a single device.
fn bridge(n: usize, rng: &mut SimRng) -> Vec<(usize, usize)> {
    let hub = rng.index(n);
    split(n, rng).into_iter().filter(|(a, b)| *a != hub && *b != hub).collect()
}

/// All devices reach only one device.
fn star(n: usize, rng: &mut SimRng) -> Vec<(usize, usize)> {
    let hub = rng.index(n);
    pairs(n).filter(|(a, b)| *a != hub && *b != hub).collect()
}

fn ring(n: usize, rng: &mut SimRng) -> Vec<(usize, usize)> {
    let mut order: Vec<usize> = (0..n).collect();
    rng.shuffle(&mut order);
    let place = |device: usize| order.iter().position(|other| *other == device).unwrap_or_default();
    let apart = |(a, b): &(usize, usize)| {
        let steps = place(*a).abs_diff(place(*b));
        steps != 1 && steps != n - 1
    };
    pairs(n).filter(apart).collect()
}

fn pairs(n: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..n).flat_map(move |a| (a + 1..n).map(move |b| (a, b)))
}
