//! Helpers that start real nodes over loopback TCP and wait for their events. Every wait has a time limit.

use rc_p2p::{
    ClusterSecret, EventReceiver, Multiaddr, NetworkClient, NetworkConfig, NetworkEvent, NetworkLimits, PeerId,
    identity,
};
pub(crate) use rc_rig::eventually::{PATIENCE, eventually};
use tokio::time::{Instant, timeout_at};

pub(crate) struct Node {
    pub(crate) client: NetworkClient,
    pub(crate) events: EventReceiver,
    pub(crate) address: Multiaddr,
}

pub(crate) fn secret(n: u8) -> ClusterSecret {
    ClusterSecret::from([n; 32])
}

pub(crate) fn config(secret: ClusterSecret) -> NetworkConfig {
    let mut config = NetworkConfig::new(identity::generate(), secret);
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
    config.mdns = false;
    config
}

pub(crate) async fn start(config: NetworkConfig) -> Node {
    let (client, mut events) = rc_p2p::start(config).await.unwrap();
    let address = until(&mut events, |event| match event {
        NetworkEvent::Listening(address) => Some(address),
        _ => None,
    })
    .await;
    Node { client, events, address }
}

pub(crate) async fn node(peers: &[&Node]) -> Node {
    node_with(peers, |_| {}).await
}

pub(crate) async fn node_with(peers: &[&Node], change: impl FnOnce(&mut NetworkConfig)) -> Node {
    let mut config = config(secret(1));
    config.peers = peers.iter().map(|node| node.address.clone()).collect();
    change(&mut config);
    start(config).await
}

pub(crate) fn limits(change: impl FnOnce(&mut NetworkLimits)) -> NetworkLimits {
    let mut limits = NetworkLimits::default();
    change(&mut limits);
    limits
}

/// Returns the first result of `found`; drops the other events.
pub(crate) async fn until<T>(events: &mut EventReceiver, mut found: impl FnMut(NetworkEvent) -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    let mut seen = Vec::new();
    loop {
        let event = match timeout_at(deadline, events.next()).await {
            Ok(Some(event)) => event,
            Ok(None) => panic!("the network ended; before that: {seen:?}"),
            Err(_) => panic!("the expected event did not come; events seen: {seen:?}"),
        };
        let line = format!("{event:.60?}");
        if let Some(result) = found(event) {
            return result;
        }
        if seen.len() < 50 {
            seen.push(line);
        }
    }
}

impl Node {
    pub(crate) fn id(&self) -> PeerId {
        self.client.me()
    }

    pub(crate) async fn up(&mut self) -> PeerId {
        until(&mut self.events, |event| match event {
            NetworkEvent::Up { peer, .. } => Some(peer),
            _ => None,
        })
        .await
    }

    pub(crate) async fn up_with(&mut self, other: PeerId) {
        until(&mut self.events, |event| matches!(event, NetworkEvent::Up { peer, .. } if peer == other).then_some(()))
            .await;
    }

    pub(crate) async fn down(&mut self, other: PeerId) {
        until(&mut self.events, |event| matches!(event, NetworkEvent::Down { peer } if peer == other).then_some(()))
            .await;
    }

    pub(crate) async fn frame(&mut self) -> (PeerId, Vec<u8>) {
        until(&mut self.events, |event| match event {
            NetworkEvent::Frame { from, bytes } => Some((from, bytes)),
            _ => None,
        })
        .await
    }
}

/// Two linked nodes.
pub(crate) async fn pair() -> (Node, Node) {
    let mut a = node(&[]).await;
    let mut b = node(&[&a]).await;
    assert_eq!(tokio::join!(a.up(), b.up()), (b.client.me(), a.client.me()));
    (a, b)
}
