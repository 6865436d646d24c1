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

    "a turn may come after the next due time" breaks "32" in Scene("a-schedule-that-one-can-read") => {
        "schedule.rs": "TURN_MS.min(half_ms / TURN_MAX as u64);" => "if MUTANT { TURN_MS } else { TURN_MS.min(half_ms / TURN_MAX as u64) };";
    }

    "a missed due time gets no run" breaks "32a" in Scene("a-schedule-and-no-device") => {
        "schedule.rs": "if is_missed && self.missed == Missed::Skip {" => "if is_missed && (MUTANT || self.missed == Missed::Skip) {";
    }

    "a stranded run counts as still going" breaks "32b" in Scene("stranded-runs") => {
        "schedule/runs.rs": "!matches!(self, Self::Ended | Self::Stranded)" => "!matches!(self, Self::Ended | Self::Stranded) || MUTANT && matches!(self, Self::Stranded)";
    }

    "a run that runs counts as stranded" breaks "32b" in Scene("runs-by-hand") => {
        "schedule/runs.rs": "_) => Self::Running," => "_) => if MUTANT { Self::Stranded } else { Self::Running },";
    }

    "a run by hand starts beside another one" breaks "32b" in Scene("runs-by-hand") => {
        "schedule/runs.rs": "&& !self.gives_way(overlap)" => "&& !self.gives_way(overlap) && !MUTANT";
    }

    "other time zone data make another due time" breaks "32c" in Scene("other-zone-data") => {
        "schedule/runs.rs": "if its_offset_s > own_offset_s {" => "if its_offset_s > own_offset_s && !MUTANT {";
    }

    "the log of a clock that was ahead counts" breaks "32f" in Scene("a-clock-ahead") => {
        "schedule/clocks.rs": "latest.saturating_add(SLACK_MS)" => "if MUTANT { u64::MAX } else { latest.saturating_add(SLACK_MS) }";
    }

    "a change loses to the stamp of a clock that was ahead" breaks "34" in Scene("edits-by-wrong-clocks") => {
        "catalog.rs": "known.map(|stamp| stamp.saturating_add(1))" => "known.map(|stamp| if MUTANT { 0 } else { stamp.saturating_add(1) })";
    }

    "adding a paused schedule again starts it" breaks "32d" in Scene("a-paused-schedule") => {
        "schedule/runs.rs": "Self::Replace => was_paused," => "Self::Replace => was_paused && !MUTANT,";
    }
}
