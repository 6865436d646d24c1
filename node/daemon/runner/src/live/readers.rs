//! The readers of one attempt's output: where each one is, and how long the attempt waits for one that does not read.

use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// A reader that has read nothing for this long no longer slows down the output.
const STALLED_AFTER: Duration = Duration::from_secs(2);
/// The id of a reader that was announced and is not connected.
const ANNOUNCED: u64 = u64::MAX;

#[derive(Debug, Default)]
pub(super) struct ReaderPositions {
    /// Each reader's position, and since when output has been waiting there.
    places: HashMap<u64, (u64, Instant)>,
    /// The time after which a reader has stalled, if one was announced.
    patience: Option<Duration>,
}

impl ReaderPositions {
    /// A reader will connect and needs all output. The attempt waits for `patience` until it connects, and whenever it
    /// pauses or loses its connection.
    pub(super) fn announced(patience: Duration) -> Self {
        Self { places: [(ANNOUNCED, (0, Instant::now()))].into(), patience: Some(patience.max(STALLED_AFTER)) }
    }

    pub(super) const fn is_announced(&self) -> bool {
        self.patience.is_some()
    }

    /// Records the position of a reader, identified by its own id.
    pub(super) fn at(&mut self, reader: u64, place: u64) {
        self.places.remove(&ANNOUNCED);
        self.places.insert(reader, (place, Instant::now()));
    }

    /// A reader has disconnected. One that was announced is expected back.
    pub(super) fn remove(&mut self, reader: u64) {
        if let Some(place) = self.places.remove(&reader)
            && self.is_announced()
        {
            self.places.insert(ANNOUNCED, place);
        }
    }

    /// All readers have disconnected.
    pub(super) fn remove_all(&mut self) {
        self.places.keys().copied().collect::<Vec<_>>().into_iter().for_each(|reader| self.remove(reader));
    }

    /// Output is added at `end`. A reader that had nothing to read until now has not stalled.
    pub(super) fn written_at(&mut self, end: u64) {
        for (_, since) in self.places.values_mut().filter(|(place, _)| *place >= end) {
            *since = Instant::now();
        }
    }

    pub(super) fn has_begun(&self) -> bool {
        self.places.values().any(|(place, _)| *place > 0)
    }

    /// The position of the slowest reader that has not stalled.
    pub(super) fn slowest(&self) -> Option<u64> {
        let patience = self.patience.unwrap_or(STALLED_AFTER);
        self.places.values().filter(|(_, since)| since.elapsed() <= patience).map(|(place, _)| *place).min()
    }
}
