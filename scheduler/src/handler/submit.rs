//! Accepts and cancels tasks. `submit` answers when enough disks have the task, or after a while with the true number;
//! once the task is on disk here, it never answers with an error (rule 16).

use crate::blob::BLOBS_PER_TASK_MAX;
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::effect::{CommandRefusal, CommandReply};
use crate::id::{DeviceId, TaskId};
use crate::input::{CommandId, NewTask, UserCommand};
use crate::record::{CancelAsked, Fact, SubmittedFact, keyed_task_id, task_id};
use crate::session::{PeerSession, PeerSessions};
use crate::store::RecordStore;
use crate::task::{AFTER_MAX, PAYLOAD_BYTES_MAX, SPEC_BYTES_MAX, SpecError, TaskSpec, USES_MAX};
use crate::time::MonoTime;
use crate::timers::TimerKind;
use crate::wire::encode_spec;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

/// An unanswered submit.
#[derive(Clone, Debug)]
struct PendingSubmit {
    id: CommandId,
    tasks: Vec<TaskId>,
    /// How many of the tasks, from the first on, are on enough disks.
    stored: usize,
    disks: usize,
    until: MonoTime,
}

/// Unanswered submits. There may be thousands, and each is examined only when something happened to the task that
/// delays it.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingSubmits {
    /// In order of arrival.
    waiting: BTreeMap<u64, PendingSubmit>,
    next: u64,
    /// The submits by the first of their tasks that is not on enough disks.
    held_up_by: BTreeMap<TaskId, BTreeSet<u64>>,
    /// Submits to examine.
    touched: BTreeSet<u64>,
    /// The number of submits by the number of disks they ask for.
    disks: BTreeMap<usize, usize>,
    /// How many peers were live when the submits were last examined.
    live: usize,
}

impl PendingSubmits {
    fn add(&mut self, submit: PendingSubmit) {
        self.touched.insert(self.next);
        *self.disks.entry(submit.disks).or_default() += 1;
        self.waiting.insert(self.next, submit);
        self.next += 1;
    }

    /// Forgets an answered submit.
    fn done(&mut self, submit: &PendingSubmit) {
        if let Some(count) = self.disks.get_mut(&submit.disks) {
            *count -= 1;
            if *count == 0 {
                self.disks.remove(&submit.disks);
            }
        }
        if self.waiting.is_empty() {
            self.held_up_by.clear();
        }
    }

    /// Marks the submits that wait for this task.
    pub(crate) fn touch(&mut self, task: TaskId) {
        if !self.held_up_by.is_empty()
            && let Some(submits) = self.held_up_by.remove(&task)
        {
            self.touched.extend(submits);
        }
    }

    /// The largest number of disks, this one included, that an unanswered submit waits for.
    pub(crate) fn disks_awaited(&self, env: &LocalContext) -> usize {
        self.disks.keys().next_back().map_or(1, |most| *most).max(env.config().ack_disks).max(1)
    }

    /// Answers the submits that are ready.
    pub(crate) fn flush(
        &mut self,
        env: &LocalContext,
        peers: &PeerSessions,
        store: &RecordStore,
        agenda: &mut PendingWork,
    ) {
        if self.waiting.is_empty() {
            return;
        }

        // The others never store it, so nobody waits for them.
        let hosts = peers.members().replica_hosts();
        let can_store = |peer: &PeerSession| peer.is_live() && !peer.stores_nothing();
        let live = hosts.filter(|device| peers.get(*device).is_some_and(can_store)).count();
        let all_anew = core::mem::replace(&mut self.live, live) != live;
        let touched = core::mem::take(&mut self.touched);
        let look_at: Vec<u64> =
            if all_anew { self.waiting.keys().copied().collect() } else { touched.into_iter().collect() };

        for number in look_at {
            let Some(mut submit) = self.waiting.remove(&number) else { continue };
            let late = env.now() >= submit.until;
            let wanted = if late { 1 } else { submit.disks.min(1 + live) };
            while submit.tasks.get(submit.stored).is_some_and(|task| store.disks_of(*task) >= wanted) {
                submit.stored += 1;
            }
            if let Some(task) = submit.tasks.get(submit.stored) {
                self.held_up_by.entry(*task).or_default().insert(number);
                self.waiting.insert(number, submit);
                continue;
            }

            self.done(&submit);
            let disks = disks_of_all(env, peers, store, &submit.tasks);
            let least = submit.tasks.iter().map(|task| store.disks_of(*task)).min().unwrap_or(1);
            agenda.reply(submit.id, CommandReply::Accepted { tasks: submit.tasks, disks, least });
        }

        if let Some(next) = self.waiting.values().map(|submit| submit.until).find(|until| *until > env.now()) {
            agenda.set_earlier(TimerKind::Ack, next);
        }
    }

