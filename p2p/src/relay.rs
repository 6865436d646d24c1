//! Relays: two members that cannot reach each other connect through a third one that is linked to both. Wi-Fi networks
//! that isolate their clients and firewalls make this necessary.
//!
//! The member in the middle joins two streams and passes bytes on. Through them, the two ends build an ordinary
//! connection, with its own encryption and proof of membership: the rest of this crate does not see a difference, and
//! the member in the middle cannot read anything.
//!
//! [`wire`] is the format of requests, [`server`] the member in the middle, and [`transport`] the part of the
//! transport that dials and accepts such connections.

use std::{io, time::Duration};

use libp2p::{Multiaddr, PeerId, Stream, kad::PeerInfo, multiaddr::Protocol};
use tokio::sync::{mpsc, oneshot};

use crate::error::OpenStreamError;
use crate::exchange::StreamReplySender;

pub(crate) mod server;
pub(crate) mod transport;
pub(crate) mod wire;

/// Streams of one connection that may be waiting for the network task.
pub(crate) const WAITING_MAX: usize = 16;
/// Queries waiting for the network task.
const QUERIES_MAX: usize = 64;

/// How often a relay is asked for its neighbours (the members with a direct link to it) before the node gives up.
const TRIES: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A request or a report from a relay task to the network task.
#[derive(Debug)]
pub(crate) enum RelayQuery {
    /// Open a relay stream to a member with a direct connection.
    Open(PeerId, StreamReplySender),
    /// List the members with a direct connection.
    Neighbours(oneshot::Sender<Vec<PeerId>>),
    /// `peer` can be reached through the relay `via`.
    Reachable { peer: PeerId, via: PeerId },
    /// List the members with a direct connection, and their addresses.
    List(oneshot::Sender<Vec<PeerInfo>>),
    /// A member's answer to a request for its list. `None` if the request failed.
    Listed(Option<Vec<PeerInfo>>),
}

/// Sends queries to the network task; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct RelayQuerySender(mpsc::Sender<RelayQuery>);

/// The channel from the relay's tasks to the network task.
pub(crate) fn channel() -> (RelayQuerySender, mpsc::Receiver<RelayQuery>) {
    let (sender, receiver) = mpsc::channel(QUERIES_MAX);
    (RelayQuerySender(sender), receiver)
}

impl RelayQuerySender {
    async fn ask<T>(&self, query: impl FnOnce(oneshot::Sender<T>) -> RelayQuery) -> io::Result<T> {
        let gone = || io::Error::from(io::ErrorKind::NotConnected);
        let (answer, answered) = oneshot::channel();
        self.0.send(query(answer)).await.map_err(|_| gone())?;
        answered.await.map_err(|_| gone())
    }

    /// Sends a report that has no answer.
    async fn report(&self, report: RelayQuery) {
        // An error means that the network has ended.
        drop(self.0.send(report).await);
    }

    /// Opens a stream to a member with a direct connection and sends a request.
    async fn open(&self, peer: PeerId, request: wire::RelayRequest) -> io::Result<Stream> {
        let opened: Result<_, OpenStreamError> = self.ask(|answer| RelayQuery::Open(peer, answer)).await?;
        let mut stream = opened.map_err(io::Error::other)?;
        request.write(&mut stream).await?;
        Ok(stream)
    }
}

/// A connection that has arrived through a relay.
pub(crate) struct RelayedConnection {
    pub(crate) remote: Multiaddr,
    pub(crate) stream: Stream,
}

/// The parts of an address that leads through a relay.
#[derive(Debug, PartialEq, Eq)]
struct RelayedAddress {
    via: PeerId,
    peer: PeerId,
}

/// The members that a caller wants to reach.
pub(crate) struct PeerPredicate(pub(crate) Box<dyn Fn(&PeerId) -> bool + Send>);

impl PeerPredicate {
    fn matches(&self, peer: &PeerId) -> bool {
        (self.0)(peer)
    }
}

impl std::fmt::Debug for PeerPredicate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PeerPredicate")
    }
}

/// Asks a member which others it is linked to.
async fn neighbours(queries: &RelayQuerySender, member: PeerId) -> io::Result<Vec<PeerId>> {
    wire::in_time(async {
        let mut stream = queries.open(member, wire::RelayRequest::Neighbours).await?;
        wire::read_peers(&mut stream).await
    })
    .await
}

/// Asks a member for the others and their addresses, and tells the network task.
pub(crate) async fn list_members(queries: RelayQuerySender, by: PeerId) {
    let answer = wire::in_time(async {
        let mut stream = queries.open(by, wire::RelayRequest::List).await?;
        wire::read_list(&mut stream).await
    });
    let list = answer.await.inspect_err(|error| tracing::debug!(%by, %error, "this member sends no list")).ok();
    queries.report(RelayQuery::Listed(list)).await;
}

/// Asks a member which others it is linked to, and reports the wanted ones as reachable through it.
pub(crate) async fn find_relayed_peers(queries: RelayQuerySender, via: PeerId, wanted: PeerPredicate) {
    let mut answer = neighbours(&queries, via).await;
    for _ in 1..TRIES {
        if answer.is_err() {
            // The connection to the relay may have been replaced at this moment.
            tokio::time::sleep(RETRY_PAUSE).await;
            answer = neighbours(&queries, via).await;
        }
    }

    match answer {
        Ok(peers) => {
            // Collected first, because `wanted` is not `Sync`, and so must not be borrowed across an `await`.
            let found: Vec<_> = peers.into_iter().filter(|peer| wanted.matches(peer)).collect();
            for peer in found {
                queries.report(RelayQuery::Reachable { peer, via }).await;
            }
        }
        Err(error) => tracing::debug!(%via, %error, "this member has not named its neighbours"),
    }
}

/// The address `/p2p/<via>/p2p-circuit`, which leads through the relay `via`. It is the same for every member behind that
/// relay; the swarm appends the member's id when it dials.
pub(crate) fn address(via: PeerId) -> Multiaddr {
    Multiaddr::empty().with(Protocol::P2p(via)).with(Protocol::P2pCircuit)
}

/// Whether a connection with this remote address goes through a relay.
pub(crate) fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// The relay of a connection with this remote address.
pub(crate) fn via(remote: &Multiaddr) -> Option<PeerId> {
    parse(remote).map(|address| address.via)
}

/// Parses `/p2p/<via>/p2p-circuit/p2p/<peer>`.
fn parse(address: &Multiaddr) -> Option<RelayedAddress> {
    let mut parts = address.iter();
    match (parts.next()?, parts.next()?, parts.next()?, parts.next()) {
        (Protocol::P2p(via), Protocol::P2pCircuit, Protocol::P2p(peer), None) => Some(RelayedAddress { via, peer }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_names_the_relay_and_the_member_behind_it() {
        let via = PeerId::random();
        let peer = PeerId::random();
        let whole = address(via).with(Protocol::P2p(peer));
        assert_eq!(parse(&whole), Some(RelayedAddress { via, peer }));
        assert_eq!(super::via(&whole), Some(via));
        assert!(is_relayed(&whole) && is_relayed(&address(via)));
        let direct: Multiaddr = "/ip4/192.0.2.1/tcp/1".parse().unwrap();
        assert!(!is_relayed(&direct));
        assert_eq!((parse(&direct), parse(&address(via))), (None, None));
    }
}
