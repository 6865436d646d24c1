//! Warm workers in real nodes: task types with `warm`, the choice of the device, and the owner.

use crate::runner::types::repository;
use crate::trio::{PATIENCE, Trio, device};
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// Runs each task as a line for the shell. The payload of a task type is that line in quotes.
const SHELL: &str = r#"while read -r line || [ -n "$line" ]; do line=${line#\"}; eval "${line%\"}"; done"#;
/// Prints the device and the name of the process as JSON.
const NAME: &str = r"printf '%b%s%b' '\042' $RC_DEVICE/$RC_WARM '\042'; echo";

/// Declares the task type `shell`, and returns the configuration file.
fn declare(dir: &TempDir) -> PathBuf {
    fs::write(dir.path().join("shell.sh"), format!("name() {{ {NAME}; }}\n{SHELL}")).expect("a file");
    let config = dir.path().join("config.toml");
    fs::write(&config, "[handlers.shell]\ncommand = [\"sh\", \"shell.sh\"]\nwarm = \"1h\"\n").expect("a file");
    config
}

fn started(dir: &TempDir, config: &Path) -> Device {
    let mut node = device(dir, "attic", &["--config", config.to_str().expect("UTF-8")]);
    node.start();
    node
}

/// Submits a task, and returns its end.
fn run(node: &Device, request: &Value) -> Value {
    let answer = node.api().call("POST", "/v1/tasks", &request.to_string(), PATIENCE).expect("an answer").json();
    let id = answer["task_id"].as_str().unwrap_or_else(|| panic!("{answer:#}"));
    node.result(id, PATIENCE)
}

fn shell(line: &str) -> Value {
    json!({"task_type": "shell", "payload": line})
}

fn command(line: &str) -> Value {
    json!({"task_type": "command", "payload": {"argv": ["sh", "-c", SHELL], "env": {"RCNODE_WARM": "1h"}, "stdin": line}})
}

fn name(node: &Device, request: &Value) -> String {
    let done = run(node, request);
    let name = done["result"].as_str().or(done["result"]["stdout"].as_str());
    name.filter(|_| done["status"] == "completed").unwrap_or_else(|| panic!("{done:#}")).to_owned()
}

/// Waits until no process runs the script in this directory.
fn all_end(dir: &TempDir) {
    let script = dir.path().join("shell.sh").canonicalize().expect("it exists");
    until("the warm process ends", PATIENCE, || {
        let lines = fs::read_dir("/proc").expect("processes").flatten().map(|entry| entry.path().join("cmdline"));
        let mut lines = lines.filter_map(|path| fs::read_to_string(path).ok());
        lines.find(|line| line.contains(script.to_str().expect("UTF-8"))).map_or(Ok(()), Err)
    });
}

#[test]
#[ignore = "needs Python"]
fn the_example_of_the_manual_loads_its_model_once() {
    rc_rig::needs!(Python);
    let page = rc_rig::manual::read(&repository(), "task-types");
    let (_, section) = page.split_once("\n### Warm workers").expect("a section");
    for (language, file) in [("toml", "config.toml"), ("python", "embed.py")] {
        let block = section.split(&format!("```{language}\n")).nth(1).and_then(|rest| rest.split("```").next());
        let example = fs::read_to_string(repository().join("examples/handlers").join(file)).expect("the example");
        assert!(example.contains(block.expect("a block")), "{file}");
    }
    // The user of commands may be unable to read the repository.
    let dir = tempfile::tempdir().expect("a temporary directory");
    for file in ["config.toml", "embed.py", "fib.py"] {
        fs::copy(repository().join("examples/handlers").join(file), dir.path().join(file)).expect("a copy");
    }
    let node = started(&dir, &dir.path().join("config.toml"));
    for (text, stderr) in [("a", "loading the model\n"), ("a a", ""), ("a a a", "")] {
        let done = run(&node, &json!({"task_type": "embed", "payload": {"text": text}}));
        assert_eq!(done["result"]["vector"], json!([0, 0, 0, text.split(' ').count(), 0, 0, 0, 0]), "{done:#}");
        assert_eq!(done["stderr"], stderr);
    }
}

#[test]
fn calls_one_after_the_other_start_one_process_among_three_devices() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let config = declare(&dir);
    let flags = ["--config", config.to_str().expect("UTF-8"), "--allow", "command"];
    let mut trio = Trio::start(&flags);
    // The device that accepts the tasks must not win by being the nearest.
    assert_eq!(trio.nodes[0].say(&["policy", "pause", "1h"]).code, 0);
    let requests = [shell("name"), command(NAME)];
    let firsts = requests.each_ref().map(|request| name(&trio.nodes[0], request));
    assert_eq!(trio.nodes[0].say(&["policy", "resume"]).code, 0);
    for (request, first) in requests.iter().zip(&firsts) {
        let names: BTreeSet<_> = (0..15).map(|_| name(&trio.nodes[0], request)).collect();
        assert_eq!(names, [first.clone()].into());
    }
    until("the record lists the process", PATIENCE, || {
        let said = trio.nodes[0].say(&["explain", "last"]);
        if said.out.contains("has no warm process") { Ok(()) } else { Err(format!("{said:?}")) }
    });

    let holder = trio.nodes.iter().position(|node| firsts[0].starts_with(&node.name)).expect("one of three");
    trio.nodes[holder].kill();
    assert_ne!(name(&trio.nodes[0], &requests[0]), firsts[0], "each call is a task with the usual promise");
}

