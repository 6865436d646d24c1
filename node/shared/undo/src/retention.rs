//! Decides how long originals stay. An original is often the only copy of a file, so the limits of number and space
//! spare the runs that the user is most likely to undo. Those go only when they are old, or when a disk is full.

use crate::age::{AgeLedger, ClockSample, CountedAge};
use crate::format::linked_id;
use crate::run::StoredRun;
use crate::store::UndoStore;
use rc_node_base::disk_space::file_system_space;
use rc_node_base::durable::{self, Survives};
use rc_node_base::file_system::file_id;
use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const AGE_MAX: Duration = Duration::from_hours(7 * 24);
/// A journal waits so long for a disk that has its originals, so that they can be removed.
const AWAY_AGE_MAX: Duration = Duration::from_hours(365 * 24);
const RUNS_MAX: usize = 1_000;
/// The originals of superseded runs take at most one part in this many of their disk.
const DISK_SHARE: u64 = 10;
/// Applying the limits reads all journals, so it waits for this time or this many new bytes.
const PRUNE_EVERY: Duration = Duration::from_hours(1);
const PRUNE_EVERY_BYTES: u64 = 64 << 20;

/// Identifies a file system: by its number where the system tells, and by its size.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct DiskIdentity {
    number: Option<u64>,
    total_bytes: u64,
}

fn disk_of(dir: &Path) -> Option<DiskIdentity> {
    let number = file_id(&dir.metadata().ok()?).map(|(disk, _)| disk);
    Some(DiskIdentity { number, total_bytes: file_system_space(dir)?.0 })
}

/// Counts originals against the share of their disk.
#[derive(Default)]
struct DiskShares {
    disk_of_dir: HashMap<PathBuf, Option<DiskIdentity>>,
    used_bytes: HashMap<DiskIdentity, u64>,
}

impl DiskShares {
    /// Counts an original if it fits.
    fn admit(&mut self, kept: &Path, bytes: u64) -> bool {
        let disk = self.disk_of_dir.entry(kept.with_file_name("")).or_insert_with_key(|dir| disk_of(dir));
        let Some(disk) = *disk else { return true };

        let used = self.used_bytes.entry(disk).or_default();
        let fits = *used + bytes <= disk.total_bytes / DISK_SHARE;
        if fits {
            *used += bytes;
        }
        fits
    }
}

/// The ids of the runs that no limit of number or space applies to: the latest of each folder, the undos after it, runs
/// that are only partly undone, and runs that go on. `runs` begins with the latest.
fn protected_ids(runs: &[StoredRun]) -> HashSet<String> {
    let mut protected = HashSet::new();
    let mut seen_folders = HashSet::new();
    for run in runs {
        let folder = (&run.header.folder.0, run.header.folder_id.map(|id| id.inode));
        if !seen_folders.contains(&folder) || run.is_running() {
            protected.insert(run.id.clone());
        }
        protected.extend(run.header.takes_back.clone());

        if !run.header.is_undo && !run.is_undone {
            seen_folders.insert(folder);
        }
    }
    protected
}

impl UndoStore {
    /// Whether the limits should be applied, after so many new bytes of originals on the disk of `dir`.
    pub(crate) fn is_due(&self, dir: &Path, new_bytes: u64) -> bool {
        let Some(pruned_at) = self.pruned_at() else { return true };
        if pruned_at.elapsed().unwrap_or_else(|ahead| ahead.duration()) >= PRUNE_EVERY {
            return true;
        }

        let is_much = |(total, _): (u64, u64)| new_bytes >= PRUNE_EVERY_BYTES.min(total / DISK_SHARE / 64);
        new_bytes > 0 && file_system_space(dir).is_some_and(is_much)
    }

