//! `apt:` and `npm:` with the public sources, for devices that reach none.

use crate::trio::{PATIENCE, Trio};
use rc_rig::device::Device;
use rc_rig::settings::NO_DOWNLOADS;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::path::Path;
use std::process::Command;

/// Makes `apt.conf`, with the machine's sources of Debian itself and one with the package `rc-probe`. Its install script
/// notes what it reaches. The argument is a port that listens on the machine's loopback.
const SOURCES: &str = r#"mkdir -p parts probe/DEBIAN; chmod -R 755 .
cp /etc/apt/sources.list.d/debian.sources /etc/apt/sources.list.d/ubuntu.sources parts 2>/dev/null || true
printf 'Package: rc-probe\nVersion: 1\nArchitecture: all\nDepends: hello\nMaintainer: -\nDescription: -\n' >probe/DEBIAN/control
cat >probe/DEBIAN/postinst <<END
#!/bin/bash -e
exec >/etc/probe 2>/dev/null
id -u; chown daemon /etc/probe
(: </dev/tcp/127.0.0.1/$1) || echo no network
ls $PWD /usr/bin/apt-get || echo no files
ln -s $PWD /var/lib/outside; ln -s $PWD /var/www
END
chmod 755 probe/DEBIAN/postinst; dpkg-deb --build probe probe.deb >/dev/null
{ cat probe/DEBIAN/control; echo "Filename: probe.deb"; echo "Size: $(wc -c <probe.deb)"
  echo "SHA256: $(sha256sum <probe.deb | cut -c-64)"; } >Packages
echo "deb [trusted=yes] copy:$PWD ./" >parts/own.list
echo "Dir::Etc::SourceParts \"$PWD/parts\"; APT::Update::Pre-Invoke {\"touch $PWD/hook\";};" >apt.conf"#;

/// Only `attic` reaches the sources, and `cellar` has sandbox level 1.
fn cluster(apt_settings: &Path) -> Trio {
    Trio::start_with(&["--allow", "command,software"], |node: &mut Device| match &*node.name {
        "attic" => {
            node.unset(&NO_DOWNLOADS);
            node.prefix = vec!["env".to_owned(), format!("APT_CONFIG={}", apt_settings.display())];
        }
        "cellar" => node.prefix = rc_rig::sandbox_level::at_level(1),
        _ => {}
    })
}

mod public_sources {
    use super::*;

    #[test]
    #[ignore = "downloads from Debian and conda-forge"]
    fn a_system_of_the_public_sources_is_installed_apart_from_the_device() {
        let (dir, listener) = (tempfile::tempdir().unwrap(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let port = listener.local_addr().unwrap().port().to_string();
        assert!(Command::new("sh").args(["-ec", SOURCES, "sh", &port]).current_dir(&dir).status().unwrap().success());
        let mut trio = cluster(&dir.path().join("apt.conf"));
        rc_rig::needs!(SandboxLevel(2, trio.nodes[1].sandbox_level()));
        let exec = "rc-node exec --only-device barn --with rc-probe --with jq";

        let said = Workplace::new(&trio.nodes[0]).ok(&format!("{exec} --detach -- hello 2>&1"));
        assert!(said.contains("conda-forge has no rc-probe, so Debian's apt:rc-probe is used"), "{said}");
        until("dpkg runs", 4 * PATIENCE, || {
            let said = trio.nodes[0].say(&["software", "ls"]).err;
            said.split("barn: installing ").nth(1).filter(|count| !count.starts_with('0')).map(drop).ok_or(said.clone())
        });
        trio.nodes[1].kill();
        trio.nodes[1].start();

        let place = Workplace::new(&trio.nodes[0]);
        place.ok("rc-node wait last");
        let line =
            "hello; jq -n 1; cat /etc/probe; id -un; dpkg --audit; ls /var/www/ /var/lib/outside/; ! touch /usr/a";
        assert_eq!(place.ok(&format!("{exec} -- sh -c '{line}'")), "Hello, world!\n1\n0\nno network\nno files\ntask\n");
        assert!(!dir.path().join("hook").exists());
        place.fails(&format!("{exec} -- apt-get"), "a command has none of the device's programs");
        place.fails("rc-node exec --with apt:rc-absent -- true", "Debian has no package rc-absent");
        place.fails("rc-node exec --with apt:awk -- true", "several packages provide apt:awk");

        let own_tar = "rc-node exec --only-device cellar --with local:tar -- tar --version";
        place.fails(own_tar, "apt:tar needs Linux with sandbox level 2; on that device, run:");
        Workplace::new(&trio.nodes[2]).ok("touch settings; rc-node --config settings allow system_packages");
        assert_eq!(place.ok(own_tar), place.ok("tar --version"));
    }

    #[test]
    #[ignore = "downloads from npm and conda-forge"]
    fn programs_of_npm_come_from_the_public_sources() {
        let trio = cluster("/dev/null".as_ref());
        let place = Workplace::new(&trio.nodes[0]);
        // esbuild has an install script, and a package for each platform.
        let with = "--with npm:esbuild@0.21.5 --with npm:cowsay@1";
        let line = "sh -c 'esbuild --version; cowsay moo | grep -c moo'";
        for device in ["barn", "cellar"] {
            assert_eq!(place.ok(&format!("rc-node exec --only-device {device} {with} -- {line}")), "0.21.5\n1\n");
        }
        place.fails("rc-node exec --with npm:cowsay@999 -- true", "npm has no version cowsay@999");
    }
}
