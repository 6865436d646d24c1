//! The addresses the node listens on, with retries for those that fail (an interface went away, no IPv6). No I/O and
//! no clock.

use std::time::{Duration, Instant};

use libp2p::{Multiaddr, core::transport::ListenerId};

const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(60);

enum ListenerState {
    Open(ListenerId),
    Waiting { until: Instant },
}

struct ConfiguredListener {
    address: Multiaddr,
    state: ListenerState,
    failures: u32,
}

impl ConfiguredListener {
    fn is_due(&self, now: Instant) -> bool {
        matches!(self.state, ListenerState::Waiting { until } if until <= now)
    }
}

/// The configured addresses, each with its listener.
#[derive(Default)]
pub(crate) struct ListenerSet {
    listeners: Vec<ConfiguredListener>,
}

impl ListenerSet {
    pub(crate) fn opened(&mut self, address: Multiaddr, id: ListenerId) {
        self.set(address, ListenerState::Open(id));
    }

    /// Schedules a retry, with exponential backoff, for an address that does not work now.
    pub(crate) fn failed(&mut self, address: Multiaddr, now: Instant) {
        let failures =
            self.listeners.iter().find(|listener| listener.address == address).map_or(0, |listener| listener.failures);
        let pause = RETRY_FIRST.saturating_mul(1 << failures.min(16)).min(RETRY_MAX);
        self.set(address, ListenerState::Waiting { until: now + pause });
    }

    fn set(&mut self, address: Multiaddr, state: ListenerState) {
        let failed = matches!(state, ListenerState::Waiting { .. });
        match self.listeners.iter_mut().find(|listener| listener.address == address) {
            Some(listener) => {
                listener.failures = if failed { listener.failures.saturating_add(1) } else { 0 };
                listener.state = state;
            }
            None => self.listeners.push(ConfiguredListener { address, state, failures: u32::from(failed) }),
        }
    }

    /// Schedules a retry for the address of a listener that has ended.
    pub(crate) fn closed(&mut self, id: ListenerId, now: Instant) {
        let closed =
            self.listeners.iter().find(|listener| matches!(listener.state, ListenerState::Open(open) if open == id));
        if let Some(address) = closed.map(|listener| listener.address.clone()) {
            self.failed(address, now);
        }
    }

    /// The next address to listen on. It stays due until [`Self::opened`] or [`Self::failed`] is called for it.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<Multiaddr> {
        self.listeners.iter().find(|listener| listener.is_due(now)).map(|listener| listener.address.clone())
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let waiting = self.listeners.iter().filter_map(|listener| match listener.state {
            ListenerState::Waiting { until } => Some(until),
            ListenerState::Open(_) => None,
        });
        waiting.min()
    }
}
