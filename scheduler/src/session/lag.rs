//! Gives peers more time while a large cluster is overloaded (rule 19d).
//!
//! Each false loss makes all devices ask each other and reconnect, which delays the echoes further. With fixed timeouts,
//! such a cluster never recovers.
//!
//! Echoes alone show the overload too late. A device that starts in a crowd has had no echo yet, and knows only the few
//! members that have greeted it. If its first echo takes longer than D, it loses the peer and resets the link, so that
//! echo never arrives. The handshake before it was slow too, and the transport has seen how many devices there are.

use super::PeerSessions;
use super::hello::CROWD_PEERS;
use crate::core::Scheduler;
use crate::time::TimeSpan;

/// A lag up to this is that of a healthy network.
const LAG_USUAL: TimeSpan = TimeSpan::from_ms(100);
const SAMPLE_MAX: TimeSpan = TimeSpan::from_secs(4);
/// A sample moves the lag by this fraction of their difference: quickly up, and slowly down.
const RISE: u64 = 4;
const FALL: u64 = 32;
/// The slack, as a multiple of the unusual part of the lag.
const SLACK_PER_LAG: u64 = 16;

impl PeerSessions {
    /// Notes the round trip of a heartbeat, to whichever peer.
    pub(super) fn sample_lag(&mut self, round_trip: TimeSpan) {
        let sample = round_trip.min(SAMPLE_MAX).0;
        let weight = if sample > self.lag.0 { RISE } else { FALL };
        self.lag = TimeSpan((self.lag.0 * (weight - 1) + sample) / weight);
        self.has_met_crowd &= self.lag > LAG_USUAL;
    }

    /// The time that is added to each wait for a peer's echo or answer.
    pub(crate) fn slack(&self) -> TimeSpan {
        if self.by_id.len() < CROWD_PEERS && !self.has_met_crowd {
            return TimeSpan::ZERO;
        }
        TimeSpan(self.lag.0.saturating_sub(LAG_USUAL.0) * SLACK_PER_LAG)
    }
}

impl Scheduler {
    /// Notes that the handshake of a link was slow (rule 19d). `devices` is the number of other devices that the transport
    /// has found, whether or not they have connected. To be called before the link's
    /// [`PeerUp`](crate::SchedulerInput::PeerUp).
    pub fn note_slow_handshake(&mut self, took: TimeSpan, devices: usize) {
        self.peers.has_met_crowd |= devices >= CROWD_PEERS;
        self.peers.sample_lag(took);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::DeviceId;

    #[test]
    fn a_crowd_that_only_the_transport_has_seen_counts_until_echoes_are_quick() {
        let mut peers = PeerSessions::new(DeviceId([1; 16]));
        peers.sample_lag(SAMPLE_MAX);
        assert_eq!(peers.slack(), TimeSpan::ZERO, "a small cluster keeps its timeouts");

        peers.has_met_crowd = true;
        assert_eq!(peers.slack(), TimeSpan::from_ms(14_400));

        while peers.slack() > TimeSpan::ZERO {
            peers.sample_lag(TimeSpan::from_ms(5));
        }
        peers.sample_lag(SAMPLE_MAX);
        assert_eq!(peers.slack(), TimeSpan::ZERO, "the devices belonged to another cluster");
    }
}
