//! Records each change before it is made, and keeps the original. A result is written even if that fails: it matters more
//! than the way back, and the caller tells the user. `undo` leaves such a file alone.

use crate::eviction::{LostOriginals, NOTABLE_BYTES_MIN, OriginalEvictor};
use crate::format::{FolderId, JournalLine, OriginalPath, PathState, RunHeader, inode_of, linked_id};
use crate::keeping::{COPIED_BYTES_MAX, KeepMethod, part_from_other_names, real_path};
use crate::originals::is_named_after;
use crate::run::{ORIGINALS_DIR, StoredRun, UNDONE_MARK};
use crate::store::UndoStore;
use rc_node_base::clock::system_ms;
use rc_node_base::disks::disk_names::folded;
use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use rc_node_base::durable;
use rc_node_base::file_details::{BACKUP_DIR, BytePath};
use rc_node_base::file_system::{FileId, directory_builder};
use rc_node_base::text::strip_os_error_code;
use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// A run copies at most so many bytes of short files, because the store's disk may be far smaller than theirs.
const COPIED_TOTAL_BYTES_MAX: u64 = 64 << 20;
/// The store's bytes are counted again after so many new ones.
const RECOUNT_BYTES: u64 = 64 << 20;

/// The effect of a change on the file that has its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangeMethod {
    /// The file only loses its name. It may have lost it already when the change is made.
    Unlinks,
    /// Its content is overwritten.
    Overwrites,
    /// Its content stays: the change appends, or sets a mode or a date.
    Preserves,
}

/// A change that is about to be made.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct FileChange<'a> {
    method: ChangeMethod,
    /// The hash of the new content.
    pub blob: Option<&'a str>,
    /// The backup that the change makes of the old content.
    pub backup: Option<&'a Path>,
}

impl From<ChangeMethod> for FileChange<'_> {
    fn from(method: ChangeMethod) -> Self {
        Self { method, blob: None, backup: None }
    }
}

/// The journal of a run. It exists on the disk from the first change on.
#[derive(Debug)]
pub struct RunJournal {
    /// May be completed until the first change.
    pub header: RunHeader,
    store: UndoStore,
    id: String,
    keeps_originals: bool,
    lock: Option<File>,
    file: Option<File>,
    /// The state in which the run has left each path. For a file whose content it has preserved, also the first state.
    left: HashMap<PathBuf, (PathState, Option<PathState>)>,
    first_names: HashMap<FileId, PathBuf>,
    /// Numbers the originals.
    records: u64,
    /// The originals so far.
    kept: Vec<PathBuf>,
    /// The bytes of the originals and backups so far, and their number when the store's bytes were last counted.
    kept_bytes: u64,
    counted_bytes: u64,
    copied_bytes: u64,
    /// The folded names of the directories that the run has removed.
    removed_dirs: HashSet<String>,
    /// The first reason for which the run cannot be undone whole.
    gap: Option<String>,
}

fn new_run_id() -> String {
    format!("{:012x}{:016x}", system_ms(), RandomState::new().hash_one(()))
}

impl RunJournal {
    /// A new run.
    pub fn new(store: UndoStore, header: RunHeader, keeps_originals: bool) -> Self {
        Self {
            header,
            store,
            id: new_run_id(),
            keeps_originals,
            lock: None,
            file: None,
            left: HashMap::new(),
            first_names: HashMap::new(),
            records: 0,
            kept: Vec::new(),
            kept_bytes: 0,
            counted_bytes: 0,
            copied_bytes: 0,
            removed_dirs: HashSet::new(),
            gap: None,
        }
    }