    /// Takes out the submits with a task that is not on this device's disk.
    fn take_unwritten(&mut self, store: &RecordStore) -> Vec<PendingSubmit> {
        let is_unwritten = |submit: &PendingSubmit| submit.tasks.iter().any(|task| store.disks_of(*task) == 0);
        let taken = self.waiting.extract_if(.., |_, submit| is_unwritten(submit));
        let taken: Vec<_> = taken.map(|(_, submit)| submit).collect();
        taken.iter().for_each(|submit| self.done(submit));
        taken
    }

    /// Marks the submits whose time is up.
    pub(crate) fn touch_late(&mut self, now: MonoTime) {
        self.touched.extend(self.waiting.iter().filter(|(_, submit)| now >= submit.until).map(|(number, _)| *number));
    }
}

/// The devices that have all these tasks, this one first.
fn disks_of_all(env: &LocalContext, peers: &PeerSessions, store: &RecordStore, tasks: &[TaskId]) -> Vec<DeviceId> {
    let has_all = |device: &DeviceId| tasks.iter().all(|task| store.is_stored_by(*task, *device));
    let mut disks = vec![env.me()];
    disks.extend(peers.all().keys().copied().filter(has_all));
    disks
}

fn check(task: &NewTask) -> Result<crate::bytes::Bytes, SpecError> {
    let spec = encode_spec(&task.spec);
    if task.spec.task_type.is_empty() {
        Err(SpecError::NoTaskType)
    } else if task.payload.len() > PAYLOAD_BYTES_MAX {
        Err(SpecError::PayloadTooLarge(task.payload.len()))
    } else if task.spec.blobs.len() > BLOBS_PER_TASK_MAX {
        Err(SpecError::TooManyBlobs(task.spec.blobs.len()))
    } else if let Some(place) = task.spec.batch.filter(|place| !place.is_sound()) {
        Err(SpecError::BatchPlace(place))
    } else if task.spec.speculative && task.spec.side_effects {
        Err(SpecError::CopiesDoHarm)
    } else if task.spec.speculative && task.spec.requirements.exclusive {
        Err(SpecError::CopiesOfExclusive)
    } else if spec.len() > SPEC_BYTES_MAX {
        Err(SpecError::SpecTooLarge(spec.len()))
    } else {
        check_after(&task.spec).map(|()| spec)
    }
}

impl NewTask {
    /// The id that a task with an idempotency key and without `after_new` gets on any device; `None` for other tasks.
    ///
    /// # Errors
    /// No device would accept the task.
    pub fn keyed_id(&self) -> Result<Option<TaskId>, SpecError> {
        let spec = check(self)?;
        if !self.after_new.is_empty() {
            return Ok(None);
        }
        Ok(self.spec.idempotency_key.as_ref().map(|key| keyed_task_id(key, &spec, &self.payload)))
    }
}

/// Checks the dependencies of a specification.
fn check_after(spec: &TaskSpec) -> Result<(), SpecError> {
    if spec.after.len() > AFTER_MAX {
        return Err(SpecError::TooManyDependencies(spec.after.len()));
    }
    if spec.uses.len() > USES_MAX {
        return Err(SpecError::TooManyUses(spec.uses.len()));
    }
    let mut seen = BTreeSet::new();
    if let Some(twice) = spec.after.iter().find(|task| !seen.insert(**task)) {
        return Err(SpecError::DependencyTwice(*twice));
    }
    let mut seen = BTreeSet::new();
    let bad = spec.uses.iter().find(|place| **place as usize >= spec.after.len() || !seen.insert(**place));
    bad.map_or(Ok(()), |place| Err(SpecError::BadUse(*place)))
}

/// An idempotency key belongs to one task.
fn check_key(store: &RecordStore, task: &NewTask, id: TaskId) -> Result<(), CommandRefusal> {
    match task.spec.idempotency_key.as_ref().and_then(|key| store.with_key(key)) {
        Some(earlier) if earlier != id => Err(CommandRefusal::KeyConflict { earlier }),
        _ => Ok(()),
    }
}

impl Scheduler {
    /// Handles a command of this device's user.
    pub(crate) fn handle_command(&mut self, id: CommandId, command: UserCommand) {
        match command {
            UserCommand::Submit { tasks, disks } => match self.submit(tasks) {
                Ok(tasks) => {
                    let disks = disks.unwrap_or(self.env.config().ack_disks).max(1);
                    let until = self.env.now() + self.env.config().ack_timeout;
                    self.commands.submits.add(PendingSubmit { id, tasks, stored: 0, disks, until });
                    self.agenda.set_earlier(TimerKind::Ack, until);
                }
                Err(refusal) => self.agenda.reply(id, CommandReply::Refused(refusal)),
            },
            UserCommand::Cancel(task) => self.cancel(id, task),
            UserCommand::Reopen(task) => self.reopen(id, task, false),
            UserCommand::Read(task) => self.read(id, task),
            UserCommand::Find(prefix) => self.find(id, &prefix),
            UserCommand::List { limit, which } => self.list(id, limit, &which),
            UserCommand::OpenOf(task_type) => self.open_of(id, task_type),
            UserCommand::Batch { batch, which } => self.batch(id, batch, &which),
            UserCommand::Batches { limit } => self.batches(id, limit),
        }
    }

