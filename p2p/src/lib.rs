//! Connects the devices of one rc-node cluster over libp2p, and carries encrypted messages between them. Devices that
//! share a [`ClusterSecret`] find each other with mDNS and Kademlia.
//!
//! This function joins a cluster, greets each member that connects, and prints what it receives:
//!
//! ```no_run
//! use rc_p2p::{ClusterSecret, Keypair, NetworkConfig, NetworkEvent};
//!
//! async fn greet_members(secret: ClusterSecret) -> Result<(), Box<dyn std::error::Error>> {
//!     let config = NetworkConfig::new(Keypair::generate_ed25519(), secret);
//!     let (client, mut events) = rc_p2p::start(config).await?;
//!
//!     while let Some(event) = events.next().await {
//!         match event {
//!             NetworkEvent::Up { peer, .. } => client.send(peer, "hello")?,
//!             NetworkEvent::Frame { from, bytes } => println!("{from}: {}", String::from_utf8_lossy(&bytes)),
//!             _ => {}
//!         }
//!     }
//!     Ok(())
//! }
//! ```
//!
//! [`start`] spawns one tokio task that owns the libp2p swarm. The [`NetworkClient`] sends frames to one member, or
//! broadcasts with gossipsub, and the [`EventReceiver`] yields frames and events. A peer must prove its membership on
//! every connection before any protocol runs, and it must run [`RELEASE_MIN`] or a later release.
//!
//! The crate does not know tasks, device records or leases, and it writes nothing to disk: the caller saves
//! [`NetworkEvent::Addresses`] and passes them to the next run in [`NetworkConfig::known`].

#![forbid(unsafe_code)]

mod behaviour;
mod client;
mod command;
mod config;
mod discovery;
mod error;
mod event;
mod event_loop;
mod exchange;
mod gossip;
pub mod identity;
mod inbox;
mod interfaces;
mod join;
mod link;
mod listeners;
#[doc(hidden)]
pub mod locks;
mod membership;
#[doc(hidden)]
pub mod parsers;
mod paths;
mod reachability;
mod relay;
mod release;
mod stats;
mod swarm;
mod ticket;
mod transport;

pub use bytes::Bytes;
pub use client::NetworkClient;
pub use config::{NetworkConfig, NetworkLimits};
pub use discovery::{MulticastStatus, multicast::is_mdns_port_taken};
pub use error::{CommandError, GossipError, OpenStreamError, SendError, StartError};
pub use event::{NetworkEvent, RejectReason};
pub use exchange::IncomingStreams;
pub use inbox::EventReceiver;
pub use interfaces::routes::{ClaimedRoute, RouteClaim, UnreachedNode, claimed_routes};
pub use interfaces::{lan_addresses, ticket_addresses};
pub use join::{AskedDevices, InviterSearch, SearchError, search, search_and_list};
pub use libp2p::{Multiaddr, PeerId, Stream, identity::Keypair, multiaddr};
pub use membership::{
    ClusterSecret, JoinCredentials, JoinRequest, JoinRequests, PhraseError, RecoveryPhrase, is_word, key_of, peer_of,
    random_words, read_words,
};
pub use paths::resolver::look_up_host;
pub use rc_membership as statements;
pub use release::{RELEASE_MIN, is_outdated};
pub use stats::{NetworkStats, PeerStats, SlowHandshake};
pub use swarm::start;
pub use ticket::{JoinTicket, TICKET_ADDRESSES_MAX, TicketError, WordsTicket};
