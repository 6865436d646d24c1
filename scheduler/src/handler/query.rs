//! Reads tasks: one without a record here is looked up on all peers; "not found" is answered only if every member has
//! replied (rule 17).

mod known;

use super::batch::{bits, known_of_batches};
use super::{PendingCommands, patience};
use crate::core::{PendingWork, Scheduler};
use crate::effect::{CommandReply, FoundTask};
use crate::holder::LeaseHolder;
use crate::id::{DeviceId, TaskId};
use crate::input::CommandId;
use crate::message::{PeerMessage, ProgressUpdate, QueryReply, QuerySubject, RecordQuery};
use crate::record::{FactRecord, MergeOutcome};
use crate::replication::LoadPurpose;
use crate::store::LiveState;
use crate::task::Status;
use crate::time::MonoTime;
use crate::timers::TimerKind;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use known::{LocalAnswer, matching, newest_first, short};

/// Most tasks in one answer.
const TASKS_MAX: usize = 1_000;
/// Most tasks that a search by prefix returns.
pub const FOUND_MAX: usize = 16;
/// Most queries in progress; further ones are answered with what is known here.
const QUERIES_MAX: usize = 1_024;

#[derive(Clone, Debug)]
enum QueryPurpose {
    Read(TaskId),
    Cancel(TaskId),
    Withdraw(TaskId),
    Reopen(TaskId),
    Many(usize),
}

#[derive(Clone, Debug)]
struct PendingQuery {
    command: CommandId,
    purpose: QueryPurpose,
    waiting: BTreeSet<DeviceId>,
    found: BTreeMap<TaskId, FactRecord>,
    /// Progress of running attempts, as their holders reported it.
    live: BTreeMap<TaskId, LiveState>,
    /// Records being read from this device's disk.
    loading: BTreeSet<TaskId>,
    /// This device's own disk did not answer in time.
    late: bool,
    more: bool,
    answered: BTreeSet<DeviceId>,
    until: MonoTime,
}

/// A peer's query whose answer waits for this device's disk.
#[derive(Clone, Debug)]
struct ServedQuery {
    found: BTreeMap<TaskId, FactRecord>,
    loading: BTreeSet<TaskId>,
    /// Whether the answer includes payloads.
    whole: bool,
    more: bool,
    until: MonoTime,
}

/// Queries in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenQueries {
    next: u64,
    pending: BTreeMap<u64, PendingQuery>,
    served: BTreeMap<(DeviceId, u64), ServedQuery>,
}

impl OpenQueries {
    /// A number for a new query.
    pub(super) const fn next_number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// Adds a holder's progress report, which arrives before its answer about the task.
    pub(super) fn add_live(&mut self, from: DeviceId, live: &ProgressUpdate) {
        for pending in self.pending.values_mut().filter(|pending| pending.waiting.contains(&from)) {
            if pending.live.len() < TASKS_MAX {
                pending.live.insert(live.task, live.clone().into());
            }
        }
    }

    /// Adds a record read from disk for a query of this device's user.
    fn add_loaded(&mut self, id: u64, task: TaskId, record: Option<&FactRecord>) {
        let Some(pending) = self.pending.get_mut(&id) else { return };
        if pending.loading.remove(&task)
            && let Some(record) = record
        {
            let whole = !matches!(pending.purpose, QueryPurpose::Many(_));
            let record = if whole { record.clone() } else { short(record) };
            let found = pending.found.entry(task).or_default();
            for fact in record.facts() {
                // Facts that another device sent meanwhile are the same.
                let _: MergeOutcome = found.merge(fact.clone());
            }
        }
    }

