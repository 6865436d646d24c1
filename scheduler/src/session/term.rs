//! Tracks terms and decides when a higher one is needed (rule 20). Work taken over from a lost device must continue in
//! a term above its own; between live devices, terms need no order.

use super::{PeerLiveness, PeerSession, PeerSessions};
use crate::id::{DeviceId, Term};
use crate::replication::TERM_LEAP_MAX;

/// The terms known here, besides those of the peers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KnownTerms {
    own: Term,
    /// The highest term known and its owner. Compared as pairs, so that two devices that pick the same term at once do
    /// not outbid each other for ever.
    seen: (Term, DeviceId),
    /// The highest term of an owner about which nothing else is known here.
    stranger: (Term, DeviceId),
}

impl KnownTerms {
    /// This device's term.
    pub(super) const fn own(&self) -> Term {
        self.own
    }
}

impl PeerSessions {
    /// The highest term known, and its owner.
    pub(super) const fn highest_term(&self) -> (Term, DeviceId) {
        self.terms.seen
    }

    /// Whether a term is so far above the highest known one that it cannot be true.
    pub(crate) const fn is_absurd(&self, term: Term) -> bool {
        term > self.terms.seen.0.saturating_add(TERM_LEAP_MAX)
    }

    /// Takes a term above the highest known one.
    pub(super) fn raise_term(&mut self) {
        self.terms.own = self.terms.seen.0.saturating_add(1);
        self.terms.seen = (self.terms.own, self.me);
    }

    /// Notes a term from a peer, unless it is absurd.
    pub(crate) fn see_term(&mut self, term: Term, by: DeviceId) {
        if !self.is_absurd(term) {
            self.note_term(term, by);
        }
    }

    /// Notes a term and its owner.
    pub(crate) fn note_term(&mut self, term: Term, by: DeviceId) {
        self.terms.seen = self.terms.seen.max((term, by));
        match self.by_id.get_mut(&by) {
            Some(peer) => peer.term = peer.term.max(term),
            None if by == self.me => {}
            None => self.terms.stranger = self.terms.stranger.max((term, by)),
        }
    }

    /// A term above `asked` that the asker must know: its owner is not alive as far as this device knows, or is the
    /// asker itself in an earlier incarnation (`earlier`). The highest term known may belong to a live device and would
    /// hide it.
    pub(super) fn term_for(&self, asker: DeviceId, asked: Term, earlier: Term) -> Option<(Term, DeviceId)> {
        let is_gone = |peer: &PeerSession| matches!(peer.life, PeerLiveness::Lost { .. } | PeerLiveness::Unknown);
        let gone = self.by_id.iter().filter(|(_, peer)| is_gone(peer)).map(|(device, peer)| (peer.term, *device));
        let highest = gone.chain([self.terms.stranger, (earlier, asker)]).max();
        highest.filter(|highest| *highest > (asked, asker))
    }

    /// Whether a term forces this device to choose a higher one. The term of a live peer does not: all devices that
    /// lose the same peer ask at the same moment and would outbid each other in turn. That peer's work is only taken
    /// over if it is lost too, in a term above its own.
    pub(super) fn is_outbid(&self, by: (Term, DeviceId)) -> bool {
        by > (self.terms.own, self.me) && !self.is_up(by.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::MonoTime;

    fn device(n: u8) -> DeviceId {
        DeviceId([n; 16])
    }

    fn hearing(others: &[(u8, PeerLiveness)]) -> PeerSessions {
        let mut peers = PeerSessions::new(device(1));
        for (other, life) in others {
            let peer = peers.by_id.entry(device(*other)).or_insert_with(|| PeerSession::new(MonoTime(1)));
            peer.life = *life;
            peer.session = *life == PeerLiveness::Up;
        }
        peers
    }

    #[test]
    fn the_term_of_a_lost_device_is_announced_even_if_a_live_one_is_higher() {
        let lost = PeerLiveness::Lost { proven: false, confirmed: true };
        let mut peers = hearing(&[(2, PeerLiveness::Up), (3, lost), (4, PeerLiveness::Up)]);
        peers.see_term(7, device(3));
        peers.see_term(9, device(4));
        assert_eq!(peers.term_for(device(2), 6, 0), Some((7, device(3))));
        assert_eq!(
            peers.term_for(device(2), 7, 0),
            Some((7, device(3))),
            "of two in one term the greater id is the later"
        );
        assert_eq!(peers.term_for(device(2), 8, 0), None);
        assert_eq!(
            peers.term_for(device(2), 8, 9),
            Some((9, device(2))),
            "what it did in an earlier life is taken over, too"
        );
        peers.see_term(12, device(5));
        assert_eq!(
            peers.term_for(device(2), 8, 0),
            Some((12, device(5))),
            "of a stranger nobody knows whether it lives"
        );
    }

    #[test]
    fn live_devices_do_not_outbid() {
        let lost = PeerLiveness::Lost { proven: false, confirmed: false };
        let mut peers = hearing(&[(2, PeerLiveness::Up), (3, lost)]);
        peers.see_term(4, device(2));
        peers.raise_term();
        assert_eq!(peers.term(), 5);
        assert!(!peers.is_outbid((8, device(2))));
        assert!(peers.is_outbid((8, device(3))));
        assert!(peers.is_outbid((6, device(1))), "a term of its own that it has forgotten");
        assert!(!peers.is_outbid((4, device(3))));
    }
}
