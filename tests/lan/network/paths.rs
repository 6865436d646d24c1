//! Paths between two devices: the better one is used, and one that drops large packets is named.

use crate::faults::failure::attempts;
use crate::testbed::home::{Home, HomeDevice, Namespace, Segment, cluster};
use rc_rig::served::{OpenForward, SERVING, add_web, must, ready_on};
use rc_rig::wait::{PATIENCE, until};
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

/// Sends each line of its input through one connection to the service, and prints what comes back.
const ECHO_CLIENT: &str = r#"
import socket, sys
host, port = sys.argv[1].split(":")
stream = socket.create_connection((host, int(port))).makefile("rwb", 0)
stream.write(b"GET /echo HTTP/1.0\r\n\r\n")
stream.readline()
for line in sys.stdin:
    stream.write(line.encode())
    print(stream.readline().decode().strip(), flush=True)
"#;

/// A `nas` with a cable and a `laptop` on Wi-Fi, in one network.
fn nas_and_laptop(home: &Home, segment: &Segment) -> [HomeDevice; 2] {
    let ([nas], laptop) = (home.flat(segment, ["nas"]), home.device("laptop"));
    // Otherwise each interface answers for the addresses of both.
    laptop.net.run("cd /proc/sys/net/ipv4/conf/all; echo 1 > arp_ignore; echo 2 > arp_announce");
    laptop.net.plug(segment, "wlan0", &["10.78.1.3/24 metric 600"]);
    let mut devices = [nas, laptop];
    cluster(&mut devices, &SERVING);
    devices
}

/// Submits a task for the laptop that counts the bytes of a new file of `nas`.
fn send_file(nas: &HomeDevice, bytes: u64) -> String {
    let submit = "rc-node submit command -p 'command=wc -c film' --in film --only-device laptop --ack 1 -o id";
    nas.host.run(&format!("head -c {bytes} /dev/urandom > film; {submit}"))
}

fn completes_at_once(nas: &HomeDevice, id: &str) {
    assert_eq!(nas.node.result(id, PATIENCE)["status"], "completed");
    let shown = nas.node.show(id).expect("it is there");
    assert_eq!(attempts(&shown).len(), 1, "{shown:#}");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_transfer_moves_to_a_new_cable_and_back_when_that_is_pulled() {
    let home = Home::new();
    let segment = Segment::open();
    let [nas, laptop] = nas_and_laptop(&home, &segment);
    let limit = |interface: &str, queue: &str| {
        segment.0.run(&format!("tc qdisc replace dev {} root {queue}", laptop.net.port(interface)));
    };
    // Too slow for a file to arrive within the test's patience.
    let slow = "tbf rate 200kbit burst 16kb latency 100ms";
    let under_way = |interface: &str| {
        let (before, id) = (laptop.net.received(interface), send_file(&nas, 4 << 20));
        until("the file is under way", PATIENCE, || match laptop.net.received(interface) - before {
            40_000.. => Ok(()),
            bytes => Err(format!("{bytes} bytes")),
        });
        id
    };
    limit("wlan0", slow);
    let id = under_way("wlan0");
    laptop.net.plug(&segment, "eth0", &["10.78.1.2/24 metric 100"]);
    completes_at_once(&nas, &id);
    assert!(laptop.net.received("eth0") > laptop.net.received("wlan0"));

    limit("wlan0", "pfifo");
    limit("eth0", slow);
    let id = under_way("eth0");
    // The address and its route stay.
    segment.0.run(&format!("ip link set {} down", laptop.net.port("eth0")));
    completes_at_once(&nas, &id);
    segment.0.run(&format!("ip link set {} up", laptop.net.port("eth0")));
    nas.linked_at("laptop", "/10.78.1.2/");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_connection_to_a_service_survives_the_move_to_a_direct_cable() {
        let home = Home::new();
        let (segment, cable) = (Segment::open(), Segment::without_multicast());
        let [nas, laptop] = nas_and_laptop(&home, &segment);
        must(&nas.node, &add_web(&nas.node, "one", &["--only-device", "laptop"]));
        ready_on(&nas.node, 1);
        let forward = OpenForward::on(&nas.node);
        nas.host.write("client.py", ECHO_CLIENT);
        let mut client = nas.host.shell(&format!("python3 client.py {}", forward.address));
        let mut client = client.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let mut input = client.stdin.take().expect("piped");
        let mut output = BufReader::new(client.stdout.take().expect("piped")).lines();
        let mut echo = |word: &str| {
            writeln!(input, "{word}").expect("it reads");
            assert_eq!(output.next().expect("an answer").expect("text"), word);
        };
        echo("before");
        nas.net.plug(&cable, "eth1", &["10.78.9.1/24"]);
        laptop.net.plug(&cable, "eth0", &["10.78.9.2/24"]);
        nas.linked_at("laptop", "/10.78.9.2/");
        laptop.linked_at("nas", "/10.78.9.1/");
        echo("after");
        drop(input);
        client.wait().expect("a child");
        until("the connection over Wi-Fi is closed", PATIENCE, || {
            let open = laptop.net.run("ss -Htn state established src 10.78.1.3");
            if open.is_empty() { Ok(()) } else { Err(open) }
        });
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_path_that_drops_large_packets_is_named_and_still_carries_a_file() {
        let home = Home::new();
        let (near, far, router) = (Segment::open(), Segment::open(), Namespace::router());
        let ([nas], laptop) = (home.flat(&near, ["nas"]), home.device("laptop"));
        laptop.net.plug(&far, "eth0", &["10.78.2.1/24"]);
        router.plug(&near, "near", &["10.78.1.254/24"]);
        router.plug(&far, "far", &["10.78.2.254/24"]);
        nas.net.gateway("10.78.1.254");
        laptop.net.gateway("10.78.2.254");
        let mut devices = [nas, laptop];
        cluster(&mut devices, &["--allow", "command"]);
        let [nas, laptop] = &devices;
        assert!(nas.node.get("/v1/checkup").expect("an answer")["drops_large_packets"].is_null());

        router.filter("output", "ip protocol icmp drop");
        router.run("for net in 1 2; do ip route change $(ip route show 10.78.$net.0/24) mtu lock 1300; done");
        let id = send_file(nas, 1 << 20);
        assert_eq!(nas.node.result(&id, PATIENCE)["status"], "completed");
        assert!(devices.iter().any(|device| device.node.log().contains("drops large packets")));
        for (device, other) in [(nas, "laptop"), (laptop, "nas")] {
            until("doctor and peers name it", PATIENCE, || {
                let (said, row) = (device.node.say(&["doctor"]), device.row(other)?);
                let is_named = said.code == 1 && said.out.contains(&format!("the path to {other} drops large packets"));
                if is_named && row["drops_large_packets"] == true { Ok(()) } else { Err(format!("{said:?} {row}")) }
            });
        }
    }
}
