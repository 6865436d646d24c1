//! Compares the journal of a run with the disk, and takes its changes back. That is a run itself, and so can be undone.

use crate::format::{OriginalPath, PathHistory, PathState, linked_id};
use crate::journal::{ChangeMethod, RunJournal};
use crate::keeping::{apply_attributes, has_same_content, hash_of, real_path, replace_with_copy};
use crate::run::{StoredRun, UNDONE_MARK};
use rc_node_base::disks::disk_names::DiskNames;
use rc_node_base::durable;
use rc_node_base::file_details::{BACKUP_DIR, BytePath, from_nanoseconds};
use rc_node_base::file_system::{file_id, set_mode, symlink};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A write in place that was killed has ended within this time after its line, and a microsecond for each byte.
const WRITE_TIME: Duration = Duration::from_millis(50);
const NOT_KEPT: &str = "its original is not kept";

/// The thing to do about one path.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UndoStep {
    /// The run has changed or removed it.
    Restore,
    /// The run has made it.
    Remove,
    /// It stays, for this reason.
    Spare(String),
}

/// The fate of the results that an undo replaces or removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReplacedResults {
    /// They are kept, so that the undo can be undone. A result that cannot be kept stays in its place.
    Kept,
    /// They are deleted.
    Dropped,
}

/// The steps that undo a run.
#[derive(Debug)]
pub struct UndoPlan {
    paths: BTreeMap<PathBuf, (UndoStep, OriginalPath)>,
    /// An earlier attempt that has failed or was killed.
    earlier_undo: Option<StoredRun>,
    unrestored: Vec<(PathBuf, PathBuf)>,
}

pub(crate) fn has_hash(path: &Path, blob: &str) -> bool {
    hash_of(path, u64::MAX).is_some_and(|hash| hash.to_hex().as_str() == blob)
}

/// Spares a path, and says where its original is.
fn spare(why: &str, original: &OriginalPath) -> UndoStep {
    UndoStep::Spare(match original.intact_copy() {
        Some(kept) => format!("{why}; its original is {}", kept.display()),
        None => why.to_owned(),
    })
}

/// The undo that has begun to take a run back.
fn earlier_undo(run: &StoredRun) -> Option<StoredRun> {
    let mut all = run.store.runs().into_iter().filter(|other| !other.is_undone);
    all.find(|other| other.header.takes_back.as_ref() == Some(&run.id) && other.folder() == run.folder())
}

/// The states of sorted paths. One that is reached through a link or another spelling is absent.
fn states_of<'a>(paths: impl Iterator<Item = &'a PathBuf>) -> BTreeMap<PathBuf, PathState> {
    let mut all = BTreeMap::new();
    let mut names = DiskNames::default();
    for path in paths {
        let is_own = path.parent().and_then(|dir| all.get(dir)) != Some(&PathState::Absent)
            && real_path(path).is_ok_and(|real| real == *path)
            && !names.is_other_spelling(path);
        all.insert(path.clone(), if is_own { PathState::of(path) } else { PathState::Absent });
    }
    all
}

impl PathHistory {
    /// Whether only the run has changed the path. Some editors keep the length and the date, so a hash counts more.
    pub(crate) fn is_as_left(&self, run: &StoredRun, path: &Path, now: &PathState) -> bool {
        let is_same = self.left.as_ref().is_some_and(|left| now.is_still(left));
        let has_blob = || self.blob.as_ref().map(|blob| path.is_file() && has_hash(path, blob));
        match (now, self.is_finished) {
            (PathState::File { .. }, true) => has_blob().unwrap_or(is_same),
            (PathState::File { bytes, modified_ns, .. }, false) => {
                let ended = run.changed_at + WRITE_TIME + Duration::from_micros(*bytes);
                let is_torn = self.original.is_in_place && from_nanoseconds(*modified_ns) <= ended;
                is_same || is_torn || has_blob() == Some(true)
            }
            (PathState::Directory { .. }, true) => self.left.as_ref().is_some_and(PathState::is_directory),
            (PathState::Link { .. }, true) => is_same,
            // Nothing can be lost.
            _ => true,
        }
    }

    /// `None` if the path is as before the run.
    fn step(&self, path: &Path, now: &PathState, is_as_left: bool) -> Option<UndoStep> {
        let OriginalPath { state, kept, .. } = &self.original;
        let kept = kept.as_ref().map(|kept| kept.to_path());
        let source = PathState::of(kept.as_deref().unwrap_or(path));
        let is_kept = match kept {
            Some(_) => source.file_bytes() == state.file_bytes(),
            None => source.file_bytes() >= state.file_bytes(),
        };

        // A result may have the length and the date of its original.
        let may_differ = kept.as_ref().is_some_and(|kept| is_kept || kept == Path::new(""));
        if now == state && !(is_as_left && may_differ) {
            return None;
        }

        Some(if !is_as_left {
            spare("it was edited since", &self.original)
        } else if !is_kept {
            UndoStep::Spare(NOT_KEPT.to_owned())
        } else if *state == PathState::Absent {
            UndoStep::Remove
        } else {
            UndoStep::Restore
        })
    }
}