    /// Adds the answer of a peer, if it was awaited. Returns what the query is for.
    fn add_reply(&mut self, from: DeviceId, reply: &QueryReply) -> Option<&QueryPurpose> {
        let pending = self.pending.get_mut(&reply.id)?;
        if !pending.waiting.remove(&from) {
            return None;
        }
        pending.answered.insert(from);
        pending.more |= reply.more;
        for (task, fact) in &reply.facts {
            // A fact with its long parts and the same one without are not a conflict.
            let _: MergeOutcome = pending.found.entry(*task).or_default().merge(fact.clone());
        }
        if pending.found.len() > 2 * TASKS_MAX {
            // The oldest make room, because the last device to answer may have the newest.
            newest_first(&pending.found).iter().skip(TASKS_MAX).for_each(|task| _ = pending.found.remove(task));
            pending.more = true;
        }
        Some(&pending.purpose)
    }

    /// A peer will not answer any more. Returns the queries that waited for it.
    fn give_up_on(&mut self, device: DeviceId) -> Vec<u64> {
        let waited = |(id, pending): (&u64, &mut PendingQuery)| pending.waiting.remove(&device).then_some(*id);
        self.pending.iter_mut().filter_map(waited).collect()
    }

    /// Waits no longer for answers whose time is up. Returns the queries that can be answered now.
    fn end_late(&mut self, now: MonoTime) -> Vec<u64> {
        self.served.retain(|_, served| now < served.until);
        let late = self.pending.iter_mut().filter(|(_, pending)| now >= pending.until);
        let end = |(id, pending): (&u64, &mut PendingQuery)| {
            pending.waiting.clear();
            pending.late = !core::mem::take(&mut pending.loading).is_empty();
            *id
        };
        late.map(end).collect()
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        let pending = self.pending.values().map(|pending| pending.until);
        pending.chain(self.served.values().map(|served| served.until)).min()
    }

    /// Removes a query if everything that it waited for is there.
    fn take_answered(&mut self, id: u64) -> Option<PendingQuery> {
        let pending = self.pending.get(&id)?;
        if pending.waiting.is_empty() && pending.loading.is_empty() { self.pending.remove(&id) } else { None }
    }
}

impl PendingCommands {
    /// Handles a record read from disk for a peer's query.
    pub(crate) fn served_loaded(
        &mut self,
        holder: &LeaseHolder,
        agenda: &mut PendingWork,
        (device, id): (DeviceId, u64),
        task: TaskId,
        record: Option<&FactRecord>,
    ) {
        let Some(served) = self.queries.served.get_mut(&(device, id)) else { return };
        if served.loading.remove(&task)
            && let Some(record) = record
        {
            served.found.insert(task, if served.whole { record.clone() } else { short(record) });
        }
        self.finish_served(holder, agenda, device, id);
    }

    pub(super) fn finish_served(&mut self, holder: &LeaseHolder, agenda: &mut PendingWork, device: DeviceId, id: u64) {
        if !self.queries.served.get(&(device, id)).is_some_and(|served| served.loading.is_empty()) {
            return;
        }
        let Some(ServedQuery { found, more, .. }) = self.queries.served.remove(&(device, id)) else { return };
        let runs = holder.runs();
        let live: Vec<_> = found.keys().filter_map(|task| Some(runs.get(*task)?.live(*task))).collect();
        live.into_iter().for_each(|live| agenda.send(device, PeerMessage::Live(live)));
        let facts = found.iter().flat_map(|(task, record)| record.facts().map(|fact| (*task, fact.clone()))).collect();
        agenda.send(device, PeerMessage::Reply(QueryReply { id, facts, more }));
    }
}

impl Scheduler {
    /// This device's own answer to a query.
    fn known(&self, about: &QuerySubject) -> LocalAnswer {
        let is_disk_healthy = self.is_disk_healthy();
        matching(&self.store, &self.holder, about, |task| !is_disk_healthy && self.is_kept_elsewhere(task))
    }

    /// Whether a device in session has the task on a disk that works.
    fn is_kept_elsewhere(&self, task: TaskId) -> bool {
        let keeps = |device| self.peers.get(device).is_some_and(|peer| peer.is_up() && !peer.stores_nothing());
        self.store.get(task).is_some_and(|entry| entry.replicas().devices().any(keeps))
    }

