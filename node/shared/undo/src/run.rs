//! One stored run: its journal, read with the paths that its files have today, and the originals that it owns.

use crate::format::{JournalLine, OriginalPath, PathHistory, RunHeader, histories, lines};
use crate::location::RunLocation;
use crate::store::UndoStore;
use rc_node_base::file_details::{BACKUP_DIR, BytePath};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The directory in [`BACKUP_DIR`] for originals that stay on their own disk.
pub(crate) const ORIGINALS_DIR: &str = ".undo";
/// The file that marks a run as [undone](StoredRun::is_undone).
pub(crate) const UNDONE_MARK: &str = "undone";

/// A run that has changed files.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StoredRun {
    /// Tells it from the other runs of its job.
    pub id: String,
    /// Its job, and its folder at that time.
    pub header: RunHeader,
    /// The time of its last change, by the clock of that time.
    pub changed_at: SystemTime,
    /// The time since its last change, without jumps of the clock.
    pub age: Duration,
    /// It was taken back, and stays only for originals that are not restored.
    pub is_undone: bool,
    pub(crate) location: RunLocation,
    pub(crate) store: UndoStore,
}

/// Whether an original lies in the user's folder instead of the store.
fn is_in_folder(kept: &Path) -> bool {
    kept.ancestors().nth(2).is_some_and(|dir| dir.ends_with(ORIGINALS_DIR))
}

/// Removes a file among the backups, and the directories of backups that it leaves empty.
pub(crate) fn remove_with_empty_dirs(file: &Path) -> io::Result<()> {
    if file.symlink_metadata().is_ok() {
        fs::remove_file(file)?;
    }

    if let Some(backups) = file.ancestors().find(|above| above.ends_with(BACKUP_DIR)) {
        for dir in file.ancestors().skip(1).take_while(|dir| dir.starts_with(backups)) {
            drop(fs::remove_dir(dir));
        }
    }
    Ok(())
}

impl StoredRun {
    /// The data directory that has it.
    pub fn data_dir(&self) -> PathBuf {
        self.store.dir.with_file_name("")
    }

    /// The argument of `undo` that takes back this run and no earlier one.
    pub fn undo_argument(&self) -> String {
        let job = &self.header.job;
        let has_other_runs = self.store.runs().iter().any(|run| run.header.job == *job && run.id != self.id);
        if job.is_empty() || has_other_runs { self.id.clone() } else { job.clone() }
    }

    /// The order of lists.
    pub fn latest_first(&self, other: &Self) -> Ordering {
        self.age.cmp(&other.age).then(other.changed_at.cmp(&self.changed_at)).then(other.id.cmp(&self.id))
    }

    pub(crate) fn dir(&self) -> PathBuf {
        self.store.dir.join(&self.id)
    }

    /// The lines of its journal, with today's paths.
    pub(crate) fn lines(&self) -> io::Result<impl Iterator<Item = JournalLine>> {
        let journal = File::open(self.store.journal(&self.id))?;
        Ok(lines(BufReader::new(journal)).map(|line| self.with_present_paths(line)))
    }

    pub(crate) fn histories(&self) -> io::Result<BTreeMap<PathBuf, PathHistory>> {
        self.lines().map(histories)
    }

    fn with_present_paths(&self, mut line: JournalLine) -> JournalLine {
        let JournalLine::Before { path, original, .. } = &mut line else { return line };
        *path = BytePath::of(&self.location.present_path(&path.to_path()));

        if let Some(OriginalPath { kept: Some(kept), .. }) = original {
            let recorded = kept.to_path();
            let present = if self.owns(&recorded) && !is_in_folder(&recorded) {
                // The data directory may have moved, too.
                self.dir().join(recorded.file_name().unwrap_or_default())
            } else {
                self.location.present_path(&recorded)
            };
            *kept = BytePath::of(&present);
        }
        if let Some(original) = original {
            original.follow_kept_file();
        }
        line
    }

    /// Whether a file belongs to the run, which a backup does not.
    pub(crate) fn owns(&self, kept: &Path) -> bool {
        kept.parent().is_some_and(|dir| dir.ends_with(&self.id))
    }

    /// Each path that it has changed, with its state before, the oldest first. A path comes several times if somebody
    /// else has changed it in between.
    pub(crate) fn recorded_originals(&self) -> Vec<(PathBuf, OriginalPath)> {
        let mut all: Vec<(PathBuf, OriginalPath)> = Vec::new();
        let mut is_finished = true;
        for line in self.lines().into_iter().flatten() {
            match line {
                JournalLine::Before { path, original: Some(original), .. } => {
                    let path = path.to_path();
                    // The journal has a line for each attempt to keep the file.
                    all.pop_if(|(last, attempt)| {
                        !is_finished
                            && *last == path
                            && (attempt.kept == original.kept || attempt.intact_copy().is_none())
                    });
                    all.push((path, original));
                    is_finished = false;
                }
                JournalLine::Before { .. } => {}
                JournalLine::After(_) => is_finished = true,
            }
        }
        all
    }

    fn own_paths(&self) -> impl Iterator<Item = PathBuf> {
        let kept = self.recorded_originals().into_iter().filter_map(|(_, original)| original.kept_path());
        kept.filter(|kept| self.owns(kept))
    }

    /// Its remaining originals with their lengths, the oldest first, without backups.
    pub(crate) fn own_files(&self) -> Vec<(PathBuf, u64)> {
        self.own_paths().filter_map(|kept| kept.metadata().ok().map(|found| (kept, found.len()))).collect()
    }

    /// Its originals whose lines a power cut has removed from the journal.
    pub(crate) fn unrecorded_files(&self) -> Vec<PathBuf> {
        let recorded: BTreeSet<_> = self.own_paths().collect();
        let mut dirs = BTreeSet::from([self.dir(), self.folder().join(BACKUP_DIR).join(ORIGINALS_DIR).join(&self.id)]);
        dirs.extend(recorded.iter().filter_map(|kept| kept.parent().map(Path::to_owned)));

        let entries = dirs.iter().flat_map(|dir| dir.read_dir().into_iter().flatten().flatten());
        let numbered = entries.filter(|entry| entry.file_name().to_str().is_some_and(|it| it.parse::<u64>().is_ok()));
        numbered.map(|entry| entry.path()).filter(|file| !recorded.contains(file)).collect()
    }

    /// The directories of originals that it has made in the user's folders, and that are not there now.
    pub fn unreachable_dirs(&self) -> BTreeSet<PathBuf> {
        let in_folders = self.own_paths().filter(|kept| is_in_folder(kept));
        let mut dirs: BTreeSet<_> = in_folders.filter_map(|kept| kept.parent().map(Path::to_owned)).collect();
        dirs.retain(|dir| !dir.exists());
        dirs
    }

    /// Removes the run with its originals. The journal stays if some of them may lie on a disk that is not mounted.
    pub(crate) fn forget(&self) -> io::Result<()> {
        let has_folder = |dir: &PathBuf| dir.ancestors().nth(3).is_some_and(Path::exists);
        let away = self.unreachable_dirs().into_iter().find(|dir| self.is_lost() || !has_folder(dir));
        for kept in self.own_paths().chain(self.unrecorded_files()) {
            remove_with_empty_dirs(&kept)?;
        }

        match away {
            Some(dir) => Err(io::Error::other(format!("{} has moved, or its disk is not mounted", dir.display()))),
            None => self.remove_journal(),
        }
    }

    pub(crate) fn remove_journal(&self) -> io::Result<()> {
        drop(fs::remove_file(self.store.writing().join(&self.id)));
        fs::remove_dir_all(self.dir())
    }
}
