//! Services on a LAN: a killed node, a pulled cable, a split, and a full link.

use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use crate::testbed::net::{Family, Link};
use rc_rig::served::{OpenForward, SERVING, add_web, must, ready_on, web_until};
use std::time::Instant;

/// Sends a request, reads so many bytes after the first line of the answer, and prints that line.
const CLIENT: &str = r#"
import socket, sys
host, port = sys.argv[1].split(":")
stream = socket.create_connection((host, int(port))).makefile("rwb")
stream.write(f"GET {sys.argv[2]} HTTP/1.0\r\n\r\n".encode())
stream.flush()
print(stream.readline().decode(), end="")
assert len(stream.read(int(sys.argv[3]))) == int(sys.argv[3])
"#;

/// The device and the word in an answer through the forward on a host.
fn ask(lan: &Lan, host: usize, forward: &OpenForward) -> (usize, String) {
    lan.hosts[host].write("client.py", CLIENT);
    let answer = lan.hosts[host].run(&format!("python3 client.py {} / 0", forward.address));
    let words: Vec<_> = answer.split(' ').collect();
    (lan.host_of(words[0]), words[1].to_owned())
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn each_side_of_a_split_serves_and_the_newest_revision_stays() {
    let lan = Lan::cluster(4, &SERVING);
    must(&lan.devices[0], &add_web(&lan.devices[0], "one", &["--replicas", "2"]));
    lan.devices.iter().for_each(|device| drop(ready_on(device, 2)));
    lan.net.split(&[0, 1], &[2, 3]);
    for side in [0, 2] {
        web_until(&lan.devices[side], "the side has both replicas", |view| {
            view["ready_replicas"] == 2
                && NAMES[side..side + 2].iter().all(|name| view["tasks"].to_string().contains(name))
        });
    }
    must(&lan.devices[2], &add_web(&lan.devices[2], "two", &[]));
    let forward = OpenForward::on(&lan.devices[0]);
    assert_eq!(ask(&lan, 0, &forward).1, "one");
    lan.net.heal();
    lan.all_see_all();
    let newest = lan.devices[2].json(&["serve", "show", "web"])["revision"].clone();
    web_until(&lan.devices[0], "the other side has the new revision", |view| view["revision"] == newest);
    lan.devices.iter().for_each(|device| drop(ready_on(device, 2)));
    assert_eq!(ask(&lan, 0, &forward).1, "two");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn connections_that_fill_a_link_lose_no_device() {
    let mut lan = Lan::cluster(2, &SERVING);
    must(&lan.devices[0], &add_web(&lan.devices[0], "one", &["--only-devices", NAMES[1]]));
    lan.net.shape(1, Link { mbit: Some(4), ..Link::default() });
    let forward = OpenForward::on(&lan.devices[0]);
    lan.hosts[0].write("client.py", CLIENT);
    let attempts = || {
        let task = lan.devices[0].json(&["serve", "show", "web"])["tasks"][0]["task_id"].clone();
        lan.devices[0].show(task.as_str().expect("an id")).expect("it is there")["attempts"].as_array().map(Vec::len)
    };
    // Together they need the link for 10 s, twice the silence after which a device is lost.
    let line = format!("python3 client.py {} /flood 400000 >/dev/null", forward.address);
    let clients: Vec<_> = (0..12).map(|_| lan.hosts[0].shell(&line).spawn().expect("it starts")).collect();
    for mut client in clients {
        assert!(client.wait().expect("it ends").success());
    }
    assert_eq!(attempts(), Some(1));
    lan.see_each_other(&[0, 1], PATIENCE);
    assert!(lan.devices.iter().all(|device| !device.log().contains("device offline")), "{}", lan.devices[0].log());
}

/// Asks for `web.local` over IPv6, as Android does, and fails unless the answer has the given IPv4 address.
const ANDROID: &str = r#"
import sys, time
from socket import *
def link_local():
    return next(line.split() for line in open("/proc/net/if_inet6") if line.startswith("fe80"))
# For up to two seconds, a new address is tentative, and cannot send.
while int(link_local()[4], 16) & 0x40:
    time.sleep(0.05)
mdns = socket(AF_INET6, SOCK_DGRAM)
mdns.settimeout(2)
link = int(link_local()[1], 16)
mdns.sendto(bytes(5) + b"\1" + bytes(6) + b"\3web\5local\0\0\1\0\1", ("ff02::fb", 5353, 0, link))
assert inet_aton(sys.argv[1]) in mdns.recv(9000)
"#;

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_program_in_the_devices_network_keeps_its_port_and_its_name() {
    let mut lan = Lan::new(2, Family::Both);
    lan.devices[0].flags = vec!["--allow=command,serve,publish,network_access".to_owned()];
    lan.start(&[0]);
    let (nas, phone, address) = (&lan.hosts[0], &lan.hosts[1], lan.net.address(0));
    phone.write("android.py", ANDROID);

    // Each update finds the port taken, by the earlier program or by the node.
    let rounds = [("8000", "--publish", 8000), ("8000 -b 0.0.0.0", "--publish", 8000), ("$PORT", "--publish", 8000)];
    for (listens, flag, port) in rounds.into_iter().chain([("8000 -b 127.0.0.1", "--publish-port 9000", 9000)]) {
        let line = format!("echo {} >word; exec python3 -m http.server {listens}", listens.len());
        let said = nas.run(&format!("rc-node serve add web --port 8000 --allow-network {flag} -- sh -c '{line}' 2>&1"));
        assert!(said.contains("your LAN") && said.ends_with(&format!("{address}:{port}")), "{said}");

        let word = listens.len().to_string();
        assert_eq!(phone.run(&format!("curl -fs --retry 5 --retry-connrefused {address}:{port}/word")), word);
        assert_eq!(nas.run("rc-node exec --connect web --allow-network -- curl -fsS web:8000/word"), word);
    }
    phone.run(&format!("python3 android.py {address} || python3 android.py {address}"));

    // `web` has port 8000 of the device, and only root could have port 80.
    for (name, port, flag, address) in [("db", 8000, "", "0.0.0.0"), ("low", 80, "--allow-network", "::")] {
        let line = format!("echo {name} >word; exec python3 -m http.server {port} -b {address}");
        nas.run(&format!("rc-node serve add {name} --port {port} {flag} -- sh -c '{line}'"));
        assert_eq!(
            nas.run(&format!("rc-node exec --connect {name} --allow-network -- curl -fsS {name}:{port}/word")),
            name
        );
        assert_eq!(nas.run(&format!("rc-node serve exec {name} -- curl -fsS localhost:{port}/word")), name);
        nas.run(&format!("rc-node serve rm {name} >&2"));
    }

    let other = nas.say("rc-node serve add other --port 8000 --allow-network --start-timeout 2s -- sleep 99");
    assert!(other.err.contains("not ready"), "the port of another program does not count: {other:?}");
}

/// Repeats the record with which a responder for port 1 says goodbye, until this script is removed.
const GOODBYE: &str = r#"
import os, sys, time
from socket import *
mdns = socket(AF_INET, SOCK_DGRAM)
mdns.bind((sys.argv[1], 5353))
record = b"\3web\x08_rc-node\4_tcp\5local\0\0\x21\x80\1" + bytes(5) + b"\x11" + bytes(5) + b"\1\3web\5local\0"
while os.path.exists(__file__):
    mdns.sendto(b"\0\0\x84\0\0\0\0\1" + bytes(4) + record, ("224.0.0.251", 5353))
    time.sleep(0.05)
"#;

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_late_goodbye_from_another_port_takes_no_name_away() {
    let mut lan = Lan::new(2, Family::Both);
    lan.devices[0].flags = vec!["--allow=command,serve,publish".to_owned()];
    lan.start(&[0]);
    let (nas, phone, address) = (&lan.hosts[0], &lan.hosts[1], lan.net.address(0));
    phone.write("android.py", ANDROID);
    phone.write("goodbye.py", GOODBYE);

    let goodbye = format!("python3 goodbye.py {}", lan.net.address(1));
    std::thread::scope(|scope| {
        scope.spawn(|| phone.run(&goodbye));
        let said = nas.say("rc-node serve add web --port 8000 --publish -- python3 -m http.server 8000 2>&1");
        phone.run("rm goodbye.py");
        assert!(said.out.trim_end().ends_with(&format!("{address}:8000")), "{said:?}");
    });
    phone.run(&format!("python3 android.py {address} || python3 android.py {address}"));
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_service_answers_again_after_a_kill_and_after_a_pulled_cable() {
        let mut lan = Lan::cluster(3, &SERVING);
        let began = Instant::now();
        must(&lan.devices[0], &add_web(&lan.devices[0], "one", &["--exclude-devices", NAMES[0]]));
        let (start, forward) = (began.elapsed(), OpenForward::on(&lan.devices[0]));
        for loss in ["kill", "cable"] {
            let (holder, _) = ask(&lan, 0, &forward);
            ready_on(&lan.devices[3 - holder], 1);
            let began = Instant::now();
            if loss == "kill" {
                lan.devices[holder].kill()
            } else {
                lan.net.link_down(holder)
            }
            assert_eq!(ask(&lan, 0, &forward).0, 3 - holder);
            note(&format!("{loss}: a service answers after {:?}; adding it took {start:?}", began.elapsed()));
            if loss == "kill" {
                lan.start(&[holder]);
                lan.all_see_all();
            }
        }
        // The holder cannot tell the loss of the last other device from its own.
        let (last, _) = ask(&lan, 0, &forward);
        lan.net.link_down(0);
        lan.see_each_other(&[last], PATIENCE);
        assert_eq!(ask(&lan, last, &OpenForward::on(&lan.devices[last])).0, last);
    }
}
