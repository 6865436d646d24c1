//! Simulates clients: they submit, repeat unanswered submits, cancel, retry, read, and record all replies.

use super::SimWorld;
use super::event::SimEvent;
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::invariants;
use crate::oracle::{DeviceSet, ObservedAcceptance};
use crate::workload::{ClientOp, batch_of};
use rc_membership::CertifiedRights;
use rc_scheduler::{
    BatchPlace, CommandRefusal, CommandReply, FactRecord, FoundTask, NewTask, SchedulerInput, Status, TaskId, USES_MAX,
    UserCommand,
};

/// A command that is not yet answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingClientCommand {
    pub(crate) device: usize,
    kind: ClientCommandKind,
    since: TrueMicros,
}

#[derive(Clone, Copy, Debug)]
enum ClientCommandKind {
    Submit(usize),
    Cancel(TaskId),
    Reopen(TaskId),
    Read(TaskId),
    /// A request for the report of the batch that begins with this script.
    Batch(usize),
    /// A device asks for the logs of the schedule.
    Logs,
    /// A request for the tasks that have not ended.
    ListOpen,
}

impl SimWorld {
    pub(crate) fn client(&mut self, op: ClientOp) {
        let (ClientOp::Submit(_, device, _)
        | ClientOp::Share(_, device, _)
        | ClientOp::Cancel(_, device)
        | ClientOp::Reopen(_, device)
        | ClientOp::Read(_, device)
        | ClientOp::Batch(_, device)
        | ClientOp::ListOpen(device)) = op
        else {
            return match op {
                ClientOp::Check(script) => self.check_submit(script),
                ClientOp::Annotate(task) => (0..self.n()).for_each(|device| self.annotate(device, task)),
                _ => {}
            };
        };
        if !self.devices[device].is_awake() {
            // A client is bound to its device, but it may send a request with an idempotency key to another device at
            // once.
            let keyed =
                matches!(op, ClientOp::Submit(script, ..) if self.scripts[script].spec.idempotency_key.is_some());
            let elsewhere = if keyed { self.dice.clients.index(self.n()) } else { device };
            let op = match op {
                ClientOp::Submit(script, _, again) => ClientOp::Submit(script, elsewhere, again),
                other => other,
            };
            if !self.healed {
                self.queue.push(self.now + SECOND, SimEvent::Client(op));
            }
            return;
        }
        match op {
            ClientOp::Submit(script, device, _) => self.submit(script, device),
            ClientOp::Cancel(task, device) => {
                self.oracle.cancels.entry(task).or_insert(self.now);
                self.oracle.again.remove(&task);
                self.ask(device, ClientCommandKind::Cancel(task), UserCommand::Cancel(task));
            }
            ClientOp::Reopen(task, device) => {
                self.oracle.reopens.insert(task);
                self.ask(device, ClientCommandKind::Reopen(task), UserCommand::Reopen(task));
            }
            ClientOp::Read(task, device) => self.ask(device, ClientCommandKind::Read(task), UserCommand::Read(task)),
            ClientOp::Batch(first, device) => {
                let command = UserCommand::Batch { batch: batch_of(first), which: Status::ALL.to_vec() };
                let asked = invariants::batch_reports_are_true::asked(self, first);
                self.batch_asks.insert(self.next_command + 1, asked);
                self.ask(device, ClientCommandKind::Batch(first), command);
            }
            ClientOp::ListOpen(device) => {
                let which = Status::ALL.iter().copied().filter(|status| !status.is_terminal()).collect();
                self.ask(device, ClientCommandKind::ListOpen, UserCommand::List { limit: 1_000, which });
            }
            ClientOp::Share(task, device, with) => {
                let (now, with) = (self.devices[device].clock.read(self.now), self.devices[with].id);
                self.devices[device].core.iter_mut().for_each(|core| core.share(now, &[task], with));
                self.drain(device);
            }
            ClientOp::Check(_) | ClientOp::Annotate(_) => {}
        }
    }

