//! Each task belongs to a trace: the one given by its submitter, or one of its own. Commands and servers get it, and
//! the log shows it.

use crate::trio::{PATIENCE, device};
use rc_rig::wait::until;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::time::{SystemTime, UNIX_EPOCH};

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CONTEXT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

#[test]
fn a_trace_context_goes_from_the_submitter_to_the_command_and_the_server() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let more = ["--allow", "command,http_request", "--http-allow", "127.0.0.1", "--log-format", "json"];
    let mut node = device(&dir, "attic", &more);
    node.start();

    let print = r#"{"command":"echo $RC_TRACEPARENT","shell":true}"#;
    let submit = ["submit", "command", "--payload", print];
    let told = node.json(&[&submit[..], &["--traceparent", CONTEXT]].concat());
    assert_eq!(told["trace_id"], TRACE, "{told:#}");
    let result = node.result(told["task_id"].as_str().expect("an id"), PATIENCE);
    let shown = result["result"]["stdout"].as_str().expect("text").trim().to_owned();
    assert!(shown.starts_with(&format!("00-{TRACE}-")) && shown.ends_with("-01"), "{shown}");
    assert!(!shown.contains("00f067aa0ba902b7"), "a span of its own: {shown}");
    let seen = node.json(&["show", "last"]);
    assert_eq!((&seen["trace_id"], &seen["extra"]), (&TRACE.into(), &Value::Null), "{seen:#}");

    // As for a command that submits another task.
    let mut command = node.command(&[&submit[..], &["-o", "json"]].concat());
    command.env("RC_TRACEPARENT", &shown);
    let said = rc_rig::device::finish(command, b"");
    assert_eq!(said.json()["trace_id"], TRACE, "{said:?}");
    let said = node.say(&[&submit[..], &["--traceparent", "00-0-0-0"]].concat());
    assert_eq!(said.code, 2, "{said:?}");

    let own = node.json(&submit);
    let id = u128::from_str_radix(own["trace_id"].as_str().expect("an id"), 16).expect("hexadecimal");
    let at = 1_577_836_800_000 + (id as u64 >> 22);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_millis() as u64;
    assert!(now.abs_diff(at) < 60_000, "{id:x} is from {at}, and now is {now}");

    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("url=http://{}/", server.local_addr().expect("an address"));
    node.submit(&["http_request", "-p", &url, "--traceparent", CONTEXT]);
    let (mut stream, _) = server.accept().expect("a request");
    let mut head = [0; 4096];
    let len = stream.read(&mut head).expect("a head");
    stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").expect("an answer");
    let head = String::from_utf8_lossy(&head[..len]).to_ascii_lowercase();
    assert!(head.contains(&format!("traceparent: 00-{TRACE}-")), "{head}");
}

#[test]
fn failures_are_logged_with_their_trace_and_each_line_has_its_own_number() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--log-format", "json"]);
    for _ in 0..2 {
        node.start();
        let id = node.submit(&["python_eval", "-p", "expression=1/0", "--traceparent", CONTEXT]);
        assert_eq!(node.result(&id, PATIENCE)["status"], "failed");
        let line = |line: &Value| line["message"] == "task failed" && line["fields"]["task"] == id.as_str();
        until("the failure is in the log", PATIENCE, || {
            let log = node.log();
            let found = log.lines().filter_map(|text| serde_json::from_str(text).ok()).find(line);
            let found = found.ok_or_else(|| log.clone())?;
            if found["trace_id"] == TRACE { Ok(()) } else { Err(found.to_string()) }
        });
        node.kill();
    }
    let log = node.log();
    let lines = log.lines().filter_map(|text| serde_json::from_str::<Value>(text).ok());
    let names: Vec<_> = lines.map(|line| format!("{} {}", line["instance_id"], line["sequence"])).collect();
    let all: std::collections::BTreeSet<_> = names.iter().collect();
    assert_eq!(all.len(), names.len(), "{log}");
}

#[test]
fn every_line_about_a_task_names_its_trace() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--log-format", "json"]);
    node.log_level = Some("error,rc_node=debug".to_owned());
    node.start();
    let told = node.json(&["submit", "echo", "--traceparent", CONTEXT]);
    let id = told["task_id"].as_str().expect("an id").to_owned();
    node.result(&id, PATIENCE);
    until("the end is in the log", PATIENCE, || {
        let log = node.log();
        let mut lines = Vec::new();
        for line in log.lines() {
            lines.push(serde_json::from_str::<Value>(line).map_err(|error| format!("{line}: {error}"))?);
        }
        let of_task: Vec<_> = lines.iter().filter(|line| line["fields"]["task"] == id.as_str()).collect();
        let said: Vec<_> = of_task.iter().filter_map(|line| line["message"].as_str()).collect();
        if !(said.contains(&"starting") && said.contains(&"settled")) {
            return Err(format!("{said:?}"));
        }
        assert!(of_task.iter().all(|line| line["trace_id"] == TRACE), "{of_task:#?}");
        assert!(lines.iter().map(|line| line["sequence"].as_u64()).eq((0..lines.len() as u64).map(Some)), "{log}");
        assert!(lines.iter().all(|line| line.get("trace_id").is_some()), "{log}");
        for field in ["timestamp", "service", "instance_id", "message"] {
            assert!(lines.iter().all(|line| line[field].is_string()), "{field}: {log}");
        }
        Ok(())
    });
}
