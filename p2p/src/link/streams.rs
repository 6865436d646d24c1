//! Opens and accepts substreams of one protocol, and reports the connection each belongs to.
//!
//! The generic stream behaviour of libp2p opens on an arbitrary connection of the peer, does not say which connection a
//! stream came on, and drops an incoming stream when two arrive at once.

use std::{
    collections::VecDeque,
    task::{Context, Poll},
    time::Duration,
};

use libp2p::{
    Multiaddr, PeerId, Stream, StreamProtocol,
    core::{Endpoint, transport::PortUse, upgrade::ReadyUpgrade},
    swarm::{
        ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm, NetworkBehaviour,
        NotifyHandler, SubstreamProtocol, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
        handler::{ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound},
    },
};

/// Link streams of one connection waiting for the network task; if a peer opens more at once, they are dropped.
pub(crate) const WAITING_MAX: usize = 4;
/// Time for a stream to open, unless the protocol sets another.
const OPEN_TIME_MAX: Duration = Duration::from_secs(10);

/// An event about a substream.
#[derive(Debug)]
pub(crate) struct StreamEvent {
    pub(crate) peer: PeerId,
    pub(crate) connection: ConnectionId,
    pub(crate) kind: StreamEventKind,
}

#[derive(Debug)]
pub(crate) enum StreamEventKind {
    /// The peer opened this stream.
    Accepted(Stream),
    /// This node opened this stream.
    Opened(Stream),
    /// The stream this node requested could not be opened.
    Failed(String),
}

/// A request for a substream.
#[derive(Debug)]
pub(crate) struct SubstreamRequest;

pub(crate) struct StreamBehaviour {
    protocol: StreamProtocol,
    waiting_max: usize,
    open_time_max: Duration,
    queue: VecDeque<ToSwarm<StreamEvent, SubstreamRequest>>,
}

impl StreamBehaviour {
    /// At most `waiting_max` events of one connection wait for the network task.
    pub(crate) fn new(protocol: StreamProtocol, waiting_max: usize) -> Self {
        Self { protocol, waiting_max, open_time_max: OPEN_TIME_MAX, queue: VecDeque::new() }
    }

    /// Sets the time after which a request for a stream fails. It includes the wait for other streams to end.
    pub(crate) fn with_open_time_max(self, open_time_max: Duration) -> Self {
        Self { open_time_max, ..self }
    }

    /// Opens a substream on exactly this connection; a [`StreamEvent`] follows unless the connection closes first.
    pub(crate) fn open(&mut self, peer: PeerId, connection: ConnectionId) {
        self.queue.push_back(ToSwarm::NotifyHandler {
            peer_id: peer,
            handler: NotifyHandler::One(connection),
            event: SubstreamRequest,
        });
    }

    fn handler(&self) -> StreamHandler {
        let protocol = SubstreamProtocol::new(ReadyUpgrade::new(self.protocol.clone()), ());
        let protocol = protocol.with_timeout(self.open_time_max);
        StreamHandler { protocol, waiting_max: self.waiting_max, pending_requests: 0, events: VecDeque::new() }
    }
}

impl NetworkBehaviour for StreamBehaviour {
    type ConnectionHandler = StreamHandler;
    type ToSwarm = StreamEvent;

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler())
    }

    fn on_swarm_event(&mut self, _: FromSwarm) {}

    fn on_connection_handler_event(&mut self, peer: PeerId, connection: ConnectionId, kind: THandlerOutEvent<Self>) {
        self.queue.push_back(ToSwarm::GenerateEvent(StreamEvent { peer, connection, kind }));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<StreamEvent, THandlerInEvent<Self>>> {
        self.queue.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

pub(crate) struct StreamHandler {
    protocol: SubstreamProtocol<ReadyUpgrade<StreamProtocol>>,
    waiting_max: usize,
    /// The number of requested streams that have not been passed to the connection yet.
    pending_requests: usize,
    events: VecDeque<StreamEventKind>,
}

impl StreamHandler {
    fn push(&mut self, kind: StreamEventKind) {
        if self.events.len() < self.waiting_max {
            self.events.push_back(kind);
        }
    }
}

impl ConnectionHandler for StreamHandler {
    type FromBehaviour = SubstreamRequest;
    type ToBehaviour = StreamEventKind;
    type InboundProtocol = ReadyUpgrade<StreamProtocol>;
    type OutboundProtocol = ReadyUpgrade<StreamProtocol>;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = ();

    fn listen_protocol(&self) -> SubstreamProtocol<Self::InboundProtocol> {
        self.protocol.clone()
    }

    fn poll(
        &mut self,
        _: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Self::OutboundProtocol, (), StreamEventKind>> {
        if let Some(kind) = self.events.pop_front() {
            return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(kind));
        }
        if self.pending_requests > 0 {
            self.pending_requests -= 1;
            let protocol = self.protocol.clone();
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
        }
        Poll::Pending
    }

    fn on_behaviour_event(&mut self, SubstreamRequest: SubstreamRequest) {
        self.pending_requests += 1;
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<Self::InboundProtocol, Self::OutboundProtocol>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound { protocol: stream, .. }) => {
                self.push(StreamEventKind::Accepted(stream));
            }
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound { protocol: stream, .. }) => {
                self.push(StreamEventKind::Opened(stream));
            }
            ConnectionEvent::DialUpgradeError(DialUpgradeError { error, .. }) => {
                self.push(StreamEventKind::Failed(error.to_string()));
            }
            _ => {}
        }
    }
}
