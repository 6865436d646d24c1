//! The kept directories of a device. Keeping one is a rename, and its new name says all that is known about it, so there
//! is no index to write or to lose.

use rc_node_base::clock::system_ms;
use rc_node_base::disks::disk_space::{BLOB_SPARE_BYTES, file_system_space};
#[cfg(unix)]
use rc_node_base::file_system::directory_builder;
use rc_node_base::locks::locked;
use rc_node_undo::{OriginalEvictor, UndoStore};
use rc_scheduler::TaskId;
use std::collections::VecDeque;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

/// The name of the directory with the kept ones, beside the work directories.
pub const KEPT_DIR: &str = "kept";
/// The same for the caches.
pub const CACHES_DIR: &str = "caches";
/// Kept directories take at most one part in this many of the disk's usable space, so that tasks find the rest.
const DISK_SHARE: u64 = 4;

/// The owner's limits.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeptLimits {
    /// Disk space of all directories.
    pub bytes_max: u64,
    /// Number of directories.
    pub count_max: usize,
    /// Age of a directory.
    pub time_max: Duration,
}

/// The reason for which a directory is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeptReason {
    /// Its command has failed.
    Failed,
    /// Its command has succeeded, and left files that were not fetched.
    LeftFiles,
}

/// Says for whom room is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RoomUser {
    /// A job that the user has started on this device. It may evict the user's originals.
    OwnJob,
    /// Any other task. Only data that can be made again gives way to it.
    Other,
}

/// Ends the name of a directory that is kept for [`KeptReason::LeftFiles`].
const LEFT_SUFFIX: &str = "-left";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeptEntry {
    task: TaskId,
    /// When it was kept, in milliseconds since 1970.
    wall_ms: u64,
    bytes: u64,
    /// The number of files that were deleted to make it fit.
    pub(crate) dropped: u64,
    reason: KeptReason,
}

impl KeptEntry {
    fn name(&self) -> String {
        let suffix = if self.reason == KeptReason::LeftFiles { LEFT_SUFFIX } else { "" };
        format!("{}-{}-{}-{}{suffix}", self.task, self.wall_ms, self.bytes, self.dropped)
    }

    fn parse(name: &str) -> Option<Self> {
        let (name, reason) =
            name.strip_suffix(LEFT_SUFFIX).map_or((name, KeptReason::Failed), |rest| (rest, KeptReason::LeftFiles));
        let [task, wall_ms, bytes, dropped] = name.split('-').collect::<Vec<_>>()[..] else { return None };
        let task = task.parse().ok()?;
        let wall_ms = wall_ms.parse().ok()?;
        Some(Self { task, wall_ms, bytes: bytes.parse().ok()?, dropped: dropped.parse().ok()?, reason })
    }
}

#[derive(Debug, Default)]
struct KeptDirsInner {
    root: PathBuf,
    limits: KeptLimits,
    /// The oldest first.
    entries: Mutex<VecDeque<KeptEntry>>,
    /// A removal arrives as a request and as a fact. The second one waits for the first, so its answer holds.
    removing: Mutex<()>,
    removed_bytes: AtomicU64,
    #[cfg(unix)]
    caches: crate::CacheDirs,
}

/// The kept directories, one for each task at most; a cheap clone. The default keeps none. Functions that change them
/// block.
#[derive(Debug, Clone, Default)]
pub struct KeptDirs(Arc<OnceLock<KeptDirsInner>>, Arc<KeptOriginals>);

/// The originals for `rc-node undo`, which expire with the directories.
#[derive(Debug, Default)]
struct KeptOriginals {
    data_dirs: OnceLock<Vec<PathBuf>>,
    bytes: AtomicU64,
    blob_cache: OnceLock<BlobEvictor>,
}

/// Evicts cached blobs until the disk has so many bytes free.
struct BlobEvictor(Box<dyn Fn(u64) + Send + Sync>);

impl std::fmt::Debug for BlobEvictor {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("BlobEvictor")
    }
}

impl KeptDirs {
    /// Finds the directories that earlier runs have kept beside the work directories in `work_root`.
    pub fn open(work_root: &Path, limits: KeptLimits) -> Self {
        let dirs = Self::default();
        dirs.open_once(work_root, limits);
        dirs
    }

    /// The same for a default value and all its clones. Later calls do nothing.
    pub fn open_once(&self, work_root: &Path, limits: KeptLimits) {
        if self.0.get().is_some() {
            return;
        }

        let root = work_root.join(KEPT_DIR);
        let mut entries = Vec::new();
        for found in fs::read_dir(&root).into_iter().flatten().flatten() {
            match found.file_name().to_str().and_then(KeptEntry::parse) {
                Some(entry) => entries.push(entry),
                None => clear(&found.path()),
            }
        }
        entries.sort_by_key(|entry| entry.wall_ms);
        self.0.get_or_init(|| KeptDirsInner {
            root,
            limits,
            entries: Mutex::new(entries.into()),
            #[cfg(unix)]
            caches: crate::CacheDirs::open(work_root.join(CACHES_DIR)),
            ..KeptDirsInner::default()
        });
        self.make_room(0);
    }

