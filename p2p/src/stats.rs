//! Counters of the network traffic and of refused connections.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use libp2p::PeerId;

/// A snapshot of the counters. They start at zero with the process and only grow.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NetworkStats {
    /// The current links, each counted since its `Up`.
    pub peers: BTreeMap<PeerId, PeerStats>,
    /// Connections closed because the peer did not prove its membership.
    pub not_members: u64,
    /// Incoming connections that failed for any other reason: invalid data, timeouts, too many connections.
    pub handshakes_failed: u64,
    /// Gossip messages published.
    pub gossip_out: u64,
    /// Gossip messages received.
    pub gossip_in: u64,
    /// Gossip messages lost here: a queue was full, or no member was connected.
    pub gossip_dropped: u64,
}

/// Counters of one link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PeerStats {
    /// Frames received.
    pub frames_in: u64,
    /// Frames queued for sending.
    pub frames_out: u64,
    /// Payload bytes received.
    pub bytes_in: u64,
    /// Payload bytes queued for sending.
    pub bytes_out: u64,
    /// Frames rejected because the queue was full.
    pub full: u64,
    /// Bytes waiting in the queue now.
    pub queued_bytes: u64,
}

/// The counters that do not belong to one link.
#[derive(Debug, Default)]
pub(crate) struct NetworkCounters {
    pub(crate) not_members: AtomicU64,
    pub(crate) handshakes_failed: AtomicU64,
    pub(crate) gossip_out: AtomicU64,
    pub(crate) gossip_in: AtomicU64,
    pub(crate) gossip_dropped: AtomicU64,
}

impl NetworkCounters {
    pub(crate) fn snapshot(&self, peers: BTreeMap<PeerId, PeerStats>) -> NetworkStats {
        NetworkStats {
            peers,
            not_members: self.not_members.load(Relaxed),
            handshakes_failed: self.handshakes_failed.load(Relaxed),
            gossip_out: self.gossip_out.load(Relaxed),
            gossip_in: self.gossip_in.load(Relaxed),
            gossip_dropped: self.gossip_dropped.load(Relaxed),
        }
    }
}

pub(crate) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Relaxed);
}

/// A handshake that took so long that the network or the devices are probably overloaded.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SlowHandshake {
    /// The time from the first packet to a usable connection.
    pub took: std::time::Duration,
    /// The other devices that this node had found by then, whether or not they were connected.
    pub devices: usize,
}
