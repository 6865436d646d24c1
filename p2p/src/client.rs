//! The caller's handle: queues frames and commands. Calls are cheap and never wait; every queue behind them is
//! bounded.
//!
//! A *link* is the one long-lived, ordered stream between this node and another member, and a *frame* is one message on it.

use crate::locks::unpoisoned;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{Arc, RwLock},
};

use bytes::Bytes;
use libp2p::{Multiaddr, PeerId, Stream};
use rc_membership::{SignedStatement, StatementSet, VerificationKey};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

use crate::command::NetworkCommand;
use crate::config::NetworkLimits;
use crate::link::SendQueue;
use crate::paths::LocalPaths;
use crate::{
    discovery::{MulticastState, MulticastStatus, addresses},
    error::{CommandError, GossipError, OpenStreamError, SendError},
    exchange,
    membership::{JoinRequests, LocalMembership},
    relay::{self, PeerPredicate},
    stats::{NetworkCounters, NetworkStats, SlowHandshake},
};

/// Limit on the stream requests in the network task's command queue.
const OPENING_MAX: usize = 64;

/// Limit on the remembered addresses of nodes that rejected this node.
const REJECTED_MAX: usize = 8;

/// Limit on the paths that one call of [`NetworkClient::probe_paths`] probes.
const PROBED_MAX: usize = 16;

/// The sending end of a running link.
struct LinkHandle {
    queue: SendQueue,
    address: Multiaddr,
}

/// State shared by the handles and the network task.
pub(crate) struct NetworkShared {
    links: RwLock<BTreeMap<PeerId, LinkHandle>>,
    pub(crate) counters: NetworkCounters,
    pub(crate) paths: Arc<LocalPaths>,
    pub(crate) multicast: RwLock<MulticastState>,
    /// The last slow handshake, until the caller takes it.
    pub(crate) slow_handshake: RwLock<Option<SlowHandshake>>,
    /// The addresses of nodes that rejected this node. Any new link clears them.
    rejected_by: RwLock<BTreeSet<Multiaddr>>,
    /// The peers with which the membership proof failed, whichever side dialled. A link to a peer removes its entry.
    outsiders: RwLock<BTreeSet<PeerId>>,
    /// The version that each member reported most recently.
    versions: RwLock<BTreeMap<PeerId, String>>,
    peers_max: usize,
    frame_bytes_max: usize,
    gossip_bytes_max: usize,
}

impl NetworkShared {
    pub(crate) fn new(limits: &NetworkLimits, multicast: MulticastState, paths: Arc<LocalPaths>) -> Self {
        Self {
            paths,
            links: RwLock::default(),
            counters: NetworkCounters::default(),
            multicast: RwLock::new(multicast),
            slow_handshake: RwLock::default(),
            rejected_by: RwLock::default(),
            outsiders: RwLock::default(),
            versions: RwLock::default(),
            peers_max: limits.peers_max,
            frame_bytes_max: limits.frame_bytes_max,
            gossip_bytes_max: limits.gossip_bytes_max,
        }
    }

    pub(crate) fn record_rejection(&self, address: Multiaddr) {
        let mut rejected_by = unpoisoned(self.rejected_by.write());
        if rejected_by.len() < REJECTED_MAX {
            rejected_by.insert(address);
        }
    }

    pub(crate) fn record_outsider(&self, peer: PeerId) {
        let mut outsiders = unpoisoned(self.outsiders.write());
        if outsiders.len() >= self.peers_max {
            outsiders.pop_first();
        }
        outsiders.insert(peer);
    }

    /// Records a member's version. Returns whether the version is new or has changed.
    pub(crate) fn record_version(&self, peer: PeerId, version: String) -> bool {
        let mut versions = unpoisoned(self.versions.write());
        if versions.len() >= self.peers_max && !versions.contains_key(&peer) {
            versions.pop_first();
        }
        versions.insert(peer, version.clone()) != Some(version)
    }

    pub(crate) fn link(&self, peer: PeerId, queue: SendQueue, address: Multiaddr) {
        unpoisoned(self.rejected_by.write()).clear();
        unpoisoned(self.outsiders.write()).remove(&peer);
        unpoisoned(self.links.write()).insert(peer, LinkHandle { queue, address });
    }

