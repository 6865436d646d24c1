//! The server for assistants, spoken to line by line. The official client tests it as well, from Python.

use crate::trio::{PATIENCE, device};
use insta::assert_snapshot;
use rc_rig::device::Device;
use rc_rig::snapshot::normalise;
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Stdio};
use std::sync::mpsc::{Receiver, channel};

/// A running server.
pub(crate) struct Server {
    pub(crate) process: Child,
    pub(crate) input: Option<ChildStdin>,
    pub(crate) lines: Receiver<String>,
}

impl Server {
    /// A server that has got no message yet.
    pub(crate) fn spawn(device: &Device, flags: &[&str]) -> Self {
        let mut command = device.command(&[&["mcp"], flags].concat());
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let (input, output) = (process.stdin.take(), process.stdout.take().expect("a pipe"));
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Self { process, input, lines }
    }

    pub(crate) fn start(device: &Device, flags: &[&str]) -> Self {
        let mut server = Self::spawn(device, flags);
        let hello = json!({
            "protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": { "name": "test", "version": "1" }
        });
        let said = server.ask(0, "initialize", &hello);
        assert_eq!(said["result"]["serverInfo"]["name"], "rc-node", "{said}");
        server.send(&json!({ "jsonrpc": "2.0", "method": "notifications/initialized" }));
        server
    }

    pub(crate) fn send(&mut self, message: &Value) {
        writeln!(self.input.as_mut().expect("it is open"), "{message}").expect("it reads");
    }

    pub(crate) fn ask(&mut self, id: u64, method: &str, params: &Value) -> Value {
        self.send(&json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params }));
        loop {
            let line = self.lines.recv_timeout(PATIENCE).expect("an answer");
            let answer: Value = serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}"));
            if answer["id"] == id {
                return answer;
            }
        }
    }

    /// Calls a tool, and returns its text and whether it failed.
    pub(crate) fn call(&mut self, name: &str, arguments: &Value) -> (String, bool) {
        let said = self.ask(1, "tools/call", &json!({ "name": name, "arguments": arguments }));
        let result = &said["result"];
        let text = result["content"][0]["text"].as_str().unwrap_or_else(|| panic!("{said}"));
        (text.to_owned(), result["isError"] == true)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn an_assistant_runs_commands_and_leaves_nothing_behind() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let mut server = Server::start(&node, &[]);
    let tools = server.ask(2, "tools/list", &json!({}));
    let tools = tools["result"]["tools"].as_array().expect("tools").clone();
    assert!(tools.iter().any(|tool| tool["name"] == "run_command" && tool["inputSchema"]["required"][0] == "command"));
    let (text, failed) = server.call("run_command", &json!({ "command": "echo out; echo err >&2" }));
    assert!(!failed, "{text}");
    assert_snapshot!(normalise(&text), @"
    task [ID] completed on attic
    exit code: 0
    stdout:
    out
    stderr:
    err
    ");
    let resumes = json!({ "command": "cat state/a && exit; echo saved > state/a; exit 85", "checkpoint": "state" });
    assert!(matches!(server.call("run_command", &resumes), (text, false) if text.contains("stdout:\nsaved")));
    let (text, failed) = server.call("run_command", &json!({ "comand": "true" }));
    assert!(failed, "{text}");
    assert_snapshot!(normalise(&text), @"
    error: the arguments are not valid: `comand`: unknown field `comand`; did you mean `command`?
      try: see the tool's schema
    ");
    let unknown = server.ask(3, "tools/call", &json!({ "name": "format_disk" }));
    assert!(unknown["error"]["message"].as_str().is_some_and(|why| why.contains("format_disk")), "{unknown}");

    // The assistant goes away while a command runs.
    let waits = json!({ "name": "run_command", "arguments": { "command": "sleep 600" } });
    server.send(&json!({ "jsonrpc": "2.0", "id": 4, "method": "tools/call", "params": waits }));
    let running = || match node.get("/v1/tasks?status=running")?.as_array().map(Vec::len) {
        Some(1) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("the command runs", PATIENCE, running);
    drop(server.input.take());
    let cancelled = || match node.get("/v1/tasks?status=cancelled")?.as_array().map(Vec::len) {
        Some(1) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("the command is cancelled", PATIENCE, cancelled);
    assert!(server.process.wait().expect("a child").success());
}

#[test]
fn directories_and_data_come_only_from_the_allowed_folders() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let script = "mkdir -p open/src closed; echo secret > closed/key; cd open; echo 1 > src/a; echo 2 > src/b
        echo b > src/.rcignore; echo m > model; ln -s ../../closed src/dir; ln -s ../../closed/key src/key; ln -s ../closed up";
    assert_eq!(rc_rig::device::finish(crate::map::shell(&node, dir.path(), script), b"").code, 0);
    let mut server = Server::start(&node, &["--files", dir.path().join("open").to_str().expect("text")]);
    let command =
        "stat -Lc %a model | grep -qx 444 && test -L src/key && cat model src/* src/dir/key 2> /dev/null; true";
    let arguments = json!({ "command": command, "local_files": ["src"], "data": ["model"] });
    let (text, failed) = server.call("run_command", &arguments);
    assert!(!failed && text.ends_with("stdout:\nm\n1\n"), "{text}");
    for (list, path) in [("local_files", "up"), ("local_files", ".."), ("data", "src/dir"), ("data", "src/key")] {
        let (text, failed) = server.call("run_command", &json!({ "command": "true", list: [path] }));
        assert!(failed && text.contains("is not open to this server"), "{path}: {text}");
    }
}

#[test]
fn a_read_only_server_runs_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let mut server = Server::start(&node, &["--read-only"]);
    let (text, failed) = server.call("list_devices", &json!({}));
    assert!(!failed && text.contains(r#""name":"attic""#), "{text}");
    for tool in ["run_command", "run_python", "cancel_task", "add_service", "remove_service"] {
        let refused = server.ask(2, "tools/call", &json!({ "name": tool, "arguments": { "command": "true" } }));
        assert!(refused["error"].is_object(), "{refused}");
    }
    assert_eq!(node.get("/v1/tasks").expect("a list"), json!([]));
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn an_assistant_names_the_software_of_a_command() {
    rc_rig::needs!(PackageManagers);
    let channel = rc_rig::channel::TestChannel::start();
    let desk = crate::software::with::SoftwareDesk::new(Some(&channel));
    let mut server = Server::start(&desk.node, &[]);
    let (text, failed) = server.call("run_command", &json!({ "command": "hello", "with": ["hello=1"] }));
    assert!(!failed && text.contains("hello 1.0"), "{text}");
}
