//! The addresses the user gave (`--peer`): retried until they lead to a member, and then slowly for as long as the
//! node runs, so that two parts of a cluster that lost each other meet again. No I/O and no clock.

use std::time::{Duration, Instant};

use libp2p::{Multiaddr, PeerId, multiaddr::Protocol};

/// Pause after the first failure; doubles.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// Longest pause while no member is connected.
const ALONE_PAUSE_MAX: Duration = Duration::from_secs(10);
/// Pause while other members are connected.
const CONNECTED_PAUSE: Duration = Duration::from_secs(60);
/// Further addresses are rejected.
const ADDRESSES_MAX: usize = 64;

enum BootstrapState {
    Waiting {
        until: Instant,
    },
    Dialing,
    /// Leads to this member; not dialled while the member is connected.
    Leads(PeerId),
    /// An address of this node itself.
    Own,
}

struct BootstrapEntry {
    address: Multiaddr,
    state: BootstrapState,
    failures: u32,
}

impl BootstrapEntry {
    fn is_due(&self, now: Instant) -> bool {
        matches!(self.state, BootstrapState::Waiting { until } if until <= now)
    }
}

/// The user's addresses, each with its state.
#[derive(Default)]
pub(crate) struct BootstrapAddresses {
    entries: Vec<BootstrapEntry>,
}

/// The address without the peer id: the connection shows which peer answers there.
pub(crate) fn without_peer(address: &Multiaddr) -> Multiaddr {
    address.iter().filter(|part| !matches!(part, Protocol::P2p(_))).collect()
}

impl BootstrapAddresses {
    /// Adds an address to dial now. Returns false if there are too many.
    pub(crate) fn add(&mut self, address: &Multiaddr, now: Instant) -> bool {
        let address = without_peer(address);
        let state = BootstrapState::Waiting { until: now };
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.address == address) {
            if matches!(entry.state, BootstrapState::Waiting { .. }) {
                entry.state = state;
            }
            return true;
        }

        let has_room = self.entries.len() < ADDRESSES_MAX;
        if has_room {
            self.entries.push(BootstrapEntry { address, state, failures: 0 });
        }
        has_room
    }

    /// The next address to dial.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<Multiaddr> {
        let entry = self.entries.iter_mut().find(|entry| entry.is_due(now))?;
        entry.state = BootstrapState::Dialing;
        Some(entry.address.clone())
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let waiting = self.entries.iter().filter_map(|entry| match entry.state {
            BootstrapState::Waiting { until } => Some(until),
            BootstrapState::Dialing | BootstrapState::Leads(_) | BootstrapState::Own => None,
        });
        waiting.min()
    }

    /// Records that a connection to this address has reached this member.
    pub(crate) fn leads_to(&mut self, address: &Multiaddr, peer: PeerId) {
        let address = without_peer(address);
        for entry in self.entries.iter_mut().filter(|entry| entry.address == address) {
            entry.state = BootstrapState::Leads(peer);
            entry.failures = 0;
        }
    }

    /// Records that the address leads to this node itself, so that it is not dialled again.
    pub(crate) fn mark_own(&mut self, address: &Multiaddr) {
        let address = without_peer(address);
        for entry in self.entries.iter_mut().filter(|entry| entry.address == address) {
            entry.state = BootstrapState::Own;
        }
    }

    /// Schedules a retry after a failed attempt. `is_urgent` means that no member is connected, and that the next
    /// attempt may succeed.
    pub(crate) fn failed(&mut self, address: &Multiaddr, is_urgent: bool, now: Instant) {
        let address = without_peer(address);
        for entry in self.entries.iter_mut().filter(|entry| entry.address == address) {
            if !matches!(entry.state, BootstrapState::Dialing) {
                continue;
            }
            entry.failures = entry.failures.saturating_add(1);
            let doubled = FIRST_PAUSE.saturating_mul(1 << (entry.failures - 1).min(16));
            let pause = if is_urgent { doubled.min(ALONE_PAUSE_MAX) } else { CONNECTED_PAUSE };
            entry.state = BootstrapState::Waiting { until: now + pause };
        }
    }

    /// Schedules the addresses of a lost member again, because another member may answer there. If no member is left,
    /// all addresses are retried soon.
    pub(crate) fn lost(&mut self, peer: PeerId, alone: bool, now: Instant) {
        for entry in &mut self.entries {
            match &mut entry.state {
                BootstrapState::Leads(leads_to) if *leads_to == peer => {
                    let pause = if alone { FIRST_PAUSE } else { CONNECTED_PAUSE };
                    entry.state = BootstrapState::Waiting { until: now + pause };
                }
                BootstrapState::Waiting { until } if alone => *until = (*until).min(now + FIRST_PAUSE),
                _ => {}
            }
        }
    }
}
