//! Tells a journal which results `rc-node undo` has taken back, so that `--resume` does their files again.

use super::entry::json_line;
use super::{JournalEntry, MapJournal, SyncMark};
use rc_node_client::ShortHash;
use rc_node_client::describe::MapError;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

/// A line of the journal.
#[derive(Serialize, Deserialize)]
struct UndoLine {
    /// `false` if an earlier `undo` was undone.
    is_undone: bool,
    run: u32,
    paths: Vec<ShortHash>,
}

/// A result of one run.
#[derive(PartialEq, Eq, Hash)]
struct RunResult {
    run: u32,
    path: ShortHash,
}

/// The results that were undone.
pub(super) struct UndoneResults(HashSet<RunResult>);

/// Notes that the results of a [run](MapJournal::run) at these real paths were taken back, or are back again.
pub fn note_undo(journal: &Path, run: u32, paths: &[&Path], is_undone: bool) -> io::Result<()> {
    let line = UndoLine { is_undone, run, paths: paths.iter().map(|path| ShortHash::of_real_path(path)).collect() };
    let mut file = File::options().create(true).append(true).open(journal)?;
    // The line begins with a newline, because a crash may have cut the last line.
    file.write_all(&[b"\n", &*json_line(&line)].concat()).and_then(|()| file.sync_data())
}

impl UndoneResults {
    pub(super) fn read(journal: &Path) -> Result<Self, MapError> {
        let mut results = HashSet::new();
        MapJournal::read(journal, |line| {
            // The prefix saves parsing the other lines. It relies on `is_undone` being the first field.
            if line.starts_with(b"{\"is_undone\"")
                && let Ok(UndoLine { is_undone, run, paths }) = serde_json::from_slice(line)
            {
                for path in paths {
                    if is_undone {
                        results.insert(RunResult { run, path });
                    } else {
                        results.remove(&RunResult { run, path });
                    }
                }
            }
        })?;
        Ok(Self(results))
    }

    /// Whether an entry no longer counts.
    pub(super) fn has(&self, entry: &JournalEntry, here: &Path) -> bool {
        let Some(SyncMark(run, _)) = entry.mark else { return false };
        if self.0.is_empty() {
            return false;
        }

        let is_undone = |path: &Path| self.0.contains(&RunResult { run, path: ShortHash::of_path(path) });
        let mut paths =
            entry.wrote.iter().map(|file| &file.path).chain(&entry.removed).map(|path| here.join(path.to_path()));
        // The result may have been written through a link, so its real path counts, too.
        paths.any(|path| path.canonicalize().is_ok_and(|real| is_undone(&real)) || is_undone(&path))
    }
}
