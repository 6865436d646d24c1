//! The driver's interface to the disk: writes in order, and confirms a write only when it and all earlier ones are
//! durable.
//!
//! A batch that the disk refuses is kept and retried about once a second; everything after it waits. Only the removal
//! of a dropped task does not wait. This module knows the kinds of entries, but not their meaning.
//!
//! A *batch* here is a group of writes, not of tasks. A *cell* is a named value that is stored beside the task records.
//! A *commit* is the entry [`DiskEntry::Ended`], which says that the end of a task may be reported.

pub mod device_records;
pub mod keys;

use keys::StoredEntries;
use rc_node_store::storage::{
    CommitError, LimitError, NumberedBatches, ReadError, StorageWriter, SubmitError, TaskKey, TaskRecord, WriteBatch,
    WriterEvent,
};
use rc_scheduler::{DiskEntry, Fact, MonoTime, TaskId, TimeSpan};
use std::collections::{BTreeMap, VecDeque};

/// Pause before a full disk is tried again.
const RETRY: TimeSpan = TimeSpan::from_secs(1);

/// How long a commit may wait to share a sync with later writes. While attempts end in quick succession, every entry
/// that is not urgent may wait this long.
const BATCH_TIME: TimeSpan = TimeSpan::from_ms(20);

/// A cell without a meaning, written to find out whether a full disk has room again.
const ROOM_CELL: &str = "room";

/// The changes that an event of the writer means for the scheduler.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskChange {
    /// The disk has stopped accepting new entries, or accepts them again.
    pub(crate) healthy: Option<bool>,
    /// Every write up to this number is durable.
    pub(crate) persisted: Option<u64>,
}

/// A batch that has not been confirmed yet.
#[derive(Debug)]
struct PendingWrite {
    /// The position of the batch in the order of writes. It never changes, while the writer's number for a refused
    /// batch changes with each retry.
    position: u64,
    /// The number of the scheduler's write that this batch completes. `None` for the earlier batches of a large write,
    /// and for the driver's own cells.
    upto: Option<u64>,
    is_durable: bool,
}

/// A batch that the writer is working on.
#[derive(Debug, Clone, Copy)]
struct InFlightBatch {
    /// The number by which the writer's events name the batch.
    number: u64,
    position: u64,
}

/// A batch that has not been passed to the writer yet, or that the writer has refused.
#[derive(Debug)]
struct HeldBatch {
    position: u64,
    batch: WriteBatch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DiskMode {
    /// The disk accepts every batch.
    Working,
    /// The disk has refused a batch. The first held batch is retried at `retry`; `probe` is its number while the writer
    /// has it.
    Full { retry: MonoTime, probe: Option<u64> },
}

/// Writes the scheduler's entries to disk.
#[derive(Debug)]
pub struct DiskWriter<W = StorageWriter> {
    writer: W,
    next_number: u64,
    next_position: u64,
    /// Ordered by position.
    writes: VecDeque<PendingWrite>,
    /// Ordered by number.
    flights: VecDeque<InFlightBatch>,
    /// Ordered by position. Its size is limited because peers wait for the confirmation of what they sent, and nothing
    /// is submitted while the disk is full.
    held: VecDeque<HeldBatch>,
    /// Records to read for which the writer had no room. The scheduler limits their number.
    loads: VecDeque<TaskId>,
    mode: DiskMode,
    /// The tasks that were dropped while the disk is full, each with the value of `next_position` at that time. Batches
    /// with a lower position are older than the drop, so their entries for that task must not be written.
    dropped: BTreeMap<TaskKey, u64>,
    /// A client may be waiting for a batch in `held`.
    urgent: bool,
    /// `held` has entries other than commits. A commit alone can wait, because its end has been reported already.
    holds_more_than_commits: bool,
    /// When the writer last received batches.
    flushed: MonoTime,
    /// When the writer is to receive the batches in `held`.
    due: Option<MonoTime>,
    syncs: u64,
}

/// The methods of the writer that [`DiskWriter`] uses; tests replace them.
pub trait BatchSink {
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
    pub fn new(writer: W) -> Self {
        Self {
            writer,
            next_number: 1,
            next_position: 0,
            writes: VecDeque::new(),
            flights: VecDeque::new(),
            held: VecDeque::new(),
            loads: VecDeque::new(),
            mode: DiskMode::Working,
            dropped: BTreeMap::new(),
            urgent: false,
            holds_more_than_commits: false,
            flushed: MonoTime(0),
            due: None,
            syncs: 0,
        }
    }

