//! Writes every file that comes from the cluster. A file is fetched as a *draft*, a [`TempDownload`] under a temporary
//! name, and takes its place once it is complete. As with `>` in a shell, an existing file keeps its rights and its hard
//! links, a symbolic link leads to the file that is written, and a device or a pipe is written to.

use super::rights::new_mode;
use crate::client::TransferError;
use crate::error::FilesError;
use crate::system;
use rc_node_base::file_details::is_system_path;
use rc_node_base::{durable, extended_attributes};
use rc_node_undo::{ChangeMethod, FileChange, RunJournal, create_backup_dir};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Mutex, OnceLock};
use std::time::SystemTime;
use tokio::io::{AsyncWriteExt, BufWriter};

/// Limit on the length of a chain of symbolic links, as on Linux.
const LINKS_MAX: usize = 40;
/// Limit on the bytes of a file's name that go into its backup's name, which must fit the usual limit of 255.
const NAME_BYTES_MAX: usize = 200;

/// A file that is being fetched.
pub(crate) type DownloadWriter = BufWriter<tokio::fs::File>;

/// The way in which a file takes the place of an existing one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteMethod {
    /// As `>` does.
    Overwrite,
    /// As `>>` does.
    Append,
    /// As `mv` does: a link is replaced, and not followed.
    Rename,
}

/// The way in which a draft becomes the file at a path.
pub(crate) struct DraftPlacement {
    /// The file that changes.
    pub(crate) target: PathBuf,
    /// The effect on the old file, which also decides how the draft gets there: `Unlinks` renames the draft, `Overwrites`
    /// copies it into the file, and `Preserves` appends it. `None` for a device or a pipe.
    pub(crate) effect: Option<ChangeMethod>,
    existing: Option<Metadata>,
}

/// The mode and the date to give a file.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileAttributes {
    /// `None` for the mode of the existing file, or else the default mode.
    pub mode: Option<u32>,
    /// `None` for now.
    pub modified: Option<SystemTime>,
}

impl FileAttributes {
    /// Sets the date and the mode, and ignores errors: some file systems, such as FAT, refuse both.
    pub fn apply(self, path: &Path) {
        drop(system::set_modified(path, self.modified.unwrap_or_else(SystemTime::now)));
        if let Some(mode) = self.mode {
            drop(system::set_mode(path, mode));
        }
    }

    /// Applies the attributes to a file or directory of the user, and records the change for `undo`.
    pub(crate) fn apply_undoably(self, journal: &mut RunJournal, path: &Path) -> io::Result<()> {
        journal.change(&resolved(path), ChangeMethod::Preserves, || {
            self.apply(path);
            Ok(())
        })
    }
}

/// A complete file under a temporary name, which only its owner can read. Dropping it removes the file.
#[derive(Debug)]
pub struct TempDownload {
    /// Empty once the file has been renamed.
    pub(crate) path: PathBuf,
}

impl Drop for TempDownload {
    fn drop(&mut self) {
        if !self.path.as_os_str().is_empty() {
            drop(fs::remove_file(&self.path));
        }
    }
}

/// The file that writing to a path would reach. It need not exist.
pub(crate) fn resolved(path: &Path) -> PathBuf {
    let follow = |path: &PathBuf| Some(path.parent()?.join(fs::read_link(path).ok()?));
    std::iter::successors(Some(path.to_owned()), follow).take(LINKS_MAX).last().unwrap_or_default()
}

/// Whether a path outside the system's directories is a link to a system program or library. A result replaces such a link.
pub(crate) fn leads_into_system(path: &Path) -> bool {
    let is_itself_in_system = || std::path::absolute(path).is_ok_and(|path| is_system_path(&path));
    path.is_symlink() && !is_stream(path) && is_system_path(&resolved(path)) && !is_itself_in_system()
}

pub(crate) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Whether a path is a device, a pipe or an open file of this process, such as `/dev/stdout`.
pub fn is_stream(path: &Path) -> bool {
    let is_descriptor = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"].iter().any(|top| path.starts_with(top));
    is_descriptor || fs::metadata(path).is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
}

/// The name for a version of the file at `path`. It depends on the content, so that no version is kept twice.
pub(crate) fn backup_path(path: &Path, hash: &str) -> io::Result<PathBuf> {
    Ok(create_backup_dir(path.parent().unwrap_or(path))?.join(backup_name(path, hash)))
}

