//! Tests of a full disk: new records are refused as a whole, old ones are served, and removals free space.

use super::test_name;
use std::{env, fs, io, process::Command};

use super::*;
use crate::storage::CommitError;

/// Fills the store, then checks everything that must still work. Returns the number of records that fitted.
fn fill_and_recover(dir: &Path, options: StorageOptions) -> u64 {
    let mut storage = open_with(dir, options).0;
    let mut fitted = 0;
    let refused = loop {
        match storage.commit(&put_batch(fitted, "a", &[fitted as u8; 10_000])) {
            Ok(()) => fitted += 1,
            Err(error) => break error,
        }
    };
    assert!(matches!(refused, CommitError::Full), "{refused}");
    assert!(refused.to_string().contains("no space"), "{refused}");
    assert_eq!(get(&mut storage, fitted), None, "nothing of a refused batch is stored");
    let before = all(&mut storage);
    assert_eq!(before.len() as u64, fitted);

    // The store must also open on a full disk.
    drop(storage);
    let (mut storage, report) = open_with(dir, options);
    assert!(report.is_intact(), "{report:?}");
    assert_eq!(all(&mut storage), before);
    assert!(matches!(storage.commit(&put_batch(fitted, "a", &[1; 10_000])), Err(CommitError::Full)));

    for n in 0..fitted - 1 {
        remove(&mut storage, n);
        maintain_fully(&mut storage);
    }
    storage.commit(&put_batch(fitted, "a", &[1; 10_000])).expect("there is room again");
    drop(storage);
    let mut storage = open_intact(dir);
    assert_eq!(all(&mut storage).into_keys().collect::<Vec<_>>(), vec![task(fitted - 1), task(fitted)]);
    fitted
}

#[test]
fn the_configured_limit_refuses_like_a_full_disk() {
    let dir = tempfile::tempdir().expect("dir");
    let options = StorageOptions { segment_bytes: 256 << 10, bytes_max: 2 << 20 };
    assert!(fill_and_recover(dir.path(), options) > 100);
}

#[test]
#[ignore = "needs user namespaces"]
fn a_real_full_disk_refuses_and_recovers() {
    rc_rig::needs!(UserNamespaces);
    let dir = tempfile::tempdir().expect("dir");
    // A file system of 4 MiB, mounted in a separate mount namespace so that it disappears with the child.
    let script = "mount -t tmpfs -o size=4m tmpfs \"$RC_FULL_DIR\" && exec \"$@\"";
    let status = Command::new("unshare")
        .args(["--mount", "--map-root-user", "sh", "-c", script, "sh"])
        .arg(env::current_exe().expect("this binary"))
        .args(["--exact", &test_name(module_path!(), "child_process::child_on_a_small_disk"), "--ignored"])
        .env("RC_FULL_DIR", dir.path())
        .status();
    assert!(status.expect("it starts").success());
}

#[test]
fn a_sync_without_space_undoes_the_commit() {
    let dir = tempfile::tempdir().expect("dir");
    let mut storage = open_intact(dir.path());
    put(&mut storage, 1, "a", b"old");
    storage.active.fault = Some(io::ErrorKind::StorageFull);
    assert!(matches!(storage.commit(&put_batch(2, "a", b"new")), Err(CommitError::Full)));
    assert_eq!(all(&mut open_copy(dir.path(), &ram_dir())).len(), 1, "a crash does not bring the commit back");
    storage.commit(&put_batch(3, "a", b"newer")).expect("the store accepts commits again");
    assert_eq!(all(&mut storage).into_keys().collect::<Vec<_>>(), vec![task(1), task(3)]);
    drop(storage);
    assert_eq!(all(&mut open_intact(dir.path())).len(), 2);
}

#[test]
fn after_a_failed_sync_nothing_is_written_and_everything_is_readable() {
    let dir = tempfile::tempdir().expect("dir");
    let mut storage = open_intact(dir.path());
    put(&mut storage, 1, "a", b"old");
    storage.active.fault = Some(io::ErrorKind::Other);
    assert!(matches!(storage.commit(&put_batch(2, "a", b"new")), Err(CommitError::Failed(_))));
    assert!(matches!(storage.commit(&put_batch(3, "a", b"newer")), Err(CommitError::Failed(_))));
    assert_eq!(get(&mut storage, 1), Some(vec![entry("a", b"old")]));
    assert_eq!((get(&mut storage, 2), get(&mut storage, 3)), (None, None));
    drop(storage);
    put(&mut open_intact(dir.path()), 3, "a", b"newer");
}

/// Opens the files as a crash would leave them now, copied to `copy`.
fn open_copy(dir: &Path, copy: &tempfile::TempDir) -> LogStore {
    for file in fs::read_dir(dir).expect("dir") {
        let file = file.expect("file");
        fs::copy(file.path(), copy.path().join(file.file_name())).expect("copy");
    }
    open_intact(copy.path())
}

mod child_process {
    use super::*;

    #[test]
    #[ignore = "run by a_real_full_disk_refuses_and_recovers"]
    fn child_on_a_small_disk() {
        let Some(dir) = env::var_os("RC_FULL_DIR") else {
            return;
        };
        let options = StorageOptions { segment_bytes: 512 << 10, ..StorageOptions::default() };
        assert!(fill_and_recover(Path::new(&dir), options) > 100);
    }
}
