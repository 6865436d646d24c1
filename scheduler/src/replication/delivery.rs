//! The delivery of facts to and from each peer: what is queued, batched, announced and in flight to it, and the
//! acknowledgements that it is owed (rules 14, 15). Does not know what the facts mean, nor who should have them.

use crate::core::{LocalContext, PendingWork};
use crate::disk::{InFlightFact, WriteTracker};
use crate::id::{DeviceId, TaskId};
use crate::message::{FactsFrame, PeerMessage};
use crate::record::{Fact, FactRecord, LeaseEnd};
use crate::store::RecordStore;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::mem;

/// Approximate size of a fact without its strings and payloads, bytes.
const FACT_BYTES: usize = 96;

/// The approximate size of a fact in a frame, bytes.
pub(super) fn size(fact: &Fact) -> usize {
    FACT_BYTES
        + match fact {
            Fact::Submitted(f) => f.spec.len() + f.payload.len(),
            Fact::Closed(f) => match &f.close {
                LeaseEnd::Finished(outcome) => outcome.body.len(),
                LeaseEnd::Released(_) => 0,
            },
            Fact::DepDone(f) => f.values.len(),
            Fact::Unknown { body, .. } => body.len(),
            Fact::Leased(_) | Fact::CancelAsked(_) | Fact::Reopened(_) | Fact::Settled(_) | Fact::Committed(_) => 0,
        }
}

/// Moves all tasks of `more` into `all`. `append` would rebuild both sets, however small one is.
fn join(all: &mut BTreeSet<TaskId>, more: &mut BTreeSet<TaskId>) {
    if all.len() < more.len() {
        mem::swap(all, more);
    }
    all.extend(mem::take(more));
}

/// Hashes of records.
type RecordHashes = Vec<(TaskId, u64)>;

/// An unacknowledged frame.
#[derive(Clone, Debug)]
struct UnackedFrame {
    number: u64,
    sent: MonoTime,
    contents: FrameContents,
}

/// The contents of frames.
#[derive(Clone, Debug, Default)]
pub(super) struct FrameContents {
    /// Facts of records in memory.
    pub(super) facts: Vec<InFlightFact>,
    /// Whole evicted records.
    pub(super) evicted: RecordHashes,
}

/// An acknowledgement owed to a peer.
#[derive(Clone, Debug)]
struct ToAck {
    /// Sent when this write is on disk,
    horizon: u64,
    /// and, unless it is zero, all facts that arrived up to this ticket are in their records.
    ticket: u64,
    what: AckKind,
}

#[derive(Clone, Debug)]
enum AckKind {
    /// The facts of the frame with this number are stored.
    Frame(u64),
    /// The records with these hashes are stored.
    Announced(RecordHashes),
}

/// The acknowledgements that can be sent to a peer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct PendingAcks {
    /// All frames up to this one.
    pub(super) frames: Option<u64>,
    /// Its announcements, each with the hashes of the records here.
    pub(super) announced: Vec<RecordHashes>,
}

/// The delivery to and from one peer.
#[derive(Clone, Debug)]
struct PeerDelivery {
    /// Tasks with facts to send in the next frame.
    outbox: BTreeSet<TaskId>,
    /// Evicted records that it lacks. They fill the frames after the outbox.
    evicted: VecDeque<(TaskId, FactRecord)>,
    /// Tasks of which it lacks only facts that others send as well: batched to be announced.
    gathered: BTreeSet<TaskId>,
    /// Tasks of which it lacks only facts that can wait for the next frame.
    later: BTreeSet<TaskId>,
    /// Announced tasks, each with the record's hash at that time.
    announced: BTreeMap<TaskId, u64>,
    /// When an answer about any of them last arrived.
    answered: MonoTime,
    /// Smoothed time from a frame to its acknowledgement: a round trip and a disk write.
    stores_in: TimeSpan,
    /// Unacknowledged frames.
    frames: VecDeque<UnackedFrame>,
    next_frame: u64,
    /// The number of its next frame, if none is missing.
    expected: u64,
    /// The missing frame that was last requested.
    asked_for: u64,
    to_ack: VecDeque<ToAck>,
}

