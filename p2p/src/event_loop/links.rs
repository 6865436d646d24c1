//! Carries out the link table's decisions.

use std::time::Instant;

use libp2p::{Multiaddr, PeerId, Stream, swarm::ConnectionId};
use tokio::sync::oneshot;

use super::EventLoop;
use crate::event::NetworkEvent;
use crate::link::{
    SendQueue,
    streams::{StreamEvent, StreamEventKind},
    table::{Direction, LinkAction},
    task::{LinkActivity, LinkEnded, LinkHealth, LinkStopMode, LinkTask},
};

impl EventLoop {
    pub(super) fn on_stream(&mut self, event: StreamEvent, now: Instant) {
        let StreamEvent { peer, connection, kind } = event;
        let actions = match kind {
            StreamEventKind::Accepted(stream) => self.links.stream(now, peer, connection, Direction::Inbound, stream),
            StreamEventKind::Opened(stream) => self.links.stream(now, peer, connection, Direction::Outbound, stream),
            StreamEventKind::Failed(reason) => {
                tracing::debug!(%peer, %reason, "could not open a link stream");
                self.links.failed(peer, connection)
            }
        };
        self.carry_out(actions, now);
    }

    pub(super) fn on_ended(&mut self, ended: &LinkEnded, now: Instant) {
        self.running.remove(&ended.peer);
        self.shared.unlink(&ended.peer);
        self.gossip.unlinked(&ended.peer);
        let actions = self.links.ended(now, ended.peer, ended.connection);
        self.carry_out(actions, now);
    }

    pub(super) fn on_activity(&mut self, activity: &LinkActivity, now: Instant) {
        let LinkActivity { peer, health } = *activity;
        self.links.set_health(&peer, health);
        self.path_health_changed(peer, health, now);

        if health == LinkHealth::Responsive {
            self.renewals.end(&peer);
        } else if self.links.direct(&peer).is_some() && !self.reachability.is_congested(now) {
            tracing::debug!(%peer, "the link is silent; connecting anew");
            self.renewals.begin(peer, now);
        }
    }

    pub(super) fn carry_out(&mut self, actions: Vec<LinkAction<Stream>>, now: Instant) {
        for action in actions {
            match action {
                LinkAction::Open { peer, connection } => self.swarm.behaviour_mut().links.open(peer, connection),
                LinkAction::Close { connection } => self.close_or_retire(connection, now),
                LinkAction::Start { peer, connection, address, stream } => {
                    self.start_link(peer, connection, address, stream, now)
                }
                LinkAction::Stop { peer } => self.stop_link(&peer, LinkStopMode::Now),
                LinkAction::Lost { peer, had_link } => self.on_peer_lost(peer, had_link, now),
            }
        }
    }

    /// Handles the loss of the last connection to a peer.
    fn on_peer_lost(&mut self, peer: PeerId, had_link: bool, now: Instant) {
        self.reachability.lost(peer, had_link, now);
        if self.membership.is_refused(&peer) {
            self.reachability.quarantine(peer, now);
        }
        self.swarm.behaviour_mut().kademlia.remove_peer(&peer);

        let no_members = self.links.len() == 0;
        self.bootstrap.lost(peer, no_members, now);
        if no_members {
            self.lookups.no_members();
        }
    }

    fn start_link(&mut self, peer: PeerId, connection: ConnectionId, address: Multiaddr, stream: Stream, now: Instant) {
        // A `Refused` or `Unreachable` about this peer that still waits for room in the inbox is outdated. The link's
        // task puts its `Up` into the inbox directly, so the outdated event could arrive after the `Up`.
        self.events.retain(|event| {
            !matches!(event, NetworkEvent::Refused { peer: about } | NetworkEvent::Unreachable { peer: about }
                if *about == peer)
        });

        let bytes_max = self.limits.send_queue_bytes_max.max(self.limits.frame_bytes_max);
        let (queue, frames) = SendQueue::new(self.limits.send_queue_frames_max, bytes_max);
        let (stop_sender, stop) = oneshot::channel();
        let link = LinkTask {
            peer,
            address: address.clone(),
            connection,
            stream,
            frames,
            counters: queue.counters.clone(),
            inbox: self.inbox.clone(),
            frame_bytes_max: self.limits.frame_bytes_max,
            silence_max: self.limits.silence_max,
            activity: self.activity_sender.clone(),
            stop,
            ended: self.ended_sender.clone(),
        };

        self.paths.linked(connection, queue.holds.clone(), now);
        // The queue is registered before the task announces the link, so that a caller can send as soon as it sees
        // `Up`.
        self.shared.link(peer, queue, address);
        self.running.insert(peer, stop_sender);
        tokio::spawn(link.run());

        self.reachability.linked(peer);
        self.renewals.end(&peer);
        self.lookups.linked(self.links.len(), now);
        self.newest_link = Some(peer);
        self.gossip.linked(peer, now);

        if self.membership.is_refused(&peer) {
            // The peer was revoked while the stream was opened.
            self.apply_membership_changes(now);
        }
    }

    pub(super) fn stop_link(&mut self, peer: &PeerId, mode: LinkStopMode) {
        // The stop order is sent before the queue closes, because the order tells the link how to end.
        if let Some(stop) = self.running.remove(peer) {
            // An error means that the link has just ended by itself.
            let _ = stop.send(mode);
        }
        self.shared.unlink(peer);
    }
}
