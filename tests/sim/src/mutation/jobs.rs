//! Mutations of the rules for jobs that memory, cores, a link or a disk limit.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "a holder starts a task without room for it" breaks "26b" in Scene("mixed-sizes") => {
        "holder/run.rs": "if !self.holder.has_room_for(" => "if !MUTANT && !self.holder.has_room_for(";
    }

    "small tasks take the room for which a large one waits" breaks "26b" in Scene("one-large-task") => {
        "reservation.rs": "if own >= other {" => "if MUTANT || own >= other {";
    }

    "a lease waits for the room of a service" breaks "26b" in Scene("a-large-service") => {
        "holder/reserved.rs": "replicas.peek().is_some()" => "!MUTANT && replicas.peek().is_some()";
        "placement/filter.rs": "else if is_crowded_out(" => "else if !MUTANT && is_crowded_out(";
    }

    "a replica keeps its memory after its stop" breaks "26b" in Scene("service-sharing-memory") => {
        "reservation.rs": "*sum = sum.combine(*held," => "*sum = sum.combine(if MUTANT { Reservation::default() } else { *held },";
    }

    "a sleeping replica frees the memory of the others" breaks "26b" in Scene("service-sharing-memory") => {
        "reservation.rs": "let sum = if is_asleep {" => "let sum = if !MUTANT && is_asleep {";
    }

    "a lack of memory counts like any kill" breaks "24g" in Scene("a-hungry-job") => {
        "holder/run.rs": "outcome.is_out_of_memory()" => "!MUTANT && outcome.is_out_of_memory()";
    }

    "each task finds out about memory for itself" breaks "24g" in Scene("a-hungry-job") => {
        "coordinator/faults.rs": "self.jobs.learn(env, entry, outcome);" => "if !MUTANT { self.jobs.learn(env, entry, outcome); }";
    }

    "a sibling's success earns no second try" breaks "24j" in Scene("a-spoiling-device") => {
        "coordinator/reruns.rs": "self.on_other_device(Cause::FailureInJob)" => "self.on_other_device(Cause::FailureInJob).filter(|_| !MUTANT)";
    }

    "a device that fails where siblings succeed stays in the job" breaks "24j" in Scene("a-spoiling-device") => {
        "coordinator/faults.rs": "add(siblings.is_dropped(" => "add(!MUTANT && siblings.is_dropped(";
    }

    "a failing device gets commands until the first success" breaks "24j" in Scene("fast-failures") => {
        "coordinator/siblings.rs": "|| at_work.any(" => "|| !MUTANT && at_work.any(";
    }

    "a command does not wait for the device with its program" breaks "24c" in Scene("an-awaited-program") => {
        "coordinator/faults.rs": "add(!rerun.mark.devices.is_empty()" => "add(!MUTANT && !rerun.mark.devices.is_empty()";
    }

    "a version that has rejected another payload counts as tried" breaks "24c" in Scene("an-outdated-handler") => {
        "coordinator/faults.rs": "&& !has_untried_version;" => "&& (MUTANT || !has_untried_version);";
    }

    "a sibling without retries gets a second try" breaks "24j" in Scene("a-spoiling-device") => {
        "task/traits.rs": "spec.retry.max_retries > 0" => "MUTANT || spec.retry.max_retries > 0";
    }

    "a suspicion repeats a command with a grant" breaks "24c" in Scene("effects-before-a-failure") => {
        "task/rerun.rs": "Cause::SuspectedMemory => is_harmless," => "Cause::SuspectedMemory => if MUTANT { Ok(()) } else { is_harmless },";
    }

    "a command with a grant moves to a device that may lack its program" breaks "24c" in Scene("effects-before-a-failure") => {
        "coordinator/reruns.rs": "if !self.mark.names(record.device)" => "if !MUTANT && !self.mark.names(record.device)";
    }

    "a command runs on two devices without a sandbox" breaks "24c" in Scene("effects-before-a-failure") => {
        "coordinator/reruns.rs": "earlier: self.was_sandboxed," => "earlier: MUTANT || self.was_sandboxed,";
    }

    "a large input waits for its turn" breaks "22f" in Scene("unequal-inputs") => {
        "queue/rank.rs": "Reverse(kind.size)" => "Reverse(if MUTANT { InputSize::default() } else { kind.size })";
    }

    "a large input is expected to take the usual time" breaks "22f" in Scene("unequal-inputs") => {
        "queue/sizes.rs": "growth.saturating_mul(larger)" => "growth.saturating_mul(if MUTANT { 0 } else { larger })";
    }

    "a file is sent although the job ends before it arrives" breaks "22c" in Scene("large-files") => {
        "coordinator/slow_devices.rs": "group.wait.max(backlog.0 + fetch)" => "if MUTANT { group.wait } else { group.wait.max(backlog.0 + fetch) }";
    }

    "a lease stays where its file has not arrived" breaks "28e" in Scene("a-very-slow-link") => {
        "holder/hand_back.rs": "if offer.to == granter &&" => "if !MUTANT && offer.to == granter &&";
    }

    "overdue files are recalled only for idle cores" breaks "28e" in Scene("late-files") => {
        "coordinator/takeover/plan.rs": "|| is_stalled && self" => "|| !MUTANT && is_stalled && self";
    }

    "a recalled command leaves again" breaks "28e" in Scene("an-early-recall") => {
        "coordinator/slow_devices.rs": "self.skip_late_devices(entry, class, offers);" => "if !MUTANT { self.skip_late_devices(entry, class, offers) }";
    }

    "an end of a map waits as long as any other" breaks "25" in Scene("a-map-and-a-card") => {
        "coordinator/next_action.rs": "|| is_awaited;" => "|| !MUTANT && is_awaited;";
    }

    "a task that was handed back waits for a second disk" breaks "25" in Scene("a-recall-and-a-card") => {
        "coordinator/next_action.rs": "!is_handed_back" => "(MUTANT || !is_handed_back)";
    }

    "a file leaves only when a slot is free" breaks "28f" in Scene("fetching-ahead") => {
        "holder/credit/window.rs": "if self.holder.fetches_ahead {" => "if !MUTANT && self.holder.fetches_ahead {";
    }

    "an end waits for a busy disk without a limit" breaks "25" in Scene("a-busy-card") => {
        "coordinator/next_action.rs": "if verdict.epoch().is_none()" => "if MUTANT || verdict.epoch().is_none()";
    }
}
