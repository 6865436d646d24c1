//! Lists the originals of a run, copies them out, and deletes them. Changes none of the run's results.

use crate::format::{OriginalPath, PathState};
use crate::keeping::{has_same_content, replace_with_copy};
use crate::location::common_dir;
use crate::run::{StoredRun, remove_with_empty_dirs};
use rc_node_base::durable;
use rc_node_base::file_details::BACKUP_DIR;
use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The name of a backup has at least so many characters of its file's name.
const BACKUP_STEM_CHARS: usize = 50;
/// The directory for the copies of originals whose names are lost.
const UNNAMED_DIR: &str = "unnamed";

/// A file as it was before a run.
#[derive(Debug)]
#[non_exhaustive]
pub struct OriginalFile {
    /// Its path below the run's folder, or below a directory above that if the run has changed files outside.
    pub name: PathBuf,
    /// The file that has its content, or begins with it. `None` if it is not kept, or not within reach.
    pub source: Option<PathBuf>,
    state: PathState,
}

impl OriginalFile {
    /// The path for a copy below `dir`. The name gets a number if another content has it, as with `cp --backup`.
    pub fn target_in(&self, dir: &Path) -> PathBuf {
        let mut target = dir.join(&self.name);
        let mut number = 0;
        while target.symlink_metadata().is_ok() && !self.is_copied_to(&target) {
            number += 1;
            target = dir.join(&self.name).with_added_extension(format!("~{number}~"));
        }
        target
    }

    fn is_copied_to(&self, target: &Path) -> bool {
        self.source.as_ref().is_some_and(|source| has_same_content(source, &self.state, target))
    }

    /// Copies it to its [target](Self::target_in), with its mode and its date.
    pub fn copy_to(&self, target: &Path) -> io::Result<()> {
        let source = self.source.as_ref().ok_or(io::ErrorKind::NotFound)?;
        if !target.exists() {
            fs::create_dir_all(target.with_file_name(""))?;
            replace_with_copy(source, target, &self.state)?;
        }
        durable::sync_names([target])
    }
}

/// The directories that may have backups of a file: the one beside it, and those of the folders above.
fn backup_dirs(path: &Path) -> impl Iterator<Item = PathBuf> {
    let dir = path.parent().unwrap_or(path);
    dir.ancestors().map(move |top| top.join(BACKUP_DIR).join(dir.strip_prefix(top).unwrap_or(dir)))
}

/// The part of a file's name that all its backups share.
fn backup_stem(name: &str) -> String {
    name.chars().take(BACKUP_STEM_CHARS).collect()
}

fn stem_of_file(path: &Path) -> String {
    backup_stem(&path.file_name().unwrap_or_default().to_string_lossy())
}

/// A backup is named `NAME.HASH~`.
fn stem_of_backup(backup: &Path) -> Option<String> {
    let (name, _hash) = backup.file_name()?.to_str()?.strip_suffix('~')?.rsplit_once('.')?;
    Some(backup_stem(name))
}

/// Whether a backup is found from the path of its file. The backup of a link's target has the link's name.
pub(crate) fn is_named_after(backup: &Path, path: &Path) -> bool {
    stem_of_backup(backup) == Some(stem_of_file(path)) && backup_dirs(path).any(|dir| backup.parent() == Some(&dir))
}

/// Finds backups by the name, the length and the date of their file. Reads each directory once.
#[derive(Default)]
struct BackupIndex {
    by_dir_and_stem: HashMap<PathBuf, HashMap<String, Vec<PathBuf>>>,
}

impl BackupIndex {
    fn read(dir: &Path) -> HashMap<String, Vec<PathBuf>> {
        let mut by_stem = HashMap::<_, Vec<_>>::new();
        for backup in dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()) {
            if let Some(stem) = stem_of_backup(&backup) {
                by_stem.entry(stem).or_default().push(backup);
            }
        }
        by_stem
    }

    /// The backups of a file in this state. Where several versions have one length and date, only `original` can tell
    /// them apart.
    fn find(&mut self, path: &Path, state: &PathState, original: Option<&Path>) -> Vec<PathBuf> {
        let mut found = Vec::new();
        for dir in backup_dirs(path) {
            let by_stem = self.by_dir_and_stem.entry(dir).or_insert_with_key(|dir| Self::read(dir));
            let named = by_stem.get(&stem_of_file(path)).into_iter().flatten();
            found.extend(named.filter(|backup| state.is_same_file(&PathState::of(backup), 0)).cloned());
        }

        match original {
            Some(original) => found.retain(|backup| backup == original || has_same_content(original, state, backup)),
            None if found.len() > 1 => found.clear(),
            None => {}
        }
        found
    }
}

impl StoredRun {
    /// The files that it has replaced, removed or appended to, the oldest first.
    pub fn originals(&self) -> io::Result<Vec<OriginalFile>> {
        let histories = self.histories()?;
        let top = common_dir([self.folder().join("file")].iter().chain(histories.keys())).unwrap_or_default();

        let mut all = Vec::new();
        for (path, original) in self.recorded_originals() {
            let Some(bytes) = original.state.file_bytes() else { continue };
            let Some(history) = histories.get(&path) else { continue };
            let now = PathState::of(&path);

            let source = if original.kept.is_some() {
                original.intact_copy().or_else(|| now.is_still(&original.state).then(|| path.clone()))
            } else if history.original.kept.is_none() && now.file_bytes() > Some(bytes) {
                history.is_as_left(self, &path, &now).then(|| path.clone())
            } else {
                // The run has only set a mode or a date, or has replaced the file later.
                continue;
            };
            if source.is_some() || !self.is_undone {
                let below = path.strip_prefix(&top).unwrap_or(&path).components();
                let name = below.filter(|part| matches!(part, std::path::Component::Normal(_))).collect();
                all.push(OriginalFile { name, source, state: original.state });
            }
        }

        for file in self.unrecorded_files() {
            let name = Path::new(UNNAMED_DIR).join(file.file_name().unwrap_or_default());
            all.push(OriginalFile { name, state: PathState::of(&file), source: Some(file) });
        }
        Ok(all)
    }

    /// The length of the originals that are within reach.
    pub fn original_bytes(&self) -> u64 {
        let originals = self.recorded_originals().into_iter().map(|(_, original)| original);
        let intact = originals.filter(|original| original.intact_copy().is_some());
        intact.filter_map(|original| original.state.file_bytes()).sum()
    }

    /// The backups of its originals in `.rc-node-backup`. Those of an undone run belong to the undo.
    pub fn backups(&self) -> io::Result<BTreeSet<PathBuf>> {
        let mut index = BackupIndex::default();
        let mut all = BTreeSet::new();
        for (path, original) in self.recorded_originals() {
            let OriginalPath { state, kept: Some(_), .. } = &original else { continue };
            let copy = original.intact_copy();
            all.extend(index.find(&path, state, copy.as_deref()));
            all.extend(copy.filter(|copy| !self.owns(copy) && stem_of_backup(copy).is_some()));
        }

        if self.header.is_undo {
            for (path, history) in self.histories()? {
                all.extend(index.find(&path, &history.left.unwrap_or(PathState::Absent), Some(&path)));
            }
        }
        Ok(all)
    }

    /// Deletes the run with its originals and their backups; calls `on_delay` if another process writes for long.
    pub fn delete(&self, on_delay: impl FnOnce()) -> io::Result<()> {
        let _lock = self.store.wait_for_lock(on_delay)?;
        for backup in self.backups()? {
            remove_with_empty_dirs(&backup)?;
        }

        self.store.forget_byte_count();
        self.forget()
    }
}
