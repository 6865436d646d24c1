//! Serves relay streams: joins two of them as the member in the middle, and hands arriving connections to the
//! transport.

use crate::locks::locked;
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex},
};

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, future::try_join};
use libp2p::{PeerId, Stream, multiaddr::Protocol};
use tokio::sync::mpsc;

use super::{
    RelayQuery, RelayQuerySender, RelayedConnection, address,
    wire::{self, Readiness, RelayRequest},
};

/// Connections that this node relays at one time.
const CIRCUITS_MAX: usize = 512;
/// Connections that this node relays for one member. Each takes one of the limited streams of that member's connection.
const CIRCUITS_PER_PEER_MAX: usize = 24;
/// Bytes forwarded at once.
const BUFFER_BYTES: usize = 8 << 10;

/// The number of relayed connections of each member.
type CircuitCounts = Arc<Mutex<BTreeMap<PeerId, usize>>>;

/// Counts one relayed connection against the limits of both of its ends, until it is dropped.
struct CircuitPermit {
    ends: [PeerId; 2],
    all: CircuitCounts,
}

impl CircuitPermit {
    fn new(all: &CircuitCounts, ends: [PeerId; 2]) -> Option<Self> {
        let mut counts = locked(all);
        let is_full = |peer: &PeerId| counts.get(peer).is_some_and(|count| *count >= CIRCUITS_PER_PEER_MAX);
        // Each connection is counted twice, once for each of its ends.
        if counts.values().sum::<usize>() >= 2 * CIRCUITS_MAX || ends.iter().any(is_full) {
            return None;
        }

        for peer in ends {
            *counts.entry(peer).or_default() += 1;
        }
        drop(counts);
        Some(Self { ends, all: Arc::clone(all) })
    }
}

impl Drop for CircuitPermit {
    fn drop(&mut self) {
        let mut counts = locked(&self.all);
        for peer in &self.ends {
            if let Some(count) = counts.get_mut(peer) {
                *count -= 1;
                if *count == 0 {
                    counts.remove(peer);
                }
            }
        }
    }
}

/// Everything that serving a relay stream needs; cheap to clone.
#[derive(Clone)]
pub(crate) struct RelayServer {
    me: PeerId,
    queries: RelayQuerySender,
    arrivals: mpsc::Sender<RelayedConnection>,
    circuits: CircuitCounts,
}

impl RelayServer {
    pub(crate) fn new(me: PeerId, queries: RelayQuerySender, arrivals: mpsc::Sender<RelayedConnection>) -> Self {
        Self { me, queries, arrivals, circuits: CircuitCounts::default() }
    }

    pub(crate) fn queries(&self) -> RelayQuerySender {
        self.queries.clone()
    }

    /// Serves one stream to its end.
    pub(crate) async fn serve(self, peer: PeerId, stream: Stream) {
        if let Err(error) = self.answer(peer, stream).await {
            tracing::debug!(%peer, %error, "a relay stream ended");
        }
    }

    async fn answer(&self, peer: PeerId, mut stream: Stream) -> io::Result<()> {
        match wire::in_time(RelayRequest::read(&mut stream)).await? {
            RelayRequest::Neighbours => {
                let mut peers = self.queries.ask(RelayQuery::Neighbours).await?;
                peers.retain(|other| *other != peer);
                wire::in_time(wire::write_peers(&mut stream, &peers)).await
            }
            RelayRequest::List => {
                let list = self.queries.ask(RelayQuery::List).await?;
                wire::in_time(wire::write_list(&mut stream, &list)).await
            }
            RelayRequest::To(target) => {
                let joined = wire::in_time(self.join(peer, target)).await;
                let readiness = if joined.is_ok() { Readiness::Ready } else { Readiness::Refused };
                wire::in_time(wire::write_ready(&mut stream, readiness)).await?;
                // The permit counts this connection against the limits until the forwarding below has ended.
                let (_permit, far) = joined?;

                tracing::debug!(%peer, %target, "relaying a connection");
                let (near_in, near_out) = stream.split();
                let (far_in, far_out) = far.split();
                try_join(pump(near_in, far_out), pump(far_in, near_out)).await.map(drop)
            }
            RelayRequest::From(origin) => {
                let slot = self.arrivals.reserve().await.map_err(|_| io::ErrorKind::NotConnected)?;
                wire::in_time(wire::write_ready(&mut stream, Readiness::Ready)).await?;
                slot.send(RelayedConnection { remote: address(peer).with(Protocol::P2p(origin)), stream });
                Ok(())
            }
        }
    }

    /// Opens the second half of a relayed connection.
    async fn join(&self, peer: PeerId, target: PeerId) -> io::Result<(CircuitPermit, Stream)> {
        if target == self.me || target == peer {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let Some(circuit) = CircuitPermit::new(&self.circuits, [peer, target]) else {
            return Err(io::Error::other("too many relayed connections"));
        };

        let mut far = self.queries.open(target, RelayRequest::From(peer)).await?;
        wire::read_ready(&mut far).await?;
        Ok((circuit, far))
    }
}

/// Forwards bytes until the reader ends. Each chunk is flushed, because the other end may wait for it.
async fn pump(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let length = from.read(&mut buffer).await?;
        if length == 0 {
            return to.close().await;
        }
        to.write_all(&buffer[..length]).await?;
        to.flush().await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relayed_connections_are_limited_for_each_member() {
        let all = CircuitCounts::default();
        let busy = PeerId::random();
        let mut held: Vec<_> =
            (0..CIRCUITS_PER_PEER_MAX).map(|_| CircuitPermit::new(&all, [busy, PeerId::random()]).unwrap()).collect();
        assert!(CircuitPermit::new(&all, [PeerId::random(), busy]).is_none());
        let other = CircuitPermit::new(&all, [PeerId::random(), PeerId::random()]).unwrap();
        held.pop();
        assert!(CircuitPermit::new(&all, [PeerId::random(), busy]).is_some());
        drop((held, other));
        assert!(locked(&all).is_empty());
    }
}