    /// Writes entries of the scheduler with the next [`Self::flush`].
    pub(crate) fn persist(&mut self, upto: u64, entries: Vec<DiskEntry>) {
        self.urgent |= entries.iter().any(is_urgent);
        self.holds_more_than_commits |= entries.iter().any(|entry| !matches!(entry, DiskEntry::Ended(..)));
        if self.mode != DiskMode::Working {
            self.drop_now(&entries);
        }

        let mut batch = WriteBatch::new();
        let mut buffer = Vec::with_capacity(256);
        for entry in entries {
            match put_entry(&mut batch, &mut buffer, &entry) {
                Ok(()) => continue,
                // The batch is full, so the entry begins a new one.
                Err(LimitError::Batch(_)) if !batch.is_empty() => {
                    self.push(std::mem::take(&mut batch), None);
                    if put_entry(&mut batch, &mut buffer, &entry).is_ok() {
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

    /// Writes the removals of dropped tasks ahead of the held batches, because a full disk still accepts removals. Some
    /// tasks of a refused submit may have reached the disk, and they must not run after a restart. Also takes the entries
    /// of the dropped tasks out of the held batches.
    fn drop_now(&mut self, entries: &[DiskEntry]) {
        // A purged task may be removed only after the list of purged task numbers is on disk. So the removals that come
        // with such a list must not overtake it.
        if entries.iter().any(|entry| matches!(entry, DiskEntry::PurgedNumbers(..))) {
            return;
        }

        let mut removals = WriteBatch::new();
        for entry in entries {
            if let DiskEntry::Drop(task) = entry
                && removals.remove_task(task.0).is_ok()
            {
                self.dropped.insert(task.0, self.next_position);
            }
        }
        if removals.is_empty() {
            return;
        }

        for mut held in std::mem::take(&mut self.held) {
            self.leave_out_dropped(&mut held);
            self.held.push_back(held);
        }

        // If the writer has no room, the removals are written later, in order with the other entries.
        if self.writer.submit(vec![(self.next_number, removals)]).is_ok() {
            self.next_number += 1;
        }
    }

    /// Removes from a batch the entries of the tasks that were dropped after it was made.
    fn leave_out_dropped(&self, held: &mut HeldBatch) {
        let position = held.position;
        let has_shrunk = held.batch.leave_out(|task| self.dropped.get(task).is_some_and(|from| position < *from));
        if has_shrunk {
            // The retry of this batch tests whether the disk has room again. A batch with only removals left would
            // succeed on a full disk, too, so it gets something to write.
            let fits = held.batch.put_cell(ROOM_CELL, &[]);
            debug_assert!(fits.is_ok(), "an entry was larger");
        }
    }

    /// Reads a record from disk; the answer is a [`WriterEvent::Loaded`].
    pub(crate) fn load(&mut self, task: TaskId) {
        self.loads.push_back(task);
    }

    /// Writes a named value of the driver itself, without a confirmation.
    pub fn put_cell(&mut self, name: &str, value: &[u8]) {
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
    pub fn delete_cell(&mut self, name: &str) {
        let mut batch = WriteBatch::new();
        if batch.delete_cell(name).is_ok() {
            self.push(batch, None);
        }
    }

    /// Handles an event of the writer.
    pub(crate) fn handle(&mut self, now: MonoTime, event: WriterEvent) -> DiskChange {
        let mut change = DiskChange::default();
        match event {
            WriterEvent::Durable { upto } => self.handle_durable(upto, &mut change),
            WriterEvent::Refused { upto, batch, error } => self.handle_refused(now, upto, batch, &error, &mut change),
            WriterEvent::Failed(error) => tracing::error!(%error, "the disk failed: check it, then restart the node"),
            // The driver handles this event itself.
            WriterEvent::Loaded { .. } => {}
        }

        change.persisted = self.pop_durable_writes();
        change
    }

    /// Handles a sync of all batches up to the number `upto`.
    fn handle_durable(&mut self, upto: u64, change: &mut DiskChange) {
        self.syncs += 1;

        while let Some(flight) = self.flights.front().copied()
            && flight.number <= upto
        {
            self.flights.pop_front();
            self.mark_durable(flight.position);

            if matches!(self.mode, DiskMode::Full { probe: Some(probe), .. } if probe == flight.number) {
                self.mode = DiskMode::Working;
                self.dropped.clear();
                change.healthy = Some(true);
                tracing::info!("the disk accepts new records again");
            }
        }
    }

    /// Holds a refused batch for a retry.
    fn handle_refused(
        &mut self,
        now: MonoTime,
        number: u64,
        batch: WriteBatch,
        error: &CommitError,
        change: &mut DiskChange,
    ) {
        // The removals of `drop_now` are not in `flights`. They need no retry, because a held batch repeats them.
        let Some(index) = self.flights.iter().position(|flight| flight.number == number) else { return };

        if self.mode == DiskMode::Working {
            change.healthy = Some(false);
            tracing::error!(%error, "the disk accepts no new records, so this device accepts no new tasks");
        }
        self.mode = DiskMode::Full { retry: now + RETRY, probe: None };

        if let Some(InFlightBatch { position, .. }) = self.flights.remove(index) {
            let at = self.held.partition_point(|held| held.position < position);
            let mut held = HeldBatch { position, batch };
            self.leave_out_dropped(&mut held);
            self.held.insert(at, held);
        }
    }

    /// Number of syncs so far; each may cover many batches.
    pub(crate) const fn syncs(&self) -> u64 {
        self.syncs
    }

    /// When [`Self::retry`] or [`Self::flush`] is due.
    pub(crate) fn wake(&self) -> Option<MonoTime> {
        match self.mode {
            DiskMode::Full { retry, probe: None } => Some(retry),
            DiskMode::Full { .. } => None,
            DiskMode::Working => self.due,
        }
    }

    /// Retries the refused batch when it is due.
    pub(crate) fn retry(&mut self, now: MonoTime) {
        if let DiskMode::Full { retry, probe: None } = self.mode
            && now >= retry
        {
            let number = self.next_number;
            let is_submitted = !self.held.is_empty() && self.submit(1);
            self.mode = DiskMode::Full { retry: now + RETRY, probe: is_submitted.then_some(number) };
        }
    }

    /// Returns whether every write is durable.
    pub(crate) fn is_idle(&self) -> bool {
        self.writes.is_empty()
    }

    /// Number of batches that have not been confirmed yet.
    pub(crate) fn unsafe_writes(&self) -> usize {
        self.writes.len()
    }

    /// Returns the writer, so that it can be closed.
    pub(crate) fn into_writer(self) -> W {
        self.writer
    }

    fn push(&mut self, batch: WriteBatch, upto: Option<u64>) {
        // A batch without a number has cells of the driver, or is a part of a large write.
        self.holds_more_than_commits |= upto.is_none();
        let position = self.next_position;
        self.next_position += 1;
        self.writes.push_back(PendingWrite { position, upto, is_durable: false });
        self.held.push_back(HeldBatch { position, batch });
    }

    /// Passes the waiting batches to the writer. Called once for each turn of the driver, so that all writes of a turn
    /// share a sync. With `may_wait`, they may also wait for the writes of the next turns.
    pub(crate) fn flush(&mut self, now: MonoTime, may_wait: bool) {
        self.due = None;
        if self.mode == DiskMode::Working && !self.held.is_empty() {
            let may_delay = (may_wait || !self.holds_more_than_commits) && !self.urgent;
            if may_delay && now < self.flushed + BATCH_TIME {
                self.due = Some(self.flushed + BATCH_TIME);
            } else {
                self.urgent = false;
                self.flushed = now;
                let is_submitted = self.submit(self.held.len());
                // Batches for which the writer had no room stay held, and no longer count as commits that can wait.
                self.holds_more_than_commits = !is_submitted;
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
        let (positions, batches): (Vec<_>, Vec<_>) =
            self.held.drain(..count).map(|held| (held.position, held.batch)).unzip();

        match self.writer.submit((first..).zip(batches).collect()) {
            Ok(()) => {
                self.next_number += positions.len() as u64;
                self.flights
                    .extend((first..).zip(positions).map(|(number, position)| InFlightBatch { number, position }));
                true
            }
            Err(SubmitError::Busy(batches) | SubmitError::Stopped(batches)) => {
                for (position, (_, batch)) in positions.into_iter().zip(batches).rev() {
                    self.held.push_front(HeldBatch { position, batch });
                }
                false
            }
        }
    }

    fn mark_durable(&mut self, position: u64) {
        let at = self.writes.partition_point(|write| write.position < position);
        if let Some(write) = self.writes.get_mut(at) {
            write.is_durable = true;
        }
    }

    /// Removes the durable writes at the front, and returns the last of the scheduler's numbers that they complete.
    fn pop_durable_writes(&mut self) -> Option<u64> {
        let mut persisted = None;
        while self.writes.front().is_some_and(|write| write.is_durable) {
            persisted = self.writes.pop_front().and_then(|write| write.upto).or(persisted);
        }
        persisted
    }
}

impl DiskWriter {
    /// Reads several records and passes them to `done` on the disk's own thread. Returns false if the disk is too busy.
    pub fn read(&self, tasks: &[TaskId], done: impl FnOnce(Vec<StoredEntries>) + Send + 'static) -> bool {
        let keys = tasks.iter().map(|task| task.0).collect();
        self.writer.read(keys, move |records: Vec<_>| done(records.into_iter().map(decode_or_empty).collect()))
    }
}

/// Decodes the result of a read. A missing or unreadable record has no entries.
fn decode_or_empty(record: Result<Option<TaskRecord>, ReadError>) -> StoredEntries {
    match record {
        Ok(record) => record.map(keys::decode_record).unwrap_or_default(),
        Err(error) => {
            tracing::error!(%error, "cannot read the record of a task");
            StoredEntries::default()
        }
    }
}

/// Returns whether a client may be waiting for the entry, and would notice a delay of a few milliseconds. This is the
/// case after a submit, a cancel or a retry.
fn is_urgent(entry: &DiskEntry) -> bool {
    match entry {
        // Devices write the listed facts in the course of a task. All other facts count as a client's request.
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

/// Adds an entry to a batch. `buffer` is reused, because there are many facts.
fn put_entry(batch: &mut WriteBatch, buffer: &mut Vec<u8>, entry: &DiskEntry) -> Result<(), LimitError> {
    buffer.clear();
    match entry {
        DiskEntry::Fact(task, fact) | DiskEntry::Ended(task, fact, _) => {
            fact.key().write(buffer);
            let key_bytes = buffer.len();
            match entry {
                DiskEntry::Ended(.., ended_s) => keys::write_ended(fact, *ended_s, buffer),
                _ => keys::write_value(fact, buffer),
            }
            let (key, value) = buffer.split_at(key_bytes);
            batch.put(task.0, key, value)
        }
        DiskEntry::Forget(task, key) => {
            key.write(buffer);
            batch.delete(task.0, buffer)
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
