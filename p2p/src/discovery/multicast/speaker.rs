//! Sends and receives the messages of libp2p's multicast DNS on one interface. Does not choose the interface.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6},
    time::Duration,
};

use libp2p::{
    PeerId,
    mdns::{IPV4_MDNS_MULTICAST_ADDRESS, IPV6_MDNS_MULTICAST_ADDRESS},
};
use tokio::{
    net::UdpSocket,
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

use super::packets::{self, MdnsPacket};
use super::{MDNS_PORT, MulticastReport, bind_shared};
use crate::interfaces::LocalAddress;

/// The shortest pause between two answers (RFC 6762, section 6), and the first pause between two queries (section 5.2).
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// Limit on the random delay that lets one node query before the others. The answers then postpone their queries.
const JITTER_MS_MAX: u32 = 100;
/// The IP TTL that RFC 6762 asks for in section 11.
const HOPS: u32 = 255;
/// The size of libp2p's own buffer.
const PACKET_BYTES_MAX: usize = 4096;

/// The task of one speaker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SpeakerSetup {
    /// The interface and the address family.
    pub(super) own: LocalAddress,
    /// The addresses in its answers. Without any, it does not answer.
    pub(super) announced: Vec<SocketAddr>,
    /// The longest pause between two queries; `None` if it sends none.
    pub(super) query_interval: Option<Duration>,
    /// The time for which its answers are valid.
    pub(super) ttl: Duration,
}

/// Runs until the reports have no reader. Ends at once if the interface cannot be used.
pub(super) async fn run(me: PeerId, setup: SpeakerSetup, reports: mpsc::Sender<MulticastReport>) {
    if let Err(error) = speak(me, &setup, &reports).await {
        tracing::debug!(address = %setup.own.ip, %error, "no multicast DNS at this address");
    }
}

async fn speak(me: PeerId, setup: &SpeakerSetup, reports: &mpsc::Sender<MulticastReport>) -> io::Result<()> {
    let (socket, group) = open(&setup.own)?;
    let query = packets::query().map_err(io::Error::other)?;
    let answer = packets::answer(me, &setup.announced, setup.ttl).map_err(io::Error::other)?;

    let mut query_pause = PAUSE_MIN;
    let mut query_due = Instant::now();
    let mut answer_allowed = Instant::now();
    let mut is_asked = false;
    let mut packet = vec![0; PACKET_BYTES_MAX];
    loop {
        tokio::select! {
            // The query also comes back to this socket, so each query is followed by this node's own answer.
            () = sleep_until(query_due), if setup.query_interval.is_some() => {
                send(&socket, &query, group).await;
                query_due = Instant::now() + query_pause;
                query_pause = setup.query_interval.map_or(query_pause, |interval| interval.min(query_pause * 2));
            }
            () = sleep_until(answer_allowed), if is_asked => {
                send(&socket, &answer, group).await;
                answer_allowed = Instant::now() + PAUSE_MIN;
                is_asked = false;
            }
            received = receive(&socket, &setup.own, &mut packet) => match received {
                MdnsPacket::Query => is_asked = !setup.announced.is_empty(),
                MdnsPacket::Answer(peers) => {
                    for (announcement, ttl) in peers.into_iter().filter(|(announcement, _)| announcement.peer != me) {
                        reports.send(MulticastReport::Answer(announcement, ttl)).await.map_err(io::Error::other)?;
                        // Some node has just queried, and everybody hears the answers.
                        query_pause = setup.query_interval.unwrap_or(query_pause);
                        query_due = Instant::now() + query_pause + jitter();
                    }
                }
            },
        }
    }
}

fn jitter() -> Duration {
    Duration::from_millis((getrandom::u32().unwrap_or_default() % JITTER_MS_MAX).into())
}

/// Returns a socket that has joined the group of multicast DNS on the interface, and the group's address.
fn open(own: &LocalAddress) -> io::Result<(UdpSocket, SocketAddr)> {
    let (socket, group) = match own.ip {
        IpAddr::V4(ip) => {
            let socket = bind_shared(Ipv4Addr::UNSPECIFIED.into())?;
            // Otherwise Linux also delivers the packets of every interface on which another socket has joined.
            #[cfg(target_os = "linux")]
            socket.set_multicast_all_v4(false)?;
            socket.join_multicast_v4(&IPV4_MDNS_MULTICAST_ADDRESS, &ip)?;
            socket.set_multicast_if_v4(&ip)?;
            socket.set_multicast_ttl_v4(HOPS)?;
            (socket, SocketAddr::from((IPV4_MDNS_MULTICAST_ADDRESS, MDNS_PORT)))
        }
        IpAddr::V6(_) => {
            let socket = bind_shared(Ipv6Addr::UNSPECIFIED.into())?;
            socket.join_multicast_v6(&IPV6_MDNS_MULTICAST_ADDRESS, own.index)?;
            socket.set_multicast_if_v6(own.index)?;
            socket.set_multicast_hops_v6(HOPS)?;
            (socket, SocketAddrV6::new(IPV6_MDNS_MULTICAST_ADDRESS, MDNS_PORT, 0, own.index).into())
        }
    };

    socket.set_nonblocking(true)?;
    Ok((UdpSocket::from_std(socket.into())?, group))
}

/// A failure is like a lost packet. It is normal while an IPv6 address is tentative.
async fn send(socket: &UdpSocket, packet: &[u8], group: SocketAddr) {
    if let Err(error) = socket.send_to(packet, group).await {
        tracing::debug!(%group, %error, "cannot send by multicast DNS");
    }
}

/// Waits for the next packet of libp2p on the interface. Cancel safe.
async fn receive(socket: &UdpSocket, own: &LocalAddress, buffer: &mut [u8]) -> MdnsPacket {
    loop {
        match socket.recv_from(buffer).await {
            // An IPv6 socket gets the group's packets from all interfaces.
            Ok((_, SocketAddr::V6(from))) if ![0, own.index].contains(&from.scope_id()) => {}
            Ok((length, _)) => {
                if let Some(packet) = packets::read(&buffer[..length]) {
                    return packet;
                }
            }
            // Windows reports a packet that is too large as an error.
            Err(_) => sleep(PAUSE_MIN).await,
        }
    }
}
