//! Tasks go to their data, uploads keep to their owner's limit, and a terminal shows how far the files are.

use crate::map::shell;
use crate::trio::{NAMES, PATIENCE, Trio};
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::path::Path;

/// Runs a script that must succeed, and returns what it printed.
fn run(node: &Device, here: &Path, script: &str) -> String {
    let said = finish(shell(node, here, script), b"");
    assert_eq!(said.code, 0, "{script}: {said:?}");
    said.out
}

/// Three devices with the same score: each has completed a command, and none sees how busy this machine is. Only a slow
/// round trip and a task that has just ended can cost one 0.14, which is less than the cost of fetching 40 MB.
fn equal_devices(here: &Path) -> Trio {
    let trio = Trio::start(&["--allow", "command"]);
    run(&trio.nodes[0], here, "rc-node exec --all -- true");
    trio
}

/// The bytes that each device would fetch for the last task, in the order of [`NAMES`].
fn would_fetch(node: &Device) -> [Option<u64>; 3] {
    let explained = node.json(&["explain", "last"]);
    let rows = explained["rows"].as_array().expect("rows");
    NAMES.map(|name| rows.iter().find(|row| row["device"] == name).expect("a row")["fetch"]["bytes"].as_u64())
}

#[test]
#[ignore = "takes long"]
fn a_command_runs_where_its_file_is_and_explain_says_what_others_would_fetch() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = equal_devices(here.path());
    let (attic, here) = (&trio.nodes[0], here.path());
    run(attic, here, "head -c 40000000 /dev/urandom > film");
    let on = |line: &str| {
        run(attic, here, line);
        attic.json(&["show", "last"])["device"].clone()
    };
    for line in ["rc-node exec --in film -- true", "rc-node map 'test -s {}' film"].repeat(2) {
        assert_eq!(on(line), "attic", "{line}");
        assert_eq!(would_fetch(attic), [None, Some(40_000_000), Some(40_000_000)], "{line}");
    }
    let table = attic.say(&["explain", "last"]).out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(table.contains("suitable; would fetch 38.1 MiB, about 8 s"), "{table}");

    assert_eq!(on("rc-node exec --only-device barn --in film -- true"), "barn");
    assert_eq!(on("rc-node exec --exclude-device attic --in film -- true"), "barn");
    until("barn announces the file", PATIENCE, || match would_fetch(attic) {
        [None, None, Some(_)] => Ok(()),
        other => Err(format!("{other:?}")),
    });
    on("echo small > note; rc-node exec --in note -- true");
    assert_eq!(would_fetch(attic), [None; 3]);
}

#[test]
#[ignore = "takes long"]
fn the_steps_of_a_flow_follow_their_files() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = equal_devices(here.path());
    let step = |n: u32| {
        let mut payload = json!({ "command": format!("head -c 40000000 /dev/urandom > {n}"), "out": [n.to_string()] });
        let mut requirements = json!({ "only_devices": ["barn"] });
        if n > 0 {
            payload["in"] = format!("{{{{tasks.s{}.result.files}}}}", n - 1).into();
            // The second disk of a result is that of the device which accepted the task.
            requirements = json!({ "exclude_devices": ["attic"] });
        }
        (format!("s{n}"), json!({ "task_type": "command", "payload": payload, "requirements": requirements }))
    };
    let flow = json!({ "tasks": serde_json::Map::from_iter((0..5).map(step)) });
    std::fs::write(here.path().join("flow.json"), flow.to_string()).expect("room");
    run(&trio.nodes[0], here.path(), "rc-node flow run flow.json --wait");
    let tasks = trio.nodes[0].json(&["ps", "--limit", "5"]);
    let devices: Vec<_> = tasks.as_array().expect("a list").iter().map(|task| &task["device"]).collect();
    assert_eq!(devices, [&json!("barn"); 5]);
}

