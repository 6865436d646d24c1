//! Handles requests, and passes the commands among them to the scheduler.

use crate::event_loop::state::Driver;
use crate::handle::answer::{ReplySender, answer};
use crate::handle::pending::{PendingCommand, error_of_reply};
use crate::handle::request::DriverRequest;
use crate::report;
use crate::telemetry::log_fields::trace_id;
use rc_node_base::clock;
use rc_node_model::reports::{DriverError, PeerReport};
use rc_scheduler::{
    ClusterMember, CommandReply, DeviceId, FoundTask, PeerMessage, SchedulerInput, SchedulerView, Status, TaskId,
    UserCommand,
};

impl Driver {
    pub(crate) fn handle_request(&mut self, request: DriverRequest) {
        if self.shutdown.has_begun() && !matches!(request, DriverRequest::Shutdown { .. }) {
            // Dropping the request also drops its answer channel, which tells the caller that the node is stopping.
            return;
        }

        match request {
            DriverRequest::Submit { mut tasks, disks, answer } => {
                // Clears `side_effects` in the tasks whose handler on this device says that it has none.
                self.attempts.ask_handlers(&mut tasks);
                self.feed_command(UserCommand::Submit { tasks, disks }, PendingCommand::Submit(answer));
            }
            DriverRequest::Task { task, answer: to } => match report::kept(self.core.view(), task, clock::now()) {
                Some(report) => answer(to, Ok(report)),
                None => self.read_record(task, to, |view, found| Ok(report::found(view, found, clock::now()))),
            },
            DriverRequest::Wait { task, waiter } => {
                // `wait` hands the waiter back if the task's record is not on this device.
                if let Some(waiter) = self.requests.wait(task, waiter, self.core.view()) {
                    waiter.answer(task, Err(DriverError::NotFound));
                }
            }
            DriverRequest::Call(call) => call(self),
            DriverRequest::Shutdown { answer } => self.begin_stop(Some(answer)),
        }
    }

    fn feed_command(&mut self, command: UserCommand, pending: PendingCommand) {
        let id = self.requests.add(pending);
        self.feed(SchedulerInput::Command { id, command });
    }

    /// Gives the scheduler a command, and answers with what `read` makes of its reply.
    pub(crate) fn command<T: Send + 'static>(
        &mut self,
        command: UserCommand,
        to: ReplySender<T>,
        read: impl FnOnce(SchedulerView<'_>, CommandReply) -> Result<T, DriverError> + Send + 'static,
    ) {
        self.feed_command(command, PendingCommand::Other(Box::new(move |view, reply| answer(to, read(view, reply)))));
    }

    /// Ends a task as cancelled, unless it turns out to run or to have succeeded.
    pub(crate) fn withdraw(&mut self, task: TaskId, pending: PendingCommand) {
        let id = self.requests.add(pending);
        self.core.withdraw(id, task);
        self.drain();
    }

    /// Gets a task's facts from the disk or from other devices, and answers with what `read` makes of them.
    pub(crate) fn read_record<T: Send + 'static>(
        &mut self,
        task: TaskId,
        to: ReplySender<T>,
        read: impl FnOnce(SchedulerView<'_>, FoundTask) -> Result<T, DriverError> + Send + 'static,
    ) {
        self.command(UserCommand::Read(task), to, move |view, reply| match reply {
            CommandReply::Found(found) => read(view, found),
            other => Err(error_of_reply(other)),
        });
    }

    /// The members of the cluster, starting with this device.
    pub fn peers(&self) -> Vec<PeerReport> {
        let awaits_approval = |device| self.membership.waits(device);
        let mut peers = report::peers(self.core.view(), clock::now().mono, self.links.peers(), awaits_approval);
        for report in &mut peers {
            let peer = self.links.peers().name(report.id);
            report.drops_large_packets = peer.is_some_and(|peer| self.links.client().drops_large_packets(&peer));
        }
        peers
    }

    /// Cancels tasks that have not started in time.
    pub(crate) fn cancel_overdue(&mut self) {
        if clock::is_in_doubt() {
            return;
        }
        for task in self.tasks.take_overdue(clock::now().wall_ms) {
            let view = self.core.view();
            if matches!(view.status(task), Some(Status::Pending | Status::Queued)) {
                tracing::info!(%task, trace_id = %trace_id(view, task), "cancelling: it has not started in time");
                // Nobody waits for the reply.
                self.withdraw(task, PendingCommand::Other(Box::new(|_, _| {})));
            }
        }
    }

    /// Cancels the barred tasks: those that a device queued after it was revoked.
    pub(crate) fn cancel_barred(&mut self) {
        for task in self.tasks.veto.take_barred(self.core.view()) {
            let trace_id = trace_id(self.core.view(), task);
            tracing::warn!(%task, %trace_id, "cancelling: it was queued by a device after its revocation");
            self.feed_command(UserCommand::Cancel(task), PendingCommand::Other(Box::new(|_, _| {})));
        }
    }

    /// Marks a device as having left, on this device and on all others.
    pub fn remove_member(&mut self, device: DeviceId) {
        self.change_member(device, |member| ClusterMember { retired: true, ..member });
    }

    /// Announces whether this device stores records for others. Does nothing if that has not changed.
    pub fn store_for_others(&mut self, hosts_replicas: bool) {
        self.change_member(self.core.view().me(), |member| {
            if member.hosts_replicas == hosts_replicas {
                member
            } else {
                ClusterMember { version: member.version + 1, hosts_replicas, ..member }
            }
        });
    }

    fn change_member(&mut self, device: DeviceId, change: impl FnOnce(ClusterMember) -> ClusterMember) {
        if let Some(member) = self.core.view().members().get(device).copied() {
            // The scheduler learns the change in the same way as from another device, and passes it on.
            let message = PeerMessage::Members(vec![change(member)]);
            self.feed(SchedulerInput::Message { from: self.core.view().me(), message });
        }
    }
}
