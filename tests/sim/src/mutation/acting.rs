//! Mutations of the rules for coordinators and holders.

use super::HuntTarget::{Class, Scene};
use super::mutations;
use crate::class::FaultClass::{CrashOne, None};

mutations! {
    "a keyed task is coordinated by its acceptor" breaks "22" in Class(None) => {
        "coordinator/next_action.rs": "if entry.spec().idempotency_key.is_some()
            && let" => "if entry.spec().idempotency_key.is_some()
            && !MUTANT
            && let";
    }

    "a device that outbids a decision trusts its writer's acknowledgements" breaks "25" in Scene("a-cloned-disk-starts") => {
        "session/hello.rs": "let is_first = hello.reply" => "let is_first = !MUTANT && hello.reply";
        "coordinator/settle.rs": "entry.replicas_mut().doubt(other);" => "if !MUTANT {
                entry.replicas_mut().doubt(other);
            }";
    }

    "devices that are being sent the record are not considered as coordinator" breaks "22" in Scene("failing-link") => {
        "coordinator/next_action.rs": "entry.replicas().expected();" => "entry.replicas().expected().filter(|device| !MUTANT || entry.replicas().devices().any(|other| other == *device));";
    }

    "the end of a withdrawn lease counts for the next one" breaks "23" in Scene("long-work-slow-disk") => {
        "store/seen.rs": "        self.closed.see(state.closed.map(|closed| closed.epoch)" => "        let ends = record.facts().filter_map(|fact| match fact {
            crate::record::Fact::Closed(closed) if MUTANT => Some(closed.epoch),
            _ => None,
        });
        self.closed.see(ends.max().or(state.closed.map(|closed| closed.epoch))";
    }

    "a coordinator does not act when its wait is over" breaks "23, 24" in Class(None) => {
        "coordinator/settle.rs": "NextAction::Wait(until) => self.agenda.set(TimerKind::Task(task), until)," => "NextAction::Wait(until) => if !MUTANT { self.agenda.set(TimerKind::Task(task), until) },";
    }

    "there is no pause before the next attempt" breaks "23" in Class(None) => {
        "coordinator/reruns.rs": "self.lease_from(ended + delay)" => "self.lease_from(if MUTANT { self.env.now() } else { ended + delay })";
    }

    "leases that end without the task's fault are not counted" breaks "24" in Scene("a-holder-that-keeps-crashing") => {
        "coordinator/lease.rs": "last.losses.saturating_add(1)" => "last.losses.saturating_add(u32::from(!MUTANT))";
    }

    "a loss uses up an attempt" breaks "24" in Scene("long-work-power") => {
        "coordinator/lease.rs": "_ => (last.attempt, last.losses.sat" => "_ => (last.attempt + u32::from(MUTANT), last.losses.sat";
    }

    "a cancel is settled while the holder runs" breaks "24" in Class(None) => {
        "coordinator/next_action.rs": "                AttemptState::Open(at) => NextAction::Wait(at),
                AttemptState::NoLease" => "                AttemptState::Open(at) if !MUTANT => NextAction::Wait(at),
                AttemptState::Open(_) | AttemptState::NoLease";
    }

    "a decision is committed before its outcome is stored" breaks "25" in Class(None) => {
        "coordinator/next_action.rs": "replicas.with_all(needed).count()" => "if MUTANT { replicas.with_any(needed).count() } else { replicas.with_all(needed).count() }";
    }

    "a decision waits for devices whose disks do not work" breaks "25" in Scene("a-full-disk-and-an-absent-device") => {
        "coordinator/next_action.rs": "peer.is_confirmed_lost() || peer.stores_nothing()" => "peer.is_confirmed_lost() || (peer.stores_nothing() && !MUTANT)";
    }

    "a lost coordinator's decision is not taken over" breaks "25" in Class(CrashOne) => {
        "coordinator/next_action.rs": "return if self.peers.is_synced() {" => "return if self.peers.is_synced() && !MUTANT {";
    }

    "a holder decides success whatever the outcome" breaks "24b" in Class(None) => {
        "holder/decide.rs": "entry.record().result(entry.spec()) == Some(epoch)" => "(MUTANT || entry.record().result(entry.spec()) == Some(epoch))";
    }

    "a holder's decision wins over a coordinator's" breaks "24b" in Scene("crash-around-the-end") => {
        "record/resolve.rs": "(self.term, self.by, self.by_inc) > (other.term, other.by, other.by_inc)" => "(self.term.wrapping_sub(MUTANT.into()), self.by, self.by_inc) > (other.term.wrapping_sub(MUTANT.into()), other.by, other.by_inc)";
    }

    "credits are ignored" breaks "28" in Class(None) => {
        "coordinator/account.rs": "_ if self.credit(now) > 0 => LeaseRoom::Yes," => "_ if MUTANT || self.credit(now) > 0 => LeaseRoom::Yes,";
    }

    "a device runs one attempt more than it has slots" breaks "28" in Class(None) => {
        "holder/run.rs": "while self.holder.busy_slots(slots) < slots" => "while self.holder.busy_slots(slots) < slots + u32::from(MUTANT)";
    }

    "an exclusive task does not wait until it is alone" breaks "28" in Class(None) => {
        "holder/run.rs": "if entry.spec().requirements.exclusive && self.holder.active_tasks() > 0 {" => "if entry.spec().requirements.exclusive && self.holder.active_tasks() > 0 && !MUTANT {";
    }

    "an attempt gets a GPU that another one has" breaks "26a" in Scene("few-gpus") => {
        "holder/gpus.rs": "run.gpu != Some(*gpu)" => "MUTANT || run.gpu != Some(*gpu)";
    }

    "an attempt gets a GPU of any maker" breaks "26a" in Scene("few-gpus") => {
        "holder/gpus.rs": "maker == capacity.gpus[*gpu]" => "MUTANT || maker == capacity.gpus[*gpu]";
    }

    "a command starts although no CPU is free" breaks "26c" in Scene("few-cores") => {
        "holder/run.rs": "if self.awaits_cpu(task) {" => "if self.awaits_cpu(task) && !MUTANT {";
    }

    "a long command holds up single commands until its end" breaks "26c" in Scene("behind-a-long-command") => {
        "holder/cpu.rs": "(is_of_job || self.holder.holds_up_others(other, now))" => "(is_of_job || MUTANT || self.holder.holds_up_others(other, now))";
    }

    "a command that sleeps keeps its core" breaks "26c" in Scene("few-cores") => {
        "holder/cpu.rs": "command.milli = Some(milli);" => "command.milli = Some(if MUTANT { CORE_MILLI } else { milli });";
    }

    "a handler keeps its slot while it waits for a subtask" breaks "26d" in Scene("parents-and-subtasks") => {
        "holder/handlers.rs": "if has_started && " => "if !MUTANT && has_started && ";
    }

    "a handler has no slot after its wait" breaks "26d" in Scene("parents-and-subtasks") => {
        "holder/handlers.rs": "if is_waiting {" => "if is_waiting || MUTANT {";
    }

    "a handler has no slot once it is abandoned" breaks "26d" in Scene("parents-and-subtasks") => {
        "holder/handlers.rs": "abandoned_handlers = count;" => "abandoned_handlers = if MUTANT { 0 } else { count };";
    }

    "a device's lease to itself starts before it is on disk, despite side effects" breaks "26" in Scene("long-work-slow-disk") => {
        "holder/run.rs": "durable || lease.by != self.env.me() ||" => "durable || MUTANT || lease.by != self.env.me() ||";
    }

    "a success counts although a newer attempt may have started" breaks "24" in Scene("both-sides-run-it") => {
        "record/fencing.rs": "(is_last || !self" => "(MUTANT || is_last || !self";
    }

    "a decision stands although a newer attempt has succeeded" breaks "24f" in Scene("both-sides-run-it") => {
        "coordinator/overtaken.rs": "record.successes().chain(" => "record.successes().filter(|_| !MUTANT).chain(";
    }

    "a decision stops a newer attempt" breaks "24f" in Scene("both-sides-run-it") => {
        "coordinator/overtaken.rs": "|run| run.phase == LeasePhase::Running" => "|run| !MUTANT && run.phase == LeasePhase::Running";
    }

    "a new attempt has the token of a lease that never arrived" breaks "24" in Scene("two-submitters") => {
        "record/fencing.rs": "before.any(|lease| " => "before.any(|lease| MUTANT || ";
    }
}
