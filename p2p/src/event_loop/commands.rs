//! Carries out the caller's commands and the shutdown.

use std::time::{Duration, Instant};

use futures::StreamExt;
use libp2p::PeerId;
use tokio::time::timeout;

use super::EventLoop;
use crate::command::NetworkCommand;
use crate::link::task::LinkStopMode;
use crate::membership::peer_of;
use crate::relay;
use crate::stats::count;

/// Time for the links to write what is queued: a little longer than each link's own limit.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(700);
/// Time for the connections to close in an orderly way.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(300);

impl EventLoop {
    pub(super) fn on_command(&mut self, command: NetworkCommand, now: Instant) {
        match command {
            NetworkCommand::Gossip(message) => {
                if self.gossip.push(message, now).is_err() {
                    count(&self.shared.counters.gossip_dropped);
                }
            }
            NetworkCommand::Open(peer, answer, permit) => {
                drop(permit);
                self.open(peer, answer);
            }
            NetworkCommand::Dial(address) => {
                if !self.bootstrap.add(&address, now) {
                    tracing::warn!(%address, "too many peer addresses: this one is ignored");
                }
            }
            NetworkCommand::Relay(via, wanted) => {
                tokio::spawn(relay::find_relayed_peers(self.relays.queries(), via, wanted));
            }
            NetworkCommand::Reset(peer) => {
                self.reset(peer, now);
                self.reachability.retry(&peer, now);
            }
            NetworkCommand::Revoke(peer) => self.revoke(peer, now),
            NetworkCommand::Allow(peer) => {
                self.membership.allow(&peer);
                self.reachability.retry(&peer, now);
            }
            NetworkCommand::ListenAddresses(answer) => {
                let links = self.running.keys().filter_map(|peer| self.links.direct(peer));
                let sockets = links.filter_map(|link| self.listen_address_of(link)).collect();
                drop(answer.send(sockets));
            }
            NetworkCommand::MemberAddresses(answer) => {
                let members = self.reachability.expected().map(|peer| (peer, self.reachability.addresses(&peer)));
                drop(answer.send(members.collect()));
            }
            NetworkCommand::Invited => self.switch_mdns(now),
            // The event loop handles this command itself.
            NetworkCommand::Shutdown(_) => {}
        }
    }

    fn revoke(&mut self, peer: PeerId, now: Instant) {
        if !self.membership.revoke(peer) {
            tracing::warn!(%peer, "too many revoked peers: this one is not revoked");
            return;
        }
        self.reset(peer, now);
        self.renewals.end(&peer);
        self.reachability.quarantine(peer, now);
    }

    /// Applies changed statements of the certified cluster: disconnects the devices that no longer belong to it, and
    /// retries the listed devices that have no link.
    pub(super) fn apply_membership_changes(&mut self, now: Instant) {
        let refused: Vec<PeerId> =
            self.running.keys().filter(|peer| self.membership.is_refused(peer)).copied().collect();
        for peer in refused {
            tracing::info!(%peer, "disconnecting from a device that does not belong to the cluster any more");
            self.reset(peer, now);
            self.reachability.quarantine(peer, now);
        }

        let Some(statements) = self.membership.statements() else { return };
        let devices = statements.view().devices();
        for peer in devices.filter_map(|(key, _)| peer_of(&key)) {
            if !self.running.contains_key(&peer) {
                self.reachability.retry(&peer, now);
            }
        }
    }

    fn reset(&mut self, peer: PeerId, now: Instant) {
        let actions = self.links.reset(peer);
        self.carry_out(actions, now);
    }

    /// Drains the links, closes the connections and ends all tasks.
    pub(super) async fn shut_down(mut self) {
        let mut draining = self.running.len();
        let peers: Vec<PeerId> = self.running.keys().copied().collect();
        for peer in &peers {
            self.stop_link(peer, LinkStopMode::Drain);
        }

        let Self { swarm, ended, .. } = &mut self;
        let drained = async {
            while draining > 0 {
                tokio::select! {
                    Some(_) = ended.recv() => draining -= 1,
                    // The swarm is polled so that it keeps working while the links drain. Its events no longer matter.
                    _ = swarm.select_next_some() => {}
                }
            }
        };
        if timeout(DRAIN_TIMEOUT, drained).await.is_err() {
            tracing::debug!("shut down before all queued frames were sent");
        }

        let connected: Vec<PeerId> = swarm.connected_peers().copied().collect();
        for peer in connected {
            // An error means that the peer has already disconnected.
            let _ = swarm.disconnect_peer_id(peer);
        }

        let closed = async {
            while swarm.connected_peers().next().is_some() {
                swarm.select_next_some().await;
            }
        };
        // Connections that are still open are dropped with the swarm.
        let _ = timeout(CLOSE_TIMEOUT, closed).await;
    }
}
