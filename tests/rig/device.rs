//! A device for tests of the binary: a data directory, the node that runs on it, and its command line.
//!
//! Uses no code of the project and does not know the device's network: the caller says how its processes are started.

use crate::api::Api;
pub use crate::program::tested_program;
use crate::settings::{FIXED_HARDWARE, LOOPBACK, NO_DOWNLOADS, NO_FUSE};
use crate::signals;
use crate::wait::{PATIENCE, until};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The longest that one invocation of the command line may take: longer than any `--wait` or `--timeout` that a test
/// gives it.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(600);
/// How many lines of a node's log a failed test prints.
const LOG_LINES_SHOWN: usize = 60;

/// The exit code and output of a command.
#[derive(Debug)]
pub struct CliOutput {
    /// -1 if a signal ended it.
    pub code: i32,
    /// The standard output.
    pub out: String,
    /// The standard error.
    pub err: String,
}

impl CliOutput {
    /// The standard output as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// A device and its node, if one runs. Dropping it kills the node.
pub struct Device {
    /// The value of `--name`.
    pub name: String,
    /// The data directory.
    pub dir: PathBuf,
    /// The `rc-node` that runs here.
    pub program: PathBuf,
    /// The command that starts the binary, e.g. `ip netns exec NAME`.
    pub prefix: Vec<String>,
    /// Flags for `rc-node run`.
    pub flags: Vec<String>,
    /// The node's log level, if not the default.
    pub log_level: Option<String>,
    /// The [settings](crate::settings) of all its processes.
    pub variables: Vec<(&'static str, &'static str)>,
    node: Option<Child>,
    has_run: bool,
}

impl Device {
    /// A device with its data directory below `base`.
    pub fn new(base: &Path, name: &str, prefix: &[&str]) -> Self {
        signals::stop_ignoring();
        Self {
            name: name.to_owned(),
            dir: base.join(name),
            program: tested_program(),
            prefix: prefix.iter().map(ToString::to_string).collect(),
            flags: Vec::new(),
            log_level: None,
            variables: [&LOOPBACK[..], &NO_DOWNLOADS, &FIXED_HARDWARE, &NO_FUSE].concat(),
            node: None,
            has_run: false,
        }
    }

    /// Prepares `rc-node` with these arguments on this device.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = match self.prefix.split_first() {
            None => Command::new(&self.program),
            Some((first, rest)) => {
                let mut command = Command::new(first);
                command.args(rest).arg(&self.program);
                command
            }
        };
        self.set_environment(&mut command).args(args).stdin(Stdio::null());
        command
    }

    /// Makes every `rc-node` that a command starts act as this device.
    pub fn set_environment<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        for (name, _) in std::env::vars_os() {
            let name = name.to_string_lossy().into_owned();
            if name.starts_with("RC_NODE_") && name != "RC_NODE_LOG" {
                command.env_remove(name);
            }
        }
        // The battery of the machine that runs the tests must not matter.
        command.env("RC_NODE_POLICY", "battery.min=off; charge_only=off; temp.max=off");
        // Neither must its cores.
        if std::thread::available_parallelism().is_ok_and(|cores| cores.get() > 5) {
            command.env("RC_NODE_MAX_CONCURRENT_TASKS", "5");
        }
        command.envs(self.variables.clone()).env("RC_NODE_CONFIG", "/dev/null").env("RC_NODE_DATA_DIR", &self.dir)
    }

    /// Removes some of the default [settings](crate::settings).
    pub fn unset(&mut self, settings: &[(&str, &str)]) {
        self.variables.retain(|variable| !settings.contains(variable));
    }

    fn log_path(&self) -> PathBuf {
        self.dir.with_extension("log")
    }

    /// The log of all runs of the node.
    pub fn log(&self) -> String {
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    /// Starts the node without waiting for it. The one before must have ended.
    pub fn spawn(&mut self) {
        assert!(!self.is_alive(), "{} runs already", self.name);
        let log = OpenOptions::new().create(true).append(true).open(self.log_path()).expect("a log file");
        let mut command = self.command(&["run", "--name", &self.name]);
        command.args(&self.flags);
        command.envs(self.log_level.iter().map(|level| ("RC_NODE_LOG", level)));
        command.stdout(log.try_clone().expect("a log file")).stderr(log);
        self.node = Some(command.spawn().expect("a node starts"));
        self.has_run = true;
    }

    /// Waits until the node answers.
    pub fn ready(&mut self) {
        let what = format!("{} answers", self.name);
        until(&what, PATIENCE, || {
            if let Some(ended) = self.node.as_mut().expect("it was started").try_wait().expect("a child") {
                panic!("the node of {} ended: {ended}", self.name);
            }
            // Not over its socket, which may lie in another mount namespace.
            let said = self.say(&["status"]);
            if said.code == 0 { Ok(()) } else { Err(said.err) }
        });
    }

    /// Starts the node and waits until it answers.
    pub fn start(&mut self) {
        self.spawn();
        self.ready();
    }

    /// Kills the node as `kill -9` does, and waits until it is dead.
    pub fn kill(&mut self) {
        let mut node = self.node.take().expect("it runs");
        node.kill().expect("it can be killed");
        node.wait().expect("it was a child");
    }

    /// Sends a signal, such as `STOP`, to the node.
    pub fn signal(&self, name: &str) {
        assert!(crate::signals::send(name, self.node.as_ref().expect("it runs").id()));
    }

    /// Whether the node still runs.
    pub fn is_alive(&mut self) -> bool {
        self.node.as_mut().is_some_and(|node| node.try_wait().expect("a child").is_none())
    }

    /// Runs a command and returns what it prints.
    pub fn say(&self, args: &[&str]) -> CliOutput {
        finish(self.command(args), b"")
    }

    /// Runs a command that must succeed and returns its JSON output.
    pub fn json(&self, args: &[&str]) -> Value {
        let said = self.say(&[args, &["-o", "json"]].concat());
        assert_eq!(said.code, 0, "{} {args:?}: {said:?}", self.name);
        said.json()
    }

    /// The sandbox level that the node has started.
    pub fn sandbox_level(&self) -> u8 {
        self.json(&["status"])["sandbox_level"].as_u64().and_then(|level| level.try_into().ok()).unwrap_or(0)
    }

    /// Joins the cluster that the ticket is from.
    pub fn join(&self, ticket: &str) {
        let said = self.say(&["join", ticket]);
        assert_eq!(said.code, 0, "{said:?}");
    }

    /// A ticket for the device's cluster.
    pub fn ticket(&self) -> String {
        let said = self.say(&["invite"]);
        assert_eq!(said.code, 0, "{said:?}");
        said.out.trim().to_owned()
    }

    /// Submits a task, which must be accepted, and returns its id.
    pub fn submit(&self, args: &[&str]) -> String {
        let said = self.say(&[&["submit"], args, &["-o", "json"]].concat());
        assert!(matches!(said.code, 0 | 7), "{} {args:?}: {said:?}", self.name);
        said.json()["task_id"].as_str().expect("an id").to_owned()
    }

    /// The node's API.
    pub fn api(&self) -> Api {
        Api { socket: self.dir.join("node.sock") }
    }

    /// The answer to a `GET` request, or why there is none. For conditions that are checked again and again this is
    /// much cheaper than starting the command line each time.
    pub fn get(&self, path: &str) -> Result<Value, String> {
        self.api().get(path, PATIENCE).map_err(|error| format!("{}: {error}", self.name))?.ok()
    }

    /// The names of the devices that are online, including this one.
    pub fn sees(&self) -> BTreeSet<String> {
        let peers = self.get("/v1/peers").unwrap_or_default();
        let is_up = |peer: &&Value| !matches!(peer["state"].as_str(), Some("suspect" | "dead") | None);
        // A device gets no tasks until its record has arrived, and has its id for a name until then.
        let peers = peers.as_array().into_iter().flatten().filter(is_up).filter(|peer| peer["name"] != peer["id"]);
        peers.filter_map(|peer| peer["name"].as_str().map(str::to_owned)).collect()
    }

    /// A task and its attempts, or why the device cannot tell now.
    pub fn show(&self, id: &str) -> Result<Value, String> {
        self.get(&format!("/v1/tasks/{id}"))
    }

    /// The result of a task, whether it completed or failed. Waits for its end.
    pub fn result(&self, id: &str, patience: Duration) -> Value {
        let timeout = format!("{}ms", patience.as_millis());
        let said = self.say(&["wait", id, "--timeout", &timeout, "-o", "json"]);
        let ended = matches!(said.code, 0 | 1);
        assert!(ended, "{}: no end of {id} within {patience:?}: {said:?}\n{:#}", self.name, self.json(&["show", id]));
        said.json()
    }
}