impl PeerDelivery {
    /// Whether anything is batched.
    fn is_gathering(&self) -> bool {
        !(self.gathered.is_empty() && self.later.is_empty() && self.announced.is_empty())
    }
}

/// The deliveries, with an index of those that need attention: they are looked at after every input.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerDeliveries {
    by_peer: BTreeMap<DeviceId, PeerDelivery>,
    /// Peers whose outbox may not be empty.
    unsent: BTreeSet<DeviceId>,
    /// Peers for which facts or announcements are being batched.
    gathering: BTreeSet<DeviceId>,
    /// Peers that may be owed an acknowledgement.
    unacked: BTreeSet<DeviceId>,
}

impl PeerDeliveries {
    /// Adds a peer that is new here. `first_frame` is the number of the first frame to it.
    pub(super) fn add(&mut self, peer: DeviceId, first_frame: u64) {
        self.by_peer.entry(peer).or_insert_with(|| PeerDelivery {
            outbox: BTreeSet::new(),
            evicted: VecDeque::new(),
            gathered: BTreeSet::new(),
            later: BTreeSet::new(),
            announced: BTreeMap::new(),
            answered: MonoTime(0),
            stores_in: TimeSpan(0),
            frames: VecDeque::new(),
            next_frame: first_frame,
            expected: 0,
            asked_for: 0,
            to_ack: VecDeque::new(),
        });
    }

    /// Whether nothing is queued for a peer.
    pub(super) fn is_empty(&self, to: DeviceId) -> bool {
        self.by_peer.get(&to).is_none_or(|delivery| delivery.outbox.is_empty())
    }

    /// Queues a task for the next frame.
    pub(super) fn queue(&mut self, to: DeviceId, task: TaskId) {
        if let Some(delivery) = self.by_peer.get_mut(&to) {
            delivery.outbox.insert(task);
            self.unsent.insert(to);
        }
    }

    /// Queues evicted records for the next frames.
    pub(super) fn queue_evicted(&mut self, to: DeviceId, records: Vec<(TaskId, FactRecord)>) {
        if !records.is_empty()
            && let Some(delivery) = self.by_peer.get_mut(&to)
        {
            delivery.evicted.extend(records);
            self.unsent.insert(to);
        }
    }

    /// Whether evicted records are queued for a peer.
    pub(super) fn has_evicted(&self, to: DeviceId) -> bool {
        self.by_peer.get(&to).is_some_and(|delivery| !delivery.evicted.is_empty())
    }

    /// Drops the evicted records that are queued for a peer.
    pub(super) fn drop_evicted(&mut self, to: DeviceId) {
        if let Some(delivery) = self.by_peer.get_mut(&to) {
            delivery.evicted = VecDeque::new();
        }
    }

    /// Batches a task: to be sent with a later frame, or to be announced. Returns whether that is news.
    pub(super) fn gather(&mut self, to: DeviceId, task: TaskId, is_announced: bool) -> bool {
        let Some(delivery) = self.by_peer.get_mut(&to) else { return false };
        let batch = if is_announced { &mut delivery.gathered } else { &mut delivery.later };
        let is_news = !delivery.outbox.contains(&task) && batch.insert(task);
        if is_news {
            self.gathering.insert(to);
        }
        is_news
    }

    /// Removes a task from the batches, because the peer has it or is sent it now. Returns whether that was the last
    /// one.
    pub(super) fn stop_gathering(&mut self, to: DeviceId, task: TaskId) -> bool {
        let Some(delivery) = self.by_peer.get_mut(&to) else { return false };
        let was_batched = delivery.gathered.remove(&task) | delivery.later.remove(&task);
        let was_last = (delivery.announced.remove(&task).is_some() || was_batched) && !delivery.is_gathering();
        if was_last {
            self.gathering.remove(&to);
        }
        was_last
    }

