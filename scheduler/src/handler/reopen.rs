//! Retries a task that ended without a result, which begins a new round (rule 10).

use crate::core::Scheduler;
use crate::effect::{CommandRefusal, CommandReply};
use crate::id::TaskId;
use crate::input::CommandId;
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
        let status = entry.record().resolve().status();
        if !status.is_terminal() || status == Status::Completed {
            if asked || status.is_terminal() {
                return self.agenda.reply(id, CommandReply::Refused(CommandRefusal::NotFailed { status }));
            }
            return self.fetch_and_reopen(id, task);
        }
        self.begin_round(task);
        self.settle_dirty();
        let status = self.store.get(task).map_or(status, |entry| entry.record().resolve().status());
        self.agenda.reply(id, CommandReply::Status(task, status));
    }
}
