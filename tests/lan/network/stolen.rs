//! A stolen device is revoked by a member that has never met it, and goes on queueing through one that has not heard.

use crate::testbed::home::{Home, HomeDevice, Segment, meet};
use crate::testbed::lan::PATIENCE;
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;
use serde_json::{Value, json};

/// Only `new` has this tag, and only at the end of a test.
const WAITS: [&str; 2] = ["--required-tags", "late"];

fn must(node: &Device, args: &[&str], input: &str) -> String {
    let said = finish(node.command(args), input.as_bytes());
    assert!(matches!(said.code, 0 | 7), "{args:?}: {said:?}");
    said.out.trim().to_owned()
}

fn queue(node: &Device) -> String {
    node.submit(&[&["echo"], &WAITS[..]].concat())
}

fn listed(node: &Device, path: &str, field: &str) -> Result<Vec<String>, String> {
    let all = node.get(path)?;
    Ok(all.as_array().into_iter().flatten().filter_map(|row| row[field].as_str().map(str::to_owned)).collect())
}

/// Waits until a task was cancelled without an attempt.
fn never_runs(node: &Device, id: &str) {
    let (shown, _) = until("it ends", PATIENCE, || match node.show(id)? {
        shown if ["cancelled", "completed", "failed"].iter().any(|end| shown["status"] == *end) => Ok(shown),
        shown => Err(shown.to_string()),
    });
    assert_eq!((&shown["status"], &shown["device"]), (&json!("cancelled"), &Value::Null), "{shown:#}");
}

/// Certifies a cluster of `laptop` and `pi`. Then `laptop` does `before` and is switched off, and `new` joins with this
/// role. Returns the recovery phrase.
fn theft([laptop, pi, new]: &mut [HomeDevice; 3], role: &str, before: impl FnOnce(&Device)) -> String {
    laptop.start(&[]);
    pi.node.join(&laptop.node.ticket());
    pi.start(&[]);
    meet(&[laptop, pi]);
    let phrase = must(&laptop.node, &["peers", "certify", "--worker", "pi"], "");
    meet(&[laptop, pi]);
    before(&laptop.node);
    laptop.node.kill();
    new.node.join(&must(&pi.node, &["invite", "--role", role, "--phrase"], &phrase));
    new.start(&[]);
    meet(&[pi, new]);
    phrase
}

/// Submits a task, and waits until it is on both disks.
fn queue_safely(laptop: &Device) -> String {
    until("two disks have it", PATIENCE, || match laptop.say(&[&["submit", "echo", "-o", "id"], &WAITS[..]].concat()) {
        said if said.err.contains("stored on 2 devices") => Ok(said.out.trim().to_owned()),
        said => Err(said.err),
    })
    .0
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn what_a_stolen_device_queues_after_its_revocation_does_not_run() {
    let home = Home::new();
    let wifi = Segment::open();
    let (mut devices, mut before) = (home.flat(&wifi, ["laptop", "pi", "new"]), String::new());
    theft(&mut devices, "member", |laptop| {
        must(laptop, &["schedule", "add", "honest", "@yearly", "--type", "echo"], "");
        before = queue_safely(laptop);
    });
    let [laptop, pi, new] = &mut devices;
    until("it knows the name and the task", PATIENCE, || {
        let names = listed(&new.node, "/v1/peers", "name")?;
        let open = |node: &Device| node.get("/v1/cluster").map(|status| status["tasks_open"].clone());
        let has_all = names.contains(&"laptop".to_owned()) && open(&new.node)? == open(&pi.node)?;
        if has_all { Ok(()) } else { Err(format!("{names:?}")) }
    });
    pi.node.kill();
    must(&new.node, &["peers", "revoke", "laptop"], "");
    // The write of a task follows that of the revocation.
    new.node.submit(&["echo", "--wait"]);
    new.node.kill();

    [&mut *laptop, &mut *pi].into_iter().for_each(|device| device.start(&[]));
    meet(&[laptop, pi]);
    let thief = &laptop.node;
    must(thief, &[&["schedule", "add", "evil", "every 10s", "--type", "echo"], &WAITS[..]].concat(), "");
    must(thief, &[&["serve", "add", "evil", "--port", "8000"], &WAITS[..], &["--", "sleep", "600"]].concat(), "");
    let task = json!({ "task_type": "echo", "requirements": { "required_tags": ["late"] } });
    must(thief, &["batch", "submit", "-", "--name", "evil"], &format!("{task}\n{task}\n"));
    let late = queue_safely(thief);
    laptop.node.kill();
    assert_eq!(listed(&pi.node, "/v1/services", "name"), Ok(vec!["evil".to_owned()]));
    let theirs = queue(&pi.node);
    let (run, _) = until("pi has submitted a run of the thief's schedule", PATIENCE, || {
        let said = pi.node.say(&["schedule", "history", "evil", "-o", "id"]);
        said.out.lines().next().map(str::to_owned).ok_or(said.err)
    });

    new.start(&["--tag", "late"]);
    for id in [&before, &theirs] {
        assert_eq!(new.node.result(id, PATIENCE)["status"], "completed");
    }
    [&late, &run].into_iter().for_each(|id| never_runs(&new.node, id));
    let batch = new.node.say(&["batch", "show", "evil", "--wait=60s", "-o", "json"]).json();
    assert_eq!(batch["by_status"], json!({ "cancelled": 2 }), "{batch}");
    until("only the honest schedule is left", PATIENCE, || {
        let left = [listed(&new.node, "/v1/schedules", "name")?, listed(&new.node, "/v1/services", "name")?].concat();
        if left == ["honest"] { Ok(()) } else { Err(format!("{left:?}")) }
    });
    // The owner has the last word.
    must(&new.node, &["retry", &late], "");
    assert_eq!(new.node.result(&late, PATIENCE)["status"], "completed");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn earlier_tasks_stay_although_the_revoking_device_stores_none_of_them() {
    let home = Home::new();
    let wifi = Segment::open();
    let (mut devices, mut before) = (home.flat(&wifi, ["laptop", "pi", "new"]), String::new());
    let phrase = theft(&mut devices, "submit-only", |laptop| before = queue_safely(laptop));
    let [_, pi, new] = &mut devices;
    must(&new.node, &["peers", "revoke", "laptop", "--phrase"], &phrase);
    pi.node.submit(&["echo", "--wait"]);
    pi.node.kill();
    pi.start(&["--tag", "late"]);
    assert_eq!(pi.node.result(&before, PATIENCE)["status"], "completed");
}
