//! Upgrades from a release since 0.4.0 that need a LAN. `RC_OLD_NODE` names the release's program.

use crate::testbed::lan::Lan;
use crate::testbed::net::Family;
use rc_rig::device::Device;
use rc_rig::wait::{PATIENCE, until};

/// Asks for `web.local` by mDNS from the given address, and prints the address of the host that answers.
const RESOLVE: &str = r#"
import sys
from socket import *
own, name = inet_aton(sys.argv[1]), b"\3web\5local\0"
mdns = socket(AF_INET, SOCK_DGRAM)
mdns.bind(("", 5353))
mdns.setsockopt(IPPROTO_IP, IP_MULTICAST_IF, own)
mdns.setsockopt(IPPROTO_IP, IP_ADD_MEMBERSHIP, inet_aton("224.0.0.251") + own)
mdns.settimeout(1)
mdns.sendto(bytes(5) + b"\1" + bytes(6) + name + b"\0\1\0\1", ("224.0.0.251", 5353))
while True:
    message, (sender, _) = mdns.recvfrom(9000)
    if message[2] & 128 and name in message and inet_aton(sender) in message:
        break
print(sender)
"#;

/// Waits until the host without a node reads these lines, from the service's name and from each device.
fn is_served(lan: &Lan, lines: &str) {
    let named = format!("$(python3 resolve.py {})", lan.net.address(2));
    for host in [named, lan.net.address(0).to_string(), lan.net.address(1).to_string()] {
        let line = format!("host={host} && curl -fsm 5 http://$host:3000/starts | uniq");
        until(&line, PATIENCE, || match lan.hosts[2].say(&line) {
            said if said.out == lines => Ok(()),
            said => Err(format!("{said:?}")),
        });
    }
}

#[test]
#[ignore = "compares with a release, and needs root"]
fn a_published_service_keeps_its_name_its_port_and_its_folder() {
    let add = "rc-node serve add web --here --port 3000 --publish --only-device attic -- sh go";
    let files = "echo one >word; echo 'cat word >>starts; exec python3 -m http.server 3000' >go";
    for upgraded in [&[0][..], &[1], &[0, 1]] {
        let mut lan = Lan::new(3, Family::Both);
        let old = lan.shared().join("rc-node");
        assert!(rc_rig::succeeds(&format!("install \"$RC_OLD_NODE\" {}", old.display())));
        for device in &mut lan.devices {
            device.program.clone_from(&old);
            device.flags = vec!["--allow=command,serve,publish".to_owned()];
        }
        lan.join(&[0, 1]);
        lan.start(&[0, 1]);
        lan.see_each_other(&[0, 1], PATIENCE);
        lan.hosts[2].write("resolve.py", RESOLVE);
        lan.hosts[0].run(&format!("mkdir app; cd app; {files}; {}/{add}", lan.shared().display()));
        lan.hosts[0].run(&format!("{} serve exec web -- sh -c 'echo kept >>starts'", old.display()));
        is_served(&lan, "one\nkept\n");

        lan.devices[..2].iter_mut().for_each(Device::kill);
        upgraded.iter().for_each(|host| lan.devices[*host].program = "rc-node".into());
        lan.start(&[0, 1]);
        is_served(&lan, "one\nkept\none\n");

        lan.hosts[0].run(&format!("cd app; echo two >word; {add}"));
        is_served(&lan, "one\nkept\none\ntwo\n");
    }
}
