//! Schedules: runs start when they are due on whichever devices are online, once for each due time.

pub(crate) mod missed_runs;
mod wrong_clocks;

use crate::map::session;
use crate::trio::{NAMES, PATIENCE, Trio, device, transcript};
use insta::assert_snapshot;
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

/// The runs of a schedule, oldest first, as the device at `at` knows them.
fn runs(trio: &Trio, at: usize, name: &str) -> Result<Vec<Value>, String> {
    let history = trio.nodes[at].get(&format!("/v1/schedules/{name}/history"))?;
    let mut runs = history.as_array().cloned().ok_or_else(|| format!("{history:#}"))?;
    runs.reverse();
    Ok(runs)
}

/// Waits until a schedule has runs with these statuses, from the first one on.
pub fn statuses(trio: &Trio, at: usize, name: &str, expected: &[&str]) -> Vec<Value> {
    let (runs, _) = until(&format!("{name} has the runs {expected:?}"), PATIENCE, || {
        let runs = runs(trio, at, name)?;
        let is_so = runs.len() >= expected.len()
            && runs.iter().zip(expected).all(|(run, word)| word.is_empty() || run["status"] == *word);
        if is_so { Ok(runs) } else { Err(format!("{runs:#?}")) }
    });
    runs
}

#[test]
#[ignore = "takes long"]
fn runs_are_due_once_also_when_devices_are_lost() {
    let mut trio = Trio::start(&["--allow", "command"]);
    let said = trio.nodes[0].say(&["schedule", "add", "hello", "every 10s", "--zone", "UTC", "--", "echo", "hi"]);
    assert_eq!((said.code, said.out.lines().count()), (0, 5), "the next five runs: {said:?}");
    let first = statuses(&trio, 2, "hello", &["completed"]);
    let id = first[0]["task_id"].as_str().expect("an id");
    assert_eq!(trio.nodes[1].result(id, PATIENCE)["stdout"], "hi\n");

    // One device is left. It must find out alone what is due, and what the others have done.
    trio.nodes[0].kill();
    statuses(&trio, 2, "hello", &["completed", "completed"]);
    trio.nodes[1].kill();
    let runs = statuses(&trio, 2, "hello", &["completed"; 4]);
    let times: BTreeSet<_> = runs.iter().map(|run| run["due_at"].as_str().expect("a due time")).collect();
    let tasks: BTreeSet<_> = runs.iter().map(|run| run["task_id"].as_str().expect("a task")).collect();
    assert_eq!((times.len(), tasks.len()), (runs.len(), runs.len()), "{runs:#?}");

    // Nothing is due while it is paused, and the log stays.
    assert_eq!(trio.nodes[2].say(&["schedule", "pause", "hello"]).code, 0);
    let paused = trio.nodes[2].json(&["schedule", "show", "hello"]);
    assert_eq!((&paused["paused"], &paused["next"]), (&json!(true), &json!([])), "{paused:#}");
    assert_eq!(paused["task"]["payload"], json!({"argv": ["echo", "hi"]}), "{paused:#}");
    assert_eq!(trio.nodes[2].say(&["schedule", "resume", "hello"]).code, 0);
    let shown = trio.nodes[2].json(&["schedule", "ls"]);
    assert_eq!(
        (shown[0]["next"].as_array().map(Vec::len), &shown[0]["runs"]),
        (Some(5), &json!("echo hi")),
        "{shown:#}"
    );
    assert_eq!(trio.nodes[2].say(&["schedule", "rm", "hello"]).code, 0);
    assert_eq!(trio.nodes[2].json(&["schedule", "ls"]), json!([]));
    let said = trio.nodes[2].say(&["schedule", "run", "hello"]);
    assert_snapshot!(said, @r#"
    exit code 3
    --- stderr
    error: there is no such schedule
      why: no schedule is named "hello"
      try: `rc-node schedule ls` lists them
    "#);
    assert_eq!(trio.nodes[2].json(&["status"])["tasks_open"], 0, "what stores schedules is no task of the user");
}

#[test]
fn a_schedule_keeps_its_device_when_names_change() {
    let trio = Trio::start(&[]);
    let add = ["schedule", "add", "tidy", "@yearly", "--only-device", "barn", "--type", "echo", "-p", "message=hi"];
    assert_eq!(trio.nodes[0].say(&add).code, 0);
    assert_eq!(trio.nodes[1].say(&["name", "granary"]).code, 0);
    let said = trio.nodes[0].say(&["schedule", "run", "tidy"]);
    assert_eq!(said.code, 0, "{said:?}");
    statuses(&trio, 0, "tidy", &["completed"]);
}

#[test]
fn a_short_id_among_many_schedules_is_ambiguous() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], &[]);
    node.start();
    for number in 0..16 {
        let said = node.say(&["schedule", "add", &format!("s{number}"), "@yearly", "--type", "echo", "-p", "n=1"]);
        assert_eq!(said.code, 0, "{said:?}");
    }
    let id = node.submit(&["echo", "-p", "n=1"]);
    let said = node.say(&["show", &id[..4]]);
    assert_snapshot!(said.masking(r#"with "\w+""#, "with [PREFIX]"), @"
    exit code 8
    --- stderr
    error: the id or name is ambiguous
      why: at least 16 ids start with [PREFIX]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
           [ID]
      try: give more characters of the id
    ");
}

#[test]
fn flows_templates_and_every_device_can_be_scheduled() {
    let trio = Trio::start(&["--allow", "command"]);
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("flow.json");
    let flow = json!({"variables": {"n": null}, "tasks": {
        "a": {"task_type": "echo", "payload": "{{n}}"},
        "b": {"task_type": "echo", "payload": "{{tasks.a.result}}"}
    }});
    fs::write(&file, flow.to_string()).expect("room");
    let file = file.to_str().expect("UTF-8");
    assert_eq!(trio.nodes[0].say(&["template", "add", "pair", file]).code, 0);
    let add = ["schedule", "add", "x", "@daily", "--flow", file, "--set", "n=7", "--timeout", "5s"];
    let refused = trio.nodes[0].say(&add);
    assert_snapshot!(refused, @"
    exit code 2
    --- stderr
    error: --flow and --template take no flags for tasks
      try: write them into the flow; only --submitter and --with apply to all of its tasks
    ");
    for (name, work, tasks) in [
        ("flow", &["--flow", file, "--set", "n=7"][..], 2),
        ("template", &["--template", "pair", "--set", "n=7"], 2),
        ("all", &["--all", "--", "true"], 3),
    ] {
        let said = trio.nodes[0].say(&[&["schedule", "add", name, "@yearly"], work].concat());
        assert_eq!(said.code, 0, "{name}: {said:?}");
        let id = trio.nodes[1].say(&["schedule", "run", name]).out;
        let batch = trio.nodes[2].json(&["batch", "show", id.trim(), "--wait=120s"]);
        assert_eq!((&batch["total"], &batch["completed"]), (&json!(tasks), &json!(tasks)), "{name}: {batch:#}");
        let shown = trio.nodes[2].json(&["schedule", "show", name]);
        assert_eq!(
            (&shown["last"]["status"], &shown["last"]["due_at"]),
            (&json!("completed"), &Value::Null),
            "{shown:#}"
        );
    }
    let cases: &[&[&str]] = &[
        &["0 25 * * *", "--", "true"],
        &["@daily", "--zone", "Nowhere", "--", "true"],
        &["at 2020-01-01", "--", "true"],
        &["@daily"],
        &["@daily", "--set", "n=1", "--", "true"],
        &["@daily", "--payload", "{}", "--", "true"],
        &["@daily", "--payload", "{}", "--template", "pair", "--set", "n=1"],
        &["@daily", "--type", "sleep", "-p", "duration=soon"],
    ];
    assert_snapshot!("invalid_schedules", transcript(&trio.nodes[0], &["schedule", "add", "bad"], cases));
    assert_eq!(trio.nodes[1].json(&["schedule", "ls"]).as_array().map(Vec::len), Some(3));
}

#[test]
fn the_session_in_the_manual_works() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = Trio::start(&["--allow", "command"]);
    let said = session(&trio.nodes[0], here.path(), "schedules", "A first schedule");
    assert_snapshot!(said.masking(r"\w{3} [\d-]{10} 02:00 CES?T", "[DAY] 02:00 [CET OR CEST]").masking(" {2,}", "  ").masking("hello on .*", "hello on [DEVICES]"), @"
    exit code 0
    --- stdout
    [DAY] 02:00 [CET OR CEST]
    [DAY] 02:00 [CET OR CEST]
    [DAY] 02:00 [CET OR CEST]
    [DAY] 02:00 [CET OR CEST]
    [DAY] 02:00 [CET OR CEST]
    [ID]
    hello
    SCHEDULE  WHEN  NEXT  LAST  RUNS
    hello  0 2 * * *  [DAY] 02:00 [CET OR CEST]  completed  echo hello
    --- stderr
    rc-node: each run starts without the files that earlier runs wrote; --here keeps them
    stored hello on [DEVICES]
    ");
    assert_eq!(trio.nodes[1].json(&["schedule", "ls"]), json!([]));
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn a_run_that_was_due_while_no_device_was_there_follows_once() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut node = device(&dir, NAMES[0], &[]);
        node.start();
        let echo = ["--type", "echo", "-p", "n=1"];
        let said = node.say(&[&["schedule", "add", "often", "every 10s"], &echo[..]].concat());
        assert_eq!(said.code, 0, "{said:?}");
        let third = node.json(&["schedule", "show", "often"])["next"][2].as_str().expect("a time").to_owned();
        node.kill();
        until("three due times are over", PATIENCE, || {
            let now = Command::new("date").args(["-u", "+%Y-%m-%dT%H:%M:%S"]).output().expect("date works").stdout;
            let now = String::from_utf8(now).expect("UTF-8");
            if now.trim() > &third[..19] { Ok(()) } else { Err(now) }
        });
        node.start();
        let (runs, _) = until("a run follows", PATIENCE, || {
            let runs = node.get("/v1/schedules/often/history")?;
            if runs[0]["status"] == "completed" { Ok(runs) } else { Err(format!("{runs:#}")) }
        });
        assert_eq!(runs.as_array().map(Vec::len), Some(1), "{runs:#}");
        assert!(runs[0]["due_at"].as_str() >= Some(&third), "the latest one: {runs:#}");
    }

    #[test]
    #[ignore = "takes long"]
    fn a_run_that_takes_too_long_is_waited_for_replaced_or_left_alone() {
        let trio = Trio::start(&[]);
        for (overlap, seconds) in [("skip", "300"), ("replace", "300"), ("queue", "12")] {
            let duration = format!("duration={seconds}");
            let add =
                ["schedule", "add", overlap, "every 10s", "--overlap", overlap, "--type", "sleep", "-p", &duration];
            let said = trio.nodes[0].say(&add);
            assert_eq!(said.code, 0, "{said:?}");
        }
        let skipped = statuses(&trio, 1, "skip", &["running", "skipped"]);
        assert_eq!(skipped[1]["detail"], "the previous run was still going");
        until("a run is replaced", PATIENCE, || {
            let runs = runs(&trio, 1, "replace")?;
            runs.iter().any(|run| run["status"] == "cancelled").then_some(()).ok_or(format!("{runs:#?}"))
        });
        let queued = statuses(&trio, 1, "queue", &["completed", "completed"]);
        let time = |run: &Value, of: &str| {
            let task = trio.nodes[1].json(&["result", run["task_id"].as_str().expect("an id")]);
            task[of].as_str().unwrap_or_else(|| panic!("{task:#}")).to_owned()
        };
        assert!(time(&queued[0], "finished_at") <= time(&queued[1], "started_at"), "one after the other");
    }
}
