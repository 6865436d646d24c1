//! One listener: its position in the ring, and what it has missed.

use super::ring::EventLog;
use rc_node_model::event::{EventId, EventRow};
use std::sync::Arc;
use tokio::sync::watch;

/// Maximum number of events in one batch.
const BATCH_MAX: usize = 256;

/// A listener; it costs almost nothing while no events occur.
#[derive(Debug)]
pub struct EventReader {
    log: EventLog,
    /// Number of events before the next one to read.
    next: u64,
    signal: watch::Receiver<bool>,
    /// Whether the node was restarted since the listener's last event.
    restarted: bool,
}

/// A batch of events.
#[derive(Debug)]
pub struct EventBatch {
    /// Set if events between the last batch and this one are no longer available: their number, or `None` if it is
    /// unknown.
    pub missed: Option<Option<u64>>,
    /// The events with their ids.
    pub rows: Vec<(EventId, Arc<EventRow>)>,
}

impl EventReader {
    pub(super) const fn new(log: EventLog, next: u64, signal: watch::Receiver<bool>, restarted: bool) -> Self {
        Self { log, next, signal, restarted }
    }

    /// The events that are available now; `None` if there are none.
    pub fn ready(&mut self) -> Option<EventBatch> {
        let (first, rows) = self.log.read(self.next, BATCH_MAX);
        let missed = match (std::mem::take(&mut self.restarted), first - self.next) {
            (true, _) => Some(None),
            (false, 0) => None,
            (false, missed) => Some(Some(missed)),
        };
        self.next = first + rows.len() as u64;
        if rows.is_empty() && missed.is_none() {
            return None;
        }
        let id = |at: usize| self.log.id(first + at as u64 + 1);
        Some(EventBatch { missed, rows: rows.into_iter().enumerate().map(|(at, row)| (id(at), row)).collect() })
    }

    /// Waits for the next events; `None` if there will be none. Cancel safe.
    pub async fn next(&mut self) -> Option<EventBatch> {
        loop {
            let closed = *self.signal.borrow_and_update();
            if let Some(batch) = self.ready() {
                return Some(batch);
            }
            if closed || self.signal.changed().await.is_err() {
                return None;
            }
        }
    }

    /// Whether no more events will be added.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        *self.signal.borrow()
    }

    /// The id of the event before the next one to read.
    #[must_use]
    pub fn last(&self) -> EventId {
        self.log.id(self.next)
    }
}

impl Drop for EventReader {
    fn drop(&mut self) {
        self.log.count_out();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_node_model::event::{EventKind, EventRow};
    use rc_scheduler::{MonoTime, TimeSpan};

    const NOW: MonoTime = MonoTime(1_000_000);

    fn say(log: &EventLog, text: u64) {
        log.offer(NOW, || Some(EventRow { text: text.to_string(), ..EventRow::new(EventKind::Other, 0) }));
    }

    fn texts(batch: &EventBatch) -> Vec<(u64, String)> {
        batch.rows.iter().map(|(id, row)| (id.number, row.text.clone())).collect()
    }

    #[tokio::test]
    async fn a_listener_continues_after_its_last_event() {
        let log = EventLog::new(3);
        let mut reader = log.listen();
        say(&log, 1);
        say(&log, 2);
        let batch = reader.next().await.unwrap();
        assert_eq!((texts(&batch), batch.missed), (vec![(1, "1".into()), (2, "2".into())], None));
        let last = reader.last();
        assert_eq!(last.to_string(), "3.2");
        drop(reader);
        say(&log, 3);
        let mut back = log.listen_after("3.2".parse().unwrap());
        let batch = back.next().await.unwrap();
        assert_eq!((texts(&batch), batch.missed), (vec![(3, "3".into())], None));
        log.close();
        assert!(back.next().await.is_none());
    }

    #[tokio::test]
    async fn missed_events_are_counted_or_reported_as_unknown() {
        let log = EventLog::new(3);
        let mut slow = log.listen();
        (0..5_000).for_each(|n| say(&log, n));
        let batch = slow.next().await.unwrap();
        assert_eq!(batch.missed, Some(Some(5_000 - 4_096)));
        assert_eq!(texts(&batch)[0], (5_000 - 4_096 + 1, "904".into()));
        let mut rest = batch.rows.len();
        while let Some(batch) = slow.ready() {
            assert_eq!(batch.missed, None);
            rest += batch.rows.len();
        }
        assert_eq!(rest, 4_096);
        // An id from before a restart, and an id that is not used yet.
        for last in ["2.7", "3.5001"] {
            let mut back = log.listen_after(last.parse().unwrap());
            assert_eq!(back.next().await.unwrap().missed, Some(None), "{last}");
        }
        assert!(["", "3", "3.", "a.1", "3.-1"].iter().all(|text| text.parse::<EventId>().is_err()));
    }

    #[test]
    fn events_are_not_stored_without_a_listener() {
        let log = EventLog::new(1);
        let count = |now| log.offer(now, || panic!("nobody listens"));
        count(NOW);
        drop(log.listen());
        say(&log, 1);
        assert_eq!(log.kept(), 1, "the listener may come back");
        count(NOW + TimeSpan::from_secs(601));
        assert_eq!(log.kept(), 0, "the listener did not come back");
        count(NOW + TimeSpan::from_secs(602));
        let mut reader = log.listen();
        say(&log, 2);
        assert_eq!(texts(&reader.ready().unwrap()), [(5, "2".to_owned())]);
        let back = log.listen_after("1.2".parse().unwrap()).ready().unwrap();
        assert_eq!((texts(&back), back.missed), (vec![(5, "2".to_owned())], Some(Some(2))));
    }
}
