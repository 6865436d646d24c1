//! Decides whether this node takes part in multicast DNS. No I/O and no clock.
//!
//! Every participant answers every query, and all other participants receive each answer. In a large cluster, only a
//! few members therefore respond. A newcomer finds these responders, and finds the other members through them.

use libp2p::PeerId;

/// A node stops multicast DNS when it sees announcements from this many linked members with smaller ids.
const RESPONDERS_TO_STOP: usize = 8;
/// The node resumes when fewer than this many of those members are left. Without the gap between the two thresholds,
/// all suppressed nodes would resume whenever one responder is lost.
const RESPONDERS_MIN: usize = 3;

#[derive(Default)]
pub(crate) struct MdnsSuppression {
    /// The members that answer in place of this node. Empty while this node takes part.
    responders: Vec<PeerId>,
}

impl MdnsSuppression {
    /// Returns whether the node may stop multicast DNS. `announced` yields the peers whose announcements arrive, in
    /// ascending order. `can_respond` tells whether such a peer is linked, or about to be.
    pub(crate) fn update(
        &mut self,
        me: PeerId,
        announced: impl Iterator<Item = PeerId>,
        can_respond: impl Fn(&PeerId) -> bool,
    ) -> bool {
        let responders_left = self.responders.iter().filter(|peer| can_respond(peer)).count();
        if responders_left < RESPONDERS_MIN {
            let smaller_ids = announced.take_while(|peer| *peer < me);
            self.responders = smaller_ids.filter(can_respond).take(RESPONDERS_TO_STOP).collect();
            if self.responders.len() < RESPONDERS_TO_STOP {
                self.responders.clear();
            }
        }
        !self.responders.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_ids_stand_in_for_the_others_until_most_of_them_are_gone() {
        let mut ids: Vec<_> = (0..20).map(|_| PeerId::random()).collect();
        ids.sort();
        let heard = || ids.iter().copied();
        let mut stand_ins = MdnsSuppression::default();
        assert!(!stand_ins.update(ids[7], heard(), |_| true));
        assert!(!stand_ins.update(ids[8], heard(), |peer| *peer != ids[0]), "one belongs to another cluster");
        assert!(stand_ins.update(ids[8], heard(), |_| true));
        assert!(stand_ins.update(ids[8], heard().take(0), |peer| *peer >= ids[5]));
        assert!(!stand_ins.update(ids[8], heard().take(0), |peer| *peer >= ids[6]));
    }
}
