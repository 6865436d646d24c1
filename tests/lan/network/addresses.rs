//! Addresses and names: a device announces what can be reached, and uses all that it knows.

use crate::testbed::home::{Home, HomeDevice, Namespace, Segment, cluster, meet};
use rc_rig::wait::{PATIENCE, until};

/// Answers one-shot questions for `nas.local` with the address in its argument, as Avahi does.
const RESPONDER: &str = r#"
import socket, sys
name, own = b"\3nas\5local\0", socket.inet_aton(sys.argv[1])
port = socket.socket(type=socket.SOCK_DGRAM)
port.bind(("", 5353))
port.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton("224.0.0.251") + own)
while True:
    question, sender = port.recvfrom(1500)
    if question[12:].startswith(name + b"\0\1\0\1"):
        port.sendto(question[:2] + b"\x84\0\0\0\0\1\0\0\0\0" + name + b"\0\1\0\1\0\0\0\n\0\4" + own, sender)
"#;

/// Two devices on a segment, with one address each, or none.
fn pair(home: &Home, segment: &Segment, addresses: [&[&str]; 2]) -> [HomeDevice; 2] {
    let devices = ["nas", "laptop"].map(|name| home.device(name));
    devices.iter().zip(addresses).for_each(|(device, own)| device.net.plug(segment, "eth0", own));
    devices
}

