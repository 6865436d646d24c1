//! Runs multicast DNS where libp2p's behaviour falls short. Does not know which peers are members.
//!
//! libp2p's behaviour finds the members in an ordinary network. It fails in two settings:
//!
//! - A router forwards multicast DNS between two VLANs. Avahi's reflector drops libp2p's answers, because they do not come
//!   from port 5353. A plain repeater passes them on, but libp2p replaces the announced address with the sender's, which is
//!   the router's. So each node also announces itself as a standard service ([`dns_sd`]).
//! - A host has many addresses. libp2p queries from each address, and answers each query from each address. With 25
//!   containers, one round has 26 queries and 676 answers. libp2p has no setting for its interfaces, so on such a host
//!   a [`speaker`] sends the same messages in its place. Nodes of all releases understand them.
//!
//! [`MulticastPlan`] decides what runs on which interface, and [`MulticastTasks`] runs it.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use libp2p::{Multiaddr, PeerId};
use socket2::{Domain, Socket, Type};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

mod dns_sd;
pub(crate) mod packets;
mod plan;
mod speaker;

pub(crate) use plan::{Libp2pFamilies, MulticastPlan};

pub(crate) const MDNS_PORT: u16 = 5353;
/// Reports that wait for their reader. Further ones wait in their tasks, and then in the sockets.
const REPORTS_MAX: usize = 64;

/// The addresses that a peer has announced.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MulticastAnnouncement {
    pub(crate) peer: PeerId,
    pub(crate) addresses: Vec<Multiaddr>,
}

/// News from one of the [`MulticastTasks`].
pub(crate) enum MulticastReport {
    /// An answer in libp2p's format, which is valid for the given time.
    Answer(MulticastAnnouncement, Duration),
    /// All current addresses of a peer's DNS-SD services. The list is empty if the services are gone.
    Services(MulticastAnnouncement),
}

/// The tasks that carry out a [`MulticastPlan`]. They end when this is dropped.
pub(crate) struct MulticastTasks {
    me: PeerId,
    speakers: Vec<(speaker::SpeakerSetup, AbortOnDropHandle<()>)>,
    services: Option<(dns_sd::ServiceSetup, AbortOnDropHandle<()>)>,
    sender: mpsc::Sender<MulticastReport>,
    pub(crate) reports: mpsc::Receiver<MulticastReport>,
}

impl MulticastTasks {
    pub(crate) fn new(me: PeerId) -> Self {
        let (sender, reports) = mpsc::channel(REPORTS_MAX);
        Self { me, speakers: Vec::new(), services: None, sender, reports }
    }

    /// Starts and stops tasks until they match the plan. Returns whether that ended the search for services, so that no
    /// report will say when the services found so far are gone.
    pub(crate) fn apply(&mut self, plan: MulticastPlan) -> bool {
        self.speakers.retain(|(setup, _)| plan.speakers.contains(setup));
        for setup in plan.speakers {
            if self.speakers.iter().all(|(running, _)| *running != setup) {
                let task = tokio::spawn(speaker::run(self.me, setup.clone(), self.sender.clone()));
                self.speakers.push((setup, AbortOnDropHandle::new(task)));
            }
        }

        let has_ended = self.services.take_if(|(setup, _)| plan.services.as_ref() != Some(setup)).is_some();
        if let (None, Some(setup)) = (&self.services, plan.services) {
            let task = tokio::spawn(dns_sd::run(self.me, setup.clone(), self.sender.clone()));
            self.services = Some((setup, AbortOnDropHandle::new(task)));
        }
        has_ended
    }
}

/// Whether another program uses UDP port 5353 and does not share it. libp2p only logs that error.
#[must_use]
pub fn is_mdns_port_taken() -> bool {
    let is_taken = |any: IpAddr| bind_shared(any).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
    is_taken(Ipv4Addr::UNSPECIFIED.into())
        || (is_taken(Ipv6Addr::UNSPECIFIED.into()) && crate::lan_addresses().is_empty())
}

/// Opens the port of multicast DNS so that other programs can open it, too.
fn bind_shared(any: IpAddr) -> io::Result<Socket> {
    let address = SocketAddr::new(any, MDNS_PORT);
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
    if any.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.set_reuse_address(true)?;
    #[cfg(unix)]
    socket.set_reuse_port(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}