#[test]
fn submitters_do_not_share_a_process() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let config = declare(&dir);
    let trio = Trio::start_with(&[], |node| {
        if node.name == "cellar" {
            node.flags.extend(["--config".to_owned(), config.to_str().expect("UTF-8").to_owned()]);
        }
    });
    let from = |at: usize, submitter: Option<&str>| {
        name(&trio.nodes[at], &json!({"task_type": "shell", "payload": "name", "submitter": submitter}))
    };
    let alice = from(0, Some("alice"));
    assert_eq!(from(1, Some("alice")), alice);
    assert_eq!(BTreeSet::from([alice, from(0, Some("bob")), from(0, None), from(1, None)]).len(), 4);
}

#[test]
fn a_handler_that_misbehaves_or_changes_gets_a_new_process() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = started(&dir, &declare(&dir));
    let mut last = name(&node, &shell("name"));
    let mut is_new = || {
        let now = name(&node, &shell("name"));
        std::mem::replace(&mut last, now.clone()) != now
    };
    assert!(!is_new());
    for (line, words) in [
        ("echo loading", "must print one JSON value"),
        ("echo 1; echo 2", "must print one JSON value"),
        ("echo it broke >&2; exit 3", "it broke"),
    ] {
        let done = run(&node, &shell(line));
        assert!(done["status"] == "failed" && done.to_string().contains(words), "{done:#}");
        assert!(is_new(), "{line}");
    }
    let late = json!({"task_type": "shell", "payload": "sleep 600", "requirements": {"timeout_seconds": 0.2}, "retry": {"max_retries": 0}});
    assert_eq!(run(&node, &late)["status"], "timeout");
    assert!(is_new());
    let script = dir.path().join("shell.sh");
    fs::write(&script, fs::read_to_string(&script).expect("it exists") + "\n").expect("room");
    assert!(is_new() && !is_new());
}

#[test]
#[cfg(target_os = "linux")]
fn a_process_ends_when_the_owner_takes_the_device_back_and_with_the_node() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let pid = dir.path().join("pid");
    let note_pid = format!("[ \"$2\" = run ] && echo $$ >'{}'; exec \"$@\"", pid.display());
    let mut node = Device::new(dir.path(), "attic", &["sh", "-c", &note_pid, "sh"]);
    node.flags.clone_from(&device(&dir, "attic", &["--config", declare(&dir).to_str().expect("UTF-8")]).flags);
    node.start();
    for (order, back) in [("pause", "resume"), ("drain", "undrain")] {
        assert_eq!(name(&node, &shell("name")), name(&node, &shell("name")));
        assert_eq!(node.say(&["peers", order, "attic"]).code, 0);
        all_end(&dir);
        assert_eq!(node.say(&["peers", back, "attic"]).code, 0);
    }
    // This process would outlive the end of its input.
    let stubborn = shell("trap 'sleep 600' EXIT; name");
    name(&node, &stubborn);
    node.kill();
    all_end(&dir);
    node.start();
    name(&node, &stubborn);
    let pid = fs::read_to_string(pid).expect("it wrote its number");
    assert!(rc_rig::signals::send("TERM", pid.trim()));
    all_end(&dir);
}

#[test]
fn a_process_keeps_a_secret_hidden_and_a_new_value_gets_a_new_one() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let mut request = command("n=$((n + 1)); echo $n $(printf %s $KEY | rev) $KEY");
    request["payload"]["secrets"] = json!(["KEY"]);
    for value in ["first-value", "second-value"] {
        let set = rc_rig::device::finish(node.command(&["secret", "set", "--force", "KEY"]), value.as_bytes());
        assert_eq!(set.code, 0, "{set:?}");
        for call in 1..3 {
            request["payload"]["timeout"] = (600 + call).into();
            let (said, reversed) = (name(&node, &request), String::from_iter(value.chars().rev()));
            assert!(said.starts_with(&format!("{call} {reversed} ")) && !said.contains(value), "{said}");
        }
    }
    request["payload"] = json!({"argv": ["cat"], "env": {"RCNODE_WARM": "1h"}, "stdin": "a", "checkpoint": "state"});
    let refused = node.api().call("POST", "/v1/tasks", &request.to_string(), PATIENCE).expect("an answer").json();
    assert!(refused.to_string().contains("`checkpoint`"), "{refused}");
}

#[test]
fn a_wrong_time_in_the_configuration_is_named() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let config = dir.path().join("config.toml");
    fs::write(&config, "[handlers.a]\ncommand = [\"cat\"]\nwarm = \"yes\"\n").expect("a file");
    let node = device(&dir, "attic", &["--config", config.to_str().expect("UTF-8")]);
    let said = node.say(&[&["run"], &node.flags.iter().map(String::as_str).collect::<Vec<_>>()[..]].concat());
    assert!(said.code != 0 && said.err.contains("`warm` must be a duration"), "{said:?}");
}
