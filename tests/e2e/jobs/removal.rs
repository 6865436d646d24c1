//! `rm`, `blob prune` and `blob ls --all` on several devices, and what other commands say afterwards.

use crate::trio::{NAMES, PATIENCE, Trio};
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::fs;
use tempfile::TempDir;

const MIB: u64 = 1 << 20;
const COMMANDS: [&str; 2] = ["--allow", "command"];

/// A directory in which commands are typed.
pub struct UserDirectory(TempDir);

impl UserDirectory {
    /// With a file of 1 MiB for each name.
    pub fn with(names: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        for name in names {
            let bytes: Vec<_> = name.bytes().cycle().take(MIB as usize).collect();
            fs::write(dir.path().join(name), bytes).expect("room");
        }
        Self(dir)
    }

    fn say(&self, node: &Device, args: &[&str]) -> CliOutput {
        let mut command = node.command(args);
        command.current_dir(self.0.path());
        finish(command, b"")
    }

    /// Submits a shell line with an input; it leaves the files `*.out`.
    fn submit(&self, node: &Device, input: &str, line: &str, more: &[&str]) -> String {
        let payload = json!({ "argv": ["sh", "-c", line] }).to_string();
        let args = ["submit", "command", "--payload", &payload, "--in", input, "--out", "*.out", "-o", "id"];
        let said = self.say(node, &[&args, more].concat());
        assert!(matches!(said.code, 0 | 7), "{said:?}");
        said.out.trim().to_owned()
    }

    /// Runs a task whose result is its input twice.
    pub fn double(&self, node: &Device, input: &str, more: &[&str]) -> String {
        let id = self.submit(node, input, &format!("cat {input} {input} > {input}.out"), more);
        assert_eq!(node.result(&id, PATIENCE)["status"], "completed");
        id
    }
}

/// Bytes of the files in a device's store, whatever its node says.
pub fn on_disk(node: &Device) -> u64 {
    let shards = fs::read_dir(node.dir.join("blobs/objects")).expect("a store").flatten();
    let files = shards.flat_map(|shard| fs::read_dir(shard.path()).into_iter().flatten().flatten());
    files.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
}

fn until_empty(node: &Device) {
    until("its store is empty", PATIENCE, || match on_disk(node) {
        0 => Ok(()),
        bytes => Err(format!("{}: {bytes} bytes: {}", node.name, node.say(&["blob", "ls"]).out)),
    });
}

/// Waits until the device knows that the task has ended.
fn until_ended(node: &Device, id: &str) {
    node.result(id, PATIENCE);
}

fn says_removed(said: &CliOutput) {
    assert!(said.code != 0 && said.err.contains("were removed"), "{} {}", said.code, said.err);
}

fn sum(view: &Value, field: &str) -> u64 {
    view["devices"].as_array().expect("devices").iter().map(|store| store[field].as_u64().expect("bytes")).sum()
}

