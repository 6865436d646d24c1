//! All journals of a device: of attempts that run here, and copies of those that run elsewhere. Limited in number and
//! bytes: copies and journals of ended attempts are dropped first, then the oldest output of the largest journals.

use super::journal::{OutputBuffer, OutputChunk};
use super::readers::ReaderPositions;
use foldhash::HashMap;
use rc_node_handler::OutputStream;
use rc_node_model::log_event::AttemptProgress;
use rc_scheduler::{DeviceId, Epoch, TaskId};
use std::time::Duration;
use tokio::sync::watch;

/// Identifies an attempt.
pub type AttemptKey = (TaskId, Epoch);

/// A journal may be this many times as large while a reader is behind, because the pipes of a command that has ended are
/// emptied without waiting; and for an announced reader, who asks again for what was lost with its connection.
const READER_FACTOR: usize = 4;

/// Limits of a book.
#[derive(Debug, Clone, Copy)]
pub(super) struct LiveLogLimits {
    /// Memory of one attempt, in bytes.
    pub(super) attempt_bytes: usize,
    /// Memory of all attempts together, in bytes.
    pub(super) bytes: usize,
    /// Number of attempts.
    pub(super) attempts: usize,
}

impl Default for LiveLogLimits {
    fn default() -> Self {
        Self { attempt_bytes: 256 << 10, bytes: 4 << 20, attempts: 1024 }
    }
}

#[derive(Debug, Default)]
struct AttemptLog {
    journal: OutputBuffer,
    state: AttemptProgress,
    /// The attempt runs on this device.
    own: bool,
    ended: bool,
    /// Sequence number of the last write.
    touched: u64,
    /// Notifies the followers, if there are any.
    signal: Option<watch::Sender<()>>,
    /// Devices that get a copy, each with the number of bytes sent. Only determined once something is written, because
    /// most attempts write nothing.
    copies: Option<Vec<(DeviceId, u64)>>,
    /// The devices for `copies` are being determined.
    asked: bool,
    readers: ReaderPositions,
}

impl AttemptLog {
    fn copied_to(&self) -> Vec<DeviceId> {
        self.copies.iter().flatten().map(|(device, _)| *device).collect()
    }

    /// Whether the output that a reader lacks fills less than half of a journal of this size.
    fn keeps_up(&self, journal_bytes: usize) -> bool {
        self.readers.slowest().is_none_or(|place| self.journal.cost_from(place) < journal_bytes as u64 / 2)
    }

    fn ring(&self) {
        if let Some(signal) = &self.signal {
            signal.send_replace(());
        }
    }
}

/// A part of an attempt's live data.
#[derive(Debug)]
pub(super) struct LiveLogSlice {
    pub(super) pieces: Vec<OutputChunk>,
    /// Position after the last byte written so far.
    pub(super) end: u64,
    pub(super) ended: bool,
    pub(super) state: AttemptProgress,
}

#[derive(Debug, Default)]
pub(super) struct LiveLogStore {
    bounds: LiveLogLimits,
    attempts: HashMap<AttemptKey, AttemptLog>,
    /// The present names of attempts on this device that go on under a later lease.
    later: HashMap<AttemptKey, AttemptKey>,
    cost: usize,
    touches: u64,
}

impl LiveLogStore {
    /// An attempt begins on this device. With `patience`, it waits that long for a reader that was announced.
    pub(super) fn begin(&mut self, key: AttemptKey, patience: Option<Duration>) {
        self.make_room();
        let readers = patience.map(ReaderPositions::announced).unwrap_or_default();
        self.attempts.insert(key, AttemptLog { own: true, readers, ..AttemptLog::default() });
    }

