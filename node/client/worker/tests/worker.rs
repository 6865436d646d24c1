//! A worker beside a stock node with one slot.

#![cfg(unix)]

use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(120);

struct WorkerRig {
    node: Device,
    worker: Option<Child>,
    dir: TempDir,
}

impl WorkerRig {
    /// Starts nothing.
    fn new() -> Self {
        // A node that runs as root starts handlers as another user, who must be able to read the program.
        let dir = tempfile::tempdir().expect("a directory");
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).expect("it is ours");
        let copied =
            Command::new("cp").arg(env!("CARGO_BIN_EXE_rc-test-worker")).arg(dir.path().join("worker")).status();
        assert!(copied.expect("cp starts").success());

        let mut node = Device::new(dir.path(), "attic", &[]);
        node.flags.extend(["--max-concurrent-tasks", "1"].map(String::from));
        let rig = Self { node, worker: None, dir };
        fs::create_dir(rig.notes()).expect("a directory");
        fs::set_permissions(rig.notes(), Permissions::from_mode(0o777)).expect("it is ours");
        rig
    }

    fn started() -> Self {
        let mut rig = Self::new();
        rig.node.start();
        rig.worker = Some(rig.worker_command().spawn().expect("the worker starts"));
        rig.wait_until_offered(true);
        rig
    }

    fn notes(&self) -> PathBuf {
        self.dir.path().join("notes")
    }

    fn worker_command(&self) -> Command {
        let mut command = Command::new(self.dir.path().join("worker"));
        command.arg("notes").current_dir(self.dir.path()).env("RC_NODE_DATA_DIR", &self.node.dir);
        command
    }

    fn wait_until_offered(&self, is_wanted: bool) {
        until("the node's task types change", PATIENCE, || {
            let types = self.node.get("/v1/peers")?[0]["task_types"].to_string();
            if types.contains("count_capitals") == is_wanted { Ok(()) } else { Err(types) }
        });
    }

    fn submit(&self, task_type: &str, payload: &Value, flags: &[&str]) -> String {
        self.node.submit(&[&[task_type, "--payload", &payload.to_string()], flags].concat())
    }

    fn run(&self, task_type: &str, payload: &Value) -> Value {
        self.node.result(&self.submit(task_type, payload, &[]), PATIENCE)
    }

    /// The class and the message of a task that fails.
    fn failure(&self, task_type: &str, payload: &Value) -> String {
        let error = &self.run(task_type, payload)["error"];
        format!("{}: {}", error["class"].as_str().expect("a class"), error["message"].as_str().expect("a message"))
    }

    /// The number of tasks that the process has begun, with this one.
    fn count(&self) -> Value {
        self.run("act", &json!("nothing"))["result"].clone()
    }

    fn stop_worker(&mut self) {
        if let Some(mut worker) = self.worker.take() {
            let _ = worker.kill();
            let _ = worker.wait();
        }
    }
}

impl Drop for WorkerRig {
    fn drop(&mut self) {
        self.stop_worker();
    }
}

#[test]
fn an_error_keeps_the_process_and_a_crash_ends_only_that() {
    let rig = WorkerRig::started();

    let printed = rig.run("act", &json!({"print": "{\"result\": 0}"}));
    assert_eq!((&printed["result"], &printed["stderr"]), (&json!(1), &json!("{\"result\": 0}")), "{printed:#}");
    assert_eq!(rig.failure("act", &json!({"parse": "x"})), "task_error: invalid digit found in string");
    assert_eq!(rig.failure("act", &json!("deny")), "permission_denied: not today");
    let rejected = rig.failure("act", &json!({"parse": 1}));
    assert!(rejected.starts_with("invalid_payload: ") && rejected.contains("`payload.parse`"), "{rejected}");
    assert_eq!(rig.count(), 4);

    assert_eq!(rig.failure("act", &json!("panic")), "task_error: the handler panicked: ouch");
    assert_eq!(rig.count(), 1);
    let overflow = rig.run("act", &json!("overflow"));
    assert!(overflow["status"] == "failed" && overflow["attempt"] == 1, "{overflow:#}");
    assert_eq!(rig.count(), 1);
}

#[test]
fn a_cancel_or_a_timeout_ends_the_process() {
    let rig = WorkerRig::started();
    let hang = json!({"hang": "notes/task"});

    let task = rig.submit("act", &hang, &[]);
    until("the handler reports progress", PATIENCE, || {
        let view = rig.node.get(&format!("/v1/tasks/{task}/result"))?;
        if view["progress"] == 40 { Ok(()) } else { Err(view.to_string()) }
    });
    assert_eq!(fs::read_to_string(rig.notes().join("task")).unwrap(), task);
    rig.node.say(&["cancel", &task]);
    assert_eq!(rig.node.result(&task, PATIENCE)["status"], "cancelled");
    assert_eq!(rig.count(), 1);

    let task = rig.submit("act", &hang, &["--timeout", "1s", "--max-retries", "0"]);
    assert_eq!(rig.node.result(&task, PATIENCE)["error"]["class"], "timeout_error");
    assert_eq!(rig.run("parse", &json!("7"))["result"], 7);
}

#[test]
fn a_handler_uses_subtasks_and_blobs_although_it_has_the_only_slot() {
    let rig = WorkerRig::started();

    let numbers = Vec::from_iter((1..=130).map(|number| number.to_string()));
    assert_eq!(rig.run("sum", &json!(numbers))["result"], 130 * 131 / 2);
    assert!(rig.failure("sum", &json!(["1", "x", "3"])).ends_with("task_error: invalid digit found in string"));

    assert_eq!(rig.run("count_capitals", &json!("a\n"))["result"], 1 << 20);
    assert!(rig.failure("shout", &json!("no hash")).starts_with("task_error: "));
}

#[test]
fn the_offer_lasts_as_long_as_the_worker() {
    let refusal = |rig: &WorkerRig| String::from_utf8(rig.worker_command().output().unwrap().stderr).unwrap();
    assert!(refusal(&WorkerRig::new()).contains("start one with `rc-node start`"));

    let mut rig = WorkerRig::started();
    assert!(refusal(&rig).contains("is offered by another worker"));

    rig.node.kill();
    rig.node.start();
    rig.wait_until_offered(true);
    assert_eq!(rig.count(), 1);

    rig.stop_worker();
    rig.wait_until_offered(false);
}
