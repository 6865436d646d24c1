//! Reads evicted records back from disk: for queries, for late facts, and for peers that lack them. A limited number at
//! a time, in order of request.

use super::RecordReplicator;
use super::replica_set::sharers;
use crate::core::Scheduler;
use crate::effect::Effect;
use crate::id::{DeviceId, TaskId};
use crate::input::CommandId;
use crate::record::{Fact, FactRecord};
use crate::store::{ColdRecord, RecordStore, numbers};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// Most reads in progress.
const IN_FLIGHT_MAX: usize = 64;
/// Most reads waiting; beyond this, only facts start new ones, which arrive in frames of bounded number.
const WAITING_MAX: usize = 4_096;

/// The purpose of a read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LoadPurpose {
    /// A peer lacks facts of the record.
    Peer(DeviceId),
    /// A peer is streamed the whole record, which stays evicted.
    CatchUp(DeviceId),
    /// A peer is to become a replica.
    Share(DeviceId),
    /// A query of this device's user.
    Question(u64),
    /// A peer's query.
    Served(DeviceId, u64),
    /// This device coordinates tasks that wait for its end.
    Coordinator,
    /// A peer coordinates tasks that wait for its end.
    Awaiting(DeviceId),
    /// This device's user wants to retry it.
    Reopen(CommandId),
}

#[derive(Clone, Debug, Default)]
struct RecordLoad {
    ticket: u64,
    readers: Vec<LoadPurpose>,
    /// Facts that arrived meanwhile, with the peer that has them on disk.
    facts: Vec<(Option<DeviceId>, Fact)>,
}

/// Reads in progress and waiting.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordLoads {
    last_ticket: u64,
    /// Reads by ticket that delay acknowledgements because facts wait for them.
    tickets: BTreeMap<u64, TaskId>,
    wanted: BTreeMap<TaskId, RecordLoad>,
    waiting: BTreeMap<u64, TaskId>,
    in_flight: usize,
    /// Devices that lack more records than there was room to read.
    lack_more: BTreeSet<DeviceId>,
}

impl RecordLoads {
    /// Whether all facts that arrived up to this ticket are in their records.
    pub(crate) fn is_done(&self, ticket: u64) -> bool {
        ticket == 0 || self.tickets.first_key_value().is_none_or(|(first, _)| *first > ticket)
    }

    /// The ticket to wait for until all facts that have arrived are in their records; zero if they are.
    pub(super) fn open_ticket(&self) -> u64 {
        if self.is_done(self.last_ticket) { 0 } else { self.last_ticket }
    }

    /// Whether no read is in progress or waiting.
    pub(crate) fn is_idle(&self) -> bool {
        self.wanted.is_empty()
    }

    /// Whether another record may be requested.
    pub(super) fn has_room(&self) -> bool {
        self.wanted.len() < WAITING_MAX
    }

    /// Whether facts of this task wait for its record.
    pub(crate) fn has_facts_of(&self, task: TaskId) -> bool {
        self.wanted.get(&task).is_some_and(|load| !load.facts.is_empty())
    }

    /// Whether a record that this peer lacks facts of is still to be read.
    pub(crate) fn are_awaited_by(&self, device: DeviceId) -> bool {
        self.wanted.values().any(|load| load.readers.contains(&LoadPurpose::Peer(device)))
    }

    /// Reads a record because a fact of it has arrived.
    pub(super) fn add_fact(&mut self, task: TaskId, from: Option<DeviceId>, fact: Fact) {
        let load = self.want(task);
        if !load.facts.iter().any(|known| *known == (from, fact.clone())) {
            load.facts.push((from, fact));
        }
        let ticket = load.ticket;
        self.tickets.insert(ticket, task);
    }

    /// Requests a read of an evicted record; returns whether it will happen.
    pub(super) fn request(&mut self, store: &RecordStore, task: TaskId, reader: LoadPurpose) -> bool {
        let room = self.has_room() || self.wanted.contains_key(&task);
        let will = room && store.cold().has(task);
        if will {
            let load = self.want(task);
            if !load.readers.contains(&reader) {
                load.readers.push(reader);
            }
        }
        will
    }

    /// Requests a read for a peer that lacks facts of the record.
    pub(super) fn request_for_peer(&mut self, store: &RecordStore, task: TaskId, device: DeviceId) {
        if store.cold().has(task) && !self.request(store, task, LoadPurpose::Peer(device)) {
            self.lack_more.insert(device);
        }
    }