    /// Whether this many tasks can be accepted.
    fn admit(&self, tasks: usize) -> Result<(), CommandRefusal> {
        let members = self.peers.members();
        let me = self.env.me();
        if !members.may_submit(me) || members.is_shut_out(me) {
            return Err(CommandRefusal::MayNotSubmit);
        }
        if !self.disk.is_healthy() {
            return Err(CommandRefusal::Storage);
        }
        if self.store.open().len() + tasks > self.env.config().queue_max {
            return Err(CommandRefusal::QueueFull { limit: self.env.config().queue_max });
        }
        Ok(())
    }

    /// Whether these tasks would be accepted now, ignoring dependencies among them.
    pub(crate) fn would_accept(&self, tasks: &[NewTask]) -> Result<(), CommandRefusal> {
        self.admit(tasks.len())?;
        for (index, task) in tasks.iter().enumerate() {
            let spec = check(task).map_err(|error| CommandRefusal::Spec { index, error })?;
            if let Some(key) = &task.spec.idempotency_key {
                check_key(&self.store, task, keyed_task_id(key, &spec, &task.payload))?;
            }
        }
        Ok(())
    }

    fn submit(&mut self, tasks: Vec<NewTask>) -> Result<Vec<TaskId>, CommandRefusal> {
        self.admit(tasks.len())?;

        let mut accepted: Vec<(TaskId, _, _, _)> = Vec::with_capacity(tasks.len());
        for (index, mut task) in tasks.into_iter().enumerate() {
            for place in core::mem::take(&mut task.after_new) {
                let Some((earlier, ..)) = accepted.get(place as usize) else {
                    return Err(CommandRefusal::Spec { index, error: SpecError::NotEarlier(place) });
                };
                task.spec.after.push(*earlier);
            }
            let spec = check(&task).map_err(|error| CommandRefusal::Spec { index, error })?;

            let nonce = if task.spec.idempotency_key.is_some() { 0 } else { self.commands.accepted.nonce() };
            let id = match &task.spec.idempotency_key {
                Some(key) => keyed_task_id(key, &spec, &task.payload),
                None => task_id(self.env.wall_ms(), &spec, &task.payload, self.env.me(), nonce),
            };
            check_key(&self.store, &task, id)?;
            accepted.push((id, nonce, spec, task));
        }

        let ids = accepted.iter().map(|(id, ..)| *id).collect();
        for (id, nonce, spec, task) in accepted {
            self.accept(id, nonce, spec, task);
        }
        Ok(ids)
    }

    fn accept(&mut self, id: TaskId, nonce: u64, spec: crate::bytes::Bytes, task: NewTask) {
        if self.store.keeps(id) {
            return;
        }

        // A keyed task may have been accepted elsewhere, and may even have ended.
        let accepted_here = task.spec.idempotency_key.is_none();
        let batch = task.spec.batch.map(|place| place.batch);
        self.purger().revive(id);
        self.store.accept(id, Arc::new(task.spec), accepted_here, self.env.now());

        let number = self.commands.accepted.next(id, batch);
        let by = self.env.me();
        let by_inc = self.env.inc();
        let wall_ms = self.env.wall_ms();
        self.write(
            id,
            Fact::Submitted(SubmittedFact { by, by_inc, number, nonce, wall_ms, spec, payload: task.payload }),
        );
    }

    /// Refuses the submits that the disk has no room for. Their tasks have never left this device, and are dropped.
    pub(crate) fn refuse_unwritten(&mut self) {
        let me = self.env.me();
        for submit in self.commands.submits.take_unwritten(&self.store) {
            for task in submit.tasks {
                // A task with a key may have been accepted by another device, too.
                if self.store.get(task).is_some_and(|entry| !entry.is_stored() && entry.acceptors().eq([me])) {
                    self.drop_hot(task);
                }
            }
            self.agenda.reply(submit.id, CommandReply::Refused(CommandRefusal::Storage));
        }
        self.store.sweep();
    }

    fn cancel(&mut self, id: CommandId, task: TaskId) {
        if !self.store.entries().contains_key(&task) {
            // A cancel travels as a fact, and a fact needs its record: fetch that first. An evicted record has ended.
            self.fetch_and_cancel(id, task);
            return;
        }
        self.ask_cancel(task);
        self.settle_dirty();
        let status = self.store.entries()[&task].record().resolve().status();
        self.agenda.reply(id, CommandReply::Status(task, status));
    }

    pub(crate) fn ask_cancel(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let state = entry.record().resolve();
        if !state.is_reportable() {
            let by = self.env.me();
            let round = state.round;
            self.write(task, Fact::CancelAsked(CancelAsked { by, round }));
        }
    }
}
