//! Learns of members and passes them on (rule 13).

use super::{PeerLiveness, PeerSession, PeerSessions};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::effect::DiskEntry;
use crate::id::DeviceId;
use crate::member::ClusterMember;
use crate::message::PeerMessage;
use crate::replication::ReplicationState;
use crate::timers::TimerKind;
use alloc::vec::Vec;

impl PeerSessions {
    /// Tells a peer of all members.
    pub(crate) fn send_members(&self, to: DeviceId, agenda: &mut PendingWork) {
        agenda.send(to, PeerMessage::Members(self.members.iter().copied().collect()));
    }

    /// The peers to which this device passes on news of a member. In a large cluster, news from another device goes
    /// only to the nearest ids on both sides: otherwise every device would tell every other one (rule 19b).
    fn to_tell(&self, env: &LocalContext, from: DeviceId) -> Vec<DeviceId> {
        let mut all = self.in_session().collect::<Vec<_>>();
        let reach = env.config().neighbours;
        if from != self.me && all.len() > env.config().all_beat_up_to.max(2 * reach) {
            let below = all.partition_point(|device| *device < self.me);
            all.rotate_left(below);
            all.drain(reach..all.len() - reach);
        }
        all
    }

    /// Adds all members from disk as peers.
    pub(crate) fn restore_peers(&mut self, env: &LocalContext, replication: &mut ReplicationState) {
        let others = self.members.iter().map(|member| member.device).filter(|device| *device != self.me);
        for device in others.collect::<Vec<_>>() {
            let is_refused = self.members.is_refused(device);
            let peer = self.get_or_add(env, replication, device);
            if is_refused {
                peer.life = PeerLiveness::Lost { proven: false, confirmed: true };
            }
        }
    }

    fn get_or_add(
        &mut self,
        env: &LocalContext,
        replication: &mut ReplicationState,
        device: DeviceId,
    ) -> &mut PeerSession {
        self.by_id.entry(device).or_insert_with(|| {
            self.ring.is_stale = true;
            replication.add_peer(device, u64::from(env.inc().boots) << 32 | 1);
            PeerSession::new(env.now())
        })
    }
}

impl Scheduler {
    /// Learns of a member from a device, which may be this one.
    pub(crate) fn learn_member(&mut self, from: DeviceId, member: ClusterMember) {
        let had_left = self.peers.members.has_left(member.device);
        let Some(merged) = self.peers.members.merge(member) else { return };
        if !had_left && self.peers.members.has_left(merged.device) {
            self.peers.departures.insert(merged.device, self.env.now());
        }
        self.peers.members_changed = self.env.now();
        self.peers.ring.is_stale = true;
        self.disk.stage(DiskEntry::Member(merged));
        // Replica sets are computed from the members, so no peer should learn of a change late.
        for device in self.peers.to_tell(&self.env, from) {
            self.agenda.send(device, PeerMessage::Members(Vec::from([merged])));
        }
        if self.peers.members.is_refused(merged.device) && merged.device != self.env.me() {
            self.throw_out(merged.device);
        }
        self.replicator().hand_over_if_leaving(&merged);
        if merged.device != self.env.me() && self.peer_mut(merged.device).life == PeerLiveness::Unknown {
            let patience = self.env.config().patience;
            self.agenda.set_earlier(TimerKind::Silence(merged.device), self.env.now() + patience);
        }
        self.dirty_open();
    }

    /// The state of a peer, created if there is none.
    pub(super) fn peer_mut(&mut self, device: DeviceId) -> &mut PeerSession {
        self.peers.get_or_add(&self.env, &mut self.replication, device)
    }
}
