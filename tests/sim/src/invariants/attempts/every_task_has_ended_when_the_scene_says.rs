//! A scene may set a time by which every accepted task must have been reported as ended, although faults persist: one
//! failing device delays others no longer than the rules allow. Tasks that take longer by themselves are exempt.

use crate::invariants::CheckResult;
use crate::oracle::ObservedAcceptance;
use crate::world::SimWorld;

/// Checks at that time.
pub fn check(world: &SimWorld) -> CheckResult {
    let told = |task| world.oracle.told.range((task, 0)..=(task, u32::MAX)).next().is_some();
    // An attempt takes at least four fifths of its length.
    let takes_longer =
        |accepted: &ObservedAcceptance| accepted.at + world.scripts[accepted.script].length / 5 * 4 > world.now;
    let accepted = world.oracle.accepted.iter().filter(|(_, accepted)| !takes_longer(accepted));
    let open: Vec<_> =
        accepted.filter(|(task, _)| !told(**task)).take(6).map(|(task, _)| world.names.t(*task)).collect();
    if open.is_empty() { Ok(()) } else { Err(format!("the ends of these tasks were not reported: {}", open.join(" "))) }
}
