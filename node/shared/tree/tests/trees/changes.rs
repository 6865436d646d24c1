//! The files that are read, and the blobs that are stored, when a directory is stored again.

use crate::generated::SeededDice;
use crate::{TestPlace, described, sh};
use rc_node_tree::{LocalTree, TreeFailure, UnpackOptions, WalkOptions, store_file};
use std::fs::{self, File};
use std::time::Duration;

const LARGE_BYTES: usize = 300_000;

/// Waits until the clock for files has moved on, so that hashes are remembered.
fn let_settle() {
    std::thread::sleep(Duration::from_millis(70));
}

fn project(files: usize) -> TestPlace {
    let (place, mut dice) = (TestPlace::new(), SeededDice::new(1));
    for number in 0..files {
        fs::create_dir_all(place.top.join(format!("d{}", number / 100))).expect("room");
        fs::write(place.top.join(format!("d{}/f{number}", number / 100)), dice.bytes(500)).expect("room");
    }
    fs::write(place.top.join("large"), dice.bytes(LARGE_BYTES)).expect("room");
    let_settle();
    place
}

#[tokio::test]
async fn a_change_stores_only_a_few_blobs() {
    let place = project(3_000);
    let first = place.store().await;
    assert!((64..256).contains(&first.members.len()), "{}", first.members.len());
    assert_eq!(place.take_stored().len(), first.members.len() + 1);
    // The root and an index; a pack if contents change; the index with the directory's date if names change.
    for (change, blobs_max) in [
        ("true", 0),
        ("touch d7/f750", 2),
        ("touch large", 2),
        ("chmod 600 d7/f751", 2),
        ("echo more >> d7/f750", 3),
        ("echo new > d0/a", 4),
        ("rm d12/f1234", 4),
        ("mv large larger", 3),
    ] {
        sh(&place.top, change);
        let (root, stored) = (place.store().await.root, place.take_stored());
        assert!(stored.len() <= blobs_max && stored.iter().all(|blob| blob.bytes != LARGE_BYTES as u64), "{change}");
        assert_eq!(stored.last(), (blobs_max > 0).then_some(&root), "{change}");
    }
    let copy = place.unpack(place.store().await.root, "copy", UnpackOptions::default()).await.expect("a valid tree");
    assert_eq!(described(&copy), described(&place.top));
}

#[tokio::test]
async fn a_change_of_a_file_that_is_cut_stores_only_its_pieces() {
    const PIECE_BYTES: u64 = 256 << 10;
    let (place, mut options) = (TestPlace::new(), WalkOptions::default());
    (options.is_exact, options.cuts_files) = (true, true);
    for (number, (change, pieces)) in [
        ("head -c 2000000 /dev/urandom | tr xy ab > db; ln db link", 8),
        ("printf x | dd of=db bs=1 seek=1000000 conv=notrunc", 1),
        ("printf xy | dd of=db bs=1 seek=262143 conv=notrunc", 2),
        ("echo more >> db", 1),
        ("truncate -s 524288 db", 0),
        ("truncate -s 9000000 db", 2),
    ]
    .into_iter()
    .enumerate()
    {
        sh(&place.top, change);
        let tree = LocalTree::walk(&place.top, &options).expect("a readable directory");
        let root = tree.store(&place, &place.path("hashes")).await.expect("readable files").root;
        let stored =
            std::collections::BTreeSet::from_iter(place.take_stored().into_iter().filter(|it| it.bytes > 10_000));
        assert!(stored.len() == pieces && stored.iter().all(|blob| blob.bytes <= PIECE_BYTES), "{change}: {stored:?}");

        let copy = place.unpack(root, &number.to_string(), UnpackOptions::default()).await.expect("a valid tree");
        assert_eq!(described(&copy), described(&place.top), "{change}");
        sh(&copy, "test $(du -k db | cut -f1) -lt 3000");
    }
}

#[tokio::test]
async fn an_edit_of_a_small_project_stores_a_small_part_of_it() {
    let place = project(0);
    sh(&place.top, "head -c 1000000 /dev/urandom | split -b 10000 -d");
    place.store().await;
    for name in ["x00", "x42", "x89"] {
        place.take_stored();
        sh(&place.top, &format!("echo more >> {name}"));
        place.store().await;
        let bytes: u64 = place.take_stored().iter().map(|blob| blob.bytes).sum();
        assert!((10_000..250_000).contains(&bytes), "{name}: {bytes}");
    }
}

