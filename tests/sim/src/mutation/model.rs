//! Mutations that broke an invariant in the model from which the protocol was designed.

use super::HuntTarget::{Class, Scene};
use super::mutations;
use crate::class::FaultClass::{None, PowerOne, Suspend};

mutations! {
    "the lowest lease's result overrides the settled one" breaks "7, 11" in Scene("crash-around-the-end") => {
        "record/resolve.rs": "        for fact in self.facts() {
            match fact {
                Fact::Closed(f) => {" => "        let lowest = |f: &SettledFact| matches!(f.verdict, TaskVerdict::Result(e) if self.facts().all(|fact| !matches!(fact,
            Fact::Closed(ClosedFact { epoch, close: LeaseEnd::Finished(o), .. }) if o.is_ok() && *epoch < e)));
        for fact in self.facts() {
            match fact {
                Fact::Settled(f) if MUTANT && state.settled.is_some_and(|best| lowest(best) && !lowest(f)) => {}
                Fact::Settled(f) if MUTANT && lowest(f) => (state.settled, state.committed) = (Some(f), self.committed(f)),
                Fact::Closed(f) => {";
        "coordinator/next_action.rs": "        if state.committed.is_some() {" => "        let good = state.good.map(|(epoch, _)| epoch);
        let changed = MUTANT && state.settled.is_some_and(|s| good.is_some_and(|epoch| s.verdict != TaskVerdict::Result(epoch)));
        if changed && self.peers.coordinator_of(self.task, entry, state, self.is_disk_healthy) == Some(self.env.me()) && self.peers.is_synced() {
            return NextAction::Settle(TaskVerdict::Result(good.unwrap_or_default()));
        }
        if state.committed.is_some() {";
    }

    "a device acts without asking its peers first" breaks "20, 21" in Class(PowerOne) => {
        "session/sync.rs": "        sync.to_ask.clone_from(&sync.waiting);
" => "        sync.to_ask.clone_from(&sync.waiting);
        if MUTANT {
            sync.waiting.clear();
            sync.unknown.clear();
        }
";
    }

    "a restarted holder's leases are void before it has synced" breaks "23" in Scene("a-holder-is-back-soon") => {
        "coordinator/next_action.rs": "peer.is_up() && peer.is_synced() &&" => "peer.is_up() && (peer.is_synced() || MUTANT) &&";
    }

    "one disk is enough for a decision to be reported" breaks "25" in Class(None) => {
        "coordinator/next_action.rs": "&& !self.is_alone()" => "&& !MUTANT && !self.is_alone()";
    }

    "an ask is answered before the facts learned are on disk" breaks "20" in Scene("failing-link") => {
        "session/sync.rs": "!self.disk.is_safe(pending.horizon)" => "!(MUTANT || self.disk.is_safe(pending.horizon))";
    }

    "members not heard since the start are not waited for" breaks "21" in Class(PowerOne) => {
        "session/sync.rs": "        sync.to_ask.clone_from(&sync.waiting);
" => "        sync.to_ask.clone_from(&sync.waiting);
        if MUTANT {
            sync.unknown.clear();
        }
";
    }

    "a wake does not raise the incarnation" breaks "1" in Class(Suspend) => {
        "core/environment.rs": "wakes: self.inc.wakes + 1" => "wakes: self.inc.wakes + u32::from(!MUTANT)";
    }

    "commits are ignored and terms are not announced" breaks "11, 20, 25" in Scene("crash-around-the-end") => {
        "coordinator/overtaken.rs": "if !inputs.is_disk_healthy {" => "if MUTANT || !inputs.is_disk_healthy {";
        "record/resolve.rs": "(mine, theirs) if mine != theirs" => "(mine, theirs) if mine != theirs && !MUTANT";
        "session/term.rs": "        self.terms.seen = (self.terms.own, self.me);
" => "        self.terms.seen = (self.terms.own, self.me);
        if MUTANT {
            (self.terms.own, self.terms.seen) = (1, (1, self.me));
        }
";
        "session/sync.rs": "if outbid && !self.sync.recheck {" => "if outbid && !self.sync.recheck && !MUTANT {";
    }

    "decisions that could not be written leave when the disk works again" breaks "1" in Scene("several-take-over-at-once") => {
        "replication/merge.rs": "        if !was_disk_healthy {
            self.withdraw_decisions();" => "        if !was_disk_healthy && !MUTANT {
            self.withdraw_decisions();";
        "session/hello.rs": "        self.withdraw_decisions();
        self.env.begin_incarnation" => "        if !MUTANT {
            self.withdraw_decisions();
        }
        self.env.begin_incarnation";
    }
}
