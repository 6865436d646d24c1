//! A service with an image that release 0.5.0 has stored. `RC_OLD_NODE` names that release's program.

use crate::images::{MAKE_IMAGE, ask};
use crate::testbed::lan::{Lan, PATIENCE};
use crate::testbed::net::Family;

/// Starts the first two hosts with these programs.
fn start_with(lan: &mut Lan, programs: [&str; 2]) {
    for (device, program) in lan.devices.iter_mut().zip(programs) {
        device.program = program.into();
        device.flags = ["--allow=command,serve,software,publish", "--forward=web:9000"].map(String::from).into();
    }
    lan.start(&[0, 1]);
    lan.see_each_other(&[0, 1], PATIENCE);
}

#[test]
#[ignore = "compares with a release, and needs root"]
fn a_stored_revision_starts_as_before_and_no_longer_sees_strangers_as_localhost() {
    rc_rig::needs!(Program("umoci"), Program("skopeo"), Program("busybox"));
    let mut lan = Lan::new(3, Family::Both);
    let old = lan.shared().join("rc-node").display().to_string();
    assert!(rc_rig::succeeds(&format!("install \"$RC_OLD_NODE\" {old}")));
    let add =
        "serve add web --with image:./app.tar --only-device attic --port 8000 --publish -- httpd -f -p 8000 -h /www";
    let directories = "rc-node serve exec web -- sh -c 'echo $(pwd) $HOME'";

    lan.devices[0].program = old.clone().into();
    lan.join(&[0, 1]);
    start_with(&mut lan, [&old, "rc-node"]);
    lan.hosts[0].run(&format!("{MAKE_IMAGE}; {old} {add}"));
    let before = lan.hosts[1].run(directories);
    assert_eq!(lan.hosts[1].run(&ask("127.0.0.1:9000")), "[::ffff:127.0.0.1]");
    assert!(lan.hosts[1].run("rc-node serve ls 2>&1").contains("upgrade rc-node on attic"));

    for device in &mut lan.devices[..2] {
        device.kill();
    }
    start_with(&mut lan, ["rc-node", &old]);
    for entry in [0, 1] {
        assert_eq!(lan.hosts[2].run(&ask(&format!("{}:8000", lan.net.address(entry)))), "[::ffff:10.0.2.100]");
    }

    let holder = &lan.hosts[0];
    assert!(holder.run(&format!("rc-node {add} 2>&1")).contains("web is unchanged"));
    assert_eq!(holder.run(&format!("rc-node serve restart web && {directories}")), before);
    assert_eq!(holder.run(&format!("rc-node {add} -v && {directories}")), "/www /root");
}
