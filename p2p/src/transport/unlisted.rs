//! Listens on all interfaces even if the system does not list them.
//!
//! To learn the addresses of a wildcard listener, libp2p opens a netlink socket, and it does not listen at all if that
//! is refused, as it is for apps on Android and in some containers. This transport then opens the listener itself and
//! looks for addresses now and then. Elsewhere it only passes calls on.

use std::{
    collections::VecDeque,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{FutureExt, future::Ready};
use libp2p::{
    Multiaddr, Transport,
    core::transport::{DialOpts, ListenerId, TransportError, TransportEvent},
    multiaddr::Protocol,
    tcp::tokio::TcpStream,
};
use tokio::{
    net::{TcpListener, TcpSocket},
    time::{Interval, MissedTickBehavior, Sleep, interval, sleep},
};

use crate::discovery::addresses;

/// How often to look for new addresses: a phone that changes its network gets one.
const LOOK_PAUSE: Duration = Duration::from_secs(30);
/// Pause after a connection could not be accepted, e.g. because too many files are open.
const ERROR_PAUSE: Duration = Duration::from_millis(100);
/// As many connections may wait to be accepted as with libp2p's own listener.
const BACKLOG: u32 = 1024;

/// Addresses of one listener; connections to further ones are accepted, but those addresses are not announced.
const ADDRESSES_MAX: usize = 16;

/// Finds the addresses that this device has now: those of the known ones that still exist, and new ones.
type AddressProbe = fn(ipv4: bool, known: &[IpAddr]) -> Vec<IpAddr>;
type TcpEvent = TransportEvent<Ready<io::Result<TcpStream>>, io::Error>;

pub(super) struct UnlistedTransport<T> {
    inner: T,
    listeners: Vec<WildcardListener>,
    closed: VecDeque<ListenerId>,
    look: AddressProbe,
}

impl<T> UnlistedTransport<T> {
    pub(super) fn new(inner: T) -> Self {
        Self { inner, listeners: Vec::new(), closed: VecDeque::new(), look }
    }
}

impl<T> Transport for UnlistedTransport<T>
where
    T: Transport<Output = TcpStream, Error = io::Error, ListenerUpgrade = Ready<io::Result<TcpStream>>> + Unpin,
{
    type Output = TcpStream;
    type Error = io::Error;
    type ListenerUpgrade = T::ListenerUpgrade;
    type Dial = T::Dial;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        let error = match self.inner.listen_on(id, address.clone()) {
            Err(TransportError::Other(error)) => error,
            done => return done,
        };
        let Some((ip, port)) = addresses::tcp(&address).filter(|(ip, _)| ip.is_unspecified()) else {
            return Err(TransportError::Other(error));
        };
        // If the port is taken or the protocol unknown, this fails for the same reason.
        let listener =
            WildcardListener::open(id, SocketAddr::new(ip, port), self.look).map_err(TransportError::Other)?;
        tracing::info!(%address, %error, "the system does not list its network interfaces; looking for addresses");
        self.listeners.push(listener);
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        let Some(at) = self.listeners.iter().position(|listener| listener.id == id) else {
            return self.inner.remove_listener(id);
        };
        self.listeners.remove(at);
        self.closed.push_back(id);
        true
    }

    fn dial(&mut self, address: Multiaddr, opts: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        self.inner.dial(address, opts)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TcpEvent> {
        if let Some(listener_id) = self.closed.pop_front() {
            return Poll::Ready(TransportEvent::ListenerClosed { listener_id, reason: Ok(()) });
        }
        for listener in &mut self.listeners {
            if let Poll::Ready(event) = listener.poll(cx) {
                return Poll::Ready(event);
            }
        }
        Pin::new(&mut self.inner).poll(cx)
    }
}

/// A listener on all interfaces, and the addresses at which others can reach it.
struct WildcardListener {
    id: ListenerId,
    socket: TcpListener,
    port: u16,
    ipv4: bool,
    known: Vec<IpAddr>,
    look: AddressProbe,
    due: Interval,
    pause: Option<Pin<Box<Sleep>>>,
    events: VecDeque<TcpEvent>,
}

impl WildcardListener {
    fn open(id: ListenerId, address: SocketAddr, look: AddressProbe) -> io::Result<Self> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        if address.is_ipv6() {
            // Otherwise it would claim the IPv4 port, which has a listener of its own.
            rustix::net::sockopt::set_ipv6_v6only(&socket, true)?;
        }
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        let socket = socket.listen(BACKLOG)?;
        let mut due = interval(LOOK_PAUSE);
        due.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (port, ipv4) = (socket.local_addr()?.port(), address.is_ipv4());
        Ok(Self { id, socket, port, ipv4, known: Vec::new(), look, due, pause: None, events: VecDeque::new() })
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<TcpEvent> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Poll::Ready(event);
            }
            if self.due.poll_tick(cx).is_ready() {
                self.refresh();
                continue;
            }
            if let Some(pause) = &mut self.pause {
                ready!(pause.poll_unpin(cx));
                self.pause = None;
            }
            let accepted = ready!(self.socket.poll_accept(cx));
            match accepted.and_then(|(stream, from)| Ok((stream.local_addr()?, stream, from))) {
                Ok((to, stream, from)) => self.accepted(to, stream, from),
                Err(error) => {
                    self.pause = Some(Box::pin(sleep(ERROR_PAUSE)));
                    return Poll::Ready(TransportEvent::ListenerError { listener_id: self.id, error });
                }
            }
        }
    }

    fn accepted(&mut self, to: SocketAddr, stream: tokio::net::TcpStream, from: SocketAddr) {
        // Also finds addresses that no route shows, e.g. that of a phone's own hotspot.
        self.learn(to.ip());
        // If it fails, small messages take longer.
        let _ = stream.set_nodelay(true);
        self.events.push_back(TransportEvent::Incoming {
            listener_id: self.id,
            upgrade: futures::future::ok(TcpStream(stream)),
            local_addr: multiaddr(to.ip(), to.port()),
            send_back_addr: multiaddr(from.ip(), from.port()),
        });
    }

    fn refresh(&mut self) {
        let now = (self.look)(self.ipv4, &self.known);
        let (listener_id, port) = (self.id, self.port);
        let gone = self.known.extract_if(.., |ip| !now.contains(ip));
        let expired = |ip| TransportEvent::AddressExpired { listener_id, listen_addr: multiaddr(ip, port) };
        self.events.extend(gone.map(expired));
        now.into_iter().for_each(|ip| self.learn(ip));
    }

    fn learn(&mut self, ip: IpAddr) {
        // A link-local IPv6 address is of no use to others without the interface.
        let link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        if !link_local && !self.known.contains(&ip) && self.known.len() < ADDRESSES_MAX {
            self.known.push(ip);
            let listen_addr = multiaddr(ip, self.port);
            self.events.push_back(TransportEvent::NewAddress { listener_id: self.id, listen_addr });
        }
    }
}