pub(crate) fn backup_name(path: &Path, hash: &str) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    format!("{}.{}~", &name[..name.floor_char_boundary(NAME_BYTES_MAX)], hash.get(..12).unwrap_or(hash))
}

/// Moves the file at `path`, which has this hash, among the backups. Returns its new path.
pub fn move_to_backup(path: &Path, hash: &str) -> io::Result<PathBuf> {
    let backup = backup_path(path, hash)?;
    fs::rename(path, &backup)?;
    Ok(backup)
}

/// Moves the file at `path` to `backup`, and records the change for `undo`.
pub(crate) fn back_up(journal: &mut RunJournal, path: &Path, backup: PathBuf) -> io::Result<PathBuf> {
    let mut change = FileChange::from(ChangeMethod::Unlinks);
    change.backup = Some(&backup);
    // If `backup` is a hard link of `path` already, renaming does nothing, and `path` still has to be removed.
    journal.change(path, change, || fs::rename(path, &backup).map(|()| drop(fs::remove_file(path))))?;
    Ok(backup)
}

struct AgentAttempt {
    task: String,
    epoch: u64,
}

/// The attempt that this process runs in, if it is an agent: a client that the node runs as a task.
static ATTEMPT: OnceLock<AgentAttempt> = OnceLock::new();

/// Names drafts after an attempt instead of this process: in a sandbox, all attempts have the same process id.
pub fn name_drafts_after(task: &str, epoch: u64) {
    ATTEMPT.get_or_init(|| AgentAttempt { task: task.to_owned(), epoch });
}

/// The beginning of the names of drafts.
static PREFIX: LazyLock<String> = LazyLock::new(|| {
    // Other machines may write to the same network share. Their process ids mean nothing here, so they get another prefix.
    let owner = ATTEMPT.get().map(|attempt| attempt.task.clone()).or_else(system::host_name).unwrap_or_default();
    format!(".rc-node-{}-", &blake3::hash(owner.as_bytes()).to_hex()[..8])
});

/// The process id or the epoch in the name of a draft, which is `PREFIX`, `WRITER-NUMBER` and `.part`.
fn writer_of(name: &OsStr) -> Option<u64> {
    let stem = name.to_str()?.strip_prefix(&*PREFIX)?.strip_suffix(".part")?;
    let (writer, _number) = stem.split_once('-')?;
    writer.parse().ok()
}

fn has_writer_ended(writer: u64) -> bool {
    match ATTEMPT.get() {
        Some(attempt) => writer != attempt.epoch,
        None => writer.try_into().is_ok_and(system::has_ended),
    }
}

/// Removes the drafts that killed processes have left in a directory. Each directory is searched only once.
pub fn remove_stale_drafts(dir: &Path) {
    static SEARCHED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    if !SEARCHED.lock().is_ok_and(|mut searched| searched.insert(dir.to_owned())) {
        return;
    }

    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        if writer_of(&entry.file_name()).is_some_and(has_writer_ended) {
            drop(fs::remove_file(entry.path()));
        }
    }
}

impl TempDownload {
    fn create_in(dir: &Path) -> io::Result<(Self, File)> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        remove_stale_drafts(dir);

