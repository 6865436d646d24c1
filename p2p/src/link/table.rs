//! Decides which connection and which stream form the link to each peer. No I/O: takes events, returns actions.
//!
//! The member with the lower id is the *opener*: only it opens link streams, on the connection it picks, and it
//! closes the others. The other side uses the newest stream it is offered. A link ends before its successor starts.
//! A direct connection replaces a relayed one, and any new connection replaces a link that has gone silent.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use libp2p::{Multiaddr, PeerId, swarm::ConnectionId};

use super::task::LinkHealth;
use crate::relay::is_relayed;

#[cfg(test)]
mod tests;

/// Two connections made within this time are a simultaneous dial, and one of them is superfluous. A later connection
/// from the peer means that the peer has lost the older one (it crashed or was cut off), even if this side has not
/// noticed.
const SIMULTANEOUS: Duration = Duration::from_secs(3);

/// An action to carry out, in the order returned.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LinkAction<S> {
    /// Request a link stream.
    Open { peer: PeerId, connection: ConnectionId },
    /// Close one connection.
    Close { connection: ConnectionId },
    /// Use this stream as the link.
    Start { peer: PeerId, connection: ConnectionId, address: Multiaddr, stream: S },
    /// End the running link; [`LinkTable::ended`] must follow.
    Stop { peer: PeerId },
    /// No connection to the peer is left.
    Lost { peer: PeerId, had_link: bool },
}

/// The side that opened a connection or a stream. Outbound sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Direction {
    /// This node opened it.
    Outbound,
    /// The peer opened it.
    Inbound,
}

struct ConnectionInfo {
    id: ConnectionId,
    direction: Direction,
    address: Multiaddr,
}

struct RunningLink {
    connection: ConnectionId,
    since: Instant,
}

/// An open stream that does not carry the link yet.
struct NextLink<S> {
    connection: ConnectionId,
    stream: S,
}

struct LinkTableEntry<S> {
    connections: Vec<ConnectionInfo>,
    /// The connection on which this node has requested a link stream.
    opening: Option<ConnectionId>,
    link: Option<RunningLink>,
    /// Becomes the link when the running one has ended.
    next: Option<NextLink<S>>,
    had_link: bool,
    /// The next new connection replaces the link, because the link is silent or a better path was dialled.
    is_replaceable: bool,
}

impl<S> Default for LinkTableEntry<S> {
    fn default() -> Self {
        Self { connections: Vec::new(), opening: None, link: None, next: None, had_link: false, is_replaceable: false }
    }
}

/// The links and connections of all peers.
pub(crate) struct LinkTable<S> {
    me: PeerId,
    peers: BTreeMap<PeerId, LinkTableEntry<S>>,
}

impl<S> LinkTable<S> {
    pub(crate) fn new(me: PeerId) -> Self {
        Self { me, peers: BTreeMap::new() }
    }

    fn is_opener(&self, peer: &PeerId) -> bool {
        self.me < *peer
    }

    /// Peers with a connection or a link.
    pub(crate) fn len(&self) -> usize {
        self.peers.len()
    }

    /// The remote address of this connection.
    pub(crate) fn address(&self, peer: &PeerId, connection: ConnectionId) -> Option<&Multiaddr> {
        let connections = &self.peers.get(peer)?.connections;
        connections.iter().find(|info| info.id == connection).map(|info| &info.address)
    }

    /// The connection that carries the running link. Returns `None` if that connection has closed and the link has not
    /// noticed yet, because a request for a stream on it would wait for ever.
    pub(crate) fn connection(&self, peer: &PeerId) -> Option<ConnectionId> {
        let connection = self.peers.get(peer)?.link.as_ref()?.connection;
        self.address(peer, connection).map(|_| connection)
    }

    /// The connection that carries the running link, unless it goes through a relay.
    pub(crate) fn direct(&self, peer: &PeerId) -> Option<ConnectionId> {
        let connection = self.connection(peer)?;
        let address = self.address(peer, connection)?;
        if is_relayed(address) { None } else { Some(connection) }
    }

    /// The peers with a link that does not go through a relay.
    pub(crate) fn neighbours(&self) -> Vec<PeerId> {
        self.peers.keys().filter(|peer| self.direct(peer).is_some()).copied().collect()
    }