fn multiaddr(ip: IpAddr, port: u16) -> Multiaddr {
    Multiaddr::from(ip).with(Protocol::Tcp(port))
}

fn look(ipv4: bool, known: &[IpAddr]) -> Vec<IpAddr> {
    // Reserved for documentation, so no host has them.
    let (loopback, elsewhere) = if ipv4 {
        (IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)))
    } else {
        (IpAddr::V6(Ipv6Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)))
    };
    // Only an address of this device can be bound.
    let own = |ip: &IpAddr| UdpSocket::bind((*ip, 0)).is_ok();
    let found = [Some(loopback), source(elsewhere)].into_iter().flatten();
    found.chain(known.iter().copied()).filter(own).collect()
}

/// The address from which this device would send to another. Connecting a UDP socket chooses it and sends nothing.
fn source(to: IpAddr) -> Option<IpAddr> {
    let any = if to.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((to, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::poll_fn;
    use libp2p::tcp;
    use std::sync::atomic::{AtomicBool, Ordering};

    /// TCP on a system that refuses netlink sockets.
    struct Refusing(tcp::tokio::Transport);

    impl Transport for Refusing {
        type Output = TcpStream;
        type Error = io::Error;
        type ListenerUpgrade = Ready<io::Result<TcpStream>>;
        type Dial = <tcp::tokio::Transport as Transport>::Dial;

        fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
            if addresses::ip(&address).is_some_and(|ip| ip.is_unspecified()) {
                return Err(TransportError::Other(io::ErrorKind::PermissionDenied.into()));
            }
            self.0.listen_on(id, address)
        }

        fn remove_listener(&mut self, id: ListenerId) -> bool {
            self.0.remove_listener(id)
        }

        fn dial(&mut self, address: Multiaddr, opts: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
            self.0.dial(address, opts)
        }

        fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TcpEvent> {
            Pin::new(&mut self.0).poll(cx)
        }
    }

    fn transport(look: AddressProbe) -> UnlistedTransport<Refusing> {
        let inner = Refusing(tcp::tokio::Transport::new(tcp::Config::new()));
        UnlistedTransport { look, ..UnlistedTransport::new(inner) }
    }

    async fn next(transport: &mut UnlistedTransport<Refusing>) -> TcpEvent {
        poll_fn(|cx| Pin::new(&mut *transport).poll(cx)).await
    }

    /// The port of the address that is reported next; the address itself must be this one.
    async fn new_address(transport: &mut UnlistedTransport<Refusing>, ip: &str) -> u16 {
        let address = next(transport).await.into_new_address().expect("a new address");
        let (found, port) = addresses::tcp(&address).expect("a TCP address");
        assert_eq!(found.to_string(), ip);
        port
    }

    #[tokio::test]
    async fn a_node_is_reachable_where_netlink_is_refused() {
        static MOVED: AtomicBool = AtomicBool::new(false);
        let look: AddressProbe = |_, known| {
            let first = if MOVED.load(Ordering::Relaxed) { "127.0.0.3" } else { "127.0.0.2" };
            let others = known.iter().copied().filter(|ip| ip.to_string() == "127.0.0.4");
            [first.parse().unwrap()].into_iter().chain(others).collect()
        };
        let mut transport = transport(look);
        let id = ListenerId::next();
        transport.listen_on(id, "/ip4/0.0.0.0/tcp/0".parse().unwrap()).unwrap();
        let port = new_address(&mut transport, "127.0.0.2").await;

        let client = tokio::net::TcpStream::connect(("127.0.0.4", port)).await.unwrap();
        assert_eq!(new_address(&mut transport, "127.0.0.4").await, port, "learned from the connection");
        let (upgrade, from) = next(&mut transport).await.into_incoming().unwrap();
        assert_eq!(addresses::tcp(&from).unwrap().1, client.local_addr().unwrap().port());
        assert_eq!(upgrade.await.unwrap().0.local_addr().unwrap(), client.peer_addr().unwrap());

        MOVED.store(true, Ordering::Relaxed);
        transport.listeners[0].refresh();
        let gone = next(&mut transport).await.into_address_expired().unwrap();
        assert_eq!(gone, multiaddr("127.0.0.2".parse().unwrap(), port));
        assert_eq!(new_address(&mut transport, "127.0.0.3").await, port);

        assert!(transport.remove_listener(id));
        let closed = next(&mut transport).await;
        assert!(matches!(closed, TransportEvent::ListenerClosed { listener_id, .. } if listener_id == id));
        assert!(tokio::net::TcpStream::connect(("127.0.0.2", port)).await.is_err());
    }

    #[tokio::test]
    async fn both_protocols_share_a_port_and_a_taken_one_is_reported() {
        let mut transport =
            transport(|ipv4, _| vec![if ipv4 { [127, 0, 0, 1].into() } else { Ipv6Addr::LOCALHOST.into() }]);
        transport.listen_on(ListenerId::next(), "/ip4/0.0.0.0/tcp/0".parse().unwrap()).unwrap();
        let port = new_address(&mut transport, "127.0.0.1").await;
        let again = transport.listen_on(ListenerId::next(), format!("/ip4/0.0.0.0/tcp/{port}").parse().unwrap());
        assert!(matches!(again, Err(TransportError::Other(error)) if error.kind() == io::ErrorKind::AddrInUse));
        match transport.listen_on(ListenerId::next(), format!("/ip6/::/tcp/{port}").parse().unwrap()) {
            Ok(()) => assert_eq!(new_address(&mut transport, "::1").await, port),
            // A machine without IPv6.
            Err(error) => assert!(!error.to_string().contains("in use"), "{error}"),
        }
    }

    #[test]
    fn the_address_towards_another_is_found_without_a_list() {
        assert_eq!(source(Ipv4Addr::LOCALHOST.into()), Some(Ipv4Addr::LOCALHOST.into()));
    }
}
