//! Rate-limits the dials in a large cluster. No I/O and no clock.
//!
//! Devices that all start at once share the Wi-Fi, and sometimes a CPU. If each dialled all others, the handshakes
//! would time out and be retried for ever. So the duration of a handshake controls how many run at once, as in TCP's
//! congestion control. A device that joins an idle cluster soon dials at full speed.
//!
//! The *window* is the number of attempts that may run at once. In each pair of devices, it is the *turn* of one to dial
//! the other ([`has_turn`]), so that the two do not both start a handshake.

use std::time::{Duration, Instant};

use libp2p::PeerId;

use super::{
    DIALS_MAX, ReachabilityTable,
    peer::{DialState, KnownPeer},
};
use crate::transport::deadline::CROWDED_TIMEOUT_FACTOR;

/// A handshake below this time widens the window by one.
const FAST: Duration = Duration::from_millis(200);
/// An attempt that takes longer halves the window when it ends. Unless the network is congested, an attempt also gives up
/// its place in the window after this time: its host may be off, and must not hold up the dials to others.
pub(crate) const SLOW: Duration = Duration::from_millis(750);
const WINDOW_FIRST: usize = 2;
/// After a slow handshake, the network counts as congested for this long.
const CONGESTION_TIME: Duration = Duration::from_secs(6);
/// When a peer dials this node for the first time, more peers are probably about to. For this long, the node does not dial
/// the peers whose turn it is to dial.
const ARRIVAL_TIME: Duration = Duration::from_secs(2);

/// The order in which peers that are due are dialled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DialUrgency {
    /// The peer's link has just ended. Failover waits for the verdict, so this dial is not paced.
    Lost,
    /// The peer has just announced itself, or another member reaches it.
    Wanted,
    Usual,
}

/// The number of paced attempts that may be under way.
pub(super) struct DialWindow {
    size: usize,
    /// The end of the last slow handshake.
    last_slow: Option<Instant>,
    /// A window of one cannot be halved. Instead, it stays closed until this time.
    closed_until: Option<Instant>,
    /// When a peer last connected to this node for the first time.
    last_arrival: Option<Instant>,
}

impl Default for DialWindow {
    fn default() -> Self {
        Self { size: WINDOW_FIRST, last_slow: None, closed_until: None, last_arrival: None }
    }
}

impl DialWindow {
    /// Adapts the window to a new connection. `is_dialled` means that this node opened it.
    pub(super) fn connected(&mut self, peer: &KnownPeer, is_dialled: bool, now: Instant) {
        let took = now.saturating_duration_since(peer.dialled_at);
        match peer.state {
            // An arrival: the peer has dialled this node, and has had no link before.
            _ if !is_dialled && !peer.was_linked => self.last_arrival = Some(now),
            DialState::Dialing(_) if is_dialled && took < FAST => self.size = (self.size + 1).min(DIALS_MAX),
            DialState::Dialing(_) if is_dialled && took > SLOW => {
                // A window of one closes for as long as the handshake took. `ended` halves a larger window.
                self.closed_until = (self.size == 1).then_some(now + took);
                self.last_slow = Some(now);
                self.ended(peer, now);
            }
            _ => {}
        }
    }

    /// Halves the window if the attempt that has just ended was slow.
    pub(super) fn ended(&mut self, peer: &KnownPeer, now: Instant) {
        if now > peer.dialled_at + SLOW {
            self.size = (self.size / 2).max(1);
        }
    }
}

/// The times from which attempts may begin, unless one ends earlier.
pub(super) struct DialGate {
    me: PeerId,
    pub(super) is_large: bool,
    /// The time from which the window has room. `None` if it has room now.
    room_at: Option<Instant>,
    /// Until this time, the node leaves it to a peer to dial if it is that peer's turn.
    arrivals_end: Option<Instant>,
}

impl DialGate {
    /// The time of the next attempt to reach a peer.
    pub(super) fn due(&self, id: &PeerId, peer: &KnownPeer) -> Option<Instant> {
        let (DialState::Waiting { until, .. } | DialState::Quarantined { until }) = peer.state else { return None };
        if !is_paced(peer, self.is_large) {
            return Some(until);
        }
        // The latest of the three times counts. `None` sets no limit, because it compares below every time.
        let turn_at = if has_turn(&self.me, id) { None } else { self.arrivals_end };
        Some(until).max(self.room_at).max(turn_at)
    }
}

/// Whether a dial counts against the window. Dials to new peers count even in a small cluster, because a new peer may
/// be the first of many.
fn is_paced(peer: &KnownPeer, is_large: bool) -> bool {
    peer.urgency != DialUrgency::Lost && (is_large || !peer.expected)
}

/// Whether it is up to `me` to dial. True for exactly one of each pair, and for each node with about half of the others.
pub(super) fn has_turn(me: &PeerId, other: &PeerId) -> bool {
    let is_odd = |id: &PeerId| id.as_ref().digest().last().is_some_and(|byte| byte % 2 == 1);
    // If the lower id always dialled, the lowest node would have to dial all others.
    let does_lower_id_dial = is_odd(me) == is_odd(other);
    let has_lower_id = me < other;
    has_lower_id == does_lower_id_dial
}

