//! Mutations of what a device that was away may change, and of how the catalog merges changes.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "a failure on the other side of a split replaces a success" breaks "24i" in Scene("away-with-tasks") => {
        "coordinator/mistaken.rs": "inputs.overruled_success() {" => "inputs.overruled_success().filter(|_| !MUTANT) {";
    }

    "a task fails for a dependency that has failed on a lone device" breaks "24i" in Scene("away-with-tasks") => {
        "coordinator/mistaken.rs": "&& inputs.has_failed_apart(settled)" => "&& !MUTANT && inputs.has_failed_apart(settled)";
    }

    "a withdrawal stops a running attempt" breaks "24h" in Scene("away-with-a-schedule") => {
        "handler/withdraw.rs": "!state.cancel_asked && self.facts()" => "!MUTANT && !state.cancel_asked && self.facts()";
    }

    "a failure on a lone device stops a running attempt" breaks "27c" in Scene("away-with-tasks") => {
        "holder/keep.rs": "|committed| committed.disks == 1" => "|committed| !MUTANT && committed.disks == 1";
    }

    "a lease that has failed on a lone device stops a running attempt" breaks "27c" in Scene("away-with-tasks") => {
        "holder/keep.rs": "is_rival_over && rival.by" => "!MUTANT && is_rival_over && rival.by";
    }

    "the attempt that is ahead stops after a gap" breaks "27h" in Scene("a-gap-near-the-end") => {
        "holder/keep.rs": "|| self.is_ahead_of(" => "|| !MUTANT && self.is_ahead_of(";
    }

    "the attempt that is behind wins after a gap" breaks "27h" in Scene("a-gap-near-the-start") => {
        "holder/keep.rs": "work(ran, capacity) < own_work" => "MUTANT || work(ran, capacity) < own_work";
    }

    "a returning device takes a healthy replica away" breaks "27c" in Scene("away-with-a-service") => {
        "holder/keep.rs": "is_rival_over || (was_alone" => "is_rival_over || !MUTANT && (was_alone";
    }

    "a returning device takes its own replica back" breaks "27c" in Scene("away-with-a-service") => {
        "holder/keep.rs": "let was_alone = self" => "let was_alone = !MUTANT && self";
    }

    "a lone device submits runs that it cannot do" breaks "32e" in Scene("away-with-a-schedule") => {
        "schedule/runs.rs": "view.hears_nobody() &&" => "!MUTANT && view.hears_nobody() &&";
    }

    "a lone device takes back an update that works elsewhere" breaks "33i" in Scene("away-during-an-update") => {
        "service/keeper.rs": "view.hears_nobody() &&" => "!MUTANT && view.hears_nobody() &&";
    }

    "a setting brings its old definition back" breaks "34" in Scene("a-month") => {
        "catalog.rs": "EntryStamps { set: now, ..merged }" => "EntryStamps { set: now, defined: if MUTANT { now } else { merged.defined }, ..merged }";
    }

    "a restart brings its old definition back" breaks "34" in Scene("a-month") => {
        "catalog.rs": "EntryStamps { revision: now, ..merged }" => "EntryStamps { revision: now, defined: if MUTANT { now } else { merged.defined }, ..merged }";
    }

    "a new definition undoes a setting from the other side" breaks "34a" in Scene("a-month") => {
        "catalog.rs": "max_by_key(|version| version.stamps.set)" => "max_by_key(|version| if MUTANT { 0 } else { version.stamps.set })";
    }

    "a removal is not kept" breaks "34b" in Scene("a-month") => {
        "catalog.rs": "self.standing().len()).saturating_sub(1)" => "self.standing().len()).saturating_sub(usize::from(!MUTANT))";
    }
}
