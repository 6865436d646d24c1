//! Withdraws a task that the node no longer wants to start (rule 24h). Unlike a user's cancel, this gives way to an
//! attempt of which the node did not know.

use crate::core::Scheduler;
use crate::effect::CommandReply;
use crate::id::TaskId;
use crate::input::CommandId;
use crate::record::{Fact, FactRecord, SettledFact, TaskVerdict};
use crate::time::ClockTimes;

impl Scheduler {
    /// Ends a task as cancelled, unless an attempt runs or has succeeded. It is an input like those of
    /// [`Scheduler::handle`], and is answered like a cancel.
    pub fn withdraw(&mut self, now: ClockTimes, id: CommandId, task: TaskId) {
        self.advance(now);
        if self.store.entries().contains_key(&task) {
            self.write_withdrawal(id, task);
        } else {
            self.fetch_and_withdraw(id, task);
        }
        self.finish();
    }

    /// Withdraws a task whose record is in memory.
    pub(super) fn write_withdrawal(&mut self, id: CommandId, task: TaskId) {
        let state = self.store.entries()[&task].record().resolve();
        if state.settled.is_none() && !state.cancel_asked {
            let round = state.round;
            let by = self.env.me();
            let by_inc = self.env.inc();
            let mark = SettledFact { round, term: SettledFact::BY_HOLDER, by, by_inc, verdict: TaskVerdict::Cancelled };
            self.write(task, Fact::Settled(mark));
            self.settle(task, TaskVerdict::Cancelled);
            self.settle_dirty();
        }

        let status = self.store.entries()[&task].record().resolve().status();
        self.agenda.reply(id, CommandReply::Status(task, status));
    }
}

impl FactRecord {
    /// Whether a node has withdrawn the task in this round, and no user has cancelled it.
    pub(crate) fn is_withdrawn(&self) -> bool {
        let state = self.resolve();
        let is_mark = |fact: &Fact| {
            matches!(fact, Fact::Settled(SettledFact { round, term: SettledFact::BY_HOLDER, verdict: TaskVerdict::Cancelled, .. })
                if *round == state.round)
        };
        !state.cancel_asked && self.facts().any(is_mark)
    }
}
