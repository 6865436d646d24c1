//! The lowest layer of the transport: TCP sockets, and streams through relays.
//!
//! libp2p's error wrappers in the layers above skip one level in `source()`. [`ConnectError`] adds a level, so that the
//! system's error stays reachable.

use std::{
    future::ready,
    io,
    pin::Pin,
    task::{Context, Poll},
};

use futures::{
    FutureExt, TryFutureExt,
    future::{BoxFuture, Either},
};
use libp2p::{
    Multiaddr, Stream, Transport,
    core::transport::{DialOpts, ListenerId, TransportError, TransportEvent},
};

use crate::relay::{RelayedConnection, transport::RelayTransport};

/// The system's error for a connect or accept.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct ConnectError(#[source] io::Error);

pub(super) struct BaseTransport<T> {
    inner: T,
    relays: RelayTransport,
}

/// A socket, or a stream through a relay.
type BaseSocket<T> = Either<T, Stream>;

impl<T> BaseTransport<T> {
    pub(super) fn new(inner: T, relays: RelayTransport) -> Self {
        Self { inner, relays }
    }
}

impl<T> Transport for BaseTransport<T>
where
    T: Transport<Error = io::Error> + Unpin,
    T::Output: Send + 'static,
    T::Dial: Send + 'static,
    T::ListenerUpgrade: Send + 'static,
{
    type Output = BaseSocket<T::Output>;
    type Error = ConnectError;
    type ListenerUpgrade = BoxFuture<'static, Result<Self::Output, ConnectError>>;
    type Dial = BoxFuture<'static, Result<Self::Output, ConnectError>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<ConnectError>> {
        self.inner.listen_on(id, address).map_err(|error| error.map(ConnectError))
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, opts: DialOpts) -> Result<Self::Dial, TransportError<ConnectError>> {
        if let Some(dial) = self.relays.dial(&address) {
            return Ok(dial.map_ok(Either::Right).map_err(ConnectError).boxed());
        }
        let dial = self.inner.dial(address, opts).map_err(|error| error.map(ConnectError))?;
        Ok(dial.map_ok(Either::Left).map_err(ConnectError).boxed())
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, ConnectError>> {
        if let Poll::Ready(RelayedConnection { remote, stream }) = self.relays.poll(cx) {
            return Poll::Ready(TransportEvent::Incoming {
                listener_id: self.relays.listener,
                upgrade: ready(Ok(Either::Right(stream))).boxed(),
                local_addr: Multiaddr::empty(),
                send_back_addr: remote,
            });
        }

        let wrap_socket = |upgrade: T::ListenerUpgrade| upgrade.map_ok(Either::Left).map_err(ConnectError).boxed();
        Pin::new(&mut self.inner).poll(cx).map(|event| event.map_upgrade(wrap_socket).map_err(ConnectError))
    }
}