    /// Adds the further changes to an `earlier` undo of `run`, so that both are taken back together.
    pub(crate) fn resume(&mut self, earlier: &StoredRun, run: &StoredRun) -> io::Result<()> {
        self.id.clone_from(&earlier.id);
        self.records = earlier.lines()?.count() as u64;

        let restored = run.histories()?;
        for (path, history) in earlier.histories()? {
            let now = PathState::of(&path);
            let original = &history.original;
            let is_safe = original.state.file_bytes().is_none() || original.intact_copy().is_some();
            let is_restored = restored.get(&path).is_some_and(|it| now.is_still(&it.original.state));
            if is_safe && is_restored && !history.is_finished && now != PathState::Absent {
                // The undo was killed before it had noted the end of this change.
                self.left.insert(path.clone(), (now, None));
                self.change(&path, ChangeMethod::Preserves, || Ok(()))?;
            } else if is_safe && history.is_as_left(earlier, &path, &now) {
                self.left.insert(path, (now, None));
            }
        }
        Ok(())
    }

    /// Its [name in advice](StoredRun::undo_argument); `None` before its first change.
    pub fn undo_argument(&self) -> Option<String> {
        self.store.read_run(self.id.clone()).map(|run| run.undo_argument())
    }

    /// Whether `undo` makes the changes.
    const fn takes_back(&self) -> bool {
        self.header.takes_back.is_some()
    }

    /// Its file, which the caller syncs with the results.
    pub fn path(&self) -> PathBuf {
        self.store.journal(&self.id)
    }

    /// Takes the lock for the results of one command; calls `on_delay` if that takes long. Returns the runs in the folder
    /// that were killed at such work.
    pub fn begin(&mut self, on_delay: impl FnOnce()) -> Vec<StoredRun> {
        self.lock = self.store.wait_for_lock(on_delay).ok();
        self.store.take_interrupted(&self.header.folder.to_path())
    }

    /// Releases the lock. Returns why the run cannot be undone whole, if so.
    pub fn end(&mut self) -> Option<&str> {
        if self.file.take().is_some() {
            drop(fs::remove_file(self.store.writing().join(&self.id)));
            // Counting reads the whole journal, so a large run asks for that only when it has doubled.
            if self.kept_bytes >= RECOUNT_BYTES.max(2 * self.counted_bytes) {
                self.counted_bytes = self.kept_bytes;
                self.store.forget_byte_count();
            }
            // The user may be about to undo earlier runs.
            if !self.takes_back() && self.store.is_due() {
                self.store.prune(&self.header.folder.to_path());
            }
        }

        self.lock = None;
        self.gap.as_deref()
    }

    /// Says so if the originals of the run take much of a disk.
    pub fn space_notice(&self) -> Option<String> {
        if self.kept_bytes < NOTABLE_BYTES_MIN {
            return None;
        }
        self.store.read_run(self.id.clone())?.space_notice()
    }

    /// Evicts originals if the disk of `dir` lacks so many bytes. Call it between [`Self::begin`] and [`Self::end`].
    pub fn make_room(&self, dir: &Path, bytes: u64) {
        OriginalEvictor::default().make_room_with_lock(&self.store, dir, bytes.into());
    }

    /// Opens the journal for each command anew, because the run may have expired or been undone meanwhile.
    fn open(&mut self) -> io::Result<File> {
        if self.store.dir.join(&self.id).join(UNDONE_MARK).exists() {
            self.id = new_run_id();
        }
        let own_dir = self.store.dir.join(&self.id);
        for dir in [&own_dir, &self.store.writing()] {
            directory_builder(0o700).recursive(true).create(dir)?;
        }

        let mut file = File::options().create(true).append(true).open(self.path())?;
        if file.metadata()?.len() == 0 {
            self.left.clear();
            self.kept.clear();
            self.header.folder_id = FolderId::of(&self.header.folder.to_path());
            file.write_all(&serde_json::to_vec(&self.header)?)?;
        }

        // A further name costs less than a new file.
        let mark = self.store.writing().join(&self.id);
        fs::hard_link(self.path(), &mark).or_else(|_| fs::write(mark, "")).map(|()| file)
    }

