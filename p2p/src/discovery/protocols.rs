//! The libp2p protocols by which members find each other, with their settings.

use std::{io, num::NonZeroUsize, time::Duration};

use libp2p::{
    Multiaddr, PeerId, StreamProtocol, identify,
    identity::Keypair,
    kad::{self, store::MemoryStore},
    mdns,
    swarm::behaviour::toggle::Toggle,
};

use super::multicast::Libp2pFamilies;
use crate::config::NetworkLimits;
use crate::release;

/// Changed addresses are pushed; this interval only covers a lost push. It is long, because it applies to each link.
const IDENTIFY_INTERVAL: Duration = Duration::from_hours(24);

/// Identify: members tell each other their version and the addresses they listen on, and again when those change.
pub(crate) fn identify(keypair: &Keypair, prefix: &str) -> identify::Behaviour {
    let config = identify::Config::new(format!("{prefix}/1"), keypair.public())
        .with_agent_version(release::own_agent())
        .with_interval(IDENTIFY_INTERVAL)
        .with_push_listen_addr_updates(true)
        // The reachability table keeps the addresses.
        .with_cache_size(0);
    identify::Behaviour::new(config)
}

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Fits an answer, which names up to 20 members, with many addresses each.
const PACKET_BYTES_MAX: usize = 64 << 10;
/// Members in each of the routing table's 256 buckets. The first bucket covers half of the cluster.
const BUCKET_SIZE: NonZeroUsize = NonZeroUsize::new(64).unwrap();

pub(crate) type KademliaBehaviour = kad::Behaviour<MemoryStore>;

/// Kademlia, used only as a directory of connected members: it stores no records.
pub(crate) fn kademlia(me: PeerId, protocol: StreamProtocol) -> KademliaBehaviour {
    let mut config = kad::Config::new(protocol);
    config
        .set_query_timeout(QUERY_TIMEOUT)
        .set_max_packet_size(PACKET_BYTES_MAX)
        .set_kbucket_size(BUCKET_SIZE)
        // Only connected members enter the directory, not every peer that queries it.
        .set_kbucket_inserts(kad::BucketInserts::Manual)
        // Nothing is stored: records that arrive wait for an approval that is never given.
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_periodic_bootstrap_interval(None)
        .set_replication_interval(None)
        .set_publication_interval(None)
        .set_provider_publication_interval(None);

    let mut behaviour = kad::Behaviour::with_config(me, MemoryStore::new(me), config);
    // Without a public address the node would stay in client mode, and nobody would query it.
    behaviour.set_mode(Some(kad::Mode::Server));
    behaviour
}

/// Replaces the addresses of a member in Kademlia's table. A member without addresses leaves the table.
pub(crate) fn set_addresses(kademlia: &mut KademliaBehaviour, peer: PeerId, addresses: &[Multiaddr]) {
    let listed = listed_addresses(kademlia, peer);
    // Adding comes first, because the member leaves the table with its last address.
    for address in addresses.iter().filter(|address| !listed.contains(address)) {
        kademlia.add_address(&peer, address.clone());
    }
    for address in listed.iter().filter(|address| !addresses.contains(address)) {
        kademlia.remove_address(&peer, address);
    }
}

/// The addresses of a member in Kademlia's table, without the member's id that Kademlia appends.
fn listed_addresses(kademlia: &mut KademliaBehaviour, peer: PeerId) -> Vec<Multiaddr> {
    let Some(bucket) = kademlia.kbucket(peer) else { return Vec::new() };
    let Some(entry) = bucket.iter().find(|entry| *entry.node.key.preimage() == peer) else { return Vec::new() };
    let mut addresses: Vec<_> = entry.node.value.iter().cloned().collect();
    for address in &mut addresses {
        address.pop();
    }
    addresses
}

/// Ends the lookups that Kademlia starts by itself while it knows fewer than twenty members; no setting prevents them.
/// These lookups would send hundreds of requests, and dial without a rate limit.
pub(crate) fn end_bootstrap(kademlia: &mut KademliaBehaviour) {
    for mut query in kademlia.iter_queries_mut() {
        if matches!(query.info(), kad::QueryInfo::Bootstrap { .. }) {
            query.finish();
        }
    }
}

pub(crate) type MdnsBehaviour = Toggle<mdns::tokio::Behaviour>;

/// On most networks IPv6 repeats what IPv4 finds, so it queries less often.
pub(super) const IPV6_SLOWER: u32 = 3;

/// The behaviours that started, and the error if IPv4 did not.
pub(crate) struct MdnsStarted {
    pub(crate) ipv4: MdnsBehaviour,
    pub(crate) ipv6: MdnsBehaviour,
    pub(crate) problem: Option<io::Error>,
}

/// Multicast DNS on the local network, over IPv4 and IPv6. Where the system forbids it (as Android does), the node runs
/// without it.
pub(crate) fn mdns(me: PeerId, families: Libp2pFamilies, limits: &NetworkLimits) -> MdnsStarted {
    let ipv4_config = mdns::Config { ttl: limits.mdns_ttl, query_interval: limits.mdns_interval, enable_ipv6: false };
    let (ipv4, problem) = match families.ipv4.then(|| mdns::tokio::Behaviour::new(ipv4_config, me)).transpose() {
        Ok(behaviour) => (behaviour, None),
        Err(error) => (None, Some(error)),
    };

    let ipv6_config = mdns::Config {
        ttl: limits.mdns_ttl * IPV6_SLOWER,
        query_interval: limits.mdns_interval * IPV6_SLOWER,
        enable_ipv6: true,
    };
    let ipv6 = families.ipv6.then(|| mdns::tokio::Behaviour::new(ipv6_config, me)).transpose();
    let ipv6 = ipv6.inspect_err(|error| tracing::debug!(%error, "no multicast DNS over IPv6")).unwrap_or_default();

    MdnsStarted { ipv4: ipv4.into(), ipv6: ipv6.into(), problem }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kademlia_lists_exactly_the_addresses_that_it_was_last_given() {
        let mut kademlia = kademlia(PeerId::random(), StreamProtocol::new("/kad"));
        let peer = PeerId::random();
        let at = |port: &u16| format!("/ip4/192.0.2.1/tcp/{port}").parse().unwrap();
        kademlia.add_address(&peer, crate::relay::address(PeerId::random()));

        for ports in [&[1, 2][..], &[2, 3], &[4], &[]] {
            let addresses: Vec<Multiaddr> = ports.iter().map(at).collect();
            set_addresses(&mut kademlia, peer, &addresses);
            assert_eq!(listed_addresses(&mut kademlia, peer), addresses);
        }
    }
}