    /// Whether there are connections to the peer, all through relays.
    pub(crate) fn is_only_relayed(&self, peer: &PeerId) -> bool {
        let Some(LinkTableEntry { connections, .. }) = self.peers.get(peer) else { return false };
        !connections.is_empty() && connections.iter().all(|connection| is_relayed(&connection.address))
    }

    /// The remote addresses of all connections.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = &Multiaddr> {
        self.peers.values().flat_map(|entry| entry.connections.iter().map(|info| &info.address))
    }

    /// Handles a new connection. The opener decides whether it is to carry the link, or is closed as superfluous.
    pub(crate) fn established(
        &mut self,
        now: Instant,
        peer: PeerId,
        id: ConnectionId,
        direction: Direction,
        address: Multiaddr,
    ) -> Vec<LinkAction<S>> {
        let is_opener = self.is_opener(&peer);
        let entry = self.peers.entry(peer).or_default();
        let is_better = !is_relayed(&address) && entry.is_link_relayed();
        entry.connections.push(ConnectionInfo { id, direction, address });
        if !is_opener {
            return Vec::new();
        }

        match &entry.link {
            // A link stream is being opened on another connection. This one is a spare until that stream has opened.
            _ if entry.opening.is_some() => Vec::new(),
            None => entry.open(peer, id),
            Some(_) if is_better || entry.is_replaceable => entry.open(peer, id),
            // The peer has dialled again, so it has lost the connection that carries the link.
            Some(link) if direction == Direction::Inbound && now.duration_since(link.since) > SIMULTANEOUS => {
                entry.open(peer, id)
            }
            Some(_) => entry.close(id),
        }
    }

    /// Records that the link to this peer has gone silent, or that frames arrive again.
    pub(crate) fn set_health(&mut self, peer: &PeerId, health: LinkHealth) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.is_replaceable = health == LinkHealth::Silent && entry.link.is_some();
        }
    }

    /// Lets the next new connection replace the link, because that connection is on a better path.
    pub(crate) fn replace_next(&mut self, peer: &PeerId) {
        // The link is not really silent, but it is replaced in the same way.
        self.set_health(peer, LinkHealth::Silent);
    }

    pub(crate) fn is_connected(&self, peer: &PeerId) -> bool {
        self.peers.get(peer).is_some_and(|entry| !entry.connections.is_empty())
    }

    pub(crate) fn closed(&mut self, peer: PeerId, id: ConnectionId) -> Vec<LinkAction<S>> {
        let is_opener = self.is_opener(&peer);
        let Some(entry) = self.peers.get_mut(&peer) else {
            return Vec::new();
        };
        entry.connections.retain(|info| info.id != id);
        // Drops a stream on this connection that was waiting to become the link.
        entry.next.take_if(|next| next.connection == id);
        if entry.opening == Some(id) {
            entry.opening = None;
        }

        // A running link detects the loss itself, after it has delivered the frames that arrived.
        let mut actions = if is_opener { entry.reopen(peer) } else { Vec::new() };
        actions.extend(self.forget_if_empty(peer));
        actions
    }

    /// Handles a link stream that has opened, in either direction.
    pub(crate) fn stream(
        &mut self,
        now: Instant,
        peer: PeerId,
        id: ConnectionId,
        direction: Direction,
        stream: S,
    ) -> Vec<LinkAction<S>> {
        // Only the opener may open: a stream from the other side violates the protocol and is dropped.
        let expected = if self.is_opener(&peer) { Direction::Outbound } else { Direction::Inbound };
        if direction != expected {
            return Vec::new();
        }

        let Some(entry) = self.peers.get_mut(&peer) else {
            return Vec::new();
        };
        if entry.opening == Some(id) {
            entry.opening = None;
        }
        if !entry.connections.iter().any(|info| info.id == id) {
            return Vec::new();
        }

        entry.next = Some(NextLink { connection: id, stream });
        let mut actions = Vec::new();
        // The old link is stopped first, so that closing its connection does not look like an error.
        if entry.link.is_some() {
            actions.push(LinkAction::Stop { peer });
        }
        // Only the opener gets here with an outbound stream. It has made its choice, and closes the other connections.
        if direction == Direction::Outbound {
            let surplus: Vec<_> = entry.connections.iter().map(|info| info.id).filter(|&other| other != id).collect();
            for other in surplus {
                actions.extend(entry.close(other));
            }
        }
        // While an old link is still running, the new one waits. `ended` starts it.
        if entry.link.is_none() {
            actions.extend(entry.start(now, peer));
        }
        actions
    }

    /// Handles the failure to open a link stream on this connection.
    pub(crate) fn failed(&mut self, peer: PeerId, id: ConnectionId) -> Vec<LinkAction<S>> {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return Vec::new();
        };
        if entry.opening == Some(id) {
            entry.opening = None;
        }

        let mut actions = entry.close(id);
        actions.extend(entry.reopen(peer));
        actions.extend(self.forget_if_empty(peer));
        actions
    }

    /// Handles the end of the running link, which has already reported its `Down`.
    pub(crate) fn ended(&mut self, now: Instant, peer: PeerId, id: ConnectionId) -> Vec<LinkAction<S>> {
        let is_opener = self.is_opener(&peer);
        let Some(entry) = self.peers.get_mut(&peer) else {
            return Vec::new();
        };
        entry.link = None;

        let mut actions = entry.start(now, peer);
        let is_connection_reused = entry.link.as_ref().is_some_and(|link| link.connection == id);
        if !is_connection_reused {
            actions.extend(entry.close(id));
        }
        if entry.link.is_none() && is_opener {
            actions.extend(entry.reopen(peer));
        }
        actions.extend(self.forget_if_empty(peer));
        actions
    }

    /// Closes all connections and streams to the peer at once.
    pub(crate) fn reset(&mut self, peer: PeerId) -> Vec<LinkAction<S>> {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return Vec::new();
        };
        entry.opening = None;
        entry.next = None;

        let mut actions = Vec::new();
        if entry.link.is_some() {
            actions.push(LinkAction::Stop { peer });
        }
        let all: Vec<_> = entry.connections.iter().map(|info| info.id).collect();
        for id in all {
            actions.extend(entry.close(id));
        }
        actions.extend(self.forget_if_empty(peer));
        actions
    }

    fn forget_if_empty(&mut self, peer: PeerId) -> Option<LinkAction<S>> {
        let entry = self.peers.get(&peer)?;
        if !entry.connections.is_empty() || entry.link.is_some() || entry.next.is_some() {
            return None;
        }
        let had_link = self.peers.remove(&peer)?.had_link;
        Some(LinkAction::Lost { peer, had_link })
    }
}

