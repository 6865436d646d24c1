//! Answers queries about batches: every device sends one byte of status for each of its tasks, and the device that
//! asked merges the answers (rule 17). Nothing is read from disk, so 10,000 tasks cost 10 KB from each device.

use super::{PendingCommands, patience};
use crate::coordinator::progress;
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::effect::{BatchFound, CommandReply};
use crate::holder::LeaseHolder;
use crate::id::{BatchId, DeviceId, TaskId};
use crate::input::CommandId;
use crate::message::{BATCHES_MAX, BatchReply, PeerMessage, QuerySubject, RecordQuery};
use crate::session::PeerSessions;
use crate::store::{RecordStore, StatusByte, round, status};
use crate::task::Status;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;

/// Most queries in progress; further ones are answered with what is known here.
const QUERIES_MAX: usize = 64;
/// The wait for other devices if this one has accepted the batch. It is sent every fact at once, so they know little more.
const ACCEPTOR_PATIENCE: TimeSpan = TimeSpan::from_ms(100);

#[derive(Clone, Debug)]
struct PendingBatchQuery {
    command: CommandId,
    about: QuerySubject,
    waiting: BTreeSet<DeviceId>,
    answered: BTreeSet<DeviceId>,
    found: MergedBatchAnswers,
    until: MonoTime,
}

/// The merged answers so far.
#[derive(Clone, Debug, Default)]
struct MergedBatchAnswers {
    status_bytes: Vec<u8>,
    tasks: BTreeMap<u32, TaskId>,
    batches: BTreeMap<BatchId, u32>,
    more: bool,
}

impl MergedBatchAnswers {
    fn add(&mut self, reply: &BatchReply) {
        if self.status_bytes.len() < reply.status_bytes.len() {
            self.status_bytes.resize(reply.status_bytes.len(), 0);
        }
        // The answer with a later round, or a later step in the same round, is newer.
        for (status_byte, theirs) in self.status_bytes.iter_mut().zip(reply.status_bytes.iter()) {
            *status_byte = (*status_byte).max(*theirs);
        }
        self.tasks.extend(reply.tasks.iter().copied());
        for (batch, of) in &reply.batches {
            let known = self.batches.entry(*batch).or_default();
            *known = (*known).max(*of);
        }
        self.more |= reply.more;
    }
}

/// Queries about batches in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchQueries(BTreeMap<u64, PendingBatchQuery>);

/// The place of the first task in the latest round, if any task was retried.
fn began_again(status_bytes: &[u8]) -> Option<u32> {
    let latest = status_bytes.iter().map(|status_byte| round(*status_byte)).max().filter(|latest| *latest > 0)?;
    status_bytes
        .iter()
        .position(|status_byte| round(*status_byte) == latest)
        .and_then(|place| u32::try_from(place).ok())
}

/// A set of statuses as a bit mask.
pub(super) fn bits(which: &[Status]) -> u16 {
    which.iter().fold(0, |bits, status| bits | bit(*status))
}

pub(super) const fn bit(status: Status) -> u16 {
    1 << status as u16
}

