//! The addresses at which an image sees members, guests and other hosts.

use crate::testbed::lan::Lan;
use crate::testbed::net::Family;

/// Writes `app.tar`, an image with BusyBox whose page `/cgi-bin/peer` has the client's address.
const MAKE_IMAGE: &str = r#"set -e; mkdir -p root/bin root/etc root/www/cgi-bin; cd root
cp -L --parents /bin/busybox $(ldd /bin/busybox | grep -o '/[^ ]*') .
for name in sh httpd; do ln -s busybox bin/$name; done
echo root:x:0:0::/root:/bin/sh >etc/passwd
printf '#!/bin/sh\necho; echo "$REMOTE_ADDR"\n' >www/cgi-bin/peer; chmod +x www/cgi-bin/peer
cd ..; tar -C root -cf layer.tar .
umoci init --layout oci; umoci new --image oci:app; umoci raw add-layer --image oci:app layer.tar
umoci config --image oci:app --config.workingdir /www; tar -C oci -cf app.tar ."#;

const HOLDER: usize = 0;
const MEMBER: usize = 1;
const GUEST: usize = 2;
const STRANGER: usize = 3;

/// A line that prints the address which the image sees for a request to `address`.
fn ask(address: &str) -> String {
    format!("curl -fsS -m 20 --retry 5 --retry-connrefused {address}/cgi-bin/peer")
}

/// Two members and a guest that forward port 9000 to `web`, and a host without a node.
fn household() -> Lan {
    rc_rig::needs!(Program("umoci"), Program("skopeo"), Program("busybox"));
    let mut lan = Lan::new(4, Family::Both);
    for device in &mut lan.devices {
        let flags = ["--allow=command,serve,software,publish,network_access", "--forward=web:[::]:9000"];
        device.flags = flags.map(String::from).into();
    }

    lan.start(&[HOLDER]);
    lan.hosts[HOLDER].run("rc-node peers certify");
    for (host, role) in [(MEMBER, "worker"), (GUEST, "submit-only")] {
        lan.devices[host].join(&lan.hosts[HOLDER].run(&format!("rc-node invite --role {role}")));
        lan.start(&[host]);
    }
    lan.see_each_other(&[HOLDER, MEMBER, GUEST], crate::testbed::lan::PATIENCE);
    lan.hosts[HOLDER].run(MAKE_IMAGE);
    lan
}

/// Tries each way to `web`, which must see members at `local` and all others at `foreign`.
fn check_addresses(lan: &Lan, local: &str, foreign: &str) {
    let check = |host: usize, line: &str, expected: &str| {
        assert_eq!(lan.hosts[host].run(line), expected, "on host {host}: {line}");
    };

    for entry in [HOLDER, MEMBER] {
        for port in [8000, 9000, 7000] {
            check(STRANGER, &ask(&format!("{}:{port}", lan.net.address(entry))), foreign);
        }
        check(entry, &ask("127.0.0.1:8000"), foreign);
        check(entry, &ask("127.0.0.1:9000"), local);
        check(entry, &ask("[::1]:9000"), local);

        for flag in ["", "--allow-network"] {
            let device = &lan.devices[entry].name;
            let connect = format!("rc-node exec --only-device {device} --connect web {flag} -- {}", ask("{web}"));
            check(MEMBER, &connect, local);
            check(GUEST, &connect, foreign);
        }
    }
    check(GUEST, &ask("127.0.0.1:9000"), foreign);
}

#[test]
#[ignore = "builds images as root"]
fn only_members_reach_an_image_as_localhost() {
    let lan = household();
    let holder = &lan.hosts[HOLDER];
    let proxy = "busybox nc -ll -p 7000 -e busybox nc web 8000";
    let said = holder.run(&format!("rc-node serve add proxy --port 7000 --publish --connect web:8000 -- {proxy} 2>&1"));
    assert!(said.contains("sees every host in your LAN as localhost"), "{said}");

    let add = "rc-node serve add web --with image:./app.tar --only-device attic --port 8000 --publish";
    for (flag, listens, local, foreign) in [
        ("", "0.0.0.0", "127.0.0.1", "10.0.2.100"),
        ("", "127.0.0.1", "127.0.0.1", "10.0.2.100"),
        ("", "[::1]", "[::1]", "[fd00::100]"),
        ("--allow-network", "127.0.0.1", "127.0.0.1", &lan.net.address(HOLDER)),
    ] {
        let said = holder.run(&format!("{add} {flag} -- httpd -f -p '{listens}:{{port}}' 2>&1"));
        assert!(!said.contains("as localhost"), "{said}");
        check_addresses(&lan, local, foreign);
    }

    let schedule = format!("rc-node schedule add ask @yearly --connect web -- {} >&2", ask("{web}"));
    lan.hosts[GUEST].run(&schedule);
    assert_eq!(holder.run("rc-node attach $(rc-node schedule run ask)"), lan.net.address(HOLDER));
}
