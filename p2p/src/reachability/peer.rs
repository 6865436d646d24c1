//! One peer: its addresses and the state of the attempts to reach it.

use std::time::Instant;

use libp2p::{Multiaddr, PeerId};

use super::ReconnectVerdict;
use super::missing::LookupBackoff;
use super::pace::DialUrgency;
use super::peer_addresses::PeerAddresses;

/// The addresses that an attempt tries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DialRound {
    /// One address, in the first attempt in a large cluster: each address that answers costs a handshake.
    Best,
    /// The proven addresses if there are any, otherwise all.
    First,
    /// The other addresses, after the proven ones failed.
    Rest {
        /// All proven addresses refused; that verdict has been reported and stands.
        refused: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DialState {
    Connected,
    Dialing(DialRound),
    Waiting {
        until: Instant,
        round: DialRound,
    },
    /// The peer is not in this cluster, or is outdated. It is not dialled before `until`, even if others announce it.
    Quarantined {
        until: Instant,
    },
}

/// A member through which a peer can be dialled.
#[derive(Clone, Copy)]
pub(super) struct RelayRoute {
    pub(super) via: PeerId,
    pub(super) is_tried: bool,
}

pub(super) struct KnownPeer {
    pub(super) addresses: PeerAddresses,
    /// The caller knows the peer, from an earlier run or from a link, and is told the verdicts about it.
    pub(super) expected: bool,
    /// The peer has had a link since this node started.
    pub(super) was_linked: bool,
    pub(super) state: DialState,
    pub(super) urgency: DialUrgency,
    /// When the last attempt began.
    pub(super) dialled_at: Instant,
    /// Failed rounds in a row.
    pub(super) failures: u32,
    /// Attempts in a row in which the host closed the connection.
    pub(super) hang_ups: u32,
    /// The verdict last reported to the caller.
    pub(super) reported: Option<ReconnectVerdict>,
    pub(super) relay: Option<RelayRoute>,
    /// The peer is connected, but only through a relay.
    pub(super) is_relayed: bool,
    /// The timing of the lookups of its id, from the first failed round until the next link.
    pub(super) lookups: Option<LookupBackoff>,
    /// The addresses last reported to the caller.
    reported_addresses: Vec<Multiaddr>,
}

impl KnownPeer {
    pub(super) fn new(first_try: Instant) -> Self {
        let state = DialState::Waiting { until: first_try, round: DialRound::First };
        Self {
            addresses: PeerAddresses::default(),
            expected: false,
            was_linked: false,
            state,
            urgency: DialUrgency::Usual,
            dialled_at: first_try,
            failures: 0,
            hang_ups: 0,
            reported: None,
            relay: None,
            is_relayed: false,
            lookups: None,
            reported_addresses: Vec::new(),
        }
    }

    pub(super) fn is_quarantined(&self) -> bool {
        matches!(self.state, DialState::Quarantined { .. })
    }

    /// The addresses, if they differ from those last reported.
    pub(super) fn changed_addresses(&mut self) -> Option<Vec<Multiaddr>> {
        let addresses = self.addresses.all();
        if addresses == self.reported_addresses {
            return None;
        }
        self.reported_addresses.clone_from(&addresses);
        Some(addresses)
    }

    /// The addresses to dial in this round.
    pub(super) fn choose(&self, round: DialRound) -> Vec<Multiaddr> {
        match round {
            DialRound::Best => self.addresses.best().into_iter().collect(),
            DialRound::First if self.addresses.proven().is_empty() => self.addresses.all(),
            DialRound::First => self.addresses.proven().to_vec(),
            DialRound::Rest { .. } => self.addresses.unproven().to_vec(),
        }
    }

    /// Whether the peer has several addresses, and none has been tried.
    pub(super) fn is_untried(&self) -> bool {
        !self.was_linked && self.failures == 0 && self.addresses.len() > 1
    }

    /// The relay to try together with the addresses, which is marked as tried. `None` while a relayed connection exists.
    pub(super) fn choose_relay(&mut self) -> Option<PeerId> {
        let relay = self.relay.as_mut()?;
        if self.is_relayed {
            return None;
        }
        relay.is_tried = true;
        Some(relay.via)
    }

    /// Returns whether the first round left addresses to try.
    pub(super) fn has_rest(&self) -> bool {
        !self.addresses.proven().is_empty() && !self.addresses.unproven().is_empty()
    }

    /// Brings the next attempt forward.
    pub(super) fn bring_forward(&mut self, to: Instant) {
        if let DialState::Waiting { until, .. } = &mut self.state {
            *until = to.min(*until);
            // News about the peer also shortens the pauses after this attempt.
            self.failures = self.failures.min(1);
        }
    }

    /// Records the verdict. Returns it if the caller knows the peer, and has not been told of this verdict yet.
    pub(super) fn report(&mut self, verdict: ReconnectVerdict) -> Option<ReconnectVerdict> {
        let is_new = self.expected && self.reported != Some(verdict);
        self.reported = Some(verdict);
        is_new.then_some(verdict)
    }
}