/// The answer of this device to a query.
pub(super) fn known_of_batches(store: &RecordStore, holder: &LeaseHolder, id: u64, about: &QuerySubject) -> BatchReply {
    let mut reply = BatchReply { id, ..BatchReply::default() };
    match about {
        QuerySubject::Batch(batch, which) => {
            let Some(known) = store.batches().get(*batch) else { return reply };
            let mut status_bytes = vec![0; known.of as usize];
            for (index, task) in &known.tasks {
                let Some(status_byte) = stands(store, holder, *task) else { continue };
                let Some(slot) = status_bytes.get_mut(*index as usize) else { continue };
                *slot = status_byte.byte().max(*slot);
                if *index == 0 || which & bit(status_byte.status()) != 0 {
                    reply.tasks.push((*index, *task));
                }
            }

            // Each place has one task, even if several claim it.
            reply.tasks.dedup_by_key(|(index, _)| *index);
            if let Some(again) = began_again(&status_bytes)
                && let Err(at) = reply.tasks.binary_search_by_key(&again, |(index, _)| *index)
                && let Some(first) = known.tasks.iter().find(|(index, _)| *index == again)
            {
                reply.tasks.insert(at, *first);
            }

            reply.status_bytes = status_bytes.into();
        }
        QuerySubject::Batches(limit) => {
            let limit = (*limit as usize).min(BATCHES_MAX);
            let all = store.batches().iter().rev();
            let mut kept = all.filter(|(_, batch)| batch.tasks.iter().any(|(_, task)| store.keeps(*task)));
            reply.batches = kept.by_ref().take(limit).map(|(id, batch)| (id, batch.of)).collect();
            reply.more = kept.next().is_some();
        }
        _ => {}
    }
    reply
}

/// The round and status of a task, as far as this device knows.
pub(super) fn stands(store: &RecordStore, holder: &LeaseHolder, task: TaskId) -> Option<StatusByte> {
    let Some(entry) = store.get(task) else {
        return store.cold().record(task).map(|cold| cold.status_byte);
    };
    let state = entry.record().resolve();
    let status = match state.status() {
        Status::Assigned if has_started(store, holder, task) => Status::Running,
        status => status,
    };
    Some(StatusByte::new(state.round, status))
}

fn has_started(store: &RecordStore, holder: &LeaseHolder, task: TaskId) -> bool {
    let lease = store.get(task).and_then(|entry| entry.record().resolve().lease.map(|lease| lease.epoch));
    let live = progress(store, holder, task);
    live.is_some_and(|live| Some(live.epoch) == lease && live.started_wall_ms.is_some())
}

impl Scheduler {
    /// Queries the status of a batch's tasks.
    pub(crate) fn batch(&mut self, command: CommandId, batch: BatchId, which: &[Status]) {
        self.ask_about_batches(command, QuerySubject::Batch(batch, bits(which)));
    }

    /// Queries the cluster's newest batches.
    pub(crate) fn batches(&mut self, command: CommandId, limit: u32) {
        self.ask_about_batches(command, QuerySubject::Batches(limit));
    }

    /// Whether this device has accepted the batch, and can keep up with its facts.
    fn has_accepted(&self, about: &QuerySubject) -> bool {
        let QuerySubject::Batch(batch, _) = about else { return false };
        let Some((_, task)) = self.store.batches().get(*batch).and_then(|known| known.tasks.first()) else {
            return false;
        };

        let me = self.env.me();
        let cold = self.store.cold();
        let is_acceptor = match self.store.get(*task) {
            Some(entry) => entry.acceptors().eq([me]),
            None => cold.record(*task).is_some_and(|record| cold.acceptors(record).eq([me])),
        };
        is_acceptor && self.is_disk_healthy()
    }

    fn ask_about_batches(&mut self, command: CommandId, about: QuerySubject) {
        let mut found = MergedBatchAnswers::default();
        found.add(&known_of_batches(&self.store, &self.holder, 0, &about));
        let full = self.commands.batch_queries.0.len() >= QUERIES_MAX;
        let is_own = self.has_accepted(&about) && !found.status_bytes.contains(&0);
        let mut waiting: BTreeSet<_> =
            self.peers.all().iter().filter(|(_, peer)| !full && peer.is_up()).map(|(id, _)| *id).collect();
        waiting.retain(|device| !is_own || self.peers.unresponsive_since(&self.env, *device).is_none());
        let id = self.commands.queries.next_number();
        for device in &waiting {
            self.agenda.send(*device, PeerMessage::Query(RecordQuery { id, about: about.clone() }));
        }

        let until = if is_own { self.env.now() + ACCEPTOR_PATIENCE } else { patience(&self.env) };
        // A late answer then leaves no gap, so only a device that misses heartbeats counts as silent.
        let answered = if is_own { waiting.clone() } else { BTreeSet::new() };
        self.commands.batch_queries.0.insert(id, PendingBatchQuery { command, about, waiting, answered, found, until });
        self.agenda.set_earlier(TimerKind::Query, until);
        self.commands.finish_batch_query(&self.peers, &mut self.agenda, id);
    }
}

