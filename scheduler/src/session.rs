//! Tracks peers: hellos, heartbeats, detecting losses and returns, and asking before acting. Independent of what tasks
//! are about.

mod beat;
mod belongs;
mod duplicate_identity;
mod hello;
mod lag;
mod lost;
mod members;
mod neighbours;
mod peer;
mod sync;
mod term;

pub(crate) use lost::OwnAbsence;
pub(crate) use peer::{PeerLiveness, PeerSession};

use crate::core::LocalContext;
use crate::id::{DeviceId, Incarnation, Term};
use crate::member::{ClusterMember, MemberRights, MemberSet};
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use neighbours::NeighbourRing;
use sync::{PendingAnswer, SyncRound};
use term::KnownTerms;

/// The other devices: the members of the cluster, the sessions with them, and what they have to be asked before this
/// device acts.
#[derive(Clone, Debug)]
pub(crate) struct PeerSessions {
    me: DeviceId,
    members: MemberSet,
    /// When the members last changed; long ago if that was before this start.
    members_changed: MonoTime,
    /// When this device learned that a member has left, for those that did since this start.
    departures: BTreeMap<DeviceId, MonoTime>,
    /// When a lost device last came back.
    returned: Option<MonoTime>,
    /// How this device has been away since a peer last answered its questions.
    absence: OwnAbsence,
    /// When it had last heard a peer before it found itself alone.
    last_contact: MonoTime,
    by_id: BTreeMap<DeviceId, PeerSession>,
    terms: KnownTerms,
    sync: SyncRound,
    answers: Vec<PendingAnswer>,
    ring: NeighbourRing,
    /// The recent round trips of heartbeats, smoothed over all peers.
    lag: TimeSpan,
    /// A handshake was slow while the transport saw a large cluster, and the lag has been unusual ever since.
    has_met_crowd: bool,
}

impl PeerSessions {
    /// The device `me` alone.
    pub(crate) fn new(me: DeviceId) -> Self {
        Self {
            me,
            members: MemberSet::default(),
            members_changed: MonoTime(0),
            departures: BTreeMap::new(),
            returned: None,
            absence: OwnAbsence::Stopped,
            last_contact: MonoTime(0),
            by_id: BTreeMap::new(),
            terms: KnownTerms::default(),
            sync: SyncRound::default(),
            answers: Vec::new(),
            ring: NeighbourRing::default(),
            lag: TimeSpan::ZERO,
            has_met_crowd: false,
        }
    }

    /// This device.
    pub(crate) const fn me(&self) -> DeviceId {
        self.me
    }

    /// The members of the cluster.
    pub(crate) const fn members(&self) -> &MemberSet {
        &self.members
    }

    /// When the members last changed; long ago if that was before this start.
    pub(crate) const fn members_changed(&self) -> MonoTime {
        self.members_changed
    }

    /// The members that have left since this time, as far as this device has seen them leave.
    pub(crate) fn departed_since(&self, since: MonoTime) -> impl Iterator<Item = DeviceId> {
        self.departures.iter().filter(move |(_, at)| **at >= since).map(|(device, _)| *device)
    }

    /// When a lost device last came back.
    pub(crate) const fn returned(&self) -> Option<MonoTime> {
        self.returned
    }

    /// All peers.
    pub(crate) const fn all(&self) -> &BTreeMap<DeviceId, PeerSession> {
        &self.by_id
    }

    /// One peer.
    pub(crate) fn get(&self, device: DeviceId) -> Option<&PeerSession> {
        self.by_id.get(&device)
    }

    /// The incarnation of a peer's last hello.
    pub(crate) fn inc_of(&self, device: DeviceId) -> Option<Incarnation> {
        self.get(device)?.inc()
    }

    /// Whether a peer is online.
    pub(crate) fn is_up(&self, device: DeviceId) -> bool {
        self.get(device).is_some_and(PeerSession::is_up)
    }

    /// Whether a device is online in this incarnation. It may be this device.
    pub(crate) fn is_online_as(&self, env: &LocalContext, device: DeviceId, inc: Incarnation) -> bool {
        if device == self.me { inc == env.inc() } else { self.is_up(device) && self.inc_of(device) == Some(inc) }
    }

    /// The peers that are online.
    pub(crate) fn up(&self) -> impl Iterator<Item = DeviceId> {
        self.by_id.iter().filter(|(_, peer)| peer.is_up()).map(|(device, _)| *device)
    }

    /// Whether a peer has said hello on its link.
    pub(crate) fn is_in_session(&self, device: DeviceId) -> bool {
        self.get(device).is_some_and(PeerSession::is_in_session)
    }

    /// The peers that have said hello on their link.
    pub(crate) fn in_session(&self) -> impl Iterator<Item = DeviceId> {
        self.by_id.iter().filter(|(_, peer)| peer.is_in_session()).map(|(device, _)| *device)
    }

    /// The members of the cluster that are not among those who answered.
    pub(crate) fn silent(&self, answered: &BTreeSet<DeviceId>) -> Vec<DeviceId> {
        let others = self.by_id.keys().copied();
        others.filter(|id| !self.members.has_left(*id) && !answered.contains(id)).collect()
    }

    /// Whether any other device has ever been heard of.
    pub(crate) fn knows_any(&self) -> bool {
        self.by_id.values().any(|peer| peer.inc().is_some())
    }

    /// The device that relays facts to a peer, if this one cannot hear it directly.
    pub(crate) fn relay_to(&self, device: DeviceId) -> Option<DeviceId> {
        match self.get(device)?.life() {
            PeerLiveness::Vetoed { by, .. } => Some(by),
            _ => None,
        }
    }

    /// Whether this device has asked its peers since its last start, wake or loss.
    pub(crate) const fn is_synced(&self) -> bool {
        self.sync.done
    }

    /// When a round of questions last ended with vetoes.
    pub(crate) const fn heard_of(&self) -> MonoTime {
        self.sync.heard_of
    }

    /// Whether a peer waits for all facts known here, or this device for those of its peers.
    pub(crate) fn is_awaited(&self) -> bool {
        !(self.sync.done && self.sync.to_ask.is_empty() && self.answers.is_empty())
    }

    /// This device's term.
    pub(crate) const fn term(&self) -> Term {
        self.terms.own()
    }

    /// Adds a member from disk.
    pub(crate) fn restore_member(&mut self, member: ClusterMember) {
        self.members.merge(member);
    }

    /// Replaces the devices that belong to a certified cluster; returns whether that changes anything.
    pub(crate) fn certify(&mut self, devices: BTreeMap<DeviceId, MemberRights>) -> bool {
        self.members.certify(devices)
    }

    /// Notes the latest incarnations that the records on disk show.
    pub(crate) fn restore_incarnations(&mut self, seen: &BTreeMap<DeviceId, Incarnation>) {
        for (device, peer) in &mut self.by_id {
            peer.restore(seen.get(device).copied());
        }
    }
}
