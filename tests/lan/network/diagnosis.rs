//! Builds broken networks, and checks that `doctor` and `join` name the cause and nothing that they cannot know.

use crate::testbed::home::{Home, HomeDevice, Namespace, Segment, meet};
use crate::testbed::lan::PATIENCE;
use rc_rig::wait::until;
use serde_json::Value;
use std::process::Command;

const LISTEN: [&str; 2] = ["--listen", "0.0.0.0:4001"];
/// The areas of `doctor` that are about the network.
const AREAS: [&str; 9] =
    ["alone", "connection", "direct", "firewall", "identity", "isolation", "listening", "nat", "rejected"];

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

/// Each case has exactly one finding about the network: its area, whether it is a problem, and a part of its cause.
const DOCTOR: &[(&str, BuildNetwork, &str, bool, &str)] = &[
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
fn doctor_names_the_cause_of_each_broken_network() {
    for_each(
        DOCTOR,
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