impl PendingCommands {
    /// Handles a peer's answer.
    pub(crate) fn handle_batch_reply(
        &mut self,
        peers: &PeerSessions,
        agenda: &mut PendingWork,
        from: DeviceId,
        reply: BatchReply,
    ) {
        let Some(pending) = self.batch_queries.0.get_mut(&reply.id) else { return };
        if pending.waiting.remove(&from) {
            pending.answered.insert(from);
            pending.found.add(&reply);
            self.finish_batch_query(peers, agenda, reply.id);
        }
    }

    /// Handles the loss of a peer that had not answered.
    pub(super) fn batch_query_lost(&mut self, peers: &PeerSessions, agenda: &mut PendingWork, device: DeviceId) {
        let waits = |(id, pending): (&u64, &mut PendingBatchQuery)| pending.waiting.remove(&device).then_some(*id);
        let ids: Vec<_> = self.batch_queries.0.iter_mut().filter_map(waits).collect();
        ids.into_iter().for_each(|id| self.finish_batch_query(peers, agenda, id));
    }

    /// Answers the queries whose time is up.
    pub(super) fn batch_query_due(&mut self, env: &LocalContext, peers: &PeerSessions, agenda: &mut PendingWork) {
        let now = env.now();
        let mut due = Vec::new();
        for (id, pending) in &mut self.batch_queries.0 {
            if now >= pending.until {
                for device in core::mem::take(&mut pending.waiting) {
                    if peers.unresponsive_since(env, device).is_some() {
                        pending.answered.remove(&device);
                    }
                }
                due.push(*id);
            }
        }
        due.into_iter().for_each(|id| self.finish_batch_query(peers, agenda, id));
        if let Some(next) = self.batch_queries.0.values().map(|pending| pending.until).min() {
            agenda.set_earlier(TimerKind::Query, next);
        }
    }

    fn finish_batch_query(&mut self, peers: &PeerSessions, agenda: &mut PendingWork, id: u64) {
        if !self.batch_queries.0.get(&id).is_some_and(|pending| pending.waiting.is_empty()) {
            return;
        }
        let Some(pending) = self.batch_queries.0.remove(&id) else { return };

        let silent = peers.silent(&pending.answered);
        let MergedBatchAnswers { status_bytes, tasks, batches, more } = pending.found;
        let reply = match pending.about {
            QuerySubject::Batch(..) if status_bytes.iter().all(|status_byte| *status_byte == 0) => {
                if silent.is_empty() { CommandReply::NotFound } else { CommandReply::Unknown(silent) }
            }
            QuerySubject::Batch(batch, which) => {
                let again = began_again(&status_bytes);
                let rounds = status_bytes.iter().map(|status_byte| round(*status_byte)).collect();
                let statuses: Vec<_> = status_bytes.into_iter().map(status).collect();

                // A single answer may be outdated; the merged status decides.
                let wanted = |index: u32| {
                    let status = statuses.get(index as usize).copied().flatten();
                    index == 0 || again == Some(index) || status.is_some_and(|status| which & bit(status) != 0)
                };
                let tasks = tasks.into_iter().filter(|(index, _)| wanted(*index)).collect();
                CommandReply::Batch { found: BatchFound { batch, statuses, rounds, tasks }, silent }
            }
            QuerySubject::Batches(limit) => {
                let limit = limit as usize;
                let more = more || batches.len() > limit;
                CommandReply::Batches { batches: batches.into_iter().rev().take(limit).collect(), silent, more }
            }
            _ => return,
        };

        agenda.reply(pending.command, reply);
    }
}