    /// Queues what was batched for the next frame.
    pub(super) fn send_later_ones(&mut self, to: DeviceId) {
        if let Some(delivery) = self.by_peer.get_mut(&to) {
            join(&mut delivery.outbox, &mut delivery.later);
            self.unsent.insert(to);
            if !delivery.is_gathering() {
                self.gathering.remove(&to);
            }
        }
    }

    /// Queues everything that is batched, including records announced but not yet answered. Without a session it stays
    /// where it is.
    pub(super) fn send_all(&mut self, to: DeviceId, is_in_session: bool) {
        self.gathering.remove(&to);
        if is_in_session && let Some(delivery) = self.by_peer.get_mut(&to) {
            join(&mut delivery.outbox, &mut delivery.gathered);
            join(&mut delivery.outbox, &mut delivery.later);
            delivery.outbox.extend(mem::take(&mut delivery.announced).into_keys());
            self.unsent.insert(to);
        }
    }

    /// The peers for which something is batched.
    pub(super) const fn gathering(&self) -> &BTreeSet<DeviceId> {
        &self.gathering
    }

    /// Takes the tasks to announce to a peer.
    pub(super) fn take_gathered(&mut self, to: DeviceId) -> BTreeSet<TaskId> {
        self.by_peer.get_mut(&to).map(|delivery| mem::take(&mut delivery.gathered)).unwrap_or_default()
    }

    /// Notes which records are announced to a peer.
    pub(super) fn announced(&mut self, to: DeviceId, records: &[(TaskId, u64)], now: MonoTime) {
        if let Some(delivery) = self.by_peer.get_mut(&to) {
            if delivery.announced.is_empty() {
                delivery.answered = now;
            }
            delivery.announced.extend(records.iter().copied());
        }
    }

    /// Whether a record was announced with this hash and the answer has not come.
    pub(super) fn is_announced(&self, to: DeviceId, task: TaskId, hash: u64) -> bool {
        self.by_peer.get(&to).is_some_and(|delivery| delivery.announced.get(&task) == Some(&hash))
    }

    /// Notes the answer to an announcement; returns the hash that was announced.
    pub(super) fn answered(&mut self, by: DeviceId, task: TaskId, now: MonoTime) -> Option<u64> {
        let delivery = self.by_peer.get_mut(&by)?;
        delivery.answered = now;
        delivery.announced.remove(&task)
    }

    /// Takes the peers whose outbox may not be empty.
    pub(super) fn take_unsent(&mut self) -> BTreeSet<DeviceId> {
        mem::take(&mut self.unsent)
    }

    /// Looks at a peer's outbox again after the next input if it is not empty.
    pub(super) fn keep_unsent(&mut self, to: DeviceId) {
        if !self.is_empty(to) || self.has_evicted(to) {
            self.unsent.insert(to);
        }
    }

