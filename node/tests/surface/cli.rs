//! The command line as people and scripts use it: the real binary with a fake node.

use crate::fake::{PATIENCE, ServedFakeNode, serve};
use insta::assert_snapshot;
pub use rc_rig::device::CliOutput;
use serde_json::Value;
use std::path::Path;
use std::process::Stdio;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

pub fn command(dir: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rc-node"));
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("RC_NODE_") {
            command.env_remove(name);
        }
    }
    command.env("RC_NODE_CONFIG", "/dev/null").env("RC_NODE_DATA_DIR", dir).args(args).kill_on_drop(true);
    command.envs(rc_rig::settings::LOOPBACK).envs(rc_rig::settings::NO_DOWNLOADS);
    // The width of the help and the time zone must not be those of the machine.
    command.env_remove("COLUMNS").env("TZ", "UTC").stdin(Stdio::null());
    command
}

pub async fn finish(mut command: Command) -> CliOutput {
    let output = tokio::time::timeout(PATIENCE, command.output()).await.expect("in time").expect("runs");
    CliOutput {
        code: output.status.code().unwrap_or(-1),
        out: String::from_utf8(output.stdout).expect("text"),
        err: String::from_utf8(output.stderr).expect("text"),
    }
}

impl ServedFakeNode {
    pub async fn say(&self, args: &[&str]) -> CliOutput {
        finish(command(self.dir.path(), args)).await
    }

    /// Runs `prefix` with each list of further arguments, and returns all commands and their output for one snapshot.
    pub async fn transcript(&self, prefix: &[&str], cases: &[&[&str]]) -> String {
        let mut text = String::new();
        for args in cases.iter().map(|case| [prefix, case].concat()) {
            text += &self.say(&args).await.titled_with_command(&args);
        }
        text
    }
}

