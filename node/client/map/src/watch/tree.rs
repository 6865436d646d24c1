//! Finds the files of a directory that are new or have changed, at a bounded cost. Knows nothing of the journal.
//!
//! Three sources report changes, from the fastest to the most reliable: notifications; a round over the directories, which
//! lists each directory whose date has changed; and a sweep over all names and files. The round and the sweep advance a
//! little at each look.
//! Nothing stays open in between, so the directory can be unmounted.

use super::budget::{CostMeter, IDLE_PAUSE, PollBudget};
use super::filter::NameFilter;
use super::notifier::{ChangeNotifier, WatchId, WriterEvent};
use rc_node_client::ShortHash;
use rc_node_client::system::{FileId, changed_at, file_id, open_current};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::ops::Bound::{Excluded, Unbounded};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// A directory that keeps getting new files is listed again after a pause this many times as long as the listing.
const BUSY_PAUSE: u32 = 10;
/// The resolution of timestamps, on file systems with and without fractions of seconds.
const FINE_STEP: Duration = Duration::from_millis(20);
const COARSE_STEP: Duration = Duration::from_secs(2);

/// The parts of a directory's metadata that change with its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DirectoryStamp {
    id: Option<FileId>,
    stamp: ShortHash,
    changed: SystemTime,
}

impl DirectoryStamp {
    fn at(path: &Path) -> io::Result<Self> {
        // With the dot, only a directory can be opened. Windows opens no directories, and uses the fallback.
        let metadata = open_current(&path.join(".")).map(|(_, metadata)| metadata).or_else(|_| fs::metadata(path))?;
        Ok(Self { id: file_id(&metadata), stamp: ShortHash::stamp(&metadata), changed: changed_at(&metadata) })
    }

    /// Whether a further change might get the same date.
    fn is_recent(&self) -> bool {
        let is_coarse = self.changed.duration_since(SystemTime::UNIX_EPOCH).is_ok_and(|time| time.subsec_nanos() == 0);
        let step = if is_coarse { COARSE_STEP } else { FINE_STEP };
        self.changed.elapsed().unwrap_or_else(|ahead| ahead.duration()) < step
    }
}

#[derive(Debug)]
struct WatchedFile {
    stamp: ShortHash,
    /// The listing that is in progress has named the file.
    is_listed: bool,
}

/// A finished listing of a directory.
#[derive(Clone, Copy, Debug)]
struct Listing {
    ended_at: Instant,
    cost: Duration,
}

/// The progress of the round over the directories.
#[derive(Debug, Default)]
struct DirectoryRound {
    last_dir: Option<PathBuf>,
    budget: PollBudget,
}

/// The progress of the sweep over all files.
#[derive(Debug, Default)]
struct FileSweep {
    dir: PathBuf,
    /// The last file that was visited in `dir`.
    last_file: Option<OsString>,
    budget: PollBudget,
}

/// A directory that has become unreadable, or readable again.
#[derive(Debug)]
pub(super) struct OutageChange {
    pub(super) dir: PathBuf,
    /// `None` if the directory is readable again.
    pub(super) error: Option<io::Error>,
}

#[derive(Debug, Default)]
struct WatchedDirectory {
    files: BTreeMap<OsString, WatchedFile>,
    /// The directory's stamp before the last listing; `None` if that has failed.
    stamp: Option<DirectoryStamp>,
    /// The directory was listed so soon after a change that a further change may have left its stamp the same. So the
    /// listing may lack a name.
    is_doubtful: bool,
    is_unreadable: bool,
    /// The last listing. Without one, the next listing does not wait for a pause.
    listed: Option<Listing>,
    /// The pause after a listing, in multiples of its cost. It grows while listings find nothing.
    pause: u32,
    watch: Option<WatchId>,
}

