//! Finds the files of a run after their folder was renamed, or their disk was mounted elsewhere. A path proves nothing:
//! another folder or another card may have it by now.
//!
//! A folder is recognised by its [`FolderId`], or by the results in it. FAT has no lasting ids, and a copy of the folder
//! has the results, too. So results count only at the recorded path, and where the user is.

use crate::format::{DATE_ROUNDING_NS, FolderId, PathHistory, PathState};
use crate::plan::has_hash;
use crate::run::StoredRun;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// So many results are compared to recognise a folder.
const SAMPLE_FILES: usize = 32;
/// The search for a renamed folder reads at most so many entries of each directory above it.
const SIBLINGS_MAX: usize = 5_000;

/// The place of a run's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RunLocation {
    /// They are at the paths in the journal, or nobody has looked.
    Recorded,
    /// A directory above them has another path.
    Moved { from: PathBuf, to: PathBuf },
    /// The folder is gone, or another one has its path.
    Lost,
}

fn is_missing_or_empty(dir: &Path) -> bool {
    !dir.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

fn rebased(path: &Path, from: &Path, to: &Path) -> PathBuf {
    path.strip_prefix(from).map_or_else(|_| path.to_owned(), |below| to.iter().chain(below).collect())
}

/// The deepest directory that has all of these paths below it.
pub(crate) fn common_dir<'a>(mut paths: impl Iterator<Item = &'a PathBuf>) -> Option<PathBuf> {
    let mut common = paths.next()?.parent()?;
    for path in paths {
        common = common.ancestors().find(|dir| path.starts_with(dir))?;
    }
    Some(common.to_owned())
}

impl RunLocation {
    /// Includes the directories above that have moved along, because a run may write to `../out`.
    fn moved(mut from: &Path, mut to: &Path) -> Self {
        while from.file_name() == to.file_name()
            && let Some((old_parent, new_parent)) = from.parent().zip(to.parent())
            && is_missing_or_empty(old_parent)
        {
            from = old_parent;
            to = new_parent;
        }
        Self::Moved { from: from.to_owned(), to: to.to_owned() }
    }

    pub(crate) fn present_path(&self, recorded: &Path) -> PathBuf {
        match self {
            Self::Moved { from, to } => rebased(recorded, from, to),
            Self::Recorded | Self::Lost => recorded.to_owned(),
        }
    }
}

/// The paths that `dir` would have if `here` were in it, or were one of the directories above it.
fn candidates_near(here: &Path, dir: &Path) -> Vec<PathBuf> {
    let below = dir.ancestors().skip(1).map(|above| rebased(dir, above, here));
    here.ancestors().map(Path::to_owned).chain(below).filter(|candidate| candidate != dir).collect()
}

/// Finds a folder if it, or one directory above it, has another name.
fn find_renamed(folder: &Path, id: FolderId) -> Option<PathBuf> {
    for renamed in folder.ancestors() {
        let siblings = renamed.parent()?.read_dir().into_iter().flatten().flatten().take(SIBLINGS_MAX);
        let mut candidates = siblings
            .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
            .map(|entry| rebased(folder, renamed, &entry.path()));
        if let Some(found) = candidates.find(|candidate| id.is_certainly(candidate)) {
            return Some(found);
        }
    }
    None
}

impl PathHistory {
    /// Whether the result at this path, or the original beside it, shows that the run's files are at a location.
    fn shows(&self, recorded: &Path, location: &RunLocation, run: &StoredRun) -> bool {
        let found = |path: &Path| PathState::of(&location.present_path(path));
        let has_result = self.left.as_ref().is_some_and(|left| left.is_same_file(&found(recorded), DATE_ROUNDING_NS));

        let beside = self.original.kept_path().filter(|kept| !kept.starts_with(&run.store.dir));
        has_result || beside.is_some_and(|kept| self.original.state.is_same_file(&found(&kept), DATE_ROUNDING_NS))
    }
}

impl StoredRun {
    /// The directory in which it was started, at the path where it was last found.
    pub fn folder(&self) -> PathBuf {
        self.location.present_path(&self.header.folder.to_path())
    }

    /// The path that a file had during the run.
    pub fn recorded_path(&self, present: &Path) -> PathBuf {
        match &self.location {
            RunLocation::Moved { from, to } => rebased(present, to, from),
            RunLocation::Recorded | RunLocation::Lost => present.to_owned(),
        }
    }

    /// The new path of the directory that has moved, if any.
    pub fn moved_to(&self) -> Option<&Path> {
        if let RunLocation::Moved { to, .. } = &self.location { Some(to) } else { None }
    }

