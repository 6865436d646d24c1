//! Tracks where peers can be reached, when to retry them, and what a failed attempt proves. No I/O and no clock.
//!
//! An address is *proven* when this run has connected to the peer through it, or the peer connected from its host.
//! It stops being proven when the peer no longer reports it, or when it has failed and another address has worked.
//! After a loss only the proven addresses are tried at first: if the host at each of them refuses the connection, the
//! peer's process is gone, which is known within milliseconds. A stale address that merely times out can neither
//! delay nor distort that verdict ([`ReconnectVerdict`]).
//!
//! A peer can also be dialled through a member that reaches it. While the connection is relayed, the peer's own
//! addresses are still tried periodically.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use libp2p::{Multiaddr, PeerId};

use crate::config::NetworkLimits;
use crate::relay;

pub(crate) mod bootstrap;
mod missing;
pub(crate) mod outcome;
mod pace;
mod peer;
mod peer_addresses;
pub(crate) mod renewals;
#[cfg(test)]
mod tests;

pub(crate) use outcome::DialFailure;
pub(crate) use pace::SLOW as SLOW_HANDSHAKE;
use pace::{DialUrgency, DialWindow};
use peer::{DialRound, DialState, KnownPeer, RelayRoute};

/// When two nodes have just discovered each other, the one with the higher id waits this long before it dials.
const STAGGER: Duration = Duration::from_millis(250);
/// Attempts under way at one time.
const DIALS_MAX: usize = 16;
/// Failures in a row after which a peer that was never connected is forgotten.
const STRANGER_FAILURES_MAX: u32 = 8;
/// A host that closes the connection during the handshake may be crashing: it gets this many quick retries, until it
/// refuses or answers.
const HANG_UPS_MAX: u32 = 4;
/// Pause before the first of these retries; doubles.
const HANG_UP_PAUSE: Duration = Duration::from_millis(4);
/// Failures in a row after which the pause grows by [`SLOW_FACTOR`].
const SLOW_AFTER_FAILURES: u32 = 24;
const SLOW_FACTOR: u32 = 6;
/// Pause between the dials to an outdated member. Once upgraded, the member usually dials this node first.
const OUTDATED_PAUSE: Duration = Duration::from_secs(60);

/// The source of an address, which decides how useful it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressSource {
    /// Saved by the caller in an earlier run. Also a host name that has just led to the peer.
    Saved,
    /// The peer was just seen there: it announced the address by multicast DNS, or answered a dial meant for another peer.
    Sighting,
    /// Reported by another member; possibly long out of date.
    Hearsay,
}

/// The result of the attempts to reach a lost peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReconnectVerdict {
    /// The peer's hosts refuse the connection, which proves that its process is gone.
    Refused,
    /// The attempts have failed in a way that proves nothing.
    Unreachable,
}

/// One connection attempt to make.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DialAttempt {
    pub(crate) peer: PeerId,
    pub(crate) addresses: Vec<Multiaddr>,
}

/// All known peers, bounded.
pub(crate) struct ReachabilityTable {
    me: PeerId,
    limits: NetworkLimits,
    peers: BTreeMap<PeerId, KnownPeer>,
    window: DialWindow,
    /// The peers whose addresses have changed since [`Self::take_updated`].
    updated: BTreeSet<PeerId>,
    /// When the id of a missing member was last looked up.
    last_lookup: Option<Instant>,
}

impl ReachabilityTable {
    pub(crate) fn new(me: PeerId, limits: NetworkLimits) -> Self {
        Self {
            me,
            limits,
            peers: BTreeMap::new(),
            window: DialWindow::default(),
            updated: BTreeSet::new(),
            last_lookup: None,
        }
    }

    /// Marks a peer that the caller knows. The outcome of its attempts is reported, and it is forgotten only when the
    /// table is full.
    pub(crate) fn expect(&mut self, peer: PeerId, now: Instant) {
        if let Some(peer) = self.entry(peer, now) {
            peer.expected = true;
        }
    }

