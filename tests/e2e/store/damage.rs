//! A damaged log: the node starts, reports the damage and keeps the rest. A log from a backup loses no new task.

use crate::trio::{PATIENCE, Trio, device};
use insta::assert_snapshot;
use rc_rig::wait::until;
use std::fs::{self, OpenOptions};
use std::io::{Seek, SeekFrom, Write};
use std::process::Command;

#[test]
fn status_reports_a_cut_or_damaged_log() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &[]);
    node.start();
    let found = |node: &rc_rig::device::Device| node.json(&["status"])["storage_found"].clone();
    assert_eq!(found(&node), serde_json::json!([]));
    let ids = [1, 2].map(|n| node.submit(&["echo", "--payload", &n.to_string()]));
    ids.iter().for_each(|id| drop(node.result(id, PATIENCE)));
    node.kill();

    let log = node.dir.join("log/0000000001.log");
    let bytes = fs::read(&log).expect("the log");
    let end = bytes.iter().rposition(|byte| *byte != 0).expect("not empty") as u64 + 1;
    let mut file = OpenOptions::new().write(true).open(&log).expect("the log");
    file.seek(SeekFrom::Start(end + 8)).and_then(|_| file.write_all(b"half of a write")).expect("room");
    node.start();
    let told = found(&node);
    let cut = told[0].as_str().expect("it says what was cut");
    assert!(cut.starts_with("cut: segment 1 at byte "), "{told:#}");
    assert_snapshot!(node.say(&["status"]).naming(cut, "[CUT]").lines_with("CUT"), @"
    exit code 0
    --- stdout
    found at start  [CUT]
    ");
    ids.iter().for_each(|id| assert_eq!(node.result(id, PATIENCE)["status"], "completed"));
    node.kill();

    // Changes one letter in the specification of the first task.
    let at = bytes.windows(4).position(|window| window == b"echo").expect("a task");
    file.seek(SeekFrom::Start(at as u64)).and_then(|_| file.write_all(b"E")).expect("room");
    node.start();
    let told = found(&node);
    assert!(told[0].as_str().is_some_and(|text| text.starts_with("damaged: segment 1 at byte ")), "{told:#}");
    assert_eq!(node.result(&ids[1], PATIENCE)["status"], "completed");
    node.kill();
    node.start();
    assert_ne!(found(&node), serde_json::json!([]), "it is still there");
}

#[test]
#[ignore = "takes long"]
fn a_device_restored_from_a_backup_loses_no_new_task() {
    let mut trio = Trio::start(&["--keep-tasks", "1"]);
    let (dir, backup) = (trio.nodes[2].dir.clone(), trio.nodes[2].dir.with_extension("backup"));
    let copy = |from, to| assert!(Command::new("cp").arg("-a").args([from, to]).status().expect("cp").success());
    trio.nodes[2].kill();
    copy(&dir, &backup);
    trio.nodes[2].start();
    let old = [(); 3].map(|()| trio.nodes[2].submit(&["echo", "--wait"]));
    until("a task is purged everywhere", PATIENCE, || {
        let is_gone = |id: &String| trio.nodes[0].show(id).is_err_and(|error| error.contains("not_found"));
        if old.iter().any(is_gone) { Ok(()) } else { Err(format!("{:?}", trio.nodes[0].show(&old[0]))) }
    });
    trio.nodes[2].kill();
    fs::remove_dir_all(&dir).expect("the data directory");
    copy(&backup, &dir);
    trio.nodes[2].start();
    // No device can run them, so they stay open and are not purged.
    let new = [(); 3].map(|()| trio.nodes[2].submit(&["echo", "--required-tags", "none"]));
    trio.complete();
    // When a later task has come back with a result, its peers have had the earlier ones, too.
    trio.nodes[2].submit(&["echo", "--only-device", "attic", "--wait"]);
    trio.nodes[2].kill();
    new.iter().for_each(|id| assert_eq!(trio.nodes[0].json(&["show", id])["status"], "pending"));
}
