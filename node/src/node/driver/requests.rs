//! Handles requests: answers them from local data, or passes them to the scheduler.

use super::handle::{DriverError, NodeStatus};
use super::meter::ALERT_CELL;
use super::report;
use super::request::{Pending, Request, answer};
use super::run::Driver;
use super::waiters::Waiter;
use crate::base::clock;
use crate::running::conventions::is_keeper;
use rc_scheduler::{Capacity, Command, Input, Liveness, NewTask, TaskId, Unmet};

/// The name for the last task accepted on this device.
const LAST: &str = "last";

impl Driver {
    pub(super) fn handle_request(&mut self, request: Request) {
        if self.stopping.is_some() && !matches!(request, Request::Shutdown { .. }) {
            // Dropping the request also drops its answer channel, which tells the caller that the node is stopping.
            return;
        }
        match request {
            Request::Submit { mut tasks, disks, answer } => {
                self.ask_handlers(&mut tasks);
                self.command(Command::Submit { tasks, disks }, Pending::Submit(answer));
            }
            Request::Cancel { task, answer } => self.command(Command::Cancel(task), Pending::Cancel(answer)),
            Request::Reopen { task, answer } => self.command(Command::Reopen(task), Pending::Cancel(answer)),
            Request::Task { task, answer: to } => match report::kept(self.core.view(), task, clock::now()) {
                Some(report) => answer(to, Ok(report)),
                None => self.command(Command::Read(task), Pending::Task(to)),
            },
            Request::Wait { task, waiter } => {
                if let Some(waiter) = self.wait(task, waiter) {
                    waiter.answer(task, Err(DriverError::NotFound));
                }
            }
            Request::WaitMany { mut tasks, ended, answer: to } => {
                tasks.retain(|task| self.wait(*task, Waiter::Many(ended.clone())).is_some());
                answer(to, Ok(tasks));
            }
            Request::History { task, answer: to } => match self.core.view().record(task) {
                Some(record) => answer(to, Ok(report::history(record))),
                None => self.command(Command::Read(task), Pending::History(to)),
            },
            Request::Find { prefix, answer: to } => {
                if prefix == LAST {
                    answer(to, Ok(self.last_accepted.into_iter().collect()));
                } else if let Some(task) = prefix.parse().ok().filter(|task| self.keeps(*task)) {
                    answer(to, Ok(vec![task]));
                } else {
                    self.command(Command::Find(prefix), Pending::Find(to));
                }
            }
            Request::List { limit, which, answer } => {
                self.command(Command::List { limit, which }, Pending::List(answer));
            }
            Request::OpenOf { task_type, answer } => self.command(Command::OpenOf(task_type), Pending::List(answer)),
            Request::Batch { batch, which, answer } => {
                self.command(Command::Batch { batch, which }, Pending::Batch(answer));
            }
            Request::Batches { limit, answer } => self.command(Command::Batches { limit }, Pending::Batches(answer)),
            Request::Readings { look, answer: to } => {
                answer(to, Ok(self.core.view().has_readings()));
                if look {
                    self.feed(Input::Look);
                }
            }
            Request::Peers { answer: to } => {
                let waits = |device| self.certified.waits(device);
                answer(to, Ok(report::peers(self.core.view(), clock::now().mono, &self.peers, waits)));
            }
            Request::Schedules { task_type, answer } => self.wait_for_schedules(task_type, answer),
            Request::Explain { task, answer: to } => {
                let view = self.core.view();
                match view.record(task).and_then(|record| report::explain(view, task, record, view.live(task))) {
                    Some(explanation) => answer(to, Ok(explanation)),
                    None => self.command(Command::Read(task), Pending::Explain(to)),
                }
            }
            Request::Plan { tasks, ended, answer: to } => {
                let view = self.core.view();
                let plans = || tasks.iter().map(|task| report::plan(view, task, &ended)).collect();
                answer(to, view.would_accept(&tasks).map(|()| plans()).map_err(DriverError::Refused));
            }
            Request::Holder { task, epoch, answer: to } => {
                let record = self.core.view().record(task);
                answer(to, Ok(record.and_then(|record| report::holder(record, epoch))));
            }
            Request::Copies { task, answer: to } => answer(to, Ok(self.copies(task))),
            Request::ReplicaSet { task, answer: to } => answer(to, Ok(self.core.view().replica_set(task))),
            Request::Ended { ask, answer } => self.ended_part(&ask, answer),
            Request::Status { answer: to } => answer(to, Ok(self.status())),
            Request::Metrics { answer: to } => answer(to, Ok(Box::new(self.metrics()))),
            Request::AlertOver { name, answer: to } => {
                self.disk.delete_cell(&format!("{ALERT_CELL}{name}"));
                answer(to, Ok(()));
            }
            Request::Invite { answer: to } => {
                answer(to, Ok(self.invitations.ticket().to_string()));
            }
            Request::Forget { device, answer: to } => {
                self.remove_member(device);
                answer(to, Ok(()));
            }
            Request::Leave { force, answer: to } => answer(to, Ok(self.leave(force))),
            Request::Shutdown { answer } => self.begin_stop(Some(answer)),
        }
    }

