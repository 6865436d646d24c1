//! The server for assistants with clients as they are: loose types, broken messages, and every way of leaving.

use crate::cli::mcp::Server;
use crate::trio::{PATIENCE, device};
use rc_rig::device::Device;
use rc_rig::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::io::Write;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;

fn started(dir: &tempfile::TempDir) -> Device {
    let mut node = device(dir, "attic", &["--allow", "command"]);
    node.start();
    node
}

fn request(id: u64, method: &str, params: &Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params })
}

fn hello() -> Value {
    let client = json!({ "name": "test", "version": "1" });
    request(0, "initialize", &json!({ "protocolVersion": "2025-03-26", "capabilities": {}, "clientInfo": client }))
}

fn sleeper(id: u64, wait_seconds: u64) -> Value {
    let arguments = json!({ "command": "sleep 600", "wait_seconds": wait_seconds });
    request(id, "tools/call", &json!({ "name": "run_command", "arguments": arguments }))
}

fn next(server: &Server) -> Value {
    serde_json::from_str(&server.lines.recv_timeout(PATIENCE).expect("an answer")).expect("JSON")
}

fn until_count(node: &Device, status: &str, count: usize) {
    until(&format!("{count} tasks are {status}"), PATIENCE, || {
        let tasks = node.get(&format!("/v1/tasks?status={status}"))?;
        if tasks.as_array().map(Vec::len) == Some(count) { Ok(()) } else { Err(tasks.to_string()) }
    });
}

/// For each property of a schema, also in nested objects: an object that has the value that `of` gives.
fn filled(schema: &Value, of: &dyn Fn(&Value) -> Option<Value>) -> serde_json::Map<String, Value> {
    let fields = schema["properties"].as_object().into_iter().flatten();
    let value = |field: &Value| field.get("properties").map(|_| filled(field, of).into()).or_else(|| of(field));
    fields.filter_map(|(name, field)| Some((name.clone(), value(field)?))).collect()
}

