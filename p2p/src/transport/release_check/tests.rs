//! Connects a real node on loopback with a plain libp2p swarm that announces a chosen release.

use std::sync::Mutex;

use futures::{AsyncWriteExt, StreamExt};
use libp2p::{
    Multiaddr, StreamProtocol, Swarm, Transport as _,
    identity::Keypair,
    noise,
    swarm::{self, NetworkBehaviour, SwarmEvent},
    tcp,
};
use rc_rig::eventually::{PATIENCE, eventually};
use tokio::{task::JoinHandle, time::timeout};

use super::*;
use crate::link::streams::{StreamBehaviour, StreamEvent, StreamEventKind};
use crate::membership::{AdmissionUpgrade, LocalMembership, protocol_prefix};
use crate::parsers::finish_now;
use crate::transport::multiplexer::{ASKED_PROTOCOLS, MuxerUpgrade};
use crate::{EventReceiver, NetworkClient, NetworkConfig, NetworkEvent, RELEASE_MIN, identity};

const SECRET: [u8; 32] = [1; 32];
const LOOPBACK: &str = "/ip4/127.0.0.1/tcp/0";
/// Long enough for several dials at the usual pauses.
const QUIET_TIME: Duration = Duration::from_millis(1500);

#[derive(NetworkBehaviour)]
struct PlainBehaviour {
    identify: identify::Behaviour,
    exchanges: StreamBehaviour,
}

#[derive(Default)]
struct PeerCounts {
    connections: usize,
    closed: usize,
    streams: usize,
}

/// A member that answers Identify, and opens an exchange stream as soon as it is connected.
struct PlainPeer {
    address: Multiaddr,
    counts: Arc<Mutex<PeerCounts>>,
    task: JoinHandle<()>,
}

fn plain_swarm(keypair: &Keypair, version: &str, muxer: &'static str) -> Swarm<PlainBehaviour> {
    let me = keypair.public().to_peer_id();
    let membership = Arc::new(LocalMembership::new(&SECRET.into(), me, [], 0));
    let transport = tcp::tokio::Transport::default()
        .upgrade(Version::V1)
        .authenticate(AdmissionUpgrade::new(noise::Config::new(keypair).unwrap(), membership))
        .multiplex(MuxerUpgrade::offering(vec![muxer]))
        .boxed();

    let prefix = protocol_prefix(&SECRET.into());
    let identify = identify::Config::new(prefix.clone(), keypair.public());
    let behaviour = PlainBehaviour {
        identify: identify::Behaviour::new(identify.with_agent_version(format!("rcnode/{version}"))),
        exchanges: StreamBehaviour::new(StreamProtocol::try_from_owned(format!("{prefix}/exchange/1")).unwrap(), 4),
    };
    Swarm::new(transport, behaviour, me, swarm::Config::with_tokio_executor())
}

async fn run(mut swarm: Swarm<PlainBehaviour>, dial: Option<Multiaddr>) -> PlainPeer {
    swarm.listen_on(LOOPBACK.parse().unwrap()).unwrap();
    let SwarmEvent::NewListenAddr { address, .. } = swarm.select_next_some().await else { panic!("no address") };
    if let Some(address) = dial {
        swarm.dial(address).unwrap();
    }

    let counts = Arc::new(Mutex::new(PeerCounts::default()));
    let counted = Arc::clone(&counts);
    let task = tokio::spawn(async move {
        loop {
            match swarm.select_next_some().await {
                SwarmEvent::ConnectionEstablished { peer_id, connection_id, .. } => {
                    counted.lock().unwrap().connections += 1;
                    swarm.behaviour_mut().exchanges.open(peer_id, connection_id);
                }
                SwarmEvent::ConnectionClosed { .. } => counted.lock().unwrap().closed += 1,
                SwarmEvent::Behaviour(PlainBehaviourEvent::Exchanges(StreamEvent {
                    kind: StreamEventKind::Opened(mut stream),
                    ..
                })) => {
                    counted.lock().unwrap().streams += 1;
                    stream.write_all(b"early").await.unwrap();
                    stream.close().await.unwrap();
                }
                _ => {}
            }
        }
    });
    PlainPeer { address, counts, task }
}

struct TestNode {
    client: NetworkClient,
    events: EventReceiver,
    address: Multiaddr,
}