        let writer = ATTEMPT.get().map_or_else(|| std::process::id().into(), |attempt| attempt.epoch);
        loop {
            let number = NEXT.fetch_add(1, Ordering::Relaxed);
            let path = dir.join(format!("{}{writer}-{number}.part", *PREFIX));
            match system::create_private(&path) {
                // An earlier process with the same id has left this name behind, so the loop tries the next one.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                file => return file.map(|file| (Self { path }, file)),
            }
        }
    }

    /// Creates the file for `path`; if possible on the same file system, so that it need not be copied.
    fn create_for(path: &Path) -> io::Result<(Self, File)> {
        let target = if leads_into_system(path) { path.to_owned() } else { resolved(path) };
        let dir = target.ancestors().skip(1).find(|dir| dir.is_dir()).unwrap_or(Path::new("."));
        // No draft belongs in `/dev` or next to a pipe. The made-up error selects the temporary directory below.
        let beside = if is_stream(path) { Err(io::ErrorKind::PermissionDenied.into()) } else { Self::create_in(dir) };

        let not_writable = [io::ErrorKind::PermissionDenied, io::ErrorKind::ReadOnlyFilesystem];
        match beside {
            // A file can be writable although its directory is not, and a link may be replaced instead.
            Err(error) if not_writable.contains(&error.kind()) && path.symlink_metadata().is_ok() => {
                Self::create_in(&std::env::temp_dir())
            }
            beside => beside,
        }
    }

    /// Writes a short draft for `path`. It blocks, because that takes less time than waking another thread.
    pub(crate) fn write(path: &Path, content: &[u8]) -> Result<Self, FilesError> {
        let written = Self::create_for(path).and_then(|(draft, mut file)| file.write_all(content).map(|()| draft));
        written.map_err(|error| FilesError::file("write", path.display(), &error))
    }

    /// Lets `fill` write the content for `path`.
    pub async fn fetch(
        path: &Path,
        fill: impl AsyncFnOnce(&mut DownloadWriter) -> Result<(), TransferError>,
    ) -> Result<Self, FilesError> {
        let fetched = async {
            let (draft, file) = Self::create_for(path).map_err(TransferError::Local)?;
            let mut sink = BufWriter::new(tokio::fs::File::from_std(file));
            fill(&mut sink).await?;
            sink.shutdown().await.map_err(TransferError::Local)?;
            Ok(draft)
        };

        let write_error = |error: &io::Error| FilesError::file("write", path.display(), error);
        fetched.await.map_err(|error| FilesError::transfer(error, write_error))
    }

    pub(crate) fn bytes(&self) -> Option<u64> {
        fs::metadata(&self.path).ok().map(|metadata| metadata.len())
    }

    /// Makes the draft the file at `path` as `>` would, and waits until it is on the disk.
    pub fn place_durably(self, path: &Path) -> io::Result<()> {
        durable::sync(&self.path)?;
        self.place(path, WriteMethod::Overwrite, FileAttributes::default())?;
        durable::sync_names([path])
    }

    fn place(self, path: &Path, method: WriteMethod, attributes: FileAttributes) -> io::Result<()> {
        let placement = self.prepare(path, method)?;
        fs::create_dir_all(directory_of(&placement.target))?;
        self.place_as(&placement, attributes, None)
    }

    /// Decides how the draft becomes the file at `path`, and gives the draft that file's owner and extended attributes.
    /// Changes no file of the user.
    pub(crate) fn prepare(&self, path: &Path, method: WriteMethod) -> io::Result<DraftPlacement> {
        let target = if method == WriteMethod::Rename { path.to_owned() } else { resolved(path) };
        let existing = match fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            existing => Some(existing?),
        };

        let effect = match &existing {
            // There is no old file, and the draft is renamed.
            None => ChangeMethod::Unlinks,
            Some(found) if !found.is_file() => {
                return Ok(DraftPlacement { target: path.into(), effect: None, existing });
            }
            Some(_) if method == WriteMethod::Append => ChangeMethod::Preserves,
            Some(found) => {
                let owner_given = system::give_owner(&self.path, found);
                let attributes_copied = extended_attributes::copy(path, &self.path);
                let keeps_rights = owner_given.is_ok() && attributes_copied.is_ok();

                // Renaming is atomic, but may stand in for `>` only if the file loses no rights and no hard links.
                let is_beside = directory_of(&self.path) == directory_of(&target);
                let renames =
                    method == WriteMethod::Rename || (is_beside && keeps_rights && !system::has_other_names(found));
                if renames { ChangeMethod::Unlinks } else { ChangeMethod::Overwrites }
            }
        };
        Ok(DraftPlacement { target, effect: Some(effect), existing })
    }

    /// Moves or copies the draft to its target, whose directory must exist. The caller syncs the draft before, and the
    /// path afterwards.
    pub(crate) fn place_as(
        self,
        placement: &DraftPlacement,
        attributes: FileAttributes,
        backup: Option<&Path>,
    ) -> io::Result<()> {
        let DraftPlacement { target, effect, existing } = placement;
        let Some(existing) = existing else {
            let mode = Some(new_mode(directory_of(target), attributes.mode.unwrap_or(0o666 & !system::umask())));
            return self.rename(target, FileAttributes { mode, ..attributes });
        };

        if let Some(backup) = backup {
            // A hard link serves as the backup only if the old file is about to lose its only name, and so cannot change.
            let may_link =
                *effect == Some(ChangeMethod::Unlinks) && !target.is_symlink() && !system::has_other_names(existing);
            let is_linked = may_link && fs::hard_link(target, backup).is_ok();
            if !is_linked {
                Self::copy(target, backup, FileAttributes { mode: None, modified: existing.modified().ok() })?;
            }
        }
        durable::sync_names(backup)?;

        match effect {
            None => io::copy(&mut File::open(&self.path)?, &mut File::options().write(true).open(target)?).map(drop),
            Some(ChangeMethod::Preserves) => {
                append(&mut File::open(&self.path)?, &mut File::options().append(true).open(target)?)
            }
            Some(ChangeMethod::Overwrites) => self.copy_into(target, existing).map(|()| attributes.apply(target)),
            // `ChangeMethod::Unlinks`
            Some(_) => {
                self.rename(target, FileAttributes { mode: attributes.mode.or(system::mode(existing)), ..attributes })
            }
        }
    }

    /// Keeps the draft among the backups of `path`, and leaves the file at `path` alone. Returns the backup's path.
    pub(crate) fn set_aside(self, path: &Path, hash: &str, attributes: FileAttributes) -> io::Result<PathBuf> {
        let backup = backup_path(path, hash)?;
        self.place(&backup, WriteMethod::Rename, attributes)?;
        durable::sync_names([&backup])?;
        Ok(backup)
    }

    fn rename(mut self, target: &Path, attributes: FileAttributes) -> io::Result<()> {
        attributes.apply(&self.path);
        match fs::rename(&self.path, target) {
            // The draft was made where a link leads, or in the temporary directory, and that is another file system.
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => Self::copy(&self.path, target, attributes),
            renamed => renamed.map(|()| self.path.clear()),
        }
    }

    /// Copies a file, with its mode. The copy gets its name once it is complete.
    fn copy(from: &Path, to: &Path, attributes: FileAttributes) -> io::Result<()> {
        let (draft, _) = Self::create_in(directory_of(to))?;
        fs::copy(from, &draft.path)?;
        // Some file systems have no extended attributes.
        drop(extended_attributes::copy(from, &draft.path));
        durable::sync(&draft.path)?;
        attributes.apply(&draft.path);
        fs::rename(&draft.path, to)
    }

    /// Writes the content into the existing file. The part that needs more room comes first, so that a full disk leaves
    /// the file as it was.
    fn copy_into(&self, path: &Path, existing: &Metadata) -> io::Result<()> {
        let mut source = File::open(&self.path)?;
        let mut file = File::options().write(true).open(path)?;

        // First the part of the draft beyond the file's present length, if there is any.
        source.seek(SeekFrom::Start(existing.len()))?;
        file.seek(SeekFrom::End(0))?;
        append(&mut source, &mut file)?;

        // Then the part that overwrites the old content.
        source.rewind()?;
        file.rewind()?;
        io::copy(&mut (&source).take(existing.len()), &mut file)?;
        file.set_len(source.metadata()?.len())?;

        // The draft is the only other copy, and it is about to be removed.
        durable::sync(path)
    }
}

/// Writes the rest of `source` to the end of `file`: all of it or nothing.
fn append(source: &mut File, file: &mut File) -> io::Result<()> {
    let before = file.metadata()?;
    if let Err(error) = io::copy(source, file) {
        drop(file.set_len(before.len()).and_then(|()| file.set_modified(before.modified()?)));
        return Err(error);
    }
    Ok(())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_replaced_without_writing_where_it_leads() {
        let dir = tempfile::tempdir().unwrap();
        // Not even root can create a file in `/sys`.
        for (name, target, draft_dir) in
            [("a", "/usr/rc-node-absent", dir.path()), ("b", "/sys/rc-node-absent", &std::env::temp_dir())]
        {
            let link = dir.path().join(name);
            std::os::unix::fs::symlink(target, &link).unwrap();
            let draft = TempDownload::write(&link, b"new").unwrap();
            assert_eq!(directory_of(&draft.path), draft_dir);

            draft.place(&link, WriteMethod::Rename, FileAttributes::default()).unwrap();
            assert_eq!((link.is_symlink(), fs::read(&link).unwrap()), (false, b"new".to_vec()));
        }
    }
}
