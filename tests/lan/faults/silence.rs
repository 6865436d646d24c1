//! A device that is out of reach for a while continues its work.

use crate::faults::failure::attempts;
use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use rc_rig::wait::until;
use serde_json::json;
use std::fs;
use std::time::Instant;

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn work_that_no_other_device_may_do_survives_a_silence() {
    let (lan, place) = Lan::with_commands(3);
    let dir = place.path().to_str().expect("a path of ours");
    let script = format!("echo begun >> {dir}/all/starts; until [ -e {dir}/all/go ]; do sleep 0.1; done");
    let payload = json!({ "command": script, "shell": true }).to_string();
    let files = ["--allow-filesystem", "--required-permissions", "write_files"];
    let id =
        lan.devices[0].submit(&[&["command", "--payload", &payload, "--only-devices", NAMES[1]][..], &files].concat());
    assert_eq!(lan.runner(0, &id), 1);
    let starts = || fs::read_to_string(place.path().join("all/starts")).unwrap_or_default();
    until("the command has begun", PATIENCE, || {
        if starts().is_empty() { Err("not yet") } else { Ok(()) }.map_err(str::to_owned)
    });

    lan.net.link_down(1);
    let began = Instant::now();
    lan.see_each_other(&[0, 2], PATIENCE);
    // The others have given it up, and it has noticed that it is alone.
    lan.see_each_other(&[1], PATIENCE);
    lan.net.link_up(1);
    lan.all_see_all();
    note(&format!("out of reach for {:?} with a task of its own", began.elapsed()));
    fs::write(place.path().join("all/go"), "").expect("room");
    let result = lan.devices[0].result(&id, PATIENCE);
    assert_eq!(result["status"], "completed", "{result:#}");
    assert_eq!(starts(), "begun\n");
    let shown = lan.devices[0].show(&id).expect("it is there");
    assert_eq!(attempts(&shown).len(), 1, "{shown:#}");
}
