//! Opens the journal of a watched directory.

use super::stored_forms::{DoneDigests, digests_of_watch};
use super::{FileState, JournalEntry, JournalVerdict, MapJournal, MissingResults};
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_client::ShortHash;
use rc_node_client::describe::MapError;
use std::collections::BTreeMap;
use std::fs::TryLockError;
use std::path::{Path, PathBuf};

fn is_in_subdirectory(file: &Path) -> bool {
    file.parent().is_some_and(|dir| !dir.as_os_str().is_empty())
}

impl MapJournal {
    /// Opens and locks the journal of `watch` for a directory. `typed` is the directory's path as the user typed it, and
    /// `dir` is its path without links.
    ///
    /// `found` is called only at the first start. It lists the files that exist already, with their stamps and their paths
    /// relative to `dir`. The journal notes that these files are not new.
    pub fn of_watch(
        data_dir: &Path,
        words: &[Vec<u8>],
        (typed, dir): (&Path, &Path),
        here: &Path,
        settings: BTreeMap<String, ShortHash>,
        found: impl FnOnce() -> Vec<(PathBuf, ShortHash)>,
    ) -> Result<Self, MapError> {
        let identity = [words, &[dir.as_os_str().as_encoded_bytes().to_vec()]].concat();
        let mut journal = Self::at(&data_dir.join("watch"), &identity, here, settings)?;
        let is_first = !journal.path.exists();
        if is_first {
            let done = digests_of_watch(data_dir, words, here)?;
            journal.write_first_entries(typed, dir, found(), done.as_ref())?;
        }

        if let Err(TryLockError::WouldBlock) = journal.writer()?.try_lock() {
            let what = "this command watches this directory already".to_owned();
            return Err(MapError::Usage {
                what,
                why: "both would write the results of each file",
                hint: String::new(),
            });
        }

        if !is_first {
            // On Windows, a lock also keeps this process from reading.
            #[cfg(windows)]
            journal.writer()?.unlock().map_err(journal.unwritten())?;
            journal.load(MissingResults::Ignore)?;
            #[cfg(windows)]
            journal.writer()?.lock().map_err(journal.unwritten())?;
        }
        Ok(journal)
    }

    /// Notes the files at the top of `dir` as not new. If an earlier `watch` is continued, notes only the files that
    /// it has `done`.
    fn write_first_entries(
        &mut self,
        typed: &Path,
        dir: &Path,
        found: Vec<(PathBuf, ShortHash)>,
        done: Option<&DoneDigests>,
    ) -> Result<(), MapError> {
        let mut lines = Vec::new();
        for (file, stamp) in found.into_iter().filter(|(file, _)| !is_in_subdirectory(file)) {
            let path = dir.join(&file);
            if let Some(done) = done
                && !path.metadata().is_ok_and(|metadata| done.contains(typed.join(&file).as_os_str(), &metadata))
            {
                continue;
            }

            let state = if done.is_some() { FileState::Done } else { FileState::Found };
            let entry = JournalEntry::of_real_path(&path, Some(stamp), state);
            lines.append(&mut entry.line());
            self.note_file(&entry, JournalVerdict::DONE);
        }

        // The lines are written atomically. If only some of them were on the disk, the other files would count as new.
        durable::replace(&self.path, &lines, PRIVATE, Survives::PowerCut).map_err(self.unwritten())
    }

    /// At the first start with `--recursive`, notes that the files in the subdirectories of `dir` are not new. An entry
    /// for `dir` itself says that this has happened.
    pub fn note_subdirectories(
        &mut self,
        dir: &Path,
        found: impl FnOnce() -> Vec<(PathBuf, ShortHash)>,
    ) -> Result<(), MapError> {
        if self.known(ShortHash::of_real_path(dir), None).is_some() {
            return Ok(());
        }

        for (file, stamp) in found().into_iter().filter(|(file, _)| is_in_subdirectory(file)) {
            self.add(JournalEntry::of_real_path(&dir.join(file), Some(stamp), FileState::Found), 0)?;
        }
        self.add(JournalEntry::of_real_path(dir, None, FileState::Found), 0)
    }
}
