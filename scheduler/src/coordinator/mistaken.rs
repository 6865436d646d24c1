//! Corrects the end of a task that a device decided without knowing what the others did, e.g. a failure although the task
//! succeeded on the other side of a split (rule 24i). A decision cannot be changed. So the task is reopened in a new round,
//! because the decision of a later round counts.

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
        // Results that were committed ("marked"), and so may have been reported to a user.
        let reported = record.facts().filter_map(|fact| match fact {
            Fact::Settled(it @ SettledFact { verdict: TaskVerdict::Result(epoch), .. }) if record.is_marked(it) => {
                Some(*epoch)
            }
            _ => None,
        });
        // A result may have been set aside for a newer attempt, by beginning this round (rule 24f). Its decision went with
        // the earlier round, but its lease is still known as the `floor` of this one.
        let set_aside = if state.cancel_asked { None } else { Some(state.floor) };
        // If the task was withdrawn or retried, a success counts even if it was never committed.
        let unreported = if record.is_withdrawn() || state.round > 0 { record.result(self.entry.spec()) } else { None };

        let known = reported.chain(set_aside).filter(|epoch| record.successes().any(|success| success == *epoch));
        known.chain(unreported).max()
    }

    /// Whether another device, cut off from the rest, has failed the task because of a dependency, while the task was still
    /// waiting here. The dependency may have a result that the other device could not know of. A commit on only one disk
    /// shows that the device was alone.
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
