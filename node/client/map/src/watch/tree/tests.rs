//! Changes real directories at random, and compares what the tree has reported with what `find` sees.

#![cfg(unix)]

use super::*;
use std::process::Command;

const ROUNDS: usize = 40;

/// The files below `root` that `find` chooses with the same rules as the filter of the test.
fn found(root: &Path) -> BTreeMap<PathBuf, ShortHash> {
    let rules = ". -mindepth 1 ( -name .* -o -name c ) -prune -o -type f -name *.jpg -print";
    let Ok(output) = Command::new("find").args(rules.split(' ')).current_dir(root).output() else {
        return BTreeMap::new();
    };
    let paths = std::str::from_utf8(&output.stdout).unwrap().lines().map(|line| PathBuf::from(&line[2..]));
    paths.map(|path| (path.clone(), ShortHash::stamp_at(&root.join(path)).unwrap())).collect()
}

/// Looks, without the pauses that the budget asks for.
fn look(tree: &mut WatchedTree) {
    tree.round.budget = PollBudget::default();
    tree.sweep.budget = PollBudget::default();
    tree.dirs.values_mut().for_each(|dir| dir.listed = None);
    tree.look();
}

fn change(root: &Path, random: &mut impl FnMut(usize) -> usize) {
    let mut dir = || root.join(["", "a", "b", "a/b", "a/c", ".d"][random(6)]);
    let (one, other, away) = (dir(), dir(), root.with_extension("away"));
    let file = one.join(["1.jpg", "2.jpg", "3.txt", ".4.jpg"][random(4)]);
    // Many of these are impossible in the state that the earlier ones have left.
    drop(match random(12) {
        0..=4 => fs::create_dir_all(&one).and_then(|()| fs::write(file, vec![0; random(1_000)])),
        5 => fs::remove_file(file),
        6 => fs::rename(file, other.join("2.jpg")),
        7 => fs::rename(one, other),
        8 => fs::remove_dir_all(one),
        9 => fs::rename(root, away),
        10 => fs::remove_dir_all(root).or(Ok(())).and_then(|()| fs::rename(away, root)),
        _ => std::os::unix::fs::symlink(root, one.join("link")),
    });
}

#[test]
fn every_change_is_reported_with_and_without_notifications() {
    for seed in 0..6_u64 {
        let mut state = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
        let mut random = |below: usize| {
            let mut bytes = [0; 2];
            state.fill(&mut bytes);
            usize::from(u16::from_le_bytes(bytes)) % below
        };
        let base = tempfile::tempdir().unwrap();
        let root = base.path().join("in");
        let filter = NameFilter::new(true, &["*.jpg".to_owned()], &["c".to_owned()]).unwrap();
        let notifier = if seed % 2 == 0 { ChangeNotifier::new() } else { ChangeNotifier::default() };
        let mut tree = WatchedTree::new(root.clone(), filter, Vec::new(), notifier);
        let mut reported = BTreeMap::new();
        for round in 0..ROUNDS {
            (0..=random(4)).for_each(|_| change(&root, &mut random));
            let expected = found(&root);
            let agrees = (0..1_000).any(|_| {
                look(&mut tree);
                reported.extend(tree.changes.drain(..));
                reported.retain(|path, _| tree.stamp(path).is_some());
                reported == expected
            });
            assert!(agrees, "seed {seed}, round {round}: {reported:?} instead of {expected:?}");
            look(&mut tree);
            assert_eq!(tree.changes, [], "seed {seed}, round {round}: nothing has changed");
        }
    }
}

#[test]
fn a_new_file_does_not_wait_for_the_sweep() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir(root.path().join("a")).unwrap();
    let filter = NameFilter::new(true, &[], &[]).unwrap();
    let mut tree = WatchedTree::new(root.path().to_owned(), filter, Vec::new(), ChangeNotifier::default());
    fs::write(root.path().join("a/new"), "").unwrap();
    while tree.continue_round() {}
    tree.dirs.values_mut().for_each(|dir| dir.listed = None);
    tree.list_stale();
    assert_eq!(Vec::from_iter(tree.changes.iter().map(|(path, _)| path)), [Path::new("a/new")]);
}

#[test]
#[cfg(target_os = "linux")]
fn a_file_is_unclosed_from_a_write_to_its_close() {
    use std::io::Write;

    let root = tempfile::tempdir().unwrap();
    let mut tree = WatchedTree::new(root.path().to_owned(), NameFilter::default(), Vec::new(), ChangeNotifier::new());
    let mut is_unclosed = || {
        look(&mut tree);
        tree.is_unclosed("scan".as_ref())
    };
    let path = root.path().join("scan");

    let mut scanner = fs::File::create(&path).unwrap();
    scanner.write_all(b"page").unwrap();
    assert!(is_unclosed());
    fs::read(&path).unwrap();
    assert!(is_unclosed(), "a reader has closed it");

    drop(scanner);
    // A child of another test may have the descriptor until it starts its program.
    assert!((0..100_000).any(|_| !is_unclosed()));
    fs::File::open(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert!(!is_unclosed(), "only its date was set");
}
