//! Tries the addresses of the devices that this one should reach, and observes how each attempt fails.

use super::CONNECT_TIME_MAX;
use rc_node_model::routes::FailedDialView;
use rc_node_streams::network::device_id;
use rc_p2p::PeerId;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Most addresses that are tried.
const DIALS_MAX: usize = 128;
/// The flags of an entry in Linux's ARP table whose host has answered (`ATF_COM` in arp(7)).
const ARP_COMPLETE: &str = "0x2";

/// The results of the attempts.
#[derive(Default)]
pub(super) struct DialResults {
    /// The addresses that have accepted the connection.
    pub(super) open: Vec<SocketAddr>,
    pub(super) failed: Vec<FailedDialView>,
}

/// Tries the addresses at the same time. Each comes with its peer, if that is known; the first mention counts.
pub(super) async fn try_all(targets: Vec<(SocketAddr, Option<PeerId>)>) -> DialResults {
    let mut distinct = BTreeMap::new();
    for (address, peer) in targets.into_iter().take(DIALS_MAX) {
        distinct.entry(address).or_insert(peer);
    }

    let attempts = distinct.into_iter().map(|(address, peer)| async move {
        let connected = timeout(CONNECT_TIME_MAX, TcpStream::connect(address)).await;
        (address, peer, connected.unwrap_or_else(|elapsed| Err(elapsed.into())).map(drop))
    });
    let attempts = futures_util::future::join_all(attempts).await;

    // The attempts have made the system ask for each host in its subnets. Other systems than Linux have no such file.
    let arp_table = tokio::fs::read_to_string("/proc/net/arp").await.unwrap_or_default();
    let mut results = DialResults::default();
    for (address, peer, connected) in attempts {
        match connected {
            Ok(()) => results.open.push(address),
            Err(error) => results.failed.push(FailedDialView {
                device_id: peer.map(|peer| device_id(&peer).to_string()),
                address: address.to_string(),
                refused: error.kind() == io::ErrorKind::ConnectionRefused,
                host_answers: has_answered(&arp_table, address.ip()),
            }),
        }
    }
    results
}

fn has_answered(arp_table: &str, host: IpAddr) -> bool {
    arp_table.lines().any(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [ip, _, flags, ..] => ip.parse() == Ok(host) && flags == ARP_COMPLETE,
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_entry_shows_that_a_host_is_there() {
        let table = "IP address  HW type  Flags  HW address         Mask  Device\n\
                     192.0.2.1   0x1      0x0    00:00:00:00:00:00  *     eth0\n\
                     192.0.2.10  0x1      0x2    02:00:00:00:00:01  *     eth0\n";
        let answers = ["192.0.2.1", "192.0.2.10", "192.0.2.2"].map(|host| has_answered(table, host.parse().unwrap()));
        assert_eq!(answers, [false, true, false]);
    }
}