    /// Reads everything known of a task.
    pub(crate) fn read(&mut self, command: CommandId, task: TaskId) {
        if let Some(entry) = self.store.get(task) {
            let facts = entry.record().facts().cloned().collect();
            self.agenda.reply(command, CommandReply::Found(FoundTask { task, facts, live: self.view().live(task) }));
            return;
        }
        self.ask_everybody(command, QueryPurpose::Read(task), QuerySubject::Task(task));
    }

    /// Fetches a record in order to cancel its task.
    pub(crate) fn fetch_and_cancel(&mut self, command: CommandId, task: TaskId) {
        self.ask_everybody(command, QueryPurpose::Cancel(task), QuerySubject::Task(task));
    }

    /// Fetches a record in order to withdraw its task.
    pub(super) fn fetch_and_withdraw(&mut self, command: CommandId, task: TaskId) {
        self.ask_everybody(command, QueryPurpose::Withdraw(task), QuerySubject::Task(task));
    }

    /// Fetches a record in order to retry its task.
    pub(super) fn fetch_and_reopen(&mut self, command: CommandId, task: TaskId) {
        self.ask_everybody(command, QueryPurpose::Reopen(task), QuerySubject::Task(task));
    }

    /// Finds tasks by a prefix of their written id.
    pub(crate) fn find(&mut self, command: CommandId, prefix: &str) {
        self.ask_everybody(command, QueryPurpose::Many(FOUND_MAX), QuerySubject::Prefix(prefix.to_ascii_lowercase()));
    }

    /// Lists the newest tasks of the cluster, optionally only those with certain statuses.
    pub(crate) fn list(&mut self, command: CommandId, limit: u32, which: &[Status]) {
        let limit = (limit as usize).min(TASKS_MAX);
        self.ask_everybody(command, QueryPurpose::Many(limit), QuerySubject::List(limit as u16, bits(which)));
    }

    /// Lists the tasks of a type that have not ended.
    pub(crate) fn open_of(&mut self, command: CommandId, task_type: String) {
        self.ask_everybody(command, QueryPurpose::Many(TASKS_MAX), QuerySubject::OpenOf(task_type));
    }

    fn ask_everybody(&mut self, command: CommandId, purpose: QueryPurpose, about: QuerySubject) {
        let LocalAnswer { found, resting, more } = self.known(&about);
        // An evicted record is complete: no other device need be asked.
        let others = resting.is_empty() || !matches!(purpose, QueryPurpose::Read(_) | QueryPurpose::Cancel(_));
        let up: BTreeSet<_> =
            self.peers.all().iter().filter(|(_, peer)| others && peer.is_up()).map(|(id, _)| *id).collect();
        let id = self.commands.queries.next_number();
        let loading: BTreeSet<_> = resting
            .into_iter()
            .filter(|task| self.replication.load(&self.store, *task, LoadPurpose::Question(id)))
            .collect();
        let until = patience(&self.env);
        let full = self.commands.queries.pending.len() >= QUERIES_MAX;
        let waiting = if full { BTreeSet::new() } else { up };
        for device in &waiting {
            self.agenda.send(*device, PeerMessage::Query(RecordQuery { id, about: about.clone() }));
        }

        let answered = BTreeSet::new();
        let live = BTreeMap::new();
        let pending =
            PendingQuery { command, purpose, waiting, found, live, loading, late: false, more, answered, until };
        self.commands.queries.pending.insert(id, pending);
        self.agenda.set_earlier(TimerKind::Query, until);
        self.finish_query(id);
    }