    /// Also looks after the originals in these data directories.
    pub fn add_originals(&self, data_dirs: &[PathBuf]) {
        self.1.data_dirs.get_or_init(|| data_dirs.to_vec());
    }

    /// Sets the function that evicts cached blobs before an original has to go.
    pub fn add_blob_cache(&self, evict: impl Fn(u64) + Send + Sync + 'static) {
        self.1.blob_cache.get_or_init(|| BlobEvictor(Box::new(evict)));
    }

    fn writer_dirs(&self) -> impl Iterator<Item = &PathBuf> {
        self.1.data_dirs.get().into_iter().flatten()
    }

    fn in_undo_stores<T: Send>(&self, work: impl Fn(&UndoStore) -> T + Sync) -> Vec<T> {
        let used = self.writer_dirs().filter(|dir| dir.exists());
        used.flat_map(|dir| rc_node_sandbox::work_roots::as_writer_of(dir, || work(&UndoStore::new(dir)))).collect()
    }

    /// Removes the originals that have expired.
    pub fn expire_originals(&self) {
        self.1
            .bytes
            .store(self.in_undo_stores(UndoStore::expire).into_iter().fold(0, u64::saturating_add), Ordering::Relaxed);
    }

    /// About how many bytes the remaining ones take.
    pub fn original_bytes(&self) -> u64 {
        self.1.bytes.load(Ordering::Relaxed)
    }

    fn inner(&self) -> &KeptDirsInner {
        static NONE: LazyLock<KeptDirsInner> = LazyLock::new(KeptDirsInner::default);
        self.0.get().unwrap_or(&NONE)
    }

