//! Decides when to look up the id of a member that none of its addresses leads to. No I/O and no clock.
//!
//! Most such members are switched off, some for weeks, and all other nodes miss them at the same time. So the lookups
//! quickly become rare: with the default limits, the pauses are 5 s, 20 s, 80 s and so on, up to an hour.

use std::time::{Duration, Instant};

use libp2p::PeerId;

use super::{
    ReachabilityTable,
    peer::{DialRound, DialState},
};

const PAUSE_GROWTH: u32 = 4;
/// The longest pause, as a multiple of `NetworkLimits::lookup_interval`.
const PAUSE_INTERVALS_MAX: u32 = 12;
/// The shortest time between the lookups of any two members.
const SPACING: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub(super) struct LookupBackoff {
    due: Instant,
    pause: Duration,
}

impl ReachabilityTable {
    /// Returns whether to look up a peer whose attempt has just failed, and schedules the next lookup.
    pub(crate) fn take_lookup(&mut self, id: &PeerId, now: Instant) -> bool {
        let must_wait = self.last_lookup.is_some_and(|last| now < last + SPACING) || self.is_congested(now);
        let Some(peer) = self.peers.get_mut(id) else { return false };
        let has_tried_all = matches!(peer.state, DialState::Waiting { until, round: DialRound::First } if until > now);
        // A relayed peer reports its addresses itself.
        if !peer.expected || peer.is_relayed || !has_tried_all {
            return false;
        }

        let first_pause = self.limits.redial_max;
        let backoff = peer.lookups.get_or_insert(LookupBackoff { due: now + first_pause, pause: first_pause });
        if must_wait || now < backoff.due {
            return false;
        }

        let pause_max = self.limits.lookup_interval.saturating_mul(PAUSE_INTERVALS_MAX);
        backoff.pause = backoff.pause.saturating_mul(PAUSE_GROWTH).min(pause_max);
        backoff.due = now + backoff.pause;
        self.last_lookup = Some(now);
        true
    }
}