    /// Marks tasks as free of side effects if their handler on this device says so. Not those with a key: the same
    /// request must be the same task on every device.
    fn ask_handlers(&self, tasks: &mut [NewTask]) {
        for spec in tasks.iter_mut().map(|task| &mut task.spec) {
            if spec.side_effects && spec.idempotency_key.is_none() {
                let handler = self.executor.registry().get(&spec.task_type);
                spec.side_effects = handler.is_none_or(|handler| handler.side_effects());
            }
        }
    }

    pub(super) fn command(&mut self, command: Command, pending: Pending) {
        let id = self.next_command;
        self.next_command += 1;
        self.pending.insert(id, pending);
        self.feed(Input::Command { id, command });
    }

    fn keeps(&self, task: TaskId) -> bool {
        self.core.view().keeps(task)
    }

    /// Adds a waiter, or answers it at once if the task has ended. Returns it if the task's record is not on this
    /// device.
    fn wait(&mut self, task: TaskId, waiter: Waiter) -> Option<Waiter> {
        let view = self.core.view();
        let Some(record) = view.record(task) else { return Some(waiter) };
        if !record.resolve().is_reportable() {
            self.waiters.add(task, waiter);
            return None;
        }
        match report::kept(view, task, clock::now()) {
            Some(report) => waiter.answer(task, Ok(report)),
            None => return Some(waiter),
        }
        None
    }

    /// Answers those who wait for a task whose end may now be reported.
    pub(super) fn answer_waiters(&mut self, task: TaskId) {
        let mut waiters = self.waiters.take(task);
        let Some(last) = waiters.pop() else { return };
        let report = report::kept(self.core.view(), task, clock::now()).ok_or(DriverError::NotFound);
        for waiter in waiters {
            waiter.answer(task, report.clone());
        }
        last.answer(task, report);
    }

    /// A task's record is removed from this device, so those who wait must ask other devices.
    pub(super) fn record_removed(&mut self, task: TaskId) {
        self.keepers.forget(task);
        self.aliases.index().forget(task);
        for waiter in self.waiters.take(task) {
            waiter.answer(task, Err(DriverError::NotFound));
        }
    }

    pub(super) fn status(&self) -> NodeStatus {
        let view = self.core.view();
        let links = self.client.stats().peers;
        let keepers = self.keepers.counts(view);
        let online = || view.peers().filter(|peer| peer.liveness == Liveness::Online);
        // A forgotten device that is back works as long as it is online.
        let guests = online().filter(|peer| view.members().has_left(peer.device)).count();
        NodeStatus {
            id: view.me(),
            name: self.name.to_string(),
            incarnation: view.incarnation(),
            synced: view.is_synced(),
            listening: self.listening.borrow().iter().map(ToString::to_string).collect(),
            peers_up: 1 + online().count(),
            members: view.members().present().count() + guests,
            tasks_open: view.open_tasks().saturating_sub(keepers.open),
            tasks_kept: view.kept_tasks().saturating_sub(keepers.kept),
            tasks_resting: view.evicted_tasks().saturating_sub(keepers.resting),
            running: view.running().count(),
            waiting: view.waiting(clock::now().mono, |task_type| !is_keeper(task_type)),
            storage_healthy: view.is_storage_healthy(),
            storage_found: self.disk_found.clone(),
            blocked: blocked(&self.capacity),
            last_batch: view.newest_batch(),
            uptime_s: clock::now().mono.since(self.started).as_ms() / 1000,
            disk_syncs: self.disk.syncs(),
            frames_out: links.values().map(|link| link.frames_out).sum(),
            frame_bytes_out: links.values().map(|link| link.bytes_out).sum(),
        }
    }
}

/// Why this device accepts no work, in the same words as `explain`.
fn blocked(capacity: &Capacity) -> Vec<String> {
    let why = |by| capacity.blocked_why.get(by).cloned().unwrap_or_default();
    capacity.blocked.iter().map(|by| Unmet::Blocked { by: *by, why: why(by) }.to_string()).collect()
}
