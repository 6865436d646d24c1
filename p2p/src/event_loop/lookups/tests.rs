//! Tests Kademlia by itself: real nodes on loopback, without multicast, lists of members and relays.

use std::time::Duration;

use libp2p::{Multiaddr, PeerId, kad::KBucketKey};
use rc_rig::eventually::eventually;

use crate::{NetworkClient, NetworkConfig, NetworkEvent, identity, relay, swarm};

/// One more than a small cluster has besides the node that looks.
const OTHERS: usize = 17;

fn config() -> NetworkConfig {
    let mut config = NetworkConfig::new(identity::generate(), [1; 32].into());
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
    config.mdns = false;
    config
}

/// Starts a node whose relay tasks are cut off from its event loop. Returns it with its address.
async fn start(config: NetworkConfig) -> (NetworkClient, Multiaddr) {
    let (unheard_queries, _) = relay::channel();
    let (_, no_queries) = relay::channel();
    let (client, mut events) = swarm::start_with_relays(config, unheard_queries, no_queries).await.unwrap();

    let address = loop {
        if let NetworkEvent::Listening(address) = events.next().await.unwrap() {
            break address;
        }
    };
    tokio::spawn(async move { while events.next().await.is_some() {} });
    (client, address)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_of_a_large_cluster_is_found_by_its_id_after_it_has_moved() {
    // The seeker accepts no connections, as if behind a firewall, so it has to find the new address.
    let mut seeker = config();
    seeker.limits.pending_inbound_max = 0;
    seeker.limits.redial_max = Duration::from_millis(500);
    seeker.limits.lookup_interval = Duration::from_secs(1);

    // The member that moves is the farthest from the seeker, where the seeker's lookups of its own id do not lead.
    let key = |config: &NetworkConfig| KBucketKey::from(config.keypair.public().to_peer_id());
    let mut configs: Vec<_> = (0..OTHERS).map(|_| config()).collect();
    configs.sort_by_key(|config| key(config).distance(&key(&seeker)));

    let mut known: Vec<(PeerId, Vec<Multiaddr>)> = Vec::new();
    let mut others = Vec::new();
    for config in &mut configs {
        config.known.clone_from(&known);
        let (client, address) = start(config.clone()).await;
        known.push((client.me(), vec![address]));
        others.push(client);
    }
    seeker.known = known;
    let (seeker, _) = start(seeker).await;
    let links = || seeker.stats().peers.len();
    eventually("the seeker is linked to all", async || links() == OTHERS).await;

    // Kademlia starts lookups by itself after new links. They must be over, or they would find the member, too.
    tokio::time::sleep(Duration::from_secs(2)).await;
    others.pop().unwrap().shutdown().await;
    eventually("the seeker has lost the member", async || links() == OTHERS - 1).await;
    let _moved = start(configs.pop().unwrap()).await;
    eventually("the seeker has found the member at its new port", async || links() == OTHERS).await;
}
