//! Generated directories, and that their copies are those of `cp -a`.

use crate::{TestPlace, described, sh};
use rc_node_base::file_details::from_nanoseconds;
use rc_node_tree::UnpackOptions;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

const NAMES: [&[u8]; 16] = [
    b"a",
    b"b",
    b"ab",
    b"a.o",
    b"b.c",
    b"a b",
    b".h",
    b"{a,b}",
    b"1",
    b"\xc3\xa9",
    b"a.",
    b"#a",
    b"!a",
    b"a-",
    b"[a]",
    // macOS refuses names that are not UTF-8.
    if cfg!(target_os = "linux") { b"\xff.o" } else { b"c.o" },
];

/// Numbers that follow from a seed.
pub struct SeededDice(blake3::OutputReader);

impl SeededDice {
    pub fn new(seed: u64) -> Self {
        Self(blake3::Hasher::new().update(&seed.to_be_bytes()).finalize_xof())
    }

    pub fn bytes(&mut self, count: usize) -> Vec<u8> {
        let mut bytes = vec![0; count];
        self.0.fill(&mut bytes);
        bytes
    }

    pub fn below(&mut self, end: usize) -> usize {
        self.bytes(4).into_iter().fold(0, |number, byte| number << 8 | usize::from(byte)) % end
    }

    pub fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }
}

/// The seeds of a test; `RC_TREE_CASES` asks for more.
pub fn seeds(count: u64) -> std::ops::Range<u64> {
    0..std::env::var("RC_TREE_CASES").map_or(count, |text| text.parse().expect("a number"))
}

/// Fills a directory with up to so many entries, and returns its directories. `is_varied` adds sizes, modes and dates.
pub fn fill(top: &Path, dice: &mut SeededDice, count: usize, is_varied: bool) -> Vec<PathBuf> {
    let (mut dirs, mut files) = (vec![top.to_owned()], Vec::<PathBuf>::new());
    for _ in 0..count {
        let path = dice.pick(&dirs).join(OsStr::from_bytes(dice.pick(&NAMES)));
        match dice.below(12) {
            _ if path.symlink_metadata().is_ok() => {}
            0..3 => {
                fs::create_dir(&path).expect("room");
                dirs.push(path);
            }
            3 => symlink(dice.pick(&["a", "..", "/no/such/file", &"x/".repeat(80)]), path).expect("room"),
            4 if !files.is_empty() => fs::hard_link(dice.pick(&files), path).expect("room"),
            _ => {
                let sizes = [0, 0, 1, 10, 10, 512, 700, 700, 5_000, 5_000, 40_000, (256 << 10) - 1, 256 << 10];
                let bytes = if is_varied { dice.pick(&sizes) } else { 1 };
                fs::write(&path, dice.bytes(bytes)).expect("room");
                files.push(path);
            }
        }
    }
    for path in files.iter().chain(&dirs).filter(|_| is_varied) {
        let date = dice.pick(&[0, -1_500_000_000, 1_234_567_890_123_456_789, 2_000_000_000_000_000_001]);
        File::open(path).and_then(|file| file.set_modified(from_nanoseconds(date))).expect("it is ours");
        let mode = dice.pick(if path.is_dir() { &[0o755, 0o700, 0o555, 0o777] } else { &[0o644, 0o600, 0o444, 0o751] });
        fs::set_permissions(path, PermissionsExt::from_mode(mode)).expect("it is ours");
    }
    dirs
}

#[tokio::test]
async fn a_copy_is_that_of_cp_and_has_the_same_root() {
    for seed in seeds(8) {
        let place = TestPlace::new();
        fill(&place.top, &mut SeededDice::new(seed), 150, true);
        let stored = place.store().await;
        let copy = place.unpack(stored.root, "copy", UnpackOptions::default()).await.expect("a valid tree");
        sh(place.dir.path(), "cp -a top by-cp");
        assert_eq!(described(&copy), described(&place.path("by-cp")), "seed {seed}");
        sh(place.dir.path(), "chmod -R u+w top; rm -r top; cp -a copy top");
        assert_eq!(place.store().await, stored, "seed {seed}");
    }
}

#[tokio::test]
async fn files_that_are_there_win_and_directories_are_merged() {
    let place = TestPlace::new();
    sh(&place.top, "mkdir d e; for f in a b d/a d/b e/a; do echo tree $f > $f; done; ln a z; ln -s d link");
    sh(
        place.dir.path(),
        "mkdir -p copy/d copy/link outside; ln -s ../outside copy/e; echo own | tee copy/a > copy/d/a",
    );
    let copy = place.unpack(place.store().await.root, "copy", UnpackOptions::default()).await.expect("a valid tree");
    assert_eq!(sh(&copy, "cat a b d/a d/b z; ls link/; ls ../outside"), b"own\ntree b\nown\ntree d/b\ntree a\n");
}

#[tokio::test]
async fn a_read_only_copy_is_readable_by_all_and_writable_by_none() {
    let place = TestPlace::new();
    sh(&place.top, "umask 077; mkdir d; echo > d/a; echo > run; chmod +x run");
    let mut options = UnpackOptions::default();
    options.read_only = true;
    let copy = place.unpack(place.store().await.root, "copy", options).await.expect("a valid tree");
    let mode = |name| fs::metadata(copy.join(name)).expect("a file").permissions().mode() & 0o777;
    assert_eq!(["", "d", "d/a", "run"].map(mode), [0o555, 0o555, 0o444, 0o555]);
}
