//! Streams besides the links: exchanges, which the program opens and accepts, and those of relays. Also notes which
//! members can be reached through others.

use std::time::Instant;

use libp2p::PeerId;

use super::EventLoop;
use crate::error::OpenStreamError;
use crate::exchange::StreamReplySender;
use crate::link::streams::{StreamEvent, StreamEventKind};
use crate::relay::RelayQuery;

impl EventLoop {
    pub(super) fn open(&mut self, peer: PeerId, answer: StreamReplySender) {
        match self.links.connection(&peer) {
            Some(connection) => {
                self.openings.wait(peer, connection, answer);
                self.swarm.behaviour_mut().exchanges.open(peer, connection);
            }
            // An error means that the caller no longer waits.
            None => drop(answer.send(Err(OpenStreamError::NotConnected))),
        }
    }

    pub(super) fn on_exchange(&mut self, event: StreamEvent) {
        let StreamEvent { peer, connection, kind } = event;
        match kind {
            StreamEventKind::Opened(stream) => self.openings.done(peer, connection, Ok(stream)),
            StreamEventKind::Failed(reason) => {
                self.openings.done(peer, connection, Err(OpenStreamError::Refused(reason)))
            }
            StreamEventKind::Accepted(stream) => {
                if self.incoming.try_send((peer, stream)).is_err() {
                    tracing::debug!(%peer, "exchange refused: too many are waiting, or the program accepts none");
                }
            }
        }
    }

    pub(super) fn on_relay_ask(&mut self, ask: RelayQuery, now: Instant) {
        // An error of `send` means that whoever asked no longer waits.
        match ask {
            // Only direct connections carry relayed ones: a chain of relays could be a circle.
            RelayQuery::Open(peer, answer) => match self.links.direct(&peer) {
                Some(connection) => {
                    self.relay_openings.wait(peer, connection, answer);
                    self.swarm.behaviour_mut().relays.open(peer, connection);
                }
                None => drop(answer.send(Err(OpenStreamError::NotConnected))),
            },
            RelayQuery::Neighbours(answer) => drop(answer.send(self.links.neighbours())),
            RelayQuery::Reachable { peer, via } => self.reachability.through(peer, via, now),
            RelayQuery::List(answer) => drop(answer.send(self.member_list())),
            RelayQuery::Listed { by, list } => self.on_listed(by, list.as_deref(), now),
            RelayQuery::Member(peer) => self.look_for(peer),
        }
    }

    pub(super) fn on_relay(&mut self, event: StreamEvent) {
        let StreamEvent { peer, connection, kind } = event;
        match kind {
            StreamEventKind::Opened(stream) => self.relay_openings.done(peer, connection, Ok(stream)),
            StreamEventKind::Failed(why) => {
                self.relay_openings.done(peer, connection, Err(OpenStreamError::Refused(why)))
            }
            StreamEventKind::Accepted(stream) => {
                tokio::spawn(self.relays.clone().serve(peer, stream));
            }
        }
    }
}
