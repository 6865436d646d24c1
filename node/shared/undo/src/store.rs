//! The runs that can be undone, in the directory `undo` of a data directory:
//!
//! | path | content |
//! |---|---|
//! | `RUN/journal`, `RUN/NUMBER` | a run's journal, and its originals |
//! | `writing/RUN` | exists while the run writes the results of a command |
//! | `lock` | is locked meanwhile |
//! | `pruned` | the bytes of originals on this disk when the limits were last applied |

use crate::format::{JournalLine, OriginalPath, RunHeader, lines, linked_id};
use rc_node_base::disk_space::file_system_space;
use rc_node_base::file_details::BACKUP_DIR;
use rc_node_base::file_lock::{FileLock, TryLockError};
use rc_node_base::file_system::{directory_builder, file_id};
use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

const AGE_MAX: Duration = Duration::from_hours(7 * 24);
const RUNS_MAX: usize = 1_000;
/// Originals take at most one part in this many of their disk.
const DISK_SHARE: u64 = 10;
/// Applying the limits reads all journals, so it waits for this time or this many new bytes.
const PRUNE_EVERY: Duration = Duration::from_hours(1);
const PRUNE_EVERY_BYTES: u64 = 64 << 20;
/// A writer that holds the lock for longer has much to write, or is suspended.
const LOCK_PATIENCE: Duration = Duration::from_secs(5);

/// The runs of one user.
#[derive(Clone, Debug)]
pub struct UndoStore {
    pub(crate) dir: PathBuf,
}

/// A run that has changed files.
#[derive(Debug)]
#[non_exhaustive]
pub struct StoredRun {
    /// Its folder and its job.
    pub header: RunHeader,
    /// The time of its last change.
    pub changed_at: SystemTime,
    pub(crate) store: UndoStore,
    pub(crate) id: String,
}

/// A clock that was set back must not keep anything for years.
fn age(time: SystemTime) -> Duration {
    time.elapsed().unwrap_or_else(|ahead| ahead.duration())
}

/// Identifies the file system of a directory: by its number where the system tells, and by its size.
fn disk_of(dir: &Path) -> Option<(Option<u64>, u64)> {
    Some((file_id(&dir.metadata().ok()?).map(|(disk, _)| disk), file_system_space(dir)?.0))
}

impl StoredRun {
    /// The data directory that has it.
    pub fn data_dir(&self) -> PathBuf {
        self.store.dir.with_file_name("")
    }

    pub(crate) fn lines(&self) -> io::Result<impl Iterator<Item = JournalLine> + use<>> {
        File::open(self.store.journal(&self.id)).map(BufReader::new).map(lines)
    }

    /// Whether a file belongs to the run, which a backup does not.
    pub(crate) fn owns(&self, kept: &Path) -> bool {
        kept.parent().is_some_and(|dir| dir.ends_with(&self.id))
    }

    /// Its remaining originals with their lengths, the oldest first.
    fn originals(&self) -> impl Iterator<Item = (PathBuf, u64)> {
        self.kept_paths().filter_map(|kept| kept.metadata().ok().map(|found| (kept, found.len())))
    }

    fn kept_paths(&self) -> impl Iterator<Item = PathBuf> {
        let kept = |line| match line {
            JournalLine::Before { original: Some(OriginalPath { kept, .. }), .. } => Some(kept?.to_path()),
            _ => None,
        };
        self.lines().into_iter().flatten().filter_map(kept).filter(|kept| self.owns(kept))
    }

    /// Removes the run. Its journal stays as long as originals may lie on a disk that is not mounted.
    pub(crate) fn forget(&self) {
        let mut is_away = false;
        for kept in self.kept_paths().filter(|kept| !kept.starts_with(&self.store.dir)) {
            drop(fs::remove_file(&kept));
            let Some(backups) = kept.ancestors().find(|above| above.ends_with(BACKUP_DIR)) else { continue };
            kept.ancestors().take_while(|dir| dir.starts_with(backups)).for_each(|dir| drop(fs::remove_dir(dir)));
            is_away |= backups.parent().is_some_and(|folder| !folder.exists());
        }
        if !is_away || age(self.changed_at) > 52 * AGE_MAX {
            drop(fs::remove_file(self.store.writing().join(&self.id)));
            drop(fs::remove_dir_all(self.store.dir.join(&self.id)));
        }
    }
}

impl UndoStore {
    /// The store in this data directory. Creates nothing.
    pub fn new(data_dir: &Path) -> Self {
        let dir = data_dir.join("undo");
        Self { dir: std::path::absolute(&dir).unwrap_or(dir) }
    }

    pub(crate) fn journal(&self, run: &str) -> PathBuf {
        self.dir.join(run).join("journal")
    }

    pub(crate) fn writing(&self) -> PathBuf {
        self.dir.join("writing")
    }

