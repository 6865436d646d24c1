//! Stragglers: an attempt that takes far longer than others of its type gets a copy on another device if the task
//! allows it.

use crate::runner::logs::Running;
use crate::trio::{NAMES, PATIENCE, address, device};
use insta::assert_snapshot;
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::Value;
use std::fs;
use tempfile::TempDir;

/// Three devices with a script as a task type. On the second one it never ends.
fn devices(dir: &TempDir) -> Vec<Device> {
    let quick = "case $(cat) in *long*) echo quick >&2; sleep 2;; esac; echo '\"done\"'";
    fs::write(dir.path().join("quick.sh"), quick).expect("a file");
    fs::write(dir.path().join("stuck.sh"), "echo stuck >&2; exec sleep 600").expect("a file");
    let config = |script: &str| {
        let path = dir.path().join(format!("{script}.toml"));
        fs::write(&path, format!("[handlers.render]\ncommand = [\"sh\", \"{script}.sh\"]\n")).expect("a file");
        path.to_str().expect("UTF-8").to_owned()
    };
    let mut nodes: Vec<_> = NAMES
        .iter()
        .enumerate()
        .map(|(at, name)| device(dir, name, &["--config", &config(if at == 1 { "stuck" } else { "quick" })]))
        .collect();
    nodes[0].start();
    let (ticket, peer) = (nodes[0].ticket(), address(&nodes[0]));
    for node in &mut nodes[1..] {
        node.join(&ticket);
        node.flags.extend(["--peer".to_owned(), peer.clone()]);
        node.start();
    }
    for node in &nodes {
        until("all see all", PATIENCE, || {
            if node.sees().len() == NAMES.len() { Ok(()) } else { Err(format!("{} does not", node.name)) }
        });
    }
    nodes
}

/// The report of a device about another one.
fn peer(by: &Device, of: &str) -> Value {
    let peers = by.json(&["peers"]);
    let row = peers.as_array().and_then(|rows| rows.iter().find(|row| row["name"] == of).cloned());
    row.unwrap_or_default()
}