#[tokio::test]
async fn submit_prints_the_id_alone_and_says_how_safe_it_is() {
    let node = serve().await;
    let said = node.say(&["submit", "echo", "-p", "message=hi", "-p", "n=3", "-p", "s=3x"]).await;
    assert_snapshot!(said, @"
    exit code 0
    --- stdout
    [ID]
    --- stderr
    stored on 2 devices: attic, cellar
    ");
    let shown = node.say(&["show", said.out.trim(), "-o", "json"]).await.json();
    assert_eq!(shown["payload"], serde_json::json!({ "message": "hi", "n": 3, "s": "3x" }));
    let waited = node.say(&["submit", "echo", "--payload", "[1, 2]", "--wait"]).await;
    assert_eq!((waited.code, waited.out.as_str()), (0, "[1, 2]\n"));
    let json = node.say(&["submit", "echo", "-o", "json"]).await.json();
    assert!(json["task_id"].is_string() && json["acks"] == 2);
}

#[tokio::test]
async fn a_requirement_arrives_as_it_was_meant_or_is_refused() {
    let node = serve().await;
    let cases: &[&[&str]] = &[
        &["--min-cpu-cores", "nan"],
        &["--bandwidth-mbps", "inf"],
        &["--max-cpu-usage", "much"],
        &["--min-memory-gb", "nan"],
        &["--only-devices", "attic", "--exclude-devices", "cellar, attic"],
    ];
    assert_snapshot!("invalid_requirements", node.transcript(&["submit", "echo"], cases).await);
    let flags = ["--required-tags", "ssd, Fast", "--min-cpu-available", "50%", "--required-arch", "armv7l"];
    let said = node.say(&[&["submit", "echo"], &flags[..]].concat()).await;
    assert_eq!(said.code, 7, "it is accepted, and nobody has the tags: {}", said.err);
    let shown = node.say(&["show", "last", "-o", "json"]).await.json();
    let expected = serde_json::json!({
        "required_tags": ["Fast", "ssd"], "min_cpu_available": 50.0, "required_arch": "armv7", "timeout_seconds": 31_536_000.0
    });
    assert_eq!(shown["requirements"], expected);
}

#[tokio::test]
async fn every_requirement_flag_reaches_the_task() {
    let node = serve().await;
    let said = node
        .say(&[
            "submit",
            "echo",
            "--min-memory-gb",
            "512MiB",
            "--min-storage-gb",
            "0.25",
            "--min-cpu-cores",
            "1.5",
            "--required-platform",
            "linux",
            "--arch",
            "arm64",
            "--role",
            "compute",
            "--max-cpu-usage",
            "80",
            "--gpu",
            "--requires-sensors",
            "gps,camera",
            "--exclusive",
            "--exclude-device",
            "attic",
            "--timeout",
            "90s",
            "--max-retries",
            "1",
            "--backoff",
            "fixed",
            "--base-delay",
            "500ms",
            "--retry-on",
            "task_error",
            "--crash-limit",
            "5",
            "--priority",
            "high",
            "--name",
            "n",
            "--label",
            "a=b",
            "--permission",
            "read_files",
            "--idempotency-key",
            "k",
        ])
        .await;
    assert_eq!(said.code, 0, "{}", said.err);
    let shown = node.say(&["show", "last", "-o", "json"]).await.json();
    assert_eq!(
        shown["requirements"],
        serde_json::json!({
            "min_cpu_cores": 1.5, "min_memory_gb": 0.5, "min_storage_gb": 0.25, "required_platform": "linux",
            "required_arch": "aarch64", "required_role": "compute", "max_cpu_usage": 80.0, "requires_gpu": true,
            "requires_sensors": ["camera", "gps"], "exclusive": true, "exclude_devices": ["attic"],
            "timeout_seconds": 90.0
        })
    );
    assert_eq!(
        shown["retry"],
        serde_json::json!({
            "max_retries": 1, "backoff_strategy": "fixed", "base_delay": 0.5, "crash_limit": 5, "max_delay": 60.0,
            "retry_on": ["task_error"]
        })
    );
    assert_eq!(shown["extra"], serde_json::json!({ "name": "n", "labels": { "a": "b" } }));
    assert_eq!(shown["idempotency_key"], "k");
}

#[tokio::test]
async fn exit_codes_are_those_of_the_manual() {
    let node = serve().await;
    for _ in 0..2 {
        assert_eq!(node.say(&["submit", "sleep", "-p", "duration=9"]).await.code, 0);
    }
    let id = node.say(&["ps", "--limit", "1", "-o", "id"]).await.out;
    let id = id.trim();
    let cases: &[&[&str]] = &[
        &["submit", "fail", "--wait"],
        &["submit"],
        &["submit", "echo", "--payload", "{"],
        &["submit", "echo", "--priority", "asap"],
        &["submit", "echo", "-p", "x"],
        &["submit", "echo", "--only-devices", "nobody"],
        &["submit", "echo", "--file", "/nonexistent"],
        &["ps", "--status", "done"],
        &["show", "zzzz"],
        &["result", id],
        &["wait", id, "--timeout", "300ms"],
        &["submit", "sleep", "-p", "duration=9", "--wait=300ms"],
        &["submit", "echo", "--required-tags", "moon"],
        &["submit", "echo", "--required-tags", "moon", "--wait=300ms"],
        &["show", "01"],
        &["cancel", id, "zzzz"],
        &["result", id],
    ];
    assert_snapshot!("exit_codes", node.transcript(&[], cases).await);
}

#[tokio::test]
async fn exec_is_the_command_as_if_it_ran_here() {
    let node = serve().await;
    let ok = node.say(&["exec", "--timeout", "5s", "--", "exit", "0"]).await;
    assert_eq!((ok.code, ok.out.as_str(), ok.err.as_str()), (0, "out\n", "err\n"));
    assert_eq!(node.say(&["exec", "--", "exit", "3"]).await.code, 3);
    assert_eq!(node.say(&["exec", "--", "exit", "143"]).await.code, 143);
    let late = node.say(&["exec", "--", "late"]).await;
    assert_eq!((late.code, late.out.as_str()), (124, "part\n"));
    let denied = node.say(&["exec", "--", "true"]).await;
    assert_snapshot!(denied, @"
    exit code 125
    --- stderr
    error: task [ID] failed on cellar
      why: permission_denied: not here
      try: rc-node show [ID]
    ");
    let shown = node.say(&["show", "last", "-o", "json"]).await.json();
    let retried = shown["retry"]["retry_on"].as_array().expect("a list").clone();
    assert!(!retried.contains(&Value::from("timeout_error")), "a timeout is final");
}

#[tokio::test]
async fn ids_and_json_lines_are_for_pipes() {
    let node = serve().await;
    let id = node.say(&["submit", "echo", "--name", "first"]).await.out;
    assert_eq!(node.say(&["ps", "-o", "id"]).await.out, id);
    let lines = node.say(&["peers", "-o", "jsonl"]).await.out;
    let names: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!((&names[0]["name"], &names[1]["state"]), (&Value::from("attic"), &Value::from("idle")));
}

#[tokio::test]
async fn lists_of_tasks_go_in_and_are_waited_for() {
    let node = serve().await;
    let file = node.dir.path().join("tasks.json");
    std::fs::write(&file, r#"[{"task_type":"echo","payload":1},{"task_type":"fail"}]"#).expect("written");
    let file = file.to_str().expect("text");
    let ids = node.say(&["submit", "--file", file]).await;
    let ids: Vec<_> = ids.out.lines().collect();
    assert_eq!(ids.len(), 2);
    let waited = node.say(&["wait", ids[0], ids[1], "-o", "jsonl"]).await;
    assert_eq!((waited.code, waited.out.lines().count()), (9, 2), "{}", waited.err);
    assert_eq!(
        node.say(&["submit", "--file", file, "--wait", "-o", "json"]).await.json().as_array().map(Vec::len),
        Some(2)
    );
}

#[tokio::test]
async fn a_payload_may_come_by_pipe_and_has_a_bound() {
    let node = serve().await;
    for (text, code) in [("{\"a\":1}".to_owned(), 0), ("x".repeat(3 << 20), 2)] {
        let mut command = command(node.dir.path(), &["submit", "echo", "--payload", "-", "--wait"]);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("runs");
        let mut stdin = child.stdin.take().expect("a pipe");
        // The command stops reading when the limit is exceeded.
        let _ = stdin.write_all(text.as_bytes()).await;
        drop(stdin);
        let output = child.wait_with_output().await.expect("ends");
        assert_eq!(output.status.code(), Some(code), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

#[tokio::test]
async fn without_a_node_there_are_three_lines_and_code_5() {
    let dir = tempfile::tempdir().expect("a directory");
    let ps = finish(command(dir.path(), &["ps"])).await;
    assert_snapshot!(ps, @"
    exit code 5
    --- stderr
    error: no node is running on this device
      why: nothing answers at [TMP]/node.sock: no such file or directory
      try: start it with `rc-node start`, or name another node's directory with --data-dir
    ");
    for verb in [&["peers"][..], &["status"], &["show", "last"], &["wait", "last"], &["invite"]] {
        assert_eq!(finish(command(dir.path(), verb)).await.to_string(), ps.to_string(), "{verb:?}");
    }
    // The advice starts the node that was asked for, not one in the usual directory.
    let other = dir.path().join("other place");
    let said = finish(command(dir.path(), &["--data-dir", other.to_str().expect("text"), "ps"])).await;
    assert_snapshot!(said, @"
    exit code 5
    --- stderr
    error: no node is running on this device
      why: nothing answers at [TMP]/other place/node.sock: no such file or directory
      try: start it with `rc-node --data-dir '[TMP]/other place' start`, or name another node's directory with --data-dir
    ");
}

#[tokio::test]
async fn a_ticket_is_checked_and_a_cluster_of_one_can_be_left() {
    let dir = tempfile::tempdir().expect("a directory");
    let other = |byte: u8| rc_p2p::JoinTicket::new(rc_p2p::ClusterSecret::from([byte; 32]), []).to_string();
    let join = async |ticket: &str| finish(command(dir.path(), &["join", ticket])).await;
    assert_eq!(join("rc1typo").await.code, 2);
    assert_eq!(join(&other(1)).await.code, 0);
    assert_eq!(join(&other(1)).await.code, 0, "the same cluster again");
    assert_eq!(join(&other(2)).await.code, 0, "nobody was met in the first");
}
