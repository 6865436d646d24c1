//! Handles changes to the devices that belong to a certified cluster, and to their rights (rule 13b).

use super::PeerSessions;
use crate::core::Scheduler;
use crate::id::DeviceId;
use crate::member::MemberRights;
use crate::store::RecordEntry;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

impl PeerSessions {
    /// Whether a device may coordinate a task: its own, or any if it has both rights.
    pub(crate) fn may_coordinate(&self, device: DeviceId, entry: &RecordEntry) -> bool {
        self.members.may_serve(device) || entry.acceptors().any(|by| by == device)
    }
}

impl Scheduler {
    /// Learns which devices belong to the cluster. The work of a device that does not any more passes to others, as if the
    /// device were lost.
    pub(crate) fn handle_belongs(&mut self, devices: BTreeMap<DeviceId, MemberRights>) {
        let was_blocked = self.is_blocked();
        let leavers: Vec<_> = self.peers.members.present().filter(|device| !devices.contains_key(device)).collect();
        if !self.peers.certify(devices) {
            return;
        }
        self.peers.departures.extend(leavers.into_iter().map(|device| (device, self.env.now())));
        self.peers.members_changed = self.env.now();
        self.peers.ring.is_stale = true;
        let peers = self.peers.by_id.keys().copied();
        let out: Vec<_> = peers.filter(|device| self.peers.members.has_left(*device)).collect();
        out.into_iter().for_each(|device| self.throw_out(device));
        if was_blocked != self.is_blocked() {
            self.blocked_changed();
        }
        self.view_changed();
        self.dirty_open();
    }
}
