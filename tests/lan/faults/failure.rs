//! Devices die without notice: the one that runs a task, the one that accepted it, all of them.

use crate::failover::KILLED_TIME_MAX;
use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

/// Submits a task at the first device that runs until the file `gate` exists, however slow the test is.
fn submit_until(lan: &Lan, gate: &Path, more: &[&str]) -> String {
    let script = format!("until [ -e {} ]; do sleep 0.1; done; echo done", gate.display());
    let payload = json!({ "command": script, "shell": true }).to_string();
    lan.devices[0].submit(&[&["command", "--payload", &payload, "--allow-filesystem", "--idempotent"], more].concat())
}

/// The attempts of a task, from what a device shows.
pub fn attempts(shown: &Value) -> &[Value] {
    shown["attempts"].as_array().expect("a list")
}

/// Waits until a task is leased a second time. Returns after how long, and to which host.
pub fn leased_again(lan: &Lan, asked: usize, id: &str, patience: Duration) -> (Duration, usize) {
    let (name, took) = until("it is leased again", patience, || {
        let shown = lan.devices[asked].show(id)?;
        match attempts(&shown) {
            [_, second, ..] => Ok(second["device"].as_str().expect("a name").to_owned()),
            _ => Err(format!("{shown:#}")),
        }
    });
    (took, lan.host_of(&name))
}