    /// Whether its folder was looked for in vain.
    pub fn is_lost(&self) -> bool {
        self.location == RunLocation::Lost
    }

    /// Whether a directory has the path or the id of its folder. Does not read the journal.
    pub fn may_have_run_in(&self, dir: &Path) -> bool {
        self.header.folder.to_path() == dir || self.header.folder_id.is_some_and(|id| id.is_certainly(dir))
    }

    /// Looks for its files at their recorded paths, and around the directory `here`.
    pub fn look_near(&mut self, here: &Path) {
        self.location = RunLocation::Recorded;
        let histories = self.histories().unwrap_or_default();

        self.location = match self.locate_folder(&histories, here) {
            RunLocation::Recorded => self.locate_results(&histories, here).unwrap_or(RunLocation::Recorded),
            location => location,
        };
    }

    /// The same, and searches beside the old path of a folder that is not found that way.
    pub fn follow(&mut self, here: &Path) {
        self.look_near(here);
        if self.is_lost()
            && let Some(location) = self.search_by_id().or_else(|| self.is_restored().then_some(RunLocation::Recorded))
        {
            self.location = location;
        }
    }

    fn search_by_id(&self) -> Option<RunLocation> {
        let folder = self.header.folder.to_path();
        find_renamed(&folder, self.header.folder_id?).map(|found| RunLocation::moved(&folder, &found))
    }

    /// Whether a copy without the dates has taken the folder's place: it has the content of a result, or a backup.
    fn is_restored(&self) -> bool {
        let histories = self.histories().unwrap_or_default();
        let folder = self.header.folder.to_path();
        let own = histories.iter().filter(|(path, _)| path.starts_with(&folder) && path.is_file());
        let mut results = own.filter_map(|(path, history)| Some((path, history.blob.as_ref()?))).take(SAMPLE_FILES);
        results.any(|(path, blob)| has_hash(path, blob)) || self.backups().is_ok_and(|all| !all.is_empty())
    }

    /// The same, only if the folder has taken originals along.
    pub fn follow_originals(&mut self, here: &Path) {
        if !self.unreachable_dirs().is_empty() {
            self.follow(here);
        }
    }

    fn locate_folder(&self, histories: &BTreeMap<PathBuf, PathHistory>, here: &Path) -> RunLocation {
        let folder = self.header.folder.to_path();
        if let Some(id) = self.header.folder_id {
            if id.is_probably(&folder) {
                return RunLocation::Recorded;
            }
            if let Some(found) = candidates_near(here, &folder).iter().find(|candidate| id.is_certainly(candidate)) {
                return RunLocation::moved(&folder, found);
            }
        }

        let has_changed_folder = histories.keys().any(|path| path.starts_with(&folder));
        if !has_changed_folder || self.has_results(histories, &folder, &RunLocation::Recorded) {
            return RunLocation::Recorded;
        }
        if let Some(location) = self.find_by_results(histories, &folder, here) {
            // The user may be in a copy of the folder.
            return self.search_by_id().unwrap_or(location);
        }

        let may_be_folder = self.header.folder_id.is_none_or(|id| id.has_birth_of(&folder));
        if folder.is_dir() && may_be_folder { RunLocation::Recorded } else { RunLocation::Lost }
    }

    /// Follows the directory with the results if only that has moved, such as a card that was named from the home.
    fn locate_results(&self, histories: &BTreeMap<PathBuf, PathHistory>, here: &Path) -> Option<RunLocation> {
        let dir = common_dir(histories.keys())?;
        if dir == self.header.folder.to_path() || !is_missing_or_empty(&dir) {
            return None;
        }
        self.find_by_results(histories, &dir, here)
    }

    fn find_by_results(
        &self,
        histories: &BTreeMap<PathBuf, PathHistory>,
        dir: &Path,
        here: &Path,
    ) -> Option<RunLocation> {
        let candidates = candidates_near(here, dir).into_iter().filter(|candidate| candidate.is_dir());
        candidates
            .map(|candidate| RunLocation::moved(dir, &candidate))
            .find(|location| self.has_results(histories, dir, location))
    }

    /// Whether a location has any of a sample of the files that the run has left below `dir`.
    fn has_results(&self, histories: &BTreeMap<PathBuf, PathHistory>, dir: &Path, location: &RunLocation) -> bool {
        let below = histories.iter().filter(|(path, _)| path.starts_with(dir));
        let mut sample = below.step_by(histories.len() / SAMPLE_FILES + 1);
        sample.any(|(path, history)| history.shows(path, location, self))
    }
}