impl ReachabilityTable {
    /// Whether there are more peers than can be dialled at once. Devices of other clusters do not count.
    pub(crate) fn is_large(&self) -> bool {
        let mut candidates = self.peers.values().filter(|peer| !peer.is_quarantined());
        candidates.nth(DIALS_MAX).is_some()
    }

    /// The number of peers, connected or not, without the devices of other clusters.
    pub(crate) fn candidates(&self) -> usize {
        self.peers.values().filter(|peer| !peer.is_quarantined()).count()
    }

    /// Whether a silent link is more likely to be slow than broken, so that a new connection would only add load.
    pub(crate) fn is_congested(&self, now: Instant) -> bool {
        if !self.is_large() {
            return false;
        }
        if self.window.last_slow.is_some_and(|at| now < at + CONGESTION_TIME) {
            return true;
        }

        // A single overdue attempt proves nothing, because its peer may be frozen.
        let mut overdue = self.peers.values().filter(|peer| self.is_overdue(peer, now));
        overdue.nth(1).is_some()
    }

    /// Whether an attempt has outlasted its timeout, with [`FAST`] as a margin. The transport extends the timeout only if
    /// the host has accepted the connection, so the handshake is slow, and the host is not off.
    fn is_overdue(&self, peer: &KnownPeer, now: Instant) -> bool {
        matches!(peer.state, DialState::Dialing(_)) && now > peer.dialled_at + self.limits.dial_timeout + FAST
    }

    /// Whether handshakes get extra time: the network is congested, or most peers of a large cluster are not connected.
    pub(crate) fn is_crowded(&self, now: Instant) -> bool {
        let connected = self.peers.values().filter(|peer| peer.state == DialState::Connected);
        self.is_congested(now) || (self.is_large() && 2 * connected.count() < self.peers.len())
    }

    /// Records the duration of an incoming connection's handshake.
    pub(crate) fn accepted(&mut self, took: Duration, now: Instant) {
        if took > SLOW {
            self.window.last_slow = Some(now);
        }
    }

    /// Whether a peer of a large cluster has had no link only because dials are paced. One failure does not count against
    /// it, because the first attempt tries a single address.
    pub(crate) fn is_queued(&self, peer: &PeerId) -> bool {
        let Some(peer) = self.peers.get(peer) else { return false };
        !peer.was_linked && peer.failures <= 1 && !peer.is_quarantined() && self.is_large()
    }

    /// Marks a peer that is known to be online, so that it is dialled before peers that may be off.
    pub(crate) fn prefer(&mut self, peer: &PeerId) {
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.urgency = peer.urgency.min(DialUrgency::Wanted);
        }
    }

    /// Whether a large cluster may still be starting: most of its members are not connected.
    pub(super) fn is_forming(&self) -> bool {
        let members = || self.peers.values().filter(|peer| peer.expected);
        let connected = members().filter(|peer| peer.state == DialState::Connected).count();
        let all = members().count();
        all > DIALS_MAX && all > 2 * connected
    }

    /// Computes when attempts may begin. Returns `None` while [`DIALS_MAX`] attempts are running.
    pub(super) fn gate(&self) -> Option<DialGate> {
        let mut dialing: Vec<_> =
            self.peers.values().filter(|peer| matches!(peer.state, DialState::Dialing(_))).collect();
        if dialing.len() >= DIALS_MAX {
            return None;
        }

        let is_large = self.is_large();
        let window = &self.window;
        dialing.retain(|peer| is_paced(peer, is_large));
        dialing.sort_unstable_by_key(|peer| peer.dialled_at);

        // The newest `window.size` attempts fill the window, and there is room again when the oldest of them leaves it.
        // If fewer attempts are running, there is room now.
        let oldest_in_full_window = dialing.into_iter().nth_back(window.size - 1);
        let room_at = oldest_in_full_window.map(|peer| self.leaves_window_at(peer));
        if !is_large {
            return Some(DialGate { me: self.me, is_large, room_at, arrivals_end: None });
        }

        let arrivals_end = window.last_arrival.map(|at| at + ARRIVAL_TIME);
        Some(DialGate { me: self.me, is_large, room_at: room_at.max(window.closed_until), arrivals_end })
    }

    /// The time at which a running attempt stops counting against the window.
    fn leaves_window_at(&self, peer: &KnownPeer) -> Instant {
        // An attempt leaves after `SLOW`. If the network is congested at that moment, it stays until its extended timeout.
        let is_congested = self.is_congested(peer.dialled_at + SLOW);
        let counted_for = if is_congested { self.limits.dial_timeout * CROWDED_TIMEOUT_FACTOR } else { SLOW };
        peer.dialled_at + counted_for
    }
}

#[cfg(test)]
mod tests;
