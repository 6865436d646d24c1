//! Tests of the store's guarantees, one file for each.

mod basics;
mod counter;
mod damage;
mod full;
mod golden;
mod kill;
mod model;
mod writer;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use super::{LogStore, RecoveryReport, StorageOptions, TaskKey, WriteBatch};
use rc_rig::sample::{part, sampled};

type Entries = Vec<(Vec<u8>, Vec<u8>)>;

/// Uses memory where possible, because the tests write thousands of times and need no real disk.
fn ram_dir() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("dir")
}

/// The path of a golden file, for the test that reads it and the one that writes it.
fn golden_file(name: &str) -> PathBuf {
    // `file!()` is relative to the workspace, which is the package's directory or one above it.
    let mut sources = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().map(|dir| dir.join(file!()));
    let source = sources.find(|path| path.is_file()).expect("the source of these tests");
    source.with_extension("").join("golden").join(name)
}

fn task(n: u64) -> TaskKey {
    let mut key = [0x5a; 16];
    key[..8].copy_from_slice(&n.to_be_bytes());
    key
}

fn open(dir: &Path) -> (LogStore, RecoveryReport) {
    open_with(dir, StorageOptions::default())
}

fn open_with(dir: &Path, options: StorageOptions) -> (LogStore, RecoveryReport) {
    LogStore::open(dir, options).expect("open")
}

fn open_intact(dir: &Path) -> LogStore {
    let (storage, report) = open(dir);
    assert!(report.is_intact(), "{report:?}");
    storage
}

fn put(storage: &mut LogStore, n: u64, key: &str, value: &[u8]) {
    storage.commit(&put_batch(n, key, value)).expect("commit");
}

fn put_batch(n: u64, key: &str, value: &[u8]) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.put(task(n), key.as_bytes(), value).expect("within limits");
    batch
}

fn remove(storage: &mut LogStore, n: u64) {
    let mut batch = WriteBatch::new();
    batch.remove_task(task(n)).expect("within limits");
    storage.commit(&batch).expect("commit");
}

fn entry(key: &str, value: &[u8]) -> (Vec<u8>, Vec<u8>) {
    (key.as_bytes().to_vec(), value.to_vec())
}

fn all(storage: &mut LogStore) -> BTreeMap<TaskKey, Entries> {
    let mut all = BTreeMap::new();
    storage
        .for_each_task(|record| {
            assert!(all.insert(record.task, record.entries).is_none(), "each task is listed once");
        })
        .expect("readable");
    all
}

fn get(storage: &mut LogStore, n: u64) -> Option<Entries> {
    storage.get_task(&task(n)).expect("readable").map(|record| record.entries)
}

fn cells(storage: &LogStore) -> BTreeMap<String, Vec<u8>> {
    storage.cells().map(|(name, value)| (name.to_owned(), value.to_vec())).collect()
}

fn maintain_fully(storage: &mut LogStore) {
    while storage.maintain().expect("maintain") {}
}

/// The name by which the test program knows a test: its path without the crate.
fn test_name(module: &str, test: &str) -> String {
    format!("{}::{test}", module.split_once("::").expect("a module of a crate").1)
}
