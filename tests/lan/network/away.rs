//! Tests the page "Away from home": reads its commands and files, and uses them on devices behind two routers. Where the
//! kernel has no `WireGuard`, `wg-quick` starts `wireguard-go`.

use crate::testbed::home::{Home, HomeDevice, Namespace, Segment, meet};
use rc_rig::wait::{PATIENCE, until};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../node/docs/reference/devices/away-from-home.md");

/// `nas` and `pi` at home, `laptop` in a café. The home router has the address 203.0.113.1.
struct Places {
    devices: [HomeDevice; 3],
    router: Namespace,
    _others: (Namespace, [Segment; 3]),
}

fn places(home: &Home, port: u16) -> Places {
    let [inside, internet, cafe] = [(); 3].map(|()| Segment::open());
    let (router, cafe_router) = (Namespace::router(), Namespace::router());
    let ([nas, pi], laptop) = (home.flat(&inside, ["nas", "pi"]), home.device("laptop"));
    router.plug(&inside, "lan", &["10.78.1.254/24"]);
    router.plug(&internet, "wan", &["203.0.113.1/24"]);
    router.nat("wan", &[(port, &format!("10.78.1.1:{port}"))]);
    cafe_router.plug(&cafe, "lan", &["10.78.2.254/24"]);
    cafe_router.plug(&internet, "wan", &["203.0.113.2/24"]);
    cafe_router.nat("wan", &[]);
    laptop.net.plug(&cafe, "wlan0", &["10.78.2.1/24"]);
    laptop.net.gateway("10.78.2.254");
    nas.net.gateway("10.78.1.254");
    laptop.set_names("203.0.113.1 home.example.net");
    Places { devices: [nas, pi, laptop], router, _others: (cafe_router, [inside, internet, cafe]) }
}

/// Does what the blocks of a section say, on the devices that their first lines name.
fn follow(heading: &str, devices: &mut [HomeDevice]) {
    let page = std::fs::read_to_string(PAGE).expect(PAGE);
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).expect("a section");
    let (mut values, mut last) = (Vec::<(String, String)>::new(), String::new());
    for block in section.split("```").skip(1).step_by(2) {
        let block = values.iter().fold(block.to_owned(), |block, (name, value)| block.replace(name, value));
        let [language, place, text] = block.splitn(3, '\n').collect::<Vec<_>>()[..] else { panic!("{block}") };
        for device in devices.iter_mut().filter(|device| place.split(' ').any(|name| name == device.node.name)) {
            if language == "ini" {
                device.host.write("wg0.conf", text);
                continue;
            }
            for line in text.lines() {
                match line.split(' ').collect::<Vec<_>>()[..] {
                    ["rc-node", "start"] => {
                        let config = "/home/user/.config/rc-node/config.toml";
                        device.host.run(&format!("mkdir -p $(dirname {config}); touch {config}"));
                        device.start(&["--config", config]);
                    }
                    ["sudo", ..] => {
                        // The socket of `wireguard-go` is in `/run`.
                        device.host.run_as_root(&format!("mount -t tmpfs run /run; cd /home/user; {}", &line[5..]));
                    }
                    ["rc-node", "invite"] => values.push(("TICKET".to_owned(), device.host.run(line))),
                    ["rc-node", "exec", ..] => {
                        until("it sees nas", PATIENCE, || device.node.sees().take("nas").ok_or_else(String::new));
                        last = device.host.run(line);
                    }
                    _ => drop(device.host.run(line)),
                }
            }
            for kind in ["private", "public"].into_iter().filter(|_| text.contains("genkey")) {
                let name = format!("{}_{kind}_key", device.node.name).to_uppercase();
                values.push((name, device.host.run(&format!("cat {kind}.key"))));
            }
        }
    }
    assert_eq!(last, "nas");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_ticket_leads_through_wireguard_although_its_host_has_many_container_bridges() {
    rc_rig::needs!(Program("wg-quick"), Program("wireguard-go"));

    let home = Home::new();
    let mut places = places(&home, 51820);
    let containers = Segment::open();
    for (number, bridge) in ["docker0", "br-1", "br-2", "br-3", "virbr0"].into_iter().enumerate() {
        places.devices[0].net.plug(&containers, bridge, &[&format!("172.{}.0.1/16", 17 + number)]);
    }
    follow("Over WireGuard", &mut places.devices);
    places.devices[2].linked_at("nas", "/10.8.0.1/");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn one_forwarded_port_leads_to_all_devices_also_when_the_address_changes() {
        let home = Home::new();
        let mut places = places(&home, 4001);
        follow("Through one forwarded port", &mut places.devices);
        let [nas, pi, laptop] = &mut places.devices;
        pi.node.join(&nas.node.ticket());
        pi.start(&["--allow", "command"]);
        meet(&[pi, laptop]);
        assert_eq!(laptop.host.run("rc-node exec --only-device pi -- printenv RC_DEVICE"), "pi");

        places.router.run("ip address delete 203.0.113.1/24 dev wan; ip address add 203.0.113.9/24 dev wan");
        // The router would go on forwarding the connections that it knows.
        let rule = "type filter hook prerouting priority -300; ip daddr 203.0.113.1 drop;";
        places.router.run(&format!("nft 'table inet former {{ chain pre {{ {rule} }}; }}'"));
        laptop.set_names("203.0.113.9 home.example.net");
        laptop.linked_at("nas", "/203.0.113.9/");
    }
}
