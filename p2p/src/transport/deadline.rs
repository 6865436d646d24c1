//! Limits the time of a handshake.
//!
//! While many devices connect at once, a late handshake is most likely waiting for a CPU or for the Wi-Fi. Aborting it
//! would waste its work and start the same work again, until no handshake finishes at all. So it gets more time then.

use std::{
    io,
    pin::{Pin, pin},
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll},
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use libp2p::{
    Multiaddr, Transport,
    core::transport::{Boxed, DialOpts, ListenerId, TransportError, TransportEvent},
};
use tokio::time::timeout;

use crate::config::NetworkLimits;
use crate::paths::LocalPaths;

/// While many devices connect at once, a handshake may take this many times its usual limit.
pub(crate) const CROWDED_TIMEOUT_FACTOR: u32 = 10;

type Handshake<T> = BoxFuture<'static, io::Result<T>>;

pub(super) struct HandshakeDeadline<T> {
    pub(super) inner: Boxed<T>,
    pub(super) limits: NetworkLimits,
    pub(super) paths: Arc<LocalPaths>,
}

/// Runs a handshake with a timeout, which is extended while many devices connect at once.
async fn within<T>(
    limit: Duration,
    paths: Arc<LocalPaths>,
    handshake: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let mut handshake = pin!(handshake);
    for _ in 0..CROWDED_TIMEOUT_FACTOR {
        match timeout(limit, &mut handshake).await {
            Ok(outcome) => return outcome,
            // The same handshake goes on for another `limit`.
            Err(_) if paths.is_crowded.load(Ordering::Relaxed) => {}
            Err(_) => break,
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

impl<T: Send + 'static> Transport for HandshakeDeadline<T> {
    type Output = T;
    type Error = io::Error;
    type ListenerUpgrade = Handshake<T>;
    type Dial = Handshake<T>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        self.inner.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, opts: DialOpts) -> Result<Handshake<T>, TransportError<io::Error>> {
        Ok(within(self.limits.dial_timeout, Arc::clone(&self.paths), self.inner.dial(address, opts)?).boxed())
    }

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TransportEvent<Handshake<T>, io::Error>> {
        let Self { inner, limits, paths } = self.get_mut();
        let with_deadline = |handshake| within(limits.handshake_timeout, Arc::clone(paths), handshake).boxed();
        Pin::new(inner).poll(cx).map(|event| event.map_upgrade(with_deadline))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_late_handshake_goes_on_only_in_a_crowd_and_not_for_ever() {
        let paths = Arc::new(LocalPaths::default());
        for (is_crowded, seconds, ends) in [(false, 2, true), (false, 4, false), (true, 29, true), (true, 31, false)] {
            paths.is_crowded.store(is_crowded, Ordering::Relaxed);
            let handshake = tokio::time::sleep(Duration::from_secs(seconds)).map(Ok);
            let outcome = within(Duration::from_secs(3), Arc::clone(&paths), handshake).await;
            assert_eq!(outcome.is_ok(), ends, "{is_crowded} {seconds}");
        }
    }
}
