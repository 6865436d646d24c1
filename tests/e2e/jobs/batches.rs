//! Batches: many tasks are submitted, shown, cancelled and retried as one, on any device.

use crate::trio::{PATIENCE, Trio};
use insta::assert_snapshot;
use rc_rig::depth::amount;
use rc_rig::device::finish;
use rc_rig::wait::until;
use serde_json::json;
use std::fmt::Write as _;
use std::fs;

#[test]
#[ignore = "takes long"]
fn thousands_of_tasks_are_one_request_and_failed_ones_are_listed_and_retried() {
    let tasks = amount(10_000_u64, 1_000);
    let a_tenth = tasks / 10;
    let mut trio = Trio::start(&[]);
    let mut lines = String::new();
    for n in 0..tasks {
        let task = if n % a_tenth == 7 {
            json!({"task_type": "python_eval", "name": format!("bad-{n}"), "payload": {"expression": "1/0"}})
        } else {
            json!({"task_type": "echo", "payload": n})
        };
        let _ = writeln!(lines, "{task}");
    }
    let submit = trio.nodes[0].command(&["batch", "submit", "-", "--name", "many", "--wait=500s", "-o", "json"]);
    let said = finish(submit, lines.as_bytes());
    assert_eq!(said.code, 9, "{said:?}");
    let batch = said.json();
    let counts = ["total", "completed", "failed"].map(|field| batch[field].as_u64());
    assert_eq!(counts, [tasks, tasks - 10, 10].map(Some), "{batch:#}");
    let id = batch["batch_id"].as_str().expect("an id").to_owned();
    trio.nodes[0].kill();
    for node in &trio.nodes[1..] {
        let shown = node.json(&["batch", "show", &id]);
        assert_eq!((&shown["failed"], &shown["name"]), (&json!(10), &json!("many")), "{shown:#}");
        let failed: Vec<_> =
            shown["tasks"].as_array().expect("a list").iter().map(|task| task["index"].as_u64()).collect();
        assert_eq!(failed, (0..10).map(|n| Some(n * a_tenth + 7)).collect::<Vec<_>>(), "{shown:#}");
        assert_eq!(
            (&shown["tasks"][0]["name"], &shown["tasks"][0]["error"]["class"]),
            (&json!("bad-7"), &json!("task_error"))
        );
    }
    // A device that was too busy to answer may have been taken for dead, and then a task has run twice.
    let runs = |task: &str| {
        let shown = trio.nodes[2].json(&["show", task]);
        let attempts = shown["attempts"].as_array().into_iter().flatten();
        attempts.filter(|attempt| attempt["outcome"] == "task_error").count()
    };
    let bad = trio.nodes[2].json(&["batch", "show", &id])["tasks"][0]["task_id"].as_str().expect("an id").to_owned();
    let before = runs(&bad);
    let again = trio.nodes[1].say(&["batch", "retry-failed", &id, "-o", "json"]);
    assert_eq!((again.code, again.json()["tasks"].as_u64()), (0, Some(10)), "{again:?}");
    let said = trio.nodes[2].say(&["batch", "show", &id, "--wait=120s", "-o", "json"]);
    assert_eq!(said.code, 9, "{said:?}");
    assert!(
        before > 0 && runs(&bad) > before,
        "those that failed ran again: {:#}",
        trio.nodes[2].json(&["show", &bad])
    );
}

#[test]
fn a_batch_is_cancelled_as_one_and_by_anybody() {
    let trio = Trio::start(&[]);
    let tasks = json!({"task_type": "sleep", "payload": {"duration": 600}}).to_string().repeat(300);
    let said = finish(trio.nodes[0].command(&["batch", "submit", "-", "-o", "id"]), tasks.as_bytes());
    assert_eq!(said.code, 0, "{said:?}");
    let id = said.out.trim();
    until("some run", PATIENCE, || {
        let shown = trio.nodes[1].json(&["batch", "show", id, "--tasks", "open", "--limit", "3"]);
        assert_eq!(shown["total"], 300);
        let running = shown["by_status"]["running"].as_u64().unwrap_or(0);
        if running > 0 && shown["more"] == true { Ok(()) } else { Err(format!("{shown:#}")) }
    });
    let done = trio.nodes[2].json(&["batch", "cancel", id]);
    assert_eq!((&done["tasks"], &done["refused"]), (&json!(300), &json!(0)), "{done:#}");
    let said = trio.nodes[1].say(&["batch", "show", id, "--wait=120s", "-o", "json"]);
    assert_eq!((said.code, &said.json()["by_status"]), (1, &json!({"cancelled": 300})), "{said:?}");
}

