//! Tests what the others are told when a member goes and comes back, and how fast.

use std::{
    net::{Ipv4Addr, TcpListener},
    process::{Child, Command, Stdio},
    time::Duration,
};

use crate::support::{config, eventually, node, node_with, pair, secret, start, until};
use rc_p2p::{Multiaddr, NetworkEvent, PeerId, identity};
use rc_rig::pace::Pace;
use tokio::time::Instant;

/// From the loss of a link until a refused connection proves that the process is dead: part of the half second in which
/// its tasks are leased again. What is dialled when is tested in virtual time in `src/reachability/tests.rs`.
const REFUSED_TIME_MAX: Duration = Duration::from_millis(250);

/// A member in a separate process, so that it can be killed: this test binary running [`member_process`].
struct Victim(Child);

impl Victim {
    fn start(key: &rc_p2p::Keypair, address: &Multiaddr, peer: &Multiaddr) -> Self {
        let hex: String = identity::encode(key).unwrap().iter().map(|byte| format!("{byte:02x}")).collect();
        let child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "loss::child_process::member_process", "--ignored", "--nocapture"])
            .env("RC_P2P_TEST_KEY", hex)
            .env("RC_P2P_TEST_ADDRESS", address.to_string())
            .env("RC_P2P_TEST_PEER", peer.to_string())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        Self(child)
    }

    fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// An address where nothing listens. On Linux it is on a loopback address of this process alone, so that no other
