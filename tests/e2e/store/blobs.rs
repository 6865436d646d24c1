//! Large data survives the device that accepted it and the device that produced it, and is refused if there is no room.

use crate::trio::{NAMES, PATIENCE, Trio, device};
use insta::assert_snapshot;
use rc_rig::depth::amount;
use rc_rig::device::{Device, finish};
use rc_rig::wait::until;
use std::fs;
use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

const MIB: usize = 1 << 20;

/// JSON text of about `bytes` bytes without repetitions.
fn json(bytes: usize, seed: u64) -> String {
    let mut state = seed;
    let words = (0..bytes / 20).map(|_| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        format!("\"{:017x}\"", state >> 4)
    });
    format!("[{}]", words.collect::<Vec<_>>().join(","))
}

fn write(dir: &Path, name: &str, data: &[u8]) -> String {
    let path = dir.join(name);
    fs::write(&path, data).expect("room");
    path.to_str().expect("UTF-8").to_owned()
}

/// Waits for the end of a task and returns what `result` prints.
fn result(node: &Device, id: &str) -> String {
    node.result(id, PATIENCE);
    let said = node.say(&["result", id]);
    assert_eq!(said.code, 0, "{}", said.err);
    said.out
}

fn blobs(node: &Device) -> (usize, u64) {
    let list = node.json(&["blob", "ls"]);
    (list["blobs"].as_array().expect("a list").len(), list["missing"].as_u64().expect("a number"))
}

#[test]
fn a_large_payload_outlives_its_acceptor_and_a_large_result_its_holder() {
    let mut trio = Trio::start(&[]);
    let dir = tempfile::tempdir().expect("a directory");
    let text = json(amount(5, 1) * MIB, 1);
    let payload = format!("@{}", write(dir.path(), "payload", text.as_bytes()));

    let said =
        trio.nodes[0].say(&["submit", "echo", "--payload", &payload, "--exclude-devices", NAMES[0], "-o", "json"]);
    assert_eq!(said.code, 0, "{said:?}");
    assert!(said.json()["acks"].as_u64() >= Some(2), "{said:?}");
    let id = said.json()["task_id"].as_str().expect("an id").to_owned();
    trio.nodes[0].kill();
    assert!(result(&trio.nodes[2], &id) == format!("{text}\n"), "the result is the payload, byte for byte");

    trio.nodes[0].start();
    trio.complete();
    let text = json(amount(5, 1) * MIB, 2);
    let payload = format!("@{}", write(dir.path(), "other", text.as_bytes()));
    let id = trio.nodes[0].submit(&["echo", "--payload", &payload, "--only-devices", NAMES[1]]);
    let ended = trio.nodes[0].result(&id, PATIENCE);
    assert!(ended["disks"].as_u64() >= Some(2), "{}", ended["disks"]);
    trio.nodes[1].kill();
    assert!(result(&trio.nodes[2], &id) == format!("{text}\n"));
    assert!(result(&trio.nodes[0], &id) == format!("{text}\n"));
    trio.nodes[1].start();
    for node in &trio.nodes {
        until("every result has its two copies", PATIENCE, || match blobs(node) {
            (_, 0) => Ok(()),
            other => Err(format!("{}: {other:?}", node.name)),
        });
    }
}