fn join_by_words(guest: &HomeDevice, inviter: &HomeDevice, flags: &str) {
    guest.host.run(&format!("rc-node join {} {flags}", inviter.host.run("rc-node invite --words")));
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_fixed_port_and_the_page_are_open_to_ipv6_and_ipv4() {
    let home = Home::new();
    let segment = Segment::without_multicast();
    let [mut nas, mut laptop] = pair(&home, &segment, [&["fd78::1/64"], &["fd78::2/64"]]);
    nas.start(&["--listen", "4001", "--page", "lan"]);
    join_by_words(&laptop, &nas, "--peer [fd78::1]:4001");
    laptop.start(&[]);
    meet(&[&nas, &laptop]);
    let link = nas.host.run("rc-node open --phone");
    assert!(link.contains("http://[fd78::1]:8081/"), "{link}");
    for (device, host) in [(&laptop, "[fd78::1]"), (&nas, "127.0.0.1")] {
        device.host.run(&format!(
            "python3 -c 'import http.client as c; h = c.HTTPConnection(\"{host}:8081\"); \
             h.request(\"GET\", \"/\"); assert h.getresponse().status == 200'"
        ));
    }
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_ticket_works_on_a_point_to_point_link_and_with_link_local_addresses_only() {
    let home = Home::new();
    let segment = Segment::without_multicast();
    let mut devices = pair(&home, &segment, [&["10.79.5.1 peer 10.79.5.2"], &["10.79.5.2 peer 10.79.5.1"]]);
    cluster(&mut devices, &[]);
    devices[1].linked_at("nas", "/10.79.5.1/");

    // The phone has to find the interface by itself.
    let (mut phone, elsewhere) = (home.device("phone"), Segment::open());
    let link = Segment::without_multicast();
    phone.net.plug(&elsewhere, "eth0", &[]);
    phone.net.plug(&link, "eth1", &[]);
    devices[0].net.plug(&link, "eth1", &[]);
    until("nas announces its link-local address", PATIENCE, || {
        let listening = devices[0].node.json(&["status"])["listening"].to_string();
        if listening.contains("/fe80:") { Ok(()) } else { Err(listening) }
    });
    phone.node.join(&devices[0].node.ticket());
    phone.start(&[]);
    phone.linked_at("nas", "/fe80:");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn devices_with_link_local_addresses_only_find_each_other_by_multicast() {
    let home = Home::new();
    let segment = Segment::open();
    let [mut nas, mut laptop] = pair(&home, &segment, [&[], &[]]);
    nas.start(&[]);
    join_by_words(&laptop, &nas, "");
    laptop.start(&[]);
    meet(&[&nas, &laptop]);
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn the_address_given_to_join_leads_to_a_node_behind_a_forwarded_port_also_after_a_restart() {
    let home = Home::new();
    let (lan, bridge, host) = (Segment::without_multicast(), Segment::open(), Namespace::router());
    let [mut laptop, mut phone] = home.flat(&lan, ["laptop", "phone"]);
    host.plug(&lan, "eth0", &["10.78.1.9/24"]);
    host.plug(&bridge, "docker0", &["172.17.0.1/16"]);
    host.nat("eth0", &[(4001, "172.17.0.2:4001")]);
    let mut nas = home.device("nas");
    nas.net.plug(&bridge, "eth0", &["172.17.0.2/16"]);
    nas.net.gateway("172.17.0.1");
    nas.start(&["--listen", "4001"]);

    // The container cannot connect by itself.
    for device in [&laptop, &phone] {
        device.net.filter("input", "tcp flags syn / syn,ack drop");
    }
    join_by_words(&laptop, &nas, "--peer 10.78.1.9:4001");
    phone.host.run(&format!("rc-node join {} --peer 10.78.1.9:4001", nas.node.ticket()));

    for device in [&mut laptop, &mut phone] {
        device.start(&[]);
        device.linked_at("nas", "/10.78.1.9/tcp/4001");
        // The version is saved together with the addresses, and an accepted task follows them to the disk.
        until("it knows the addresses", PATIENCE, || {
            device.row("nas")?["version"].as_str().map(drop).ok_or_else(String::new)
        });
        device.node.submit(&["echo"]);

        device.node.kill();
        device.start(&[]);
        device.linked_at("nas", "/10.78.1.9/tcp/4001");
        device.node.kill();
    }
}

/// Restarts all devices, each with the address of the next one.
fn swap<const N: usize>(names: [&str; N], flags: &[&str]) {
    let home = Home::new();
    let segment = Segment::without_multicast();
    let mut devices = home.flat(&segment, names);
    cluster(&mut devices, flags);
    for device in &devices {
        for other in names.iter().filter(|name| **name != device.node.name) {
            // The version is saved together with the addresses.
            until("it knows the other's addresses", PATIENCE, || {
                device.row(other)?["version"].as_str().map(drop).ok_or_else(String::new)
            });
        }
        // An accepted task is on the disk, and so is everything before it.
        device.node.submit(&["echo"]);
    }
    devices.iter_mut().for_each(|device| device.node.kill());
    for (index, device) in devices.iter().enumerate() {
        let next = (index + 1) % N + 1;
        device.net.run(&format!("ip -4 address flush eth0; ip address add 10.78.1.{next}/24 dev eth0"));
    }
    devices.iter_mut().for_each(|device| device.node.start());
    meet(&devices.each_ref());
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn three_devices_with_one_port_meet_after_their_addresses_were_swapped() {
    swap(["nas", "pi", "laptop"], &["--listen", "4001"]);
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn two_devices_with_ports_of_their_own_meet_after_their_addresses_were_swapped() {
    swap(["nas", "pi"], &[]);
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_local_name_needs_no_help_from_the_system_and_an_unknown_one_is_reported() {
    let home = Home::new();
    let segment = Segment::open();
    let [mut nas, mut laptop] = home.flat(&segment, ["nas", "laptop"]);
    laptop.set_names("");
    nas.start(&["--no-mdns", "--listen", "127.0.0.1:0"]);
    laptop.node.join(&nas.node.ticket());
    nas.node.kill();
    nas.start(&["--no-mdns", "--listen", "4001"]);
    laptop.start(&["--no-mdns", "--peer", "nas.local:4001"]);
    until("the log names it", PATIENCE, || {
        let log = laptop.node.log();
        let is_told = log.lines().any(|line| line.contains("cannot look up") && line.contains("nas.local"));
        if is_told { Ok(()) } else { Err(log) }
    });
    nas.host.write("responder.py", RESPONDER);
    // It ends with the namespace.
    nas.host.run("python3 responder.py 10.78.1.1 &");
    laptop.linked_at("nas", "/10.78.1.1/tcp/4001");

    let phone = home.device("phone");
    phone.net.plug(&segment, "eth0", &["10.78.1.3/24"]);
    phone.set_names("");
    join_by_words(&phone, &nas, "--peer nas.local:4001");
}
