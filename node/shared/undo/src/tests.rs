//! Generated changes are undone and redone, also after a kill before or after any of them.

use crate::format::PathState;
use crate::{ChangeMethod, FileChange, ReplacedResults, RunHeader, RunJournal, UndoPlan, UndoStep, UndoStore};
use rc_node_base::file_details::BytePath;
use rc_node_base::file_system::{set_mode, set_modified, symlink};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

fn state(dir: &Path) -> BTreeMap<PathBuf, (PathState, Option<Vec<u8>>)> {
    let mut all = BTreeMap::new();
    for path in dir.read_dir().unwrap().map(|entry| entry.unwrap().path()) {
        if PathState::of(&path).is_directory() {
            all.extend(state(&path));
        }
        all.insert(path.clone(), (PathState::of(&path), fs::read(&path).ok()));
    }
    all
}

fn run_in(store: &UndoStore, folder: &Path) -> RunJournal {
    RunJournal::new(store.clone(), RunHeader { folder: BytePath::of(folder), ..RunHeader::default() }, true)
}

fn replace(journal: &mut RunJournal, path: &Path, content: &[u8]) -> io::Result<()> {
    let blob = blake3::hash(content).to_string();
    let mut change = FileChange::from(ChangeMethod::Unlinks);
    change.blob = Some(&blob);
    journal.change(path, change, || {
        drop(fs::remove_file(path));
        fs::write(path, content)
    })
}

fn change(journal: &mut RunJournal, folder: &Path, [kind, name, value]: [u8; 3]) -> io::Result<()> {
    let path = &folder.join(["a", "b", "a/a", "a/b", "b/a"][usize::from(name % 5)]);
    let is_file = PathState::of(path).file_bytes().is_some();
    let content = vec![value; usize::from(value % 4) + 1];
    match kind % 8 {
        0 => journal.create_dirs(path),
        1 => journal.remove(path),
        2 if !is_file => journal.change(path, ChangeMethod::Unlinks, || symlink("b".as_ref(), path)),
        3 if is_file => journal.change(path, ChangeMethod::Overwrites, || fs::write(path, content)),
        4 if is_file => journal.change(path, ChangeMethod::Preserves, || set_mode(path, 0o600 | u32::from(value))),
        5 if is_file => journal
            .change(path, ChangeMethod::Preserves, || File::options().append(true).open(path)?.write_all(&content)),
        _ => replace(journal, path, &content),
    }
}

fn undo(store: &UndoStore) -> Vec<UndoStep> {
    let Some(run) = store.runs().into_iter().next() else { return Vec::new() };
    UndoPlan::carry_out(&run, ReplacedResults::Kept, || ()).unwrap().steps().map(|(_, step)| step.clone()).collect()
}

#[test]
fn generated_changes_are_undone_and_redone() {
    for seed in 0..300_u32 {
        let [folder, data, other] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let folder = &folder.path().canonicalize().unwrap();
        let mut bytes = [0; 60];
        blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut bytes);
        let (earlier, own) = bytes.as_chunks().0.split_at(8);
        let mut journal = run_in(&UndoStore::new(other.path()), folder);
        earlier.iter().for_each(|step| drop(change(&mut journal, folder, *step)));
        let before = state(folder);

        let store = UndoStore::new(data.path());
        let mut journal = run_in(&store, folder);
        own.iter().take(seed as usize % 12 + 1).for_each(|step| drop(change(&mut journal, folder, *step)));
        // A kill comes between the last change and its second line.
        let text = fs::read_to_string(journal.path()).unwrap_or_default();
        if let Some((rest, last)) = text.rsplit_once('\n')
            && last.starts_with("{\"after")
            && text.lines().nth_back(1).is_some_and(|line| line.contains("\"state\""))
            && seed % 5 < 2
        {
            fs::write(journal.path(), rest).unwrap();
        }
        let after = state(folder);

        for expected in [&before, &after, &before] {
            let steps = undo(&store);
            assert_eq!(state(folder), *expected, "seed {seed}: {steps:?}\n{text}");
        }
    }
}

#[test]
fn an_edit_is_spared_even_if_it_keeps_length_and_date() {
    let dir = tempfile::tempdir().unwrap();
    let (store, path) = (UndoStore::new(dir.path()), dir.path().join("a"));
    fs::write(&path, "original").unwrap();
    replace(&mut run_in(&store, dir.path()), &path, b"result").unwrap();

    let date = path.metadata().unwrap().modified().unwrap();
    fs::write(&path, "edited").unwrap();
    set_modified(&path, date).unwrap();
    let [UndoStep::Spare(why)] = &undo(&store)[..] else { panic!("it is not spared") };
    assert_eq!(fs::read(why.rsplit(' ').next().unwrap()).unwrap(), b"original");
    assert_eq!(fs::read(path).unwrap(), b"edited");
}