    /// Adds an address, in front of the other unproven ones. Returns true if it is new.
    pub(crate) fn learn(&mut self, peer: PeerId, address: Multiaddr, source: AddressSource, now: Instant) -> bool {
        let addresses_max = self.limits.addresses_per_peer_max;
        let stagger = if self.me > peer && source != AddressSource::Saved { STAGGER } else { Duration::ZERO };
        let Some(entry) = self.entry(peer, now + stagger) else {
            return false;
        };

        let is_new = entry.addresses.add(address, addresses_max);
        // A peer that was just seen is dialled soon, even if its address was known.
        let is_worth_a_dial = match source {
            AddressSource::Saved => false,
            AddressSource::Sighting => true,
            AddressSource::Hearsay => is_new,
        };
        if is_worth_a_dial {
            entry.bring_forward(now + stagger);
        }
        if is_new {
            if matches!(entry.state, DialState::Dialing(_)) {
                // The running attempt lacks this address, so a long pause must not follow it.
                entry.failures = entry.failures.min(1);
            }
            self.updated.insert(peer);
        }
        if source == AddressSource::Sighting {
            self.prefer(&peer);
        }
        is_new
    }

    /// The peers that the caller knows.
    pub(crate) fn expected(&self) -> impl Iterator<Item = PeerId> {
        self.peers.iter().filter(|(_, peer)| peer.expected).map(|(id, _)| *id)
    }

    /// Takes the addresses on which a connected peer says it listens. `from` is the remote address of the connection.
    pub(crate) fn take_claim(&mut self, peer: PeerId, claimed: &[Multiaddr], from: &Multiaddr, now: Instant) {
        let addresses_max = self.limits.addresses_per_peer_max;
        let Some(entry) = self.entry(peer, now) else { return };
        let former = entry.addresses.all();
        entry.addresses.take_claim(claimed, from, addresses_max);
        if entry.addresses.all().iter().any(|address| !former.contains(address)) {
            // A relayed peer may be reachable directly now.
            entry.bring_forward(now);
        }
        self.updated.insert(peer);
    }

    /// The peers whose addresses may have changed since the last call.
    pub(crate) fn take_updated(&mut self) -> BTreeSet<PeerId> {
        std::mem::take(&mut self.updated)
    }

    pub(crate) fn knows(&self, peer: &PeerId) -> bool {
        self.peers.contains_key(peer)
    }

    /// The peer's addresses, most useful first.
    pub(crate) fn addresses(&self, peer: &PeerId) -> Vec<Multiaddr> {
        self.peers.get(peer).map(|peer| peer.addresses.all()).unwrap_or_default()
    }

    /// The peer's addresses, if they have changed since the last call.
    pub(crate) fn changed_addresses(&mut self, peer: &PeerId) -> Option<Vec<Multiaddr>> {
        self.peers.get_mut(peer)?.changed_addresses()
    }

    /// Records a direct connection. `dialled` is the address that led to it, if this node dialled.
    pub(crate) fn connected(&mut self, peer: PeerId, dialled: Option<Multiaddr>, now: Instant) {
        let addresses_max = self.limits.addresses_per_peer_max;
        if let Some(known) = self.peers.get(&peer) {
            self.window.connected(known, dialled.is_some(), now);
        }
        if let Some(entry) = self.entry(peer, now) {
            if matches!(entry.state, DialState::Dialing(DialRound::Rest { .. })) && dialled.is_some() {
                // The proven addresses have failed, although the peer is there.
                entry.addresses.clear_proven();
            }
            entry.state = DialState::Connected;
            entry.relay = None;
            entry.is_relayed = false;
            if let Some(address) = dialled {
                entry.addresses.prove(address, addresses_max);
                self.updated.insert(peer);
            }
        }
    }

    /// Records that the peer can also be dialled through the relay `via`.
    pub(crate) fn add_relay(&mut self, peer: PeerId, via: PeerId, now: Instant) {
        let Some(entry) = self.entry(peer, now) else { return };
        let is_new_relay = entry.relay.is_none_or(|relay| relay.via != via);
        if entry.state != DialState::Connected && !entry.is_relayed && is_new_relay {
            entry.relay = Some(RelayRoute { via, is_tried: false });
            entry.bring_forward(now);
            self.prefer(&peer);
        }
    }

    /// Records that all connections to the peer are relayed. `via` is the relay of a new connection, if there is one.
    pub(crate) fn relayed(&mut self, peer: PeerId, via: Option<PeerId>, now: Instant) {
        let pause = self.limits.redial_max;
        if let Some(entry) = self.entry(peer, now) {
            entry.is_relayed = true;
            if let Some(via) = via {
                entry.relay = Some(RelayRoute { via, is_tried: true });
            }
            // The state is not `Connected`, so that the attempts to get a direct connection go on.
            entry.state = DialState::Waiting { until: now + pause, round: DialRound::First };
        }
    }

