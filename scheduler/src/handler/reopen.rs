//! Retries a task that ended without a result, which begins a new round (rule 10).

use crate::core::Scheduler;
use crate::effect::{CommandRefusal, CommandReply};
use crate::id::{Epoch, TaskId};
use crate::input::CommandId;
use crate::record::{Fact, ReopenedFact};
use crate::replication::LoadPurpose;
use crate::task::Status;

impl Scheduler {
    /// Handles a retry command. The end must be known here and reportable; if it is not, the peers are asked first,
    /// unless they have been.
    pub(crate) fn reopen(&mut self, id: CommandId, task: TaskId, asked: bool) {
        if !self.disk.is_healthy() {
            return self.agenda.reply(id, CommandReply::Refused(CommandRefusal::Storage));
        }
        let Some(entry) = self.store.get(task) else {
            if !self.replication.load(&self.store, task, LoadPurpose::Reopen(id)) {
                self.fetch_and_reopen(id, task);
            }
            return;
        };
        let state = entry.record().resolve();
        let status = state.status();
        let Some(settled) = state.settled.filter(|_| status.is_terminal() && status != Status::Completed) else {
            if asked || status.is_terminal() {
                return self.agenda.reply(id, CommandReply::Refused(CommandRefusal::NotFailed { status }));
            }
            return self.fetch_and_reopen(id, task);
        };
        let (round, settled_term) = (state.round + 1, settled.term);
        let epoch = state.fence.map_or(Epoch(0), |lease| lease.epoch);
        let by = self.env.me();
        self.write(task, Fact::Reopened(ReopenedFact { round, by, settled_term, epoch }));
        self.settle_dirty();
        let status = self.store.get(task).map_or(status, |entry| entry.record().resolve().status());
        self.agenda.reply(id, CommandReply::Status(task, status));
    }
}