    /// An attempt wrote output. Returns the devices that get a copy, and whether the caller must determine those
    /// devices.
    pub(super) fn write(&mut self, key: AttemptKey, stream: OutputStream, chunk: &[u8]) -> (Vec<DeviceId>, bool) {
        let Some(attempt) = self.attempts.get_mut(&key).filter(|attempt| attempt.own && !attempt.ended) else {
            return (Vec::new(), false);
        };
        let before = attempt.journal.cost();
        attempt.readers.written_at(attempt.journal.end());
        attempt.journal.write(stream, chunk);
        let copies = attempt.copied_to();
        let ask = !std::mem::replace(&mut attempt.asked, true);
        self.written(key, before);
        (copies, ask)
    }

    /// The present name of an attempt that began under this one.
    pub(super) fn name(&self, key: AttemptKey) -> AttemptKey {
        self.later.get(&key).copied().unwrap_or(key)
    }

    /// An attempt goes on under another name. Returns the devices that get a copy under that name.
    pub(super) fn rename(&mut self, began: AttemptKey, later: AttemptKey) -> Vec<DeviceId> {
        let Some(mut attempt) = self.attempts.remove(&self.name(began)) else { return Vec::new() };
        // Followers of the earlier name notice that its signal is gone.
        attempt.signal = None;
        attempt.readers.remove_all();
        attempt.copies.iter_mut().flatten().for_each(|(_, sent)| *sent = 0);
        let copies = attempt.copied_to();
        self.attempts.insert(later, attempt);
        self.later.insert(began, later);
        copies
    }

    /// Sets the devices that get a copy of an attempt's output.
    pub(super) fn copy_to(&mut self, key: AttemptKey, devices: &[DeviceId]) {
        if let Some(attempt) = self.attempts.get_mut(&key).filter(|attempt| attempt.own) {
            attempt.copies = Some(devices.iter().map(|device| (*device, 0)).collect());
        }
    }

    /// Adds output of an attempt on another device.
    pub(super) fn take(&mut self, key: AttemptKey, piece: OutputChunk) {
        if !self.attempts.contains_key(&key) {
            self.make_room();
        }
        let attempt = self.attempts.entry(key).or_default();
        if attempt.own || attempt.ended {
            return;
        }
        let before = attempt.journal.cost();
        attempt.journal.take(piece);
        self.written(key, before);
    }

    /// Accounts for added output and enforces the limits.
    fn written(&mut self, key: AttemptKey, cost_before: usize) {
        self.touches += 1;
        let Some(attempt) = self.attempts.get_mut(&key) else { return };
        attempt.touched = self.touches;
        let bytes = self.bounds.attempt_bytes;
        let is_needed = attempt.readers.is_announced() || !attempt.keeps_up(bytes);
        attempt.journal.trim(if is_needed { READER_FACTOR * bytes } else { bytes });
        self.cost = self.cost + attempt.journal.cost() - cost_before;
        attempt.ring();

        while self.cost > self.bounds.bytes {
            if !self.drop_one(Some(key)) {
                let Some(largest) = self.attempts.values_mut().max_by_key(|attempt| attempt.journal.cost()) else {
                    return;
                };
                let cost = largest.journal.cost();
                largest.journal.trim(cost / 2);
                self.cost -= cost - largest.journal.cost();
            }
        }
    }

    /// Changes the state of an attempt on this device. `at_once` notifies followers of changes they should see at once.
    pub(super) fn update_state(&mut self, key: AttemptKey, change: impl FnOnce(&mut AttemptProgress), at_once: bool) {
        if let Some(attempt) = self.attempts.get_mut(&key).filter(|attempt| attempt.own) {
            change(&mut attempt.state);
            if at_once {
                attempt.ring();
            }
        }
    }

    /// An attempt has ended. Returns the devices to inform.
    pub(super) fn end(&mut self, key: AttemptKey, own: bool) -> Vec<DeviceId> {
        self.later.retain(|_, later| *later != key);
        let Some(attempt) = self.attempts.get_mut(&key).filter(|attempt| attempt.own == own) else { return Vec::new() };
        attempt.ended = true;
        if attempt.journal.end() > 0 {
            attempt.ring();
            return attempt.copied_to();
        }
        // There is nothing to read. Followers notice because the sender of their signal is dropped.
        self.attempts.remove(&key);
        Vec::new()
    }

