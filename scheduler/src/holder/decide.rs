//! The holder decides a successful task at once (rule 24b): outcome and decision reach this disk together, and a second
//! disk with the coordinator that granted the lease. Otherwise the coordinator
//! would have to decide, and another device to store that.

use crate::core::Scheduler;
use crate::id::TaskId;
use crate::record::{Fact, SettledFact, TaskVerdict};

impl Scheduler {
    /// Decides a task that has just succeeded here, if its coordinator is online to commit the decision.
    pub(super) fn decide(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let state = entry.record().resolve();
        let is_good = |epoch| state.settled.is_none() && entry.record().result(entry.spec()) == Some(epoch);
        if let Some(lease) = state.lease
            && lease.by != self.env.me()
            && self.peers.is_online_as(&self.env, lease.by, lease.by_inc)
            && is_good(lease.epoch)
        {
            let (verdict, round, by, by_inc) =
                (TaskVerdict::Result(lease.epoch), state.round, self.env.me(), self.env.inc());
            self.write(task, Fact::Settled(SettledFact { round, term: SettledFact::BY_HOLDER, by, by_inc, verdict }));
        }
    }
}
