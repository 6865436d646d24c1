//! Sends many ended records to a peer that lacks them, so that each crosses the network once (rule 18e).
//!
//! Example: a phone was off while a laptop submitted 30,000 tasks. At its return, the laptop, a NAS and a Pi all find out
//! that it lacks them. The laptop has accepted the tasks, so it streams them from its disk, a batch at a time, and the
//! other two wait. The phone compares no digests while the records arrive, because it would seem to lack the latest ones.
//! Its next digest shows the NAS and the Pi whether the laptop has left anything out, and the next in line sends that.

use super::delivery::size;
use super::{LoadPurpose, RecordReplicator};
use crate::id::{DeviceId, TaskId};
use crate::record::{Fact, FactRecord};
use crate::store::RecordEntry;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;
use core::num::NonZeroU64;

/// Up to this many records, every device that has them sends them: waiting would save little.
const FEW_RECORDS: usize = 32;
/// Records that are read for a peer at a time, and then sent together.
const BATCH_RECORDS: usize = 128;
/// A device that receives streams without a pause compares digests again after this long.
const RECEIVING_MAX: TimeSpan = TimeSpan::from_secs(600);

/// The streams to each peer, and to this device.
#[derive(Clone, Debug, Default)]
pub(super) struct CatchUps {
    by_peer: BTreeMap<DeviceId, CatchUp>,
    /// When streams began to arrive here, and when their last records will count in digests.
    receiving: (MonoTime, MonoTime),
}

/// The stream to one peer.
#[derive(Clone, Debug, Default)]
struct CatchUp {
    /// Records that are still to be read.
    queued: BTreeSet<TaskId>,
    /// The part of the current batch that is being read, and the part that has been read.
    reading: BTreeSet<TaskId>,
    read: Vec<(TaskId, FactRecord)>,
    /// Records that have left the queue. Digests that were on their way meanwhile still show them as missing.
    taken: BTreeSet<TaskId>,
    /// The devices to which this one has left records, and since when.
    awaited: BTreeMap<DeviceId, MonoTime>,
    /// The devices that have had their time, and no longer count in the line of senders.
    passed_over: BTreeSet<DeviceId>,
    /// Strays are not compared, so those that were left to other devices have to be listed again.
    has_left_strays: bool,
}

/// How this device has learned that a peer lacks records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LackSource {
    Digest,
    Strays,
}

/// Whether a record is as it came in a stream, and a device has sent none of its facts. Such a record is not passed on:
/// the device has most likely had it for long.
pub(super) fn is_left_to_digests(entry: &RecordEntry, device: DeviceId) -> bool {
    let is_unchanged = entry.digested().streamed.is_some_and(|hash| hash.get() == entry.record().hash());
    is_unchanged && !entry.replicas().expected().any(|other| other == device)
}

impl CatchUps {
    fn note_stream(&mut self, now: MonoTime, quiet: TimeSpan) {
        let (since, until) = self.receiving;
        // A record counts in digests after two quiet periods at most.
        self.receiving = (if now < until { since } else { now }, now + quiet + quiet);
    }

    /// Whether this device's digests lag behind the streams that it receives.
    pub(super) fn is_receiving(&self, now: MonoTime) -> bool {
        let (since, until) = self.receiving;
        now < until && now.since(since) < RECEIVING_MAX
    }

    /// Adds a record from disk to the batch for a peer; `None` if it cannot be sent this way.
    pub(super) fn loaded(&mut self, to: DeviceId, task: TaskId, record: Option<FactRecord>) {
        if let Some(stream) = self.by_peer.get_mut(&to)
            && stream.reading.remove(&task)
        {
            stream.read.extend(record.map(|record| (task, record)));
        }
    }
}