#[test]
fn lines_and_numbers_become_commands() {
    let trio = Trio::start(&["--allow", "command"]);
    let array = ["batch", "submit", "--array", "1-9:4", "--wait=120s", "-o", "json", "--", "test", "{}", "-ne", "5"];
    let said = trio.nodes[0].say(&array);
    let batch = said.json();
    assert_eq!((said.code, &batch["completed"], &batch["tasks"][0]["index"]), (9, &json!(2), &json!(1)), "{said:?}");
    let lines = trio.nodes[0].command(&["batch", "submit", "--each-line", "--wait=120s", "-o", "id", "--", "echo"]);
    let said = finish(lines, b"one\n\ntwo words\n");
    assert_eq!(said.code, 0, "{said:?}");
    let ids = trio.nodes[0].say(&["batch", "show", said.out.trim(), "--tasks", "all", "-o", "id"]).out;
    assert_eq!(ids.lines().count(), 2, "{ids}");
    let last = ids.lines().last().expect("two ids").to_owned();
    assert_eq!(trio.nodes[2].result(&last, PATIENCE)["result"]["stdout"], "two words\n");
}

#[test]
fn submitting_tasks_that_no_device_may_run_warns_at_once() {
    let trio = Trio::start(&[]);
    let said = trio.nodes[0].say(&["batch", "submit", "--array", "1-3", "--", "true"]);
    assert_snapshot!(said.masking("stored on .*", "stored on [DEVICES]").masking("attic|barn|cellar", "[DEVICE]"), @"
    exit code 7
    --- stdout
    [ID]
    --- stderr
    3 tasks, stored on [DEVICES]
    no suitable device now: closest match is [DEVICE]: task type command is not allowed by the device's owner; on [DEVICE], run: rc-node allow command
    the task starts when a device becomes available; see: rc-node explain [ID]
    ");
    // Also if only some tasks fit no device, and the first one does.
    let tasks = b"{\"task_type\":\"echo\"}\n{\"task_type\":\"command\",\"payload\":{\"argv\":[\"true\"]}}\n";
    let said = finish(trio.nodes[0].command(&["batch", "submit", "-", "-o", "json"]), tasks);
    assert_snapshot!(said.lines_with("^no suitable").masking("attic|barn|cellar", "[DEVICE]"), @"
    exit code 7
    --- stderr
    no suitable device now: closest match is [DEVICE]: task type command is not allowed by the device's owner; on [DEVICE], run: rc-node allow command (1 of 2 tasks)
    ");
    assert_eq!(said.json()["unfit"][0]["task_id"], said.json()["task_ids"][1]);
}

#[test]
fn a_batch_has_one_key_and_one_trace_and_last_survives_a_restart() {
    let mut trio = Trio::start(&[]);
    let tasks = b"{\"task_type\":\"echo\"}\n{\"task_type\":\"echo\",\"payload\":1}\n";
    let submit = |trio: &Trio, at: usize, more: &[&str]| {
        let mut command = trio.nodes[at].command(&[&["batch", "submit", "-", "-o", "json"], more].concat());
        command.env("RC_TRACEPARENT", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
        let said = finish(command, tasks);
        assert_eq!(said.code, 0, "{said:?}");
        said.json()
    };
    let plain = submit(&trio, 0, &[]);
    assert_eq!(plain["trace_id"], "4bf92f3577b34da6a3ce929d0e0e4736");
    let keyed = submit(&trio, 0, &["--idempotency-key", "nightly"]);
    let again = submit(&trio, 1, &["--idempotency-key", "nightly"]);
    assert_eq!((&again["batch_id"], &again["task_ids"]), (&keyed["batch_id"], &keyed["task_ids"]), "the same batch");
    let traces = keyed["task_ids"].as_array().expect("a list").iter().map(|id| {
        let task = trio.nodes[2].json(&["show", id.as_str().expect("an id")]);
        task["trace_id"].clone()
    });
    assert!(traces.into_iter().all(|trace| trace == keyed["trace_id"]), "one trace: {keyed:#}");
    let other = submit(&trio, 1, &[]);
    let listed = trio.nodes[2].json(&["batch", "ls"]);
    let listed: Vec<_> = listed.as_array().expect("a list").iter().map(|batch| &batch["batch_id"]).collect();
    assert_eq!(listed, [&other, &keyed, &plain].map(|batch| &batch["batch_id"]), "the newest first");
    for _ in 0..2 {
        assert_eq!(trio.nodes[0].json(&["batch", "show", "last"])["batch_id"], keyed["batch_id"], "of this device");
        trio.nodes[0].kill();
        trio.nodes[0].start();
    }
}

#[test]
fn a_batch_with_one_bad_task_is_refused_as_a_whole_with_its_line() {
    let trio = Trio::start(&[]);
    let text = "{\"task_type\":\"echo\"}\n{\"task_type\":\"echo\",\"name\":\"x\"}\n{\"task_type\":\"echo\",\"after\":[\"y\"]}\n";
    let said = finish(trio.nodes[0].command(&["batch", "submit", "-"]), text.as_bytes());
    assert_snapshot!(said, @r#"
    exit code 2
    --- stderr
    error: the batch is not valid
      why: standard input:3: `after[0]`: "y" is neither a task id nor the name of an earlier task in this request
      try: correct it; nothing was submitted
    "#);
    let said =
        finish(trio.nodes[0].command(&["batch", "submit", "-"]), b"{\"task_type\":\"echo\"}\n{\"task_type\":3}\n");
    assert_snapshot!(said, @r#"
    exit code 2
    --- stderr
    error: the batch is not valid
      why: standard input:2: `task_type` must be text, not 3; write "3"
      try: correct it; nothing was submitted
    "#);
    let said = trio.nodes[0].say(&["batch", "submit", "--array", "0-1000000", "--", "true"]);
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: the batch has 1000001 tasks; the limit is 1000000
      try: let each command do several points, or submit several batches
    ");
    assert_eq!(trio.nodes[0].json(&["ps"]), json!([]));
    assert_eq!(trio.nodes[0].say(&["batch", "show", "last"]).code, 3);
}

#[test]
fn a_failed_task_is_retried_under_its_id() {
    let trio = Trio::start(&[]);
    let id = trio.nodes[0].submit(&["python_eval", "-p", "expression=1/0"]);
    assert_eq!(trio.nodes[0].result(&id, PATIENCE)["status"], "failed");
    let said = trio.nodes[2].say(&["retry", &id, "-o", "json"]);
    assert_eq!((said.code, &said.json()["task_id"]), (0, &json!(id)), "{said:?}");
    until("it ran twice", PATIENCE, || {
        let shown = trio.nodes[1].show(&id)?;
        let twice = shown["status"] == "failed" && shown["attempts"].as_array().map(Vec::len) == Some(2);
        if twice { Ok(()) } else { Err(format!("{shown:#}")) }
    });
    let id = trio.nodes[0].submit(&["echo", "-p", "n=1"]);
    trio.nodes[0].result(&id, PATIENCE);
    let said = trio.nodes[1].say(&["retry", &id]);
    assert_snapshot!(said, @"
    exit code 1
    --- stderr
    error: only failed, timed-out or cancelled tasks can be retried
      why: the task is completed
      try: to run it again, submit it again
    ");
}

#[test]
fn files_go_with_each_command_and_come_back() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = Trio::start(&["--allow", "command"]);
    fs::create_dir(here.path().join("in")).expect("room");
    for name in ["one", "two words", "[3]*"] {
        fs::write(here.path().join("in").join(name), name).expect("room");
    }
    let run = |args: &[&str], input: &[u8]| {
        let mut command = trio.nodes[0].command(&[&["batch", "submit", "--each-line"], args].concat());
        command.current_dir(here.path());
        finish(command, input)
    };
    let script = "tr a-z A-Z <\"$1\" >\"up/$2\"; cat fixed >>\"up/$2\"; echo no >other";
    fs::write(here.path().join("in/fixed"), "!").expect("room");
    let files = ["--in", "{}", "--in", "in/fixed:fixed", "--in", "in/fixed:up/x", "--out", "up/{/}", "--wait=120s"];
    let said =
        run(&[&files, &["--", "sh", "-c", script, "sh", "{}", "{/}"][..]].concat(), b"in/one\nin/two words\nin/[3]*\n");
    assert_eq!(said.code, 0, "{said:?}");
    for (name, text) in [("one", "ONE!"), ("two words", "TWO WORDS!"), ("[3]*", "[3]*!")] {
        assert_eq!(fs::read_to_string(here.path().join("up").join(name)).expect("it came back"), text);
    }
    assert_eq!(fs::read_dir(here.path().join("up")).expect("a directory").count(), 3, "only what was asked for");
    let to = here.path().join("again");
    let said = trio.nodes[2].say(&["batch", "files", "last", to.to_str().expect("UTF-8")]);
    assert_snapshot!(said, @"
    exit code 0
    --- stderr
    rc-node: not fetched, because no --out matches: other; to get the files: rc-node workdir get [ID]
    3 files written to [TMP]/again
    ");
    assert!(to.join("up/one").exists());
    let script = "touch {}.left; echo {} >same; [ {} = a ]";
    let said = run(&["--out", "*.left", "--out", "same", "--wait=120s", "--", "sh", "-c", script], b"a\nb\n");
    assert_snapshot!(said.lines_with("^error|^  why").masking(r"same\.\w+~", "same.[HASH]~"), @"
    exit code 1
    --- stderr
    error: some files were not written (written: 3)
      why: same is already the result of another task, so the result is in .rc-node-backup/same.[HASH]~
    ");
    assert!(["a.left", "b.left", "same"].iter().all(|name| here.path().join(name).exists()), "of the failed one, too");
    let said = run(&["--in", "{}", "--", "cat", "{}"], b"in/one\nin/missing\n");
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: cannot read in/missing
      why: no such file or directory
      try: check the file's name
    ");
}