    /// Answers a peer's query.
    pub(crate) fn handle_query(&mut self, from: DeviceId, query: RecordQuery) {
        if matches!(query.about, QuerySubject::Batch(..) | QuerySubject::Batches(_)) {
            let reply = known_of_batches(&self.store, &self.holder, query.id, &query.about);
            return self.agenda.send(from, PeerMessage::BatchReply(reply));
        }

        let LocalAnswer { found, resting, more } = self.known(&query.about);
        let asked = resting.len();
        let id = query.id;
        if asked > 0 && self.commands.queries.served.len() >= QUERIES_MAX {
            // No answer is better than one that says that the task is not here.
            self.agenda.count_dropped();
            return;
        }

        let loading: BTreeSet<_> = resting
            .into_iter()
            .filter(|task| self.replication.load(&self.store, *task, LoadPurpose::Served(from, id)))
            .collect();
        let whole = matches!(query.about, QuerySubject::Task(_));
        let cut = loading.len() < asked;
        if cut && whole {
            self.agenda.count_dropped();
            return;
        }

        let until = patience(&self.env);
        self.commands
            .queries
            .served
            .insert((from, id), ServedQuery { found, loading, whole, more: more || cut, until });
        self.agenda.set_earlier(TimerKind::Query, until);
        self.commands.finish_served(&self.holder, &mut self.agenda, from, id);
    }

    /// Handles a record read from disk for a query of this device's user.
    pub(crate) fn question_loaded(&mut self, id: u64, task: TaskId, record: Option<&FactRecord>) {
        self.commands.queries.add_loaded(id, task, record);
        self.finish_query(id);
    }

    /// Handles a peer's answer.
    pub(crate) fn handle_query_reply(&mut self, from: DeviceId, reply: QueryReply) {
        let Some(purpose) = self.commands.queries.add_reply(from, &reply) else { return };
        if matches!(purpose, QueryPurpose::Cancel(_) | QueryPurpose::Withdraw(_) | QueryPurpose::Reopen(_)) {
            for (task, fact) in reply.facts {
                self.learn_told(from, task, fact);
            }
        }
        self.finish_query(reply.id);
    }

    /// Handles the loss of a peer that had not answered.
    pub(crate) fn query_lost(&mut self, device: DeviceId) {
        self.commands.batch_query_lost(&self.peers, &mut self.agenda, device);
        for id in self.commands.queries.give_up_on(device) {
            self.finish_query(id);
        }
    }

    /// Answers the queries whose time is up.
    pub(crate) fn query_due(&mut self) {
        self.commands.batch_query_due(&self.env, &self.peers, &mut self.agenda);
        for id in self.commands.queries.end_late(self.env.now()) {
            self.finish_query(id);
        }
        if let Some(next) = self.commands.queries.next_deadline() {
            self.agenda.set_earlier(TimerKind::Query, next);
        }
    }

    fn finish_query(&mut self, id: u64) {
        let Some(mut pending) = self.commands.queries.take_answered(id) else { return };
        let mut found = |task: TaskId, record: &FactRecord| {
            let live = pending.live.remove(&task).or_else(|| self.view().live(task));
            FoundTask { task, facts: record.facts().cloned().collect(), live }
        };

        // Members that became known during the query, or have not said hello yet, have not answered either.
        let mut silent = self.peers.silent(&pending.answered);
        if pending.late {
            silent.push(self.env.me());
        }

        let reply = match pending.purpose {
            QueryPurpose::Cancel(task) if self.store.entries().contains_key(&task) => {
                self.ask_cancel(task);
                CommandReply::Status(task, self.store.entries()[&task].record().resolve().status())
            }
            QueryPurpose::Withdraw(task) if self.store.entries().contains_key(&task) => {
                return self.write_withdrawal(pending.command, task);
            }
            QueryPurpose::Reopen(task) if self.store.entries().contains_key(&task) => {
                return self.reopen(pending.command, task, true);
            }
            QueryPurpose::Read(task)
            | QueryPurpose::Cancel(task)
            | QueryPurpose::Withdraw(task)
            | QueryPurpose::Reopen(task) => match pending.found.get(&task) {
                Some(record) => CommandReply::Found(found(task, record)),
                None if silent.is_empty() => CommandReply::NotFound,
                None => CommandReply::Unknown(silent),
            },
            QueryPurpose::Many(limit) => {
                let more = pending.more || pending.found.len() > limit;
                let newest = newest_first(&pending.found).into_iter().take(limit);
                let tasks = newest.map(|task| found(task, &pending.found[&task]));
                CommandReply::Tasks { tasks: tasks.collect(), silent, more }
            }
        };

        self.agenda.reply(pending.command, reply);
    }
}
