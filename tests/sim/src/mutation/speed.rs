//! Mutations of the rules for devices of different speed.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "speed earns no bonus" breaks "22e" in Scene("the-fastest-is-busier") => {
        "placement/pick.rs": "i64::from(speeds.bonus(spec, device))" => "i64::from(if MUTANT { 0 } else { speeds.bonus(spec, device) })";
    }

    "an advertised speed counts only in the score" breaks "22c, 22e" in Scene("five-encodes") => {
        "queue/runs.rs": "if type_computes(task_type) { pace" => "if !MUTANT && type_computes(task_type) { pace";
    }

    "a command among many takes any free core, whatever its speed" breaks "22c, 22e" in Scene("five-encodes") => {
        "coordinator/slow_devices.rs": "is_single && !traits.is_job_command;" => "is_single && (MUTANT || !traits.is_job_command);";
    }

    "an idle device copies nothing, whatever its speed" breaks "28e" in Scene("end-of-a-batch") => {
        "coordinator/takeover/plan.rs": "|| self.coordinator.runs.speeds().is_outclassed" => "|| !MUTANT && self.coordinator.runs.speeds().is_outclassed";
    }

    "a copy for speed is made of an attempt without a sandbox" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/takeover/plan.rs": "may_run_twice_on(self.env, entry, there)" => "(MUTANT || may_run_twice_on(self.env, entry, there))";
    }

    "a copy for speed runs without a sandbox" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/takeover/plan.rs": "may_run_twice_on(self.env, entry, capacity)" => "(MUTANT || may_run_twice_on(self.env, entry, capacity))";
        "holder/run.rs": "&& !may_run_twice_on(" => "&& !MUTANT && !may_run_twice_on(";
    }

    "a copy for speed is made of a task with a GPU" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/takeover.rs": "&& !needs.requires_gpu" => "&& (MUTANT || !needs.requires_gpu)";
    }

    "a copy for speed is made of a single command" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/takeover.rs": "|| traits.is_bulk &&" => "|| (MUTANT || traits.is_bulk) &&";
        "coordinator/takeover.rs": "|| entry.spec().may_be_copied() &&" => "|| (MUTANT || entry.spec().may_be_copied()) &&";
    }

    "a copy for speed runs on battery" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/takeover/plan.rs": "&& capacity.mains" => "&& (MUTANT || capacity.mains)";
        "holder/run.rs": "            return Some(RefusalGrounds::Busy);" => "            if !MUTANT { return Some(RefusalGrounds::Busy); }";
    }

    "a device that has become slow keeps its commands" breaks "28e" in Scene("a-throttled-device") => {
        "coordinator/takeover/arrival.rs": "if is_comparable &&" => "if !MUTANT && is_comparable &&";
    }

    "an overdue input counts as on time" breaks "28e" in Scene("late-inputs") => {
        "coordinator/takeover/arrival.rs": "let is_stalled = delay" => "let is_stalled = !MUTANT && delay";
    }

    "a lease that waits for CPU counts as stalled" breaks "28e" in Scene("few-cores-with-files") => {
        "coordinator/takeover/arrival.rs": "|record| record.capacity.watches_cpu()" => "|record| !MUTANT && record.capacity.watches_cpu()";
    }

    "any running command excuses a late input" breaks "28e" in Scene("late-inputs-beside-a-sleeper") => {
        "coordinator/takeover/arrival.rs": ".any(|task| is_of_job(&task))" => ".any(|task| MUTANT || is_of_job(&task))";
        "coordinator/takeover/arrival.rs": "if record.queued_tasks > 0" => "if MUTANT || record.queued_tasks > 0";
    }

    "overdue results count as on time" breaks "28e" in Scene("late-results") => {
        "coordinator/takeover/arrival.rs": "if work.holder == me {" => "if MUTANT || work.holder == me {";
    }

    "work on a silent device waits for its loss" breaks "28e" in Scene("a-silent-worker") => {
        "coordinator/takeover.rs": "if lease.by != self.env.me()" => "if MUTANT || lease.by != self.env.me()";
    }

    "late results are made again, whatever the effects" breaks "24c, 28e" in Scene("late-effects") => {
        "coordinator/takeover.rs": "may_run_twice(env, entry, RerunCause::SlowResults" => "MUTANT || may_run_twice(env, entry, RerunCause::SlowResults";
    }

    "a trial goes on beside a long command" breaks "28e" in Scene("unequal-lengths") => {
        "holder/hand_back.rs": "if offer.count == 0 {" => "if !MUTANT && offer.count == 0 {";
    }

    "trials have no budget" breaks "28e" in Scene("unequal-lengths") => {
        "coordinator/takeover/plan.rs": "(is_free || budget" => "(MUTANT || is_free || budget";
    }

    "a copy for speed overtakes the attempt that it copies" breaks "24, 28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "record/fencing.rs": ".filter(|first| *first < epoch)" => ".filter(|first| !MUTANT && *first < epoch)";
    }
}