async fn node(keypair: Keypair, change: impl FnOnce(&mut NetworkConfig)) -> TestNode {
    let mut config = NetworkConfig::new(keypair, SECRET.into());
    config.listen = vec![LOOPBACK.parse().unwrap()];
    config.mdns = false;
    change(&mut config);

    let (client, mut events) = crate::start(config).await.unwrap();
    let Some(NetworkEvent::Listening(address)) = events.next().await else { panic!("no address") };
    TestNode { client, events, address }
}

impl TestNode {
    async fn expect_refusal(&mut self, keypair: &Keypair, expected: &str) {
        let event = timeout(PATIENCE, self.events.next()).await.unwrap().unwrap();
        let NetworkEvent::Outdated { peer, version, .. } = event else { panic!("{event:?}") };
        assert_eq!((peer, version.as_str()), (keypair.public().to_peer_id(), expected));
    }
}

#[tokio::test]
async fn an_outdated_peer_is_named_and_gets_in_once_it_is_upgraded() {
    for (version, muxer) in [("0.6.0", ASKED_PROTOCOLS[0]), ("0.1.0", ASKED_PROTOCOLS[1])] {
        let mut current = node(identity::generate(), |_| {}).await;
        let keypair = identity::generate();
        let old = run(plain_swarm(&keypair, version, muxer), Some(current.address.clone())).await;

        current.expect_refusal(&keypair, version).await;
        assert!(timeout(QUIET_TIME / 5, current.events.next()).await.is_err());
        assert_eq!(old.counts.lock().unwrap().streams, 0);
        assert_eq!(old.counts.lock().unwrap().closed, 0, "the peer would dial again at once");

        old.task.abort();
        let upgraded = node(keypair, |config| config.peers = vec![current.address.clone()]).await;
        eventually("the upgraded peer is linked", async || current.client.linked() == [upgraded.client.me()]).await;
    }
}

#[tokio::test]
async fn an_outdated_peer_is_not_dialled_again_and_again() {
    let keypairs = [identity::generate(), identity::generate()];
    let saved = run(plain_swarm(&keypairs[0], "0.5.0", ASKED_PROTOCOLS[0]), None).await;
    let given = run(plain_swarm(&keypairs[1], "0.5.0", ASKED_PROTOCOLS[0]), None).await;

    let known = vec![(keypairs[0].public().to_peer_id(), vec![saved.address.clone()])];
    let mut with_saved = node(identity::generate(), |config| config.known = known).await;
    let mut with_given = node(identity::generate(), |config| config.peers = vec![given.address.clone()]).await;
    with_saved.expect_refusal(&keypairs[0], "0.5.0").await;
    with_given.expect_refusal(&keypairs[1], "0.5.0").await;

    tokio::time::sleep(QUIET_TIME).await;
    for peer in [saved, given] {
        let counts = peer.counts.lock().unwrap();
        assert_eq!((counts.connections, counts.streams), (1, 0));
    }
}

#[tokio::test]
async fn a_stream_that_a_recent_peer_opens_before_its_answer_arrives_whole() {
    // The node with the higher id opens no link, which the plain peer would refuse.
    let mut keypairs = [identity::generate(), identity::generate()];
    keypairs.sort_by_key(|keypair| keypair.public().to_peer_id());
    let [lower, higher] = keypairs;
    let current = node(higher, |_| {}).await;
    let mut incoming = current.client.take_incoming().unwrap();

    let _peer = run(plain_swarm(&lower, RELEASE_MIN, ASKED_PROTOCOLS[0]), Some(current.address.clone())).await;
    let (_, mut stream) = timeout(PATIENCE, incoming.next()).await.unwrap().unwrap();

    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    assert_eq!(text, "early");
}

#[test]
fn a_message_without_a_version_is_an_error() {
    let read = |mut bytes: &[u8]| finish_now(read_version(&mut bytes)).ok();
    assert_eq!(read(b"\x11\x0a\x01k\x32\x0crcnode/0.7.0").as_deref(), Some("0.7.0"));

    for message in [&b""[..], b"\x03\x0a\x01k", b"\x05\x32\x03abc", b"\x02\x08\x01", b"\xff\xff\x7f", b"\x09\x32"] {
        assert_eq!(read(message), None, "{message:?}");
    }
}
