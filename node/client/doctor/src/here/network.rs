//! Observes what this system does to the node's packets: its routes, its firewall and port 5353. Draws no conclusions.

use crate::facts::{DoctorInputs, LocalNetwork, socket};
use crate::network::reaches;
use rc_p2p::{UnreachedNode, claimed_routes, is_mdns_port_taken, lan_addresses};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

/// Time for a packet that does not leave this device.
const LOOP_TIME_MAX: Duration = Duration::from_secs(1);
/// The group that every interface has joined (RFC 1112).
const ALL_HOSTS: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 1);

impl LocalNetwork {
    /// The state of a device on which no node runs.
    pub fn without_node(wants_mdns: bool) -> Self {
        let is_mdns_port_taken = wants_mdns && is_mdns_port_taken();
        Self { is_mdns_port_taken, claimed_routes: claimed_routes(&[]), has_firewall: false }
    }

    /// The state around a running node. Blocks for a second or two if a firewall drops packets.
    pub fn observe(facts: &DoctorInputs) -> Self {
        Self {
            is_mdns_port_taken: facts.checkup.multicast && is_mdns_port_taken(),
            claimed_routes: claimed_routes(&unreached_nodes(facts)),
            // Connected devices try this device's ports themselves.
            has_firewall: facts.checkup.devices.is_empty() && has_firewall(facts),
        }
    }
}

fn unreached_nodes(facts: &DoctorInputs) -> Vec<UnreachedNode> {
    let checkup = &facts.checkup;
    let heard = checkup.heard.iter().filter(|heard| !checkup.accepting.contains(&heard.device_id));
    let heard = heard.flat_map(|heard| &heard.addresses).map(|address| (address, true));
    let dialled = checkup.failed_dials.iter().map(|dial| (&dial.address, false));

    let mut all: Vec<_> = heard
        .chain(dialled)
        .filter_map(|(address, is_heard)| Some(UnreachedNode { address: address.parse().ok()?, is_heard }))
        .collect();

    // A link may outlast a change of the routes, while the answers to new connections get lost.
    for device in facts.answers().filter(|device| !device.ports.is_empty() && !reaches(device)) {
        let peer = facts.others().find(|peer| peer.id == device.device_id);
        let address = peer.and_then(|peer| socket(peer.address.as_ref()?));
        all.extend(address.map(|address| UnreachedNode { address, is_heard: false }));
    }
    all
}

/// Only root may read the firewall's rules, so this tries them.
fn has_firewall(facts: &DoctorInputs) -> bool {
    let lan = lan_addresses();
    let own = facts.sockets().find_map(|socket| match socket {
        SocketAddr::V4(socket) if lan.contains(socket.ip()) => Some(socket),
        _ => None,
    });
    let Some(own) = own else { return false };

    // This finds a rule for the node's port. Most firewalls, however, accept whatever a device sends to itself.
    TcpStream::connect_timeout(&own.into(), LOOP_TIME_MAX).is_err()
        || (cfg!(target_os = "linux") && drops_unsolicited(*own.ip()).unwrap_or(false))
}

/// Sends a multicast packet with a TTL of 0, which does not leave the device. Linux passes its copy through the firewall as
/// if it came from the network.
fn drops_unsolicited(own: Ipv4Addr) -> io::Result<bool> {
    let receiver = UdpSocket::bind((ALL_HOSTS, 0))?;
    receiver.set_read_timeout(Some(LOOP_TIME_MAX))?;

    let sender = UdpSocket::bind((own, 0))?;
    sender.set_multicast_ttl_v4(0)?;
    sender.send_to(&[0], receiver.local_addr()?)?;
    Ok(receiver.recv(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock))
}