    /// A device has reported an end. While a disk is full, which leaves its device with old news, a client asks a
    /// second later which tasks are open.
    pub(crate) fn list_after_end(&mut self, device: usize) {
        if self.told_by.is_some() && self.devices.iter().any(|device| device.disk.full) {
            self.queue.push(self.now + SECOND, SimEvent::Client(ClientOp::ListOpen(device)));
        }
    }

    /// A device asks for the logs of its schedule.
    pub(crate) fn ask_for_logs(&mut self, device: usize, command: UserCommand) {
        self.ask(device, ClientCommandKind::Logs, command);
    }

    /// A device submits a task of its schedule.
    pub(crate) fn submit_alone(&mut self, device: usize, script: usize) {
        let tasks = vec![self.scripts[script].task(script)];
        self.ask(device, ClientCommandKind::Submit(script), UserCommand::Submit { tasks, disks: None });
    }

    /// A device withdraws a task of its schedule.
    pub(crate) fn withdraw(&mut self, device: usize, task: TaskId) {
        self.oracle.cancels.entry(task).or_insert(self.now);
        self.next_command += 1;
        let (id, now) = (self.next_command, self.devices[device].clock.read(self.now));
        self.pending
            .insert(id, PendingClientCommand { device, kind: ClientCommandKind::Cancel(task), since: self.now });
        self.devices[device].core.iter_mut().for_each(|core| core.withdraw(now, id, task));
        self.drain(device);
    }

    fn ask(&mut self, device: usize, kind: ClientCommandKind, command: UserCommand) {
        self.next_command += 1;
        let id = self.next_command;
        self.pending.insert(id, PendingClientCommand { device, kind, since: self.now });
        self.feed(device, SchedulerInput::Command { id, command });
    }

    fn submit(&mut self, script: usize, device: usize) {
        let batch = self.scripts[script].batch;
        // A client that knows the end does not repeat the submit: after the record is purged, it would create another
        // task.
        if self.tasks.get(&script).is_some_and(|task| self.oracle.told.keys().any(|(told, _)| told == task)) {
            return;
        }
        let tasks = (script..=script + batch).map(|index| self.new_task(index, script)).collect();
        self.queue.push(self.now + 5 * SECOND, SimEvent::Client(ClientOp::Check(script)));
        self.ask(device, ClientCommandKind::Submit(script), UserCommand::Submit { tasks, disks: None });
    }

    /// The task of a script in the command that begins with the script `first`.
    fn new_task(&mut self, index: usize, first: usize) -> NewTask {
        let mut after_new = self.after_new.get(&index).cloned().unwrap_or_default();
        if let Some(after) = self.scripts[index].after.take() {
            let mut waits: Vec<usize> = core::iter::once(after).chain(self.scripts[index].also_after.clone()).collect();
            waits.sort_unstable();
            waits.dedup();
            let (with, before): (Vec<_>, Vec<_>) = waits.into_iter().partition(|other| *other >= first);
            let known = before.iter().filter_map(|other| self.tasks.get(other).copied());
            let known: std::collections::BTreeSet<TaskId> = known.collect();
            self.scripts[index].spec.after.extend(known);
            after_new = with.into_iter().map(|other| (other - first) as u32).collect();
            let all = self.scripts[index].spec.after.len() + after_new.len();
            if self.scripts[index].uses {
                self.scripts[index].spec.uses = (0..all.min(USES_MAX) as u32).collect();
            }
            self.after_new.insert(index, after_new.clone());
        }
        let mut task = NewTask { after_new, ..self.scripts[index].task(index) };
        if !self.scripts[first].asks.is_empty() {
            let (index, of) = ((index - first) as u32, self.scripts[first].batch as u32 + 1);
            task.spec.batch = Some(BatchPlace { batch: batch_of(first), index, of });
        }
        task
    }