    fn append(&mut self, line: &JournalLine) -> io::Result<()> {
        let file = self.file.as_mut().ok_or(io::ErrorKind::NotFound)?;
        file.write_all(&[b"\n", &*serde_json::to_vec(line)?].concat())
    }

    /// Calls `make` to change a path, whose directory exists. Does not follow a link at the path itself.
    pub fn change<'a>(
        &mut self,
        path: &Path,
        change: impl Into<FileChange<'a>>,
        make: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let change = change.into();
        let mut real = real_path(path)?;
        // All names of a file that changes in place have one original.
        if let Some(id) = linked_id(&real)
            && change.method != ChangeMethod::Unlinks
        {
            real = self.first_names.remove(&id).filter(|first| linked_id(first) == Some(id)).unwrap_or(real);
            self.first_names.insert(id, real.clone());
        }
        let kept_before = self.kept.len();
        let recorded = self.record(&real, change);
        if let Err(error) = &recorded
            && self.takes_back()
            && self.keeps_originals
        {
            let why = strip_os_error_code(error);
            return Err(io::Error::other(format!("its present version cannot be kept ({why}); --no-backup drops it")));
        }

        if let Err(error) = make() {
            // The original must neither be missing, nor keep a second name.
            if let Some(kept) = self.kept.get(kept_before).filter(|kept| !real.exists() || linked_id(kept).is_some()) {
                drop(if real.exists() { fs::remove_file(kept) } else { fs::rename(kept, &real) });
                self.kept.pop();
            }
            return Err(error);
        }

