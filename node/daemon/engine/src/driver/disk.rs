//! The driver's interface to the disk: writes in order, and confirms a write only when it and all earlier ones are
//! safe.
//!
//! A batch that the disk refuses is kept and retried about once a second; everything after it waits. Only tasks that
//! are dropped meanwhile leave the disk at once. Knows the kinds of entries, but not their meaning.

use super::keys::{self, StoredEntries};
use rc_node_store::storage::{
    LimitError, NumberedBatches, ReadError, StorageWriter, SubmitError, TaskKey, TaskRecord, WriteBatch, WriterEvent,
};
use rc_scheduler::{DiskEntry, Fact, MonoTime, TaskId, TimeSpan};
use std::collections::{BTreeMap, VecDeque};

/// Pause before a full disk is tried again.
const RETRY: TimeSpan = TimeSpan::from_secs(1);

/// How long a commit may wait to share a sync with later writes. While attempts end in quick succession, so may all
/// entries that are not urgent.
const BATCH_TIME: TimeSpan = TimeSpan::from_ms(20);

/// A cell without a meaning, written to find out whether a full disk has room again.
const ROOM_CELL: &str = "room";

/// Results that the scheduler must be told.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct DiskChange {
    /// The disk has stopped accepting new entries, or accepts them again.
    pub(super) healthy: Option<bool>,
    /// Every write up to this number is safe.
    pub(super) persisted: Option<u64>,
}

/// A batch that may not be safe yet.
#[derive(Debug)]
struct PendingWrite {
    /// The order of the batch. It never changes, while a refused batch gets a new number with each attempt.
    place: u64,
    /// The scheduler's number, set on the last batch of each of its writes.
    upto: Option<u64>,
    safe: bool,
}

/// A batch that the writer does not have, or no longer has.
#[derive(Debug)]
struct HeldBatch {
    place: u64,
    batch: WriteBatch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DiskMode {
    /// Accepts everything.
    Working,
    /// Refused a batch: the first waiting batch is retried at `retry`, as number `probe`.
    Full { retry: MonoTime, probe: Option<u64> },
}

/// Writes the scheduler's entries to disk.
#[derive(Debug)]
pub(crate) struct DiskWriter<W = StorageWriter> {
    writer: W,
    next_number: u64,
    next_place: u64,
    /// Ordered by place.
    writes: VecDeque<PendingWrite>,
    /// Number and place of the batches that the writer has, ordered by number.
    flights: VecDeque<(u64, u64)>,
    /// Ordered by place. Its size is limited because peers wait for the confirmation of what they sent, and nothing is
    /// submitted while the disk is full.
    held: VecDeque<HeldBatch>,
    /// Records to read for which the writer had no room. The scheduler limits their number.
    loads: VecDeque<TaskId>,
    mode: DiskMode,
    /// Tasks dropped while the disk is full, each with the place from which on its entries count again.
    dropped: BTreeMap<TaskKey, u64>,
    /// Someone may be waiting for a batch in `held`.
    urgent: bool,
    /// `held` has entries other than commits. A commit alone can wait, because its end has been reported already.
    holds_others: bool,
    /// When the writer last received batches.
    flushed: MonoTime,
    /// When the writer is to receive the batches in `held`.
    due: Option<MonoTime>,
    syncs: u64,
}

/// The part of the writer used here; tests replace it.
pub(crate) trait BatchSink {
    /// Queues all batches or none. Numbers must increase.
    fn submit(&self, batches: NumberedBatches) -> Result<(), SubmitError<NumberedBatches>>;

    /// Queues a read of a task's record.
    fn load(&self, task: TaskKey) -> Result<(), SubmitError<TaskKey>>;
}

impl BatchSink for StorageWriter {
    fn submit(&self, batches: NumberedBatches) -> Result<(), SubmitError<NumberedBatches>> {
        Self::submit(self, batches)
    }

