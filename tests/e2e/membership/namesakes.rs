//! Two devices with one name are told apart wherever a device is shown, and the shown names are understood.

use crate::trio::{PATIENCE, address, device};
use insta::assert_snapshot;
use rc_rig::wait::until;
use serde_json::Value;
use std::collections::BTreeSet;

fn one_of(names: &BTreeSet<String>) -> String {
    names.first().expect("a name").clone()
}

#[test]
fn devices_with_one_name_can_be_told_apart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut one = device(&dir, "one", &[]);
    let mut two = device(&dir, "two", &[]);
    (one.name, two.name) = ("raspberrypi".to_owned(), "raspberrypi".to_owned());
    one.start();
    two.join(&one.ticket());
    two.flags.extend(["--peer".to_owned(), address(&one)]);
    two.start();
    until("both are online", PATIENCE, || {
        let peers = one.get("/v1/peers")?;
        let online = |peer: &&Value| peer["state"] == "idle" && peer["distinct_name"].is_string();
        let count = peers.as_array().into_iter().flatten().filter(online).count();
        if count == 2 { Ok(()) } else { Err(peers.to_string()) }
    });
    let peers = one.json(&["peers"]);
    let name = |peer: &Value| peer["distinct_name"].as_str().expect("a name").to_owned();
    let names: BTreeSet<_> = peers.as_array().expect("a list").iter().map(name).collect();
    assert_eq!(names.len(), 2, "{peers:#}");
    // A name may be cached for a moment from when there was only one device.
    until("each name leads to its device", PATIENCE, || {
        for name in &names {
            let said = one.say(&["submit", "echo", "-p", "message=hi", "--only-device", name, "--wait", "-o", "json"]);
            if said.code != 0 || said.json()["device"] != *name {
                return Err(format!("{name}: {said:?}"));
            }
        }
        Ok(())
    });
    for args in [&["ps"][..], &["peers"], &["stats"], &["plan", "echo"]] {
        let said = one.say(args);
        assert!(names.iter().all(|name| said.out.contains(name)), "{args:?}: {said:?}");
    }
    // So do the explanations for a task that no device can run, and their advice.
    let (first, second) = (one_of(&names), names.last().expect("a name"));
    let say = |args: &[&str]| one.say(args).naming(&first, "[FIRST]").naming(second, "[SECOND]");
    assert_snapshot!(say(&["submit", "echo", "--required-tags", "moon", "--only-device", &first]).masking("stored on .*", "stored on [DEVICES]"), @r#"
    exit code 7
    --- stdout
    [ID]
    --- stderr
    stored on [DEVICES]
    no suitable device now: closest match is [FIRST]: lacks the tag "moon"
    the task starts when a device becomes available; see: rc-node explain [ID]
    "#);
    assert_snapshot!(say(&["explain", "last"]).lines_with("closest match|with --only-devices|raspberrypi"), @r#"
    exit code 0
    --- stdout
    [ID] (echo) is pending: closest match is [FIRST]: lacks the tag "moon"
      on [SECOND]  now, with --only-devices [SECOND] and without --tag moon
    "#);
    assert_snapshot!(say(&["ps"]).lines_with("pending|raspberrypi").masking(r"  \d[\d. ms]*s  ", "  [AGE]  "), @r#"
    exit code 0
    --- stdout
    [ID]                        echo  pending  [AGE]  closest match is [FIRST]: lacks the tag "moon"
    "#);
    assert_snapshot!(say(&["show", "last"]).lines_with("^note|^requirements|raspberrypi"), @r#"
    exit code 0
    --- stdout
    note  closest match is [FIRST]: lacks the tag "moon"
    requirements  --only-devices [FIRST] --tag moon
    "#);
    assert_snapshot!(say(&["submit", "echo", "--only-device", "raspberrypi"]).masking("FIRST|SECOND", "EITHER"), @r#"
    exit code 2
    --- stderr
    error: the request is not valid
      why: `requirements.only_devices`: 2 devices match "raspberrypi"; use [EITHER] or [EITHER]
    "#);
}