#[test]
#[ignore = "takes long"]
fn a_straggler_is_overtaken_by_its_copy_and_stopped() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let nodes = devices(&dir);
    let [attic, barn, cellar] = &nodes[..] else { unreachable!("three of them") };

    // The usual duration is known from attempts that completed.
    let ids: Vec<_> = (0..24).map(|_| attic.submit(&["render", "--idempotent", "--exclude-devices", "barn"])).collect();
    for id in &ids {
        assert_eq!(attic.result(id, PATIENCE)["status"], "completed");
    }

    // Only the device where the script gets stuck is available at first, and then the other one, too.
    assert_eq!(cellar.say(&["policy", "pause"]).code, 0);
    until("the pause is known", PATIENCE, || {
        let row = peer(attic, "cellar");
        if row["state"] == "paused" { Ok(()) } else { Err(format!("{row:#}")) }
    });
    let events: Vec<_> = [attic, barn, cellar]
        .map(|node| {
            Running::start(node, dir.path(), &format!("{}.events", node.name), &["events", "-f", "-o", "jsonl"])
        })
        .into();
    let long = ["render", "-p", "how=long", "--idempotent", "--speculative", "--exclude-devices", "attic"];
    let id = attic.submit(&long);
    let log = Running::start(attic, dir.path(), "log", &["logs", "-f", &id]);
    until("it runs", PATIENCE, || {
        let shown = attic.show(&id)?;
        let runs = shown["status"] == "running" && shown["device"] == "barn";
        if runs { Ok(()) } else { Err(format!("{shown:#}")) }
    });
    assert_eq!(cellar.say(&["policy", "resume"]).code, 0);

    let said = "so a copy runs on cellar; its output follows once this attempt is over";
    until("who follows is told of the copy", PATIENCE, || {
        let err = log.err();
        if err.contains("stuck\n") && err.contains(said) { Ok(()) } else { Err(err) }
    });
    let result = attic.result(&id, PATIENCE);
    assert_eq!((&result["status"], &result["device"]), (&"completed".into(), &"cellar".into()), "{result:#}");
    assert_eq!((&result["attempt"], &result["result"]), (&1.into(), &"done".into()), "{result:#}");
    until("the first one is stopped", PATIENCE, || {
        let shown = barn.show(&id)?;
        let rows = shown["attempts"].as_array().cloned().unwrap_or_default();
        let first = rows.iter().any(|row| row["device"] == "barn" && row["outcome"] == "released superseded");
        let copy = rows.iter().any(|row| row["device"] == "cellar" && row["beside"] == rows[0]["epoch"]);
        let idle = peer(barn, "barn")["active_tasks"] == 0;
        if rows.len() == 2 && first && copy && idle { Ok(()) } else { Err(format!("{shown:#}")) }
    });
    let (code, _, err) = log.end();
    let after = err.split_once(said).expect("it was said").1;
    let (before, now) = after.split_once("started again on cellar").unwrap_or_else(|| panic!("{err}"));
    assert!(code == 0 && now.contains("quick\n"), "{err}");
    assert!(!before.contains("quick"), "what the copy wrote was told before the first one was over: {err}");
    for (node, listening) in nodes.iter().zip(&events) {
        until(&format!("{} has heard of the copy", node.name), PATIENCE, || {
            let rows: Vec<Value> = listening.out().lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
            let of = |kind: &str| {
                rows.iter().filter(|row| row["event"] == kind && row["task_id"] == *id).collect::<Vec<_>>()
            };
            let (copies, ends) = (of("task.speculated"), of("on_complete"));
            let right = copies.len() == 1
                && copies[0]["device"] == "cellar"
                && ends.len() == 1
                && ends[0]["device"] == "cellar";
            if right { Ok(()) } else { Err(format!("{copies:?} {ends:?}")) }
        });
    }
    let history = attic.say(&["history", &id]);
    assert_snapshot!(history.lines_with("copy beside").masking(r"Z  \w+", "Z  [COORDINATOR]").masking(r"score [\d.]+", "score [SCORE]"), @"
    exit code 0
    --- stdout
    assigned  [TIMESTAMP]               [COORDINATOR]  1  to cellar: copy beside attempt 1, score [SCORE]
    ");
    assert_snapshot!(attic.say(&["show", &id]).lines_with("1 copy"), @"
    exit code 0
    --- stdout
    1 copy  cellar  completed  [TIMESTAMP]               [TIMESTAMP]
    ");
    let explained = attic.json(&["explain", &id]);
    assert_eq!(explained["placement"]["device"], "cellar", "{explained:#}");
}

#[test]
fn only_idempotent_tasks_are_copied() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], &["--allow", "command"]);
    node.start();
    let command = ["submit", "command", "--payload", r#"{"argv":["true"]}"#, "--speculative"];
    assert_snapshot!(node.say(&command), @"
    exit code 2
    --- stderr
    error: the task is not valid
      why: `speculative` may run the task twice at once, which can do harm for a `command` task; set `idempotent: true` (--idempotent) if it does not
      try: see `rc-node submit -h`
    ");
    assert_snapshot!(node.say(&["submit", "echo", "-p", "n=1", "--speculative", "--exclusive"]), @"
    exit code 2
    --- stderr
    error: the task is not valid
      why: `speculative` cannot be combined with `exclusive`
      try: see `rc-node submit -h`
    ");
    assert_eq!(node.json(&["ps"]).as_array().map(Vec::len), Some(0), "nothing was accepted");
    let id = node.submit(&[&command[1..], &["--idempotent"]].concat());
    assert_eq!(node.result(&id, PATIENCE)["status"], "completed");
    assert_eq!(node.show(&id).expect("it is there")["speculative"], true);
}