    fn want(&mut self, task: TaskId) -> &mut RecordLoad {
        self.wanted.entry(task).or_insert_with(|| {
            self.last_ticket += 1;
            self.waiting.insert(self.last_ticket, task);
            RecordLoad { ticket: self.last_ticket, ..RecordLoad::default() }
        })
    }
}

impl RecordReplicator<'_> {
    /// Starts the next reads.
    pub(crate) fn flush_loads(&mut self) {
        while self.replication.loads.in_flight < IN_FLIGHT_MAX {
            let Some((_, task)) = self.replication.loads.waiting.pop_first() else { break };
            self.replication.loads.in_flight += 1;
            self.agenda.emit(Effect::Load { task });
        }
        if self.replication.loads.lack_more.is_empty() || !self.replication.loads.is_idle() {
            return;
        }
        let in_session = |device: &DeviceId| self.peers.is_in_session(*device);
        let lack_more = core::mem::take(&mut self.replication.loads.lack_more);
        let (more, later): (BTreeSet<_>, _) = lack_more.into_iter().partition(in_session);
        self.replication.loads.lack_more = later;
        for device in more {
            self.send_digest(device, true);
            self.restart_strays(device);
        }
    }

    /// Checks the record read from disk. If it is damaged, it is treated as missing here: other devices have it, and
    /// digests show that.
    fn loaded_record(&mut self, task: TaskId, cold: ColdRecord, facts: Vec<Fact>) -> Option<FactRecord> {
        let record = FactRecord::from_facts(facts);
        let whole = record.hash() == cold.hash
            && record.resolve().submitted.is_some_and(|submitted| crate::record::is_still(task, submitted));
        if !whole {
            self.agenda.count_lost_record();
            self.summing().toggle_cold(task);
            self.store.lose(task);
            return None;
        }
        Some(record)
    }
}

impl Scheduler {
    /// Handles a record read from disk; `facts` is empty if it cannot be read.
    pub(crate) fn handle_loaded(&mut self, task: TaskId, facts: Vec<Fact>) {
        let Some(load) = self.replication.loads.wanted.remove(&task) else {
            self.agenda.count_dropped();
            return;
        };
        self.replication.loads.in_flight = self.replication.loads.in_flight.saturating_sub(1);
        self.replication.loads.tickets.remove(&load.ticket);

        let rested = self.store.cold().record(task).copied();
        let record = match rested {
            Some(cold) => self.replicator().loaded_record(task, cold, facts),
            None => self.store.get(task).map(|entry| entry.record().clone()),
        };

        let to_peer = |reader: &LoadPurpose| {
            matches!(reader, LoadPurpose::Peer(_) | LoadPurpose::Share(_) | LoadPurpose::Reopen(_))
        };
        let needed = !load.facts.is_empty() || load.readers.iter().any(to_peer);
        if needed
            && rested.is_some()
            && let Some(record) = &record
        {
            let sharers = sharers(&self.env, self.peers.members(), task, numbers(record).into_iter().map(|(by, _)| by));
            if self.store.reload(task, record.clone(), sharers, self.env.now()) {
                self.agenda.recheck(task);
            }
        }

        for reader in load.readers {
            match reader {
                LoadPurpose::Peer(device) => {
                    if let Some(entry) = self.store.get_mut(task) {
                        entry.replicas_mut().doubt(device);
                        self.agenda.recheck(task);
                    }
                }
                LoadPurpose::CatchUp(device) => {
                    // A record in memory may have facts that are not on disk yet. The next digest finds it.
                    self.replication.catch_ups.loaded(device, task, rested.and_then(|_| record.clone()));
                }
                LoadPurpose::Share(device) => self.replicator().share(task, device),
                LoadPurpose::Question(id) => self.question_loaded(id, task, record.as_ref()),
                LoadPurpose::Coordinator | LoadPurpose::Awaiting(_) => {
                    self.coordinator.awaits_mut().loaded(&mut self.agenda, reader, task, record.as_ref())
                }
                LoadPurpose::Reopen(id) => self.reopen(id, task, false),
                LoadPurpose::Served(device, id) => {
                    self.commands.served_loaded(&self.holder, &mut self.agenda, (device, id), task, record.as_ref())
                }
            }
        }

        for (from, fact) in load.facts {
            self.learn(from, task, fact);
        }
    }
}
