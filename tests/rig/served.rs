//! Services for the tests: their program, and the command `forward`.

use crate::device::Device;
use crate::wait::{PATIENCE, until};
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

/// A server in Python. It answers a request with its device, its word and a name for this run of it.
pub const SERVER: &str = include_str!("served.py");
/// The flags of a node that runs replicas.
pub const SERVING: [&str; 2] = ["--allow", "command,serve,network_access"];

/// The arguments that add the service `web`, which answers with `word`.
pub fn add_web<'a>(node: &Device, word: &'a str, flags: &[&'a str]) -> Vec<&'a str> {
    let has_cells = node.sandbox_level() == 2;
    let network = if has_cells { &[][..] } else { &["--allow-network"] };
    [&["serve", "add", "web", "--port", "8000"], network, flags, &["--", "python3", "-c", SERVER, "{port}", word]]
        .concat()
}

/// Runs a command that must succeed.
#[track_caller]
pub fn must(node: &Device, args: &[&str]) -> String {
    let said = node.say(args);
    assert_eq!(said.code, 0, "{said:?}\n{}", node.log());
    said.out + &said.err
}

/// Waits until the service `web` is in a state.
pub fn web_until(node: &Device, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    let look = || {
        let view = node.get("/v1/services/web")?;
        if holds(&view) { Ok(view) } else { Err(format!("{view:#}")) }
    };
    until(what, PATIENCE, look).0
}

/// Waits until `web` has so many replicas and no others, all ready and of its newest revision. Returns their devices.
pub fn ready_on(node: &Device, count: usize) -> Vec<String> {
    let replicas = |view: &Value| view["tasks"].as_array().cloned().unwrap_or_default();
    let view = web_until(node, &format!("{} sees {count} replicas", node.name), |view| {
        let is_ready = |replica: &Value| replica["state"] == "ready" && replica["revision"] == view["revision"];
        replicas(view).len() == count && replicas(view).iter().all(is_ready)
    });
    replicas(&view).iter().map(|replica| replica["device"].as_str().expect("a device").to_owned()).collect()
}

/// A running `forward web`.
pub struct OpenForward {
    /// `127.0.0.1:PORT`.
    pub address: String,
    command: Child,
}

impl OpenForward {
    /// Starts the command, and waits until it listens.
    pub fn on(node: &Device) -> Self {
        let mut command = node.command(&["forward", "web", "--listen", "127.0.0.1:0"]);
        let (mut command, mut line) = (command.stdout(Stdio::piped()).spawn().expect("it starts"), String::new());
        BufReader::new(command.stdout.take().expect("a pipe")).read_line(&mut line).expect("a line");
        assert!(line.starts_with("127.0.0.1:"), "{line:?}");
        Self { address: line.trim().to_owned(), command }
    }
}

impl Drop for OpenForward {
    fn drop(&mut self) {
        drop(self.command.kill());
        drop(self.command.wait());
    }
}
