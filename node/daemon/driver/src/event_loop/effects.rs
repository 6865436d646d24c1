//! Feeds the scheduler and hands each of its effects to the part that carries it out. No effect feeds the scheduler
//! an input synchronously.

use crate::attempts::definition;
use crate::event_loop::state::Driver;
use crate::tasks::task_blobs;
use rc_scheduler::{DiskEntry, Effect, SchedulerEvent, SchedulerInput};

impl Driver {
    /// Gives the scheduler an input and carries out all resulting effects.
    pub(crate) fn feed(&mut self, input: SchedulerInput) {
        if let SchedulerInput::Attempt { task, event: rc_scheduler::AttemptEvent::Ended(_), .. } = &input {
            self.tasks.attempt_ended(*task);
        }
        self.core.handle(input);
        self.drain();
    }

    /// Carries out effects until the scheduler is idle.
    pub fn drain(&mut self) {
        while let Some(effect) = self.core.poll() {
            self.carry_out(effect);
        }
        self.attempts.fetch_ahead(self.core.view());
    }

    fn carry_out(&mut self, effect: Effect) {
        let view = self.core.view();
        let capacity = self.capacity.current();

        match effect {
            Effect::Persist { upto, entries } => self.persist(upto, entries),
            Effect::Load { task } => self.disk.load(task),
            Effect::Send { to, message } => self.links.send(to, &message),
            Effect::Gossip(record) => self.links.gossip(&record),
            Effect::Start(start) if self.tasks.veto.bars(view, start.task) => {
                self.attempts.refuse(&start, self.core.fed_at().mono, "it was queued by a device after its revocation");
            }
            Effect::Start(start) => {
                let form = definition::form_of(&start.spec, &self.tasks.system_tasks, view);
                self.attempts.start(start, form, self.core.fed_at().mono, view, capacity);
            }
            Effect::Stop { task, epoch, why } => self.attempts.stop(task, epoch, why, view),
            Effect::Suspend { task, epoch } => self.attempts.suspend(task, epoch, view),
            Effect::Resume { task, epoch } => self.attempts.resume(task, epoch, view, capacity),
            Effect::Continue { task, epoch, later } => self.attempts.continue_as(task, epoch, later),
            Effect::Reply { id, reply } => self.requests.handle_reply(id, reply, view, &mut self.tasks),
            Effect::Notify(event) => self.notify(event),
        }
    }

    /// Updates the parts that mirror the scheduler's records, and writes the entries to disk.
    fn persist(&mut self, upto: u64, entries: Vec<DiskEntry>) {
        let view = self.core.view();
        for entry in &entries {
            match entry {
                DiskEntry::Fact(task, fact) | DiskEntry::Ended(task, fact, _) => {
                    task_blobs::note(self.attempts.blobs(), *task, fact, view);
                    self.tasks.note(*task, fact, view);
                }
                DiskEntry::Drop(task) | DiskEntry::Purge(task, _) => {
                    self.attempts.blobs().forget(*task);
                    self.tasks.forget(*task);
                    self.requests.record_removed(*task);
                }
                DiskEntry::Member(member) => {
                    self.membership.member_changed(member, view);
                    if member.retired || member.revoked {
                        self.attempts.blobs().set_departed(crate::submit::blob_replicas::departed(view));
                    }
                }
                DiskEntry::Forget(..) | DiskEntry::PurgedNumbers(..) | DiskEntry::Clock { .. } => {}
            }
        }

        self.disk.persist(upto, entries);
    }

    fn notify(&mut self, event: SchedulerEvent) {
        let view = self.core.view();
        self.telemetry.log_event(&event, view);
        if matches!(
            event,
            SchedulerEvent::PeerHeard { .. } | SchedulerEvent::PeerLost { .. } | SchedulerEvent::Woke { .. }
        ) {
            self.device_changes.send_replace(());
        }

        match event {
            SchedulerEvent::Settled { task } => {
                task_blobs::note_end(self.attempts.blobs(), task, view);
                self.requests.answer_waiters(task, view);
            }
            SchedulerEvent::PeerHeard { .. } => self.membership.peer_heard(),
            SchedulerEvent::PeerLost { device, .. } => self.links.reset(device),
            SchedulerEvent::HeardThrough { device, by } => self.links.connect_through(device, by),
            _ => {}
        }

        if !self.tasks.is_about_system_task(&event, view) {
            self.telemetry.publish(event, self.core.fed_at(), view, &self.attempts, &mut self.disk);
        }
    }
}