#[test]
#[ignore = "takes long"]
fn rm_frees_all_devices_also_one_that_is_down_and_after_restarts() {
    let (mut trio, dir) = (Trio::start(&COMMANDS), UserDirectory::with(&["film"]));
    let id = dir.double(&trio.nodes[0], "film", &["--only-devices", NAMES[2], "--name", "encode"]);
    trio.nodes.iter().for_each(|node| until_ended(node, &id));
    assert_eq!(dir.say(&trio.nodes[1], &["result", &id, "--out", "got"]).code, 0);
    let listed = trio.nodes[1].say(&["blob", "ls", "--all"]).out;
    let row = |name: &str| listed.lines().position(|line| line.contains(name) && line.contains(&id));
    assert!(row(" film.out ") == Some(1) && row(" film ") > Some(1), "the largest first:\n{listed}");
    assert!(on_disk(&trio.nodes[2]) >= 3 * MIB);
    trio.nodes[2].kill();
    until("it is missed", PATIENCE, || (trio.nodes[0].sees().len() == 2).then_some(()).ok_or_else(String::new));

    let before = on_disk(&trio.nodes[0]) + on_disk(&trio.nodes[1]);
    let removed = trio.nodes[0].json(&["rm", "encode"]);
    assert_eq!((&removed["ids"], &removed["tasks"]), (&json!([id]), &json!(1)), "{removed:#}");
    assert_eq!((on_disk(&trio.nodes[0]), on_disk(&trio.nodes[1])), (0, 0), "{removed:#}");
    assert_eq!((sum(&removed, "freed") / MIB, sum(&removed, "used")), (before / MIB, 0), "{removed:#}");
    let again = trio.nodes[0].say(&["rm", "last"]);
    let is_named = |line: &str| line.starts_with(NAMES[2]) && line.ends_with("removes the files when it returns");
    assert!(again.code == 0 && again.out.lines().any(is_named), "{again:?}");

    // The removal is on disk: the devices that tell the third one have only read it from there.
    trio.nodes[..2].iter_mut().for_each(Device::kill);
    trio.nodes.iter_mut().for_each(Device::start);
    until_empty(&trio.nodes[2]);
    trio.nodes[2].kill();
    trio.nodes[2].start();
    trio.complete();
    for node in &trio.nodes {
        says_removed(&dir.say(node, &["result", &id, "--out", "again"]));
        assert_eq!(node.json(&["show", &id])["cause"]["code"], "files_removed");
        assert_eq!((on_disk(node), &node.json(&["blob", "ls"])["missing"]), (0, &json!(0)));
    }
}

#[test]
#[ignore = "takes long"]
fn rm_and_prune_spare_what_open_tasks_need_and_prune_spares_results() {
    let (trio, dir) = (Trio::start(&COMMANDS), UserDirectory::with(&["model", "old"]));
    let node = &trio.nodes[0];
    let (shares, old) = (dir.double(node, "model", &[]), dir.double(node, "old", &[]));
    let flow = json!({ "name": "steps", "tasks": {
        "a": { "task_type": "command", "payload": { "argv": ["sh", "-c", "seq 99999 > a.out"], "out": ["a.out"] } },
        "b": {
            "task_type": "command",
            "payload": { "argv": ["wc", "-l", "a.out"], "in": "{{tasks.a.result.files}}" },
            "requirements": { "required_tags": ["none"] },
        },
    } });
    let flow = node.api().call("POST", "/v1/flows", &flow.to_string(), PATIENCE).expect("an answer").json();
    let [a, b] = [0, 1].map(|at| flow["task_ids"][at].as_str().unwrap_or_else(|| panic!("{flow}")));
    let open = dir.submit(node, "model", "wc -c < model", &["--required-tags", "late"]);
    for other in &trio.nodes {
        [shares.as_str(), &old, a].iter().for_each(|id| until_ended(other, id));
    }

    for (ids, hint) in [([&*old, &*open], &*open), ([&*old, a], b), ([&*old, "steps"], "rc-node cancel")] {
        let said = trio.nodes[1].say(&["rm", ids[0], ids[1]]);
        assert!(said.code == 2 && said.err.contains("no files were removed") && said.err.contains(hint), "{said:?}");
    }
    let removed = node.json(&["rm", &shares]);
    assert!(sum(&removed, "freed") >= 4 * MIB && sum(&removed, "shared") >= 2 * MIB, "{removed:#}");

    let before: u64 = trio.nodes.iter().map(on_disk).sum();
    let planned = sum(&node.json(&["blob", "prune", "--dry-run"]), "freed");
    assert!(planned >= 2 * MIB && trio.nodes.iter().map(on_disk).sum::<u64>() >= before);
    let pruned = trio.nodes[2].say(&["blob", "prune"]);
    assert!(NAMES.iter().all(|name| pruned.out.contains(name)) && pruned.err.contains("rc-node rm"), "{pruned:?}");
    let listed = node.json(&["blob", "ls", "--all"]);
    let rows = listed["devices"].as_array().expect("devices").iter().filter_map(|store| store["blobs"].as_array());
    let rows: Vec<_> = rows.flatten().collect();
    let count =
        |path: &str, reason: &str| rows.iter().filter(|row| row["path"] == path && row["reason"] == reason).count();
    assert!(count("model", "open_task") >= 2 && count("old.out", "result") >= 2, "{listed:#}");
    assert!(sum(&listed, "prunable") == 0 && rows.iter().all(|row| row["path"] != "old"), "{listed:#}");
    assert_eq!(dir.say(node, &["result", &old, "--out", "got"]).code, 0);

    let mut trio = trio;
    trio.nodes[2].kill();
    trio.nodes[2].flags.extend(["--tag".to_owned(), "late".to_owned()]);
    trio.nodes[2].start();
    assert_eq!(trio.nodes[0].result(&open, PATIENCE)["result"]["stdout"], format!("{MIB}\n"));
    let node = &trio.nodes[0];
    assert_eq!(node.say(&["batch", "cancel", "steps"]).code, 0);
    trio.nodes.iter().for_each(|other| [b, &open].iter().for_each(|id| until_ended(other, id)));
    assert_eq!(node.json(&["rm", "steps", &old, &open[..open.len() - 1]])["tasks"], 4);
    trio.nodes.iter().for_each(until_empty);
    says_removed(&dir.say(node, &["batch", "files", "steps", "got"]));
}