    fn load(&self, task: TaskKey) -> Result<(), SubmitError<TaskKey>> {
        Self::load(self, task)
    }
}

impl<W: BatchSink> DiskWriter<W> {
    /// Starts without any pending writes.
    pub(crate) fn new(writer: W) -> Self {
        Self {
            writer,
            next_number: 1,
            next_place: 0,
            writes: VecDeque::new(),
            flights: VecDeque::new(),
            held: VecDeque::new(),
            loads: VecDeque::new(),
            mode: DiskMode::Working,
            dropped: BTreeMap::new(),
            urgent: false,
            holds_others: false,
            flushed: MonoTime(0),
            due: None,
            syncs: 0,
        }
    }

    /// Writes entries of the scheduler with the next [`Self::flush`].
    pub(super) fn persist(&mut self, upto: u64, entries: Vec<DiskEntry>) {
        self.urgent |= entries.iter().any(is_urgent);
        self.holds_others |= entries.iter().any(|entry| !matches!(entry, DiskEntry::Ended(..)));
        if self.mode != DiskMode::Working {
            self.drop_now(&entries);
        }

        let mut batch = WriteBatch::new();
        let mut text = Vec::with_capacity(256);
        for entry in entries {
            match put(&mut batch, &mut text, &entry) {
                Ok(()) => continue,
                Err(LimitError::Batch(_)) if !batch.is_empty() => {
                    self.push(std::mem::take(&mut batch), None);
                    if put(&mut batch, &mut text, &entry).is_ok() {
                        continue;
                    }
                }
                Err(_) => {}
            }
            // Neither a frame from a peer nor a submit can carry an entry this large.
            tracing::error!("an entry exceeds the size limit of the log and was not written");
        }

        self.push(batch, Some(upto));
    }

    /// Removes dropped tasks from a full disk, which still accepts removals: a part of a refused submit may be there,
    /// and must not run after a restart. What waits to be written of them is left out.
    fn drop_now(&mut self, entries: &[DiskEntry]) {
        // Purged tasks may only go when their numbers are on disk.
        if entries.iter().any(|entry| matches!(entry, DiskEntry::PurgedNumbers(..))) {
            return;
        }

        let mut removals = WriteBatch::new();
        for entry in entries {
            if let DiskEntry::Drop(task) = entry
                && removals.remove_task(task.0).is_ok()
            {
                self.dropped.insert(task.0, self.next_place);
            }
        }

        if removals.is_empty() {
            return;
        }

        for mut held in std::mem::take(&mut self.held) {
            self.leave_out_dropped(&mut held);
            self.held.push_back(held);
        }

        // If the writer has no room, they follow in their turn, like all others.
        if self.writer.submit(vec![(self.next_number, removals)]).is_ok() {
            self.next_number += 1;
        }
    }

    fn leave_out_dropped(&self, held: &mut HeldBatch) {
        let place = held.place;
        if held.batch.leave_out(|task| self.dropped.get(task).is_some_and(|from| place < *from)) {
            // Removals alone would not show whether there is room for new entries.
            let fits = held.batch.put_cell(ROOM_CELL, &[]);
            debug_assert!(fits.is_ok(), "an entry was larger");
        }
    }

    /// Reads a record from disk; the answer is a [`WriterEvent::Loaded`].
    pub(super) fn load(&mut self, task: TaskId) {
        self.loads.push_back(task);
    }

    /// Writes a named value of the driver itself, without a confirmation.
    pub(crate) fn put_cell(&mut self, name: &str, value: &[u8]) {
        let mut batch = WriteBatch::new();
        if let Err(error) = batch.put_cell(name, value) {
            tracing::warn!(name, %error, "cannot save this value for the next start");
            return;
        }
        self.push(batch, None);
    }

    /// Writes several named values of the driver itself, without a confirmation.
    pub(crate) fn put_batch(&mut self, batch: WriteBatch) {
        if !batch.is_empty() {
            self.push(batch, None);
        }
    }

    /// Removes a named value.
    pub(crate) fn delete_cell(&mut self, name: &str) {
        let mut batch = WriteBatch::new();
        if batch.delete_cell(name).is_ok() {
            self.push(batch, None);
        }
    }

