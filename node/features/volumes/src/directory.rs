//! The directories of volumes on this disk. Does not know which one is current.

use crate::shelf::file_stem;
use crate::volume::Volume;
use rc_node_base::durable;
use rc_node_base::text::strip_os_error_code;
use rc_node_checkpoint::StateDirectory;
use rc_node_sandbox::removal::remove_path;
use rc_node_sandbox::{TaskUser, VOLUME_SUFFIX, work_roots};
use rc_scheduler::volume::VolumeSnapshot;
use std::collections::BTreeSet;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

/// Runs something that blocks, and words its error.
pub(crate) async fn on_disk<T: Send + 'static>(
    what: &str,
    act: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let done = tokio::task::spawn_blocking(act).await.map_err(io::Error::other).flatten();
    done.map_err(|error| format!("cannot {what}: {}", strip_os_error_code(&error)))
}

/// A directory and all that is below it, each entry before its directory. Blocks.
fn entries(top: &Path) -> io::Result<Vec<PathBuf>> {
    let mut all = vec![top.to_owned()];
    let mut next = 0;
    while let Some(path) = all.get(next).cloned() {
        next += 1;
        if path.symlink_metadata()?.is_dir() {
            all.extend(fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?);
        }
    }
    all.reverse();
    Ok(all)
}

fn remove(path: &Path) -> io::Result<()> {
    // Only a Mac has this file.
    drop(fs::remove_file(path.with_extension("lock")));
    remove_path(path).or_else(|error| if path.symlink_metadata().is_ok() { Err(error) } else { Ok(()) })
}

/// Syncs the entries that have changed since a time, or all, and the `mapped` ones. A program may change the directory
/// meanwhile. Blocks.
pub(crate) fn sync_changes(top: &Path, since: Option<SystemTime>, mapped: &BTreeSet<PathBuf>) -> io::Result<()> {
    // Some file systems round dates down by two seconds, and the clock may have been set back.
    let since = since.filter(|since| since.elapsed().is_ok()).and_then(|since| since.duration_since(UNIX_EPOCH).ok());
    let is_new = |about: &fs::Metadata| since.is_none_or(|since| about.ctime() + 2 >= since.as_secs().cast_signed());
    let mut changed = BTreeSet::from_iter(mapped.iter().map(|path| top.join(path)));
    let mut open = vec![top.to_owned()];
    while let Some(path) = open.pop() {
        let Ok(about) = path.symlink_metadata() else { continue };
        if about.is_dir() {
            open.extend(fs::read_dir(&path).into_iter().flatten().flatten().map(|entry| entry.path()));
        }
        changed.extend((!about.is_symlink() && is_new(&about)).then_some(path));
    }
    durable::sync_group(&changed)
}

/// Gives a directory that the node has filled to the user of commands. The top comes last, so a crash repeats all. Blocks.
pub(crate) fn give_to(dir: &Path, user: Option<TaskUser>) -> io::Result<()> {
    match user {
        Some(user) if dir.metadata()?.uid() != user.uid => {
            entries(dir)?.iter().try_for_each(|path| lchown(path, Some(user.uid), Some(user.gid)))
        }
        _ => Ok(()),
    }
}

impl Volume {
    /// The path of the directory with this id, without links.
    pub(crate) async fn path(&self, id: u64) -> Result<PathBuf, String> {
        let place = self.node.dir.join("files");
        let root = on_disk("make a directory for volumes", move || work_roots::volume_root(&place)).await?;
        Ok(root.join(format!("{}-{id:016x}{VOLUME_SUFFIX}", file_stem(&self.name))))
    }

    /// The place for the hashes of its files.
    pub(crate) fn hashes_dir(&self) -> PathBuf {
        self.node.dir.join(format!("{}.hashes", file_stem(&self.name)))
    }

    /// Makes the directory with this id, durably and as a whole.
    pub(crate) async fn fill(&self, id: u64, start: Option<&VolumeSnapshot>) -> Result<(), String> {
        let dir = self.path(id).await?;
        let blobs = &self.node.blobs;
        let draft = dir.with_file_name(format!("{}.draft", file_stem(&self.name)));
        let empty = draft.clone();
        on_disk("make its directory", move || {
            remove(&empty).and_then(|()| fs::DirBuilder::new().mode(0o700).create(empty))
        })
        .await?;

        if let Some(start) = start {
            // The copy fails if that was not enough.
            blobs
                .make_disk_room(start.bytes.saturating_add(rc_node_base::disks::disk_space::COMMAND_SPARE_BYTES))
                .await;
            if let Err(error) = StateDirectory::of_volume(&draft).restore(blobs, start.root.hash).await {
                on_disk("remove a part of its files", move || remove(&draft)).await?;
                return Err(format!("cannot write its files: {}", strip_os_error_code(&error)));
            }
        }
        let finish = move || {
            let files: BTreeSet<_> = entries(&draft)?.into_iter().filter(|path| !path.is_symlink()).collect();
            durable::sync_group(&files)?;
            fs::rename(&draft, &dir)?;
            durable::sync_names([dir])
        };
        on_disk("write its files", finish).await
    }

    pub(crate) async fn discard(&self, id: u64) -> Result<(), String> {
        let dir = self.path(id).await?;
        // A crash in the update of a kept folder leaves the first one.
        let paths = [dir.with_extension("incoming"), dir, self.hashes_dir()];
        on_disk("remove its directory", move || paths.iter().try_for_each(|path| remove(path))).await
    }
}
