//! Replaces a decision about an attempt that a newer one has overtaken (rule 24f). It begins a new round, because every
//! version prefers a later round, whatever the terms of the decisions.

use super::next_action::DecisionInputs;
use crate::core::Scheduler;
use crate::holder::LeasePhase;
use crate::id::{Epoch, TaskId};
use crate::record::{CancelAsked, Fact, ReopenedFact, TaskVerdict};

/// From this round on, a decision that is made again stands, so that no two devices take turns for ever.
pub(super) const REPEAT_ROUNDS_MAX: u32 = 16;

impl DecisionInputs<'_> {
    /// The result that replaces a decision about this lease, if it is known yet; `None` if the decision stands.
    fn replacement(&self, decided: Epoch) -> Option<Option<Epoch>> {
        let (record, state, me) = (self.entry.record(), &self.state, self.env.me());
        let is_newer = |epoch: &Epoch| record.is_newer(*epoch, decided);
        if !self.entry.spec().side_effects {
            // Any result will do. But if both sides of a split have reported one, one of the two changes anyway.
            let reported = record.facts().filter_map(|fact| match fact {
                Fact::Settled(settled) if record.is_marked(settled) => settled.verdict.epoch(),
                _ => None,
            });
            return reported.filter(is_newer).filter(|epoch| record.successes().any(|ok| ok == *epoch)).max().map(Some);
        }
        let runs_here = || self.holder.runs().get(self.task).filter(|run| run.phase == LeasePhase::Running);
        // A decision that may have been reported gives way only to an attempt that has certainly started.
        let is_overtaken = record.may_be_overtaken(decided)
            && (record.successes().chain(runs_here().map(|run| run.epoch)).any(|epoch| is_newer(&epoch))
                || state.committed.is_none()
                    && (state.marker().is_some_and(|(marker, _)| marker == me)
                        || self.peers.coordinator_of(self.task, self.entry, state, self.is_disk_healthy) == Some(me)));
        if !is_overtaken {
            return None;
        }
        // A coordinator of an older version may decide the same in the new round; only a result replaces that again.
        let result = record.result(self.entry.spec()).filter(is_newer);
        (result.is_some() && state.round < REPEAT_ROUNDS_MAX || decided > state.floor).then_some(result)
    }
}

impl Scheduler {
    /// Begins a new round if the decision of a task is overtaken. Newer leases go on in it.
    pub(crate) fn reopen_if_overtaken(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let Some(settled) = entry.record().resolve().settled else { return };
        let Some(epoch) = settled.verdict.epoch() else { return };
        let case = self.case(task, entry);
        let Some(result) = case.replacement(epoch).filter(|_| case.is_disk_healthy) else { return };
        let (by, round, is_cancelled) = (self.env.me(), settled.round + 1, case.state.cancel_asked);
        let repeater = Some(settled.by).filter(|other| epoch <= case.state.floor && *other != by);
        self.write(task, Fact::Reopened(ReopenedFact { round, by, settled_term: settled.term, epoch }));
        if let (Some(other), Some(entry)) = (repeater, self.store.get_mut(task)) {
            // It may lack facts that it has acknowledged.
            entry.replicas_mut().doubt(other);
        }
        if let Some(result) = result {
            // In the same write, or a coordinator of an older version would choose the lowest lease again.
            self.settle(task, TaskVerdict::Result(result));
        } else if is_cancelled {
            self.write(task, Fact::CancelAsked(CancelAsked { by, round }));
        }
    }
}
