//! Records each change before it is made, and keeps the original. A change is made even if that fails: the result matters
//! more than the way back, and the caller tells the user.

use crate::format::{JournalLine, OriginalPath, PathState, RunHeader, linked_id};
use crate::store::{StoredRun, UndoStore};
use rc_node_base::clock::system_ms;
use rc_node_base::disk_names::folded;
use rc_node_base::disk_space::file_system_space;
use rc_node_base::durable;
use rc_node_base::file_details::{BACKUP_DIR, BytePath, from_nanoseconds};
use rc_node_base::file_system::{FileId, create_private, directory_builder, give_owner, set_mode, set_modified};
use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// A shorter file on another disk is copied into the store, so that its folder gets no further directory. So is one
/// with other names, because programs such as gzip mind their number.
const COPIED_BYTES_MAX: u64 = 1 << 20;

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
    /// The originals so far, and the state of the store in which all of them were last seen.
    kept: Vec<PathBuf>,
    seen_after: Option<SystemTime>,
    unpruned_bytes: u64,
    /// The folded names of the directories that the run has removed.
    removed_dirs: HashSet<String>,
    /// The first reason for which the run cannot be undone whole.
    gap: Option<String>,
}

/// Creates the directory for backups in `dir`, which git ignores.
pub fn create_backup_dir(dir: &Path) -> io::Result<PathBuf> {
    let backups = dir.join(BACKUP_DIR);
    fs::create_dir_all(&backups)?;
    if backups.canonicalize()?.ancestors().any(|above| above.join(".git").exists()) {
        // It usually exists already.
        drop(File::create_new(backups.join(".gitignore")).and_then(|mut file| file.write_all(b"*\n")));
    }
    Ok(backups)
}

/// A path without the links above its last part. Its directory must exist.
pub(crate) fn real_path(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    match path.parent().zip(path.file_name()) {
        Some((dir, name)) => Ok(dir.canonicalize()?.join(name)),
        None => path.canonicalize(),
    }
}

/// Gives a file or directory the mode and the date of a state. Some file systems refuse both.
pub(crate) fn apply_attributes(path: &Path, state: &PathState) {
    if let PathState::File { modified_ns, .. } = state {
        drop(set_modified(path, from_nanoseconds(*modified_ns)));
    }
    if let PathState::File { mode: Some(mode), .. } | PathState::Directory { mode: Some(mode) } = state {
        drop(set_mode(path, *mode));
    }
}

/// Copies as much of a file as it had in this state.
fn copy_as(from: &Path, to: &Path, state: &PathState) -> io::Result<()> {
    let source = File::open(from)?;
    let copied = io::copy(&mut (&source).take(state.file_bytes().unwrap_or(0)), &mut create_private(to)?);
    copied.inspect_err(|_| drop(fs::remove_file(to)))?;
    drop(give_owner(to, &source.metadata()?));
    apply_attributes(to, state);
    Ok(())
}

/// Replaces a short backup with a copy if it is a hard link, through which later edits would change it.
fn part_from_other_names(backup: &Path) {
    let state = PathState::of(backup);
    if linked_id(backup).is_some() && state.file_bytes() <= Some(COPIED_BYTES_MAX) {
        drop(replace_with_copy(backup, backup, &state));
    }
}

/// Like [`copy_as`], but in one step that lasts. The caller holds the lock.
pub(crate) fn replace_with_copy(from: &Path, to: &Path, state: &PathState) -> io::Result<()> {
    let draft = to.with_file_name(".rc-node-copy.part");
    drop(fs::remove_file(&draft));
    copy_as(from, &draft, state).and_then(|()| durable::sync(&draft)).and_then(|()| fs::rename(draft, to))
}

impl RunJournal {
    /// A new run.
    pub fn new(store: UndoStore, header: RunHeader, keeps_originals: bool) -> Self {
        let id = format!("{:012x}{:016x}", system_ms(), RandomState::new().hash_one(()));
        let (lock, file, left, first_names, kept, seen_after, gap) = Default::default();
        Self {
            header,
            store,
            id,
            keeps_originals,
            lock,
            file,
            left,
            first_names,
            records: 0,
            kept,
            seen_after,
            unpruned_bytes: 0,
            removed_dirs: HashSet::new(),
            gap,
        }
    }

    /// Its file, which the caller syncs with the results.
    pub fn path(&self) -> PathBuf {
        self.store.journal(&self.id)
    }

    /// Takes the lock for the results of one command; calls `on_delay` if that takes long. Returns the runs in the folder
    /// that were killed at such work.
    pub fn begin(&mut self, on_delay: impl FnOnce()) -> Vec<StoredRun> {
        let waits_on = || {
            on_delay();
            true
        };
        self.lock = self.store.lock(waits_on).ok();
        self.store.take_interrupted(&self.header.folder.to_path())
    }