#[test]
fn every_argument_of_every_tool_may_be_unset_or_text() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = started(&dir);
    let mut server = Server::start(&node, &[]);
    let first = json!({ "command": "cat a.txt; ls empty", "files": r#"{"a.txt": "A", "empty": ""}"#, "out": "*.txt" });
    let (text, failed) = server.call("run_command", &first);
    assert!(!failed && text.contains("stdout:\nAempty\n"), "{text}");
    let (task, blob) = (text.split(' ').nth(1), text.split("blob=").nth(1).map(str::trim));
    let required = json!({ "task_id": task, "blob": blob, "command": "true", "code": "1" });
    let tools = server.ask(2, "tools/list", &json!({}))["result"]["tools"].take();
    for tool in tools.as_array().expect("tools") {
        let (name, schema) = (tool["name"].as_str().expect("a name"), &tool["inputSchema"]);
        let writes = schema["properties"].get("save_as").is_some()
            || ["run_", "cancel_", "add_", "remove_"].iter().any(|verb| name.starts_with(verb));
        assert_eq!(tool["annotations"]["readOnlyHint"], !writes, "{name}");
        // These need a program that keeps running; the tests of the Python package call them.
        if name.ends_with("_service") {
            continue;
        }
        let needed = schema["required"].as_array().expect("a list").iter().filter_map(Value::as_str);
        let mut call = |of: &dyn Fn(&Value) -> Option<Value>| {
            let mut arguments = filled(schema, of);
            arguments.extend(needed.clone().map(|name| (name.to_owned(), required[name].clone())));
            let arguments = Value::Object(arguments);
            let (text, failed) = server.call(name, &arguments);
            assert!(!failed, "{name} {arguments}: {text}");
        };
        call(&|_| Some(Value::Null));
        call(&|_| Some(json!("")));
        // The least demanding value; only times have a minimum, and should be long.
        let number = |field: &Value| if field.get("minimum").is_some() { 600 } else { 0 };
        call(&|field| match field["type"].as_str()? {
            "integer" | "number" => Some(number(field).to_string().into()),
            "boolean" => Some(json!("false")),
            "array" => Some(json!("[]")),
            _ => None,
        });
        call(&|field| (field["type"] == "integer").then(|| f64::from(number(field)).into()));
        for missing in needed.clone() {
            let (text, failed) = server.call(name, &json!({ missing: "" }));
            assert!(failed && text.contains(missing), "{name}: {text}");
        }
    }
    assert_eq!(server.call("list_tasks", &json!({ "limit": "2" })).0.lines().count(), 2);
    for none in [Value::Null, json!(""), json!("{}"), json!([])] {
        assert!(!server.call("list_devices", &none).1, "{none}");
    }
}

#[test]
fn every_request_gets_one_answer() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = started(&dir);
    let mut server = Server::spawn(&node, &[]);
    let line = |id, method, params: Value| request(id, method, &params).to_string();
    let unpaired = r#"{"method":"tools/call","params":{"name":"\ud83d"},"jsonrpc":"2.0","id":7}"#;
    // An error code, or 0 for a result. A line without an id and a code gets no answer.
    let cases = [
        (line(1, "tools/list", json!({})), json!(1), Some(-32600)),
        (r#"{"jsonrpc":"2.0","id":1,"result":{}}"#.to_owned(), Value::Null, None),
        (line(2, "initialize", json!({})), json!(2), Some(-32602)),
        (format!("\u{feff}{}\r", hello()), json!(0), Some(0)),
        (String::new(), Value::Null, None),
        (r#"{"jsonrpc":"2.0","method":"notifications/unknown","params":5}"#.to_owned(), Value::Null, None),
        ("{broken".to_owned(), Value::Null, Some(-32700)),
        ("[]".to_owned(), Value::Null, Some(-32600)),
        (r#"{"id":"3","method":"ping"}"#.to_owned(), json!("3"), Some(-32600)),
        (r#"{"jsonrpc":"2.0","id":1.5,"method":"ping"}"#.to_owned(), json!(1.5), Some(-32600)),
        (line(4, "unknown", json!({})), json!(4), Some(-32601)),
        (line(5, "tools/call", json!([1])), json!(5), Some(-32602)),
        (line(6, "tools/call", json!({ "name": 6 })), json!(6), Some(-32602)),
        (unpaired.to_owned(), json!(7), Some(-32700)),
        (line(8, "ping", json!({ "long": "x".repeat(16 << 20) })), json!(8), Some(-32600)),
        (line(9, "ping", json!([])), json!(9), Some(0)),
    ];
    for (line, id, code) in cases {
        writeln!(server.input.as_mut().expect("it is open"), "{line}").expect("it reads");
        let Some(code) = code else { continue };
        let answer = next(&server);
        let got = answer["error"]["code"].as_i64().or(answer.get("result").map(|_| 0));
        assert_eq!((answer.get("id"), got), (Some(&id), Some(code)), "{line:.80}: {answer}");
    }
    server.send(
        &json!([request(10, "ping", &json!({})), { "jsonrpc": "2.0", "method": "notifications/initialized" }, 5]),
    );
    let ids =
        |batch: Value| batch.as_array().expect("a batch").iter().map(|answer| answer["id"].clone()).collect::<Value>();
    assert_eq!(ids(next(&server)), json!([null, 10]));

    // A cancelled call gets no answer. An id that is in use is refused, and the first call goes on.
    server.send(&sleeper(11, 600));
    server.send(&sleeper(12, 600));
    assert_eq!(server.ask(12, "ping", &json!({}))["error"]["code"], -32600);
    until_count(&node, "running", 2);
    server.send(&json!({ "jsonrpc": "2.0", "method": "notifications/cancelled", "params": { "requestId": 11 } }));
    until_count(&node, "cancelled", 1);
    // The input ends with calls pending, the last one without a line break.
    write!(server.input.take().expect("it is open"), "{}", line(13, "tools/call", json!({ "name": "list_tasks" })))
        .expect("it reads");
    let mut last =
        [next(&server), next(&server)].map(|answer| (answer["id"].as_u64(), answer["result"]["isError"] == true));
    last.sort_unstable();
    assert_eq!(last, [(Some(12), true), (Some(13), false)]);
    assert!(server.process.wait().expect("a child").success() && server.lines.recv().is_err());
    until_count(&node, "cancelled", 2);
}

#[test]
fn no_command_is_left_after_a_signal() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = started(&dir);
    for signal in [Signal::TERM, Signal::INT, Signal::HUP] {
        let mut server = Server::start(&node, &[]);
        server.send(&sleeper(1, 0));
        assert_eq!(next(&server)["id"], 1);
        server.send(&sleeper(2, 600));
        until_count(&node, "running", 2);
        kill_process(Pid::from_child(&server.process), signal).expect("it runs");
        assert_eq!(next(&server)["id"], 2);
        assert_eq!(server.process.wait().expect("a child").code(), Some(128 + signal.as_raw()));
        until_count(&node, "running", 0);
        until_count(&node, "cancelling", 0);
    }
}

#[test]
fn no_command_is_left_when_nobody_reads() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = started(&dir);
    // Node.js gives its children sockets in place of pipes.
    let ((pipe_end, pipe), (socket_end, socket)) =
        (std::io::pipe().expect("a pipe"), UnixStream::pair().expect("sockets"));
    let outputs: [(OwnedFd, OwnedFd); 2] = [(pipe_end.into(), pipe.into()), (socket_end.into(), socket.into())];
    for (round, (own_end, output)) in outputs.into_iter().enumerate() {
        let mut process = node.command(&["mcp"]).stdin(Stdio::piped()).stdout(output).spawn().expect("it starts");
        let mut input = process.stdin.take().expect("a pipe");
        writeln!(input, "{}\n{}\n{}", hello(), sleeper(1, 0), sleeper(2, 600)).expect("it reads");
        until_count(&node, "running", 2);
        drop(own_end);
        until_count(&node, "cancelled", 2 * (round + 1));
        assert!(process.wait().expect("a child").success());
    }
}

#[test]
fn a_task_whose_id_was_answered_outlasts_an_orderly_end() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = started(&dir);
    let mut server = Server::start(&node, &[]);
    server.send(&sleeper(1, 0));
    next(&server);
    until_count(&node, "running", 1);
    server.send(&request(2, "tools/call", &json!({ "name": "wait_for_task", "arguments": { "task_id": "last" } })));
    drop(server.input.take());
    assert!(next(&server).to_string().contains("is running"));
    assert!(server.process.wait().expect("a child").success());
    until_count(&node, "running", 1);
}
