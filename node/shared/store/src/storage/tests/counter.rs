//! Tests that the counter keeps the highest number despite torn writes and flipped bits, or reports that it is
//! uncertain.

use std::fs;

use super::*;
use crate::storage::{DurableCounter, StorageOpenError};

/// A counter raised to 1, then to 2.
const VERSION_1: &str = "counter1";

fn counter(dir: &Path) -> DurableCounter {
    DurableCounter::open(dir).expect("open")
}

#[test]
fn a_number_stays_and_only_a_later_one_replaces_it() {
    let dir = ram_dir();
    assert_eq!((counter(dir.path()).value(), counter(dir.path()).is_certain()), (Some(0), true));
    for value in [1, 2, 3, 4_096, 4_097] {
        counter(dir.path()).raise(value).expect("raise");
        assert_eq!((counter(dir.path()).value(), counter(dir.path()).is_certain()), (Some(value), true));
    }
    assert_eq!(fs::metadata(dir.path().join("counter")).expect("there").len(), 1024, "it never grows");
}

#[test]
fn a_torn_raise_leaves_the_old_number_or_the_new_one() {
    let dir = ram_dir();
    let path = dir.path().join("counter");
    counter(dir.path()).raise(7).expect("raise");
    let before = fs::read(&path).expect("read");
    counter(dir.path()).raise(8).expect("raise");
    let after = fs::read(&path).expect("read");
    for torn_at in 0..=before.len() {
        fs::write(&path, [&after[..torn_at], &before[torn_at..]].concat()).expect("write");
        let counter = counter(dir.path());
        assert!(matches!(counter.value(), Some(7 | 8)), "torn at {torn_at}: {counter:?}");
    }
}

#[test]
fn each_flipped_bit_is_harmless_or_makes_the_number_uncertain() {
    let dir = ram_dir();
    let path = dir.path().join("counter");
    counter(dir.path()).raise(7).expect("raise");
    counter(dir.path()).raise(8).expect("raise");
    let mut bytes = fs::read(&path).expect("read");
    for bit in 0..bytes.len() * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        fs::write(&path, &bytes).expect("write");
        bytes[bit / 8] ^= 1 << (bit % 8);
        let counter = counter(dir.path());
        assert!(
            counter.value() == Some(8) || (counter.value() == Some(7) && !counter.is_certain()),
            "bit {bit}: {counter:?}"
        );
    }
}

#[test]
fn a_counter_of_version_1_still_opens_and_a_later_one_is_refused_by_name() {
    let dir = ram_dir();
    let path = dir.path().join("counter");
    fs::copy(golden_file(VERSION_1), &path).expect("copy");
    assert_eq!((counter(dir.path()).value(), counter(dir.path()).is_certain()), (Some(2), true));
    let mut bytes = fs::read(golden_file(VERSION_1)).expect("read");
    bytes[8] = 9;
    let sum = crc32fast::hash(&bytes[..28]);
    bytes[28..32].copy_from_slice(&sum.to_le_bytes());
    fs::write(&path, &bytes).expect("write");
    let error = DurableCounter::open(dir.path()).expect_err("a later version");
    assert!(matches!(error, StorageOpenError::Version { found: 9, supported: 1, .. }), "{error}");
    assert_eq!(fs::read(&path).expect("read"), bytes);
}

mod by_hand {
    use super::*;

    #[test]
    #[ignore = "writes golden/counter1; only for a new format version"]
    fn write_golden_file() {
        let dir = ram_dir();
        counter(dir.path()).raise(1).expect("raise");
        counter(dir.path()).raise(2).expect("raise");
        fs::copy(dir.path().join("counter"), golden_file(VERSION_1)).expect("copy");
    }
}
