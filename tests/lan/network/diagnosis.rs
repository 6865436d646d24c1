//! Builds broken networks, and checks that `doctor` and `join` name the cause and nothing that they cannot know.

use crate::testbed::home::{Home, HomeDevice, Namespace, Segment, meet};
use crate::testbed::lan::PATIENCE;
use rc_rig::wait::until;
use serde_json::Value;
use std::process::Command;

const LISTEN: [&str; 2] = ["--listen", "0.0.0.0:4001"];
/// The areas of `doctor` that are about the network.
const AREAS: [&str; 10] =
    ["alone", "connection", "direct", "firewall", "identity", "isolation", "listening", "nat", "rejected", "route"];
/// The firewall that ufw sets up: it lets only multicast DNS in.
const UFW: &str = "iif lo accept; ct state established accept; udp dport 5353 accept; drop";
/// The zone `public` of firewalld.
const FIREWALLD: &str = "iif lo accept; ct state established,related accept; reject with icmpx admin-prohibited";

/// `nas` (10.78.1.1) has a running node; `laptop` (.2) and `other` (.3) have none.
struct HomeNetwork {
    nas: HomeDevice,
    laptop: HomeDevice,
    other: HomeDevice,
    wifi: Segment,
    /// Parts that a case has added.
    more: Vec<Namespace>,
    _home: Home,
}

impl HomeNetwork {
    fn new() -> Self {
        let (home, wifi) = (Home::new(), Segment::open());
        let [mut nas, laptop, other] = home.flat(&wifi, ["nas", "laptop", "other"]);
        // The cases block IPv4 only.
        for device in [&nas, &laptop, &other] {
            device.net.run("echo 1 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6");
        }
        nas.start(&LISTEN);
        until("it has its address", PATIENCE, || match nas.node.get("/v1/cluster")?["listening"].to_string() {
            all if all.contains("10.78.1.1") => Ok(()),
            all => Err(all),
        });
        Self { nas, laptop, other, wifi, more: Vec::new(), _home: home }
    }

    fn join(&mut self) -> &mut Self {
        self.laptop.node.join(&self.nas.node.ticket());
        self.laptop.start(&LISTEN);
        self
    }

    fn meet(&mut self) -> &mut Self {
        meet(&[&self.nas, &self.laptop]);
        self
    }

    fn block(&mut self, rule: &str) -> &mut Self {
        self.wifi.filter(rule);
        self
    }

    fn close_firewalls(&mut self, rules: &str) -> &mut Self {
        self.nas.net.filter("input", rules);
        self.laptop.net.filter("input", rules);
        self
    }

    /// Gives `laptop` the interface `tun0`, which leads nowhere, and runs a line that changes its routes.
    fn vpn(&mut self, line: &str) -> &mut Self {
        let office = Segment::open();
        self.laptop.net.plug(&office, "tun0", &["10.8.0.2/24"]);
        self.laptop.net.run(line);
        self.more.push(office.0);
        self
    }

    /// Restarts the node of `laptop` around a change, so that it knows `nas` only from its saved addresses.
    fn restart(&mut self, change: impl FnOnce(&mut Self) -> &mut Self) -> &mut Self {
        until("it has the address of nas", PATIENCE, || {
            self.laptop.node.get("/v1/checkup")?["devices"][0]["version"].as_str().map(drop).ok_or_else(String::new)
        });
        assert_eq!(self.laptop.node.say(&["stop"]).code, 0);
        self.laptop.node.kill();
        change(self).laptop.start(&LISTEN);
        self
    }

    /// `other` is in a cluster of its own.
    fn neighbour(&mut self) -> &mut Self {
        self.other.start(&LISTEN);
        self
    }