/// The known state of a directory and its subdirectories. All paths are relative to `root`, which itself is the empty path.
#[derive(Debug)]
pub struct WatchedTree {
    pub(super) root: PathBuf,
    filter: NameFilter,
    /// Files and directories that rc-node itself writes.
    own: Vec<FileId>,
    notifier: ChangeNotifier,
    /// A directory was dropped or replaced, and is still watched.
    has_spare_watches: bool,
    dirs: BTreeMap<PathBuf, WatchedDirectory>,
    /// The directories that have to be listed.
    stale: BTreeSet<PathBuf>,
    round: DirectoryRound,
    sweep: FileSweep,
    /// The files that were reported as written to, and not yet as closed.
    unclosed: BTreeSet<PathBuf>,
    /// The files that are new or have changed, with their stamps. The caller takes them.
    pub(super) changes: Vec<(PathBuf, ShortHash)>,
    /// The directories that have become unreadable, or readable again. The caller takes them.
    pub(super) outages: Vec<OutageChange>,
    /// How often a listing has named a file that the filter does not take.
    pub(super) filtered: usize,
}

/// Hidden files are ignored, because programs give incomplete files hidden names.
fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

/// Whether the last change of a file was a write, which sets both of its times. Giving a file another modification time
/// causes the same notification as a write, but no close follows.
fn was_last_written(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| metadata.modified().ok() == Some(changed_at(&metadata)))
}