#[test]
#[ignore = "takes long"]
fn commands_say_that_files_were_removed() {
    let (mut trio, dir) = (Trio::start(&COMMANDS), UserDirectory::with(&["film"]));
    let node = &trio.nodes[0];
    let keyed =
        ["exec", "--idempotency-key", "k", "--in", "film", "--out", "*.out", "--", "sh", "-c", "wc film > n.out"];
    assert_eq!(dir.say(node, &keyed).code, 0);
    let long = dir.submit(node, "film", "seq 200000", &[]);
    let failed = dir.submit(node, "film", "echo short; exit 3", &["--max-retries", "0"]);
    fs::write(dir.0.path().join("long.json"), json!("x".repeat(100_000)).to_string()).expect("room");
    let echo = dir.say(node, &["submit", "echo", "--payload", "@long.json", "-o", "id"]).out.trim().to_owned();
    for other in &trio.nodes {
        [&*long, &*failed, &*echo, "k"].iter().for_each(|id| until_ended(other, id));
    }
    assert_eq!(node.json(&["rm", "k", &long, &failed, &echo])["tasks"], 4);
    assert_eq!(trio.nodes.iter().map(on_disk).sum::<u64>(), 0);

    // The output of recent attempts is in memory, too.
    trio.nodes.iter_mut().for_each(Device::kill);
    trio.nodes[0].start();
    let node = &trio.nodes[0];
    let cases: [&[&str]; 8] = [
        &["result", &long],
        &["logs", &long],
        &["result", &echo],
        &["wait", &echo, &echo],
        &["logs", &echo],
        &["retry", &failed],
        &["result", "k", "--out", "got"],
        &keyed,
    ];
    cases.iter().for_each(|args| says_removed(&dir.say(node, args)));
    assert_eq!(node.say(&["logs", &failed]).out, "short\n", "short output is part of the record");
}

#[test]
fn a_directory_is_one_row_and_goes_with_its_files() {
    let (trio, dir) = (Trio::start(&COMMANDS), UserDirectory::with(&["one", "two"]));
    let node = &trio.nodes[0];
    let said = dir.say(node, &["exec", "--only-device", NAMES[1], "--in", ".:src", "--", "test", "-s", "src/two"]);
    assert_eq!(said.code, 0, "{said:?}");
    let id = node.json(&["show", "last"])["task_id"].as_str().expect("an id").to_owned();
    trio.nodes.iter().for_each(|node| until_ended(node, &id));
    let listed = trio.nodes[1].json(&["blob", "ls", "--all"]);
    let rows = listed["devices"][0]["blobs"].as_array().expect("rows");
    assert!(rows.len() == 1 && rows[0]["path"] == "src/" && rows[0]["bytes"].as_u64() > Some(2 * MIB), "{listed:#}");
    assert!(node.say(&["blob", "ls"]).out.contains("part of a directory"));
    assert!(sum(&trio.nodes[2].json(&["rm", &id]), "freed") >= 4 * MIB);
    assert_eq!(trio.nodes.iter().map(on_disk).sum::<u64>(), 0);
}

