//! Reads the journals that earlier releases have written.
//!
//! | earlier form | read as |
//! |---|---|
//! | one digest for each file that is done | [`DoneDigests`] |
//! | such a journal of `watch`, among the journals of `map` | [`digests_of_watch`] |
//! | an entry without `noted_at`, up to 0.2.0 | [`may_be_lost_without_date`] |
//! | no list of the files that were changed in place, up to 0.3.0 | [`changed_in_place`] |
//!
//! A journal's name is a hash of its command, and a digest covers a file's name as it was typed. So these forms can be read
//! only when the command is typed again, and no migration could convert them.

use super::undone::UndoneResults;
use super::{FileVersion, JournalEntry, MapJournal, MissingResults};
use rc_node_client::ShortHash;
use rc_node_client::describe::MapError;
use std::collections::{BTreeMap, HashSet};
use std::ffi::OsStr;
use std::fs::Metadata;
use std::path::Path;

/// The line before the first digest of a run that began anew.
const ANEW: &[u8] = b"-";

/// The files that a journal lists as done by nothing but a digest of their name, length and date.
#[derive(Debug, Default)]
pub(super) struct DoneDigests(HashSet<ShortHash>);

impl DoneDigests {
    /// Takes in a line that is none of today's kinds. Skips a line that a crash has cut.
    pub(super) fn read_line(&mut self, line: &[u8]) {
        if line == ANEW {
            self.0.clear();
        } else {
            self.0.extend(ShortHash::of_hex(line));
        }
    }

    pub(super) fn contains(&self, typed: &OsStr, metadata: &Metadata) -> bool {
        self.0.contains(&ShortHash::named_stamp(typed, metadata))
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }
}

/// The files that an earlier `watch` with this command has done; `None` if there was none.
pub(super) fn digests_of_watch(
    data_dir: &Path,
    words: &[Vec<u8>],
    here: &Path,
) -> Result<Option<DoneDigests>, MapError> {
    let mut journal = MapJournal::at(&data_dir.join("map"), words, here, BTreeMap::new())?;
    journal.load(MissingResults::Ignore)?;

    // A journal with entries belongs to a `map`.
    let is_of_watch = journal.path.exists() && journal.files.is_empty();
    Ok(is_of_watch.then_some(journal.digests))
}

/// Whether a power cut may have taken a result whose entry has no date. Such a release synced nothing, so a power cut left
/// empty files.
pub(super) fn may_be_lost_without_date(result: &Path) -> bool {
    result.metadata().is_ok_and(|metadata| metadata.len() == 0)
}

/// The files that the commands of a journal have changed in place, as they have left them.
pub(super) fn changed_in_place(journal: &MapJournal) -> Result<Vec<FileVersion>, MapError> {
    let undone = UndoneResults::read(&journal.path)?;

    let mut changed = Vec::new();
    MapJournal::read(&journal.path, |line| {
        if let Some(entry) = JournalEntry::of_line(line)
            && !undone.has(&entry, &journal.here)
        {
            let is_own_file = |file: &&FileVersion| entry.members().any(|member| member.content == Some(file.content));
            changed.extend(entry.wrote.iter().filter(is_own_file).cloned());
        }
    })?;
    Ok(changed)
}
