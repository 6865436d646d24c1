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
        "coordinator/tail.rs": "Some(_) => NextAction::OfferCopy(until)," => "Some(_) => if MUTANT { otherwise } else { NextAction::OfferCopy(until) },";
    }

    "a copy for speed is made of an attempt without a sandbox" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/tail.rs": "may_run_twice_on(self.env, self.entry," => "MUTANT || may_run_twice_on(self.env, self.entry,";
    }

    "a copy for speed runs without a sandbox" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/tail.rs": "may_run_twice_on(self.env, attempt.entry, &record.capacity)" => "(MUTANT || may_run_twice_on(self.env, attempt.entry, &record.capacity))";
        "holder/run.rs": "&& !may_run_twice_on(" => "&& !MUTANT && !may_run_twice_on(";
    }

    "a copy for speed is made of a task with a GPU" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/tail.rs": "&& !needs.requires_gpu" => "&& (MUTANT || !needs.requires_gpu)";
    }

    "a copy for speed is made of a single command" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/tail.rs": "|| traits.is_bulk &&" => "|| (MUTANT || traits.is_bulk) &&";
    }

    "a copy for speed runs on battery" breaks "28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "coordinator/tail.rs": "&& may_run_copies(&record.capacity)" => "&& (may_run_copies(&record.capacity) || MUTANT && record.capacity.speed_permille.is_some())";
        "holder/run.rs": "            return Some(RefusalGrounds::Busy);" => "            if !MUTANT { return Some(RefusalGrounds::Busy); }";
    }

    "a copy for speed overtakes the attempt that it copies" breaks "24, 28e" in Scene("end-of-a-batch-of-all-kinds") => {
        "record/fencing.rs": ".filter(|first| *first < epoch)" => ".filter(|first| !MUTANT && *first < epoch)";
    }
}