    fn check_submit(&mut self, script: usize) {
        let answered = self.oracle.accepted.values().any(|accepted| accepted.script == script);
        let waits =
            self.pending.values().any(|p| matches!(p.kind, ClientCommandKind::Submit(other) if other == script));
        if answered || self.healed {
            return;
        }
        // A full disk is no excuse: it says so.
        let answers = |disk: &super::SimDisk| disk.full || !disk.is_busy();
        let alive = |p: &super::PendingClientCommand| {
            self.devices[p.device].is_awake() && answers(&self.devices[p.device].disk)
        };
        if waits && self.devices.iter().all(|d| d.disk.slow == 0) && self.pending.values().all(alive) {
            let name = format!("no answer to the submit of t{script} after 5 s");
            self.fail("a_submit_is_answered_in_time", name);
        } else if self.scripts[script].spec.idempotency_key.is_some() {
            let device = self.dice.clients.index(self.n());
            self.queue.push(self.now + SECOND, SimEvent::Client(ClientOp::Submit(script, device, true)));
        }
    }

    /// Reads every accepted task and batch at every device; the answers are collected in `reads` and `batch_reads`.
    pub fn read_everything(&mut self) {
        // The tasks of a year are more than a device asks the others about at once.
        let is_left_out = |task: &TaskId| self.has_catalog() && self.oracle.purged.contains_key(task);
        let tasks: Vec<TaskId> = self.oracle.accepted.keys().copied().filter(|task| !is_left_out(task)).collect();
        for task in tasks {
            for device in 0..self.n() {
                self.queue.push(self.now + device as u64 * MS, SimEvent::Client(ClientOp::Read(task, device)));
            }
        }
        for first in (0..self.scripts.len()).filter(|first| !self.scripts[*first].asks.is_empty()) {
            for device in 0..self.n() {
                self.queue.push(self.now + device as u64 * MS, SimEvent::Client(ClientOp::Batch(first, device)));
            }
        }
    }

    pub(crate) fn reply(&mut self, device: usize, id: u64, reply: CommandReply) {
        let Some(pending) = self.pending.remove(&id) else {
            self.fail(
                "a_command_is_answered_once",
                format!("d{device} answers command {id}, which has no open request"),
            );
            return;
        };
        match (pending.kind, reply) {
            (ClientCommandKind::Submit(script), CommandReply::Accepted { tasks, disks, .. }) => {
                self.accepted(device, script, &tasks, &disks);
                self.due_answered(device, script, true);
            }
            (ClientCommandKind::Submit(script), CommandReply::Refused(refusal)) => {
                self.refused(device, script, &refusal);
                self.due_answered(device, script, false);
            }
            (ClientCommandKind::Logs, CommandReply::Tasks { tasks, .. }) => self.logs_arrive(device, &tasks),
            (ClientCommandKind::ListOpen, CommandReply::Tasks { tasks, .. }) => {
                invariants::told_open(self, device, pending.since, &tasks);
            }
            (ClientCommandKind::Reopen(task), CommandReply::Status(..)) => _ = self.oracle.again.insert(task),
            (_, CommandReply::Status(task, status)) => {
                if let Some(core) = &self.devices[device].core
                    && core.view().record(task).is_some()
                {
                    invariants::told_status(self, device, task, status);
                }
            }
            (_, CommandReply::Found(FoundTask { task, facts, .. })) => {
                let record = FactRecord::from_facts(facts);
                invariants::told_record(self, device, task, &record);
                self.reads.insert((task, device), record.resolve().status());
            }
            (ClientCommandKind::Batch(first), reply) => {
                let asked = self.batch_asks.remove(&id).unwrap_or_default();
                invariants::told_batch(self, device, first, &asked, &reply);
            }
            (
                ClientCommandKind::Read(task) | ClientCommandKind::Cancel(task) | ClientCommandKind::Reopen(task),
                CommandReply::NotFound,
            ) => {
                invariants::told_not_found(self, device, id, pending.since, task);
            }
            _ => {}
        }
    }

