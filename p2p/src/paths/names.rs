//! Looks up host names with the system's resolver. A name in `.local` is also queried by multicast DNS, which many
//! systems cannot do by themselves. Answers are not cached, so a name may move to another address.

use crate::locks::locked;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6},
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{
    FutureExt,
    channel::oneshot,
    future::{Shared, select_ok},
};
use hickory_proto::{
    op::{Message, MessageType, OpCode, Query},
    rr::{Name, RecordType},
};
use tokio::{net::UdpSocket, time::timeout};

use super::resolver::look_up_host;
use crate::discovery::{addresses::is_link_local, multicast::MDNS_PORT};
use crate::interfaces::LocalAddress;

/// How often a multicast query is sent. All queries together take less time than the dial timeout.
const QUERIES: usize = 3;
const ANSWER_TIME: Duration = Duration::from_millis(500);
/// Names whose failure is remembered, so that it is logged once.
const FAILED_MAX: usize = 64;

/// Why a lookup failed. It can be cloned, because several dials may wait for one lookup.
#[derive(Debug, Clone, thiserror::Error)]
enum LookupError {
    #[error("{0}")]
    Io(Arc<io::Error>),
    #[error("no thread for the lookup")]
    NoThread,
}

impl From<io::Error> for LookupError {
    fn from(error: io::Error) -> Self {
        Self::Io(Arc::new(error))
    }
}

type LookupResult = Result<Vec<IpAddr>, LookupError>;
type PendingLookup = Shared<oneshot::Receiver<LookupResult>>;

#[derive(Default)]
pub(super) struct HostResolver {
    /// The running lookups by name. A slow lookup outlasts its dial, and the next dial takes the answer.
    pending: Mutex<BTreeMap<String, PendingLookup>>,
    failed: Mutex<BTreeSet<String>>,
}

impl HostResolver {
    pub(super) async fn look_up(&self, name: &str, own: &[LocalAddress]) -> io::Result<Vec<IpAddr>> {
        let mut lookups = vec![self.ask_system(name).boxed()];
        let plain = name.trim_end_matches('.');
        if plain.rsplit_once('.').is_some_and(|(_, domain)| domain.eq_ignore_ascii_case("local")) {
            for local in own.iter().filter(|local| can_send_multicast(local)) {
                lookups.push(ask_by_multicast(plain, local).map(|found| found.map_err(LookupError::from)).boxed());
            }
        }
        let found = select_ok(lookups).await.map(|(found, _)| found);

        let mut failed = locked(&self.failed);
        match &found {
            Ok(_) => drop(failed.remove(name)),
            // The guard remembers the name, and holds only for its first failure. Later failures are not logged.
            Err(error) if failed.len() < FAILED_MAX && failed.insert(name.to_owned()) => {
                tracing::warn!(
                    name,
                    error = error.to_string(),
                    "cannot look up the name of a device; trying again later"
                );
            }
            Err(_) => {}
        }

        found.map_err(|error| io::Error::new(io::ErrorKind::NotFound, format!("cannot look up {name}: {error}")))
    }

    async fn ask_system(&self, name: &str) -> LookupResult {
        let lookup = locked(&self.pending).entry(name.to_owned()).or_insert_with(|| spawn_system_lookup(name)).clone();
        let found = lookup.await;
        locked(&self.pending).remove(name);
        found.unwrap_or(Err(LookupError::NoThread))
    }
}

/// Starts a lookup on a thread of its own. Tokio's blocking pool is not used, because the program's exit would wait for
/// it.
fn spawn_system_lookup(name: &str) -> PendingLookup {
    let (sender, receiver) = oneshot::channel();
    let name = name.to_owned();
    // If the thread cannot start, the sender is dropped.
    drop(std::thread::Builder::new().spawn(move || {
        let found = look_up_host(&name, 0).map(|found| found.iter().map(SocketAddr::ip).collect());
        drop(sender.send(found.map_err(LookupError::from)));
    }));
    receiver.shared()
}

/// Whether multicast queries are sent from this address. For IPv6, only link-local addresses are used.
fn can_send_multicast(own: &LocalAddress) -> bool {
    own.is_running && !own.ip.is_loopback() && (own.ip.is_ipv4() || is_link_local(own.ip))
}

/// A one-shot query on one interface (RFC 6762, section 5.1). The answer comes by unicast.
async fn ask_by_multicast(name: &str, own: &LocalAddress) -> io::Result<Vec<IpAddr>> {
    let name = Name::from_ascii(format!("{name}.")).map_err(io::Error::other)?;
    let mut query = Message::new(0, MessageType::Query, OpCode::Query);
    query.add_queries([RecordType::A, RecordType::AAAA].map(|kind| Query::query(name.clone(), kind)));
    let query = query.to_vec().map_err(io::Error::other)?;

    let (socket, group): (_, SocketAddr) = match own.ip {
        IpAddr::V4(ip) => {
            let socket = UdpSocket::bind((ip, 0)).await?;
            socket2::SockRef::from(&socket).set_multicast_if_v4(&ip)?;
            (socket, (Ipv4Addr::new(224, 0, 0, 251), MDNS_PORT).into())
        }
        IpAddr::V6(ip) => {
            let group = SocketAddrV6::new(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0xfb), MDNS_PORT, 0, own.index);
            (UdpSocket::bind(SocketAddrV6::new(ip, 0, 0, own.index)).await?, group.into())
        }
    };

    let mut packet = vec![0; 1500];
    for _ in 0..QUERIES {
        socket.send_to(&query, group).await?;
        if let Ok(length) = timeout(ANSWER_TIME, socket.recv(&mut packet)).await {
            let found = read_answer(&packet[..length?], &name);
            if !found.is_empty() {
                return Ok(found);
            }
        }
    }

    Err(io::Error::other("no device on the local network answers to it"))
}

fn read_answer(packet: &[u8], name: &Name) -> Vec<IpAddr> {
    let records = Message::from_vec(packet).map(|message| message.answers).unwrap_or_default();
    let mut found: Vec<_> =
        records.iter().filter(|record| record.name == *name).filter_map(|record| record.data.ip_addr()).collect();
    found.sort_by_key(|ip| (is_link_local(*ip), ip.is_ipv6()));
    found
}

/// Fuzz target: reads an answer.
pub(crate) fn fuzz(packet: &[u8]) {
    read_answer(packet, &Name::root());
}
