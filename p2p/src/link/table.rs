//! Decides which connection and which stream form the link to each peer. No I/O: takes events, returns actions.
//!
//! The member with the lower id is the *opener*: only it opens link streams, on the connection it picks, and it
//! closes the others. The other side uses the newest stream it is offered. A link ends before its successor starts.
//! A direct connection replaces one through a relay, and any new one a link that has gone silent.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use libp2p::{Multiaddr, PeerId, swarm::ConnectionId};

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

struct ConnectionInfo {
    id: ConnectionId,
    inbound: bool,
    address: Multiaddr,
}

struct RunningLink {
    connection: ConnectionId,
    since: Instant,
}

struct LinkTableEntry<S> {
    connections: Vec<ConnectionInfo>,
    opening: Option<ConnectionId>,
    link: Option<RunningLink>,
    /// Becomes the link when the running one has ended.
    next: Option<(ConnectionId, S)>,
    had_link: bool,
    /// No frames arrive over the link: a new connection replaces it.
    is_silent: bool,
}

impl<S> Default for LinkTableEntry<S> {
    fn default() -> Self {
        Self { connections: Vec::new(), opening: None, link: None, next: None, had_link: false, is_silent: false }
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

    fn opens(&self, peer: &PeerId) -> bool {
        self.me < *peer
    }

    /// Peers with a connection or a link.
    pub(crate) fn len(&self) -> usize {
        self.peers.len()
    }

    /// The remote address of this connection.
    pub(crate) fn address(&self, peer: &PeerId, connection: ConnectionId) -> Option<&Multiaddr> {
        let connections = &self.peers.get(peer)?.connections;
        connections.iter().find(|c| c.id == connection).map(|c| &c.address)
    }

    /// The connection that carries the running link. `None` if it is closed already, which a link notices later: whoever
    /// asked for a stream on it would wait for ever.
    pub(crate) fn connection(&self, peer: &PeerId) -> Option<ConnectionId> {
        let connection = self.peers.get(peer)?.link.as_ref()?.connection;
        self.address(peer, connection).map(|_| connection)
    }

    /// The connection that carries the running link, unless it goes through a relay.
    pub(crate) fn direct(&self, peer: &PeerId) -> Option<ConnectionId> {
        let connection = self.connection(peer)?;
        self.address(peer, connection).filter(|address| !is_relayed(address)).map(|_| connection)
    }

    /// The peers with a link that does not go through a relay.
    pub(crate) fn neighbours(&self) -> Vec<PeerId> {
        self.peers.keys().filter(|peer| self.direct(peer).is_some()).copied().collect()
    }

    /// Whether there are connections to the peer, all through relays.
    pub(crate) fn is_only_relayed(&self, peer: &PeerId) -> bool {
        let connections = self.peers.get(peer).map_or(&[][..], |entry| &entry.connections[..]);
        !connections.is_empty() && connections.iter().all(|connection| is_relayed(&connection.address))
    }

    /// The remote addresses of all connections.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = &Multiaddr> {
        self.peers.values().flat_map(|entry| entry.connections.iter().map(|c| &c.address))
    }

    pub(crate) fn established(
        &mut self,
        now: Instant,
        peer: PeerId,
        id: ConnectionId,
        inbound: bool,
        address: Multiaddr,
    ) -> Vec<LinkAction<S>> {
        let opens = self.opens(&peer);
        let entry = self.peers.entry(peer).or_default();
        let is_better = !is_relayed(&address) && entry.is_link_relayed();
        entry.connections.push(ConnectionInfo { id, inbound, address });
        if !opens {
            return Vec::new();
        }

        match &entry.link {
            _ if entry.opening.is_some() => Vec::new(),
            None => entry.open(peer, id),
            Some(_) if is_better || entry.is_silent => entry.open(peer, id),
            Some(link) if inbound && now.duration_since(link.since) > SIMULTANEOUS => entry.open(peer, id),
            Some(_) => entry.close(id),
        }
    }

