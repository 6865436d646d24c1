//! Mutations of the rights in a certified cluster.

use super::HuntTarget::Class;
use super::mutations;
use crate::class::FaultClass::Revoke;

mutations! {
    "a device without the right to run gets leases" breaks "13b" in Class(Revoke) => {
        "placement/filter.rs": "if !candidate.may_run {" => "if !MUTANT && !candidate.may_run {";
        "session/beat.rs": "beat.take && may_run, beat.synced" => "beat.take && (MUTANT || may_run), beat.synced";
    }

    "a device without both rights is in replica sets" breaks "13b" in Class(Revoke) => {
        "member.rs": "&& self.may_serve(*device))" => "&& (MUTANT || self.may_serve(*device)))";
    }

    "a task counts whoever submitted it" breaks "13b" in Class(Revoke) => {
        "replication/merge.rs": "if self.peers.members().may_submit(submitted.by) =>" => "if MUTANT || self.peers.members().may_submit(submitted.by) =>";
    }
}