    pub(crate) fn unlink(&self, peer: &PeerId) {
        unpoisoned(self.links.write()).remove(peer);
    }
}

/// A handle to the network. Clones share one network, which ends when the last of them is dropped.
#[derive(Clone)]
pub struct NetworkClient {
    me: PeerId,
    commands: mpsc::Sender<NetworkCommand>,
    shared: Arc<NetworkShared>,
    incoming: Arc<exchange::IncomingSlot>,
    membership: Arc<LocalMembership>,
    /// Limits the requests for streams on their way to the network task, so that there is room for other commands.
    opening: Arc<Semaphore>,
}

impl NetworkClient {
    pub(crate) fn new(
        me: PeerId,
        commands: mpsc::Sender<NetworkCommand>,
        shared: Arc<NetworkShared>,
        incoming: exchange::IncomingSlot,
        membership: Arc<LocalMembership>,
    ) -> Self {
        let opening = Arc::new(Semaphore::new(OPENING_MAX));
        Self { me, commands, shared, incoming: Arc::new(incoming), membership, opening }
    }

    /// This node's id.
    #[must_use]
    pub fn me(&self) -> PeerId {
        self.me
    }

    /// Queues one frame for a linked peer. The frame arrives whole and in order, unless the link breaks first, which a
    /// `Down` event reports.
    ///
    /// # Errors
    /// The frame was not queued: see [`SendError`].
    pub fn send(&self, to: PeerId, frame: impl Into<Bytes>) -> Result<(), SendError> {
        self.queue(to, frame.into(), SendQueue::push)
    }

    /// Like [`Self::send`], for a frame that the peer answers at once. Without an answer, the link may be broken: see
    /// [`NetworkLimits::silence_max`](crate::config::NetworkLimits::silence_max).
    ///
    /// # Errors
    /// The frame was not queued: see [`SendError`].
    pub fn ask(&self, to: PeerId, frame: impl Into<Bytes>) -> Result<(), SendError> {
        self.queue(to, frame.into(), SendQueue::ask)
    }

    fn queue(
        &self,
        to: PeerId,
        frame: Bytes,
        push: impl Fn(&SendQueue, Bytes) -> Result<(), SendError>,
    ) -> Result<(), SendError> {
        if frame.len() > self.shared.frame_bytes_max {
            return Err(SendError::TooLarge);
        }
        let links = unpoisoned(self.shared.links.read());
        let link = links.get(&to).ok_or(SendError::NotConnected)?;
        push(&link.queue, frame)
    }

    /// Publishes to all members, best effort: the message is lost without notice when nobody is connected or a queue
    /// is full. The same bytes published twice within a minute count as one message.
    ///
    /// # Errors
    /// The message was not queued: see [`GossipError`].
    pub fn gossip(&self, message: impl Into<Bytes>) -> Result<(), GossipError> {
        let message = message.into();
        if message.len() > self.shared.gossip_bytes_max {
            return Err(GossipError::TooLarge);
        }
        self.command(NetworkCommand::Gossip(message)).map_err(|error| match error {
            CommandError::Full => GossipError::Full,
            CommandError::Closed => GossipError::Closed,
        })
    }

    /// Looks for a member at this address, now and until it is found (like `NetworkConfig::peers`).
    ///
    /// # Errors
    /// See [`CommandError`].
    pub fn dial(&self, address: Multiaddr) -> Result<(), CommandError> {
        self.command(NetworkCommand::Dial(address))
    }