    fn refused(&mut self, device: usize, script: usize, refusal: &CommandRefusal) {
        match refusal {
            CommandRefusal::Storage if self.devices[device].disk.full || self.healed => {
                // The same request with a key may be accepted elsewhere.
                let refused = script..=script + self.scripts[script].batch;
                self.oracle.refused.extend(refused.filter(|one| self.scripts[*one].spec.idempotency_key.is_none()));
            }
            CommandRefusal::MayNotSubmit if !self.has_right(device, device, CertifiedRights::SUBMIT) => {}
            CommandRefusal::KeyConflict { earlier } if self.is_rival(script, *earlier) => {}
            // A refused submit leaves nothing behind and may be repeated.
            CommandRefusal::QueueFull { limit } if *limit == self.devices[device].config.queue_max && self.healed => {}
            CommandRefusal::QueueFull { limit } if *limit == self.devices[device].config.queue_max => {
                self.queue.push(self.now + SECOND, SimEvent::Client(ClientOp::Submit(script, device, true)));
            }
            _ => self.fail("a_good_submit_is_accepted", format!("t{script} at d{device}: {refusal:?}")),
        }
    }

    /// Whether the task belongs to another script with the same idempotency key.
    fn is_rival(&self, script: usize, task: TaskId) -> bool {
        let key = |script: usize| self.scripts[script].spec.idempotency_key.as_ref();
        self.names.script(task).is_some_and(|other| other != script && key(other) == key(script))
    }

    fn accepted(&mut self, device: usize, first: usize, tasks: &[TaskId], disks: &[rc_scheduler::DeviceId]) {
        let named: Vec<usize> = disks.iter().filter_map(|d| self.names.index(*d)).collect();
        // If two hosts share a key, the reply does not tell whose disk is meant.
        let disks = DeviceSet::of(self.n(), |i| named.contains(&i) && self.duplicate_of(i).is_none());
        for (after, device) in self.scripts[first].asks.clone() {
            self.queue.push(self.now + after, SimEvent::Client(ClientOp::Batch(first, device)));
        }
        for (script, task) in (first..).zip(tasks) {
            self.names.task(*task, script);
            if self.certified.void.contains(task) {
                continue;
            }
            let with = self.after_new.remove(&script).unwrap_or_default();
            self.scripts[script].spec.after.extend(with.into_iter().map(|place| tasks[place as usize]));
            invariants::accepted(self, device, script, *task, disks);
            self.tasks.insert(script, *task);
            let fresh = !self.oracle.accepted.contains_key(task);
            let at = self.now;
            let entry = self.oracle.accepted.entry(*task).or_insert(ObservedAcceptance { script, at, disks });
            entry.disks.0 |= disks.0;
            if !fresh {
                continue;
            }
            let n = self.n();
            if self.plan.class == FaultClass::Clients {
                for device in 0..n {
                    self.queue.push(self.now, SimEvent::Client(ClientOp::Read(*task, device)));
                }
            }
            if let Some((with, after)) = self.scripts[script].shared_with {
                self.queue.push(self.now + after, SimEvent::Client(ClientOp::Share(*task, device, with)));
            }
            if let Some(after) = self.scripts[script].annotated_after {
                self.queue.push(self.now + after, SimEvent::Client(ClientOp::Annotate(*task)));
            }
            if let Some(after) = self.scripts[script].cancel_after {
                let client = self.dice.clients.index(n);
                self.queue.push(self.now + after, SimEvent::Client(ClientOp::Cancel(*task, client)));
            }
            if let Some(after) = self.scripts[script].again_after {
                let client = self.dice.clients.index(n);
                self.queue.push(self.now + after, SimEvent::Client(ClientOp::Reopen(*task, client)));
            }
            if self.dice.clients.chance(200_000) {
                let client = self.dice.clients.index(n);
                let wait = self.dice.clients.skewed(0, 5 * SECOND);
                self.queue.push(self.now + wait, SimEvent::Client(ClientOp::Read(*task, client)));
            }
        }
    }
}
