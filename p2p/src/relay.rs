//! Relays: two members that cannot reach each other connect through a third one that is linked to both. Wi-Fi networks
//! that isolate their clients and firewalls make this necessary.
//!
//! The member in the middle joins two streams and passes bytes on. Through them, the two ends build an ordinary
//! connection, with its own encryption and proof of membership: the rest of this crate does not see a difference, and
//! the member in the middle cannot read anything.
//!
//! [`wire`] is the format of requests, [`server`] the member in the middle, and [`transport`] the part of the
//! transport that dials and accepts such connections. A version without relays refuses the streams, and everything
//! stays as it was.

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
/// Questions waiting for the network task.
const ASKS_MAX: usize = 64;

/// How often a member is asked for the others that it reaches, and the pause between.
const TRIES: u32 = 3;
const PAUSE: Duration = Duration::from_secs(1);

/// A question to the network task.
#[derive(Debug)]
pub(crate) enum RelayQuery {
    /// Open a relay stream to a member with a direct connection.
    Open(PeerId, StreamReplySender),
    /// The members with a direct connection.
    Neighbours(oneshot::Sender<Vec<PeerId>>),
    /// This member can be reached through that one.
    Reachable { peer: PeerId, via: PeerId },
    /// The members with a direct connection, and their addresses.
    List(oneshot::Sender<Vec<PeerInfo>>),
    /// A member has sent its list, or has not.
    Listed { by: PeerId, list: Option<Vec<PeerInfo>> },
    /// There is this member.
    Member(PeerId),
}

/// Puts questions to the network task; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct RelayQuerySender(mpsc::Sender<RelayQuery>);

/// The channel from the relay's tasks to the network task.
pub(crate) fn channel() -> (RelayQuerySender, mpsc::Receiver<RelayQuery>) {
    let (asks, receiver) = mpsc::channel(ASKS_MAX);
    (RelayQuerySender(asks), receiver)
}

impl RelayQuerySender {
    async fn ask<T>(&self, ask: impl FnOnce(oneshot::Sender<T>) -> RelayQuery) -> io::Result<T> {
        let gone = || io::Error::from(io::ErrorKind::NotConnected);
        let (answer, answered) = oneshot::channel();
        self.0.send(ask(answer)).await.map_err(|_| gone())?;
        answered.await.map_err(|_| gone())
    }

    /// Opens a stream to a member with a direct connection and sends a request.
    async fn open(&self, peer: PeerId, request: wire::RelayRequest) -> io::Result<Stream> {
        let opened: Result<_, OpenStreamError> = self.ask(|answer| RelayQuery::Open(peer, answer)).await?;
        let mut stream = opened.map_err(io::Error::other)?;
        request.write(&mut stream).await?;
        Ok(stream)
    }
}

/// The members that a caller wants to reach.
pub(crate) struct PeerPredicate(pub(crate) Box<dyn Fn(&PeerId) -> bool + Send>);

impl std::fmt::Debug for PeerPredicate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PeerPredicate")
    }
}

/// Asks a member which others it is linked to.
async fn neighbours(asker: &RelayQuerySender, of: PeerId) -> io::Result<Vec<PeerId>> {
    wire::in_time(async {
        let mut stream = asker.open(of, wire::RelayRequest::Neighbours).await?;
        wire::read_peers(&mut stream).await
    })
    .await
}

/// Asks a member for the others and their addresses, and tells the network task.
pub(crate) async fn list_members(asker: RelayQuerySender, by: PeerId) {
    let asked = wire::in_time(async { wire::read_list(&mut asker.open(by, wire::RelayRequest::List).await?).await });
    let list = asked.await.inspect_err(|error| tracing::debug!(%by, %error, "this member sends no list")).ok();
    // An error means that the network has ended.
    drop(asker.0.send(RelayQuery::Listed { by, list }).await);
}

/// Tells the network task of all members that another one is linked to.
pub(crate) async fn compare(asker: RelayQuerySender, with: PeerId) {
    match neighbours(&asker, with).await {
        Ok(peers) => {
            for peer in peers {
                // An error means that the network has ended.
                drop(asker.0.send(RelayQuery::Member(peer)).await);
            }
        }
        Err(error) => tracing::debug!(%with, %error, "this member does not name others"),
    }
}

/// Asks a member which others it is linked to, and notes those that are wanted.
pub(crate) async fn look_behind(asker: RelayQuerySender, via: PeerId, wanted: PeerPredicate) {
    let ask = || neighbours(&asker, via);
    let mut asked = ask().await;
    for _ in 1..TRIES {
        if asked.is_err() {
            // The connection to the relay may have been replaced at this moment.
            tokio::time::sleep(PAUSE).await;
            asked = ask().await;
        }
    }

    match asked {
        Ok(peers) => {
            let found: Vec<_> = peers.into_iter().filter(|peer| (wanted.0)(peer)).collect();
            for peer in found {
                // An error means that the network has ended.
                drop(asker.0.send(RelayQuery::Reachable { peer, via }).await);
            }
        }
        Err(error) => tracing::debug!(%via, %error, "this member does not relay"),
    }
}

/// The address of every member that is reached through `via`.
pub(crate) fn address(via: PeerId) -> Multiaddr {
    Multiaddr::empty().with(Protocol::P2p(via)).with(Protocol::P2pCircuit)
}

/// Whether a connection with this remote address goes through a relay.
pub(crate) fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// The relay of a connection with this remote address.
pub(crate) fn via(remote: &Multiaddr) -> Option<PeerId> {
    parse(remote).map(|(via, _)| via)
}

/// The relay and the member behind it.
fn parse(address: &Multiaddr) -> Option<(PeerId, PeerId)> {
    let mut parts = address.iter();
    match (parts.next()?, parts.next()?, parts.next()?, parts.next()) {
        (Protocol::P2p(via), Protocol::P2pCircuit, Protocol::P2p(peer), None) => Some((via, peer)),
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
        assert_eq!(parse(&whole), Some((via, peer)));
        assert_eq!(super::via(&whole), Some(via));
        assert!(is_relayed(&whole) && is_relayed(&address(via)));
        let direct: Multiaddr = "/ip4/192.0.2.1/tcp/1".parse().unwrap();
        assert!(!is_relayed(&direct));
        assert_eq!((parse(&direct), parse(&address(via))), (None, None));
    }
}