    /// Applies the limits. Needs the lock. `near` may be a folder that has moved.
    pub(crate) fn prune(&self, near: &Path) {
        let runs = self.runs();
        self.count_ages(&runs);

        let protected = protected_ids(&runs);
        let mut shares = DiskShares::default();
        let mut own_bytes = 0;
        for (newer, mut run) in runs.into_iter().enumerate() {
            run.follow_originals(near);
            let is_protected = protected.contains(&run.id);
            if run.age > AGE_MAX || (newer >= RUNS_MAX && !is_protected) {
                if run.forget().is_err() && run.age > AWAY_AGE_MAX {
                    drop(run.remove_journal());
                }
                continue;
            }

            for (kept, bytes) in run.own_files().into_iter().rev() {
                if !is_protected && !shares.admit(&kept, bytes) {
                    drop(fs::remove_file(kept));
                } else if kept.starts_with(&self.dir) {
                    own_bytes += bytes;
                }
            }
        }

        // Without it, the next writer does this again.
        drop(fs::write(self.dir.join("pruned"), own_bytes.to_string()));
    }

    fn count_ages(&self, runs: &[StoredRun]) {
        let counted = runs.iter().map(|run| (run.id.clone(), CountedAge { changed_at: run.changed_at, age: run.age }));
        let ledger = AgeLedger { counted_at: ClockSample::now(), runs: counted.collect() };
        if let Ok(json) = serde_json::to_vec(&ledger) {
            // Without the file, runs only stay longer.
            drop(durable::replace(&self.ages(), &json, 0o600, Survives::Crash));
        }
    }

    /// Applies the limits if it is time to. Returns about how many bytes could give way on the store's disk.
    pub fn expire(&self) -> u64 {
        if self.dir.exists()
            && self.is_due(&self.dir, 0)
            && let Ok(_lock) = self.lock(|| false)
        {
            self.prune(&self.dir);
        }
        fs::read_to_string(self.dir.join("pruned")).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    /// Whether the store exists, and its disk has less than so many bytes free.
    pub fn is_short_of(&self, bytes: u64) -> bool {
        bytes > 0 && file_system_space(&self.dir).is_some_and(|(_, free)| free < bytes)
    }

    /// The same, and the store has originals that would have to go.
    pub fn would_give_way(&self, bytes: u64) -> bool {
        let has_originals = |run: &StoredRun| run.own_files().iter().any(|(kept, _)| kept.starts_with(&self.dir));
        self.is_short_of(bytes) && self.runs().iter().any(has_originals)
    }

    /// Whether a directory is on the store's disk.
    pub fn shares_disk_with(&self, dir: &Path) -> bool {
        disk_of(dir) == disk_of(&self.dir)
    }

    /// Removes originals until the disk of `dir`, or else of the store, has so many bytes free: the oldest first, and the
    /// protected ones last. Removes none if all together are not enough.
    pub fn give_way(&self, dir: Option<&Path>, bytes: u64) {
        let dir = dir.unwrap_or(&self.dir);
        let lacking = || file_system_space(dir).map_or(0, |(_, free)| bytes.saturating_sub(free));
        if bytes == 0 || lacking() == 0 {
            return;
        }
        let Ok(_lock) = self.lock(|| false) else { return };

        let near = dir.canonicalize().unwrap_or_default();
        let mut runs = self.runs();
        let protected = protected_ids(&runs);
        runs.reverse();
        runs.sort_by_key(|run| protected.contains(&run.id));
        for run in &mut runs {
            run.follow_originals(&near);
        }

        let disk = disk_of(dir);
        let mut all: Vec<_> = runs.iter().flat_map(StoredRun::own_files).collect();
        all.retain(|(kept, _)| kept.parent().and_then(disk_of) == disk && linked_id(kept).is_none());
        if all.iter().map(|(_, bytes)| bytes).sum::<u64>() < lacking() {
            return;
        }

        for (kept, _) in all.iter().take_while(|_| lacking() > 0) {
            drop(fs::remove_file(kept));
        }
        self.prune(&near);
    }

    /// The time at which originals may last have been removed.
    pub(crate) fn pruned_at(&self) -> Option<SystemTime> {
        self.dir.join("pruned").metadata().ok()?.modified().ok()
    }
}