    /// Handles an event of the writer.
    pub(super) fn handle(&mut self, now: MonoTime, event: WriterEvent) -> DiskChange {
        let mut change = DiskChange::default();
        match event {
            WriterEvent::Durable { upto } => {
                self.syncs += 1;
                while let Some((number, place)) = self.flights.front().copied().filter(|(number, _)| *number <= upto) {
                    self.flights.pop_front();
                    self.mark(place);
                    if matches!(self.mode, DiskMode::Full { probe: Some(probe), .. } if probe == number) {
                        self.mode = DiskMode::Working;
                        self.dropped.clear();
                        change.healthy = Some(true);
                        tracing::info!("the disk accepts new records again");
                    }
                }
            }
            // Removals that the full disk refused wait in their turn, too.
            WriterEvent::Refused { upto, .. } if !self.flights.iter().any(|(number, _)| *number == upto) => {}
            WriterEvent::Refused { upto, batch, error } => {
                if self.mode == DiskMode::Working {
                    change.healthy = Some(false);
                    tracing::error!(%error, "the disk accepts no new records, so this device accepts no new tasks");
                }

                self.mode = DiskMode::Full { retry: now + RETRY, probe: None };
                if let Some(at) = self.flights.iter().position(|(number, _)| *number == upto)
                    && let Some((_, place)) = self.flights.remove(at)
                {
                    let at = self.held.partition_point(|held| held.place < place);
                    let mut held = HeldBatch { place, batch };
                    self.leave_out_dropped(&mut held);
                    self.held.insert(at, held);
                }
            }
            WriterEvent::Failed(error) => tracing::error!(%error, "the disk failed: check it, then restart the node"),
            WriterEvent::Loaded { .. } => {}
        }

        change.persisted = self.settle();
        change
    }

    /// Number of syncs so far; each may cover many batches.
    pub(super) const fn syncs(&self) -> u64 {
        self.syncs
    }

    /// When [`Self::retry`] or [`Self::flush`] is due.
    pub(super) fn wake(&self) -> Option<MonoTime> {
        match self.mode {
            DiskMode::Full { retry, probe: None } => Some(retry),
            DiskMode::Full { .. } => None,
            DiskMode::Working => self.due,
        }
    }

    /// Retries the refused batch when it is due.
    pub(super) fn retry(&mut self, now: MonoTime) {
        if let DiskMode::Full { retry, probe: None } = self.mode
            && now >= retry
        {
            let number = self.next_number;
            let probe = (!self.held.is_empty() && self.submit(1)).then_some(number);
            self.mode = DiskMode::Full { retry: now + RETRY, probe };
        }
    }

    /// Returns whether every write is safe.
    pub(super) fn is_idle(&self) -> bool {
        self.writes.is_empty()
    }

    /// Number of batches that may not be safe yet.
    pub(super) fn unsafe_writes(&self) -> usize {
        self.writes.len()
    }

    /// Returns the writer, so that it can be closed.
    pub(super) fn into_writer(self) -> W {
        self.writer
    }

    fn push(&mut self, batch: WriteBatch, upto: Option<u64>) {
        self.holds_others |= upto.is_none();
        let place = self.next_place;
        self.next_place += 1;
        self.writes.push_back(PendingWrite { place, upto, safe: false });
        self.held.push_back(HeldBatch { place, batch });
    }

    /// Passes the waiting batches to the writer. Called once for each turn of the driver, so that all writes of a turn
    /// share a sync. With `may_wait`, they may also wait for those of the next turns.
    pub(super) fn flush(&mut self, now: MonoTime, may_wait: bool) {
        self.due = None;
        if self.mode == DiskMode::Working && !self.held.is_empty() {
            if (may_wait || !self.holds_others) && !self.urgent && now < self.flushed + BATCH_TIME {
                self.due = Some(self.flushed + BATCH_TIME);
            } else {
                self.urgent = false;
                self.flushed = now;
                self.holds_others = !self.submit(self.held.len());
            }
        }
        while let Some(task) = self.loads.front()
            && self.writer.load(task.0).is_ok()
        {
            self.loads.pop_front();
        }
    }