/// Runs a command with `stdin` as its input and kills it if it takes too long.
pub fn finish(mut command: Command, stdin: &[u8]) -> CliOutput {
    // Files instead of pipes, because nothing has to read them while the command runs.
    let mut files = [(); 3].map(|()| tempfile::tempfile().expect("a temporary file"));
    files[0].write_all(stdin).expect("room");
    files[0].rewind().expect("a file");
    let [stdin, stdout, stderr] = files.each_ref().map(|file| file.try_clone().expect("a file"));
    let mut child = command.stdin(stdin).stdout(stdout).stderr(stderr).spawn().expect("it starts");
    let deadline = Instant::now() + COMMAND_TIME_MAX;
    let status = loop {
        match child.try_wait().expect("a child") {
            Some(status) => break status,
            None if Instant::now() > deadline => {
                child.kill().expect("it can be killed");
                break child.wait().expect("a child");
            }
            None => std::thread::sleep(Duration::from_millis(3)),
        }
    };
    let [_, out, err] = files.each_mut().map(read);
    CliOutput { code: status.code().unwrap_or(-1), out, err }
}

fn read(file: &mut File) -> String {
    let mut bytes = Vec::new();
    file.rewind().and_then(|()| file.read_to_end(&mut bytes)).expect("a file");
    String::from_utf8_lossy(&bytes).into_owned()
}

/// A node of root keeps work directories and software outside of its data directory, so they would outlast the test.
fn remove_files_of_root(data_dir: &Path) {
    let hash = blake3::hash(data_dir.as_os_str().as_encoded_bytes()).to_hex();
    for (place, kind) in [(PathBuf::from("/var/cache/rc-node"), "work"), (std::env::temp_dir(), "software")] {
        _ = fs::remove_dir_all(place.join(format!("rc-node-{kind}-{}", &hash[..16])));
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        if let Some(mut node) = self.node.take() {
            // The node may have ended by itself.
            let _ = node.kill();
            let _ = node.wait();
        }
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<_> = log.lines().collect();
            let shown = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
            eprintln!("---- log of {} (last {} of {} lines)", self.name, shown.len(), lines.len());
            eprintln!("{}", shown.join("\n"));
        } else if self.has_run {
            remove_files_of_root(&self.dir);
        }
    }
}
