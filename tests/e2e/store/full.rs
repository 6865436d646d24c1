//! A full disk: new tasks are refused, a batch as a whole, old results are served, a restart works, and the node accepts
//! tasks again when there is space.

use crate::trio::{PATIENCE, device};
use insta::assert_snapshot;
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// Enough for one segment of the log and a little more.
const DISK: &str = "3m";

/// A small file system in its own mount namespace, which exists as long as the process `keeper`.
struct SmallDisk {
    keeper: Child,
    dir: PathBuf,
}

impl SmallDisk {
    /// Mounts a file system at `dir`.
    fn mount(dir: PathBuf) -> Self {
        fs::create_dir(&dir).expect("room");
        let script = format!("mount -t tmpfs -o size={DISK} tmpfs \"$0\" && echo mounted && exec cat");
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", &script]).arg(&dir);
        // `cat` ends when its input closes, so it ends with the test.
        let mut keeper = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let mut said = [0; 8];
        std::io::Read::read_exact(keeper.stdout.as_mut().expect("a pipe"), &mut said).expect("it is mounted");
        Self { keeper, dir }
    }

    /// The path of the file system as seen from outside of the namespace.
    fn seen(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root{}", self.keeper.id(), self.dir.display()))
    }

    /// Uses up all free space.
    fn fill(&self) {
        let mut file = File::create(self.seen().join("ballast")).expect("it is not full");
        while file.write_all(&[0; 4096]).is_ok() {}
        while file.write_all(&[0]).is_ok() {}
    }

    /// Frees the space again.
    fn empty(&self) {
        fs::remove_file(self.seen().join("ballast")).expect("it was filled");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.keeper.kill();
        let _ = self.keeper.wait();
    }
}

fn is_healthy(node: &Device) -> bool {
    node.json(&["status"])["storage_healthy"] == true
}

/// Submits tasks until the node refuses one, and returns the error.
fn refused(node: &Device) -> CliOutput {
    let (said, _) = until("new work is refused", PATIENCE, || {
        let payload = format!("\"{}\"", "x".repeat(60_000));
        let said = node.say(&["submit", "echo", "--payload", &payload]);
        if said.code == 0 || said.code == 7 { Err(said.out) } else { Ok(said) }
    });
    said
}

/// A node on a small disk.
fn start(dir: &tempfile::TempDir) -> (SmallDisk, Device) {
    rc_rig::needs!(Root);
    let disk = SmallDisk::mount(dir.path().join("disk"));
    let mut node = Device::new(&disk.dir, "attic", &["nsenter", &format!("--mount=/proc/{}/ns/mnt", disk.keeper.id())]);
    node.flags = device(dir, "attic", &[]).flags.clone();
    node.start();
    (disk, node)
}

#[test]
#[ignore = "needs root"]
fn a_batch_that_fills_the_disk_is_refused_as_a_whole() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (_disk, mut node) = start(&dir);
    assert!(node.say(&["status"]).out.contains("FULL: no room for the files of tasks"));
    let task = format!("{}\n", serde_json::json!({"task_type": "echo", "payload": "x".repeat(20_000)}));
    let said = finish(node.command(&["batch", "submit", "-"]), task.repeat(430).as_bytes());
    assert_snapshot!(said, @"
    exit code 1
    --- stderr
    error: the node cannot write to its disk
      why: its disk is full or failing; nothing was accepted
      try: free some space, or submit to another device
    ");
    let tasks = |node: &Device| node.json(&["ps"]).as_array().map(Vec::len);
    assert_eq!(tasks(&node), Some(0));
    node.kill();
    node.start();
    assert_eq!(tasks(&node), Some(0), "nothing of it comes back");
    // There is room for smaller ones.
    let small = node.submit(&["echo", "--payload", "[7]"]);
    assert_eq!(node.result(&small, PATIENCE)["result"][0], 7);
}

#[test]
#[ignore = "needs root"]
fn a_full_disk_refuses_new_work_serves_the_old_and_keeps_no_node_from_starting() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (disk, mut node) = start(&dir);
    let old = node.submit(&["echo", "--payload", "[7]"]);
    let told = node.result(&old, PATIENCE);
    assert_eq!(told["result"][0], 7, "{told:#}");

    disk.fill();
    assert_snapshot!(refused(&node), @"
    exit code 1
    --- stderr
    error: the node cannot write to its disk
      why: its disk is full or failing; nothing was accepted
      try: free some space, or submit to another device
    ");
    assert!(!is_healthy(&node));
    assert_eq!(node.result(&old, PATIENCE), told);

    // Restarts several times without any free space. Each start must still be counted.
    let mut lives = vec![node.json(&["status"])["incarnation"].clone()];
    for _ in 0..5 {
        node.kill();
        disk.empty();
        disk.fill();
        node.start();
        let life = node.json(&["status"])["incarnation"].clone();
        assert!(!lives.contains(&life), "{life} was there before: {lives:?}");
        lives.push(life);
        assert_eq!(node.result(&old, PATIENCE), told);
        refused(&node);
    }

    assert!(node.log().contains("cannot write to the log"), "it was never quite full: {}", node.log());
    disk.empty();
    until(
        "it takes new work again",
        PATIENCE,
        || {
            if is_healthy(&node) { Ok(()) } else { Err(node.say(&["status"]).out) }
        },
    );
    let new = node.submit(&["echo", "--payload", "[8]"]);
    assert_eq!(node.result(&new, PATIENCE)["result"][0], 8);
    assert_eq!(node.result(&old, PATIENCE), told);
    node.kill();
    node.start();
    assert_eq!(node.result(&old, PATIENCE), told);
    assert!(is_healthy(&node));
}
