//! Trees that no walk makes. They are encoded here, so these tests also notice a change of the format.

use crate::{TestPlace, described, sh};
use rc_node_store::blobs::encode_list;
use rc_node_tree::{LocalTree, UnpackOptions, WalkOptions};
use rc_scheduler::BlobRef;

fn text(text: &str) -> Vec<u8> {
    [&(text.len() as u16).to_be_bytes(), text.as_bytes()].concat()
}

fn entry(path: &str, mode: u32, kind: &[u8]) -> Vec<u8> {
    [&text(path)[..], &mode.to_be_bytes(), &[0], kind].concat()
}

fn dir(path: &str) -> Vec<u8> {
    entry(path, 0o755, b"d")
}

fn link(path: &str, target: &str) -> Vec<u8> {
    entry(path, 0o777, &[&b"l"[..], &text(target)].concat())
}

fn encoded(blob: BlobRef) -> Vec<u8> {
    [&blob.hash.0[..], &blob.bytes.to_be_bytes()].concat()
}

/// A file in the pack (`p`), or with a blob of its own (`f`).
fn file(path: &str, kind: u8, blob: BlobRef) -> Vec<u8> {
    entry(path, 0o644, &[&[kind][..], &encoded(blob), &[0]].concat())
}

/// Stores a root with one index, which says that it has so many entries and bytes.
fn root(place: &TestPlace, index: &[u8], content: BlobRef, (entries, bytes): (u64, u64)) -> BlobRef {
    let numbers = [1, entries, bytes].map(u64::to_be_bytes).concat();
    place.add(&[&encode_list(&[place.add(index), content])[..], b"\0rc-node tree 1\n", &numbers].concat())
}

#[tokio::test]
async fn the_format_stays_as_it_is() {
    let (place, mut options) = (TestPlace::new(), WalkOptions::default());
    sh(&place.top, "umask 022; chmod 755 .; mkdir d; printf text > d/a; ln -s d d.link");
    options.is_undated = true;
    let pack = place.add(b"text");
    let index = [vec![1], encoded(pack), dir(""), dir("d"), file("d/a", b'p', pack), link("d.link", "d")].concat();
    let tree = LocalTree::walk(&place.top, &options).expect("a readable directory");
    let stored = tree.store(&place, &place.path("hashes")).await.expect("readable files");
    assert_eq!(stored.root, root(&place, &index, pack, (4, 4)));
}

#[tokio::test]
async fn a_hostile_tree_is_refused_and_writes_nothing_outside() {
    let place = TestPlace::new();
    sh(&place.top, "mkdir outside; echo mine > outside/file");
    let (blob, unlisted) = (place.add(b"evil"), place.add(b"more"));
    let (outside, own) = (place.top.join("outside").display().to_string(), |path: &str| file(path, b'f', blob));
    let cases = [
        (vec![own("../outside/new")], "is not a path inside"),
        (vec![dir(".."), dir("../outside")], "is not a path inside"),
        (vec![own(&format!("{outside}/new"))], "is not a path inside"),
        (vec![own("a\0b")], "is not a path inside"),
        (vec![link("a", &outside), own("a/new")], "not in a directory"),
        (vec![link("a", &outside), dir("a"), own("a/new")], "used twice"),
        (vec![link("a", &format!("{outside}/file")), own("a")], "used twice"),
        (vec![own("b"), own("a")], "out of order"),
        (vec![own("")], "used twice"),
        (vec![own("a/b")], "not in a directory"),
        (vec![entry("a", 0o4755, b"d")], "cannot be read"),
        (vec![file("a", b'f', unlisted)], "does not list"),
        (vec![file("a", b'p', blob)], "do not add up"),
        (vec![own("a"), own("b"), own("c")], "more files or bytes than it says"),
        (vec![dir("a"), dir("b"), dir("c"), dir("d")], "more files or bytes than it says"),
        (vec![dir(&"a".repeat(3_001))], "more than 3000 bytes"),
    ];
    let before = described(place.top.join("outside").as_path());
    for (number, (entries, expected)) in cases.into_iter().enumerate() {
        let root = root(&place, &[vec![0], dir(""), entries.concat()].concat(), blob, (4, 8));
        let error = place.unpack(root, &format!("top/{number}"), UnpackOptions::default()).await.expect_err(expected);
        assert!(error.to_string().contains(expected), "{number}: {error}");
        assert_eq!(described(place.top.join("outside").as_path()), before, "{number}");
    }
}

#[tokio::test]
async fn a_tree_that_is_too_large_is_refused_before_it_is_written() {
    let place = TestPlace::new();
    let blob = place.add(b"text");
    let index = [vec![0], dir(""), file("a", b'f', blob)].concat();
    for (root, expected) in [
        (root(&place, &index, blob, (2, 3)), "more files or bytes than it says"),
        (root(&place, &index, blob, (u64::MAX, 4)), "more than 500000 files"),
        (blob, "is not a directory"),
    ] {
        let error = place.unpack(root, "copy", UnpackOptions::default()).await.expect_err(expected);
        assert!(error.to_string().contains(expected), "{error}");
        assert_eq!(sh(&place.path("copy"), "ls"), b"");
    }
}