    /// No code that can panic runs under the lock.
    fn entries(&self) -> MutexGuard<'_, VecDeque<KeptEntry>> {
        locked(&self.inner().entries)
    }

    /// The directories of `--cache`.
    #[cfg(unix)]
    pub fn caches(&self) -> &crate::CacheDirs {
        &self.inner().caches
    }

    /// Whether a task has a directory here.
    pub fn has(&self, task: TaskId) -> bool {
        self.find(task).is_some()
    }

    pub(crate) fn find(&self, task: TaskId) -> Option<KeptEntry> {
        self.entries().iter().find(|entry| entry.task == task).copied()
    }

    pub(crate) fn path(&self, entry: &KeptEntry) -> PathBuf {
        self.inner().root.join(entry.name())
    }

    /// When a directory is removed at the latest, in milliseconds since 1970.
    pub(crate) fn until_ms(&self, entry: &KeptEntry) -> u64 {
        entry.wall_ms.saturating_add(self.inner().limits.time_max.as_millis().try_into().unwrap_or(u64::MAX))
    }

    /// The most that all directories may take, if they take `kept` bytes of a disk that has `free` more.
    fn budget(&self, kept: u64, free: u64) -> u64 {
        self.inner().limits.bytes_max.min(free.saturating_add(kept).saturating_sub(BLOB_SPARE_BYTES) / DISK_SHARE)
    }

    /// Takes over a directory in which no process works any more, in place of an earlier one of the task. Its largest
    /// files are deleted if it does not fit. Returns `false` if it stays where it is, because it is empty or cannot be
    /// kept.
    #[cfg(unix)]
    pub fn keep(&self, task: TaskId, dir: &Path, reason: KeptReason) -> bool {
        self.remove_if(|other| *other == task);
        let kept = || {
            let KeptLimits { bytes_max, count_max, time_max } = self.inner().limits;
            let is_empty = || fs::read_dir(dir).is_ok_and(|mut names| names.next().is_none());
            if bytes_max == 0 || count_max == 0 || time_max.is_zero() || is_empty() {
                return Ok(false);
            }

            let others = self.entries().iter().map(|entry| entry.bytes).sum::<u64>();
            let budget = |own: u64| self.budget(others.saturating_add(own), free_bytes(dir));
            let Some((bytes, dropped)) = crate::walk::shrink(dir, budget)? else { return Ok(false) };
            let entry = KeptEntry { task, wall_ms: system_ms(), bytes, dropped, reason };
            directory_builder(0o700).recursive(true).create(&self.inner().root)?;
            fs::rename(dir, self.path(&entry))?;
            self.entries().push_back(entry);
            self.make_room(0);
            io::Result::Ok(true)
        };
        kept().inspect_err(|error| tracing::warn!(%error, %task, "cannot keep a work directory")).unwrap_or(false)
    }

    /// Windows keeps no directories.
    #[cfg(windows)]
    pub const fn keep(&self, _: TaskId, _: &Path, _: KeptReason) -> bool {
        false
    }

    /// Like [`Self::make_room`], but the originals go too if the rest is not enough for the user's own job. Returns whether
    /// any has gone.
    pub fn make_room_for(&self, user: RoomUser, needed: u64) -> bool {
        self.make_room(needed);
        let evict = |store: &UndoStore| OriginalEvictor::of_node().make_room(store, store.dir(), needed.into());
        user == RoomUser::OwnJob && self.in_undo_stores(evict).contains(&true)
    }

    /// Removes the oldest directories and cached data until the limits hold and the disk has `needed` bytes free.
    pub fn make_room(&self, needed: u64) {
        self.remove_oldest(needed);
        if let Some(BlobEvictor(evict)) = self.1.blob_cache.get()
            && self.are_originals_at_risk(needed)
        {
            evict(needed);
        }
    }

    fn are_originals_at_risk(&self, needed: u64) -> bool {
        self.writer_dirs().any(|dir| UndoStore::new(dir).would_give_way(needed))
    }

    fn remove_oldest(&self, needed: u64) {
        #[cfg(unix)]
        self.inner().caches.make_room(needed);

        let KeptLimits { count_max, time_max, .. } = self.inner().limits;
        loop {
            let mut entries = self.entries();
            let Some(oldest) = entries.front().copied() else { return };
            let kept = entries.iter().map(|entry| entry.bytes).sum();
            let free = free_bytes(&self.inner().root);
            // A clock that was set back must not keep a directory for years.
            let is_old = Duration::from_millis(system_ms().abs_diff(oldest.wall_ms)) >= time_max;
            if !is_old && entries.len() <= count_max && kept <= self.budget(kept, free) && free >= needed {
                return;
            }

            // A thousand commands that leave a log must not push out the one that has failed, nor the other way round.
            let is_rare = 2 * entries.iter().filter(|entry| entry.reason == oldest.reason).count() < entries.len();
            let first = entries.iter().position(|entry| is_old || (entry.reason == oldest.reason) != is_rare);
            let Some(removed) = entries.remove(first.unwrap_or(0)) else { return };
            drop(entries);
            self.delete(&removed);
        }
    }

    /// Calls [`Self::make_room_for`] on another thread, for new blobs of so many bytes.
    pub async fn give_way(&self, user: RoomUser, bytes: u64) -> bool {
        let is_empty = self.entries().is_empty();
        #[cfg(unix)]
        let is_empty = is_empty && self.inner().caches.is_empty();
        let needed = bytes.saturating_add(BLOB_SPARE_BYTES);
        if is_empty && !self.writer_dirs().any(|dir| UndoStore::new(dir).is_short_of(needed)) {
            return false;
        }

        let dirs = self.clone();
        // An error means that the runtime is shutting down.
        tokio::task::spawn_blocking(move || dirs.make_room_for(user, needed)).await.unwrap_or(false)
    }

    /// Removes the directories of these tasks.
    pub fn remove(&self, tasks: &[TaskId]) {
        let _alone = locked(&self.inner().removing);
        self.inner().removed_bytes.fetch_add(self.remove_if(|task| tasks.contains(task)), Ordering::Relaxed);
    }

    /// The bytes that [`Self::remove`] has freed since the start.
    pub fn removed_bytes(&self) -> u64 {
        self.inner().removed_bytes.load(Ordering::Relaxed)
    }

    /// Removes all directories, and returns the bytes that they took.
    pub fn remove_all(&self) -> u64 {
        let bytes = self.remove_if(|_| true);
        #[cfg(unix)]
        let bytes = bytes + self.inner().caches.make_room(u64::MAX);
        bytes
    }

    fn remove_if(&self, is_meant: impl Fn(&TaskId) -> bool) -> u64 {
        let mut entries = self.entries();
        let removed: Vec<_> = entries.iter().filter(|entry| is_meant(&entry.task)).copied().collect();
        entries.retain(|entry| !is_meant(&entry.task));
        drop(entries);
        removed.iter().inspect(|entry| self.delete(entry)).map(|entry| entry.bytes).sum()
    }

    fn delete(&self, entry: &KeptEntry) {
        // After a crash, half a directory must not pass for a whole one.
        let path = self.path(entry);
        let doomed = self.path(entry).with_extension("removed");
        clear(if fs::rename(&path, &doomed).is_ok() { &doomed } else { &path });
    }
}

pub(crate) fn free_bytes(path: &Path) -> u64 {
    file_system_space(path).map_or(u64::MAX, |(_, free)| free)
}

pub(crate) fn clear(path: &Path) {
    let removed = rc_node_sandbox::removal::remove_path(path);
    if let Some(error) = removed.err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
        tracing::warn!(%error, path = %path.display(), "cannot remove a kept work directory");
    }
}
