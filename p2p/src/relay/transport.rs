//! The transport's side of relays: dials members through others, and accepts connections that come through others.

use std::{
    io,
    task::{Context, Poll},
};

use futures::{FutureExt, future::BoxFuture};
use libp2p::{Multiaddr, Stream, core::transport::ListenerId};
use tokio::sync::mpsc;

use super::{
    RelayQuerySender, RelayedAddress, RelayedConnection, parse,
    wire::{self, RelayRequest},
};

/// Connections that have arrived and that the transport has not accepted; further ones wait.
const ARRIVALS_MAX: usize = 8;

/// Dials and accepts relayed connections.
pub(crate) struct RelayTransport {
    queries: RelayQuerySender,
    arrivals: mpsc::Receiver<RelayedConnection>,
    /// The transport's interface demands a listener for each connection that arrives.
    pub(crate) listener: ListenerId,
}

impl RelayTransport {
    /// Also returns the sender through which the relay server hands over incoming connections.
    pub(crate) fn new(queries: RelayQuerySender) -> (Self, mpsc::Sender<RelayedConnection>) {
        let (sender, arrivals) = mpsc::channel(ARRIVALS_MAX);
        (Self { queries, arrivals, listener: ListenerId::next() }, sender)
    }

    /// Connects through a relay; `None` if the address names none.
    pub(crate) fn dial(&self, address: &Multiaddr) -> Option<BoxFuture<'static, io::Result<Stream>>> {
        let RelayedAddress { via, peer } = parse(address)?;
        let queries = self.queries.clone();
        let dial = async move {
            let mut stream = queries.open(via, RelayRequest::To(peer)).await?;
            wire::read_ready(&mut stream).await?;
            Ok(stream)
        };
        Some(wire::in_time(dial).boxed())
    }

    /// The next connection that arrives, with its remote address. Pending for ever once the network ends.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<RelayedConnection> {
        match self.arrivals.poll_recv(cx) {
            Poll::Ready(Some(arrived)) => Poll::Ready(arrived),
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    }
}