    /// The link to this peer has gone silent, or frames arrive again.
    pub(crate) fn heard(&mut self, peer: &PeerId, again: bool) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.is_silent = !again && entry.link.is_some();
        }
    }

    /// The connection that is established next is on a better path, and replaces the link.
    pub(crate) fn replace_next(&mut self, peer: &PeerId) {
        self.heard(peer, false);
    }

    pub(crate) fn is_connected(&self, peer: &PeerId) -> bool {
        self.peers.get(peer).is_some_and(|entry| !entry.connections.is_empty())
    }

    pub(crate) fn closed(&mut self, peer: PeerId, id: ConnectionId) -> Vec<LinkAction<S>> {
        let opens = self.opens(&peer);
        let Some(entry) = self.peers.get_mut(&peer) else {
            return Vec::new();
        };
        entry.connections.retain(|c| c.id != id);
        entry.next.take_if(|next| next.0 == id);
        if entry.opening == Some(id) {
            entry.opening = None;
        }
        // A running link detects the loss itself, after it has delivered the frames that arrived.
        let mut actions = if opens { entry.reopen(peer) } else { Vec::new() };
        actions.extend(self.forget_if_empty(peer));
        actions
    }

    /// A link stream has opened, either requested here or accepted from the peer.
    pub(crate) fn stream(
        &mut self,
        now: Instant,
        peer: PeerId,
        id: ConnectionId,
        accepted: bool,
        stream: S,
    ) -> Vec<LinkAction<S>> {
        // Only the opener may open: a stream from the other side violates the protocol and is dropped.
        if accepted == self.opens(&peer) {
            return Vec::new();
        }

        let Some(entry) = self.peers.get_mut(&peer) else {
            return Vec::new();
        };

        if entry.opening == Some(id) {
            entry.opening = None;
        }

        if !entry.connections.iter().any(|c| c.id == id) {
            return Vec::new();
        }

        entry.next = Some((id, stream));
        let mut actions = Vec::new();
        if !accepted {
            let surplus: Vec<_> = entry.connections.iter().map(|c| c.id).filter(|&other| other != id).collect();
            // Stopped first, so that closing its connection does not look like an error.
            if entry.link.is_some() {
                actions.push(LinkAction::Stop { peer });
            }
            for other in surplus {
                actions.extend(entry.close(other));
            }
        } else if entry.link.is_some() {
            actions.push(LinkAction::Stop { peer });
        }

        if entry.link.is_none() {
            actions.extend(entry.start(now, peer));
        }
        actions
    }

    /// A link stream could not be opened on this connection.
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

    /// The running link has ended and reported its `Down`.
    pub(crate) fn ended(&mut self, now: Instant, peer: PeerId, id: ConnectionId) -> Vec<LinkAction<S>> {
        let opens = self.opens(&peer);
        let Some(entry) = self.peers.get_mut(&peer) else {
            return Vec::new();
        };
        entry.link = None;
        let mut actions = entry.start(now, peer);
        if entry.link.as_ref().is_none_or(|link| link.connection != id) {
            actions.extend(entry.close(id));
        }
        if entry.link.is_none() && opens {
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
        let mut actions = Vec::new();
        entry.opening = None;
        entry.next = None;
        if entry.link.is_some() {
            actions.push(LinkAction::Stop { peer });
        }
        let all: Vec<_> = entry.connections.iter().map(|c| c.id).collect();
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
        let on = |link: &RunningLink| self.connections.iter().find(|connection| connection.id == link.connection);
        self.link.as_ref().and_then(on).is_some_and(|connection| is_relayed(&connection.address))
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
        let newest = self.connections.iter().rev().min_by_key(|c| (is_relayed(&c.address), c.inbound)).map(|c| c.id);
        newest.map_or_else(Vec::new, |id| self.open(peer, id))
    }

    /// Removes the connection and closes it; does nothing if it is already gone.
    fn close(&mut self, id: ConnectionId) -> Vec<LinkAction<S>> {
        let before = self.connections.len();
        self.connections.retain(|c| c.id != id);
        if self.connections.len() == before { Vec::new() } else { vec![LinkAction::Close { connection: id }] }
    }

    fn start(&mut self, now: Instant, peer: PeerId) -> Vec<LinkAction<S>> {
        let Some((connection, stream)) = self.next.take() else {
            return Vec::new();
        };
        let Some(address) = self.connections.iter().find(|c| c.id == connection).map(|c| c.address.clone()) else {
            return Vec::new();
        };
        self.link = Some(RunningLink { connection, since: now });
        self.had_link = true;
        self.is_silent = false;
        vec![LinkAction::Start { peer, connection, address, stream }]
    }
}
