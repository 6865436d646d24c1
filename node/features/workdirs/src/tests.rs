//! The limits of the store, and archives of devices that lie.

use crate::{KEPT_DIR, KeptDirs, KeptLimits, unpack};
use rc_node_base::archive::{self, ArchiveEntry};
use rc_scheduler::TaskId;
use std::fs;
use std::path::Path;
use std::time::Duration;

const LIMITS: KeptLimits = KeptLimits { bytes_max: 1 << 20, count_max: 3, time_max: Duration::from_secs(3600) };

/// Lets the task with this number leave files of so many KiB.
fn fail(dirs: &KeptDirs, root: &Path, task: u8, files: &[usize]) -> bool {
    let work = tempfile::tempdir_in(root).unwrap();
    for (at, kib) in files.iter().enumerate() {
        // Random, so that no file system compresses it.
        let mut noise = std::io::Read::take(fs::File::open("/dev/urandom").unwrap(), *kib as u64 * 1024);
        std::io::copy(&mut noise, &mut fs::File::create(work.path().join(at.to_string())).unwrap()).unwrap();
    }
    dirs.keep(TaskId([task; 16]), work.path(), crate::KeptReason::Failed)
}

fn kept(dirs: &KeptDirs, root: &Path) -> Vec<u8> {
    let tasks: Vec<_> = (0..=u8::MAX).filter(|task| dirs.has(TaskId([*task; 16]))).collect();
    assert_eq!(fs::read_dir(root.join(KEPT_DIR)).into_iter().flatten().count(), tasks.len(), "the disk agrees");
    tasks
}

#[test]
fn the_oldest_directories_give_way_to_each_limit() {
    let root = tempfile::tempdir().unwrap();
    let (root, dirs) = (root.path(), KeptDirs::open(root.path(), LIMITS));
    assert!(!fail(&dirs, root, 1, &[]) && !root.join(KEPT_DIR).exists(), "an empty directory costs nothing");
    (1..=200).for_each(|task| assert!(fail(&dirs, root, task, &[4])));
    assert_eq!(kept(&dirs, root), [198, 199, 200]);
    assert!(fail(&dirs, root, 1, &[600]) && fail(&dirs, root, 2, &[600]) && fail(&dirs, root, 3, &[4]));
    assert_eq!(kept(&dirs, root), [2, 3]);
    assert!(!fail(&dirs, root, 3, &[]));
    assert_eq!(kept(&dirs, root), [2], "an earlier attempt's directory must not pass for that of the last one");

    fs::create_dir_all(root.join(KEPT_DIR).join("half.removed/sub")).unwrap();
    assert_eq!(kept(&KeptDirs::open(root, LIMITS), root), [2]);
    assert_eq!(kept(&KeptDirs::open(root, KeptLimits { time_max: Duration::ZERO, ..LIMITS }), root), [0; 0]);

    let dirs = KeptDirs::open(root, LIMITS);
    assert!(fail(&dirs, root, 4, &[4]));
    dirs.make_room(u64::MAX);
    assert_eq!(kept(&dirs, root), [0; 0]);
    assert!(!fail(&KeptDirs::open(root, KeptLimits { bytes_max: 0, ..LIMITS }), root, 5, &[4]));
}

#[test]
fn a_directory_that_is_too_large_loses_its_largest_files() {
    let root = tempfile::tempdir().unwrap();
    let dirs = KeptDirs::open(root.path(), LIMITS);
    assert!(fail(&dirs, root.path(), 1, &[2000, 400, 4, 400, 400]));
    let entry = dirs.find(TaskId([1; 16])).unwrap();
    let left = [0, 1, 2, 3, 4].map(|name: u8| dirs.path(&entry).join(name.to_string()).exists());
    assert_eq!((left, entry.dropped), ([false, true, true, true, false], 2));
    assert!(!fail(&dirs, root.path(), 2, &[2000]));
    assert_eq!(kept(&dirs, root.path()), [1]);
}

#[tokio::test]
async fn an_archive_writes_nothing_outside_and_leaves_no_half_file() {
    let root = tempfile::tempdir().unwrap();
    let (dir, outside) = (root.path().join("dir"), root.path().join("outside"));
    [&dir, &outside].into_iter().for_each(|path| fs::create_dir(path).unwrap());
    std::os::unix::fs::symlink(&outside, dir.join("link")).unwrap();
    std::os::unix::fs::symlink(outside.join("new"), dir.join("dangling")).unwrap();
    fs::write(dir.join("mine"), "mine").unwrap();
    let packed = async |path: &str| {
        let (entry, mut bytes) =
            (ArchiveEntry { path: path.into(), bytes: 4, mode: 0o644, modified_ns: 0 }, Vec::new());
        entry.write(&b"evil"[..], &mut bytes).await.unwrap();
        archive::finish(&mut bytes).await.map(|()| bytes).unwrap()
    };
    for path in ["../outside/a", outside.join("a").to_str().unwrap(), "link/a", "dangling", "mine", ""] {
        assert!(unpack(&packed(path).await[..], &dir).await.is_err(), "{path}");
    }
    assert!(unpack(&packed("cut").await[..514], &dir).await.is_err() && !dir.join("cut").exists());
    assert_eq!(unpack(&packed("a/b").await[..], &dir).await.unwrap(), 1);
    assert_eq!((fs::read_dir(outside).unwrap().count(), fs::read(dir.join("mine")).unwrap()), (0, b"mine".to_vec()));
}
