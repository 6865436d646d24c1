//! Events of the cluster in order, from any device, and lists that refresh themselves (`--watch`).

use crate::trio::{NAMES, PATIENCE, Trio};
use insta::assert_snapshot;
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::Value;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Stdio};

/// A command that keeps running, and the file with its output.
struct FollowingCommand(Child, PathBuf);

impl FollowingCommand {
    fn start(device: &Device, args: &[&str]) -> Self {
        let out = device.dir.with_extension(format!("{}.out", args[0]));
        let file = File::create(&out).expect("a file");
        let mut command = device.command(args);
        Self(command.stdin(Stdio::null()).stdout(file).spawn().expect("it starts"), out)
    }

    fn printed(&self) -> String {
        std::fs::read_to_string(&self.1).expect("a file")
    }

    fn events(&self) -> Vec<Value> {
        self.printed().lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }
}

impl Drop for FollowingCommand {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The kinds of the events about a task, in order.
fn kinds(events: &[Value], id: &str) -> Vec<String> {
    let of_task = events.iter().filter(|event| event["task_id"] == id);
    of_task.filter_map(|event| event["event"].as_str().map(str::to_owned)).collect()
}

#[test]
fn every_device_tells_the_life_of_a_task_and_goes_on_after_a_restart() {
    let mut trio = Trio::start(&[]);
    let said = trio.nodes[0].say(&["events"]);
    // Nobody has listened yet.
    assert_snapshot!(said, @"
    exit code 0
    --- stderr
    no events to show: a node records events while somebody follows them, and for ten minutes after that
    to follow them: rc-node events -f
    ");
    let following: Vec<_> =
        trio.nodes.iter().map(|node| FollowingCommand::start(node, &["events", "-f", "-o", "jsonl"])).collect();
    until("somebody listens everywhere", PATIENCE, || {
        let known = trio.nodes[0].submit(&["echo", "-p", "n=1"]);
        trio.nodes[0].result(&known, PATIENCE);
        let silent = following.iter().find(|one| kinds(&one.events(), &known).len() < 3);
        silent.map_or(Ok(()), |one| Err(one.printed()))
    });
    let id = trio.nodes[1].submit(&["sleep", "-p", "duration=1.5"]);
    let failing = trio.nodes[1].submit(&["python_eval", "-p", "expression=1/0"]);
    for (name, one) in NAMES.iter().zip(&following) {
        until(&format!("{name} has heard of all"), PATIENCE, || {
            let events = one.events();
            let (good, bad) = (kinds(&events, &id), kinds(&events, &failing));
            let done = good == ["on_submit", "on_schedule", "on_start", "on_complete"]
                && bad.iter().filter(|kind| *kind != "alert").eq(&[
                    "on_submit",
                    "on_schedule",
                    "on_start",
                    "attempt.over",
                    "on_error",
                ]);
            if done { Ok(()) } else { Err(format!("{good:?} {bad:?}")) }
        });
    }
    // Only the device that settles the failure raises an alert.
    let alerts = |one: &FollowingCommand| kinds(&one.events(), &failing).iter().filter(|kind| *kind == "alert").count();
    until("one alert is raised", PATIENCE, || match following.iter().map(alerts).sum() {
        1usize => Ok(()),
        raised => Err(format!("{raised} were")),
    });
    let shown = trio.nodes[2].json(&["show", &id]);
    let events = following[0].events();
    let end = events.iter().rfind(|event| event["task_id"] == id.as_str()).expect("an end");
    let completed = Value::from("completed");
    for (field, value) in [("trace_id", &shown["trace_id"]), ("device", &shown["device"]), ("status", &completed)] {
        assert_eq!(&end[field], value, "{field}: {end:#}");
    }
    assert!(end["run_seconds"].as_f64().is_some_and(|seconds| seconds >= 1.5), "{end:#}");
    let error = events.iter().rfind(|event| event["event"] == "on_error").expect("an error");
    assert_eq!(error["error"]["class"], "task_error", "{error:#}");

    // The followed device is killed. The others report it as lost, and after its return the follower reports a gap.
    trio.nodes[0].kill();
    until("it is given up", PATIENCE, || {
        let lost =
            following[1].events().iter().any(|event| event["event"] == "peer.lost" && event["device"] == NAMES[0]);
        if lost { Ok(()) } else { Err(following[1].printed()) }
    });
    trio.nodes[0].start();
    until("it is followed again", PATIENCE, || {
        let gap = following[0].events().iter().any(|event| event["event"] == "gap");
        if gap { Ok(()) } else { Err(following[0].printed()) }
    });
    let later = trio.nodes[2].submit(&["echo"]);
    until("it tells again", PATIENCE, || {
        let told = kinds(&following[0].events(), &later).contains(&"on_complete".to_owned());
        if told { Ok(()) } else { Err(following[0].printed()) }
    });
}

#[test]
fn a_list_that_is_watched_tells_of_changes_only() {
    let trio = Trio::start(&[]);
    let tasks = FollowingCommand::start(&trio.nodes[2], &["ps", "--watch"]);
    let peers = FollowingCommand::start(&trio.nodes[1], &["peers", "--watch", "-o", "jsonl"]);
    let id = trio.nodes[0].submit(&["sleep", "-p", "duration=2"]);
    let lines = || tasks.printed().lines().filter(|line| line.starts_with(&id)).map(str::to_owned).collect::<Vec<_>>();
    until("its end is told", PATIENCE, || {
        let lines = lines();
        if lines.last().is_some_and(|line| line.contains("completed")) { Ok(()) } else { Err(format!("{lines:?}")) }
    });
    let lines = lines();
    assert!(lines.len() <= 4, "{lines:?}");
    assert!(lines.windows(2).all(|pair| pair[0] != pair[1]), "{lines:?}");
    let known = peers.events();
    assert!(NAMES.iter().all(|name| known.iter().any(|peer| peer["name"] == *name)), "{known:#?}");
    assert!(!tasks.printed().contains('\x1b'), "no terminal");
}