#[test]
fn rm_spares_a_file_that_an_open_task_reads_from_another_device() {
    let trio = Trio::start(&COMMANDS);
    let submit = |at: usize, payload: Value, requirements: Value| {
        let task =
            json!({ "task_type": "command", "keep_files": false, "payload": payload, "requirements": requirements });
        let accepted =
            trio.nodes[at].api().call("POST", "/v1/tasks", &task.to_string(), PATIENCE).expect("an answer").json();
        accepted["task_id"].as_str().unwrap_or_else(|| panic!("{accepted}")).to_owned()
    };
    let made =
        submit(0, json!({ "argv": ["sh", "-c", "seq 9999 > a"], "out": ["a"] }), json!({ "only_devices": [NAMES[0]] }));
    let files = trio.nodes[0].result(&made, PATIENCE)["result"]["files"].clone();
    let reader = submit(1, json!({ "argv": ["wc", "a"], "in": files }), json!({ "required_tags": ["none"] }));
    let said = trio.nodes[0].say(&["rm", &made]);
    assert!(said.code == 2 && said.err.contains(&reader) && on_disk(&trio.nodes[0]) > 0, "{said:?}");
}

#[test]
fn doctor_names_a_store_that_is_full_of_results() {
    let trio = Trio::start_with(&COMMANDS, |node| {
        if node.name == NAMES[1] {
            node.flags.extend(["--blobs-max-bytes".to_owned(), "2MiB".to_owned()]);
        }
    });
    let findings = |at: usize| {
        let all = trio.nodes[at].say(&["doctor", "-o", "json"]).json();
        all.as_array().expect("findings").iter().find(|finding| finding["check"] == "store").cloned()
    };
    let payload = json!({ "argv": ["sh", "-c", "head -c 2000000 /dev/zero > a"], "out": ["a"] }).to_string();
    let id = trio.nodes[1].submit(&["command", "--payload", &payload, "--only-devices", NAMES[1]]);
    assert_eq!(trio.nodes[1].result(&id, PATIENCE)["status"], "completed");
    let (there, here) = (findings(0).expect("a note"), findings(1).expect("a problem"));
    assert_eq!((&there["problem"], &here["problem"]), (&json!(false), &json!(true)));
    let text = there.to_string();
    assert!(text.contains("store of barn is full") && text.contains("rc-node rm"), "{text}");
    trio.nodes[1].json(&["rm", &id]);
    assert_eq!(findings(0), None);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs much CPU time"]
    fn rm_frees_a_batch_in_parts() {
        let (trio, dir) = (Trio::start(&[]), UserDirectory::with(&["shared"]));
        let node = &trio.nodes[0];
        let blob = dir.say(node, &["blob", "put", "shared"]).out;
        // Payloads so long that 140 tasks fill a part, and more tasks than one request to a store names.
        let spaces = " ".repeat(60_000);
        let line = format!(r#"{{"task_type": "echo", "blobs": ["{}"], "payload": {{{spaces}}}}}"#, blob.trim());
        let lines = "{\"name\": \"sweep\"}\n".to_owned() + &format!("{line}\n").repeat(300);
        let accepted =
            node.api().call_with("POST", "/v1/batches", "Content-Type: application/jsonl\r\n", &lines, PATIENCE);
        let batch = accepted.expect("an answer").json()["batch_id"].clone();
        assert_eq!(node.say(&["batch", "show", "sweep", "--wait"]).code, 0);
        assert!(on_disk(node) > MIB);
        let removed = node.json(&["rm", "last"]);
        assert!(removed["ids"] == json!([batch]) && removed["tasks"] == 300, "{removed:#}");
        // The task that stores the last part may end after the tasks in it.
        until("the stores are empty", PATIENCE, || match node.json(&["rm", "sweep"]) {
            removed if sum(&removed, "used") == 0 => Ok(()),
            removed => Err(removed.to_string()),
        });
    }
}
