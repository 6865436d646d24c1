//! Multicast DNS across routers that forward it between VLANs, and on hosts with many containers.

use crate::testbed::home::{Home, HomeDevice, Namespace, Segment, meet};
use crate::testbed::lan::PATIENCE;
use rc_rig::wait::until;

const LISTEN: [&str; 2] = ["--listen", "0.0.0.0:4001"];
const CONTAINERS: usize = 25;
/// A lone node sends about 30 packets in its first 20 s. libp2p's behaviour sends 700 at once beside 25 containers.
const PACKETS_MAX: u64 = 150;

/// Sends each packet on to the other side, as `mdns-repeater` does.
const REPEATER: &str = r#"
from select import select
from socket import *
sides = []
for interface, own in (b"eth0", "10.78.1.254"), (b"eth1", "10.78.2.254"):
    side = socket(AF_INET, SOCK_DGRAM)
    side.setsockopt(SOL_SOCKET, SO_BINDTODEVICE, interface)
    side.bind(("", 5353))
    side.setsockopt(IPPROTO_IP, IP_ADD_MEMBERSHIP, inet_aton("224.0.0.251") + inet_aton(own))
    side.setsockopt(IPPROTO_IP, IP_MULTICAST_LOOP, 0)
    sides.append(side)
while True:
    for side in select(sides, [], [])[0]:
        sides[1 - sides.index(side)].sendto(side.recv(9000), ("224.0.0.251", 5353))
"#;

/// The packets that have matched the namespace's only rule with a `counter`.
fn counted(namespace: &Namespace) -> u64 {
    namespace.run("nft list table inet home | grep -oP 'counter packets \\K[0-9]+'").parse().expect("a number")
}

/// Gives a host what Docker would: a port for each container, on one bridge or on a bridge of its own.
fn add_containers(host: &Namespace, bridges: usize) -> Namespace {
    let inside = Namespace::router();
    let mut lines = Vec::new();
    for bridge in 0..bridges {
        lines.push(format!("link add br-{bridge} up type bridge"));
        lines.push(format!("address add 172.18.{bridge}.1/24 dev br-{bridge}"));
    }
    for port in 0..CONTAINERS {
        let (bridge, name) = (port % bridges, &inside.name);
        lines.push(format!("link add veth{port} up master br-{bridge} type veth peer name eth{port} netns {name}"));
    }
    host.run(&format!("echo '{}' | ip -batch -", lines.join("\n")));
    inside.run(&format!("for port in $(seq 0 {}); do echo link set eth$port up; done | ip -batch -", CONTAINERS - 1));
    inside
}

fn join_by_words(inviter: &HomeDevice, newcomer: &HomeDevice) {
    newcomer.node.join(inviter.node.say(&["invite", "--words"]).out.trim());
}

/// `nas` and `phone` are in two VLANs. `start` makes the router forward multicast DNS between them.
fn words_and_members_cross(start: fn(&HomeDevice)) {
    let home = Home::new();
    let [cable, wifi] = [(); 2].map(|()| Segment::open());
    let [router, mut nas, mut phone] = ["router", "nas", "phone"].map(|name| home.device(name));
    router.net.run("echo 1 > /proc/sys/net/ipv4/ip_forward");
    router.net.plug(&cable, "eth0", &["10.78.1.254/24"]);
    router.net.plug(&wifi, "eth1", &["10.78.2.254/24"]);
    start(&router);

    // The bridges come first, and take the 20 multicast memberships that Linux allows a socket.
    let _containers = add_containers(&phone.net, CONTAINERS);
    nas.net.plug(&cable, "eth0", &["10.78.1.1/24"]);
    nas.net.gateway("10.78.1.254");
    phone.net.plug(&wifi, "eth0", &["10.78.2.1/24"]);
    phone.net.gateway("10.78.2.254");

    router.net.filter("input", "tcp dport 4001 counter");
    nas.start(&LISTEN);
    join_by_words(&nas, &phone);
    assert_eq!(counted(&router.net), 0, "the router was dialled");

    // The address in the ticket is no longer right, and `nas` knows none of `phone`.
    nas.net.run("ip -4 address flush dev eth0; ip address add 10.78.1.77/24 dev eth0");
    nas.net.gateway("10.78.1.254");
    phone.start(&LISTEN);
    meet(&[&nas, &phone]);
    for (device, other) in [(&nas, "10.78.2.1:4001"), (&phone, "10.78.1.77:4001")] {
        until("it hears the address of the other device", PATIENCE, || {
            let heard = device.node.get("/v1/checkup")?["heard"][0]["addresses"].to_string();
            if heard.contains(other) && !heard.contains(".254:") { Ok(()) } else { Err(heard) }
        });
    }
}

#[test]
#[ignore = "needs root, the tools of a LAN and Avahi"]
fn words_and_members_cross_the_reflector_of_avahi() {
    words_and_members_cross(|router| router.start_avahi("[reflector]\nenable-reflector=yes"));
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn words_and_members_cross_a_repeater() {
    words_and_members_cross(|router| {
        router.host.write("repeater.py", REPEATER);
        router.host.run_as_root("python3 /home/user/repeater.py >/dev/null 2>&1 &");
    });
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_node_beside_25_containers_sends_few_packets() {
    let home = Home::new();
    for bridges in [1, CONTAINERS] {
        let lan = Segment::open();
        let [mut nas] = home.flat(&lan, [&format!("nas{bridges}")]);
        let _containers = add_containers(&nas.net, bridges);
        nas.net.filter("output", "udp dport 5353 counter");

        nas.start(&[]);
        let (packets, _) = until("it has sent some rounds of queries", PATIENCE, || match counted(&nas.net) {
            packets @ 16.. => Ok(packets),
            packets => Err(packets.to_string()),
        });
        assert!(packets <= PACKETS_MAX, "{packets} packets with {bridges} bridges");
    }
}

/// DNS-SD does not run on the bridges of containers, so the two nodes have only libp2p's messages.
/// The node in the container uses libp2p's behaviour.
#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_node_beside_25_containers_and_libp2p_understand_each_other() {
    let (home, lan) = (Home::new(), Segment::open());
    let ([mut nas], mut guest) = (home.flat(&lan, ["nas"]), home.device("guest"));
    let _containers = add_containers(&nas.net, 1);
    nas.net.run(&format!("ip link add vethguest up master br-0 type veth peer name eth0 netns {}", guest.net.name));
    guest.net.run("ip address add 172.18.0.2/24 dev eth0; ip link set eth0 up");

    nas.start(&LISTEN);
    guest.start(&LISTEN);
    for (device, other) in [(&nas, "172.18.0.2:4001"), (&guest, "172.18.0.1:4001")] {
        until("it hears the other node", PATIENCE, || match device.node.get("/v1/nearby")?["nodes"].to_string() {
            nodes if nodes.contains(other) => Ok(()),
            nodes => Err(nodes),
        });
    }

    nas.node.kill();
    join_by_words(&guest, &nas);
}
