//! Mutations of who submits the tasks of a schedule.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "a due time that is done is done again" breaks "32" in Scene("a-schedule") => {
        "schedule.rs": "if self.done_ms >= self.due_ms {" => "if self.done_ms >= self.due_ms && !MUTANT {";
    }

    "only the first in line acts on a due time" breaks "32" in Scene("a-schedule-and-no-device") => {
        "schedule.rs": "self.turn.min(TURN_MAX) as u64 * each_ms;" => "self.turn.min(TURN_MAX) as u64 * if MUTANT { TURN_MS << 20 } else { each_ms };";
    }

    "a turn may come after the next due time" breaks "32" in Scene("a-schedule-among-older") => {
        "schedule.rs": "TURN_MS.min(half_ms / TURN_MAX as u64);" => "if MUTANT { TURN_MS } else { TURN_MS.min(half_ms / TURN_MAX as u64) };";
    }

    "a missed due time gets no run" breaks "32a" in Scene("a-schedule-and-no-device") => {
        "schedule.rs": "if is_missed && self.missed == Missed::Skip {" => "if is_missed && (MUTANT || self.missed == Missed::Skip) {";
    }
}
