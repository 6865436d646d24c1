//! Requests of real sizes: batches that are submitted in parts, groups after groups, long payloads.

use crate::trio::{PATIENCE, Trio, device};
use insta::assert_snapshot;
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;

/// Tasks in a part of the batches of [`lines`].
pub const PART: u64 = 140;

/// A batch as JSON lines, with payloads so long that few tasks fill a part.
pub fn lines(tasks: u64, task: impl Fn(u64) -> (&'static str, Value)) -> String {
    let line = |n| {
        let ((task_type, mut payload), spaces) = (task(n), " ".repeat(60_000));
        let after = payload.as_object_mut().and_then(|fields| fields.remove("after")).unwrap_or_default();
        let payload = payload.to_string().replacen('{', &format!("{{{spaces}"), 1);
        format!(r#"{{"task_type": "{task_type}", "name": "t{n}", "after": {after}, "payload": {payload}}}"#) + "\n"
    };
    "{\"name\": \"sweep\"}\n".to_owned() + &(0..tasks).map(line).collect::<String>()
}

pub fn post(node: &Device, headers: &str, lines: &str) -> Value {
    let headers = format!("Content-Type: application/jsonl\r\n{headers}");
    node.api().call_with("POST", "/v1/batches", &headers, lines, 4 * PATIENCE).expect("an answer").json()
}

fn counts(batch: &Value) -> [u64; 4] {
    ["total", "completed", "failed", "cancelled"].map(|field| batch[field].as_u64().expect("a count"))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no string"))
}

#[test]
fn a_batch_with_a_key_is_not_cancelled_because_its_first_part_has_no_room() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--queue-max", "40"]);
    node.start();
    assert_eq!(node.say(&["policy", "pause"]).code, 0);
    let accepted = post(&node, "Idempotency-Key: k\r\n", &lines(PART + 1, |_| ("echo", json!({}))));
    assert_eq!(accepted["total"], PART + 1, "{accepted}");
    assert_eq!(node.say(&["policy", "resume"]).code, 0);
    assert_eq!(counts(&node.json(&["batch", "show", "k", "--wait=300s"])), [PART + 1, PART + 1, 0, 0]);
}

#[test]
#[ignore = "needs much CPU time"]
fn one_command_takes_more_points_than_one_request_holds() {
    let trio = Trio::alone();
    let node = &trio.nodes[0];
    let said = node.say(&["batch", "submit", "--array", "1-25000", "-o", "json", "--", "true"]);
    assert_eq!((said.code, &said.json()["unfit"][0]["tasks"]), (7, &json!(25_000)), "{}", said.err);
    assert_eq!(node.json(&["batch", "show", "last"])["by_status"], json!({ "waiting": 25_000 }));
    assert_eq!(node.json(&["status"])["tasks_open"], 10_000);

    let lines = "{\"task_type\": \"echo\"}\n".repeat(15_000);
    let submit = |last: &str| finish(node.command(&["batch", "submit", "-"]), format!("{lines}{last}").as_bytes());
    assert_snapshot!(submit(r#"{"task_type": "sleep"}"#), @"
    exit code 2
    --- stderr
    error: the request is not valid
      why: standard input:15001: `payload`: field `duration` is missing
    ");
    assert_snapshot!(submit("7"), @"
    exit code 2
    --- stderr
    error: the batch is not valid
      why: standard input:15001: `task` must be an object, not 7
      try: correct it; nothing was submitted
    ");
    assert_eq!(node.json(&["batch", "ls"]).as_array().map(Vec::len), Some(1), "nothing of them was accepted");
}

#[test]
#[ignore = "takes long"]
fn a_barrier_between_groups_is_no_task_of_the_user() {
    let trio = Trio::alone();
    let (node, each) = (&trio.nodes[0], Vec::from_iter(0..110));
    // One task of the first group waits for a task that is cancelled.
    assert_eq!(node.say(&["policy", "pause"]).code, 0);
    let gate = node.submit(&["echo"]);
    let flow = json!({ "groups": { "first": ["many", "one"] }, "tasks": {
        "many": { "task_type": "echo", "each": each },
        "one": { "task_type": "echo", "after": gate },
        "second": { "task_type": "echo", "each": each, "after": "first" },
    } });
    let accepted = finish(node.command(&["flow", "run", "-", "-o", "json"]), flow.to_string().as_bytes()).json();
    let lengths = ["task_ids", "names"].map(|field| accepted[field].as_array().map(Vec::len));
    assert_eq!((&accepted["total"], lengths), (&json!(221), [Some(221); 2]), "{accepted}");
    assert_eq!((node.say(&["cancel", &gate]).code, node.say(&["policy", "resume"]).code), (0, 0));
    let ended = || node.say(&["flow", "show", "last", "--wait=120s", "-o", "json"]).json();
    let failed = ended();
    assert_eq!(counts(&failed), [221, 110, 111, 0]);
    let last = &failed["tasks"][220];
    assert_eq!((&last["name"], &last["after"]), (&json!("second-109"), &json!(["first"])));
    assert_eq!(last["error"]["message"], "dependency `first` did not complete: failed");

    // Retrying a task retries its barrier, and so does retrying the flow.
    assert_eq!(node.say(&["retry", text(&last["task_id"])]).code, 0);
    let barrier = node.show(text(&last["task_id"])).expect("the task")["after"][0].clone();
    assert_ne!(node.show(text(&barrier)).expect("the barrier")["status"], "failed");
    assert_eq!(counts(&ended()), [221, 110, 111, 0]);
    assert_eq!(node.say(&["retry", &gate]).code, 0);
    assert_eq!(node.json(&["batch", "retry-failed", "last"])["tasks"], 111);
    let done = ended();
    assert_eq!(counts(&done), [221, 221, 0, 0]);
    let tasks = done["tasks"].as_array().expect("tasks");
    let first_ended = tasks[..111].iter().map(|task| text(&task["finished_at"])).max();
    assert!(tasks[111..].iter().all(|task| Some(text(&task["started_at"])) >= first_ended), "{done}");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs much CPU time"]
    fn a_long_payload_that_is_only_passed_on_takes_a_few_times_its_length() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let config = dir.path().join("config.toml");
        fs::write(&config, "[handlers.count]\ncommand = [\"wc\", \"-c\"]\n").expect("a file");
        let mut node = device(&dir, "attic", &["--config", config.to_str().expect("text")]);
        node.start();
        let is_node = |process: &PathBuf| {
            fs::read_to_string(process.join("cmdline")).is_ok_and(|line| line.contains(&*config.to_string_lossy()))
        };
        let process = fs::read_dir("/proc").expect("processes").flatten().map(|entry| entry.path()).find(is_node);
        let peak_kb = || {
            let status = fs::read_to_string(process.as_ref().expect("a node").join("status")).expect("it runs");
            let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("a line");
            line.trim_end_matches("kB").trim().parse::<usize>().expect("a number")
        };
        let (before, rows) = (peak_kb(), format!("[{}0]", r#"{"a":1},"#.repeat(500_000)));
        let submit = |task_type| {
            finish(node.command(&["submit", task_type, "--payload", "-", "--wait", "-o", "json"]), rows.as_bytes())
        };
        let said = submit("echo");
        assert_eq!(said.json()["result"].as_array().map(Vec::len), Some(500_001), "{}", said.err);
        assert_eq!(submit("count").json()["result"], rows.len());
        let refused = submit("sleep").json();
        assert_eq!(refused["error"]["message"], "the payload has 1000002 values; the limit for `sleep` is 200000");
        until("it is shown", PATIENCE, || node.show(text(&refused["task_id"])));
        assert!((peak_kb() - before) * 1_000 < 20 * rows.len(), "{before} kB, then {} kB", peak_kb());
    }

    #[test]
    #[ignore = "needs much CPU time"]
    fn a_batch_in_parts_goes_on_without_the_device_that_accepted_it() {
        let (mut trio, tasks) = (Trio::start(&["--keep-tasks", "50"]), 3 * PART + 10);
        trio.nodes.iter().for_each(|node| assert_eq!(node.say(&["policy", "pause"]).code, 0));
        let task = |n| match n {
            _ if n == 2 * PART + 5 => ("python_eval", json!({ "expression": "1/0" })),
            _ if n == tasks - 1 => ("echo", json!({ "n": "{{tasks.t1.result.n}}", "after": ["t1"] })),
            _ => ("echo", json!({ "n": n })),
        };
        let accepted = post(&trio.nodes[0], "", &lines(tasks, task));
        let (id, ids) = (text(&accepted["batch_id"]), accepted["task_ids"].as_array().expect("ids"));
        assert_eq!((&accepted["total"], ids.len() as u64), (&json!(tasks), PART), "{accepted}");
        let shown = trio.nodes[1].json(&["batch", "show", "sweep"]);
        assert_eq!((&shown["by_status"], &shown["name"]), (&json!({ "waiting": tasks }), &json!("sweep")));
        assert!(
            trio.nodes[0].json(&["status"])["tasks_open"].as_u64().expect("a count") <= PART,
            "the other parts wait"
        );

        trio.nodes[0].kill();
        trio.nodes[1..].iter().for_each(|node| assert_eq!(node.say(&["policy", "resume"]).code, 0));
        let said = trio.nodes[2].say(&["batch", "show", id, "--wait=300s", "-o", "json"]);
        assert_eq!((said.code, counts(&said.json())), (9, [tasks, tasks - 1, 1, 0]), "{said:?}");
        assert_eq!(said.json()["tasks"][0]["index"], 2 * PART + 5);
        let page =
            trio.nodes[1].get(&format!("/v1/batches/{id}?tasks=all&from={}&limit=200", 2 * PART - 1)).expect("a page");
        let listed = page["tasks"].as_array().expect("tasks");
        assert!(listed.iter().map(|task| task["index"].clone()).eq(2 * PART - 1..tasks), "{page}");
        let ids = Vec::from_iter(listed.iter().rev().take(20).map(|task| text(&task["task_id"])));
        let results = trio.nodes[2].json(&[&["wait"], &ids[..]].concat());
        assert!(
            results.as_array().expect("results").iter().map(|result| text(&result["task_id"])).eq(ids),
            "{results}"
        );
        let last = listed.last().expect("a task");
        assert_eq!(trio.nodes[1].result(text(&last["task_id"]), PATIENCE)["result"], json!({ "n": 1 }));
        assert_eq!(trio.nodes[1].json(&["batch", "ls"]).as_array().map(Vec::len), Some(1), "it is one batch");
        assert_eq!(trio.nodes[1].json(&["batch", "retry-failed", id])["tasks"], 1);
    }

    #[test]
    #[ignore = "needs much CPU time"]
    fn a_batch_in_parts_is_accepted_as_a_whole_once_and_cancelled_and_retried_as_one() {
        let (trio, tasks) = (Trio::alone(), 2 * PART + 1);
        let node = &trio.nodes[0];
        let wrong = post(node, "", &lines(tasks, |n| (if n + 1 == tasks { "sleep" } else { "echo" }, json!({}))));
        assert_eq!(wrong["detail"], format!("`tasks[{}].payload`: field `duration` is missing", tasks - 1));
        assert_eq!(node.json(&["batch", "ls"]), json!([]));

        assert_eq!(node.say(&["policy", "pause"]).code, 0);
        let keyed =
            |last: u64| post(node, "Idempotency-Key: k\r\n", &lines(tasks, |n| ("echo", json!({ "n": n == last }))));
        let (first, again) = (keyed(tasks), keyed(tasks));
        assert_eq!((&again["batch_id"], &again["task_ids"]), (&first["batch_id"], &first["task_ids"]), "{again}");
        assert_eq!(keyed(tasks - 1)["code"], "key_conflict", "only the last task differs");
        assert_eq!(node.json(&["batch", "cancel", "last"])["tasks"], tasks);
        let said = node.say(&["batch", "show", "last", "--wait=60s", "-o", "json"]);
        assert_eq!(counts(&said.json()), [tasks, 0, 0, tasks]);

        let other = post(node, "", &lines(1, |_| ("echo", json!({}))));
        assert_eq!(node.json(&["batch", "retry-failed", text(&first["batch_id"]), "--cancelled"])["tasks"], tasks);
        assert_eq!(node.say(&["policy", "resume"]).code, 0);
        assert_eq!(
            counts(&node.json(&["batch", "show", text(&first["batch_id"]), "--wait=300s"])),
            [tasks, tasks, 0, 0]
        );
        assert_eq!(
            node.json(&["batch", "show", "last"])["batch_id"],
            other["batch_id"],
            "later parts are not the last batch"
        );
    }
}