    /// Reads from a position on.
    pub(super) fn read(&self, key: AttemptKey, from: u64, bytes_max: usize) -> Option<LiveLogSlice> {
        let attempt = self.attempts.get(&key)?;
        Some(LiveLogSlice {
            pieces: attempt.journal.read(from, bytes_max),
            end: attempt.journal.end(),
            ended: attempt.ended,
            state: attempt.state.clone(),
        })
    }

    /// A signal that fires when there is more to read, and closes when there never will be.
    pub(super) fn signal(&mut self, key: AttemptKey) -> Option<watch::Receiver<()>> {
        let attempt = self.attempts.get_mut(&key)?;
        Some(attempt.signal.get_or_insert_with(|| watch::channel(()).0).subscribe())
    }

    /// Number of bytes sent to a device that gets copies.
    pub(super) fn sent(&self, key: AttemptKey, device: DeviceId) -> Option<u64> {
        self.attempts.get(&key)?.copies.iter().flatten().find(|(copy, _)| *copy == device).map(|(_, sent)| *sent)
    }

    /// Records the number of bytes sent.
    pub(super) fn set_sent(&mut self, key: AttemptKey, device: DeviceId, sent: u64) {
        let attempt = self.attempts.get_mut(&key);
        if let Some(copy) =
            attempt.and_then(|attempt| attempt.copies.iter_mut().flatten().find(|(copy, _)| *copy == device))
        {
            copy.1 = sent;
        }
    }

    /// The connection to a device that gets copies was lost, and the last parts with it. The device skips what it has.
    pub(super) fn forget_sent(&mut self, device: DeviceId) {
        let copies = self.attempts.values_mut().flat_map(|attempt| attempt.copies.iter_mut().flatten());
        copies.filter(|(copy, _)| *copy == device).for_each(|(_, sent)| *sent = 0);
    }

    /// Records the position of a reader, identified by its own id.
    pub(super) fn reader_at(&mut self, key: AttemptKey, reader: u64, place: u64) {
        if let Some(attempt) = self.attempts.get_mut(&key) {
            attempt.readers.at(reader, place);
        }
    }

    /// Removes a reader.
    pub(super) fn reader_left(&mut self, key: AttemptKey, reader: u64) {
        if let Some(attempt) = self.attempts.get_mut(&key) {
            attempt.readers.remove(reader);
        }
    }

    /// Returns whether all readers keep up. A stalled reader is ignored.
    pub(super) fn keeps_up(&self, key: AttemptKey) -> bool {
        self.attempts.get(&key).is_none_or(|attempt| attempt.keeps_up(self.bounds.attempt_bytes))
    }

    /// Returns whether a reader has received some output.
    pub(super) fn is_read(&self, key: AttemptKey) -> bool {
        self.attempts.get(&key).is_some_and(|attempt| attempt.readers.has_begun())
    }

    fn make_room(&mut self) {
        while self.attempts.len() >= self.bounds.attempts && self.drop_one(None) {}
    }

    /// Drops the least recently written attempt that has ended or is a copy, and that no reader needs.
    fn drop_one(&mut self, but: Option<AttemptKey>) -> bool {
        let may = |(key, attempt): &(&AttemptKey, &AttemptLog)| {
            let is_read = attempt.readers.slowest().is_none_or(|place| place >= attempt.journal.end());
            (attempt.ended || !attempt.own) && is_read && Some(**key) != but
        };
        let oldest = self.attempts.iter().filter(may).min_by_key(|(_, attempt)| attempt.touched).map(|(key, _)| *key);
        let Some(gone) = oldest.and_then(|key| self.attempts.remove(&key)) else { return false };
        self.cost -= gone.journal.cost();
        true
    }
}

#[cfg(test)]
mod tests;