    /// Passes the first `count` waiting batches to the writer; returns false if it has no room.
    fn submit(&mut self, count: usize) -> bool {
        let first = self.next_number;
        let (places, batches): (Vec<_>, Vec<_>) = self.held.drain(..count).map(|held| (held.place, held.batch)).unzip();
        match self.writer.submit((first..).zip(batches).collect()) {
            Ok(()) => {
                self.next_number += places.len() as u64;
                self.flights.extend((first..).zip(places));
                true
            }
            Err(SubmitError::Busy(batches) | SubmitError::Stopped(batches)) => {
                let held = places.into_iter().zip(batches).map(|(place, (_, batch))| HeldBatch { place, batch });
                held.rev().for_each(|held| self.held.push_front(held));
                false
            }
        }
    }

    fn mark(&mut self, place: u64) {
        let at = self.writes.partition_point(|write| write.place < place);
        if let Some(write) = self.writes.get_mut(at) {
            write.safe = true;
        }
    }

    fn settle(&mut self) -> Option<u64> {
        let mut persisted = None;
        while self.writes.front().is_some_and(|write| write.safe) {
            persisted = self.writes.pop_front().and_then(|write| write.upto).or(persisted);
        }
        persisted
    }
}

impl DiskWriter {
    /// Reads several records and passes them to `done` on the disk's own thread. Returns false if the disk is too busy.
    pub(crate) fn read(&self, tasks: &[TaskId], done: impl FnOnce(Vec<StoredEntries>) + Send + 'static) -> bool {
        let readable = |record: Result<Option<TaskRecord>, ReadError>| match record {
            Ok(record) => record.map(keys::decode_record),
            Err(error) => {
                tracing::error!(%error, "cannot read the record of a task");
                None
            }
        };
        let done = move |records: Vec<_>| {
            done(records.into_iter().map(|record| readable(record).unwrap_or_default()).collect())
        };
        self.writer.read(tasks.iter().map(|task| task.0).collect(), done)
    }
}

/// Returns whether someone may be waiting for the entry who would notice a delay of a few milliseconds: after a submit,
/// cancel or retry.
fn is_urgent(entry: &DiskEntry) -> bool {
    match entry {
        DiskEntry::Fact(_, fact) | DiskEntry::Ended(_, fact, _) => !matches!(
            fact,
            Fact::Leased(_) | Fact::Closed(_) | Fact::Settled(_) | Fact::Committed(_) | Fact::DepDone(_)
        ),
        DiskEntry::Member(_) => true,
        DiskEntry::Forget(..)
        | DiskEntry::Drop(_)
        | DiskEntry::Purge(..)
        | DiskEntry::PurgedNumbers(..)
        | DiskEntry::Clock { .. } => false,
    }
}

/// Adds an entry to a batch. `text` is a buffer that is reused, because there are many facts.
fn put(batch: &mut WriteBatch, text: &mut Vec<u8>, entry: &DiskEntry) -> Result<(), LimitError> {
    text.clear();
    match entry {
        DiskEntry::Fact(task, fact) | DiskEntry::Ended(task, fact, _) => {
            fact.key().write(text);
            let key_bytes = text.len();
            match entry {
                DiskEntry::Ended(.., ended_s) => keys::write_ended(fact, *ended_s, text),
                _ => keys::write_value(fact, text),
            }
            let (key, value) = text.split_at(key_bytes);
            batch.put(task.0, key, value)
        }
        DiskEntry::Forget(task, key) => {
            key.write(text);
            batch.delete(task.0, text)
        }
        DiskEntry::Drop(task) => batch.remove_task(task.0),
        DiskEntry::Purge(task, tombstone) => {
            let (key, value) = keys::tombstone_entry(tombstone);
            batch.remove_task(task.0)?;
            batch.put(task.0, key, &value)
        }
        DiskEntry::PurgedNumbers(by, intervals) => {
            let (name, value) = keys::purged_cell(*by, intervals);
            batch.put_cell(&name, &value)
        }
        DiskEntry::Clock { ran_s, series } => batch.put_cell(keys::CLOCK_CELL, &keys::clock_value(*ran_s, *series)),
        DiskEntry::Member(member) => batch.put_cell(&keys::member_cell(member.device), &keys::member_value(member)),
    }
}

#[cfg(test)]
mod tests;