impl RecordReplicator<'_> {
    /// The ended tasks in a frame that are new here, if they are so many, or so large, that the frame is part of a stream.
    pub(super) fn streamed_in(&self, facts: &[(TaskId, Fact)]) -> Vec<TaskId> {
        let ends = facts.iter().filter(|(task, fact)| matches!(fact, Fact::Committed(_)) && !self.store.keeps(*task));
        let tasks: Vec<_> = ends.map(|(task, _)| *task).collect();
        let is_full = || facts.iter().map(|(_, fact)| size(fact)).sum::<usize>() >= self.env.config().frame_bytes;
        if tasks.len() > FEW_RECORDS || tasks.len() > 1 && is_full() { tasks } else { Vec::new() }
    }

    /// Notes that the records of these tasks have come in a stream.
    pub(super) fn note_streamed(&mut self, tasks: &[TaskId]) {
        for task in tasks {
            self.replication.catch_ups.note_stream(self.env.now(), self.env.config().digest_quiet);
            let compares = |entry: &RecordEntry| self.sharers(*task, entry.acceptors()).contains(&self.env.me());
            if self.store.get(*task).is_some_and(compares)
                && let Some(entry) = self.store.get_mut(*task)
            {
                entry.digested_mut().streamed = NonZeroU64::new(entry.record().hash());
            }
        }
    }

    /// Sends records that a peer lacks, or leaves them to another device that has them.
    pub(super) fn supply(&mut self, to: DeviceId, tasks: Vec<TaskId>, source: LackSource) {
        let (evicted, others): (Vec<_>, Vec<_>) = tasks.into_iter().partition(|task| self.store.cold().has(*task));
        for task in others {
            // The peer may have got it too lately to count it in its digest.
            let is_recent =
                |entry: &RecordEntry| entry.seen().is_recent(self.env.now(), self.env.config().digest_quiet);
            if !self.store.get(task).is_some_and(|it| it.has_ended() && it.is_complete_at(to) && is_recent(it)) {
                self.repair(task, to);
            }
        }
        if evicted.len() <= FEW_RECORDS {
            return evicted.into_iter().for_each(|task| self.repair(task, to));
        }

        let mut stream = self.replication.catch_ups.by_peer.remove(&to).unwrap_or_default();
        for task in evicted {
            if stream.taken.contains(&task) {
                continue;
            }
            match self.sender_ahead(task, to, &stream.passed_over) {
                None => _ = stream.queued.insert(task),
                Some(sender) => {
                    stream.awaited.entry(sender).or_insert(self.env.now());
                    stream.has_left_strays |= source == LackSource::Strays;
                }
            }
        }
        self.replication.catch_ups.by_peer.insert(to, stream);
    }

    /// The first online device in the line of those that could send an evicted record to a peer, unless it is this one. The
    /// line has the acceptors, which are the most likely to have the record, and then the replica set.
    fn sender_ahead(&self, task: TaskId, to: DeviceId, passed_over: &BTreeSet<DeviceId>) -> Option<DeviceId> {
        let acceptors = self.store.cold().acceptors(self.store.cold().get(task)?);
        let line = acceptors.chain(self.sharers(task, core::iter::empty()));
        let mut ahead = line.take_while(|device| *device != self.env.me());
        ahead.find(|device| *device != to && self.peers.is_up(*device) && !passed_over.contains(device))
    }

    /// Handles a peer's periodic digest, which shows that it receives no stream any more. `is_equal` says that it has
    /// all records that it compares with this device.
    pub(super) fn review_catch_up(&mut self, peer: DeviceId, is_equal: bool) {
        let Some(stream) = self.replication.catch_ups.by_peer.get_mut(&peer) else { return };
        let is_idle = stream.queued.is_empty() && stream.reading.is_empty() && stream.read.is_empty();
        if is_idle {
            stream.taken.clear();
        }

        if is_idle && is_equal && stream.awaited.is_empty() {
            self.replication.catch_ups.by_peer.remove(&peer);
            return;
        }

        // A digest that follows at once on the beginning of a wait was sent before the stream could arrive.
        let patience = self.env.config().digest_period.percent(50);
        let late = stream.awaited.extract_if(.., |_, since| self.env.now().since(*since) >= patience);
        let late: Vec<_> = late.map(|(sender, _)| sender).collect();
        stream.passed_over.extend(&late);
        if !late.is_empty() && mem::take(&mut stream.has_left_strays) {
            self.restart_strays(peer);
        }
    }

    /// Drops the stream of a peer's last session. Returns whether the peer may lack strays because of that.
    pub(super) fn reset_catch_up(&mut self, peer: DeviceId) -> bool {
        self.replication.deliveries.drop_evicted(peer);
        self.replication.catch_ups.by_peer.remove(&peer).is_some()
    }

    /// Hands over the batches that have been read, and reads the next ones for the peers that have taken theirs.
    pub(crate) fn flush_catch_ups(&mut self) {
        let replication = &mut *self.replication;
        for (peer, stream) in &mut replication.catch_ups.by_peer {
            if !stream.reading.is_empty()
                || !self.peers.is_in_session(*peer)
                || replication.deliveries.has_evicted(*peer)
            {
                continue;
            }

            replication.deliveries.queue_evicted(*peer, mem::take(&mut stream.read));
            while stream.reading.len() < BATCH_RECORDS
                && replication.loads.has_room()
                && let Some(task) = stream.queued.pop_first()
            {
                stream.taken.insert(task);
                if replication.loads.request(self.store, task, LoadPurpose::CatchUp(*peer)) {
                    stream.reading.insert(task);
                }
            }
        }
    }
}