    /// Waits until no other process writes. After a while, asks whether to wait any longer.
    pub(crate) fn lock(&self, waits_on: impl FnOnce() -> bool) -> io::Result<File> {
        let open = || File::options().create(true).write(true).truncate(false).open(self.dir.join("lock"));
        let file =
            open().or_else(|_| directory_builder(0o700).recursive(true).create(&self.dir).and_then(|()| open()))?;

        let began = Instant::now();
        while matches!(FileLock::try_lock(&file), Err(TryLockError::WouldBlock)) {
            if began.elapsed() > LOCK_PATIENCE {
                return if waits_on() {
                    FileLock::lock(&file).map(|()| file)
                } else {
                    Err(io::ErrorKind::TimedOut.into())
                };
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(file)
    }

    fn runs_named_in(&self, dir: &Path) -> Vec<StoredRun> {
        let read = |entry: fs::DirEntry| {
            let id = entry.file_name().into_string().ok()?;
            let journal = File::open(self.journal(&id)).ok()?;
            let changed_at = journal.metadata().ok()?.modified().ok()?;
            let first = BufReader::new(journal).lines().next().and_then(Result::ok).unwrap_or_default();
            Some(StoredRun {
                header: serde_json::from_str(&first).unwrap_or_default(),
                changed_at,
                store: self.clone(),
                id,
            })
        };
        let mut all: Vec<_> = fs::read_dir(dir).into_iter().flatten().flatten().filter_map(read).collect();
        all.sort_by(|one, other| (other.changed_at, &other.id).cmp(&(one.changed_at, &one.id)));
        all
    }

    /// All runs, the latest first.
    pub fn runs(&self) -> Vec<StoredRun> {
        self.runs_named_in(&self.dir)
    }

    /// The runs in, above and below a folder that were killed while they wrote. Each is returned once. Needs the lock.
    pub(crate) fn take_interrupted(&self, folder: &Path) -> Vec<StoredRun> {
        let mut all = self.runs_named_in(&self.writing());
        all.retain(|run| {
            let own = run.header.folder.to_path();
            (own.starts_with(folder) || folder.starts_with(own))
                && fs::remove_file(self.writing().join(&run.id)).is_ok()
        });
        all
    }

    /// Whether the limits should be applied, after so many new bytes of originals on the disk of `dir`.
    pub(crate) fn is_due(&self, dir: &Path, new_bytes: u64) -> bool {
        let pruned_at = self.dir.join("pruned").metadata().and_then(|found| found.modified());
        let is_much = |(total, _): (u64, u64)| new_bytes >= PRUNE_EVERY_BYTES.min(total / DISK_SHARE / 64);
        !pruned_at.is_ok_and(|at| age(at) < PRUNE_EVERY) || new_bytes > 0 && file_system_space(dir).is_some_and(is_much)
    }

    /// Applies the limits. Needs the lock.
    pub(crate) fn prune(&self) {
        let mut disks = HashMap::new();
        let mut seen_bytes = HashMap::<_, u64>::new();
        let mut own_bytes = 0;
        for (newer, run) in self.runs().iter().enumerate() {
            if newer >= RUNS_MAX || age(run.changed_at) > AGE_MAX {
                run.forget();
                continue;
            }
            for (kept, bytes) in Vec::from_iter(run.originals()).into_iter().rev() {
                let dir = kept.with_file_name("");
                let Some(disk @ (_, total)) = *disks.entry(dir).or_insert_with_key(|dir| disk_of(dir)) else {
                    continue;
                };
                let seen = seen_bytes.entry(disk).or_default();
                if *seen + bytes > total / DISK_SHARE {
                    drop(fs::remove_file(kept));
                } else {
                    *seen += bytes;
                    own_bytes += if kept.starts_with(&self.dir) { bytes } else { 0 };
                }
            }
        }
        // Without it, the next writer does this again.
        drop(fs::write(self.dir.join("pruned"), own_bytes.to_string()));
    }

    /// Applies the limits if it is time to. Returns about how many bytes could give way on the store's disk.
    pub fn expire(&self) -> u64 {
        if self.dir.exists()
            && self.is_due(&self.dir, 0)
            && let Ok(_lock) = self.lock(|| false)
        {
            self.prune();
        }
        fs::read_to_string(self.dir.join("pruned")).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    /// Whether the store exists, and its disk has less than so many bytes free.
    pub fn is_short_of(&self, bytes: u64) -> bool {
        bytes > 0 && file_system_space(&self.dir).is_some_and(|(_, free)| free < bytes)
    }

    /// Removes the oldest originals until the disk of `dir`, or else of the store, has so many bytes free. Removes none if
    /// all together are not enough.
    pub fn give_way(&self, dir: Option<&Path>, bytes: u64) {
        let dir = dir.unwrap_or(&self.dir);
        let lacking = || file_system_space(dir).map_or(0, |(_, free)| bytes.saturating_sub(free));
        if bytes == 0 || lacking() == 0 {
            return;
        }
        let Ok(_lock) = self.lock(|| false) else { return };

        let disk = disk_of(dir);
        let mut all: Vec<_> = self.runs().iter().rev().flat_map(StoredRun::originals).collect();
        all.retain(|(kept, _)| kept.parent().and_then(disk_of) == disk && linked_id(kept).is_none());
        if all.iter().map(|(_, bytes)| bytes).sum::<u64>() >= lacking() {
            all.iter().take_while(|_| lacking() > 0).for_each(|(kept, _)| drop(fs::remove_file(kept)));
            self.prune();
        }
    }

    /// The time at which originals may last have been removed.
    pub(crate) fn pruned_at(&self) -> Option<SystemTime> {
        self.dir.join("pruned").metadata().ok()?.modified().ok()
    }
}