    /// Moves `laptop` to 10.78.2.1, behind a router.
    fn router(&mut self, change: impl FnOnce(&Namespace)) -> &mut Self {
        let (inside, router) = (Segment::open(), Namespace::router());
        router.plug(&self.wifi, "wan", &["10.78.1.254/24"]);
        router.plug(&inside, "lan", &["10.78.2.254/24"]);
        change(&router);
        self.laptop.net.run("ip link delete eth0");
        self.laptop.net.plug(&inside, "eth0", &["10.78.2.1/24"]);
        self.laptop.net.gateway("10.78.2.254");
        self.nas.net.gateway("10.78.1.254");
        self.more.extend([inside.0, router]);
        self
    }

    /// `other` runs with a copy of the disk of `laptop`, on another port.
    fn clone_disk(&mut self) -> &mut Self {
        self.laptop.node.kill();
        self.other.host.run("mkdir -p .local/share");
        let paths = [self.laptop.host.path(".local/share/rc-node"), self.other.host.path(".local/share")];
        assert!(Command::new("cp").arg("-a").args(paths).status().expect("cp").success());
        self.laptop.start(&LISTEN);
        self.other.start(&["--listen", "0.0.0.0:4002"]);
        self
    }

    /// `nas` is off, and a device of another cluster has its address.
    fn reuse_address(&mut self) -> &mut Self {
        self.nas.node.kill();
        self.nas.net.run("ip link delete eth0");
        self.other.net.run("ip address add 10.78.1.1/24 dev eth0");
        self.laptop.net.run("ip neighbour flush all");
        self.neighbour();
        until("it was refused there", PATIENCE, || match self.laptop.node.get("/v1/checkup")? {
            seen if seen["outsiders"][0].is_string() => Ok(()),
            seen => Err(seen.to_string()),
        });
        self
    }
}

/// Makes a network, and returns the device on which the user types.
type BuildNetwork = fn(&mut HomeNetwork) -> &HomeDevice;

