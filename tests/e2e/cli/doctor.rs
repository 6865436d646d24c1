//! `rc-node doctor` names the cause of what is wrong.

use crate::trio::{PATIENCE, Trio};
use insta::assert_snapshot;
use rc_rig::device::Device;
use rc_rig::wait::until;

/// Waits until `doctor` exits with this code and has one finding about this area, with this text.
fn names(device: &Device, check: &str, code: i32, text: &str) {
    until(check, PATIENCE, || {
        let said = device.say(&["doctor", "-o", "json"]);
        let found = said.json();
        let found: Vec<_> =
            found.as_array().into_iter().flatten().filter(|finding| finding["check"] == check).collect();
        let is_named = found.len() == 1 && found[0].to_string().contains(text);
        if is_named && said.code == code { Ok(()) } else { Err(format!("{said:?}")) }
    });
}

#[test]
fn doctor_names_what_is_broken_and_what_to_do() {
    let mut trio = Trio::start(&[]);
    until("nothing is wrong", PATIENCE, || match trio.nodes[0].say(&["doctor"]) {
        said if said.code == 0 && said.out.contains("connected to 2 other devices") => Ok(()),
        said => Err(format!("{said:?}")),
    });

    let paused = trio.nodes[1].say(&["peers", "pause", "attic"]);
    assert_eq!(paused.code, 0, "{paused:?}");
    names(&trio.nodes[0], "paused", 1, "rc-node policy resume");
    assert_eq!(trio.nodes[0].say(&["policy", "resume"]).code, 0);

    trio.nodes[2].kill();
    names(&trio.nodes[0], "offline", 0, "cellar");
    trio.nodes[1].kill();
    names(&trio.nodes[0], "connection", 1, "--no-mdns");
    names(&trio.nodes[1], "node", 1, "no node runs");
}

/// Waits until `peers` on a device shows this version for the device of this name.
pub fn shows_version(device: &Device, name: &str, version: &str) {
    until("the version is known", PATIENCE, || {
        let peers = device.json(&["peers"]);
        let is_it = |peer: &serde_json::Value| peer["name"] == name && peer["version"] == version;
        if peers.as_array().is_some_and(|peers| peers.iter().any(is_it)) { Ok(()) } else { Err(peers.to_string()) }
    });
}

#[test]
fn versions_are_shown_also_of_devices_that_have_been_offline_since_the_start() {
    let version = env!("CARGO_PKG_VERSION");
    let mut trio = Trio::start(&[]);
    shows_version(&trio.nodes[0], "barn", version);
    shows_version(&trio.nodes[0], "cellar", version);
    trio.nodes[1].kill();
    // The write of a task follows that of the versions.
    trio.nodes[0].submit(&["echo", "--wait"]);
    trio.nodes[0].kill();
    trio.nodes[0].start();
    let said = trio.nodes[0].say(&["peers", "-o", "wide"]);
    assert_eq!(said.out.lines().filter(|line| line.ends_with(version)).count(), 3, "{said:?}");
    let said = trio.nodes[0].say(&["doctor"]);
    assert_snapshot!(said.naming(version, "[VERSION]").lines_with("VERSION"), @"
    exit code 0
    --- stdout
    all devices run rc-node [VERSION]
    ");
}