    /// The next frame for a peer, unless there is nothing to send or too many frames are in flight.
    pub(super) fn next_frame(
        &mut self,
        to: DeviceId,
        env: &LocalContext,
        store: &mut RecordStore,
        agenda: &mut PendingWork,
    ) -> Option<PeerMessage> {
        let delivery = self.by_peer.get_mut(&to)?;
        if !delivery.outbox.is_empty() && !delivery.later.is_empty() {
            // A frame is sent anyway.
            join(&mut delivery.outbox, &mut delivery.later);
            if !delivery.is_gathering() {
                self.gathering.remove(&to);
                agenda.clear(TimerKind::Gather(to));
            }
        }

        let mut facts = Vec::new();
        let mut contents = FrameContents::default();
        let mut bytes = 0;
        while bytes < env.config().frame_bytes && delivery.frames.len() < env.config().frames_in_flight {
            let Some(task) = delivery.outbox.pop_first() else {
                let Some((task, record)) = delivery.evicted.pop_front() else { break };
                bytes += record.facts().map(size).sum::<usize>();
                // A device drops the other facts of a task that it does not know.
                let submitted = record.submitted_slots();
                let in_order = record.facts_in(submitted).chain(record.facts_in(record.all() & !submitted));
                facts.extend(in_order.map(|(_, fact)| (task, fact.clone())));
                contents.evicted.push((task, record.hash()));
                continue;
            };
            let Some(entry) = store.get_mut(task) else { continue };
            let missing = entry.missing_at(to);
            for (slot, fact) in entry.record().facts_in(missing) {
                bytes += size(fact);
                contents.facts.push(InFlightFact { task, slot: slot as u8, key: fact.key().hash() });
                facts.push((task, fact.clone()));
            }
            entry.replicas_mut().note_sent(to, missing);
        }
        if facts.is_empty() {
            return None;
        }

        let frame = delivery.next_frame;
        delivery.next_frame += 1;
        delivery.frames.push_back(UnackedFrame { number: frame, sent: env.now(), contents });
        let first = delivery.frames.front().map_or(frame, |oldest| oldest.number);
        Some(PeerMessage::Facts(FactsFrame { frame, first, facts }))
    }

    /// Whether the oldest frame has waited for its acknowledgement for so long.
    pub(super) fn is_frame_overdue(&self, to: DeviceId, is_overdue: impl Fn(MonoTime) -> bool) -> bool {
        let oldest = self.by_peer.get(&to).and_then(|delivery| delivery.frames.front());
        oldest.is_some_and(|frame| is_overdue(frame.sent))
    }

    /// Whether announcements have waited for an answer for so long.
    pub(super) fn is_answer_overdue(&self, to: DeviceId, is_overdue: impl Fn(MonoTime) -> bool) -> bool {
        let delivery = self.by_peer.get(&to);
        delivery.is_some_and(|delivery| !delivery.announced.is_empty() && is_overdue(delivery.answered))
    }

    /// How slowly a peer stores facts, as a power of two, so that devices of similar speed share the work. A silent
    /// device becomes slow.
    pub(super) fn slowness(&self, peer: DeviceId, now: MonoTime) -> u32 {
        let Some(delivery) = self.by_peer.get(&peer) else { return 0 };
        let waits = delivery.frames.front().map_or(0, |oldest| now.since(oldest.sent).0);
        delivery.stores_in.0.max(waits).checked_ilog2().unwrap_or(0)
    }

    /// Notes that a peer has stored all frames up to this one; returns their contents, or `None` if it was never sent
    /// such a frame.
    pub(super) fn stored(&mut self, by: DeviceId, upto: u64, now: MonoTime) -> Option<FrameContents> {
        let delivery = self.by_peer.get_mut(&by).filter(|delivery| upto < delivery.next_frame)?;
        let acknowledged = delivery.frames.partition_point(|frame| frame.number <= upto);
        let mut contents = FrameContents::default();
        for frame in delivery.frames.drain(..acknowledged) {
            delivery.stores_in = TimeSpan((delivery.stores_in.0 * 7 + now.since(frame.sent).0) / 8);
            contents.facts.extend(frame.contents.facts);
            contents.evicted.extend(frame.contents.evicted);
        }
        Some(contents)
    }

    /// Notes the arrival of a frame of which `first` is the oldest one in flight. If an earlier one is missing, returns
    /// whether it has yet to be requested.
    pub(super) fn arrived(&mut self, from: DeviceId, first: u64, frame: u64) -> Result<(), bool> {
        let Some(delivery) = self.by_peer.get_mut(&from) else { return Err(false) };
        delivery.expected = delivery.expected.max(first);
        if frame > delivery.expected {
            // The facts are kept, but an acknowledgement would cover the missing frame too.
            return Err(mem::replace(&mut delivery.asked_for, delivery.expected) != delivery.expected);
        }
        delivery.expected = delivery.expected.max(frame.saturating_add(1));
        Ok(())
    }