/// The lease rows of a task's history.
pub fn leases_in_history(asked: &Device, id: &str) -> Vec<String> {
    let rows = asked.json(&["history", id]);
    let leases = rows.as_array().expect("a list").iter().filter(|row| row["fact"] == "leased");
    let text = |row: &Value| row["text"].as_str().expect("a text").to_owned();
    leases.map(text).collect()
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_task_runs_again_when_acceptor_and_holder_are_killed_together() {
    let (mut lan, place) = Lan::with_commands(4);
    let gate = place.path().join("all/go");
    let id = submit_until(&lan, &gate, &["--exclude-devices", NAMES[0], "--ack", "3"]);
    let holder = lan.runner(0, &id);
    lan.devices[0].kill();
    lan.devices[holder].kill();
    fs::write(gate, "").expect("room");
    let left: Vec<_> = (1..4).filter(|host| *host != holder).collect();
    let results: Vec<_> = left.iter().map(|host| lan.devices[*host].result(&id, PATIENCE)).collect();
    assert_eq!(
        (&results[0]["status"], &results[0]["epoch"]),
        (&"completed".into(), &results[1]["epoch"]),
        "{results:#?}"
    );
    assert!(left.iter().any(|host| results[0]["device"] == NAMES[*host]), "{results:#?}");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn the_result_is_there_when_the_device_that_accepted_the_task_was_killed() {
    let (mut lan, place) = Lan::with_commands(3);
    let gate = place.path().join("all/go");
    let id = submit_until(&lan, &gate, &["--exclude-devices", NAMES[0]]);
    let holder = lan.runner(0, &id);
    lan.devices[0].kill();
    lan.see_each_other(&[1, 2], PATIENCE);
    fs::write(gate, "").expect("room");
    let results = [1, 2].map(|host| lan.devices[host].result(&id, PATIENCE));
    for result in &results {
        assert_eq!(result["status"], "completed", "{result:#}");
        assert_eq!(result["stdout"], "done\n", "{result:#}");
    }
    assert_eq!(results[0]["epoch"], results[1]["epoch"]);
    // Its holder was alive all the time, so there was no reason to run it twice.
    assert_eq!(results[0]["device"], NAMES[holder]);
    assert_eq!(leases_in_history(&lan.devices[1], &id).len(), 1);
    // The restarted device learns how the task ended.
    lan.start(&[0]);
    let result = lan.devices[0].result(&id, PATIENCE);
    assert_eq!(result["epoch"], results[0]["epoch"]);
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn every_accepted_task_ends_after_all_devices_were_killed_at_once() {
    let mut lan = Lan::cluster(3, &["--max-concurrent-tasks", "2"]);
    // When the devices are killed, some tasks have ended, some run and most wait. One request per device submits them
    // before the first ones end. On a busy machine all may have ended when they have been looked at, so longer ones follow.
    let mut seconds = 0.5;
    let (ids, told) = loop {
        let mut ids = Vec::new();
        for host in 0..3 {
            let pair = |round: u32| {
                let sleep = json!({ "task_type": "sleep", "payload": { "duration": seconds * f64::from(round) } });
                [sleep, json!({ "task_type": "echo", "payload": [host, round] })]
            };
            let tasks: Value = (0..6).flat_map(pair).collect();
            let answer = lan.api(host).call("POST", "/v1/tasks", &tasks.to_string(), PATIENCE).expect("it answers");
            let accepted = answer.ok().expect("all are accepted");
            let accepted = accepted.as_array().expect("a list").iter();
            ids.extend(accepted.map(|task| task["task_id"].as_str().expect("an id").to_owned()));
        }
        let told: Vec<_> = ids.iter().map(|id| lan.devices[0].show(id).expect("it is there")).collect();
        if told.iter().any(|shown| shown["status"] != "completed") {
            break (ids, told);
        }
        seconds *= 3.0;
    };
    for device in &mut lan.devices {
        device.kill();
    }
    let open = told.iter().filter(|shown| shown["status"] != "completed").count();
    let began = Instant::now();
    lan.start(&[0, 1, 2]);
    for (id, told) in ids.iter().zip(&told) {
        let results: Vec<_> = lan.devices.iter().map(|device| device.result(id, PATIENCE)).collect();
        for result in &results {
            assert_eq!(result["status"], "completed", "{result:#}");
            assert_eq!((&result["result"], &result["epoch"]), (&results[0]["result"], &results[0]["epoch"]));
        }
        if told["status"] == "completed" {
            assert_eq!(results[0]["epoch"], attempts(told).last().expect("one")["epoch"], "another end of {id}");
        }
    }
    note(&format!(
        "all killed with {open} of {} tasks open: all ended {:?} after the start",
        ids.len(),
        began.elapsed()
    ));
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn a_task_whose_device_is_killed_is_leased_again_within_half_a_second_and_completes() {
        let (mut lan, place) = Lan::with_commands(4);
        // Two ways to say that another device than the acceptor must run it.
        for where_to in ["--exclude-devices", "--only-devices"] {
            let others = if where_to == "--only-devices" { "barn,cellar,den" } else { NAMES[0] };
            let gate = place.path().join("all").join(where_to);
            let id = submit_until(&lan, &gate, &[where_to, others]);
            let victim = lan.runner(0, &id);
            assert_ne!(victim, 0);
            let pace = lan.pace();
            let began = Instant::now();
            lan.devices[victim].kill();
            let (_, second) = leased_again(&lan, 0, &id, PATIENCE);
            let (took, allowed) = (began.elapsed(), pace.allows(KILLED_TIME_MAX));
            note(&format!("kill -9 of the holder: leased again after {took:?}, at most {allowed:?}"));
            assert_ne!(second, victim);
            fs::write(gate, "").expect("room");
            let asked = (1..4).find(|host| *host != victim).expect("one of two");
            let result = lan.devices[asked].result(&id, PATIENCE);
            assert_eq!(
                (&result["status"], &result["device"]),
                (&"completed".into(), &NAMES[second].into()),
                "{result:#}"
            );
            let shown = lan.devices[asked].show(&id).expect("it is there");
            assert_eq!(attempts(&shown).len(), 2, "{shown:#}");
            assert_eq!(attempts(&shown)[0]["device"], NAMES[victim], "{shown:#}");
            assert_eq!(leases_in_history(&lan.devices[asked], &id).len(), 2);
            assert!(took <= allowed, "{took:?}, more than {allowed:?}");
            lan.start(&[victim]);
            lan.all_see_all();
        }
    }
}