/// Whether the error of a listing shows that the directory no longer exists.
fn is_gone(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

impl WatchedTree {
    /// Reads the whole tree: all its files are changes.
    pub fn new(root: PathBuf, filter: NameFilter, own: Vec<FileId>, notifier: ChangeNotifier) -> Self {
        let mut tree = Self {
            root,
            filter,
            own,
            notifier,
            has_spare_watches: false,
            dirs: BTreeMap::from([(PathBuf::new(), WatchedDirectory::default())]),
            stale: BTreeSet::from([PathBuf::new()]),
            round: DirectoryRound::default(),
            sweep: FileSweep::default(),
            unclosed: BTreeSet::new(),
            changes: Vec::new(),
            outages: Vec::new(),
            filtered: 0,
        };

        tree.list_stale();
        tree
    }

    /// Looks for changes.
    pub(super) fn look(&mut self) {
        match self.notifier.changed() {
            Some(paths) => paths.iter().for_each(|(path, event)| self.notified(path, *event)),
            None => {
                // Notifications were lost, so every directory is listed anew.
                for dir in self.dirs.values_mut() {
                    dir.stamp = None;
                    dir.listed = None;
                }
                self.stale.extend(self.dirs.keys().cloned());
                self.unclosed.clear();
            }
        }

        // The round covers only the subdirectories. The root is checked at every look.
        self.check(Path::new(""));
        self.round.budget = self.round.budget.spend(|| self.continue_round());
        self.list_stale();
        self.sweep.budget = self.sweep.budget.spend(|| self.continue_sweep());

        if std::mem::take(&mut self.has_spare_watches) {
            self.notifier.retain(|id, dir| self.dirs.get(dir).is_some_and(|dir| dir.watch == Some(id)));
        }
    }

    fn file(&self, path: &Path) -> Option<&WatchedFile> {
        self.dirs.get(path.parent()?)?.files.get(path.file_name()?)
    }

    /// Whether notifications say that a writer still has a file open. They also cover the files of other users, but not a
    /// file that was last written to before its directory was watched.
    pub(super) fn is_unclosed(&self, path: &Path) -> bool {
        self.unclosed.contains(path)
    }

    /// The last known stamp of a file.
    pub(super) fn stamp(&self, path: &Path) -> Option<ShortHash> {
        Some(self.file(path)?.stamp)
    }

    /// Makes a file count as changed when it is seen next.
    pub(super) fn forget(&mut self, path: &Path) {
        let dir = path.parent().and_then(|dir| self.dirs.get_mut(dir));
        if let Some(file) = dir.zip(path.file_name()).and_then(|(dir, name)| dir.files.get_mut(name)) {
            // No file has the default stamp.
            file.stamp = ShortHash::default();
        }
    }

    /// Looks at one name now.
    pub(super) fn visit(&mut self, path: &Path) {
        let Some((parent, name)) = path.parent().zip(path.file_name()) else { return };
        let Some(dir) = self.dirs.get_mut(parent) else { return };
        if is_hidden(name) {
            return;
        }

        let full = self.root.join(path);
        let metadata =
            fs::metadata(&full).ok().filter(|metadata| file_id(metadata).is_none_or(|id| !self.own.contains(&id)));
        if let Some(metadata) = metadata.as_ref().filter(|metadata| metadata.is_file() && self.filter.takes(path)) {
            let stamp = ShortHash::stamp(metadata);
            let before = dir.files.insert(name.to_owned(), WatchedFile { stamp, is_listed: false });
            if before.is_none_or(|before| before.stamp != stamp) {
                self.changes.push((path.to_owned(), stamp));
            }
            return;
        }

        if dir.files.remove(name).is_some() {
            // The file may only seem gone because its directory was away for an instant. The directory's date would not
            // show that, so it is listed again in any case.
            self.stale.insert(parent.to_owned());
        }

        // A link to a directory is not followed: it may lead in a circle, or to files that have another name here as well.
        if metadata.is_some_and(|metadata| metadata.is_dir()) && self.filter.enters(path) && !full.is_symlink() {
            self.dirs.entry(path.to_owned()).or_default();
        }
        self.check(path);
    }

    fn notified(&mut self, path: &Path, event: Option<WriterEvent>) {
        if let Some(dir) = path.parent().and_then(|dir| self.dirs.get_mut(dir)) {
            // The notification probably explains the directory's new date, so listing it is not urgent.
            dir.pause = IDLE_PAUSE;
        }
        self.visit(path);

        match event {
            Some(WriterEvent::Modified) if self.file(path).is_some() && was_last_written(&self.root.join(path)) => {
                self.unclosed.insert(path.to_owned());
            }
            Some(WriterEvent::Ended) => _ = self.unclosed.remove(path),
            _ => {}
        }
    }

    /// Notes that a known directory has to be listed, if it has changed.
    fn check(&mut self, path: &Path) {
        let Some(dir) = self.dirs.get_mut(path) else { return };
        let now = DirectoryStamp::at(&self.root.join(path)).ok();
        if now.map(|now| now.id) != dir.stamp.map(|before| before.id) && !dir.is_unreadable {
            // Another directory is in its place, or none, so the next listing does not wait for a pause.
            dir.listed = None;
        }
        if dir.is_doubtful || now != dir.stamp {
            self.stale.insert(path.to_owned());
        }
    }

    /// The known directory that follows `dir` in the order of paths.
    fn after(&self, dir: &Path) -> Option<PathBuf> {
        self.dirs.range::<Path, _>((Excluded(dir), Unbounded)).next().map(|(next, _)| next.clone())
    }

    /// Checks the next subdirectory. Returns `false` at the end of the round.
    fn continue_round(&mut self) -> bool {
        self.round.last_dir = self.after(self.round.last_dir.as_deref().unwrap_or(Path::new("")));
        let Some(dir) = self.round.last_dir.clone() else { return false };
        self.check(&dir);
        true
    }

    /// Visits the next file, or lists a directory after its last one. Returns `false` at the end of the sweep.
    fn continue_sweep(&mut self) -> bool {
        let dir = self.sweep.dir.clone();
        let last = self.sweep.last_file.take();
        let rest = (last.as_deref().map_or(Unbounded, Excluded), Unbounded);
        let next = self.dirs.get(&dir).and_then(|dir| dir.files.range::<OsStr, _>(rest).next());
        if let Some(name) = next.map(|(name, _)| name.clone()) {
            self.visit(&dir.join(&name));
            self.sweep.last_file = Some(name);
            return true;
        }

        self.list(&dir);
        // After the last directory, the sweep returns to the root, which is the empty path.
        self.sweep.dir = self.after(&dir).unwrap_or_default();
        !self.sweep.dir.as_os_str().is_empty()
    }

    /// Lists the stale directories whose pause is over, and the new ones in them.
    fn list_stale(&mut self) {
        let now = Instant::now();
        let mut later = BTreeSet::new();
        while let Some(path) = self.stale.pop_first() {
            let Some(dir) = self.dirs.get(&path) else { continue };
            if dir.listed.is_some_and(|listing| listing.ended_at + listing.cost * dir.pause >= now) {
                later.insert(path);
                continue;
            }

            let before = self.changes.len();
            self.list(&path);
            if let Some(dir) = self.dirs.get_mut(&path) {
                let grown = (2 * dir.pause).clamp(BUSY_PAUSE, IDLE_PAUSE);
                dir.pause = if self.changes.len() > before { BUSY_PAUSE } else { grown };
            }
        }
        self.stale = later;
    }

    /// Reads the names of a directory, and visits those that are new.
    fn list(&mut self, path: &Path) {
        let Some(mut dir) = self.dirs.remove(path) else { return };
        self.stale.remove(path);
        let meter = CostMeter::start();
        // The watch is added before the names are read, so that no change falls in between.
        let watch = self.notifier.add(&self.root.join(path), path);
        let old_watch = std::mem::replace(&mut dir.watch, watch);
        if old_watch != watch {
            self.has_spare_watches |= old_watch.is_some();
            // A close may have gone unreported while the directory was away.
            self.unclosed.retain(|file| file.parent() != Some(path));
        }

        let names = self.new_names(path, &mut dir);
        dir.listed = Some(Listing { ended_at: Instant::now(), cost: meter.cost() });
        if let Some(parent) = path.parent()
            && names.as_ref().is_err_and(is_gone)
        {
            // The subdirectory is gone, so it is not put back into `dirs`. The root always stays.
            self.has_spare_watches = true;
            self.stale.insert(parent.to_owned());
            return;
        }

        let was_unreadable = std::mem::replace(&mut dir.is_unreadable, names.is_err());
        self.dirs.insert(path.to_owned(), dir);
        for name in names.iter().flatten() {
            self.visit(&path.join(name));
        }
        if was_unreadable != names.is_err() {
            self.outages.push(OutageChange { dir: path.to_owned(), error: names.err() });
        }
    }

    /// Drops the files that are gone. Returns the names that need a visit: all, if the directory is not the same.
    fn new_names(&mut self, path: &Path, dir: &mut WatchedDirectory) -> io::Result<Vec<OsString>> {
        let full = self.root.join(path);
        let before = dir.stamp.take();
        dir.is_doubtful = false;
        if path.parent().is_some() && full.is_symlink() {
            return Err(io::ErrorKind::NotADirectory.into());
        }

        let stamp = DirectoryStamp::at(&full)?;
        let is_same = before.is_some_and(|before| before.id == stamp.id);
        let is_recent = stamp.is_recent();
        let mut names = Vec::new();
        for entry in fs::read_dir(&full)? {
            let entry = entry?;
            let name = entry.file_name();
            let is_wanted = match dir.files.get_mut(&name) {
                Some(file) => {
                    file.is_listed = true;
                    !is_same
                }
                None if is_hidden(&name) => false,
                None => match (entry.file_type(), path.join(&name)) {
                    (Ok(kind), below) if kind.is_dir() => {
                        self.filter.enters(&below) && !(is_same && self.dirs.contains_key(&below))
                    }
                    (Ok(kind), file) if kind.is_file() && !self.filter.takes(&file) => {
                        self.filtered += 1;
                        false
                    }
                    _ => true,
                },
            };
            if is_wanted {
                names.push(name);
            }
        }

        // Drops the files that this listing has not named, and clears the flag of the others for the next listing.
        dir.files.retain(|_, file| std::mem::take(&mut file.is_listed));
        dir.stamp = Some(stamp);
        dir.is_doubtful = is_recent;
        Ok(names)
    }

    /// All files with their stamps, including the files that the patterns of the filter leave out.
    pub fn unfiltered(&self) -> Vec<(PathBuf, ShortHash)> {
        if let Some(filter) = self.filter.without_patterns() {
            return Self::new(self.root.clone(), filter, self.own.clone(), ChangeNotifier::default()).changes;
        }
        self.files()
    }

    /// The files that the filter takes, with their stamps.
    pub fn files(&self) -> Vec<(PathBuf, ShortHash)> {
        let dirs = self.dirs.iter();
        dirs.flat_map(|(path, dir)| dir.files.iter().map(|(name, file)| (path.join(name), file.stamp))).collect()
    }
}

#[cfg(test)]
mod tests;
