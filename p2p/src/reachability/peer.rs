//! One peer: its addresses and the state of the attempts to reach it.

use std::time::Instant;

use libp2p::{Multiaddr, PeerId};

use super::ReconnectVerdict;
use super::pace::DialUrgency;
use crate::discovery::addresses;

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
    /// Not in this cluster: not dialled until then, even if others announce it.
    Quarantined {
        until: Instant,
    },
}

struct KnownAddress {
    address: Multiaddr,
    proven: bool,
}

pub(super) struct KnownPeer {
    /// Proven addresses first, the latest of them at the front.
    addresses: Vec<KnownAddress>,
    pub(super) expected: bool,
    /// It has had a link since this node started.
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
    /// A peer that reaches this one, and whether it has been tried.
    pub(super) relay: Option<(PeerId, bool)>,
    /// It is connected, but only through a relay.
    pub(super) is_relayed: bool,
    /// The addresses last reported to the caller.
    reported_addresses: Vec<Multiaddr>,
}

impl KnownPeer {
    pub(super) fn new(first_try: Instant) -> Self {
        let state = DialState::Waiting { until: first_try, round: DialRound::First };
        Self {
            addresses: Vec::new(),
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
            reported_addresses: Vec::new(),
        }
    }

    /// Returns true if the address is new.
    pub(super) fn add(&mut self, address: Multiaddr, proven: bool, max: usize) -> bool {
        let known = self.addresses.iter().position(|a| a.address == address);
        match known {
            Some(at) if !proven || self.addresses[at].proven => return false,
            Some(at) => {
                self.addresses.remove(at);
            }
            None if self.addresses.len() >= max => {
                // Replaces the last address, which is the least useful. A proven address is only replaced by a proven
                // one.
                if !proven && self.addresses.last().is_none_or(|last| last.proven) {
                    return false;
                }
                self.addresses.pop();
            }
            None => {}
        }

        let at = if proven { 0 } else { self.addresses.iter().take_while(|a| a.proven).count() };
        self.addresses.insert(at, KnownAddress { address, proven });
        known.is_none()
    }

    pub(super) fn remove(&mut self, address: &Multiaddr) {
        self.addresses.retain(|a| a.address != *address);
    }

    pub(super) fn clear_proven(&mut self) {
        self.addresses.iter_mut().for_each(|a| a.proven = false);
    }

    pub(super) fn addresses(&self) -> Vec<Multiaddr> {
        self.addresses.iter().map(|a| a.address.clone()).collect()
    }

    /// The addresses, if they differ from those last reported.
    pub(super) fn changed_addresses(&mut self) -> Option<Vec<Multiaddr>> {
        let addresses = self.addresses();
        if addresses == self.reported_addresses {
            return None;
        }
        self.reported_addresses.clone_from(&addresses);
        Some(addresses)
    }

    pub(super) fn choose(&self, round: DialRound) -> Vec<Multiaddr> {
        let any_proven = self.addresses.iter().any(|a| a.proven);
        let wanted = |a: &&KnownAddress| match round {
            DialRound::Best => true,
            DialRound::First => a.proven || !any_proven,
            DialRound::Rest { .. } => !a.proven,
        };
        let chosen = self.addresses.iter().filter(wanted).map(|a| a.address.clone());
        if round != DialRound::Best {
            return chosen.collect();
        }
        // The last one of a kind was learned first, and lists begin with the most useful address.
        let kind = |address: &Multiaddr| addresses::ip(address).map(|ip| (!addresses::is_link_local(ip), ip.is_ipv4()));
        chosen.max_by_key(kind).into_iter().collect()
    }

    /// Whether the peer has several addresses, and none has been tried.
    pub(super) fn is_untried(&self) -> bool {
        !self.was_linked && self.failures == 0 && self.addresses.len() > 1
    }

    /// The relay to try beside the addresses.
    pub(super) fn choose_relay(&mut self) -> Option<PeerId> {
        let (via, tried) = self.relay.as_mut()?;
        if self.is_relayed {
            return None;
        }
        *tried = true;
        Some(*via)
    }

    /// Returns whether the first round left addresses to try.
    pub(super) fn has_rest(&self) -> bool {
        let proven = self.addresses.iter().filter(|a| a.proven).count();
        proven > 0 && proven < self.addresses.len()
    }

    /// Brings the next attempt forward.
    pub(super) fn bring_forward(&mut self, to: Instant) {
        if let DialState::Waiting { until, .. } = &mut self.state {
            *until = to.min(*until);
            // News about the peer also shortens the pauses after this attempt.
            self.failures = self.failures.min(1);
        }
    }

    /// Returns the verdict if the caller has not been told of it yet.
    pub(super) fn report(&mut self, verdict: ReconnectVerdict) -> Option<ReconnectVerdict> {
        let new = self.expected && self.reported != Some(verdict);
        self.reported = Some(verdict);
        new.then_some(verdict)
    }
}
