//! Moves links to better paths, and has those probed on which a connection has hung.
//!
//! A link moves as it does after a silence: a new connection replaces it. The old connection stays open for as long as
//! it answers and has streams that cannot be resumed, such as a terminal.

use std::{
    collections::{BTreeMap, HashMap},
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use libp2p::{
    Multiaddr, PeerId, Stream,
    core::ConnectedPoint,
    swarm::{
        ConnectionId, DialError,
        dial_opts::{DialOpts, PeerCondition},
    },
};
use tokio::sync::oneshot;

use super::{DialPurpose, EventLoop};
use crate::discovery::addresses;
use crate::error::OpenStreamError;
use crate::{
    interfaces::{self, LocalAddress},
    paths::{SocketEnds, choice::better_paths, swapped},
    reachability::{AddressSource, DialFailure, bootstrap::without_peer},
};

/// Pause after the first attempt to move a link; doubles. A switch may take half a minute to forward on a new port.
const PAUSE_FIRST: Duration = Duration::from_secs(1);
/// Attempts with the same paths. Also ends the dispute of two devices that prefer different ones.
const ATTEMPTS_MAX: u32 = 10;
/// A move costs a handshake, so it waits this long if the network is congested.
const CONGESTION_PAUSE: Duration = Duration::from_secs(10);
/// A silent link gets this long to be renewed on its own path.
const SILENCE_GRACE: Duration = Duration::from_secs(1);
/// Time for a replaced connection to show that it still works.
const ANSWER_TIME: Duration = Duration::from_secs(3);
/// A connection that is closed sooner was superfluous, and has not hung.
const HANG_TIME_MIN: Duration = Duration::from_secs(1);

/// Time after a change of the interfaces within which the saved addresses should have led to a member.
const GUESS_PAUSE: Duration = Duration::from_secs(3);

/// A direct connection.
struct ConnectionPath {
    peer: PeerId,
    ends: SocketEnds,
    is_dialled: bool,
    since: Instant,
    is_silent: bool,
    /// Set when it becomes the link. Each clone is a stream that needs this connection.
    holds: Option<Arc<()>>,
}

/// The attempts to move the link to one peer.
#[derive(Default)]
struct MoveAttempts {
    paths: Vec<Multiaddr>,
    count: u32,
    not_before: Option<Instant>,
}

/// A replaced connection that stays open.
struct RetiredConnection {
    connection: ConnectionId,
    due: Instant,
    answer: oneshot::Receiver<Result<Stream, OpenStreamError>>,
}

#[derive(Default)]
pub(super) struct LinkPaths {
    interfaces: Vec<LocalAddress>,
    connections: HashMap<ConnectionId, ConnectionPath>,
    /// When to look for a better path to a peer.
    reviews: BTreeMap<PeerId, Instant>,
    attempts: BTreeMap<PeerId, MoveAttempts>,
    retired: Vec<RetiredConnection>,
    /// The saved addresses, until a member is found, and when to guess from them.
    saved: Vec<(PeerId, Vec<Multiaddr>)>,
    guess_due: Option<Instant>,
}

impl LinkPaths {
    pub(super) fn new(saved: Vec<(PeerId, Vec<Multiaddr>)>) -> Self {
        Self { saved, ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.reviews.values().copied().chain(self.retired.iter().map(|retired| retired.due)).chain(self.guess_due).min()
    }

    /// The peer's addresses may have changed.
    pub(super) fn review(&mut self, peer: PeerId, now: Instant) {
        self.reviews.insert(peer, now);
    }

    pub(super) fn linked(&mut self, connection: ConnectionId, holds: Arc<()>, now: Instant) {
        self.saved = Vec::new();
        self.guess_due = None;
        if let Some(path) = self.connections.get_mut(&connection) {
            path.holds = Some(holds);
            self.reviews.insert(path.peer, now);
        }
    }

    pub(super) fn closed(&mut self, peer: &PeerId, connection: ConnectionId, was_last: bool) {
        self.connections.remove(&connection);
        self.retired.retain(|retired| retired.connection != connection);
        if was_last {
            self.attempts.remove(peer);
        }
    }
}

impl EventLoop {
    /// Notes the path of a new connection. Returns the remote address with an IP address in place of a name.
    pub(super) fn path_opened(
        &mut self,
        peer: PeerId,
        id: ConnectionId,
        end: &ConnectedPoint,
        now: Instant,
    ) -> Multiaddr {
        let address = end.get_remote_address();
        let Some(ends) = self.shared.paths.take_ends(address) else { return address.clone() };
        if addresses::is_name(address) {
            self.reachability.learn(peer, without_peer(address), AddressSource::Saved, now);
        }
        if matches!(self.dials.get(&id), Some(DialPurpose::Move)) {
            self.links.replace_next(&peer);
        }
        let path =
            ConnectionPath { peer, ends, is_dialled: end.is_dialer(), since: now, is_silent: false, holds: None };
        self.paths.connections.insert(id, path);
        addresses::of(ends.remote)
    }

    /// Uses what a failed attempt shows about its addresses.
    pub(super) fn path_failed(&mut self, error: &DialError, outcome: &DialFailure, now: Instant) {
        match error {
            // DHCP has given the address to another member.
            DialError::WrongPeerId { obtained, address } => {
                if let Some(ends) = self.shared.paths.take_ends(address) {
                    self.reachability.learn(*obtained, addresses::of(ends.remote), AddressSource::Sighting, now);
                }
            }
            DialError::Transport(attempts) => {
                let connected = attempts.iter().filter_map(|(address, _)| self.shared.paths.take_ends(address));
                for ends in connected {
                    if *outcome == DialFailure::Unreachable {
                        self.shared.paths.suspect(ends.remote);
                    }
                }
            }
            _ => {}
        }
    }

    pub(super) fn path_heard(&mut self, peer: PeerId, again: bool, now: Instant) {
        let Some(id) = self.links.direct(&peer) else { return };
        let Some(path) = self.paths.connections.get_mut(&id) else { return };
        path.is_silent = !again;
        if !again && !self.reachability.is_congested(now) {
            self.paths.review(peer, now + SILENCE_GRACE);
            self.suspect(id);
        }
    }

    /// Interfaces or routes have changed.
    pub(super) fn on_interfaces(&mut self, now: Instant) {
        let all = self.shared.paths.interfaces.borrow().clone();
        if all != self.paths.interfaces {
            self.paths.interfaces = all;
            self.paths.attempts.clear();
            self.paths.guess_due = (!self.paths.saved.is_empty()).then_some(now + GUESS_PAUSE);
        }
        self.paths.reviews.extend(self.paths.connections.values().map(|path| (path.peer, now)));
    }

    /// The port of the peer at the other end of a connection.
    pub(super) fn port_behind(&self, connection: ConnectionId) -> Option<SocketAddr> {
        let path = self.paths.connections.get(&connection)?;
        let remote = path.ends.remote;
        if path.is_dialled {
            return Some(remote);
        }
        let mut port = remote;
        port.set_port(self.sockets_of(&path.peer).iter().find(|known| known.ip() == remote.ip())?.port());
        Some(port)
    }

    fn sockets_of(&self, peer: &PeerId) -> Vec<SocketAddr> {
        self.reachability.addresses(peer).iter().filter_map(addresses::tcp).map(SocketAddr::from).collect()
    }

    fn suspect(&self, connection: ConnectionId) {
        if let Some(port) = self.port_behind(connection) {
            self.shared.paths.suspect(port);
        }
    }

    /// Closes a connection that the link table has given up, unless streams still need it.
    pub(super) fn close_or_retire(&mut self, id: ConnectionId, now: Instant) {
        if let Some(path) = self.paths.connections.get(&id) {
            let is_held = path.holds.as_ref().is_some_and(|holds| Arc::strong_count(holds) > 1);
            let is_replaced = self.links.is_connected(&path.peer) && !path.is_silent;
            if is_held && is_replaced && !self.membership.is_refused(&path.peer) {
                // Opening a stream takes an answer of the peer. Its relay server drops one that carries no request.
                let (sender, answer) = oneshot::channel();
                self.relay_openings.wait(path.peer, id, sender);
                self.swarm.behaviour_mut().relays.open(path.peer, id);
                return self.paths.retired.push(RetiredConnection { connection: id, due: now + ANSWER_TIME, answer });
            }
            if !is_replaced && now.duration_since(path.since) > HANG_TIME_MIN {
                self.suspect(id);
            }
        }
        self.swarm.close_connection(id);
    }

    /// Checks the retired connections and the links that are due, and guesses if no member has been found.
    pub(super) fn tend_paths(&mut self, now: Instant) {
        let LinkPaths { connections, retired, .. } = &mut self.paths;
        let is_revoked = |id| connections.get(&id).is_some_and(|path| self.membership.is_refused(&path.peer));
        let due: Vec<_> =
            retired.extract_if(.., |retired| retired.due <= now || is_revoked(retired.connection)).collect();
        for RetiredConnection { connection, mut answer, .. } in due {
            if matches!(answer.try_recv(), Ok(Ok(_))) {
                self.close_or_retire(connection, now);
            } else {
                self.swarm.close_connection(connection);
            }
        }

        let due: Vec<_> = self.paths.reviews.extract_if(.., |_, due| *due <= now).collect();
        for (peer, _) in due {
            self.move_link(peer, now);
        }

        if self.paths.guess_due.take_if(|due| *due <= now).is_some() {
            for (peer, guesses) in swapped::guesses(&self.paths.saved, self.membership.me(), &self.paths.interfaces) {
                self.start(
                    DialPurpose::Renewal,
                    DialOpts::peer_id(peer).addresses(guesses).condition(PeerCondition::Always).build(),
                    now,
                );
            }
        }
    }

    fn move_link(&mut self, peer: PeerId, now: Instant) {
        let Some(path) = self.links.direct(&peer).and_then(|id| self.paths.connections.get(&id)) else { return };
        let link = (path.ends, path.is_silent);
        let paths = better_paths(&self.paths.interfaces, link, &self.sockets_of(&peer), interfaces::source);
        if paths.is_empty() {
            return;
        }
        if self.reachability.is_congested(now) {
            return self.paths.review(peer, now + CONGESTION_PAUSE);
        }

        let attempts = self.paths.attempts.entry(peer).or_default();
        if attempts.paths != paths {
            *attempts = MoveAttempts { paths: paths.clone(), ..MoveAttempts::default() };
        }

        if attempts.count >= ATTEMPTS_MAX {
            return;
        }
        if let Some(later) = attempts.not_before.filter(|later| *later > now) {
            return self.paths.review(peer, later);
        }

        let next = now + PAUSE_FIRST * (1 << attempts.count);
        attempts.count += 1;
        attempts.not_before = Some(next);
        self.paths.review(peer, next);
        tracing::debug!(%peer, ?paths, "trying a better path");

        let opts = DialOpts::peer_id(peer).addresses(paths).condition(PeerCondition::Always).build();
        self.start(DialPurpose::Move, opts, now);
    }
}
