//! The queue of pending events.

use super::TrueMicros;
use rc_scheduler::{DeviceRecord, Epoch, PeerMessage, TaskId};
use std::cmp::Ordering;
use std::sync::Arc;

pub(super) enum GridEvent {
    Tick(u64),
    Persisted(u64),
    Loaded(TaskId),
    Frame(usize, Box<PeerMessage>),
    Up(usize),
    Gossip(Arc<DeviceRecord>),
    /// An attempt reports that it runs.
    Started(TaskId, Epoch),
    /// An attempt ends by itself.
    End(TaskId, Epoch),
    /// A stopped attempt has ended.
    Stopped(TaskId, Epoch),
}

/// A pending event of a device; events at the same time happen in the order in which they were queued.
pub(super) struct DueGridEvent {
    pub(super) at: TrueMicros,
    pub(super) number: u64,
    pub(super) device: usize,
    pub(super) happens: GridEvent,
}

impl PartialEq for DueGridEvent {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for DueGridEvent {}

impl PartialOrd for DueGridEvent {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for DueGridEvent {
    fn cmp(&self, other: &Self) -> Ordering {
        // Reversed, because a heap returns the greatest first.
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}
