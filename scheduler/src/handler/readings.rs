//! Sends the readings of this device's sensors in a large cluster, where they are not gossiped (rule 19c). Peers may
//! think too well of this device until they ask it, but never too badly for long.

use crate::core::Scheduler;
use crate::device::GOSSIP_MIN;
use crate::id::DeviceId;
use crate::message::PeerMessage;
use crate::time::TimeSpan;
use alloc::boxed::Box;
use alloc::vec::Vec;

/// Readings that were asked for count as current for so many pauses between two looks, and this long at least.
const CURRENT_PAUSES: u64 = 2;
const CURRENT_MIN: TimeSpan = TimeSpan::from_secs(30);

impl Scheduler {
    /// Sends this device's record to one peer.
    pub(crate) fn send_record(&mut self, to: DeviceId) {
        let record = self.devices.show(to);
        self.agenda.send(to, PeerMessage::Record(Box::new(record)));
    }

    /// A peer looks at this device or wants room on it: it gets the readings, unless it has them.
    pub(crate) fn show_readings(&mut self, to: DeviceId) {
        if self.peers.is_large() && !self.devices.knows_readings(to) {
            self.send_record(to);
        }
    }

    /// Sends the readings to the peers that have worse ones: they might not ask.
    pub(crate) fn readings_due(&mut self) {
        let misled: Vec<_> = self.peers.in_session().filter(|peer| self.devices.is_underrated_by(*peer)).collect();
        misled.into_iter().for_each(|peer| self.send_record(peer));
    }

    /// Somebody looks at the devices: asks them for their readings.
    pub(crate) fn look(&mut self) {
        if self.peers.is_large() && !self.has_looked_within(self.peers.stretched(GOSSIP_MIN)) {
            self.devices.look(self.env.now());
            self.peers.in_session().for_each(|peer| self.agenda.send(peer, PeerMessage::Look));
        }
    }

    /// Whether the readings in the records of other devices are current, or about to be.
    pub(crate) fn has_readings(&self) -> bool {
        let current = TimeSpan(self.peers.stretched(GOSSIP_MIN).0 * CURRENT_PAUSES).max(CURRENT_MIN);
        !self.peers.is_large() || self.has_looked_within(current)
    }

    fn has_looked_within(&self, time: TimeSpan) -> bool {
        self.devices.looked().is_some_and(|at| self.env.now() < at + time)
    }
}
