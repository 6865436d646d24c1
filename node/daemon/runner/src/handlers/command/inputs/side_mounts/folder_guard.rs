//! Decides whether a removal through `~/FOLDER` means the user's files, or is a part of clearing out the home directory.
//! It is the latter if the command has listed the folder, and has either listed a directory above it too, as a search does,
//! or would leave the folder empty. The command may always remove the files that it has made.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rc_node_sandbox::directory::{FileKind, OpenDirectory};
use rc_node_sandbox::file_calls::{CallingThread, FileIdentity, ListingWatch};
use rustix::fs::{AtFlags, StatxFlags, statx};

use super::removed_files::RemovedFiles;
use crate::handlers::command::results::search::open_parent;

/// The system call that removes an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RemovalCall {
    Unlink,
    Rmdir,
}

/// The fate of an entry that a command is about to remove.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RemovalOutcome {
    /// The kernel removes it, or says why it cannot.
    Allowed,
    /// It stays, and the command is told that it is gone.
    Spared,
}

/// Remembers whether a command has listed some directories.
struct ListedDirs {
    /// `None` if the kernel does not tell.
    watch: Option<ListingWatch>,
    was_listed: bool,
}

impl ListedDirs {
    fn watch(dirs: &[PathBuf]) -> Self {
        Self { watch: ListingWatch::new(dirs).ok(), was_listed: false }
    }

    fn may_be_listed(&mut self) -> bool {
        self.was_listed |= self.watch.as_ref().is_none_or(ListingWatch::take);
        self.was_listed
    }
}

impl Drop for ListedDirs {
    fn drop(&mut self) {
        if let (Some(watch), Ok(runtime)) = (self.watch.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn_blocking(move || drop(watch));
        }
    }
}

pub(super) struct FolderGuard {
    /// The folder as the node sees it.
    folder: OpenDirectory,
    removed: RemovedFiles,
    itself: ListedDirs,
    above: ListedDirs,
    began: SystemTime,
    /// The command has tried to remove the whole folder, so no further removal is allowed.
    is_restored: bool,
}

impl FolderGuard {
    /// `removed` is a free path on the folder's file system, and `above` are the directories above the mount point.
    pub(super) fn new(folder: &Path, removed: PathBuf, above: &[PathBuf]) -> io::Result<Self> {
        Ok(Self {
            folder: OpenDirectory::open(folder)?,
            removed: RemovedFiles::new(removed),
            itself: ListedDirs::watch(&[folder.to_owned()]),
            above: ListedDirs::watch(above),
            began: SystemTime::now(),
            is_restored: false,
        })
    }

    /// Whether the kernel reports the command's listings.
    pub(super) const fn sees_listings(&self) -> bool {
        self.itself.watch.is_some() && self.above.watch.is_some()
    }

    /// Whether the command has listed the folder, as a shell does for `*`.
    pub(super) fn was_listed(&mut self) -> bool {
        self.itself.may_be_listed()
    }

    /// Whether the command has searched from above the folder, or has tried to remove all of it.
    pub(super) fn is_clearing_out(&mut self) -> bool {
        self.is_restored || (self.above.may_be_listed() && self.was_listed())
    }

    /// Whether files that are gone after a run without [`Self::judge`] might have been spared.
    pub(super) fn might_have_spared(&mut self) -> bool {
        self.is_clearing_out() || (self.was_listed() && self.visible_names().next().is_none())
    }

    /// Whether the command has made an entry. A file system without times of birth has only the last change.
    fn is_made_by_command(&self, parent: &OpenDirectory, name: &OsStr) -> io::Result<bool> {
        let status = statx(parent, name, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::BTIME | StatxFlags::CTIME)?;
        let has_birth = StatxFlags::from_bits_retain(status.stx_mask).contains(StatxFlags::BTIME);
        let time = if has_birth { status.stx_btime } else { status.stx_ctime };
        let since_1970 = Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), time.tv_nsec);
        Ok(self.began.duration_since(UNIX_EPOCH).is_ok_and(|began| since_1970 > began))
    }

    /// Judges the removal of the entry with this path below the folder.
    pub(super) fn judge(&mut self, path: &Path, call: RemovalCall) -> io::Result<RemovalOutcome> {
        let is_clearing_out = self.is_clearing_out();
        let was_listed = self.was_listed();
        let name = path.file_name().unwrap_or_default();
        let inner = open_parent(&self.folder, path)?;
        let parent = inner.as_ref().unwrap_or(&self.folder);
        let is_directory = parent.status(name)?.kind == FileKind::Directory;
        if is_directory != (call == RemovalCall::Rmdir) || self.is_made_by_command(parent, name)? {
            return Ok(RemovalOutcome::Allowed);
        }

        if is_clearing_out {
            return Ok(RemovalOutcome::Spared);
        }
        if is_directory && parent.directory(name)?.names()?.next().is_some() {
            return Ok(RemovalOutcome::Allowed);
        }
        if was_listed && inner.is_none() && !is_hidden(name) && self.visible_names().all(|other| other == name) {
            self.restore();
            return Ok(RemovalOutcome::Spared);
        }

        self.removed.keep(parent, path)?;
        Ok(RemovalOutcome::Allowed)
    }

    /// Takes back all removals, and allows no further ones.
    pub(super) fn restore(&mut self) {
        self.is_restored = true;
        self.removed.restore(&self.folder);
    }

    /// The names in the folder that `*` matches.
    pub(super) fn visible_names(&self) -> impl Iterator<Item = OsString> + use<> {
        self.folder.names().into_iter().flatten().flatten().filter(|name| !is_hidden(name))
    }

    /// Opens the directory of an entry of the folder, on whichever mount the caller finds that entry at `seen`.
    pub(super) fn open_directory_of(&self, caller: CallingThread, seen: &Path) -> Option<OpenDirectory> {
        let parent = seen.parent()?;
        let folder = FileIdentity::of(&self.folder)?;
        let top = parent.ancestors().find(|dir| caller.identity(dir) == Some(folder))?;

        let itself = self.folder.directory(".".as_ref()).ok()?;
        let dir = open_parent(&itself, seen.strip_prefix(top).ok()?).ok()?.unwrap_or(itself);
        // The caller may have data mounted there.
        (caller.identity(parent) == FileIdentity::of(&dir)).then_some(dir)
    }
}

fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}