#[test]
fn an_upload_limit_delays_files_and_no_small_task_and_the_bytes_are_counted() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let trio = Trio::start(&["--allow", "command"]);
    let (attic, here) = (&trio.nodes[0], here.path());
    let count = |node: &Device, field: &str| node.json(&["status"])[field].as_u64().expect("a number");
    run(attic, here, "rc-node policy set upload.max=50kB/s; head -c 20000000 /dev/urandom > film");
    let submit = r#"rc-node submit command --payload '{"argv":["true"]}' --in film --only-device barn --ack 1"#;
    let id = run(attic, here, submit);
    until("the transfer has begun", PATIENCE, || {
        (count(attic, "blob_bytes_out") > 0).then_some(()).ok_or_else(String::new)
    });
    attic.submit(&["echo", "--only-device", "barn", "--wait"]);
    assert!(count(attic, "blob_bytes_out") < 5_000_000, "that takes 100 s");
    run(attic, here, "rc-node policy set upload.max=off");
    assert_eq!(attic.result(id.trim(), PATIENCE)["status"], "completed");
    let metric = |node: &Device, name: &str| -> u64 {
        let text = node.say(&["metrics"]).out;
        text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect("a line")
    };
    assert!(metric(attic, "rcnode_blobs_sent_bytes_total") >= 20_000_000);
    assert!(metric(&trio.nodes[1], "rcnode_blobs_received_bytes_total") >= 20_000_000);
    assert_eq!(attic.json(&["status"])["blob_bytes_in"], Value::from(0));
}

/// The lines that a command draws on a terminal of this width.
fn drawn(node: &Device, here: &Path, columns: usize, line: &str) -> Vec<String> {
    std::fs::write(here.join("typed"), format!("stty cols {columns} rows 24; {line}")).expect("room");
    let screen = run(node, here, "script -qec 'sh -e typed' /dev/null");
    let lines = screen.split("\x1b[?7l").skip(1).filter_map(|line| line.split_once("\x1b[?7h"));
    lines.map(|(line, _)| line.to_owned()).collect()
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn a_terminal_shows_a_bar_for_each_slow_step_and_pipes_and_json_show_none() {
        let here = tempfile::tempdir().expect("a temporary directory");
        let trio = Trio::start(&["--allow", "command", "--policy", "upload.max=1MiB"]);
        let (attic, here) = (&trio.nodes[0], here.path());
        let has_bar = |lines: &[String], what: &str| {
            let is_bar =
                |line: &String| line.starts_with(what) && line.contains(" of 3.0 MiB, ") && line.ends_with(" left");
            assert!(lines.iter().any(is_bar), "{what}: {lines:#?}");
        };
        let new = "head -c 3M /dev/urandom > film";
        let exec = format!("{new}; rc-node exec --only-device barn --in film --out copy -- sh -c 'tac film > copy'");
        let lines = drawn(attic, here, 100, &exec);
        has_bar(&lines, "barn fetches files [");
        has_bar(&lines, "fetching results [");

        let submit = format!(r#"{new}; rc-node submit command --payload '{{"argv":["true"]}}' --in film"#);
        has_bar(&drawn(attic, here, 100, &submit), "copying to ");
        let lines = drawn(attic, here, 24, &submit);
        assert!(lines.iter().any(|line| line.ends_with(" of 3.0 MiB")), "{lines:#?}");
        assert!(lines.iter().all(|line| line.chars().count() < 24), "{lines:#?}");

        let slow_input = "(head -c 1M /dev/zero; sleep 2) | rc-node exec --only-device attic -i -- true";
        let lines = drawn(attic, here, 80, slow_input);
        assert!(lines.iter().any(|line| line.starts_with("storing files: 1.0 MiB")), "{lines:#?}");

        let submit = submit.replace("3M", "2M");
        assert_eq!(drawn(attic, here, 100, &format!("{submit} -o json")), [""; 0]);
        let piped = finish(shell(attic, here, &submit), b"");
        assert!(piped.code == 0 && !piped.err.contains("MiB"), "{piped:?}");
    }
}
