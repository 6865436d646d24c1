//! Decides whether this node takes part in multicast DNS. Every participant answers every query and every other one
//! receives the answer, so in a large cluster a few members stand in for the rest: a newcomer finds these, and the
//! others through them. No I/O and no clock.

use libp2p::PeerId;

/// A node rests when it hears this many linked members with smaller ids,
const ENOUGH: usize = 8;
/// and until fewer than this many of them are left. A gap, because all resting nodes would return at every loss.
const TOO_FEW: usize = 3;

/// The members that answer in place of this node; none while it takes part.
#[derive(Default)]
pub(crate) struct MdnsSuppression(Vec<PeerId>);

impl MdnsSuppression {
    /// Returns whether the node may rest. `heard` are the peers whose announcements arrive, in ascending order.
    pub(crate) fn update(
        &mut self,
        me: PeerId,
        heard: impl Iterator<Item = PeerId>,
        is_linked: impl Fn(&PeerId) -> bool,
    ) -> bool {
        if self.0.iter().filter(|peer| is_linked(peer)).count() < TOO_FEW {
            self.0 = heard.take_while(|peer| *peer < me).filter(is_linked).take(ENOUGH).collect();
            if self.0.len() < ENOUGH {
                self.0.clear();
            }
        }
        !self.0.is_empty()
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
