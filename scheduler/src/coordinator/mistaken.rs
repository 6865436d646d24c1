//! Replaces an end that a device decided without knowing what the others did (rule 24i). Like rule 24f, it begins a new
//! round, which every version prefers.

use super::next_action::DecisionInputs;
use super::overtaken::REPEAT_ROUNDS_MAX;
use crate::core::Scheduler;
use crate::id::{Epoch, TaskId};
use crate::record::{Fact, ReopenedFact, SettledFact, TaskVerdict};
use crate::session::OwnAbsence;
use crate::task::ErrorClass;

impl DecisionInputs<'_> {
    /// The success that replaces an end without a result.
    fn overruled_success(&self) -> Option<Epoch> {
        let record = self.entry.record();
        let state = &self.state;
        let reported = record.facts().filter_map(|fact| match fact {
            Fact::Settled(it @ SettledFact { verdict: TaskVerdict::Result(epoch), .. }) if record.is_marked(it) => {
                Some(*epoch)
            }
            _ => None,
        });
        // A new round drops the decisions of earlier ones. Rule 24f names the result that it has set aside.
        let set_aside = if state.cancel_asked { None } else { Some(state.floor) };
        let unreported = if record.is_withdrawn() || state.round > 0 { record.result(self.entry.spec()) } else { None };

        let known = reported.chain(set_aside).filter(|epoch| record.successes().any(|success| success == *epoch));
        known.chain(unreported).max()
    }

    /// Whether a device that was alone has failed the task for a dependency, while the task was waiting here.
    fn has_failed_apart(&self, settled: &SettledFact) -> bool {
        settled.verdict.error() == Some(ErrorClass::DependencyFailed)
            && settled.by != self.env.me()
            && self.state.committed.is_some_and(|committed| committed.disks == 1)
            && self.entry.is_stored()
            && !self.entry.has_ended()
            && self.peers.absence() != OwnAbsence::Stopped
            && !self.peers.is_online_as(self.env, settled.by, settled.by_inc)
    }
}

impl Scheduler {
    /// Begins a new round if the task has ended without a result, although it has succeeded or still may.
    pub(crate) fn reopen_if_mistaken(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let Some(settled) = entry.record().resolve().settled else { return };
        if matches!(settled.verdict, TaskVerdict::Result(_)) || !self.is_disk_healthy() {
            return;
        }

        let inputs = self.decision_inputs(task, entry);
        if let Some(success) = inputs.overruled_success() {
            self.begin_round(task);
            self.settle(task, TaskVerdict::Result(success));
        } else if settled.round < REPEAT_ROUNDS_MAX && inputs.has_failed_apart(settled) {
            self.begin_round(task);
        }
    }

    /// Begins a new round of a settled task, in which none of its leases counts.
    pub(crate) fn begin_round(&mut self, task: TaskId) {
        let Some(state) = self.store.get(task).map(|entry| entry.record().resolve()) else { return };
        let Some(settled) = state.settled else { return };
        let epoch = state.fence.map_or(Epoch(0), |lease| lease.epoch);
        let reopened = ReopenedFact { round: state.round + 1, by: self.env.me(), settled_term: settled.term, epoch };
        self.write(task, Fact::Reopened(reopened));
    }
}
