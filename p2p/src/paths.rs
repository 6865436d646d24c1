//! The paths from this device to others: opens TCP connections by address or name, through the right interface and with
//! packets of a size that arrives. The transport and the event loop share it.
//!
//! Does not know which peer is at an address.

use crate::locks::locked;
use std::{
    collections::VecDeque,
    io,
    net::{IpAddr, SocketAddr},
    sync::{Mutex, atomic::AtomicBool},
    time::Duration,
};

use futures::{FutureExt, future::select_ok};
use libp2p::{Multiaddr, multiaddr::Protocol};
use socket2::SockRef;
use tokio::{
    net::{TcpSocket, TcpStream},
    sync::watch,
};

use crate::discovery::addresses::is_link_local;
use crate::interfaces::{self, LocalAddress};
use crate::reachability::bootstrap::without_peer;

pub(crate) mod choice;
pub(crate) mod large_packets;
pub(crate) mod names;
pub(crate) mod resolver;
pub(crate) mod swapped;

/// Limit on the connection attempts of one dial. A name may have many addresses, and a link-local address may be on any
/// interface.
const ATTEMPTS_MAX: usize = 8;
/// The head start of each attempt over the next (RFC 8305).
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);
/// Limit on the sockets whose ends are remembered. The event loop takes each entry at the end of the handshake.
const RECENT_MAX: usize = 256;

/// A TCP address that can be dialled.
pub(crate) struct DialTarget {
    /// The name or index of the interface to use. It comes from `/ip6zone/…`, which this crate also uses for IPv4.
    zone: Option<String>,
    host: Protocol<'static>,
    port: u16,
}

impl DialTarget {
    pub(crate) fn parse(address: &Multiaddr) -> Option<Self> {
        use Protocol::{Dns, Dns4, Dns6, Ip4, Ip6, Ip6zone, Tcp};
        let parts: Vec<_> = without_peer(address).iter().map(Protocol::acquire).collect();
        let (zone, parts) = match &parts[..] {
            [Ip6zone(zone), rest @ ..] => (Some(zone.to_string()), rest),
            all => (None, all),
        };
        let [host @ (Ip4(_) | Ip6(_) | Dns(_) | Dns4(_) | Dns6(_)), Tcp(port)] = parts else { return None };
        Some(Self { zone, host: host.clone(), port: *port })
    }
}

/// The two ends of a connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SocketEnds {
    pub(crate) local: IpAddr,
    pub(crate) remote: SocketAddr,
}

/// A new socket whose handshake has not been reported yet.
struct RecentSocket {
    /// The address by which the swarm knows the socket.
    address: Multiaddr,
    ends: SocketEnds,
}

#[derive(Default)]
pub(crate) struct LocalPaths {
    /// Also notifies if only a route has changed.
    pub(crate) interfaces: watch::Sender<Vec<LocalAddress>>,
    /// The hosts to which only small packets get through.
    pub(crate) narrow: large_packets::NarrowPaths,
    /// Many devices are connecting to each other, so a slow path is probably not broken.
    pub(crate) is_crowded: AtomicBool,
    names: names::HostResolver,
    recent: Mutex<VecDeque<RecentSocket>>,
}

pub(crate) fn new_socket(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if address.is_ipv6() {
        // Otherwise a listener would claim the IPv4 port, which has a listener of its own.
        SockRef::from(&socket).set_only_v6(true)?;
    }
    // Lets a node listen on a port that closed connections still hold. On Windows it would share the port with anyone.
    socket.set_reuseaddr(cfg!(unix))?;
    Ok(socket)
}

impl LocalPaths {
    /// Reads the interfaces again. `seen` is an address at which this device was just reached.
    pub(crate) fn refresh(&self, seen: Option<IpAddr>) -> Vec<LocalAddress> {
        let known: Vec<_> = self.interfaces.borrow().iter().map(|own| own.ip).chain(seen).collect();
        let all = interfaces::list(&known);
        self.interfaces.send_replace(all.clone());
        all
    }

    /// Records the ends of a new socket under the address by which the swarm knows it.
    pub(crate) fn connected(&self, address: &Multiaddr, stream: &TcpStream) -> io::Result<()> {
        let ends = SocketEnds { local: stream.local_addr()?.ip(), remote: stream.peer_addr()? };
        let mut recent = locked(&self.recent);
        recent.truncate(RECENT_MAX - 1);
        recent.push_front(RecentSocket { address: without_peer(address), ends });
        Ok(())
    }

    /// The ends of the newest socket with this address; `None` if TCP did not connect.
    pub(crate) fn take_ends(&self, address: &Multiaddr) -> Option<SocketEnds> {
        let address = without_peer(address);
        let mut recent = locked(&self.recent);
        let index = recent.iter().position(|socket| socket.address == address)?;
        recent.remove(index).map(|socket| socket.ends)
    }