        change.backup.into_iter().for_each(part_from_other_names);
        let state = PathState::of(&real);
        match recorded.and_then(|first| self.append(&JournalLine::After(state.clone())).map(|()| first)) {
            Ok(first) => _ = self.left.insert(real, (state, first)),
            Err(error) => {
                _ = self.gap.get_or_insert_with(|| format!("cannot write to {}: {error}", self.store.dir.display()))
            }
        }
        Ok(())
    }

    /// Writes the line before a change, and keeps the original. Returns the file's first state if its content stays in it.
    fn record(&mut self, path: &Path, change: FileChange<'_>) -> io::Result<Option<PathState>> {
        if self.file.is_none() {
            self.file = Some(self.open()?);
        }
        let before =
            |original| JournalLine::Before { path: BytePath::of(path), original, blob: change.blob.map(Into::into) };

        let now = PathState::of(path);
        let state = match self.left.get(path).filter(|(left, _)| *left == now) {
            Some((_, None)) => return self.append(&before(None)).map(|()| None),
            Some((_, Some(first))) => first.clone(),
            None => now.clone(),
        };
        let is_in_place = change.method != ChangeMethod::Unlinks;
        let mut original =
            OriginalPath { state, kept: None, linked: linked_id(path), inode: inode_of(path), is_in_place };
        let Some(bytes) = original.state.file_bytes().filter(|_| change.method != ChangeMethod::Preserves) else {
            let first = Some(original.state.clone()).filter(|state| state.file_bytes().is_some());
            return self.append(&before(Some(original))).map(|()| first);
        };

        self.records += 1;
        // The line comes first, so that no kill can hide a file that was moved. A later line replaces it.
        let may_take = !is_in_place && original.state == now && (original.linked.is_none() || bytes > COPIED_BYTES_MAX);
        let mut failure = io::Error::from(io::ErrorKind::StorageFull);
        for (method, place) in self.ways_to_keep(path, bytes, may_take, change.backup) {
            original.kept = Some(BytePath::of(&place));
            self.append(&before(Some(original.clone())))?;
            if method == KeepMethod::Nothing {
                self.kept_bytes += if self.keeps_originals { bytes } else { 0 };
                return Ok(None);
            }
            if let Err(error) = method.keep(path, &place, &original) {
                failure = error;
                continue;
            }

            self.kept.push(place);
            self.kept_bytes += bytes;
            if method == KeepMethod::Copy {
                self.copied_bytes += bytes;
            }
            // After a power cut, the first lines are enough to find the run, and with it all files that it has moved.
            if self.kept.len() == 1 || method == KeepMethod::Copy {
                durable::sync_names([self.path()])?;
            }
            return Ok(None);
        }

        if self.takes_back() {
            return Err(failure);
        }
        if failure.kind() == io::ErrorKind::StorageFull {
            self.store.note_loss(LostOriginals { files: 1, bytes });
        } else {
            self.gap.get_or_insert_with(|| format!("the original of {} could not be kept", path.display()));
        }
        original.kept = Some(BytePath::default());
        self.append(&before(Some(original))).map(|()| None)
    }

    /// The ways to keep a file, the cheapest first. `may_take`: the file itself can serve.
    fn ways_to_keep(
        &self,
        path: &Path,
        bytes: u64,
        may_take: bool,
        backup: Option<&Path>,
    ) -> Vec<(KeepMethod, PathBuf)> {
        use KeepMethod::{Copy, Link, Nothing, Rename};
        let backup = backup.and_then(|backup| real_path(backup).ok());
        if !self.keeps_originals {
            return vec![(Nothing, backup.unwrap_or_default())];
        }

        let name = Path::new(&self.id).join(self.records.to_string());
        let in_store = self.store.dir.join(&name);
        // The node needs that room for its tasks.
        let has_room = !self.store.is_short_of(bytes + 2 * BLOB_SPARE_BYTES);
        let prefers_copy = has_room && bytes <= COPIED_BYTES_MAX && self.copied_bytes < COPIED_TOTAL_BYTES_MAX;
        let mut ways = Vec::new();

        if let Some(backup) = backup {
            // The user may move the backup back and edit it, so it gets no second name.
            if prefers_copy && is_named_after(&backup, path) {
                ways.push((Copy, in_store));
            }
            ways.push((Nothing, backup));
            return ways;
        }

        let folder = Some(self.header.folder.to_path()).filter(|folder| path.starts_with(folder));
        let own_disk = folder.as_deref().into_iter().chain(path.parent());
        let on_own_disk: Vec<_> = own_disk.map(|dir| dir.join(BACKUP_DIR).join(ORIGINALS_DIR).join(&name)).collect();
        if may_take {
            ways.push((Link, in_store.clone()));
            if prefers_copy {
                ways.push((Copy, in_store.clone()));
            }
            // Android, FAT and some shares have no hard links.
            ways.push((Rename, in_store.clone()));
            ways.extend(on_own_disk.iter().flat_map(|place| [(Link, place.clone()), (Rename, place.clone())]));
        }

        let mut for_copies = on_own_disk;
        for_copies.insert(if has_room { 0 } else { for_copies.len() }, in_store);
        ways.extend(for_copies.into_iter().map(|place| (Copy, place)));
        ways
    }

    /// Creates a directory and those above it.
    pub fn create_dirs(&mut self, dir: &Path) -> io::Result<()> {
        // FUSE still shows a removed directory under its other spellings, until they are read.
        let is_doubtful =
            |above: &&Path| above.file_name().is_some_and(|name| self.removed_dirs.contains(&folded(name)));
        dir.ancestors().filter(is_doubtful).flat_map(Path::read_dir).for_each(|mut entries| drop(entries.next()));

        let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.is_dir();
        let missing: Vec<_> = dir.ancestors().take_while(is_missing).collect();
        missing.iter().rev().try_for_each(|dir| self.change(dir, ChangeMethod::Preserves, || fs::create_dir_all(dir)))
    }

    /// Removes a file, a link or an empty directory.
    pub fn remove(&mut self, path: &Path) -> io::Result<()> {
        self.removed_dirs.extend(path.file_name().filter(|_| path.is_dir()).map(folded));
        self.change(path, ChangeMethod::Unlinks, || match PathState::of(path) {
            PathState::Absent => Ok(()),
            PathState::Directory { .. } => fs::remove_dir(path),
            _ => fs::remove_file(path),
        })
    }
}
