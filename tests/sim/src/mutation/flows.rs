//! Mutations of the rules for dependencies, retries and batches.

use super::HuntTarget::{Class, Scene};
use super::mutations;
use crate::class::FaultClass::None;

mutations! {
    "a task does not wait for its dependencies" breaks "23, 29" in Class(None) => {
        "coordinator/dependencies.rs": "        if entry.spec().after.is_empty() {
            return None;" => "        if MUTANT || entry.spec().after.is_empty() {
            return None;";
    }

    "a task runs although a dependency failed" breaks "24, 29" in Class(None) => {
        "coordinator/dependencies.rs": "Some(DependencyOutcome::Completed(_)) => {}" => "Some(DependencyOutcome::Completed(_)) => {}
                    Some(DependencyOutcome::Other(_)) if MUTANT => {}";
    }

    "a coordinator asks nobody about dependencies that it has no record of" breaks "29" in Scene("a-chain") => {
        "coordinator/dependencies.rs": "        } else {
            self.fresh.insert(dep);
        }" => "        } else if !MUTANT {
            self.fresh.insert(dep);
        }";
    }

    "a device that asked is not told of an end that comes later" breaks "29" in Scene("a-chain") => {
        "coordinator/dependencies.rs": "            if env.now() < until {" => "            if !MUTANT && env.now() < until {";
    }

    "a coordinator asks about dependencies only once" breaks "29" in Scene("a-flow") => {
        "coordinator/dependencies.rs": "for task in open {" => "if MUTANT { return; } for task in open {";
    }

    "a cancel applies to later rounds" breaks "10" in Class(None) => {
        "record/resolve.rs": "Fact::CancelAsked(f) if f.round == state.round =>" => "Fact::CancelAsked(f) if MUTANT || f.round == state.round =>";
    }

    "a new round continues the attempts of the previous one" breaks "10" in Class(None) => {
        "record/resolve.rs": "leases().filter(|lease| lease.epoch > state.floor &&" => "leases().filter(|lease| (MUTANT || lease.epoch > state.floor) &&";
    }

    "a large batch pushes out its own results" breaks "30" in Scene("a-large-batch") => {
        "replication/purge.rs": "usual.saturating_mul(IN_PARTS_MAX)" => "if MUTANT { 0 } else { usual.saturating_mul(IN_PARTS_MAX) }";
    }

    "a long batch loses its first results" breaks "30" in Scene("a-long-batch") => {
        "replication/purge.rs": "over_for < *keep" => "!MUTANT && over_for < *keep";
    }

    "a replica purges by its own retention" breaks "30" in Scene("an-owner-on-holiday") => {
        "replication/purge.rs": "room == DiskRoom::Enough &&" => "!MUTANT && room == DiskRoom::Enough &&";
    }

    "a number that did not fit is never published" breaks "30" in Scene("purges-out-of-order") => {
        "replication/purge.rs": "if table.tombstones() == 0 {" => "if MUTANT || table.tombstones() == 0 {";
    }

    "every replica sends a returning device all records" breaks "18e" in Scene("a-device-returns") => {
        "replication/catch_up.rs": "ahead.find(|device| " => "ahead.find(|device| !MUTANT && ";
    }

    "a failure ends its lane" breaks "29" in Scene("lanes") => {
        "coordinator/dependencies.rs": "if is_in_lane && " => "if !MUTANT && is_in_lane && ";
    }

    "a task is not evaluated when a group of its dependencies is complete" breaks "29" in Scene("a-chain") => {
        "coordinator/dependencies.rs": "if *unknown == 0 || !is_completed {" => "if (!MUTANT && *unknown == 0) || !is_completed {";
    }

    "the last answer about a batch overrides the others" breaks "17a" in Scene("batch-queries") => {
        "handler/batch.rs": "*status_byte = (*status_byte).max(*theirs);" => "*status_byte = if MUTANT { *theirs } else { (*status_byte).max(*theirs) };";
    }

    "a held batch is purged after the retention" breaks "30a" in Scene("a-held-batch") => {
        "replication/purge.rs": "is_none_or(|end| " => "is_none_or(|end| MUTANT || ";
    }

    "a held batch counts towards the limit of ended tasks" breaks "30a" in Scene("a-held-batch") => {
        "replication/purge.rs": "== Some(&OPEN)" => "== Some(&OPEN) && !MUTANT";
    }

    "a held batch stays only on the replicas of its hold" breaks "30a" in Scene("a-held-batch-without-its-owner") => {
        "replication/replica_set.rs": "if is_hold(" => "if !MUTANT && is_hold(";
    }
}
