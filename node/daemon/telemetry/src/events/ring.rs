//! The ring buffer of events. The node writes, and listeners read at their own pace; a slow one misses the oldest
//! events.

use super::reader::EventReader;
use rc_node_base::locks::locked;
use rc_node_model::event::{EventId, EventRow};
use rc_scheduler::{MonoTime, TimeSpan};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::watch;

/// Maximum number of stored events.
const ROWS_MAX: usize = 4_096;
/// How long events are stored after the last listener has left, in case it comes back.
const LINGER: TimeSpan = TimeSpan::from_secs(600);

/// The recent events of a node; cheap to clone.
#[derive(Clone, Debug)]
pub struct EventLog(Arc<EventLogInner>);

#[derive(Debug)]
struct EventLogInner {
    boots: u32,
    /// Number of events since the node started.
    count: AtomicU64,
    /// Whether there is a listener, or was one recently.
    open: AtomicBool,
    ring: Mutex<EventRing>,
    signal: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct EventRing {
    rows: VecDeque<Arc<EventRow>>,
    listeners: usize,
    /// When the last listener was first found to have left.
    left: Option<MonoTime>,
}

impl EventLog {
    /// An empty log for the current run of the node.
    #[must_use]
    pub fn new(boots: u32) -> Self {
        let (signal, _) = watch::channel(false);
        let count = AtomicU64::new(0);
        let open = AtomicBool::new(false);
        Self(Arc::new(EventLogInner { boots, count, open, ring: Mutex::default(), signal }))
    }

    fn ring(&self) -> MutexGuard<'_, EventRing> {
        locked(&self.0.ring)
    }

    /// Adds an event. `row` is only called if somebody may want the event, and may return `None` for one that is not
    /// worth reporting.
    pub fn offer(&self, now: MonoTime, row: impl FnOnce() -> Option<EventRow>) {
        if !self.0.open.load(Ordering::Acquire) {
            // Count it, so that a listener that returns much later learns that it missed events.
            self.0.count.fetch_add(1, Ordering::Relaxed);
            return;
        }

        let mut ring = self.ring();
        if ring.listeners == 0 && now.since(*ring.left.get_or_insert(now)) > LINGER {
            ring.rows = VecDeque::new();
            self.0.count.fetch_add(1, Ordering::Relaxed);
            self.0.open.store(false, Ordering::Release);
            return;
        }

        let Some(row) = row() else { return };
        if ring.rows.len() == ROWS_MAX {
            ring.rows.pop_front();
        }

        ring.rows.push_back(Arc::new(row));
        self.0.count.fetch_add(1, Ordering::Relaxed);
        drop(ring);
        self.0.signal.send_replace(false);
    }

    /// Tells the listeners that no more events will come.
    pub fn close(&self) {
        self.0.signal.send_replace(true);
    }

    /// Listens to new events.
    #[must_use]
    pub fn listen(&self) -> EventReader {
        let next = self.count_in();
        EventReader::new(self.clone(), next, self.0.signal.subscribe(), false)
    }

    /// Listens from the oldest stored event.
    #[must_use]
    pub fn listen_from_start(&self) -> EventReader {
        let next = self.count_in();
        let kept = self.ring().rows.len() as u64;
        EventReader::new(self.clone(), next - kept, self.0.signal.subscribe(), false)
    }

    /// Listens from the event after `last`. Events that are no longer stored, or were only counted, are reported as
    /// missed; after a restart, their number is unknown.
    #[must_use]
    pub fn listen_after(&self, last: EventId) -> EventReader {
        let count = self.count_in();
        let signal = self.0.signal.subscribe();
        if last.boots == self.0.boots && last.number <= count {
            return EventReader::new(self.clone(), last.number, signal, false);
        }
        let kept = self.ring().rows.len() as u64;
        EventReader::new(self.clone(), count - kept, signal, true)
    }

    /// Adds a listener and returns the number of events before it.
    fn count_in(&self) -> u64 {
        let mut ring = self.ring();
        ring.listeners += 1;
        ring.left = None;
        self.0.open.store(true, Ordering::Release);
        self.0.count.load(Ordering::Relaxed)
    }

    pub(super) fn count_out(&self) {
        let mut ring = self.ring();
        ring.listeners = ring.listeners.saturating_sub(1);
    }

    /// Returns up to `limit` events after the first `from`, and the number of events before them; skips those that are
    /// no longer stored.
    pub(super) fn read(&self, from: u64, limit: usize) -> (u64, Vec<Arc<EventRow>>) {
        let ring = self.ring();
        let oldest = self.0.count.load(Ordering::Relaxed) - ring.rows.len() as u64;
        let first = from.max(oldest);
        let skip = usize::try_from(first - oldest).unwrap_or(usize::MAX);
        (first, ring.rows.iter().skip(skip).take(limit).cloned().collect())
    }

    pub(super) fn id(&self, number: u64) -> EventId {
        EventId { boots: self.0.boots, number }
    }

    /// Number of stored events.
    #[must_use]
    pub fn kept(&self) -> usize {
        self.ring().rows.len()
    }
}