/// process is given the port while the test needs it free.
fn free_address() -> Multiaddr {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let host = if cfg!(target_os = "linux") { Ipv4Addr::new(127, 1 + high, middle, low) } else { Ipv4Addr::LOCALHOST };
    let port = TcpListener::bind((host, 0)).unwrap().local_addr().unwrap().port();
    format!("/ip4/{host}/tcp/{port}").parse().unwrap()
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn gossip_of_a_restarted_member_arrives_while_the_connection_of_its_old_process_is_open() {
    if rc_rig::own_process::ran() {
        return;
    }
    let mut a = node(&[]).await;
    let key = identity::generate();
    let old = Victim::start(&key, &free_address(), &a.address);
    a.up_with(key.public().to_peer_id()).await;
    // It stands still without closing anything, as after a power cut.
    assert!(rc_rig::signals::send("STOP", old.0.id()));
    let mut new = node_with(&[&a], |config| config.keypair = key).await;
    new.up_with(a.id()).await;
    new.client.gossip(&b"news"[..]).unwrap();
    until(&mut a.events, |event| matches!(event, NetworkEvent::Gossip { bytes, .. } if bytes == b"news").then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_shuts_down_is_down_and_refused_too() {
    let b = node(&[]).await;
    let mut a = node(&[&b]).await;
    let id = b.id();
    a.up_with(id).await;
    b.client.shutdown().await;
    a.down(id).await;
    until(&mut a.events, |event| matches!(event, NetworkEvent::Refused { peer } if peer == id).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_result_for_saved_members_is_reported() {
    // This socket reserves a port without listening on it.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let port = closed.local_addr().unwrap().port();
    let gone: (PeerId, Multiaddr) =
        (identity::generate().public().to_peer_id(), format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap());
    // This listener never accepts: the connect succeeds, but the handshake does not.
    let mute = TcpListener::bind("127.0.0.1:0").unwrap();
    let mute: (PeerId, Multiaddr, TcpListener) = (
        identity::generate().public().to_peer_id(),
        format!("/ip4/127.0.0.1/tcp/{}", mute.local_addr().unwrap().port()).parse().unwrap(),
        mute,
    );
    let alive = node(&[]).await;
    let mut config = config(secret(1));
    // Long enough for the live member to answer.
    config.limits.dial_timeout = Duration::from_secs(5);
    config.known =
        vec![(gone.0, vec![gone.1.clone()]), (mute.0, vec![mute.1.clone()]), (alive.id(), vec![alive.address.clone()])];
    // Not the helper that waits for an address: a verdict may come first.
    let (_client, mut events) = rc_p2p::start(config).await.unwrap();
    let (mut refused, mut unreachable, mut up) = (Vec::new(), Vec::new(), Vec::new());
    until(&mut events, |event| {
        match event {
            NetworkEvent::Refused { peer } => refused.push(peer),
            NetworkEvent::Unreachable { peer } => unreachable.push(peer),
            NetworkEvent::Up { peer, .. } => up.push(peer),
            _ => {}
        }
        (refused.len() + unreachable.len() + up.len() == 3).then_some(())
    })
    .await;
    assert_eq!((refused, unreachable, up), (vec![gone.0], vec![mute.0], vec![alive.id()]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bootstrap_address_is_retried_until_a_member_answers() {
    if rc_rig::own_process::ran() {
        return;
    }
    let address = free_address();
    let mut a = node_with(&[], |config| config.peers = vec![address.clone()]).await;
    let mut late = config(secret(1));
    late.listen = vec![address];
    let late = start(late).await;
    a.up_with(late.id()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_taken_port_is_an_error_that_names_it() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address: Multiaddr = format!("/ip4/127.0.0.1/tcp/{}", taken.local_addr().unwrap().port()).parse().unwrap();
    let mut config = config(secret(1));
    config.listen = vec![address.clone()];
    let error = rc_p2p::start(config).await.err();
    assert!(matches!(&error, Some(rc_p2p::StartError::AddressInUse(taken)) if *taken == address), "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn another_cluster_at_the_former_address_of_a_member_does_not_hide_the_member() {
    let (neighbour, moved) = pair().await;
    let outsider = start(config(secret(2))).await;
    let mut seeker = node_with(&[], |config| {
        config.known = vec![(moved.id(), vec![outsider.address.clone()])];
        // The member cannot connect by itself.
        config.limits.pending_inbound_max = 0;
    })
    .await;
    eventually("the outsider is met", async || seeker.client.stats().not_members > 0).await;

    seeker.client.dial(neighbour.address.clone()).unwrap();
    seeker.up_with(moved.id()).await;
}

mod child_process {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "run by the tests above as a separate process"]
    async fn member_process() {
        let Ok(hex) = std::env::var("RC_P2P_TEST_KEY") else {
            return;
        };
        let bytes: Vec<u8> =
            (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect();
        let mut config = config(secret(1));
        config.keypair = identity::decode(&bytes).unwrap();
        config.listen = vec![std::env::var("RC_P2P_TEST_ADDRESS").unwrap().parse().unwrap()];
        config.peers = vec![std::env::var("RC_P2P_TEST_PEER").unwrap().parse().unwrap()];
        let (client, mut events) = rc_p2p::start(config).await.unwrap();
        while let Some(event) = events.next().await {
            if let NetworkEvent::Frame { from, bytes } = event {
                // Echoes the frame; a full queue or a lost link is up to the other side.
                let _ = client.send(from, bytes);
            }
        }
    }
}

mod timed {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs an idle machine"]
    async fn a_killed_member_is_down_then_refused_then_up_again() {
        if rc_rig::own_process::ran() {
            return;
        }
        let mut a = node(&[]).await;
        let key = identity::generate();
        let (id, address) = (key.public().to_peer_id(), free_address());
        let mut victim = Victim::start(&key, &address, &a.address);
        for round in 0..3 {
            // Its addresses arrive with its Identify message, shortly before or after the link is up.
            let (mut up, mut introduced) = (false, round > 0);
            until(&mut a.events, |event| {
                up |= matches!(event, NetworkEvent::Up { peer, .. } if peer == id);
                introduced |= matches!(event, NetworkEvent::Addresses { peer, .. } if peer == id);
                (up && introduced).then_some(())
            })
            .await;
            a.client.send(id, vec![round]).unwrap();
            assert_eq!(a.frame().await, (id, vec![round]));
            let mut short = Command::new(std::env::current_exe().unwrap());
            short.arg("--list");
            let pace = Pace::watch(short);
            victim.kill();
            let killed = Instant::now();
            a.down(id).await;
            let down = Instant::now();
            let verdict = until(&mut a.events, |event| match event {
                NetworkEvent::Refused { peer } if peer == id => Some(true),
                NetworkEvent::Unreachable { peer } if peer == id => Some(false),
                _ => None,
            });
            assert!(verdict.await, "a refused connection is proof of death");
            let (to_down, to_refused) = (down - killed, down.elapsed());
            let allowed = pace.allows(REFUSED_TIME_MAX);
            eprintln!("killed to down {to_down:?}, down to refused {to_refused:?}, at most {allowed:?}");
            assert!(to_refused < allowed, "{to_refused:?}, more than {allowed:?}");
            victim = Victim::start(&key, &address, &a.address);
        }
        a.up_with(id).await;
    }
}
