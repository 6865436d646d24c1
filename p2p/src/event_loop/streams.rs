//! Handles the streams other than links: exchanges, which the caller opens and accepts, and relay streams. Also answers
//! the queries of the relay's tasks.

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

    pub(super) fn on_relay_query(&mut self, query: RelayQuery, now: Instant) {
        // An error of `send` means that the requester no longer waits.
        match query {
            // Only direct connections carry relayed ones: a chain of relays could form a cycle.
            RelayQuery::Open(peer, answer) => match self.links.direct(&peer) {
                Some(connection) => {
                    self.relay_openings.wait(peer, connection, answer);
                    self.swarm.behaviour_mut().relays.open(peer, connection);
                }
                None => drop(answer.send(Err(OpenStreamError::NotConnected))),
            },
            RelayQuery::Neighbours(answer) => drop(answer.send(self.links.neighbours())),
            RelayQuery::Reachable { peer, via } => self.reachability.add_relay(peer, via, now),
            RelayQuery::List(answer) => drop(answer.send(self.member_list())),
            RelayQuery::Listed(list) => self.on_listed(list.as_deref(), now),
        }
    }

    pub(super) fn on_relay(&mut self, event: StreamEvent) {
        let StreamEvent { peer, connection, kind } = event;
        match kind {
            StreamEventKind::Opened(stream) => self.relay_openings.done(peer, connection, Ok(stream)),
            StreamEventKind::Failed(reason) => {
                self.relay_openings.done(peer, connection, Err(OpenStreamError::Refused(reason)))
            }
            StreamEventKind::Accepted(stream) => {
                tokio::spawn(self.relays.clone().serve(peer, stream));
            }
        }
    }
}
