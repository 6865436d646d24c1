//! Tasks, batches and flows are found by their names and keys on every device, and nothing is changed on a guess.

use crate::trio::{PATIENCE, Trio};
use insta::assert_snapshot;
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;

const ECHO: &str = r#"{"task_type": "echo"}"#;

fn id(node: &Device, args: &[&str], field: &str) -> String {
    node.json(args)[field].as_str().unwrap_or_else(|| panic!("{args:?} has no {field}")).to_owned()
}

/// Submits a batch of so many equal tasks, and returns its id.
fn batch(node: &Device, count: usize, task: &str, flags: &[&str]) -> String {
    let command = node.command(&[&["batch", "submit", "-", "-o", "json"], flags].concat());
    let said = finish(command, format!("{task}\n").repeat(count).as_bytes());
    said.json()["batch_id"].as_str().expect("an id").to_owned()
}

#[test]
#[ignore = "takes long"]
fn a_task_is_found_from_a_device_that_does_not_store_it_among_many_newer_ones() {
    let trio = Trio::start(&[]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut more =
        ["dune", "elm"].map(|name| crate::trio::device(&dir, name, &["--peer", &crate::trio::address(&trio.nodes[0])]));
    for node in &mut more {
        node.join(&trio.nodes[0].ticket());
        node.start();
    }
    let all: Vec<_> = trio.nodes.iter().chain(&more).collect();
    until("all see all", PATIENCE, || {
        all.iter().all(|node| node.sees().len() == 5).then_some(()).ok_or_else(String::new)
    });
    let task = all[0].submit(&["echo", "--name", "web", "--wait"]);
    batch(all[0], 1_100, ECHO, &[]);
    for node in all {
        assert_eq!(id(node, &["show", "web"], "task_id"), task, "on {}", node.name);
    }
}

#[test]
fn a_name_that_several_have_changes_none_of_them() {
    let alone = Trio::alone();
    let node = &alone.nodes[0];
    let [one, two] = [(); 2].map(|()| node.submit(&["sleep", "-p", "duration=600", "--name", "web"]));
    let refused = |args: &[&str], [one, two]: [&str; 2]| node.say(args).naming(one, "[ONE]").naming(two, "[TWO]");
    assert_snapshot!(refused(&["cancel", "web"], [&one, &two]), @r#"
    exit code 8
    --- stderr
    error: the id or name is ambiguous
      why: at least 2 tasks that have not ended match "web"
           [TWO]
           [ONE]
      try: give the id of the one that you mean
    "#);
    node.json(&["cancel", &two]);
    node.result(&two, PATIENCE);
    assert_eq!(id(node, &["cancel", "web"], "task_id"), one, "the other one has ended");
    assert_snapshot!(refused(&["retry", "web"], [&one, &two]), @r#"
    exit code 8
    --- stderr
    error: the id or name is ambiguous
      why: at least 2 tasks match "web"
           [TWO]
           [ONE]
      try: give the id of the one that you mean
    "#);

    let sweep = || batch(node, 2, r#"{"task_type": "sleep", "payload": {"duration": 600}}"#, &["--name", "sweep"]);
    let one = sweep();
    assert_eq!(id(node, &["batch", "cancel", "sweep"], "batch_id"), one);
    let two = sweep();
    assert_snapshot!(refused(&["batch", "cancel", "sweep"], [&one, &two]), @r#"
    exit code 8
    --- stderr
    error: the id or name is ambiguous
      why: at least 2 batches match "sweep"
           [TWO]
           [ONE]
      try: give the id of the one that you mean
    "#);
    assert_eq!(id(node, &["batch", "show", "sweep"], "batch_id"), two);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn every_command_takes_a_name_or_a_key_also_after_a_restart() {
        let mut trio = Trio::start(&[]);
        let first = &trio.nodes[0];
        let keyed = first.submit(&["echo", "--idempotency-key", "task-1", "--wait"]);
        first.submit(&["echo", "--name", "task-1", "--wait"]);
        first.submit(&["echo", "--name", "下载 ü/b,c", "--wait"]);
        let newer = trio.nodes[1].submit(&["echo", "--name", "下载 ü/b,c", "--wait"]);
        let batch = batch(first, 3, ECHO, &["--name", "sweep", "--idempotency-key", "k"]);
        let check = |node: &Device| {
            for (text, task) in [("task-1", &keyed), ("下载 u\u{308}/b,c", &newer)] {
                for verb in ["show", "result", "wait"] {
                    assert_eq!(id(node, &[verb, text], "task_id"), *task, "{verb} {text} on {}", node.name);
                }
                assert_eq!(node.json(&["history", text])[0], node.json(&["history", task])[0]);
                assert_eq!(["logs", "explain"].map(|verb| node.say(&[verb, text]).code), [0, 0]);
            }
            for text in ["sweep", "k"] {
                assert_eq!(id(node, &["batch", "show", text], "batch_id"), batch);
                assert_eq!(id(node, &["show", text], "batch_id"), batch);
                assert_eq!(node.say(&["result", text]).out, node.say(&["batch", "results", text]).out);
            }
        };
        trio.nodes.iter().for_each(check);
        trio.nodes.iter_mut().for_each(Device::kill);
        trio.nodes[0].start();
        until("it has all", PATIENCE, || trio.nodes[0].show("task-1"));
        assert_eq!(id(&trio.nodes[0], &["show", "task-1"], "task_id"), keyed);
    }
}
