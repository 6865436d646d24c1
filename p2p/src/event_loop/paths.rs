//! Moves links to better paths, and starts a probe of each path on which a connection has hung.
//!
//! A path is a local interface together with an address of the peer. A link moves in the same way as a silent link is
//! renewed: a new connection replaces it. The old connection is then *retired*: it stays open for as long as it responds
//! and carries streams that cannot be resumed, such as a terminal.

use std::{
    collections::{BTreeMap, HashMap},
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use libp2p::{
    Multiaddr, PeerId, Stream,
    core::ConnectedPoint,
    swarm::{ConnectionId, DialError},
};
use tokio::sync::oneshot;

use super::{DialPurpose, EventLoop};
use crate::discovery::addresses;
use crate::error::OpenStreamError;
use crate::{
    interfaces::{self, LocalAddress},
    link::task::LinkHealth,
    paths::{
        SocketEnds,
        choice::{CurrentLink, better_paths},
        swapped,
    },
    reachability::{AddressSource, DialFailure, bootstrap::without_peer},
};

/// Pause after the first attempt to move a link; doubles. A switch may take half a minute to forward on a new port.
const PAUSE_FIRST: Duration = Duration::from_secs(1);
/// Limit on the attempts with the same candidate paths. It also stops two devices that prefer different paths from
/// moving their link back and forth.
const ATTEMPTS_MAX: u32 = 10;
/// A move costs a handshake, so it waits this long if the network is congested.
const CONGESTION_PAUSE: Duration = Duration::from_secs(10);
/// A silent link gets this long to be renewed on its own path.
const SILENCE_GRACE: Duration = Duration::from_secs(1);
/// Time for a replaced connection to show that it still works.
const ANSWER_TIME: Duration = Duration::from_secs(3);
/// A connection that is closed at a younger age counts as redundant, not as hung.
const HANG_TIME_MIN: Duration = Duration::from_secs(1);

/// After the interfaces change, the saved addresses get this long to lead to a member before the node guesses others.
const GUESS_PAUSE: Duration = Duration::from_secs(3);

/// A direct connection.
struct ConnectionPath {
    peer: PeerId,
    ends: SocketEnds,
    is_dialled: bool,
    since: Instant,
    is_silent: bool,
    /// Set when the connection starts to carry the link. Only the reference count matters: the caller keeps a clone for
    /// each stream that needs this connection (`NetworkClient::hold`).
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
    /// When to look at `answer`.
    due: Instant,
    /// The result of opening a stream on the connection, which tests whether the connection still works.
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
    /// The addresses saved by an earlier run. The first link clears them.
    saved: Vec<(PeerId, Vec<Multiaddr>)>,
    /// When to guess the members' new addresses from the saved ones.
    guess_due: Option<Instant>,
}

impl LinkPaths {
    pub(super) fn new(saved: Vec<(PeerId, Vec<Multiaddr>)>) -> Self {
        Self { saved, ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let reviews = self.reviews.values().copied();
        let retired = self.retired.iter().map(|retired| retired.due);
        reviews.chain(retired).chain(self.guess_due).min()
    }

    /// Schedules a search for a better path to the peer.
    pub(super) fn review(&mut self, peer: PeerId, due: Instant) {
        self.reviews.insert(peer, due);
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
    /// Records the path of a new connection. Returns the remote address with an IP address in place of a name.
    pub(super) fn path_opened(
        &mut self,
        peer: PeerId,
        id: ConnectionId,
        endpoint: &ConnectedPoint,
        now: Instant,
    ) -> Multiaddr {
        let address = endpoint.get_remote_address();
        // A relayed connection has no socket of its own, and so no path.
        let Some(ends) = self.shared.paths.take_ends(address) else { return address.clone() };

        if addresses::is_name(address) {
            // Remembers the host name for later dials. The source `Saved` adds it without making a dial due.
            self.reachability.learn(peer, without_peer(address), AddressSource::Saved, now);
        }
        if matches!(self.dials.get(&id), Some(DialPurpose::Move)) {
            self.links.replace_next(&peer);
        }

        let path =
            ConnectionPath { peer, ends, is_dialled: endpoint.is_dialer(), since: now, is_silent: false, holds: None };
        self.paths.connections.insert(id, path);
        addresses::from_socket(ends.remote)
    }

    /// Learns from a failed dial: an address may belong to another member, or its path may drop large packets.
    pub(super) fn path_failed(&mut self, error: &DialError, outcome: &DialFailure, now: Instant) {
        match error {
            // DHCP has given the address to another member.
            DialError::WrongPeerId { obtained, address } => {
                if let Some(ends) = self.shared.paths.take_ends(address) {
                    self.reachability.learn(
                        *obtained,
                        addresses::from_socket(ends.remote),
                        AddressSource::Sighting,
                        now,
                    );
                }
            }
            DialError::Transport(attempts) => {
                // The recorded ends are removed whatever the outcome is. They exist only if TCP has connected, so
                // `Unreachable` means that the handshake may have hung after that.
                let connected = attempts.iter().filter_map(|(address, _)| self.shared.paths.take_ends(address));
                for ends in connected {
                    if *outcome == DialFailure::Unreachable {
                        self.shared.paths.probe_in_background(ends.remote);
                    }
                }
            }
            _ => {}
        }
    }

    pub(super) fn path_health_changed(&mut self, peer: PeerId, health: LinkHealth, now: Instant) {
        let Some(id) = self.links.direct(&peer) else { return };
        let Some(path) = self.paths.connections.get_mut(&id) else { return };
        path.is_silent = health == LinkHealth::Silent;
        if path.is_silent && !self.reachability.is_congested(now) {
            self.paths.review(peer, now + SILENCE_GRACE);
            self.probe_path_of(id);
        }
    }

    /// Reviews the paths of all connections after a change of the interfaces or routes.
    pub(super) fn on_interfaces(&mut self, now: Instant) {
        let interfaces = self.shared.paths.interfaces.borrow().clone();
        if interfaces != self.paths.interfaces {
            self.paths.interfaces = interfaces;
            self.paths.attempts.clear();
            self.paths.guess_due = (!self.paths.saved.is_empty()).then_some(now + GUESS_PAUSE);
        }
        self.paths.reviews.extend(self.paths.connections.values().map(|path| (path.peer, now)));
    }

    /// The address on which the peer of a connection listens.
    pub(super) fn listen_address_of(&self, connection: ConnectionId) -> Option<SocketAddr> {
        let path = self.paths.connections.get(&connection)?;
        let remote = path.ends.remote;
        if path.is_dialled {
            return Some(remote);
        }

        // An incoming connection comes from an ephemeral port, so the port is taken from the peer's known addresses.
        let known = self.sockets_of(&path.peer).into_iter().find(|known| known.ip() == remote.ip())?;
        let mut socket = remote;
        socket.set_port(known.port());
        Some(socket)
    }

    fn sockets_of(&self, peer: &PeerId) -> Vec<SocketAddr> {
        self.reachability.addresses(peer).iter().filter_map(addresses::to_socket).collect()
    }

    /// Finds out in the background whether the path of a connection drops large packets.
    fn probe_path_of(&self, connection: ConnectionId) {
        if let Some(socket) = self.listen_address_of(connection) {
            self.shared.paths.probe_in_background(socket);
        }
    }

    /// Closes a connection that the link table has given up, unless streams still need it.
    pub(super) fn close_or_retire(&mut self, id: ConnectionId, now: Instant) {
        if let Some(path) = self.paths.connections.get(&id) {
            // One reference is `path.holds` itself. The link's queue has dropped its reference when the link stopped.
            let is_held = path.holds.as_ref().is_some_and(|holds| Arc::strong_count(holds) > 1);
            // The link table has already forgotten this connection, so `is_connected` means that there is another one.
            let is_replaced = self.links.is_connected(&path.peer) && !path.is_silent;
            if is_held && is_replaced && !self.membership.is_refused(&path.peer) {
                // Opening a stream tests the connection, because the peer has to answer. The peer's relay server drops
                // a stream that carries no request.
                let (sender, answer) = oneshot::channel();
                self.relay_openings.wait(path.peer, id, sender);
                self.swarm.behaviour_mut().relays.open(path.peer, id);
                self.paths.retired.push(RetiredConnection { connection: id, due: now + ANSWER_TIME, answer });
                return;
            }
            if !is_replaced && now.duration_since(path.since) > HANG_TIME_MIN {
                // The connection was silent, or has no successor, so it may have hung.
                self.probe_path_of(id);
            }
        }
        self.swarm.close_connection(id);
    }

    /// Checks the retired connections and the links that are due, and guesses addresses if no member has been found.
    pub(super) fn maintain_paths(&mut self, now: Instant) {
        self.check_retired(now);

        let due: Vec<_> = self.paths.reviews.extract_if(.., |_, due| *due <= now).collect();
        for (peer, _) in due {
            self.move_link(peer, now);
        }

        if self.paths.guess_due.take_if(|due| *due <= now).is_some() {
            for guess in swapped::guesses(&self.paths.saved, self.membership.me(), &self.paths.interfaces) {
                self.dial_peer(DialPurpose::Guess, guess.peer, guess.addresses, now);
            }
        }
    }

    /// Closes each retired connection that is due, unless it has answered and streams still need it. A revoked peer's
    /// connection is due at once.
    fn check_retired(&mut self, now: Instant) {
        let LinkPaths { connections, retired, .. } = &mut self.paths;
        let is_revoked = |id| connections.get(&id).is_some_and(|path| self.membership.is_refused(&path.peer));
        let due: Vec<_> =
            retired.extract_if(.., |retired| retired.due <= now || is_revoked(retired.connection)).collect();

        for RetiredConnection { connection, mut answer, .. } in due {
            let has_answered = matches!(answer.try_recv(), Ok(Ok(_)));
            if has_answered {
                // If streams still need the connection, this retires it again and starts the next test.
                self.close_or_retire(connection, now);
            } else {
                self.swarm.close_connection(connection);
            }
        }
    }

    /// Dials the peer on the paths that are better than its link's, if there are any and an attempt is due.
    fn move_link(&mut self, peer: PeerId, now: Instant) {
        let Some(path) = self.links.direct(&peer).and_then(|id| self.paths.connections.get(&id)) else { return };
        let link = CurrentLink { ends: path.ends, is_silent: path.is_silent };
        let paths = better_paths(&self.paths.interfaces, link, &self.sockets_of(&peer), interfaces::source);
        if paths.is_empty() {
            return;
        }
        if self.reachability.is_congested(now) {
            self.paths.review(peer, now + CONGESTION_PAUSE);
            return;
        }

        let attempts = self.paths.attempts.entry(peer).or_default();
        if attempts.paths != paths {
            *attempts = MoveAttempts { paths: paths.clone(), ..MoveAttempts::default() };
        }
        if attempts.count >= ATTEMPTS_MAX {
            return;
        }
        if let Some(later) = attempts.not_before.filter(|later| *later > now) {
            self.paths.review(peer, later);
            return;
        }

        let next = now + PAUSE_FIRST * (1 << attempts.count);
        attempts.count += 1;
        attempts.not_before = Some(next);
        self.paths.review(peer, next);

        tracing::debug!(%peer, ?paths, "trying a better path");
        self.dial_peer(DialPurpose::Move, peer, paths, now);
    }
}
