//! Devices that leave the cluster, and devices that are gone for good.

use crate::trio::{PATIENCE, Trio, address};
use insta::assert_snapshot;
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::Value;

fn names(peers: &Value) -> Vec<String> {
    peers.as_array().into_iter().flatten().filter_map(|peer| peer["name"].as_str().map(str::to_owned)).collect()
}

/// Waits until a task has failed because `cellar` has left.
fn fails_for_cellar(node: &Device, id: &str) {
    let end = node.result(id, PATIENCE);
    assert_eq!((&end["status"], &end["error"]["class"]), (&"failed".into(), &"device_lost".into()), "{end:#}");
    for said in [node.say(&["wait", id]), node.say(&["show", id])] {
        let text = format!("{}{}", said.out, said.err);
        assert!(text.contains("has left the cluster") && text.contains("cellar"), "{said:?}");
    }
}

#[test]
#[ignore = "takes long"]
fn tasks_that_only_a_forgotten_device_could_run_fail() {
    let mut trio = Trio::start_with(&[], |node| node.flags.extend(["--tag".to_owned(), node.name.clone()]));
    let cellar = trio.nodes[2].json(&["status"])["id"].as_str().expect("an id").to_owned();
    let attic = &trio.nodes[0];
    // Afterwards it knows the tags of both.
    ["barn", "cellar"].iter().for_each(|tag| drop(attic.submit(&["echo", "--required-tags", tag, "--wait"])));
    trio.nodes[1..].iter_mut().for_each(Device::kill);
    let attic = &trio.nodes[0];
    until("they are offline", PATIENCE, || match attic.sees() {
        seen if seen.len() == 1 => Ok(()),
        seen => Err(format!("{seen:?}")),
    });
    let submit = |flag, value| attic.submit(&["echo", flag, value]);
    let (named, tagged) = (submit("--only-device", "cellar"), submit("--required-tags", "cellar"));
    let dependant = submit("--after", &named);
    let waiting = [submit("--only-devices", "barn,cellar"), submit("--required-tags", "barn")];
    assert_eq!(attic.say(&["peers", "forget", "cellar"]).code, 0);
    for id in [&named, &tagged, &submit("--only-device", &cellar)] {
        fails_for_cellar(attic, id);
    }
    assert_eq!(attic.result(&dependant, PATIENCE)["error"]["class"], "dependency_failed");
    trio.nodes[1].start();
    waiting.iter().for_each(|id| assert_eq!(trio.nodes[0].result(id, PATIENCE)["status"], "completed"));
}

#[test]
fn a_device_that_leaves_hands_its_tasks_over_and_can_join_again() {
    let mut trio = Trio::start(&[]);
    let (old, ticket) = (trio.nodes[2].json(&["status"])["id"].clone(), trio.nodes[0].ticket());
    let leaver = &trio.nodes[2];
    let done = leaver.submit(&["echo", "-p", "message=done", "--wait"]);
    // No device can ever run it, so it has to wait somewhere.
    let open = leaver.submit(&["echo", "-p", "message=open", "--required-tags", "none"]);
    let running = leaver.submit(&["sleep", "-p", "duration=2", "--only-device", "cellar"]);
    until("it has started", PATIENCE, || match leaver.show(&running)? {
        task if task["status"] == "running" || task["status"] == "completed" => Ok(()),
        task => Err(format!("{task:#}")),
    });
    let said = leaver.say(&["leave"]);
    assert_snapshot!(said.lines_with("stopping|has left"), @"
    exit code 0
    --- stderr
    stopping the node
    this device has left its cluster; it can join another one: rc-node join WORDS
    ");
    for file in ["identity", "cluster", "log"] {
        assert!(!leaver.dir.join(file).exists(), "{file}");
    }
    until("its node ends", PATIENCE, || if trio.nodes[2].is_alive() { Err("it runs".to_owned()) } else { Ok(()) });
    for node in &trio.nodes[..2] {
        until("it is not listed", PATIENCE, || match names(&node.get("/v1/peers")?) {
            two if two.len() == 2 => Ok(()),
            more => Err(format!("{more:?}")),
        });
        for (id, status) in [(&done, "completed"), (&running, "completed"), (&open, "pending")] {
            assert_eq!(node.json(&["show", id])["status"], status, "{id} at {}", node.name);
        }
    }
    let again = &mut trio.nodes[2];
    again.join(&ticket);
    again.start();
    trio.complete();
    let new = trio.nodes[2].json(&["status"])["id"].clone();
    assert_ne!(old, new, "it has another identity");
    assert_eq!(names(&trio.nodes[0].json(&["peers"])).len(), 3);
}

#[test]
fn nobody_waits_for_a_device_that_was_forgotten() {
    let mut trio = Trio::start(&[]);
    let online = trio.nodes[0].say(&["peers", "forget", "cellar"]);
    assert_snapshot!(online, @"
    exit code 1
    --- stderr
    error: that device is still online
      why: cellar is online
      try: run `rc-node leave` on that device: it hands its tasks over first
    ");
    trio.nodes[2].kill();
    until("it is offline", PATIENCE, || match trio.nodes[0].sees() {
        seen if seen.len() == 2 => Ok(()),
        seen => Err(format!("{seen:?}")),
    });
    // The list may lack its tasks.
    assert_snapshot!(trio.nodes[0].say(&["ps"]), @"
    exit code 0
    --- stdout
    ID  TYPE  STATUS  DEVICE  AGE  NAME  NOTE
    --- stderr
    offline: cellar; tasks that only they have stored are not listed
    ");
    assert_eq!(trio.nodes[0].say(&["submit", "echo", "--only-devices", "cellar"]).code, 7);
    let said = trio.nodes[0].say(&["peers", "forget", "cellar"]);
    assert_eq!(said.code, 0, "{said:?}");
    assert_eq!(trio.nodes[0].say(&["ps"]).err, "");
    fails_for_cellar(&trio.nodes[0], "last");
    for node in &trio.nodes[..2] {
        until("all have forgotten it", PATIENCE, || match names(&node.get("/v1/peers")?) {
            two if two.len() == 2 => Ok(()),
            more => Err(format!("{more:?}")),
        });
    }
    trio.nodes[1].kill();
    trio.nodes[1].start();
    until("also after a restart", PATIENCE, || match names(&trio.nodes[1].get("/v1/peers")?) {
        two if two == ["barn", "attic"] => Ok(()),
        other => Err(format!("{other:?}")),
    });
    // It was not gone after all.
    trio.nodes[2].start();
    trio.complete();
    until("it is told", PATIENCE, || match trio.nodes[2].log() {
        log if log.contains("this device was removed from the cluster") => Ok(()),
        log => Err(log),
    });
}

#[test]
fn the_only_device_does_not_lose_its_tasks_by_accident() {
    let trio = Trio::alone();
    let node = &trio.nodes[0];
    let id = node.submit(&["echo", "-p", "message=hi", "--wait"]);
    let said = node.say(&["leave"]);
    assert_snapshot!(said, @"
    exit code 1
    --- stderr
    error: no device can take over what this one stores
      why: this device is the only one, and the records of 1 task, ended ones included, may be only here
      try: start another device of the cluster, or leave and lose these records: rc-node leave --force
    ");
    assert_eq!(node.json(&["show", &id])["status"], "completed");
    assert!(!address(node).is_empty(), "it goes on");
    let said = node.say(&["leave", "--force"]);
    assert_eq!(said.code, 0, "{said:?}");
    assert!(!node.dir.join("identity").exists());
}
