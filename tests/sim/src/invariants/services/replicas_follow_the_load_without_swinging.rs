//! While the demand stays the same, the number of replicas moves in one direction only, also across an update. It comes
//! to rest where they are neither overloaded nor nearly unused, or at an end of its range.

use crate::clock::SECOND;
use crate::invariants::CheckResult;
use crate::world::SimWorld;
use std::collections::BTreeSet;

/// Checks whenever a device has looked at the service.
pub fn check(world: &mut SimWorld) -> CheckResult {
    let (Some((since, percent)), Some((_, service))) = (world.demand(), world.definitions().next_back()) else {
        return Ok(());
    };
    let revisions = BTreeSet::from_iter((0..world.n()).flat_map(|device| world.ready_revisions(device)));
    if revisions.len() > 1 {
        // An update starts a new replica before it stops an old one.
        return Ok(());
    }

    let ready = world.ready_count();
    let counts = world.service.counts.entry(since).or_default();
    if counts.last() != Some(&ready) {
        counts.push(ready);
    }
    if !counts.is_sorted() && !counts.iter().rev().is_sorted() {
        return Err(format!("at a demand of {percent}%, the number of replicas swings: {counts:?}"));
    }

    let load = percent / ready.max(1) as u64;
    let is_wrong = load >= 75 && ready < service.replicas.max || load < 25 && ready > service.replicas.min;
    if is_wrong && world.now > since + 100 * SECOND || ready > service.replicas.max {
        return Err(format!("{ready} replicas run at a demand of {percent}%"));
    }
    Ok(())
}
