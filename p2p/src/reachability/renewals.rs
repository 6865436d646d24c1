//! Decides when to open a second connection to a peer whose link has gone silent. No I/O and no clock.
//!
//! TCP retransmits a lost packet with exponential backoff, so a link that was interrupted for four seconds may stay
//! silent for two more. TCP also waits a second or more before it retransmits the first packet of a new connection.
//! Work is waiting for the peer meanwhile, so the node starts another connection every 0.6 s until one succeeds.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use libp2p::PeerId;

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(600);
/// After this time the usual attempts to reach a lost peer are enough.
const TIME_MAX: Duration = Duration::from_secs(6);
/// Peers tried at one time. All are silent if this node itself is cut off, and each attempt holds a socket for a while.
const PEERS_MAX: usize = 8;

struct ConnectionRenewal {
    next: Instant,
    until: Instant,
}

/// The peers whose silent links are being replaced.
#[derive(Default)]
pub(crate) struct ConnectionRenewals(BTreeMap<PeerId, ConnectionRenewal>);

impl ConnectionRenewals {
    /// Starts the attempts for a peer whose link is silent.
    pub(crate) fn begin(&mut self, peer: PeerId, now: Instant) {
        if self.0.len() < PEERS_MAX {
            self.0.entry(peer).or_insert(ConnectionRenewal { next: now, until: now + TIME_MAX });
        }
    }

    /// Stops the attempts, for example because the peer responds again on any link.
    pub(crate) fn end(&mut self, peer: &PeerId) {
        self.0.remove(peer);
    }

    /// The next peer that is due for an attempt.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<PeerId> {
        self.0.retain(|_, renewal| now < renewal.until);
        let (peer, renewal) = self.0.iter_mut().find(|(_, renewal)| renewal.next <= now)?;
        renewal.next = now + PAUSE;
        Some(*peer)
    }

    /// When [`Self::poll`] is worth calling again.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.0.values().map(|renewal| renewal.next).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_peer_is_tried_often_until_it_is_heard_or_lost() {
        let one = PeerId::random();
        let other = PeerId::random();
        let now = Instant::now();
        let mut renewals = ConnectionRenewals::default();
        renewals.begin(one, now);
        renewals.begin(one, now + PAUSE / 2);
        assert_eq!((renewals.poll(now), renewals.poll(now)), (Some(one), None));
        assert_eq!(renewals.deadline(), Some(now + PAUSE));
        assert_eq!(renewals.poll(now + PAUSE), Some(one));
        renewals.begin(other, now + PAUSE);
        renewals.end(&one);
        assert_eq!((renewals.poll(now + PAUSE * 2), renewals.poll(now + PAUSE * 2)), (Some(other), None));
        assert_eq!((renewals.poll(now + PAUSE + TIME_MAX), renewals.deadline()), (None, None));
    }
}
