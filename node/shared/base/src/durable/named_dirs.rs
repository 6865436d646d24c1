//! Remembers the directories whose own names this process has brought to the disk, so that it does not sync all those up
//! to the root for each file.

use crate::file_system::{FileId, file_id};
use crate::locks::locked;
use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex};
use std::time::SystemTime;

const REMEMBERED_MAX: usize = 4096;

static SYNCED: LazyLock<Mutex<HashSet<NamedDir>>> = LazyLock::new(Mutex::default);

/// A directory under one name.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct NamedDir {
    pub(super) path: PathBuf,
    /// `None` if a later directory of this name could not be told from it.
    identity: Option<(FileId, SystemTime)>,
}

impl NamedDir {
    fn at(path: &Path) -> Self {
        let identity = path.metadata().ok().and_then(|metadata| file_id(&metadata).zip(metadata.created().ok()));
        Self { path: path.to_owned(), identity }
    }
}

/// The directories, among these and all above them, whose names may not be on the disk.
pub(super) fn unsure(dirs: &BTreeSet<PathBuf>) -> Vec<NamedDir> {
    let all = BTreeSet::from_iter(dirs.iter().flat_map(|dir| dir.ancestors()).filter(|dir| dir.parent().is_some()));
    let mut named = Vec::from_iter(all.into_iter().map(NamedDir::at));

    let synced = locked(&SYNCED);
    named.retain(|dir| !synced.contains(dir));
    named
}

/// Notes that the directories above these have been synced.
pub(super) fn note_synced(dirs: Vec<NamedDir>) {
    let mut synced = locked(&SYNCED);
    if synced.len() > REMEMBERED_MAX {
        synced.clear();
    }
    synced.extend(dirs.into_iter().filter(|dir| dir.identity.is_some()));
}

#[test]
fn a_new_directory_of_an_old_name_is_synced_again() {
    let top = tempfile::tempdir().unwrap();
    let dir = top.path().join("out");
    let is_unsure = || unsure(&[dir.clone()].into()).iter().any(|named| named.path == dir);

    std::fs::create_dir(&dir).unwrap();
    super::sync_names([dir.join("result")]).unwrap();
    assert_eq!(is_unsure(), NamedDir::at(&dir).identity.is_none());

    std::fs::rename(&dir, top.path().join("earlier")).and_then(|()| std::fs::create_dir(&dir)).unwrap();
    assert!(is_unsure());
}
