//! Decides whether a removal through `~/FOLDER` means the user's files, or is a part of clearing out the home directory.
//! It is the latter after the command has listed a directory above the folder, and if it would leave the folder empty.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};

use rc_node_sandbox::directory::{FileKind, OpenDirectory};
use rc_node_sandbox::file_calls::{CallingThread, FileIdentity, ListingWatch};

use super::removed_files::RemovedFiles;
use crate::handlers::command::search::open_parent;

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

pub(super) struct FolderGuard {
    /// The folder as the node sees it.
    folder: OpenDirectory,
    removed: RemovedFiles,
    /// Without one, any removal may be the result of a listing.
    listings: Option<ListingWatch>,
    is_clearing_out: bool,
}

impl FolderGuard {
    /// `removed` is a free path on the folder's file system, and `above` are the directories above the mount point.
    pub(super) fn new(folder: &Path, removed: PathBuf, above: &[PathBuf]) -> io::Result<Self> {
        Ok(Self {
            folder: OpenDirectory::open(folder)?,
            removed: RemovedFiles::new(removed),
            listings: ListingWatch::new(above).ok(),
            is_clearing_out: false,
        })
    }

    /// Judges the removal of the entry with this path below the folder.
    pub(super) fn judge(&mut self, path: &Path, call: RemovalCall) -> io::Result<RemovalOutcome> {
        let name = path.file_name().unwrap_or_default();
        let inner = open_parent(&self.folder, path)?;
        let parent = inner.as_ref().unwrap_or(&self.folder);
        let is_directory = parent.status(name)?.kind == FileKind::Directory;
        if is_directory != (call == RemovalCall::Rmdir) {
            return Ok(RemovalOutcome::Allowed);
        }

        self.is_clearing_out |= self.listings.as_ref().is_none_or(ListingWatch::take);
        if self.is_clearing_out {
            return Ok(RemovalOutcome::Spared);
        }
        if is_directory && parent.directory(name)?.names()?.next().is_some() {
            return Ok(RemovalOutcome::Allowed);
        }
        if inner.is_none() && !is_hidden(name) && self.visible_names().all(|other| other == name) {
            self.restore();
            return Ok(RemovalOutcome::Spared);
        }

        self.removed.keep(parent, path)?;
        Ok(RemovalOutcome::Allowed)
    }

    /// Takes back all removals, and allows no further ones.
    pub(super) fn restore(&mut self) {
        self.is_clearing_out = true;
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

impl Drop for FolderGuard {
    fn drop(&mut self) {
        if let (Some(listings), Ok(runtime)) = (self.listings.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn_blocking(move || drop(listings));
        }
    }
}

fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}
