//! A command, or any other task, runs once on each device.

use crate::scheduler::queue::post;
use crate::trio::{NAMES, PATIENCE, Trio};
use insta::assert_snapshot;
use rc_rig::wait::until;
use serde_json::{Value, json};

#[test]
fn a_command_runs_on_each_device_and_says_where_it_failed() {
    let trio = Trio::start(&["--allow", "command"]);
    let exec = |more: &[&str]| trio.nodes[0].say(&[&["exec", "--all"], more].concat());
    let said = exec(&["--", "sh", "-c", "echo one; echo two >&2; printf three"]);
    assert_eq!(said.code, 0, "{said:?}");
    for name in NAMES {
        let own: Vec<_> = said.out.lines().filter(|line| line.starts_with(name)).collect();
        let expected = ["one", "three"].map(|text| format!("{name:6} | {text}"));
        assert_eq!(own, expected, "{said:?}");
        assert!(said.err.contains(&format!("{name:6} | two\n")), "{said:?}");
    }
    assert_snapshot!(said.lines_with("^rc-node: "), @"
    exit code 0
    --- stderr
    rc-node: done on 3 devices
    ");
    let said = exec(&["--exclude-devices", NAMES[1], "--out", "f", "--", "sh", "-c", "exit 3"]);
    assert_snapshot!(said, @"
    exit code 1
    --- stderr
    rc-node: no file of the command matches --out 'f'
    rc-node: done on 0 devices
    rc-node: failed: attic (the command exited with code 3), cellar (the command exited with code 3)
    ");
    let said = exec(&["--rolling", "1", "--", "false"]);
    assert_snapshot!(said, @"
    exit code 1
    --- stderr
    rc-node: done on 0 devices
    rc-node: failed: attic (the command exited with code 1)
    rc-node: not tried after that: barn, cellar
    ");
    let said = exec(&["--idempotency-key", "once", "--", "true"]);
    assert_eq!(said.code, 0, "{said:?}");
    let said = exec(&["--required-tags", "nas", "--", "true"]);
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: the request is not valid
      why: `tasks[0].each_device`: no device would run it: the cluster has no such device
    ");
}

#[test]
fn a_device_that_was_away_runs_the_command_once_when_it_returns() {
    let mut trio = Trio::start(&["--allow", "command"]);
    trio.nodes[2].kill();
    until("it is offline", PATIENCE, || {
        let seen = trio.nodes[0].sees();
        if seen.len() == 2 { Ok(()) } else { Err(format!("{seen:?}")) }
    });
    let said = trio.nodes[0].say(&["exec", "--all", "--", "true"]);
    assert_snapshot!(said, @"
    exit code 0
    --- stderr
    rc-node: done on 2 devices
    rc-node: offline: cellar
    ");
    let said = trio.nodes[0].say(&["exec", "--all", "--later", "1d", "--", "true"]);
    assert_snapshot!(said, @"
    exit code 0
    --- stderr
    rc-node: done on 2 devices
    rc-node: when they return, within 24 h 0 m (rc-node show [ID]): cellar
    ");
    // Whichever device accepted it.
    trio.nodes[2].start();
    let batch = trio.nodes[1].json(&["batch", "show", "last", "--tasks", "all", "--wait=120s"]);
    assert_eq!((&batch["total"], &batch["completed"]), (&json!(3), &json!(3)), "{batch:#}");
    for task in batch["tasks"].as_array().expect("a list") {
        let shown = trio.nodes[1].json(&["show", task["task_id"].as_str().expect("an id")]);
        assert_eq!(shown["attempts"].as_array().map(Vec::len), Some(1), "{shown:#}");
    }
}

#[test]
fn flows_and_batches_run_tasks_of_any_type_on_each_device() {
    let trio = Trio::start(&[]);
    let flow = json!({ "tasks": {
        "say": { "task_type": "echo", "payload": 1, "each_device": { "rolling": 2 } },
        "end": { "task_type": "echo", "payload": 2, "after": ["say"] }
    }});
    let (status, accepted) = post(&trio.nodes[0], "/v1/flows", &flow.to_string());
    assert_eq!(status, 202, "{accepted}");
    assert_eq!(accepted["names"], json!(["say-attic", "say-barn", "say-cellar", "end"]), "{accepted:#}");
    let devices = accepted["devices"].as_array().expect("a list");
    let ids = devices.iter().map(|share| share["task_id"].clone()).collect::<Vec<Value>>();
    assert_eq!(ids, accepted["task_ids"].as_array().expect("a list")[..3]);
    let end = accepted["task_ids"][3].as_str().expect("an id");
    assert_eq!(trio.nodes[1].result(end, PATIENCE)["status"], "completed");
    for (id, name) in ids.iter().zip(NAMES) {
        assert_eq!(trio.nodes[2].json(&["show", id.as_str().expect("an id")])["device"], name);
    }
    let single = json!({ "task_type": "echo", "each_device": true }).to_string();
    let (status, problem) = post(&trio.nodes[0], "/v1/tasks", &single);
    assert!(status == 400 && problem["detail"].as_str().is_some_and(|why| why.contains("batches")), "{problem}");
    let uses = json!({ "tasks": [
        { "task_type": "echo", "name": "a", "each_device": true },
        { "task_type": "echo", "after": ["a"], "payload": "{{tasks.a.result}}" }
    ]});
    let (status, problem) = post(&trio.nodes[0], "/v1/batches", &uses.to_string());
    assert!(
        status == 400 && problem["detail"].as_str().is_some_and(|why| why.contains("several results")),
        "{problem}"
    );
}