    /// Uses the member `via` as a relay to members that this node cannot reach directly. Only members that are linked
    /// to `via`, and for which `wanted` returns true, are dialled. Direct attempts continue, and a direct connection
    /// replaces a relayed one.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub fn connect_through(
        &self,
        via: PeerId,
        wanted: impl Fn(&PeerId) -> bool + Send + 'static,
    ) -> Result<(), CommandError> {
        self.command(NetworkCommand::Relay(via, PeerPredicate(Box::new(wanted))))
    }

    /// For a peer that stopped responding: closes the connection without waiting for it (a `Down` follows) and tries
    /// to reach the peer again at once. Without a connection it only brings the next attempt forward.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub fn reset(&self, peer: PeerId) -> Result<(), CommandError> {
        self.command(NetworkCommand::Reset(peer))
    }

    /// Expels a member: closes its connection and refuses it like an outsider until [`NetworkClient::allow`]. Not kept
    /// on disk.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub fn revoke(&self, peer: PeerId) -> Result<(), CommandError> {
        self.command(NetworkCommand::Revoke(peer))
    }

    /// Lifts a revocation.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub fn allow(&self, peer: PeerId) -> Result<(), CommandError> {
        self.command(NetworkCommand::Allow(peer))
    }

    /// The signed statements that say who belongs to a certified cluster; `None` if the cluster is not certified.
    #[must_use]
    pub fn statements(&self) -> Option<StatementSet> {
        self.membership.statements()
    }

    /// Counts the changes to the statements, whoever made them.
    #[must_use]
    pub fn statement_changes(&self) -> watch::Receiver<u64> {
        self.membership.changes()
    }

    /// Adds statements that this device has signed or that its user has supplied. They take effect at once.
    pub fn add_statements(&self, statements: Vec<SignedStatement>) {
        self.membership.merge_statements(statements);
    }

    /// Merges encoded statements that a member has sent. Returns whether the sender belongs to the cluster.
    pub fn hear_statements(&self, from: PeerId, encoded: &[u8]) -> bool {
        self.membership.merge_received(&from, encoded)
    }

    /// Encodes all statements for another device's [`NetworkClient::hear_statements`].
    #[must_use]
    pub fn tell_statements(&self) -> Vec<u8> {
        self.membership.encode_statements()
    }

    /// Agrees to certify the cluster with this root key. From then on, this device accepts statements under that key.
    pub fn promise(&self, root: VerificationKey) {
        self.membership.promise(root);
    }

    /// The root key to which this device has agreed.
    #[must_use]
    pub fn promised(&self) -> Option<VerificationKey> {
        self.membership.promised()
    }

    /// Certifies the cluster. Returns false if it is certified already.
    pub fn certify(&self, statements: StatementSet) -> bool {
        self.membership.certify(statements)
    }

    /// Opens an invitation and ends the previous one. A device that knows the words can ask this device for a ticket.
    #[must_use]
    pub fn invite(&self, words: String) -> JoinRequests {
        let requests = self.membership.invite(words);
        // The command only wakes the network task, so that it takes part in mDNS and the invited device can find it. If the
        // queue is full, the task is about to wake anyway.
        let _ = self.command(NetworkCommand::Invited);
        requests
    }

    /// The peers that are linked now.
    #[must_use]
    pub fn linked(&self) -> Vec<PeerId> {
        unpoisoned(self.shared.links.read()).keys().copied().collect()
    }

    /// The version that a member reported most recently, such as `0.8.0`. A
    /// [`NetworkEvent::Addresses`](crate::NetworkEvent::Addresses) follows when it becomes known or changes.
    #[must_use]
    pub fn version(&self, peer: &PeerId) -> Option<String> {
        unpoisoned(self.shared.versions.read()).get(peer).cloned()
    }

    /// The last slow handshake since the previous call. It is recorded before the [`NetworkEvent::Up`](crate::NetworkEvent::Up)
    /// of its link.
    #[must_use]
    pub fn take_slow_handshake(&self) -> Option<SlowHandshake> {
        unpoisoned(self.shared.slow_handshake.write()).take()
    }

    /// The remote address of a linked peer; `None` without a link, or if another member relays it.
    #[must_use]
    pub fn address(&self, peer: &PeerId) -> Option<Multiaddr> {
        let links = unpoisoned(self.shared.links.read());
        let address = &links.get(peer)?.address;
        if relay::is_relayed(address) { None } else { Some(address.clone()) }
    }

    /// Opens a separate stream to a linked peer, for data that is too large for a frame and must not delay any. The
    /// stream ends with the connection that carries the link. Waits until the peer has accepted it or the connection
    /// is gone, and while too many streams to this peer are open; at most a minute.
    ///
    /// # Errors
    /// See [`OpenStreamError`].
    pub async fn open(&self, peer: PeerId) -> Result<Stream, OpenStreamError> {
        let (answer, answered) = oneshot::channel();
        let permit = Arc::clone(&self.opening).acquire_owned().await.map_err(|_| OpenStreamError::Closed)?;
        self.commands.send(NetworkCommand::Open(peer, answer, permit)).await.map_err(|_| OpenStreamError::Closed)?;
        answered.await.unwrap_or(Err(OpenStreamError::NotConnected))
    }

    /// Keeps the link's current connection open until the result is dropped, even if the link moves to a better path.
    /// Streams that cannot be resumed need this.
    #[must_use]
    pub fn hold(&self, peer: &PeerId) -> Option<Arc<()>> {
        unpoisoned(self.shared.links.read()).get(peer).map(|link| link.queue.holds.clone())
    }

    /// Whether the path to a linked peer is known to drop large packets.
    #[must_use]
    pub fn drops_large_packets(&self, peer: &PeerId) -> bool {
        let host = self.address(peer).as_ref().and_then(addresses::ip);
        host.is_some_and(|host| self.shared.paths.narrow.segment_bytes(host).is_some())
    }

    /// Probes the paths to linked peers, and returns all hosts to which large packets are lost. Takes up to 6 s.
    pub async fn probe_paths(&self) -> BTreeSet<IpAddr> {
        let (answer, answered) = oneshot::channel();
        // If the command cannot be queued, `answer` is dropped with it, and no path is probed.
        let _ = self.command(NetworkCommand::ListenAddresses(answer));
        let sockets = answered.await.unwrap_or_default();

        // A "narrow" path drops large packets. `check` probes one path, and records its host if it is narrow.
        let narrow = &self.shared.paths.narrow;
        let remote = sockets.into_iter().filter(|socket| !socket.ip().is_loopback());
        futures::future::join_all(remote.take(PROBED_MAX).map(|socket| narrow.check(socket))).await;
        narrow.hosts()
    }

    /// The known addresses of the members, whether they are linked or not.
    pub async fn member_addresses(&self) -> Vec<(PeerId, Vec<Multiaddr>)> {
        let (answer, answered) = oneshot::channel();
        // If the command cannot be queued, `answer` is dropped with it, and the list is empty.
        let _ = self.command(NetworkCommand::MemberAddresses(answer));
        answered.await.unwrap_or_default()
    }

    /// The streams that peers open. Only the first caller gets them; while nobody has taken them, they are refused.
    #[must_use]
    pub fn take_incoming(&self) -> Option<exchange::IncomingStreams> {
        self.incoming.take()
    }

    /// The current counters.
    #[must_use]
    pub fn stats(&self) -> NetworkStats {
        let links = unpoisoned(self.shared.links.read());
        let peers = links.iter().map(|(peer, link)| (*peer, link.queue.stats())).collect();
        self.shared.counters.snapshot(peers)
    }

    /// Whether multicast DNS works, and which peers it currently sees.
    #[must_use]
    pub fn multicast(&self) -> MulticastStatus {
        unpoisoned(self.shared.multicast.read()).status(std::time::Instant::now())
    }

    /// Addresses of nodes that rejected this one since it was last linked to a member: they belong to another cluster, or
    /// do not count this node as a member.
    #[must_use]
    pub fn rejected_by(&self) -> BTreeSet<Multiaddr> {
        unpoisoned(self.shared.rejected_by.read()).clone()
    }

    /// The peers that are known not to be in one cluster with this node: a connection was made, and the proof of membership
    /// failed.
    #[must_use]
    pub fn outsiders(&self) -> BTreeSet<PeerId> {
        unpoisoned(self.shared.outsiders.read()).clone()
    }

    /// Sends what is queued (for up to half a second), closes the connections and ends the network.
    pub async fn shutdown(self) {
        let (done, finished) = oneshot::channel();
        if self.commands.send(NetworkCommand::Shutdown(done)).await.is_ok() {
            // An error means that the task has already ended, which is what the caller wants.
            let _ = finished.await;
        }
    }

    fn command(&self, command: NetworkCommand) -> Result<(), CommandError> {
        self.commands.try_send(command).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => CommandError::Full,
            mpsc::error::TrySendError::Closed(_) => CommandError::Closed,
        })
    }
}
