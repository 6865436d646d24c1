//! The configuration of a node: identity, cluster, addresses to listen on, peers to look for, and all limits.
//!
//! Does not know where the values come from (flags, files): the caller has read them.

use std::time::Duration;

use libp2p::{Multiaddr, PeerId, identity::Keypair};
use rc_membership::{StatementSet, VerificationKey};

use crate::membership::ClusterSecret;

/// Everything [`crate::start`] needs.
#[derive(Clone)]
pub struct NetworkConfig {
    /// This device's identity; its public half is the [`PeerId`] others see.
    pub keypair: Keypair,
    /// The cluster's secret; only holders of the same secret are ever connected.
    pub secret: ClusterSecret,
    /// TCP addresses to listen on. Default: all interfaces, IPv4 and IPv6, a free port.
    pub listen: Vec<Multiaddr>,
    /// Addresses to start from (`--peer`), with or without `/p2p/<id>`. A name (`/dns/…`) is looked up for each
    /// attempt.
    pub peers: Vec<Multiaddr>,
    /// Members known from an earlier run, most useful address first. An entry for this node holds its own former
    /// addresses; the node also looks for members there.
    pub known: Vec<(PeerId, Vec<Multiaddr>)>,
    /// Expelled members: refused like outsiders. At most [`NetworkLimits::revoked_max`] are kept.
    pub revoked: Vec<PeerId>,
    /// The statements (certificates and revocations) of a certified cluster; `None` if the secret alone makes a member.
    pub statements: Option<StatementSet>,
    /// The root key with which this device has agreed to have its cluster certified. While `statements` is `None`, the
    /// device accepts statements from a peer only under this key.
    pub promised: Option<VerificationKey>,
    /// Look for members by multicast DNS on the local network.
    pub mdns: bool,
    /// Bounds and periods.
    pub limits: NetworkLimits,
}

impl NetworkConfig {
    /// Defaults for everything but identity and cluster.
    #[must_use]
    pub fn new(keypair: Keypair, secret: ClusterSecret) -> Self {
        let parse = |address: &str| address.parse::<Multiaddr>().ok();
        Self {
            keypair,
            secret,
            listen: ["/ip4/0.0.0.0/tcp/0", "/ip6/::/tcp/0"].into_iter().filter_map(parse).collect(),
            peers: Vec::new(),
            known: Vec::new(),
            revoked: Vec::new(),
            statements: None,
            promised: None,
            mdns: true,
            limits: NetworkLimits::default(),
        }
    }
}

/// The bounds of a node. Every queue, buffer and table has one.
#[derive(Debug, Clone)]
pub struct NetworkLimits {
    /// Largest frame in bytes, in both directions. Default 4 MiB. A peer that announces a larger one loses its link.
    pub frame_bytes_max: usize,
    /// Frames waiting to be written to one peer. Default 4,096; then [`crate::SendError::Full`].
    pub send_queue_frames_max: usize,
    /// Bytes waiting to be written to one peer. Default 16 MiB, never less than one frame; then
    /// [`crate::SendError::Full`].
    pub send_queue_bytes_max: usize,
    /// Events waiting for the caller. Default 1,024; then reading from peers pauses.
    pub inbox_events_max: usize,
    /// Bytes of frames waiting for the caller. Default 32 MiB, never less than one frame; then reading from peers
    /// pauses.
    pub inbox_bytes_max: usize,
    /// Largest gossip message in bytes. Default 64 KiB.
    pub gossip_bytes_max: usize,
    /// Members this node connects to on its own. Default 1,024: a smaller cluster is a full mesh. Half as many again may
    /// connect to this node.
    pub connections_max: usize,
    /// Incoming connections whose handshake is not finished. Default 32; more are closed at once.
    pub pending_inbound_max: usize,
    /// Addresses remembered per peer. Default 8.
    pub addresses_per_peer_max: usize,
    /// Peers remembered with their addresses. Default 1,024; then the least useful is forgotten.
    pub peers_max: usize,
    /// Revoked peers remembered. Default 1,024.
    pub revoked_max: usize,
    /// Time for an outgoing attempt, from the first packet to a usable connection. Default 3 s. While a large
    /// cluster forms, a host that has accepted the connection gets ten times as long.
    pub dial_timeout: Duration,
    /// If nothing arrives from a peer for this long after [`NetworkClient::ask`](crate::NetworkClient::ask), the node
    /// opens a second connection to it, because the first may be waiting to retransmit a lost packet. Default `None`:
    /// peers need not answer.
    pub silence_max: Option<Duration>,
    /// Time for the whole handshake of an incoming connection. Default 5 s; ten times as long while a large cluster
    /// forms.
    pub handshake_timeout: Duration,
    /// First pause before trying to reach a peer again; doubles up to [`NetworkLimits::redial_max`]. Default 0.2 s.
    pub redial_first: Duration,
    /// Longest pause during the first 24 failures in a row. Default 5 s; after that, six times as long. The id of
    /// a member that has been unreachable for this long is looked up with Kademlia.
    pub redial_max: Duration,
    /// Pause before a peer that failed the membership proof is tried again. Default 10 min.
    pub foreign_pause: Duration,
    /// Pause between multicast DNS queries once a peer has answered; the first ones come at 0.5 s, doubling. Default
    /// 20 s.
    pub mdns_interval: Duration,
    /// Time that others may cache our multicast DNS answer. Default 90 s.
    pub mdns_ttl: Duration,
    /// Pause between Kademlia lookups while nothing changes. Default 5 min.
    pub lookup_interval: Duration,
}

impl Default for NetworkLimits {
    fn default() -> Self {
        Self {
            frame_bytes_max: 4 << 20,
            send_queue_frames_max: 4096,
            send_queue_bytes_max: 16 << 20,
            inbox_events_max: 1024,
            inbox_bytes_max: 32 << 20,
            gossip_bytes_max: 64 << 10,
            connections_max: 1024,
            pending_inbound_max: 32,
            addresses_per_peer_max: 8,
            peers_max: 1024,
            revoked_max: 1024,
            dial_timeout: Duration::from_secs(3),
            silence_max: None,
            handshake_timeout: Duration::from_secs(5),
            redial_first: Duration::from_millis(200),
            redial_max: Duration::from_secs(5),
            foreign_pause: Duration::from_secs(600),
            mdns_interval: Duration::from_secs(20),
            mdns_ttl: Duration::from_secs(90),
            lookup_interval: Duration::from_secs(300),
        }
    }
}
