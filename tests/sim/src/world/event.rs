//! Defines the events of the world and their queue, ordered by time and then by insertion.

use crate::clock::TrueMicros;
use crate::fault::InjectedFault;
use crate::workload::ClientOp;
use rc_membership::SignedStatement;
use rc_scheduler::{DeviceRecord, Epoch, PeerMessage, TaskId};
use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// A future event. Devices are given by index; `life` and `stamp` mark events that are out of date.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the fields are named for what they are")]
pub enum SimEvent {
    /// The timer that the scheduler asked for.
    Tick { device: usize, stamp: u64 },
    /// A disk has completed a flush.
    Flushed { device: usize, life: u32 },
    /// A record was read from disk.
    Loaded { device: usize, life: u32, task: TaskId },
    /// A message arrives.
    Frame { from: usize, to: usize, link: u64, message: Box<PeerMessage> },
    /// Statements about the cluster's devices arrive.
    Statements { from: usize, to: usize, link: u64, told: Vec<SignedStatement> },
    /// The other side has closed the link.
    Fin { from: usize, to: usize, link: u64 },
    /// A link is up.
    Up { device: usize, peer: usize, link: u64 },
    /// A link has ended because this device closed it or its transport noticed that nothing arrives.
    Down { device: usize, peer: usize, link: u64 },
    /// The peer's host refuses a link.
    Refused { device: usize, peer: usize },
    /// Two devices try to open a link.
    Dial { a: usize, b: usize },
    /// The transport checks whether the link still carries data.
    Probe { device: usize, peer: usize, link: u64 },
    /// A gossiped record arrives.
    Gossip { to: usize, record: Box<DeviceRecord> },
    /// The next stage of an attempt.
    Stage { device: usize, task: TaskId, epoch: Epoch, stamp: u64 },
    /// An attempt reports its progress.
    Progress { device: usize, task: TaskId, epoch: Epoch, stamp: u64 },
    /// An abandoned handler returns.
    HandlerReturns { device: usize },
    /// The device measures its load.
    Measure { device: usize, life: u32 },
    /// The device looks at the schedule, or at the service.
    Clerk { device: usize, life: u32 },
    /// A client sends a request.
    Client(ClientOp),
    /// A fault begins or ends.
    Fault(InjectedFault),
}

impl SimEvent {
    /// The device that must be awake for the event, and the event's source: events of one source keep their order.
    #[must_use]
    pub fn meant_for(&self) -> Option<(usize, usize)> {
        match self {
            Self::Tick { device, .. } => Some((*device, 1_000)),
            Self::Flushed { device, .. } | Self::Loaded { device, .. } => Some((*device, 1_001)),
            Self::Measure { device, .. } => Some((*device, 1_002)),
            Self::Clerk { device, .. } => Some((*device, 1_005)),
            Self::Gossip { to, .. } => Some((*to, 1_003)),
            Self::Stage { device, .. } | Self::Progress { device, .. } | Self::HandlerReturns { device } => {
                Some((*device, 1_004))
            }
            Self::Frame { from, to, .. } | Self::Statements { from, to, .. } | Self::Fin { from, to, .. } => {
                Some((*to, *from))
            }
            Self::Up { device, peer, .. }
            | Self::Down { device, peer, .. }
            | Self::Refused { device, peer }
            | Self::Probe { device, peer, .. } => Some((*device, *peer)),
            Self::Dial { .. } | Self::Client(_) | Self::Fault(_) => None,
        }
    }
}

struct QueuedEvent {
    at: TrueMicros,
    order: u64,
    event: SimEvent,
}

impl PartialEq for QueuedEvent {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}
impl Eq for QueuedEvent {}
impl PartialOrd for QueuedEvent {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for QueuedEvent {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.order).cmp(&(self.at, self.order))
    }
}

/// Future events, the next one first.
#[derive(Default)]
pub struct EventQueue {
    heap: BinaryHeap<QueuedEvent>,
    order: u64,
}

impl EventQueue {
    /// Adds an event at a time.
    pub fn push(&mut self, at: TrueMicros, event: SimEvent) {
        self.order += 1;
        self.heap.push(QueuedEvent { at, order: self.order, event });
    }

    /// The next event, if it is due by `until`.
    pub fn pop(&mut self, until: TrueMicros) -> Option<(TrueMicros, SimEvent)> {
        if self.heap.peek()?.at > until {
            return None;
        }
        self.heap.pop().map(|queued| (queued.at, queued.event))
    }

    /// Removes and returns all faults, in order of time.
    pub fn take_faults(&mut self) -> Vec<(TrueMicros, InjectedFault)> {
        let (faults, others): (Vec<_>, Vec<_>) =
            self.heap.drain().partition(|queued| matches!(queued.event, SimEvent::Fault(_)));
        self.heap = others.into();
        let mut faults: Vec<_> = faults
            .into_iter()
            .filter_map(|queued| match queued.event {
                SimEvent::Fault(fault) => Some((queued.at, queued.order, fault)),
                _ => None,
            })
            .collect();
        faults.sort_by_key(|(at, order, _)| (*at, *order));
        faults.into_iter().map(|(at, _, fault)| (at, fault)).collect()
    }

    /// Moves pending disk events to `until` at the latest, keeping their order.
    pub fn hurry_disks(&mut self, until: TrueMicros) {
        let hurry = |mut queued: QueuedEvent| {
            if matches!(queued.event, SimEvent::Flushed { .. } | SimEvent::Loaded { .. }) {
                queued.at = queued.at.min(until);
            }
            queued
        };
        self.heap = self.heap.drain().map(hurry).collect();
    }

    /// Removes events for which `keep` is false.
    pub fn retain(&mut self, keep: impl Fn(&SimEvent) -> bool) {
        self.heap.retain(|queued| keep(&queued.event));
    }
}
