//! A household on the last release upgrades device by device. `RC_OLD_NODE` names the program of that release.

use crate::cli::doctor::shows_version;
use crate::gate::{self, Gate};
use crate::trio::{NAMES, PATIENCE, Trio};
use rc_rig::device::{Device, tested_program};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use serde_json::Value;
use std::process::Stdio;

/// Prints something else each time that it runs.
const UNIQUE: &str = "date +%s%N";

/// `restart` starts the new program in the background, where dropping its [`Device`] does not end it.
struct Household(Trio);

impl Drop for Household {
    fn drop(&mut self) {
        for node in &self.0.nodes {
            node.say(&["stop"]);
        }
    }
}

/// Installs today's program on a device and restarts its node, while a task runs there.
fn upgrade_while_busy(node: &mut Device) {
    let gate = Gate::new();
    let running = gate.submit(node, &["--only-device", &node.name]);
    until("the task runs", PATIENCE, || match node.show(&running)? {
        task if task["status"] == "running" => Ok(()),
        task => Err(task.to_string()),
    });

    node.program = tested_program();
    let mut restart = node.command(&["restart"]).stderr(Stdio::null()).spawn().expect("it starts");
    until("the node drains", PATIENCE, || match node.get("/v1/peers")? {
        peers if peers[0]["state"] == "draining" => Ok(()),
        peers => Err(peers.to_string()),
    });
    gate.open();
    until("the old node ends", PATIENCE, || if node.is_alive() { Err(node.log()) } else { Ok(()) });
    assert!(restart.wait().expect("a child").success());

    has_run_once(node, &running);
}

/// Waits for a task, which must complete in its first attempt, and returns its result.
#[track_caller]
fn has_run_once(node: &Device, id: &str) -> Value {
    let ended = node.result(id, PATIENCE);
    let task = node.json(&["show", id]);
    assert!(ended["status"] == "completed" && task["attempts"].as_array().map(Vec::len) == Some(1), "{task:#}");
    ended["result"].clone()
}

/// Each device sends a directory to each other one, and gets a file back.
fn all_work_for_all(trio: &Trio) {
    for from in &trio.nodes {
        let place = Workplace::new(from);
        place.ok("mkdir in; seq 99999 > in/long");

        for to in NAMES.into_iter().filter(|to| *to != from.name) {
            let count = "echo $RC_DEVICE $(wc -l < in/long) > $RC_DEVICE";
            let line = format!("rc-node exec --only-device {to} --in in --out {to} -- sh -c '{count}'; cat {to}");
            assert_eq!(place.ok(&line), format!("{to} 99999\n"), "from {}", from.name);
        }
    }
}

#[test]
#[ignore = "needs the last release in RC_OLD_NODE"]
fn a_household_upgrades_device_by_device_and_neither_loses_nor_repeats_a_task() {
    let old = std::env::var_os("RC_OLD_NODE");
    rc_rig::needs!(Found("the last release in RC_OLD_NODE", old.is_some()));
    let flags = [&gate::FLAGS[..], &["--allow", "command"]].concat();
    let Household(trio) = &mut Household(Trio::start_with(&flags, |node| node.program = old.clone().unwrap().into()));

    let keyed = format!("rc-node exec --idempotency-key once -- {UNIQUE}");
    let place = Workplace::new(&trio.nodes[0]);
    let keyed_output = place.ok(&keyed);
    let ended = place.ok(&format!("rc-node exec --detach -- {UNIQUE}"));
    let result = has_run_once(&trio.nodes[0], ended.trim());
    place.ok("seq 99999 > long; rc-node schedule add tick 'every 10s' --in long -- wc -l long");
    let open = place.ok("rc-node exec --detach --tag later --in long -- wc -l long || test $? = 7");
    drop(place);

    for (at, name) in NAMES.into_iter().enumerate() {
        upgrade_while_busy(&mut trio.nodes[at]);
        trio.complete();
        shows_version(&trio.nodes[2], name, env!("CARGO_PKG_VERSION"));

        for node in &trio.nodes {
            assert_eq!(has_run_once(node, ended.trim()), result);
            assert_eq!(Workplace::new(node).ok(&keyed), keyed_output);
            assert_eq!(node.json(&["show", open.trim()])["status"], "pending");
        }
        all_work_for_all(trio);
    }

    schedule_goes_on(&trio.nodes[0]);

    let cellar = &mut trio.nodes[2];
    Workplace::new(cellar).ok("rc-node stop");
    cellar.flags.extend(["--tag", "later"].map(String::from));
    cellar.start();
    assert_eq!(has_run_once(cellar, open.trim())["stdout"], "99999 long\n");
}

/// Waits for a further run of the schedule. No run may be missing, and none may have been repeated.
fn schedule_goes_on(node: &Device) {
    let history = || node.json(&["schedule", "history", "tick"]).as_array().cloned().expect("a list");
    let newest = history().first().map(|run| run["task_id"].clone());
    let (runs, _) = until("a further run", PATIENCE, || match history() {
        runs if runs.first().map(|run| &run["task_id"]) != newest.as_ref() => Ok(runs),
        runs => Err(format!("{runs:?}")),
    });

    for id in runs.iter().filter_map(|run| run["task_id"].as_str()) {
        assert_eq!(has_run_once(node, id)["stdout"], "99999 long\n");
    }
}