    /// Records a usable link. The peer counts as expected from now on, and its failures are reset.
    pub(crate) fn linked(&mut self, peer: PeerId) {
        if let Some(entry) = self.peers.get_mut(&peer) {
            entry.expected = true;
            entry.was_linked = true;
            entry.failures = 0;
            entry.hang_ups = 0;
            entry.reported = None;
            entry.lookups = None;
        }
    }

    /// Records the loss of the last connection. After a working link, the next attempt is due at once.
    pub(crate) fn lost(&mut self, peer: PeerId, had_link: bool, now: Instant) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };

        let was_relayed = std::mem::take(&mut entry.is_relayed);
        if was_relayed && let Some(relay) = &mut entry.relay {
            // The relay may still be there, and only the last connection through it is gone.
            relay.is_tried = false;
        }

        if had_link {
            entry.urgency = DialUrgency::Lost;
            entry.failures = 0;
            entry.state = DialState::Waiting { until: now, round: DialRound::First };
        } else {
            self.back_off(peer, now);
        }
    }

    /// Pauses the dials to a peer that failed the membership proof or was revoked. A connected peer is not affected.
    pub(crate) fn quarantine(&mut self, peer: PeerId, now: Instant) {
        self.quarantine_until(peer, now + self.limits.foreign_pause, now);
    }

    /// Pauses the dials to a member whose release is too old.
    pub(crate) fn outdated(&mut self, peer: PeerId, now: Instant) {
        self.quarantine_until(peer, now + OUTDATED_PAUSE, now);
    }

    fn quarantine_until(&mut self, peer: PeerId, until: Instant, now: Instant) {
        if let Some(entry) = self.entry(peer, now).filter(|entry| entry.state != DialState::Connected) {
            entry.state = DialState::Quarantined { until };
        }
    }

    /// Tries the peer now, regardless of its pause.
    pub(crate) fn retry(&mut self, peer: &PeerId, now: Instant) {
        if let Some(entry) = self.peers.get_mut(peer) {
            if matches!(entry.state, DialState::Quarantined { .. }) {
                entry.state = DialState::Waiting { until: now, round: DialRound::First };
            }
            entry.bring_forward(now);
        }
    }

    /// Tries all waiting peers now, because the network has changed.
    pub(crate) fn retry_all(&mut self, now: Instant) {
        for peer in self.peers.values_mut() {
            peer.bring_forward(now);
        }
    }

    /// The next attempt that is due. It counts as running until [`Self::failed`] or a connection ends it.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<DialAttempt> {
        let gate = self.gate()?;
        // The search begins after this node's own id. Otherwise all nodes would begin with the same peers.
        let all = self.peers.range(self.me..).chain(self.peers.range(..self.me));
        let due = all.filter(|(id, peer)| gate.due(id, peer).is_some_and(|due| due <= now));
        // The most urgent peer goes first, then the one with the fewest failures, then one that this node is to dial
        // rather than the other way round.
        let (&id, _) = due.min_by_key(|(id, peer)| (peer.urgency, peer.failures, !pace::has_turn(&self.me, id)))?;
        let peer = self.peers.get_mut(&id)?;

        let round = match peer.state {
            _ if gate.is_large && peer.is_untried() => DialRound::Best,
            DialState::Waiting { round, .. } => round,
            _ => DialRound::First,
        };
        // The list is empty if the peer connected and left before it sent its addresses. The attempt then fails.
        let mut addresses = peer.choose(round);
        addresses.extend(peer.choose_relay().map(relay::address));

        peer.dialled_at = now;
        peer.state = DialState::Dialing(round);
        Some(DialAttempt { peer: id, addresses })
    }

    /// When [`Self::poll`] is worth calling again.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let gate = self.gate()?;
        self.peers.iter().filter_map(|(id, peer)| gate.due(id, peer)).min()
    }

    /// Records that an attempt from [`Self::poll`] has failed. Returns the verdict, unless the caller has it already.
    pub(crate) fn failed(&mut self, id: PeerId, outcome: &DialFailure, now: Instant) -> Option<ReconnectVerdict> {
        let is_congested = self.is_congested(now);
        let peer = self.peers.get_mut(&id)?;
        let DialState::Dialing(round) = peer.state else {
            return None;
        };

        self.window.ended(peer, now);
        let verdict = match outcome {
            DialFailure::NotAMember => {
                peer.state = DialState::Quarantined { until: now + self.limits.foreign_pause };
                peer.addresses.clear_proven();
                Some(ReconnectVerdict::Unreachable)
            }
            // The address belongs to another device now. The round is repeated without it.
            DialFailure::OtherPeer(address) => {
                peer.addresses.remove(address);
                self.updated.insert(id);
                peer.state = DialState::Waiting { until: now, round };
                return None;
            }
            // The peer may be crashing, which a quick retry would show. But a node with too many handshakes hangs up,
            // too, so in a congested network only a peer that has had a link gets these retries.
            DialFailure::HungUp if peer.hang_ups < HANG_UPS_MAX && (peer.was_linked || !is_congested) => {
                let pause = HANG_UP_PAUSE * (1 << peer.hang_ups);
                peer.hang_ups += 1;
                peer.state = DialState::Waiting { until: now + pause, round };
                return None;
            }
            DialFailure::Refused | DialFailure::HungUp | DialFailure::Unreachable => {
                let refused = *outcome == DialFailure::Refused;
                match round {
                    DialRound::Best => {
                        // One address proves nothing. With a failure on record, the next attempt is an ordinary round.
                        peer.failures = 1;
                        peer.state = DialState::Waiting { until: now, round: DialRound::First };
                        None
                    }
                    // A refusal is reported at once. Any other failure waits until the other addresses have been tried.
                    DialRound::First if peer.has_rest() => {
                        peer.state = DialState::Waiting { until: now, round: DialRound::Rest { refused } };
                        refused.then_some(ReconnectVerdict::Refused)
                    }
                    DialRound::First => {
                        self.back_off(id, now);
                        Some(if refused { ReconnectVerdict::Refused } else { ReconnectVerdict::Unreachable })
                    }
                    DialRound::Rest { refused: has_first_round_refused } => {
                        self.back_off(id, now);
                        (!has_first_round_refused).then_some(ReconnectVerdict::Unreachable)
                    }
                }
            }
        };

        // `back_off` may have forgotten the peer, and then there is nothing to report.
        let was_linked = self.peers.get(&id)?.was_linked;

        // While a large cluster starts, the nodes that are not up yet refuse connections, too. Reporting them would
        // make the caller ask all other members about each of them.
        if !was_linked && self.is_forming() {
            return None;
        }

        self.peers.get_mut(&id)?.report(verdict?)
    }

    /// Counts a failed round and schedules the next one. Forgets a peer that the caller does not know and that has failed
    /// too often.
    fn back_off(&mut self, id: PeerId, now: Instant) {
        let Some(peer) = self.peers.get_mut(&id) else {
            return;
        };

        peer.failures = peer.failures.saturating_add(1);
        peer.hang_ups = 0;
        if peer.relay.is_some_and(|relay| !relay.is_tried) && !peer.is_relayed {
            // The relay was learned during the attempt that has just failed.
            peer.state = DialState::Waiting { until: now, round: DialRound::First };
            return;
        }

        peer.urgency = DialUrgency::Usual;
        if !peer.expected && peer.failures > STRANGER_FAILURES_MAX {
            self.peers.remove(&id);
            return;
        }

        let doubled = self.limits.redial_first.saturating_mul(1 << (peer.failures - 1).min(16));
        let mut pause = doubled.min(self.limits.redial_max);
        if peer.failures > SLOW_AFTER_FAILURES {
            pause *= SLOW_FACTOR;
        }

        peer.state = DialState::Waiting { until: now + pause, round: DialRound::First };
    }

    /// The peer's entry, created if necessary and if there is room; `None` for this node itself.
    fn entry(&mut self, id: PeerId, first_try: Instant) -> Option<&mut KnownPeer> {
        if id == self.me {
            return None;
        }
        if !self.peers.contains_key(&id) && self.peers.len() >= self.limits.peers_max {
            let least_useful = self.least_useful_idle_peer()?;
            self.peers.remove(&least_useful);
        }
        Some(self.peers.entry(id).or_insert_with(|| KnownPeer::new(first_try)))
    }

    /// The peer to evict from a full table: preferably one that is not expected, then the one with the most failures.
    fn least_useful_idle_peer(&self) -> Option<PeerId> {
        let idle =
            self.peers.iter().filter(|(_, peer)| !matches!(peer.state, DialState::Connected | DialState::Dialing(_)));
        let (id, _) = idle.min_by_key(|(_, peer)| (peer.expected, std::cmp::Reverse(peer.failures)))?;
        Some(*id)
    }
}