    /// Queues the acknowledgement of a frame for when this write is on disk and the facts of this ticket are merged.
    pub(super) fn owe_frame(&mut self, to: DeviceId, frame: u64, horizon: u64, ticket: u64) {
        self.owe(to, ToAck { horizon, ticket, what: AckKind::Frame(frame) });
    }

    /// Queues the answer to an announcement for when this write is on disk.
    pub(super) fn owe_answer(&mut self, to: DeviceId, records: RecordHashes, horizon: u64) {
        self.owe(to, ToAck { horizon, ticket: 0, what: AckKind::Announced(records) });
    }

    fn owe(&mut self, to: DeviceId, ack: ToAck) {
        if let Some(delivery) = self.by_peer.get_mut(&to) {
            delivery.to_ack.push_back(ack);
            self.unacked.insert(to);
        }
    }

    /// Whether anything is queued or unacknowledged between this device and a peer.
    pub(super) fn is_open(&self, peer: DeviceId) -> bool {
        self.by_peer.get(&peer).is_some_and(|delivery| {
            delivery.is_gathering()
                || !delivery.outbox.is_empty()
                || !delivery.frames.is_empty()
                || !delivery.announced.is_empty()
                || !delivery.to_ack.is_empty()
        })
    }

    /// Takes the acknowledgements whose facts are on disk, by peer. `is_merged` tells whether the facts of a ticket are
    /// in their records.
    pub(super) fn take_acks(
        &mut self,
        disk: &WriteTracker,
        is_merged: impl Fn(u64) -> bool,
    ) -> Vec<(DeviceId, PendingAcks)> {
        let mut all = Vec::new();
        // Runs with every input, so only peers that may be owed something are examined.
        for device in mem::take(&mut self.unacked) {
            let Some(delivery) = self.by_peer.get_mut(&device) else { continue };

            let mut acks = PendingAcks::default();
            while let Some(ack) = delivery.to_ack.front_mut()
                && is_merged(ack.ticket)
            {
                if mem::take(&mut ack.ticket) != 0 {
                    ack.horizon = disk.horizon();
                }
                if !disk.is_safe(ack.horizon) {
                    break;
                }
                match delivery.to_ack.pop_front().map(|ack| ack.what) {
                    Some(AckKind::Frame(number)) => acks.frames = Some(number),
                    Some(AckKind::Announced(records)) => acks.announced.push(records),
                    None => {}
                }
            }

            if !delivery.to_ack.is_empty() {
                self.unacked.insert(device);
            }
            if acks != PendingAcks::default() {
                all.push((device, acks));
            }
        }
        all
    }

    /// Expects the first frame of a new session.
    pub(super) fn restart(&mut self, from: DeviceId) {
        if let Some(delivery) = self.by_peer.get_mut(&from) {
            delivery.expected = 0;
        }
    }

    /// Drops what is queued for a peer and the acknowledgements owed to it; returns the facts that were in flight.
    pub(super) fn unsend(&mut self, to: DeviceId) -> Vec<InFlightFact> {
        let Some(delivery) = self.by_peer.get_mut(&to) else { return Vec::new() };
        delivery.outbox.clear();
        delivery.to_ack.clear();
        mem::take(&mut delivery.frames).into_iter().flat_map(|frame| frame.contents.facts).collect()
    }

    /// Drops what is batched for a peer; returns the tasks.
    pub(super) fn ungather(&mut self, to: DeviceId) -> BTreeSet<TaskId> {
        let Some(delivery) = self.by_peer.get_mut(&to) else { return BTreeSet::new() };
        self.gathering.remove(&to);
        let mut tasks = mem::take(&mut delivery.gathered);
        join(&mut tasks, &mut delivery.later);
        tasks.extend(mem::take(&mut delivery.announced).into_keys());
        tasks
    }
}

#[cfg(test)]
mod tests;