/// A case has exactly one finding about the network: its area, whether it is a problem, and a part of its cause.
type DoctorCase = (&'static str, BuildNetwork, &'static str, bool, &'static str);

const DOCTOR: &[DoctorCase] = &[
    (
        "a ticket, and isolated clients",
        |it| &it.block("drop").join().laptop,
        "connection",
        true,
        "tried 10.78.1.1:4001 (",
    ),
    (
        "a ticket, and a node that is off",
        |it| {
            it.laptop.node.join(&it.nas.node.ticket());
            it.nas.node.kill();
            it.laptop.start(&LISTEN);
            &it.laptop
        },
        "connection",
        true,
        "10.78.1.1:4001 (connection refused)",
    ),
    (
        "a ticket, and only a neighbour in reach",
        |it| &it.block("ip saddr 10.78.1.1 drop").neighbour().join().laptop,
        "connection",
        true,
        "not let in by 10.78.1.3:4001",
    ),
    (
        "--peer of another cluster",
        |it| {
            it.laptop.start(&["--peer", "10.78.1.1:4001"]);
            &it.laptop
        },
        "rejected",
        true,
        "not let in by 10.78.1.1:4001",
    ),
    (
        "only announcements pass",
        |it| &it.block("tcp dport 4001 drop").join().laptop,
        "isolation",
        true,
        "of 10.78.1.1:4001",
    ),
    (
        "the same on the inviter",
        |it| &it.block("tcp dport 4001 drop").join().nas,
        "isolation",
        true,
        "of 10.78.1.2:4001",
    ),
    ("a real other cluster", |it| &it.neighbour().nas, "alone", true, "another cluster: 10.78.1.3:4001"),
    (
        "a stranger at a member's address",
        |it| &it.block("udp dport 5353 drop").join().meet().reuse_address().laptop,
        "connection",
        true,
        "of its cluster (nas)",
    ),
    (
        "a firewall",
        |it| {
            it.laptop.net.filter("input", "tcp dport 4001 tcp flags == syn drop");
            &it.join().meet().laptop
        },
        "firewall",
        true,
        "a firewall on this device blocks TCP port 4001",
    ),
    (
        "a router that lets nothing in",
        |it| &it.router(|router| router.filter("forward", "iifname wan ct state new drop")).join().meet().laptop,
        "firewall",
        true,
        "or on a router before it",
    ),
    ("NAT", |it| &it.router(|router| router.nat("wan", &[])).join().meet().laptop, "nat", false, "it is 10.78.1.254"),
    ("a cloned disk", |it| &it.join().meet().clone_disk().laptop, "identity", true, "this device has a duplicate"),
    (
        "the same on the clone",
        |it| &it.join().meet().clone_disk().other,
        "identity",
        true,
        "this device has a duplicate",
    ),
];

/// The same for obstacles on the devices themselves, and for two networks that look like them.
const OBSTACLES: &[DoctorCase] = &[
    (
        "ufw on both",
        |it| &it.close_firewalls(UFW).join().laptop,
        "firewall",
        true,
        "both devices are closed: one is on here, and 10.78.1.1:4001",
    ),
    (
        "firewalld on both, after they have met",
        |it| &it.join().meet().restart(|it| it.close_firewalls(FIREWALLD)).laptop,
        "firewall",
        true,
        "both devices are closed: one is on here, and nas (10.78.1.1:4001)",
    ),
    (
        "a rule for the port on both",
        |it| &it.close_firewalls("tcp dport 4001 reject").join().nas,
        "firewall",
        true,
        "both devices are closed",
    ),
    (
        "firewalls that cannot be observed",
        |it| &it.close_firewalls("iifname eth0 tcp dport 4001 drop").join().laptop,
        "isolation",
        true,
        "the firewalls of both devices are closed, or",
    ),
    (
        "firewalls, and isolated clients",
        |it| &it.close_firewalls(UFW).block("meta pkttype != multicast drop").join().laptop,
        "isolation",
        true,
        "of 10.78.1.1:4001",
    ),
    (
        "a VPN with the same subnet",
        |it| &it.vpn("ip route add 10.78.1.0/24 dev tun0 table 52; ip rule add table 52").join().laptop,
        "route",
        true,
        "a VPN (tun0) has claimed the route to 10.78.1.0/24",
    ),
    (
        "the same without a node",
        |it| &it.vpn("ip route add 10.78.1.0/25 dev tun0").laptop,
        "route",
        true,
        "a VPN (tun0) has claimed the route to 10.78.1.0/24",
    ),
    (
        "a kill switch",
        |it| {
            it.laptop.net.filter("output", "oifname eth0 drop");
            &it.vpn("ip route add default dev tun0").join().laptop
        },
        "route",
        true,
        "kill switch of a VPN (tun0)",
    ),
    (
        "a VPN that leaves the LAN alone",
        |it| &it.vpn("ip route add default dev tun0").block("drop").join().laptop,
        "connection",
        true,
        "tried 10.78.1.1:4001 (",
    ),
];

/// Runs the cases at the same time, because most of their time is spent waiting.
fn for_each<T: Sync>(cases: &[T], name: fn(&T) -> &str, check: fn(&T, &mut HomeNetwork)) {
    std::thread::scope(|scope| {
        for case in cases {
            let run = move || check(case, &mut HomeNetwork::new());
            std::thread::Builder::new().name(name(case).to_owned()).spawn_scoped(scope, run).expect("a thread");
        }
    });
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn doctor_names_closed_firewalls_and_the_route_of_a_vpn() {
    check_doctor(OBSTACLES);
}

fn check_doctor(cases: &[DoctorCase]) {
    for_each(
        cases,
        |case| case.0,
        |&(name, build, area, problem, part), network| {
            let device = build(network);
            until(name, PATIENCE, || {
                let said = device.node.say(&["doctor", "-o", "json"]);
                let all = said.json();
                let is_network = |finding: &&Value| AREAS.iter().any(|area| finding["check"] == *area);
                match all.as_array().into_iter().flatten().filter(is_network).collect::<Vec<_>>()[..] {
                    [only] if only["check"] == area && only["cause"].to_string().contains(part) => {
                        assert_eq!(only["problem"], problem, "{only}");
                        assert!(!problem || said.code == 1, "{said:?}");
                        Ok(())
                    }
                    _ => Err(said.out),
                }
            });
        },
    );
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_vpn_that_comes_up_under_a_link_is_not_called_a_firewall() {
    let mut network = HomeNetwork::new();
    // Only the first packet in each direction of a connection goes into the VPN, so the link survives.
    network.join().meet().vpn(
        "nft 'table ip vpn { chain o { type route hook output priority 0; tcp flags & syn == 0 meta mark set 1; }; }'; \
         ip route add 10.78.1.0/24 dev tun0 table 52; ip rule add not fwmark 1 table 52",
    );

    for (device, is_behind_vpn) in [(&network.laptop, true), (&network.nas, false)] {
        let areas = device.node.say(&["doctor", "-o", "id"]).out;
        let has = |area: &str| areas.lines().any(|line| line == area);
        assert!(!has("firewall") && has("route") == is_behind_vpn, "{areas}");
    }
}

#[test]
#[ignore = "needs root, the tools of a LAN and Avahi"]
fn doctor_names_a_taken_port_5353_and_the_node_takes_it_once_it_is_free() {
    let mut network = HomeNetwork::new();
    let laptop = &mut network.laptop;
    laptop.start_avahi("disallow-other-stacks=yes");
    let names_port = |laptop: &HomeDevice| {
        let said = laptop.node.say(&["doctor", "-o", "json"]);
        let is_about_port = |finding: &Value| {
            finding["problem"] == true && finding["cause"].to_string().contains("has taken UDP port 5353")
        };
        if said.json().as_array().into_iter().flatten().any(is_about_port) { Ok(()) } else { Err(said.out) }
    };
    until("it is named without a node", PATIENCE, || names_port(laptop));

    laptop.start(&LISTEN);
    assert_eq!(names_port(laptop), Ok(()));
    until("the node has noticed", PATIENCE, || {
        laptop.node.get("/v1/checkup")?["multicast_problem"].as_str().map(drop).ok_or_else(String::new)
    });

    laptop.host.run_as_root("avahi-daemon --kill");
    until("it hears nas", PATIENCE, || match laptop.node.get("/v1/checkup")? {
        seen if seen["heard"][0].is_object() && seen["multicast_problem"].is_null() => Ok(()),
        seen => Err(seen.to_string()),
    });
    assert!(names_port(laptop).is_err());
}

/// Each case: the rule of the Wi-Fi, what follows the words, whether they are right, and a part of the answer. A
/// neighbour always answers. The words are called wrong only in the last case.
const JOIN: &[(&str, &str, &[&str], bool, &str)] = &[
    (
        "the inviter's port is blocked",
        "ip daddr 10.78.1.1 tcp dport 4001 drop",
        &[],
        true,
        "cannot reach 10.78.1.1:4001",
    ),
    ("the inviter is not heard", "ip saddr 10.78.1.1 drop", &[], true, "only 10.78.1.3:4001 answered"),
    (
        "--peer is not reached",
        "ip saddr 10.78.1.1 drop",
        &["--peer", "10.78.1.1:4001"],
        true,
        "cannot reach 10.78.1.1:4001",
    ),
    ("--peer has answered", "accept", &["--peer", "10.78.1.1:4001"], false, "the words are wrong"),
];

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn join_calls_words_wrong_only_if_the_inviter_has_said_so() {
    for_each(
        JOIN,
        |case| case.0,
        |&(_, rule, more, are_right, part), network| {
            network.block(rule).neighbour();
            let words = network.nas.node.say(&["invite", "--words"]).out;
            let words = if are_right { words.trim() } else { "zoo zoo zoo" };
            let said = network.laptop.node.say(&[&["join", words], more].concat());
            let text = said.err.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(said.code == 1 && text.contains(part) && text.contains("wrong") != are_right, "{said:?}");
        },
    );
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn doctor_names_the_cause_of_each_broken_network() {
        check_doctor(DOCTOR);
    }
}