impl<S> LinkTableEntry<S> {
    /// Whether the link runs through a relay.
    fn is_link_relayed(&self) -> bool {
        let Some(link) = &self.link else { return false };
        let connection = self.connections.iter().find(|connection| connection.id == link.connection);
        connection.is_some_and(|connection| is_relayed(&connection.address))
    }

    fn open(&mut self, peer: PeerId, connection: ConnectionId) -> Vec<LinkAction<S>> {
        self.opening = Some(connection);
        vec![LinkAction::Open { peer, connection }]
    }

    /// Requests a stream on the newest connection, unless a link exists or is being opened.
    fn reopen(&mut self, peer: PeerId) -> Vec<LinkAction<S>> {
        if self.link.is_some() || self.opening.is_some() || self.next.is_some() {
            return Vec::new();
        }
        // Prefers a direct connection, and one that this node dialled: its address is known to work.
        let newest_first = self.connections.iter().rev();
        let best = newest_first.min_by_key(|info| (is_relayed(&info.address), info.direction));
        match best {
            Some(&ConnectionInfo { id, .. }) => self.open(peer, id),
            None => Vec::new(),
        }
    }

    /// Removes the connection and closes it; does nothing if it is already gone.
    fn close(&mut self, id: ConnectionId) -> Vec<LinkAction<S>> {
        let before = self.connections.len();
        self.connections.retain(|info| info.id != id);
        if self.connections.len() == before { Vec::new() } else { vec![LinkAction::Close { connection: id }] }
    }

    /// Makes the stream in `next` the link. Does nothing if no stream is waiting.
    fn start(&mut self, now: Instant, peer: PeerId) -> Vec<LinkAction<S>> {
        let Some(NextLink { connection, stream }) = self.next.take() else {
            return Vec::new();
        };
        let Some(info) = self.connections.iter().find(|info| info.id == connection) else {
            return Vec::new();
        };
        let address = info.address.clone();

        self.link = Some(RunningLink { connection, since: now });
        self.had_link = true;
        self.is_replaceable = false;
        vec![LinkAction::Start { peer, connection, address, stream }]
    }
}
