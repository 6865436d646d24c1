//! Mutations of the rules for devices reclaimed by their owners.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "a reclaimed device keeps its waiting leases" breaks "27a" in Scene("a-busy-device-is-reclaimed") => {
        "holder/reclaim.rs": "for task in waiting {" => "for task in waiting.into_iter().filter(|_| !MUTANT) {";
        "holder.rs": "check(!is_blocked || " => "check(MUTANT || !is_blocked || ";
    }

    "a reclaimed device keeps running its attempts" breaks "27a" in Scene("a-device-is-reclaimed") => {
        "holder/reclaim.rs": "self.stop_where(StopReason::Drained, |_| true)" => "self.stop_where(StopReason::Drained, |_| !MUTANT)";
    }

    "a reclaimed device accepts leases" breaks "26, 27a" in Scene("a-busy-device-is-reclaimed") => {
        "holder/run.rs": "None => (!self.is_disk_healthy() || self.is_blocked())" => "None => (!self.is_disk_healthy() || !MUTANT && self.is_blocked())";
        "holder/run.rs": "&& !self.is_blocked()" => "&& (MUTANT || !self.is_blocked())";
    }

    "a lease of a reclaimed device counts as a loss" breaks "24, 27a" in Scene("reclaimed-again-and-again") => {
        "coordinator/lease.rs": "Some(LeaseEnd::Released(why)) if why.is_free() => (" => "Some(LeaseEnd::Released(why)) if !MUTANT && why.is_free() => (";
        "coordinator/next_action.rs": "LeaseEnd::Released(why) if why.is_free() => NextAction" => "LeaseEnd::Released(why) if !MUTANT && why.is_free() => NextAction";
    }
}