    /// Connects to a [`DialTarget`]. A name is looked up each time.
    pub(crate) async fn connect(&self, address: &Multiaddr) -> io::Result<TcpStream> {
        let unusable = || io::Error::new(io::ErrorKind::AddrNotAvailable, format!("no way to connect to {address}"));
        let DialTarget { zone, host, port } = DialTarget::parse(address).ok_or_else(unusable)?;
        let own = self.interfaces.borrow().clone();
        let ips = self.resolve(&host, &own).await?;

        let mut attempts = Vec::new();
        for ip in ips {
            let attempts_left = ATTEMPTS_MAX - attempts.len();
            // A link-local address waits one more pause, so that addresses which the swarm dials in parallel win.
            let extra_pause = if is_link_local(ip) { ATTEMPT_PAUSE } else { Duration::ZERO };

            for via in source_addresses(&own, ip, zone.as_deref()).into_iter().take(attempts_left) {
                let earlier_attempts = attempts.len() as u32;
                let pause = ATTEMPT_PAUSE * earlier_attempts + extra_pause;
                let attempt = async move {
                    if !pause.is_zero() {
                        tokio::time::sleep(pause).await;
                    }
                    open((ip, port).into(), via, self.narrow.segment_bytes(ip)).await
                };
                attempts.push(attempt.boxed());
            }
        }
        if attempts.is_empty() {
            return Err(unusable());
        }

        let stream = select_ok(attempts).await.map(|(stream, _slower_attempts)| stream)?;
        self.connected(address, &stream)?;
        Ok(stream)
    }

    /// Returns the IP addresses of a [`DialTarget`]'s host.
    async fn resolve(&self, host: &Protocol<'_>, own: &[LocalAddress]) -> io::Result<Vec<IpAddr>> {
        let mut ips = match host {
            Protocol::Ip4(ip) => vec![IpAddr::V4(*ip)],
            Protocol::Ip6(ip) => vec![IpAddr::V6(*ip)],
            Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) => self.names.look_up(name, own).await?,
            _ => Vec::new(),
        };

        ips.retain(|ip| match host {
            // Some resolvers return the unspecified address for a blocked name. Connecting to it would reach this host.
            _ if ip.is_unspecified() => false,
            Protocol::Dns4(_) => ip.is_ipv4(),
            Protocol::Dns6(_) => ip.is_ipv6(),
            _ => true,
        });
        Ok(ips)
    }
}

/// The local addresses from which to try `to`; `None` leaves the choice to the system's routes.
fn source_addresses<'a>(all: &'a [LocalAddress], to: IpAddr, zone: Option<&str>) -> Vec<Option<&'a LocalAddress>> {
    let is_in_zone =
        |own: &LocalAddress| zone.is_none_or(|zone| own.interface == zone || zone.parse() == Ok(own.index));
    let mut on_link = all.iter().filter(|own| own.is_running && own.is_on_link(to) && is_in_zone(own));
    if to.is_ipv6() && is_link_local(to) {
        // Every interface has the same link-local subnet, so the peer may be behind any of them.
        return on_link.map(Some).collect();
    }

    // The system's route is followed, unless it uses an interface outside the zone, or one whose cable was pulled: Linux
    // keeps those routes.
    let mut unusable = all.iter().filter(|own| !own.is_running || !is_in_zone(own)).peekable();
    if unusable.peek().is_none() {
        return vec![None];
    }
    let routed_source = interfaces::source(to);
    let is_route_unusable = unusable.any(|own| Some(own.ip) == routed_source);
    if !is_route_unusable {
        return vec![None];
    }

    // Takes a usable interface in the subnet of `to` instead. If there is none, the system's route is tried after all.
    vec![on_link.next()]
}

/// Opens one connection. `segment_bytes` limits the TCP segments of both directions.
async fn open(mut to: SocketAddr, via: Option<&LocalAddress>, segment_bytes: Option<u32>) -> io::Result<TcpStream> {
    let socket = new_socket(to)?;
    socket.set_nodelay(true)?;
    match (&mut to, via) {
        (SocketAddr::V6(to), Some(via)) if to.ip().is_unicast_link_local() => to.set_scope_id(via.index),
        (_, Some(via)) => {
            // Linux follows its routes whatever the source address is. Before 5.7, only root may bind to a device.
            #[cfg(target_os = "linux")]
            socket.bind_device(Some(via.interface.as_bytes()))?;
            socket.bind((via.ip, 0).into())?;
        }
        (_, None) => {}
    }

    match segment_bytes {
        #[cfg(unix)]
        Some(bytes) => SockRef::from(&socket).set_tcp_mss(bytes)?,
        #[cfg(not(unix))]
        Some(_) => return Err(io::ErrorKind::Unsupported.into()),
        None => {}
    }
    socket.connect(to).await
}