#[tokio::test]
async fn unchanged_files_are_read_only_if_their_blobs_or_their_hashes_are_lost() {
    let place = project(300);
    let (first, tree, cache) = (place.store().await, place.walk(), place.path("hashes"));
    sh(place.dir.path(), "mv top away");
    assert_eq!(tree.store(&place, &cache).await.expect("no file is needed"), first);
    sh(place.dir.path(), "mv away top");
    for member in &first.members {
        place.take_stored();
        fs::remove_file(place.path(&format!("blobs/{}", member.hash))).expect("a blob");
        assert_eq!((place.store().await, place.take_stored()), (first.clone(), vec![*member]));
    }
    sh(&cache, "for f in *; do printf 12345678 | dd of=$f bs=1 seek=64 conv=notrunc; done");
    assert_eq!(place.store().await, first);
}

#[tokio::test]
async fn an_edit_that_keeps_length_and_date_is_noticed() {
    let place = project(3);
    for (round, name) in ["d0/f1", "large", "d0/f1", "d0/f1", "large", "large"].into_iter().enumerate() {
        let before = place.store().await.root;
        // The later rounds follow each other within one step of the clock for files.
        let (path, about) = (place.top.join(name), fs::metadata(place.top.join(name)).expect("a file"));
        fs::write(&path, SeededDice::new(round as u64 + 9).bytes(about.len() as usize)).expect("room");
        File::open(&path).and_then(|file| file.set_modified(about.modified()?)).expect("it is ours");
        if round < 2 {
            let_settle();
        }
        assert_ne!(place.store().await.root, before, "{round}");
    }
}

#[tokio::test]
async fn a_large_file_is_the_same_blob_alone_and_is_stored_once() {
    let place = project(0);
    let (path, cache) = (place.top.join("large"), place.path("hashes"));
    let store = async |file: File| store_file(&place, &cache, &path, &file, &file.metadata().expect("a file")).await;
    let blob = store(File::open(&path).expect("a file")).await.expect("it is readable");
    assert_eq!(place.take_stored(), [blob]);
    // Reading this one would fail.
    assert_eq!(store(File::options().write(true).open(&path).expect("a file")).await.expect("it is known"), blob);
    sh(&place.top, "touch large");
    assert_eq!(store(File::open(&path).expect("a file")).await.expect("it is readable"), blob);
    assert_eq!(place.take_stored(), []);
    assert!(place.store().await.members.contains(&blob));
}

#[tokio::test]
async fn a_file_that_changes_after_the_walk_goes_whole_or_is_named() {
    let place = project(3);
    let (tree, cache) = (place.walk(), place.path("hashes"));
    sh(&place.top, "echo short > d0/f1; echo more >> d0/f2; echo more >> large");
    let root = tree.store(&place, &cache).await.expect("readable files").root;
    let copy = place.unpack(root, "copy", UnpackOptions::default()).await.expect("a valid tree");
    assert_eq!(described(&copy), described(&place.top));

    sh(&place.top, "rm d0/f1");
    let root = tree.store(&place, &cache).await.expect("the other files").root;
    let copy = place.unpack(root, "rest", UnpackOptions::default()).await.expect("a valid tree");
    assert!(!copy.join("d0/f1").exists() && copy.join("d0/f2").exists());

    for change in ["mkfifo d0/f1", "rm d0/f1; ln -s f2 d0/f1"] {
        sh(&place.top, change);
        let TreeFailure::Tree(error) = tree.store(&place, &cache).await.expect_err("it is no file any more");
        assert!(error.to_string().starts_with(&format!("cannot read {}/d0/f1: ", place.top.display())), "{error}");
    }
}

#[tokio::test]
async fn touch_does_not_change_a_tree_without_dates() {
    let (place, mut options) = (project(3), WalkOptions::default());
    options.is_undated = true;
    let store = async || {
        let tree = LocalTree::walk(&place.top, &options).expect("a readable directory");
        tree.store(&place, &place.path("hashes")).await.expect("readable files")
    };
    let first = store().await;
    sh(&place.top, "touch . d0 d0/f1 large");
    assert_eq!(store().await, first);
}

#[tokio::test]
async fn files_that_vanish_after_the_walk_are_left_out() {
    for (files, removal) in [(3, "rm large d0/f1"), (3_000, "find . -type f -delete")] {
        let place = project(files);
        let tree = place.walk();
        sh(&place.top, removal);

        let stored = tree.store(&place, &place.path("hashes")).await.unwrap();
        let copy = place.unpack(stored.root, "copy", UnpackOptions::default()).await.unwrap();
        assert!(described(&copy).keys().eq(described(&place.top).keys()), "{removal}");
    }
}
