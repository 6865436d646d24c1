//! Links, moves, copies and compares originals. Knows no journal.

use crate::format::{OriginalPath, PathState, linked_id};
use rc_node_base::disks::disk_space::file_system_space;
use rc_node_base::file_details::{BACKUP_DIR, from_nanoseconds};
use rc_node_base::file_system::{create_private, directory_builder, give_owner, set_mode, set_modified};
use rc_node_base::{durable, extended_attributes};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

/// A shorter file on another disk is copied into the store, so that its folder gets no further directory. So is one
/// with other names, because programs such as gzip mind their number.
pub(crate) const COPIED_BYTES_MAX: u64 = 1 << 20;

/// Creates the directory for backups in `dir`, which git ignores.
pub fn create_backup_dir(dir: &Path) -> io::Result<PathBuf> {
    let backups = dir.join(BACKUP_DIR);
    fs::create_dir_all(&backups)?;
    if backups.canonicalize()?.ancestors().any(|above| above.join(".git").exists()) {
        // It usually exists already.
        drop(File::create_new(backups.join(".gitignore")).and_then(|mut file| file.write_all(b"*\n")));
    }
    Ok(backups)
}

/// A path without the links above its last part. Its directory must exist.
pub(crate) fn real_path(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    match path.parent().zip(path.file_name()) {
        Some((dir, name)) => Ok(dir.canonicalize()?.join(name)),
        None => path.canonicalize(),
    }
}

/// Gives a file or directory the mode and the date of a state. Some file systems refuse both.
pub(crate) fn apply_attributes(path: &Path, state: &PathState) {
    if let PathState::File { modified_ns, .. } = state {
        drop(set_modified(path, from_nanoseconds(*modified_ns)));
    }
    if let PathState::File { mode: Some(mode), .. } | PathState::Directory { mode: Some(mode) } = state {
        drop(set_mode(path, *mode));
    }
}

/// Copies as much of a file as it had in this state.
fn copy_as(from: &Path, to: &Path, state: &PathState) -> io::Result<()> {
    let source = File::open(from)?;
    let copied = io::copy(&mut (&source).take(state.file_bytes().unwrap_or(0)), &mut create_private(to)?);
    copied.inspect_err(|_| drop(fs::remove_file(to)))?;
    drop(give_owner(to, &source.metadata()?));
    // Some file systems have none.
    drop(extended_attributes::copy(from, to));
    apply_attributes(to, state);
    Ok(())
}

/// Replaces a short backup with a copy if it is a hard link, through which later edits would change it.
pub(crate) fn part_from_other_names(backup: &Path) {
    let state = PathState::of(backup);
    if linked_id(backup).is_some() && state.file_bytes() <= Some(COPIED_BYTES_MAX) {
        drop(replace_with_copy(backup, backup, &state));
    }
}

/// Like [`copy_as`], but in one step that lasts.
pub(crate) fn replace_with_copy(from: &Path, to: &Path, state: &PathState) -> io::Result<()> {
    let draft = to.with_file_name(".rc-node-copy.part");
    drop(fs::remove_file(&draft));
    copy_as(from, &draft, state).and_then(|()| durable::sync(&draft)).and_then(|()| fs::rename(draft, to))
}

/// The hash of a file, or of its first bytes.
pub(crate) fn hash_of(path: &Path, bytes_max: u64) -> Option<blake3::Hash> {
    let mut file = File::open(path).ok()?.take(bytes_max);
    let mut hasher = blake3::Hasher::new();
    let mut part = vec![0; 64 << 10];
    while let length @ 1.. = file.read(&mut part).ok()? {
        hasher.update(&part[..length]);
    }
    Some(hasher.finalize())
}

/// Whether `other` has the content that `source` had in this state.
pub(crate) fn has_same_content(source: &Path, state: &PathState, other: &Path) -> bool {
    let Some(bytes) = state.file_bytes() else { return false };
    PathState::of(other).file_bytes() == Some(bytes)
        && hash_of(source, bytes).is_some_and(|hash| hash_of(other, bytes) == Some(hash))
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeepMethod {
    Link,
    Rename,
    Copy,
    Nothing,
}

impl KeepMethod {
    pub(crate) fn keep(self, path: &Path, place: &Path, original: &OriginalPath) -> io::Result<()> {
        let dir = place.parent().unwrap_or(place);
        let is_new = !dir.exists();
        if is_new {
            let folder = dir.ancestors().skip_while(|above| !above.ends_with(BACKUP_DIR)).nth(1);
            folder.map(create_backup_dir).transpose()?;
            directory_builder(0o700).recursive(true).create(dir)?;
        }

        let bytes = original.state.file_bytes().unwrap_or(0);
        let kept = match self {
            Self::Link => fs::hard_link(path, place),
            Self::Rename => fs::rename(path, place),
            // The result needs room, too.
            Self::Copy if file_system_space(dir).is_some_and(|(_, free)| free / 2 < bytes) => {
                Err(io::ErrorKind::StorageFull.into())
            }
            // The file may be replaced on its own disk long before another disk would write the copy.
            Self::Copy => copy_as(path, place, &original.state).and_then(|()| durable::sync_names([place])),
            Self::Nothing => Ok(()),
        };
        if is_new && kept.is_err() {
            dir.ancestors().take(3).for_each(|dir| drop(fs::remove_dir(dir)));
        }
        kept
    }
}
