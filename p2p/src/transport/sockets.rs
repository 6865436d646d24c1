//! TCP: listens, announces the addresses of the interfaces as they come and go, and dials through [`LocalPaths`].
//!
//! This replaces libp2p's transport, which announces wrong addresses (see [`interfaces`]), does not listen where
//! netlink is refused, and can dial neither a name nor through a chosen interface.

use std::{
    collections::VecDeque,
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream::BoxStream};
use libp2p::{
    Multiaddr, Transport,
    core::transport::{DialOpts, ListenerId, TransportError, TransportEvent},
};
use tokio::{
    net::TcpListener,
    time::{Sleep, sleep, timeout},
};

use super::send_queue::ShortQueueSocket;
use crate::discovery::addresses;
use crate::{
    interfaces,
    paths::{DialTarget, LocalPaths, large_packets, new_socket},
};

/// Pause after a connection could not be accepted, e.g. because too many files are open.
const ERROR_PAUSE: Duration = Duration::from_millis(100);
/// Connections that may wait to be accepted.
const BACKLOG: u32 = 1024;

type PendingSocket = BoxFuture<'static, io::Result<ShortQueueSocket>>;
type TcpEvent = TransportEvent<PendingSocket, io::Error>;

pub(super) struct TcpTransport {
    paths: Arc<LocalPaths>,
    /// The timeout for the TCP connect. Unlike the handshake's, it is not extended while many devices connect at once.
    connect_timeout: Duration,
    changes: BoxStream<'static, ()>,
    listeners: Vec<OpenListener>,
    events: VecDeque<TcpEvent>,
}

struct OpenListener {
    id: ListenerId,
    socket: TcpListener,
    address: SocketAddr,
    announced: Vec<IpAddr>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl TcpTransport {
    pub(super) fn new(paths: Arc<LocalPaths>, connect_timeout: Duration) -> Self {
        Self {
            paths,
            connect_timeout,
            changes: interfaces::changes::watch(),
            listeners: Vec::new(),
            events: VecDeque::new(),
        }
    }

    /// Reads the interfaces, and reports the addresses that have come and gone. `seen` is a local address at which a
    /// peer has just reached this device.
    fn refresh(&mut self, seen: Option<IpAddr>) {
        let all = self.paths.refresh(seen);
        for listener in &mut self.listeners {
            let listener_id = listener.id;
            let bound = listener.address;
            let mut current = if bound.ip().is_unspecified() { interfaces::announced(&all) } else { vec![bound.ip()] };
            current.retain(|ip| ip.is_ipv4() == bound.is_ipv4());

            for ip in listener.announced.iter().filter(|ip| !current.contains(ip)) {
                let listen_addr = addresses::from_socket(SocketAddr::new(*ip, bound.port()));
                self.events.push_back(TransportEvent::AddressExpired { listener_id, listen_addr });
            }
            for ip in current.iter().filter(|ip| !listener.announced.contains(ip)) {
                let listen_addr = addresses::from_socket(SocketAddr::new(*ip, bound.port()));
                self.events.push_back(TransportEvent::NewAddress { listener_id, listen_addr });
            }
            listener.announced = current;
        }
    }

    fn accepted(&mut self, listener_id: ListenerId, stream: tokio::net::TcpStream) -> io::Result<TcpEvent> {
        let to = stream.local_addr()?;
        let from = stream.peer_addr()?;
        // Where the system does not list its interfaces, the local addresses are derived from routes. That misses some,
        // e.g. the address of a phone's hotspot, so they are learned when a peer connects to them.
        if !to.ip().is_loopback() && self.paths.interfaces.borrow().iter().all(|own| own.ip != to.ip()) {
            self.refresh(Some(to.ip()));
        }

        let paths = Arc::clone(&self.paths);
        let send_back_addr = addresses::from_socket(from);
        let upgrade = async move {
            stream.set_nodelay(true)?;
            // A peer may connect only to test whether large packets get through. Such a probe is echoed and ends here.
            let stream = large_packets::answer(stream).await?;
            paths.connected(&addresses::from_socket(from), &stream)?;
            Ok(ShortQueueSocket::new(stream))
        };

        let upgrade = upgrade.boxed();
        let local_addr = addresses::from_socket(to);
        Ok(TransportEvent::Incoming { listener_id, upgrade, local_addr, send_back_addr })
    }
}

impl OpenListener {
    fn open(id: ListenerId, address: SocketAddr) -> io::Result<Self> {
        let socket = new_socket(address)?;
        socket.bind(address)?;
        let socket = socket.listen(BACKLOG)?;
        Ok(Self { id, address: socket.local_addr()?, socket, announced: Vec::new(), pause: None })
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<tokio::net::TcpStream>> {
        if let Some(pause) = &mut self.pause {
            ready!(pause.poll_unpin(cx));
        }
        let accepted = ready!(self.socket.poll_accept(cx));
        self.pause = accepted.is_err().then(|| Box::pin(sleep(ERROR_PAUSE)));
        Poll::Ready(accepted.map(|(stream, _)| stream))
    }
}

impl Transport for TcpTransport {
    type Output = ShortQueueSocket;
    type Error = io::Error;
    type ListenerUpgrade = PendingSocket;
    type Dial = PendingSocket;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        let socket = match addresses::to_socket(&address) {
            Some(socket) if DialTarget::parse(&address).is_some() => socket,
            _ => return Err(TransportError::MultiaddrNotSupported(address)),
        };
        self.listeners.push(OpenListener::open(id, socket).map_err(TransportError::Other)?);
        self.refresh(None);
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        let found = self.listeners.extract_if(.., |listener| listener.id == id).count() > 0;
        if found {
            self.events.push_back(TransportEvent::ListenerClosed { listener_id: id, reason: Ok(()) });
        }
        found
    }

    fn dial(&mut self, address: Multiaddr, _: DialOpts) -> Result<PendingSocket, TransportError<io::Error>> {
        if DialTarget::parse(&address).is_none() {
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        let paths = Arc::clone(&self.paths);
        let limit = self.connect_timeout;
        Ok(async move { timeout(limit, paths.connect(&address)).await?.map(ShortQueueSocket::new) }.boxed())
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TcpEvent> {
        while self.changes.poll_next_unpin(cx) == Poll::Ready(Some(())) {
            self.refresh(None);
        }
        if let Some(event) = self.events.pop_front() {
            return Poll::Ready(event);
        }

        for index in 0..self.listeners.len() {
            let listener_id = self.listeners[index].id;
            if let Poll::Ready(accepted) = self.listeners[index].poll(cx) {
                let event = accepted.and_then(|stream| self.accepted(listener_id, stream));
                return Poll::Ready(event.unwrap_or_else(|error| TransportEvent::ListenerError { listener_id, error }));
            }
        }
        Poll::Pending
    }
}
