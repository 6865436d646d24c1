//! Tests kill -9 at random moments under load: every acknowledged record survives, and no other or partial data
//! appears.
//!
//! `RC_KILL_ROUNDS` sets the number of kills.

use super::test_name;
use std::{
    env,
    io::{BufRead, BufReader, Write},
    process::{Command, Stdio},
};

use super::*;
use crate::storage::{StorageWriter, SubmitError, WriterEvent};

/// Default number of kills.
const ROUNDS: u64 = 12;
/// Small, so that kills also hit rotation and compaction.
const OPTIONS: StorageOptions = StorageOptions { segment_bytes: 64 << 10, bytes_max: u64::MAX };
/// A task is removed after this many newer ones.
const KEPT: u64 = 200;

fn value(n: u64) -> Vec<u8> {
    vec![n as u8; 100 + (n % 50) as usize]
}

/// The expected content of the store after record `highest`.
fn expected(highest: u64) -> BTreeMap<TaskKey, Entries> {
    let live = highest.saturating_sub(KEPT) + 1..=highest;
    live.map(|n| (task(n), vec![entry("a", &value(n)), entry("b", &value(n + 1))])).collect()
}

fn highest(storage: &LogStore) -> u64 {
    storage.cell("highest").map_or(0, |cell| u64::from_le_bytes(cell.try_into().expect("8 bytes")))
}

#[test]
fn acknowledged_records_survive_kill_9() {
    let rounds = env::var("RC_KILL_ROUNDS").map_or(ROUNDS, |text| text.parse().expect("a number"));
    let dir = tempfile::tempdir().expect("dir");
    let mut acknowledged = 0u64;
    let (mut cuts, mut unacknowledged) = (0, 0);
    // The kills come after pseudo-random numbers of records, the same in every run.
    let mut random = 0x9e37_79b9_7f4a_7c15u64;
    for round in 0..rounds {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let mut child = Command::new(env::current_exe().expect("this binary"))
            .args([
                "--exact",
                &test_name(module_path!(), "child_process::child_under_load"),
                "--ignored",
                "--nocapture",
            ])
            .env("RC_KILL_DIR", dir.path())
            .stdout(Stdio::piped())
            .spawn()
            .expect("spawn");
        let target = acknowledged + 1 + (random >> 33) % 700;
        let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        while acknowledged < target {
            let line = lines.next().expect("the child lives").expect("readable");
            if let Some(upto) = line.strip_prefix("durable ") {
                acknowledged = upto.parse().expect("a number");
            }
        }
        child.kill().expect("kill -9");
        child.wait().expect("reaped");
        // Lines written before the kill may still be in the pipe.
        for line in lines.map_while(Result::ok) {
            if let Some(upto) = line.strip_prefix("durable ").and_then(|upto| upto.parse().ok()) {
                acknowledged = upto;
            }
        }
        let (mut storage, report) = open_with(dir.path(), OPTIONS);
        assert_eq!(report.damage_count, 0, "round {round}: {report:?}");
        let highest = highest(&storage);
        assert!(
            highest >= acknowledged,
            "round {round}: {acknowledged} records were acknowledged, {highest} are stored: {report:?}"
        );
        // Commits are complete and in order, so the last record determines the rest.
        assert!(all(&mut storage) == expected(highest), "round {round}: wrong content after record {highest}");
        cuts += u64::from(report.cut.is_some());
        unacknowledged += highest - acknowledged;
    }
    eprintln!(
        "{rounds} kills, {acknowledged} records acknowledged, {unacknowledged} others stored, {cuts} torn tails cut"
    );
}

mod child_process {
    use super::*;

    #[test]
    #[ignore = "run by acknowledged_records_survive_kill_9"]
    fn child_under_load() {
        let Some(dir) = env::var_os("RC_KILL_DIR") else { return };
        let (storage, _) = open_with(Path::new(&dir), OPTIONS);
        let from = highest(&storage) + 1;
        let writer = StorageWriter::start(storage, 32, |event| match event {
            WriterEvent::Durable { upto } => {
                // One write per line, so that the parent never reads part of a number.
                let _ = std::io::stdout().write_all(format!("durable {upto}\n").as_bytes());
            }
            other => panic!("{other:?}"),
        })
        .expect("start");
        for n in from..=u64::MAX {
            let mut batch = put_batch(n, "a", &value(n));
            batch.put(task(n), b"b", &value(n + 1)).expect("put");
            batch.put_cell("highest", &n.to_le_bytes()).expect("put");
            if n > KEPT {
                batch.remove_task(task(n - KEPT)).expect("remove");
            }
            let mut batches = vec![(n, batch)];
            while let Err(SubmitError::Busy(back)) = writer.submit(batches) {
                batches = back;
                std::thread::yield_now();
            }
        }
    }
}