impl UndoPlan {
    /// Looks at all paths of a run. Changes nothing.
    pub fn new(run: &StoredRun) -> io::Result<Self> {
        let mut plan = Self { paths: BTreeMap::new(), earlier_undo: earlier_undo(run), unrestored: Vec::new() };
        let histories = run.histories()?;
        let found = states_of(histories.keys());
        let attempts = plan.earlier_undo.as_ref().map(StoredRun::histories).transpose()?.unwrap_or_default();

        // A directory depends on its content, and a database on its log.
        for ((path, history), now) in histories.into_iter().zip(found.into_values()).rev() {
            let original = &history.original;
            let mut is_as_left = history.is_as_left(run, &path, &now);
            if let Some((attempt, undo)) = attempts.get(&path).zip(plan.earlier_undo.as_ref()) {
                let was_restored =
                    attempt.is_finished && attempt.left.as_ref().is_some_and(|left| left.is_still(&original.state));
                if was_restored {
                    continue;
                }
                is_as_left |= attempt.is_as_left(undo, &path, &now);
            }

            let Some(step) = history.step(&path, &now, is_as_left) else { continue };
            let step = plan.obstacle(&path, &now, &original.state).map_or(step, |why| spare(why, original));
            plan.paths.insert(path, (step, history.original));
        }

        let lost = UndoStep::Spare(NOT_KEPT.to_owned());
        if plan.steps().any(|(path, step)| *step == lost && !path.exists()) {
            for (step, _) in plan.paths.values_mut().filter(|(step, _)| *step == UndoStep::Remove) {
                *step = UndoStep::Spare("it may be all that is left of a removed file".to_owned());
            }
        }
        Ok(plan)
    }

    fn obstacle(&self, path: &Path, now: &PathState, original: &PathState) -> Option<&'static str> {
        let stays = |path: &Path| self.paths.get(path).is_none_or(|(step, _)| matches!(step, UndoStep::Spare(_)));
        if now.is_directory() && !original.is_directory() {
            let others: Vec<_> = path.read_dir().ok()?.flatten().map(|it| it.path()).filter(|it| stays(it)).collect();
            let has_only_backups = others.iter().all(|other| other.ends_with(BACKUP_DIR));
            return others.first().map(|_| if has_only_backups { "it has backups" } else { "it has other files" });
        }

