//! Mutations of the rules for copies of stragglers.

use super::HuntTarget::Scene;
use super::mutations;

mutations! {
    "stragglers get no copy" breaks "28c" in Scene("stragglers") => {
        "coordinator/straggler.rs": "} else { NextAction::Copy { since, until } }" => "} else if MUTANT { NextAction::Wait(until) } else { NextAction::Copy { since, until } }";
    }

    "tasks that did not ask for copies are copied" breaks "28c" in Scene("stragglers-of-all-kinds") => {
        "coordinator/straggler.rs": "self.entry.spec().may_be_copied();" => "MUTANT || self.entry.spec().may_be_copied();";
        "coordinator/straggler.rs": "(entry.spec().speculative || may_run" => "(MUTANT || entry.spec().speculative || may_run";
        "holder/run.rs": "&& !entry.spec().may_be_copied()" => "&& !MUTANT && !entry.spec().may_be_copied()";
    }

    "a copy goes to a device on battery" breaks "28c" in Scene("stragglers") => {
        "coordinator/straggler.rs": "            record.capacity.mains" => "            (MUTANT || record.capacity.mains)";
        "holder/run.rs": "is_copy && !capacity.mains {" => "is_copy && !MUTANT && !capacity.mains {";
    }

    "a copy keeps running when its device switches to battery" breaks "28c" in Scene("stragglers-of-all-kinds") => {
        "handler/capacity.rs": "if unplugged {" => "if unplugged && !MUTANT {";
    }

    "an attempt gets another copy when the first one is over" breaks "28c" in Scene("stragglers-of-all-kinds") => {
        "coordinator/straggler.rs": "&& !has_used_up_copies(entry)" => "&& (MUTANT && (state.copy.is_none() || state.copy_closed.is_some()) || !has_used_up_copies(entry))";
    }

    "a copy replaces the lease that it is a copy of" breaks "12, 28c" in Scene("stragglers-of-all-kinds") => {
        "record/resolve.rs": "&& lease.copy_of.is_none());" => "&& (MUTANT || lease.copy_of.is_none()));";
    }

    "a copy uses up an attempt" breaks "24, 28c" in Scene("stragglers") => {
        "coordinator/lease.rs": "_ if kind != LeasePurpose::Next => (last.attempt," => "_ if kind != LeasePurpose::Next => (last.attempt + u32::from(MUTANT),";
    }

    "a retry does not wait for the copy" breaks "23, 28c" in Scene("stragglers-of-all-kinds") => {
        "coordinator/next_action.rs": "let Some(copy) = state.copy else" => "let Some(copy) = state.copy.filter(|_| !MUTANT) else";
    }

    "the slower of an attempt and its copy is not stopped" breaks "26, 28c" in Scene("stragglers") => {
        "holder/run.rs": "state.settled.is_some() || state.cancel_asked;" => "state.settled.is_some() && !(MUTANT && entry.spec().speculative) || state.cancel_asked;";
    }

    "a cancel waits for only one of an attempt and its copy" breaks "24, 28c" in Scene("stragglers-of-all-kinds") => {
        "coordinator/next_action.rs": "        if state.cancel_asked {
            return match end {" => "        let end = if MUTANT && state.copy_closed.is_some() && matches!(end, AttemptState::Open(_)) { AttemptState::Over } else { end };
        if state.cancel_asked {
            return match end {";
    }

    "a failed attempt and its failed copy count as two attempts" breaks "24, 28c" in Scene("stragglers-of-all-kinds") => {
        "coordinator/lease.rs": "_ if state.failure().is_some() => (last.attempt.saturating_add(1)," => "_ if state.failure().is_some() => (last.attempt.saturating_add(1 + u32::from(MUTANT && state.closed.is_some() && state.copy_closed.is_some())),";
    }
}
