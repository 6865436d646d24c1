//! The holder decides a successful task at once (rule 24b): outcome and decision reach this disk together, and a second
//! disk with the coordinator that granted the lease. Otherwise the coordinator would have to decide, and another device
//! would have to store that decision.

use crate::core::Scheduler;
use crate::id::TaskId;
use crate::record::{Fact, SettledFact, TaskVerdict};

impl Scheduler {
    /// Decides a task that has just succeeded here, if its coordinator is online to commit the decision.
    pub(super) fn decide(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let state = entry.record().resolve();
        let Some(lease) = state.lease else { return };
        // If this device has granted the lease itself, it settles the task as its coordinator.
        if lease.by == self.env.me() || !self.peers.is_online_as(&self.env, lease.by, lease.by_inc) {
            return;
        }

        let epoch = lease.epoch;
        if state.settled.is_none() && entry.record().result(entry.spec()) == Some(epoch) {
            let settled = SettledFact {
                round: state.round,
                term: SettledFact::BY_HOLDER,
                by: self.env.me(),
                by_inc: self.env.inc(),
                verdict: TaskVerdict::Result(epoch),
            };
            self.write(task, Fact::Settled(settled));
        }
    }
}
