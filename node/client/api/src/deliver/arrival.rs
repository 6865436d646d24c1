//! Puts a fetched file into its place, as the command would have written it here.

use super::database::{has_same_rows, open_database};
use super::draft::{FileAttributes, TempDownload, WriteMethod, back_up, backup_path, directory_of, leads_into_system};
use super::native::NativePlatform;
use super::room::{DraftHolder, with_room_hint};
use crate::describe::SentFile;
use crate::error::FilesError;
use crate::system;
use crate::system::{database_log, hash_of};
use rc_node_base::file_details::{BytePath, MODE_BITS};
use rc_node_undo::{ChangeMethod, FileChange, RunJournal};
use std::io::{BufRead, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// Limit on one line of a file that a command has appended to, and on all appended lines together.
const LINES_BYTES_MAX: u64 = 64 << 20;

/// The content of a fetched file.
#[derive(Debug)]
pub struct FetchedContent {
    /// Its hash.
    pub blob: String,
    /// The content under a temporary name. `None` if it was not fetched, because the local file already has it.
    pub(crate) draft: Option<TempDownload>,
}

impl FetchedContent {
    /// Its length, if it was fetched.
    pub fn bytes(&self) -> Option<u64> {
        self.draft.as_ref()?.bytes()
    }
}

/// A fetched file that has not taken its place yet.
#[derive(Debug)]
pub struct FetchedFile {
    /// Its path on the device.
    pub name: BytePath,
    /// Its local path.
    pub path: PathBuf,
    /// Its content.
    pub content: FetchedContent,
    /// `None` if the result has no modes.
    pub(crate) device_mode: Option<u32>,
    pub(crate) device_date_ns: Option<i64>,
    /// The mode and the date that it gets if no local file exists.
    pub attributes: FileAttributes,
    /// It was sent with the command, and the command has not touched it.
    pub is_unchanged: bool,
    /// It was sent with the command, and the command has put another file in its place.
    pub is_replaced: bool,
    /// Makes the results of other commands wait for this one if they lack room.
    pub(super) holder: Option<Arc<DraftHolder>>,
}

/// Says how much the command knew about the local file that its result replaces.
#[derive(Clone, Copy, Debug)]
pub enum OverwriteBasis<'a> {
    /// The file was sent with the command, and has not changed locally since.
    Seen(&'a SentFile),
    /// The command line names it only after `>`.
    Truncated,
    /// The command line names it only after `>>`, so the result has to be appended.
    Appended,
    /// The command knew nothing about the file.
    Unseen,
}

impl FetchedFile {
    /// Whether the command has left the file as it was sent.
    pub fn is_as_sent(&self, sent: &SentFile) -> bool {
        // A stored result without modes has only the content, and whether the file is executable.
        let lacks_mode = self.device_mode.is_none();
        let was_made_executable = !sent.executable && self.attributes.mode.is_some_and(|mode| mode & 0o100 != 0);
        let looks_unchanged = lacks_mode && self.content.blob == sent.blob && !was_made_executable;
        self.is_unchanged || looks_unchanged || (sent.has_twin && self.equals(sent))
    }

    /// A device also returns a file of which the command has only removed, moved or replaced another name.
    fn equals(&self, sent: &SentFile) -> bool {
        self.content.blob == sent.blob
            && !self.is_replaced
            // The device makes each file readable for its owner.
            && self.device_mode == sent.details.mode.map(|mode| mode | 0o400)
            && self.device_date_ns == sent.details.modified_ns
    }

    /// Whether the result is only the side effect of a query: it belongs to a database that is open locally, and changes
    /// no rows.
    pub(crate) fn is_query_trace(&self) -> bool {
        let Some(database) = open_database(&self.path) else { return false };
        match &self.content.draft {
            Some(draft) if database == self.path => has_same_rows(&database, &draft.path).unwrap_or(false),
            // The result is SQLite's index (`-shm`), which has no rows, or its log (`-wal`), which has none if empty.
            Some(_) => self.name.0.ends_with(b"-shm") || self.content.bytes() == Some(0),
            // The local file has this content already.
            None => true,
        }
    }

    pub(crate) fn native_platform(&self) -> Option<NativePlatform> {
        NativePlatform::of(&self.content.draft.as_ref()?.path)
    }

    /// Whether the result is empty, and the local file is not.
    pub(crate) fn empties(&self) -> bool {
        self.path.metadata().is_ok_and(|local| local.is_file() && local.len() > 0) && self.content.bytes() == Some(0)
    }

    /// The mode for the result if it replaces a file with the mode `old`.
    fn mode_over(&self, old: u32, basis: OverwriteBasis<'_>) -> u32 {
        if let OverwriteBasis::Seen(sent) = basis
            && let Some(device_mode) = self.device_mode
            && let Some(sent_mode) = sent.details.mode
        {
            // The device makes every input readable for its owner, so that bit is not a change by the command.
            let mode_at_start = (sent_mode & MODE_BITS) | 0o400;
            return if device_mode == mode_at_start { old } else { device_mode };
        }

        // Run here, the command would have written into the old file, and that leaves the mode alone. Only a mode that
        // differs from the default for new files shows that the command has chosen it.
        let Some(new) = self.attributes.mode.filter(|new| *new != (0o666 & !system::umask())) else { return old };

        // The chosen mode can take rights from the group and from others, but lets nobody new read or write the file.
        let executable_for_readers = |mode: u32| mode | ((mode & 0o444) >> 2);
        let narrowed = old & (executable_for_readers(new) | 0o700);
        let is_program = new & 0o100 != 0;
        if is_program { executable_for_readers(narrowed) } else { narrowed }
    }

    /// Writes the file. With `backs_up`, a local file with other content gets a backup, whose path is returned.
    pub(crate) fn write(
        self,
        journal: &mut RunJournal,
        basis: OverwriteBasis<'_>,
        backs_up: bool,
    ) -> Result<Option<PathBuf>, FilesError> {
        let path = self.path.clone();
        let has_new_content = !matches!(basis, OverwriteBasis::Seen(sent) if sent.blob == self.content.blob);

        if let Some(database) = open_database(&path) {
            if !has_new_content {
                return Ok(None);
            }
            let kept = self.set_aside()?.unwrap_or_default();
            let what = format!("a program here has the database {} open", database.display());
            return Err(FilesError::failed(what, format!("the result is in {}", kept.display()), ""));
        }

        if has_new_content && let Some(log) = database_log(&path) {
            // SQLite would apply the old log to the new database.
            let moved = hash_of(&log).and_then(|hash| back_up(journal, &log, backup_path(&log, &hash)?));
            moved.map_err(|error| FilesError::file("move", log.display(), &error))?;
        }

        let written = self.try_write(journal, basis, backs_up);
        written.map_err(|error| with_room_hint(FilesError::file("write", path.display(), &error)))
    }

    /// Chooses how the result takes its place; `None` if there is nothing to write.
    fn write_method(&self, basis: OverwriteBasis<'_>) -> Option<WriteMethod> {
        Some(match basis {
            OverwriteBasis::Seen(sent) if self.is_as_sent(sent) => return None,
            OverwriteBasis::Seen(_) if self.is_replaced => WriteMethod::Rename,
            // An earlier result may have made this link. Writing through it would change a program of the system.
            _ if leads_into_system(&self.path) => WriteMethod::Rename,
            OverwriteBasis::Appended => WriteMethod::Append,
            // A link without a target has no content to compare, and writing through it would create the target.
            _ if self.is_replaced && !self.path.exists() => WriteMethod::Rename,
            _ => WriteMethod::Overwrite,
        })
    }

    fn try_write(
        self,
        journal: &mut RunJournal,
        basis: OverwriteBasis<'_>,
        backs_up: bool,
    ) -> io::Result<Option<PathBuf>> {
        let existing = fs::metadata(&self.path).ok().filter(fs::Metadata::is_file);
        let mut attributes = self.attributes;
        if let Some(existing) = &existing {
            attributes.mode = system::mode(existing).map(|old| self.mode_over(old, basis));
        }

        let Some(method) = self.write_method(basis) else { return Ok(None) };
        let Some(draft) = self.content.draft else {
            // The local file has the content already, and needs only the mode and the date.
            return attributes.apply_undoably(journal, &self.path).map(|()| None);
        };

        let old_bytes = existing.map_or(0, |existing| existing.len());
        let is_at_risk = backs_up && method != WriteMethod::Append && old_bytes > 0;
        let mut backup = None;
        if is_at_risk {
            let old_hash = hash_of(&self.path)?;
            if old_hash != self.content.blob {
                backup = Some(backup_path(&self.path, &old_hash)?);
            }
        }

        let placement = draft.prepare(&self.path, method)?;
        // A draft that is copied into the old file needs its room a second time.
        let new_bytes = draft.bytes().unwrap_or(0);
        match placement.effect {
            Some(ChangeMethod::Preserves) => journal.make_room(directory_of(&placement.target), new_bytes),
            Some(ChangeMethod::Overwrites) => {
                journal.make_room(directory_of(&placement.target), new_bytes.saturating_sub(old_bytes));
            }
            _ => {}
        }

        let place = || draft.place_as(&placement, attributes, backup.as_deref());
        // A device or a pipe has no effect to record for `undo`.
        let Some(mut change) = placement.effect.map(FileChange::from) else { return place().map(|()| None) };
        change.blob = (method != WriteMethod::Append).then_some(&self.content.blob);
        change.backup = backup.as_deref();

        journal.create_dirs(directory_of(&placement.target))?;
        journal.change(&placement.target, change, place)?;
        Ok(backup)
    }

    /// Gives the result another content.
    pub(super) fn replace_content(&mut self, content: &[u8]) -> Result<(), FilesError> {
        let draft = TempDownload::write(&self.path, content)?;
        self.content = FetchedContent { blob: blake3::hash(content).to_hex().to_string(), draft: Some(draft) };
        Ok(())
    }

    /// The hash and the length of the lines that the command has added, for a result that replaces the file as a whole.
    pub fn describe_added_lines(&self, sent: &SentFile) -> Option<(String, u64)> {
        if self.content.bytes()? <= self.path.metadata().ok()?.len() {
            return None;
        }
        let lines = self.added_lines(&sent.blob)?;
        Some((blake3::hash(&lines).to_hex().to_string(), lines.len() as u64))
    }

    /// The lines that the command has appended to the file with the hash `sent`. Returns `None` if the command has made
    /// other changes, or if the local file no longer begins with the content that was sent.
    pub(super) fn added_lines(&self, sent: &str) -> Option<Vec<u8>> {
        let sent: blake3::Hash = sent.parse().ok()?;
        let draft = self.content.draft.as_ref()?;
        if self.is_replaced {
            return None;
        }

        // Both files must begin with the sent content, but only the rest of the result is read.
        let local_rest = skip_lines_with_hash(&self.path, sent);
        let result_rest = skip_lines_with_hash(&draft.path, sent);
        let mut rest = local_rest.and(result_rest)?.take(LINES_BYTES_MAX);

        let mut lines = Vec::new();
        rest.read_to_end(&mut lines).ok()?;
        let is_within_limit = rest.limit() > 0;
        let is_text = lines.ends_with(b"\n") && !lines.contains(&0);
        (is_within_limit && is_text).then_some(lines)
    }

    /// Leaves the local file as it is, and keeps the result as a backup. Returns its path, if there is anything to keep.
    pub(crate) fn set_aside(self) -> Result<Option<PathBuf>, FilesError> {
        let FetchedContent { blob, draft } = self.content;
        let kept = draft.map(|draft| draft.set_aside(&self.path, &blob, self.attributes)).transpose();
        kept.map_err(|error| FilesError::file("keep the result for", self.path.display(), &error))
    }
}

/// Opens a file, and reads past the whole lines at its start that together have this hash. Returns `None` if the file does
/// not begin with such lines.
fn skip_lines_with_hash(path: &Path, hash: blake3::Hash) -> Option<io::BufReader<fs::File>> {
    let mut file = io::BufReader::new(fs::File::open(path).ok()?);
    let mut hasher = blake3::Hasher::new();
    while hasher.finalize() != hash {
        let mut line = Vec::new();
        (&mut file).take(LINES_BYTES_MAX).read_until(b'\n', &mut line).ok()?;
        if !line.ends_with(b"\n") {
            return None;
        }
        hasher.update(&line);
    }
    Some(file)
}