#[test]
fn a_killed_run_is_named_once_and_an_old_one_expires() {
    let dir = tempfile::tempdir().unwrap();
    let store = UndoStore::new(dir.path());
    let mut killed = run_in(&store, dir.path());
    replace(&mut killed, &dir.path().join("a"), b"result").unwrap();
    let named = |folder: &Path| run_in(&store, folder).begin(|| ()).len();
    assert_eq!(["/elsewhere".as_ref(), dir.path(), dir.path()].map(named), [0, 1, 0]);

    for (days, runs) in [(6, 1), (8, 0)] {
        set_modified(&killed.path(), SystemTime::now() - Duration::from_hours(days * 24)).unwrap();
        store.prune(dir.path());
        assert_eq!(store.runs().len(), runs);
    }
}

#[test]
fn an_original_that_a_later_one_hides_outlasts_the_undo() {
    let dir = tempfile::tempdir().unwrap();
    let store = UndoStore::new(dir.path());
    let path = dir.path().join("a");
    let mut journal = run_in(&store, dir.path());
    for version in ["first", "edited meanwhile"] {
        fs::write(&path, version).unwrap();
        replace(&mut journal, &path, b"result").unwrap();
    }

    let plan = UndoPlan::carry_out(&store.runs()[0], ReplacedResults::Kept, || ()).unwrap();
    store.prune(dir.path());
    let [(_, kept)] = plan.unrestored() else { panic!("{plan:?}") };
    assert_eq!([kept, &path].map(|file| fs::read_to_string(file).unwrap()), ["first", "edited meanwhile"]);
}

#[test]
fn no_number_or_size_of_runs_deletes_an_original() {
    let dir = tempfile::tempdir().unwrap();
    let store = UndoStore::new(dir.path());
    let film = dir.path().join("film");
    let (disk_bytes, _) = rc_node_base::disks::disk_space::file_system_space(dir.path()).unwrap();
    // The file is sparse.
    File::create(&film).unwrap().set_len(disk_bytes / 2).unwrap();

    let mut large = run_in(&store, dir.path());
    large.remove(&film).unwrap();
    assert!(large.space_notice().unwrap().ends_with(" --forget"));
    set_modified(&large.path(), SystemTime::now() - Duration::from_secs(5)).unwrap();
    for number in 0..1_100 {
        replace(&mut run_in(&store, dir.path()), &dir.path().join(number.to_string()), b"result").unwrap();
    }

    store.prune(dir.path());
    assert_eq!(store.runs().iter().map(crate::StoredRun::original_bytes).sum::<u64>(), disk_bytes / 2);
    assert_eq!(store.take_loss_notice(|_| true), None);
}

#[test]
fn an_original_outlasts_the_loss_of_its_line_and_an_undo() {
    let dir = tempfile::tempdir().unwrap();
    let store = UndoStore::new(dir.path());
    let mut journal = run_in(&store, dir.path());
    let mut synced = Vec::new();
    for name in ["first", "second"] {
        synced = fs::read(journal.path()).unwrap_or_default();
        fs::write(dir.path().join(name), name).unwrap();
        replace(&mut journal, &dir.path().join(name), b"result").unwrap();
    }
    fs::write(journal.path(), synced).unwrap();

    assert_eq!(undo(&store), [UndoStep::Restore]);
    let run = store.runs().into_iter().find(|run| run.is_undone).unwrap();
    let original = run.originals().unwrap().pop().unwrap();
    assert_eq!(original.name, Path::new("unnamed/2"));
    assert_eq!(fs::read(original.source.as_ref().unwrap()).unwrap(), b"second");
}

#[test]
fn an_undo_that_was_killed_and_finished_is_redone_whole() {
    let dir = tempfile::tempdir().unwrap();
    let store = UndoStore::new(dir.path());
    let [edited, restored] = ["a", "b"].map(|name| dir.path().join(name));
    let mut journal = run_in(&store, dir.path());
    for path in [&edited, &restored] {
        fs::write(path, "original").unwrap();
        replace(&mut journal, path, b"result").unwrap();
    }
    let run = store.runs().remove(0);

    fs::write(&edited, "mine").unwrap();
    undo(&store);
    let killed = store.journal(&store.runs().iter().find(|run| run.header.is_undo).unwrap().id);
    fs::write(&killed, fs::read_to_string(&killed).unwrap().rsplit_once('\n').unwrap().0).unwrap();

    fs::write(&edited, "result").unwrap();
    UndoPlan::carry_out(&run, ReplacedResults::Kept, || ()).unwrap();
    assert_eq!(undo(&store), [UndoStep::Restore, UndoStep::Restore]);
    assert_eq!(fs::read(restored).unwrap(), b"result");
}
