//! Starts outgoing connections that are due, and evaluates the failed ones.

use std::time::Instant;

use libp2p::{
    Multiaddr, PeerId,
    swarm::{
        ConnectionId, DialError,
        dial_opts::{DialOpts, PeerCondition},
    },
};

use super::{DialPurpose, EventLoop};
use crate::discovery::addresses;
use crate::stats::count;
use crate::{
    event::{NetworkEvent, RejectReason},
    reachability::{
        DialAttempt, DialFailure, ReconnectVerdict,
        outcome::{dialled_outdated, dialled_outsider},
    },
    release::OutdatedPeer,
};

impl EventLoop {
    /// Returns whether there is room for one more member.
    pub(super) fn may_dial(&self) -> bool {
        self.links.len() < self.limits.connections_max
    }

    pub(super) fn dial(&mut self, now: Instant) {
        while let Some(peer) = self.renewals.poll(now) {
            // Only the address that is most likely to work: each attempt holds a socket until it fails.
            let best = self.reachability.addresses(&peer).into_iter().take(1).collect();
            self.dial_peer(DialPurpose::Renewal, peer, best, now);
        }

        while self.may_dial()
            && let Some(DialAttempt { peer, addresses }) = self.reachability.poll(now)
        {
            self.dial_peer(DialPurpose::Peer(peer), peer, addresses, now);
        }

        while self.may_dial()
            && let Some(address) = self.bootstrap.poll(now)
        {
            let opts = DialOpts::unknown_peer_id().address(address.clone()).build();
            self.start_dial(DialPurpose::Address(address), opts, now);
        }
    }

    pub(super) fn dial_peer(&mut self, purpose: DialPurpose, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        // The link table decides whether a connection is needed; the swarm still counts connections that are closing.
        let opts = DialOpts::peer_id(peer).addresses(addresses).condition(PeerCondition::Always).build();
        self.start_dial(purpose, opts, now);
    }

    fn start_dial(&mut self, purpose: DialPurpose, opts: DialOpts, now: Instant) {
        let id = opts.connection_id();
        let peer = opts.get_peer_id();
        self.dials.insert(id, purpose);
        if let Err(error) = self.swarm.dial(opts) {
            self.on_dial_failed(id, peer, &error, now);
        }
    }

    pub(super) fn on_dial_failed(&mut self, id: ConnectionId, peer: Option<PeerId>, error: &DialError, now: Instant) {
        let mut outcome = DialFailure::from(error);
        tracing::debug!(?peer, ?outcome, %error, "could not connect");

        if let Some((outsider, address)) = dialled_outsider(error) {
            self.shared.record_outsider(outsider);
            if outcome == DialFailure::NotAMember {
                outcome = self.on_outsider(peer, outsider, address);
            }
        }

        if let Some((outdated, address)) = dialled_outdated(error) {
            // This ends an attempt that was meant for the outdated member, so the outcome matters only to other attempts.
            self.on_outdated(outdated, address.clone(), now);
            outcome = DialFailure::OtherPeer(address);
        }

        self.path_failed(error, &outcome, now);
        match self.dials.remove(&id) {
            Some(DialPurpose::Peer(peer)) => self.on_peer_failed(peer, &outcome, now),
            Some(DialPurpose::Address(address)) => self.on_address_failed(address, &outcome, error, now),
            // These attempts are extras with their own schedules, so a failure does not count against the peer.
            Some(DialPurpose::Renewal | DialPurpose::Move | DialPurpose::Guess) => {}
            // A Kademlia lookup dialled this peer itself.
            None => {
                if let (DialFailure::NotAMember, Some(peer)) = (outcome, peer) {
                    self.reachability.quarantine(peer, now);
                }
            }
        }
    }

    /// Reports a member that was refused for its release, and pauses the dials to it.
    pub(super) fn on_outdated(
        &mut self,
        OutdatedPeer { peer, version }: OutdatedPeer,
        address: Multiaddr,
        now: Instant,
    ) {
        self.reachability.outdated(peer, now);
        self.report([NetworkEvent::Outdated { peer, version, address }]);
    }

    /// Interprets a failed membership proof. `outsider` has answered at `address`, where this node looked for `wanted`.
    fn on_outsider(&self, wanted: Option<PeerId>, outsider: PeerId, address: Multiaddr) -> DialFailure {
        // The handshake fails in the same way whichever side refuses the other. If this node has refused the outsider,
        // that must not be reported as if the outsider had rejected this node.
        let is_refused_here = self.membership.is_refused(&outsider);
        if !is_refused_here {
            count(&self.shared.counters.not_members);
        }

        match wanted {
            // The member has moved, and must not be quarantined for the device that has its former address.
            Some(wanted) if wanted != outsider => DialFailure::OtherPeer(address),
            _ if is_refused_here => DialFailure::Unreachable,
            _ => DialFailure::NotAMember,
        }
    }

    fn on_peer_failed(&mut self, peer: PeerId, outcome: &DialFailure, now: Instant) {
        if *outcome == DialFailure::NotAMember
            && let Some(address) = self.reachability.addresses(&peer).into_iter().next()
        {
            self.shared.record_rejection(address);
        }

        match self.reachability.failed(peer, outcome, now) {
            Some(ReconnectVerdict::Refused) => self.report([NetworkEvent::Refused { peer }]),
            Some(ReconnectVerdict::Unreachable) => self.report([NetworkEvent::Unreachable { peer }]),
            None => {}
        }

        if self.links.len() > 0 && self.reachability.take_lookup(&peer, now) {
            self.look_up_id(peer);
        }
    }

    fn on_address_failed(&mut self, address: Multiaddr, outcome: &DialFailure, error: &DialError, now: Instant) {
        // A host name is never marked as this node's own, because it may resolve to another device later.
        if matches!(error, DialError::LocalPeerId { .. }) && !addresses::is_name(&address) {
            self.bootstrap.mark_own(&address);
            return;
        }

        let is_urgent = self.links.len() == 0 && dialled_outdated(error).is_none();
        self.bootstrap.failed(&address, is_urgent, now);
        if *outcome == DialFailure::NotAMember {
            self.shared.record_rejection(address.clone());
            self.report([NetworkEvent::Rejected { address, reason: RejectReason::NotAMember }]);
        }
    }
}