#[test]
#[ignore = "takes long"]
fn blobs_go_in_at_one_device_and_come_out_at_another() {
    let trio = Trio::start(&["--blobs-grace", "5s"]);
    let dir = tempfile::tempdir().expect("a directory");
    let data: Vec<u8> = json(amount(3, 1) * MIB, 3).into_bytes();
    let file = write(dir.path(), "in", &data);
    let put = trio.nodes[0].json(&["blob", "put", &file]);
    let hash = put["blob"].as_str().expect("a hash").to_owned();
    assert_eq!(put["bytes"].as_u64(), Some(data.len() as u64));
    let id = trio.nodes[0].submit(&["sleep", "-p", "duration=0", "--blob", &hash]);

    let piped = finish(trio.nodes[1].command(&["blob", "put", "-"]), b"not for long");
    let loose = piped.out.trim().to_owned();
    assert_eq!(piped.code, 0, "{piped:?}");
    // At once, because unused blobs are kept only for a short time here.
    assert_eq!(trio.nodes[2].say(&["blob", "get", &loose]).out, "not for long");

    let out = dir.path().join("out");
    let said = trio.nodes[2].say(&["blob", "get", &hash, "-f", out.to_str().expect("UTF-8")]);
    assert_eq!(said.code, 0, "{said:?}");
    assert!(fs::read(&out).expect("written") == data);

    let nobody = "0".repeat(64);
    let said = trio.nodes[2].say(&["blob", "get", &nobody, "-f", out.to_str().expect("UTF-8")]);
    assert_snapshot!(said.masking("(provide it); .*", "${1}; [THEIR ANSWERS]"), @"
    exit code 3
    --- stderr
    error: the blob is not available
      why: blob [HASH] is not on this device, and none of the 2 devices asked could provide it; [THEIR ANSWERS]
      try: store it again, or try again when the devices that have it are online
    ");
    assert!(fs::read(&out).expect("still there") == data);
    assert_eq!(trio.nodes[2].say(&["blob", "get", "nonsense"]).code, 2);
    let said = trio.nodes[0].say(&["submit", "echo", "--blob", &nobody]);
    assert!(said.code == 3 && said.out.is_empty(), "{said:?}");

    // Blobs that no task uses are deleted. The used one stays with the task.
    for node in &trio.nodes {
        until("only what is named is left", PATIENCE, || {
            let list = node.json(&["blob", "ls"]);
            let named: Vec<_> = list["blobs"].as_array().expect("a list").iter().map(|row| &row["blob"]).collect();
            if named == [&hash] || named.is_empty() && node.name != NAMES[0] {
                Ok(())
            } else {
                Err(format!("{}: {list:#}", node.name))
            }
        });
    }
    assert_eq!(trio.nodes[0].result(&id, PATIENCE)["status"], "completed");
}

#[test]
#[ignore = "takes long"]
fn the_blobs_of_a_purged_task_are_deleted() {
    let trio = Trio::start(&["--keep-tasks", "1", "--blobs-grace", "1s"]);
    let dir = tempfile::tempdir().expect("a directory");
    let payload = format!("@{}", write(dir.path(), "payload", json(MIB, 5).as_bytes()));
    let id = trio.nodes[0].submit(&["echo", "--payload", &payload]);
    assert_eq!(trio.nodes[0].result(&id, PATIENCE)["status"], "completed");
    for node in &trio.nodes {
        until("the short result is everywhere", PATIENCE, || match blobs(node) {
            (1.., 0) => Ok(()),
            other => Err(format!("{}: {other:?}", node.name)),
        });
    }
    // Only the newest ended task is kept, so this one is forgotten.
    for n in 0..3 {
        let later = trio.nodes[0].submit(&["echo", "--payload", &n.to_string()]);
        assert_eq!(trio.nodes[0].result(&later, PATIENCE)["status"], "completed");
    }
    for node in &trio.nodes {
        until("the task is buried and its blobs are gone", PATIENCE, || match blobs(node) {
            (0, 0) => Ok(()),
            other => Err(format!("{}: {other:?}", node.name)),
        });
    }
    assert_eq!(trio.nodes[0].say(&["show", &id]).code, 3);
}

#[test]
#[ignore = "takes long"]
fn a_full_blob_store_refuses_data_with_a_reason_and_other_tasks_run() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut node = device(&dir, "attic", &["--blobs-max-bytes", "768KiB", "--payload-max-bytes", "1MiB"]);
    node.start();
    let payload = |bytes| format!("@{}", write(dir.path(), "payload", json(bytes, 4).as_bytes()));
    let said = node.say(&["submit", "echo", "--payload", &payload(7 * MIB / 8)]);
    assert_snapshot!(said, @"
    exit code 1
    --- stderr
    error: this node has no room for the data
      why: the blob store is full: 0 B of 768.0 KiB are kept for open tasks, results and new uploads, and 896.1 KiB more are needed
      try: `rc-node blob ls` says what is kept and why; `rc-node rm TASK` removes the files of a task, and `rc-node blob prune` cached ones; `rc-node config set blobs_max_bytes SIZE` makes more room
    ");
    let said = node.say(&["submit", "echo", "--payload", &payload(9 * MIB / 8)]);
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: the request is too large
      why: task 0: the payload has 1179641 bytes, but this node accepts at most 1048576 (--payload-max-bytes)
      try: store large data as a blob (`rc-node blob put`) and list it in the task's `blobs`
    ");
    let said = node.say(&["blob", "put", &write(dir.path(), "large", &vec![7; MIB])]);
    assert_snapshot!(said, @"
    exit code 2
    --- stderr
    error: the request is too large
      why: the data is longer than 768.0 KiB, the room for files on this device (blobs_max_bytes)
    ");
    assert_eq!(blobs(&node), (0, 0));

    // There is room for the payload, but not for the result: the task fails with a reason.
    let id = node.submit(&["echo", "--payload", &payload(MIB / 2), "--max-retries", "0"]);
    let ended = node.result(&id, PATIENCE);
    assert_eq!(
        (&ended["status"], &ended["error"]["class"]),
        (&"failed".into(), &"resource_exhausted".into()),
        "{ended:#}"
    );
    assert!(ended["error"]["message"].as_str().is_some_and(|why| why.contains("the blob store is full")), "{ended:#}");
    let id = node.submit(&["echo", "--payload", "1"]);
    assert_eq!(node.result(&id, PATIENCE)["result"], 1);
    // The same holds after a restart.
    node.kill();
    node.start();
    assert_eq!(blobs(&node), (1, 0));
    assert_eq!(node.result(&id, PATIENCE)["result"], 1);
}

#[test]
fn a_broken_upload_is_not_blamed_on_the_disk() {
    let trio = Trio::alone();
    let mut stream = UnixStream::connect(trio.nodes[0].api().socket).expect("it listens");
    let head = "POST /v1/blobs HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
    stream.write_all(format!("{head}2\r\nhi\r\nno length\r\n").as_bytes()).expect("it reads");
    let answer = io::read_to_string(stream).expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 400") && answer.contains("the body ends early"), "{answer}");
    assert_eq!(blobs(&trio.nodes[0]), (0, 0));
}