        // SQLite would apply the log to the old database.
        let mut log = path.as_os_str().to_owned();
        log.push("-wal");
        (PathState::of(log.as_ref()).file_bytes() > Some(0) && stays(log.as_ref())).then_some("the database is in use")
    }

    /// The paths that differ from their originals, in order.
    pub fn steps(&self) -> impl Iterator<Item = (&Path, &UndoStep)> {
        self.paths.iter().map(|(path, (step, _))| (path.as_path(), step))
    }

    /// After a whole undo: the paths that had a further version, each with the file that keeps it. The user has edited
    /// such a path between two results of the run, and has got the edited version back.
    pub fn unrestored(&self) -> &[(PathBuf, PathBuf)] {
        &self.unrestored
    }

    /// Removes a run that is taken back whole, except for the originals that exist nowhere else.
    fn retire(&mut self, run: &StoredRun) -> io::Result<()> {
        for (path, original) in run.recorded_originals() {
            let Some(kept) = original.intact_copy().filter(|kept| run.owns(kept)) else { continue };
            let is_restored = self.paths.get(&path).is_some_and(|(_, restored)| restored.kept == original.kept);
            if is_restored || has_same_content(&kept, &original.state, &path) {
                drop(fs::remove_file(kept));
            } else {
                self.unrestored.push((path, kept));
            }
        }

        if self.unrestored.is_empty() && run.unrecorded_files().is_empty() && run.forget().is_ok() {
            return Ok(());
        }
        fs::write(run.dir().join(UNDONE_MARK), "")
    }

    /// Makes restored copies the names of one file again, if the folder still has that file as it was.
    fn join_hard_links(&self, journal: &mut RunJournal) {
        let mut copies = BTreeMap::<_, Vec<_>>::new();
        for (path, (step, original)) in &self.paths {
            let id = original.linked.filter(|id| *step == UndoStep::Restore && linked_id(path) != Some(*id));
            id.into_iter().for_each(|id| copies.entry(id).or_default().push(path));
        }

        let mut open = vec![journal.header.folder.to_path()];
        while let Some(other) = open.pop()
            && !copies.is_empty()
        {
            let Ok(found) = other.symlink_metadata() else { continue };
            if found.is_dir() && !other.ends_with(BACKUP_DIR) && !journal.path().starts_with(other.join("undo")) {
                open.extend(other.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()));
            }

            let own = file_id(&found).and_then(|id| copies.remove(&id)).unwrap_or_default();
            let is_same = |copy| PathState::of(copy) == PathState::of(&other);
            for copy in own.into_iter().filter(|copy| **copy != other && is_same(copy)) {
                let draft = copy.with_file_name(format!(".rc-node-link-{}.part", std::process::id()));
                // The copy has the content anyway.
                drop(journal.change(copy, ChangeMethod::Unlinks, || {
                    fs::hard_link(&other, &draft).and_then(|()| fs::rename(&draft, copy))
                }));
            }
        }
    }

    /// Undoes a run, or finishes an earlier attempt; calls `on_delay` if another process writes for long. Returns the
    /// steps, of which those that have failed spare their paths.
    pub fn carry_out(run: &StoredRun, results: ReplacedResults, on_delay: impl FnOnce()) -> io::Result<Self> {
        let mut header = run.header.clone();
        header.is_undo = !header.is_undo;
        header.folder = BytePath::of(&run.folder());
        header.takes_back = Some(run.id.clone());
        let mut journal = RunJournal::new(run.store.clone(), header, results == ReplacedResults::Kept);
        journal.begin(on_delay);

        let mut plan = Self::new(run)?;
        if let Some(earlier) = &plan.earlier_undo {
            journal.resume(earlier, run)?;
        }

        let found = states_of(plan.paths.keys());
        for_each(plan.paths.iter_mut(), |path, _| match found[path] {
            PathState::Directory { mode: Some(mode) } if mode & 0o700 != 0o700 => {
                journal.change(path, ChangeMethod::Preserves, || set_mode(path, mode | 0o700))
            }
            _ => Ok(()),
        });
        for_each(plan.paths.iter_mut().rev(), |path, original| match (&found[path], &original.state) {
            (PathState::Absent, _)
            | (PathState::File { .. }, PathState::File { .. })
            | (PathState::Directory { .. }, PathState::Directory { .. }) => Ok(()),
            _ => journal.remove(path),
        });
        for_each(plan.paths.iter_mut(), |path, original| restore(&mut journal, run, path, original));
        plan.join_hard_links(&mut journal);
        for_each(plan.paths.iter_mut().rev().filter(|(_, (_, it))| it.state.is_directory()), |path, original| {
            journal.change(path, ChangeMethod::Preserves, || {
                apply_attributes(path, &original.state);
                Ok(())
            })
        });

        durable::sync_names(plan.paths.keys().chain([&journal.path()]))?;
        if !plan.steps().any(|(_, step)| matches!(step, UndoStep::Spare(_))) {
            plan.retire(run)?;
        }
        journal.end();
        Ok(plan)
    }
}

/// Works on the paths that are not spared, and spares those for which that fails.
fn for_each<'a>(
    paths: impl Iterator<Item = (&'a PathBuf, &'a mut (UndoStep, OriginalPath))>,
    mut work: impl FnMut(&Path, &OriginalPath) -> io::Result<()>,
) {
    for (path, (step, original)) in paths.filter(|(_, (step, _))| !matches!(step, UndoStep::Spare(_))) {
        if let Err(error) = work(path, original) {
            *step = spare(&rc_node_base::text::strip_os_error_code(&error).to_lowercase(), original);
        }
    }
}

/// Puts an original at its path, where nothing of another kind is.
fn restore(journal: &mut RunJournal, run: &StoredRun, path: &Path, original: &OriginalPath) -> io::Result<()> {
    if original.state == PathState::Absent {
        return Ok(());
    }
    if real_path(path).ok().is_none_or(|real| real != path) {
        return Err(io::Error::other("its directory is gone"));
    }

    let state = &original.state;
    match (state, original.kept_path()) {
        (PathState::Link { target }, _) => {
            journal.change(path, ChangeMethod::Unlinks, || symlink(&target.to_path(), path))
        }
        (PathState::File { .. }, Some(kept)) if !(original.is_in_place && path.is_file()) => {
            journal.change(path, ChangeMethod::Unlinks, || {
                if run.owns(&kept) && fs::rename(&kept, path).is_ok() {
                    return Ok(());
                }
                replace_with_copy(&kept, path, state)
            })
        }
        (PathState::File { bytes, .. }, kept) => {
            let has_content = kept.is_none() && path.metadata()?.len() == *bytes;
            journal.change(path, if has_content { ChangeMethod::Preserves } else { ChangeMethod::Overwrites }, || {
                // The run may have made it read-only.
                apply_attributes(path, state);
                if !has_content {
                    let mut file = File::options().write(true).open(path)?;
                    kept.map(|kept| io::copy(&mut File::open(kept)?, &mut file)).transpose()?;
                    file.set_len(*bytes)?;
                    // The kept copy is about to be removed.
                    durable::sync_file(&file)?;
                    apply_attributes(path, state);
                }
                Ok(())
            })
        }
        _ => journal.create_dirs(path),
    }
}
