//! The readers of one attempt's output: where each one is, and how long the attempt waits for one that does not read.

use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// A reader that has read nothing for this long no longer slows down the output.
const STALLED_AFTER: Duration = Duration::from_secs(2);
/// The id of a reader that was announced and has not connected yet.
const ANNOUNCED: u64 = u64::MAX;

#[derive(Debug)]
pub(super) struct Readers {
    /// Each reader's position, and since when output has been waiting there.
    places: HashMap<u64, (u64, Instant)>,
    patience: Duration,
}

impl Default for Readers {
    fn default() -> Self {
        Self { places: HashMap::new(), patience: STALLED_AFTER }
    }
}

impl Readers {
    /// A reader will connect and needs all output. The attempt waits for `patience` until it connects, and whenever it
    /// pauses.
    pub(super) fn announced(patience: Duration) -> Self {
        Self { places: [(ANNOUNCED, (0, Instant::now()))].into(), patience: patience.max(STALLED_AFTER) }
    }

    /// Records the position of a reader, identified by its own id.
    pub(super) fn at(&mut self, reader: u64, place: u64) {
        self.places.remove(&ANNOUNCED);
        self.places.insert(reader, (place, Instant::now()));
    }

    pub(super) fn remove(&mut self, reader: u64) {
        self.places.remove(&reader);
    }

    /// Output is added at `end`. A reader that had nothing to read until now has not stalled.
    pub(super) fn written_at(&mut self, end: u64) {
        for (_, since) in self.places.values_mut().filter(|(place, _)| *place >= end) {
            *since = Instant::now();
        }
    }

    /// The position of the slowest reader that has not stalled.
    pub(super) fn slowest(&self) -> Option<u64> {
        self.places.values().filter(|(_, since)| since.elapsed() <= self.patience).map(|(place, _)| *place).min()
    }
}
