//! Replaces the decision about a task's end if it rests on an old attempt, although a newer attempt has started, e.g. on
//! the other side of a split (rule 24f). A decision cannot be changed. So the task is reopened in a new round, because
//! the decision of a later round counts.

use super::next_action::DecisionInputs;
use crate::core::Scheduler;
use crate::holder::LeasePhase;
use crate::id::{Epoch, TaskId};
use crate::record::{CancelAsked, Fact, ReopenedFact, TaskVerdict};

/// From this round on, a decision that is made again stands, so that no two devices take turns for ever.
pub(super) const REPEAT_ROUNDS_MAX: u32 = 16;

/// A decision that has to be replaced.
struct Overtaken {
    /// The result that replaces the decision, if it is known yet.
    result: Option<Epoch>,
}

impl DecisionInputs<'_> {
    /// Checks a decision about the lease `decided`. `None` if the decision stands.
    fn overtaken(&self, decided: Epoch) -> Option<Overtaken> {
        let record = self.entry.record();
        if !self.entry.spec().side_effects {
            // Without side effects, the result of any attempt will do. But if both sides of a split have reported a result,
            // one side has to change its answer anyway, and then the newer attempt wins.
            return self.newer_reported_success(decided).map(|epoch| Overtaken { result: Some(epoch) });
        }

        // A committed decision may have been reported, so it gives way only to an attempt that has certainly started. An
        // uncommitted one also gives way to an attempt that may have started, if this device is responsible for it.
        let is_overtaken = record.may_be_overtaken(decided)
            && (self.has_newer_attempt_started(decided)
                || (self.state.committed.is_none() && self.is_up_to_this_device()));
        if !is_overtaken {
            return None;
        }

        // A coordinator that lacks facts may make the same decision again in the new round. Its lease is then not above
        // the `floor`, the highest lease of earlier rounds. Such a repeated decision is replaced only by a newer result.
        let result = record.result(self.entry.spec()).filter(|epoch| record.is_newer(*epoch, decided));
        let may_repeat = result.is_some() && self.state.round < REPEAT_ROUNDS_MAX;
        (may_repeat || decided > self.state.floor).then_some(Overtaken { result })
    }

    /// The highest lease that is newer than `decided`, and whose success may have been reported.
    fn newer_reported_success(&self, decided: Epoch) -> Option<Epoch> {
        let record = self.entry.record();
        let reported = record.facts().filter_map(|fact| match fact {
            Fact::Settled(settled) if record.is_marked(settled) => settled.verdict.epoch(),
            _ => None,
        });
        let newer = reported.filter(|epoch| record.is_newer(*epoch, decided));
        newer.filter(|epoch| record.successes().any(|success| success == *epoch)).max()
    }

    /// Whether an attempt that is newer than `decided` has succeeded, or runs on this device.
    fn has_newer_attempt_started(&self, decided: Epoch) -> bool {
        let record = self.entry.record();
        let running_here = self.holder.runs().get(self.task).filter(|run| run.phase == LeasePhase::Running);
        let mut started = record.successes().chain(running_here.map(|run| run.epoch));
        started.any(|epoch| record.is_newer(epoch, decided))
    }

    /// Whether this device has to commit the decision, or coordinates the task.
    fn is_up_to_this_device(&self) -> bool {
        let me = self.env.me();
        self.state.marker().is_some_and(|(marker, _)| marker == me)
            || self.peers.coordinator_of(self.task, self.entry, &self.state, self.is_disk_healthy) == Some(me)
    }
}

impl Scheduler {
    /// Begins a new round if the decision of a task is overtaken. Newer leases go on in it.
    pub(crate) fn reopen_if_overtaken(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let Some(settled) = entry.record().resolve().settled else { return };
        let Some(epoch) = settled.verdict.epoch() else { return };
        let inputs = self.decision_inputs(task, entry);
        let Some(Overtaken { result }) = inputs.overtaken(epoch) else { return };
        if !inputs.is_disk_healthy {
            return;
        }

        let by = self.env.me();
        let round = settled.round + 1;
        let is_cancelled = inputs.state.cancel_asked;
        let decider = settled.by;
        let is_repeated = epoch <= inputs.state.floor && decider != by;
        self.write(task, Fact::Reopened(ReopenedFact { round, by, settled_term: settled.term, epoch }));
        if is_repeated && let Some(entry) = self.store.get_mut(task) {
            // A device that repeats an overtaken decision may lack facts that it has acknowledged.
            entry.replicas_mut().doubt(decider);
        }

        if let Some(result) = result {
            // In the same write, or a coordinator that lacks this result would choose the lowest lease again.
            self.settle(task, TaskVerdict::Result(result));
        } else if is_cancelled {
            self.write(task, Fact::CancelAsked(CancelAsked { by, round }));
        }
    }
}