    /// Releases the lock. Returns why the run cannot be undone whole, if so.
    pub fn end(&mut self) -> Option<&str> {
        if self.file.take().is_some() {
            drop(fs::remove_file(self.store.writing().join(&self.id)));
            let dir = self.kept.last().and_then(|kept| kept.parent()).unwrap_or(&self.store.dir);
            if self.store.is_due(dir, self.unpruned_bytes) {
                self.store.prune();
                self.unpruned_bytes = 0;
                self.seen_after = None;
            }
            let pruned_at = self.store.pruned_at();
            if std::mem::replace(&mut self.seen_after, pruned_at) != pruned_at
                && !self.kept.iter().all(|it| it.exists())
            {
                self.gap.get_or_insert_with(|| "the disk has no room for all of its originals".to_owned());
            }
        }
        self.lock = None;
        self.gap.as_deref()
    }

    /// Opens the journal for each command anew, because the run may have expired or been undone meanwhile.
    fn open(&mut self) -> io::Result<File> {
        for dir in [self.store.dir.join(&self.id), self.store.writing()] {
            directory_builder(0o700).recursive(true).create(dir)?;
        }
        let mut file = File::options().create(true).append(true).open(self.path())?;
        if file.metadata()?.len() == 0 {
            self.left.clear();
            self.kept.clear();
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
        if let Some(id) = linked_id(&real).filter(|_| change.method != ChangeMethod::Unlinks) {
            real = self.first_names.remove(&id).filter(|first| linked_id(first) == Some(id)).unwrap_or(real);
            self.first_names.insert(id, real.clone());
        }
        let kept_before = self.kept.len();
        let recorded = self.record(&real, change);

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
        let mut original = OriginalPath { state, kept: None, linked: linked_id(path), is_in_place };
        let Some(bytes) = original.state.file_bytes().filter(|_| change.method != ChangeMethod::Preserves) else {
            let first = Some(original.state.clone()).filter(|state| state.file_bytes().is_some());
            return self.append(&before(Some(original))).map(|()| first);
        };

        self.records += 1;
        // The line comes first, so that no kill can hide a file that was moved. A later line replaces it.
        let may_take = !is_in_place && original.state == now && (original.linked.is_none() || bytes > COPIED_BYTES_MAX);
        for (method, place) in self.ways_to_keep(path, bytes, may_take, change.backup) {
            original.kept = Some(BytePath::of(&place));
            self.append(&before(Some(original.clone())))?;
            if method == KeepMethod::Nothing {
                return Ok(None);
            } else if method.keep(path, &place, &original).is_ok() {
                self.kept.push(place);
                self.unpruned_bytes += bytes;
                return Ok(None);
            }
        }

        self.gap.get_or_insert_with(|| format!("the original of {} could not be kept", path.display()));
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
        if let Some(backup) = backup {
            // The user may move the backup back and edit it, so it gets no second name.
            return (bytes <= COPIED_BYTES_MAX)
                .then_some((Copy, in_store))
                .into_iter()
                .chain([(Nothing, backup)])
                .collect();
        }
        let mut all = Vec::from_iter(may_take.then(|| (Link, in_store.clone())));
        if may_take && bytes > COPIED_BYTES_MAX {
            // Android, FAT and some shares have no hard links.
            all.push((Rename, in_store.clone()));
            let folder = Some(self.header.folder.to_path()).filter(|folder| path.starts_with(folder));
            for dir in folder.as_deref().into_iter().chain(path.parent()) {
                all.extend([Link, Rename].map(|method| (method, dir.join(BACKUP_DIR).join(".undo").join(&name))));
            }
        }
        all.push((Copy, in_store));
        all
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum KeepMethod {
    Link,
    Rename,
    Copy,
    Nothing,
}

impl KeepMethod {
    fn keep(self, path: &Path, place: &Path, original: &OriginalPath) -> io::Result<()> {
        let dir = place.parent().unwrap_or(place);
        let is_new = !dir.exists();
        if is_new {
            let folder = dir.ancestors().skip_while(|above| !above.ends_with(BACKUP_DIR)).nth(1);
            folder.map(create_backup_dir).transpose()?;
            directory_builder(0o700).recursive(true).create(dir)?;
        }

        let bytes = original.state.file_bytes().unwrap_or(0);
        let kept = match self {
            Self::Link => fs::hard_link(path, place),
            Self::Rename => fs::rename(path, place),
            // The result needs room, too.
            Self::Copy if file_system_space(dir).is_some_and(|(_, free)| free / 2 < bytes) => {
                Err(io::ErrorKind::StorageFull.into())
            }
            Self::Copy if original.is_in_place => {
                copy_as(path, place, &original.state).and_then(|()| durable::sync(place))
            }
            Self::Copy => copy_as(path, place, &original.state),
            Self::Nothing => Ok(()),
        };
        if is_new && kept.is_err() {
            dir.ancestors().take(3).for_each(|dir| drop(fs::remove_dir(dir)));
        }
        kept
    }
}
