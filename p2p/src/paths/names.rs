//! Looks up host names with the system's resolver. A name in `.local` is also asked for by multicast DNS, which many
//! systems cannot do by themselves. Keeps no answers, so a name may move.

use crate::locks::locked;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6},
    sync::Mutex,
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
use crate::discovery::addresses::is_link_local;
use crate::interfaces::LocalAddress;

const MDNS_PORT: u16 = 5353;
/// How often a multicast question is sent, and the time for each answer. Together less than the time for a dial.
const QUESTIONS: usize = 3;
const ANSWER_TIME: Duration = Duration::from_millis(500);
/// Names whose failure is remembered, so that it is logged once.
const FAILED_MAX: usize = 64;

type LookupResult = Result<Vec<IpAddr>, String>;

#[derive(Default)]
pub(super) struct HostResolver {
    /// A slow lookup outlasts its dial, and the next dial takes the answer.
    pending: Mutex<BTreeMap<String, Shared<oneshot::Receiver<LookupResult>>>>,
    failed: Mutex<BTreeSet<String>>,
}

impl HostResolver {
    pub(super) async fn look_up(&self, name: &str, own: &[LocalAddress]) -> io::Result<Vec<IpAddr>> {
        let mut lookups = vec![self.ask_system(name).boxed()];
        let plain = name.trim_end_matches('.');
        if plain.rsplit_once('.').is_some_and(|(_, domain)| domain.eq_ignore_ascii_case("local")) {
            let is_used = |own: &&LocalAddress| {
                own.is_running && !own.ip.is_loopback() && (own.ip.is_ipv4() || is_link_local(own.ip))
            };
            let ask = |own| ask_neighbours(plain, own).map(|found| found.map_err(|error| error.to_string())).boxed();
            lookups.extend(own.iter().filter(is_used).map(ask));
        }

        let found = select_ok(lookups).await.map(|(found, _)| found);
        let mut failed = locked(&self.failed);
        match &found {
            Ok(_) => drop(failed.remove(name)),
            Err(error) if failed.len() < FAILED_MAX && failed.insert(name.to_owned()) => {
                tracing::warn!(name, error, "cannot look up the name of a device; trying again later");
            }
            Err(_) => {}
        }

        found.map_err(|error| io::Error::new(io::ErrorKind::NotFound, format!("cannot look up {name}: {error}")))
    }

    async fn ask_system(&self, name: &str) -> LookupResult {
        let start = || {
            let (answer, answered) = oneshot::channel();
            let name = name.to_owned();
            let look_up = move || {
                let found = look_up_host(&name, 0).map(|found| found.iter().map(SocketAddr::ip).collect());
                drop(answer.send(found.map_err(|error| error.to_string())));
            };
            // Not one of tokio's threads, for which the program's end would wait. A failure drops the sender.
            drop(std::thread::Builder::new().spawn(look_up));
            answered.shared()
        };
        let lookup = locked(&self.pending).entry(name.to_owned()).or_insert_with(start).clone();
        let found = lookup.await;
        locked(&self.pending).remove(name);
        found.unwrap_or_else(|_| Err("no thread for the lookup".to_owned()))
    }
}

/// A one-shot query on one interface (RFC 6762, section 5.1). The answer comes by unicast.
async fn ask_neighbours(name: &str, own: &LocalAddress) -> io::Result<Vec<IpAddr>> {
    let name = Name::from_ascii(format!("{name}.")).map_err(io::Error::other)?;
    let mut question = Message::new(0, MessageType::Query, OpCode::Query);
    question.add_queries([RecordType::A, RecordType::AAAA].map(|kind| Query::query(name.clone(), kind)));
    let question = question.to_vec().map_err(io::Error::other)?;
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
    for _ in 0..QUESTIONS {
        socket.send_to(&question, group).await?;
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
