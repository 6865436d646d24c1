//! Removes the runs that are older than seven days. An original is often the only copy of a file, so no limit of number or
//! space applies; `eviction.rs` has the rule for a full disk.

use crate::age::{AgeLedger, ClockSample, CountedAge};
use crate::run::StoredRun;
use crate::store::UndoStore;
use rc_node_base::durable::{self, Survives};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

const AGE_MAX: Duration = Duration::from_hours(7 * 24);
/// A journal waits so long for a disk that has its originals, so that they can be removed.
const AWAY_AGE_MAX: Duration = Duration::from_hours(365 * 24);
/// Looking for old runs reads all journals, so it waits for this time.
const PRUNE_EVERY: Duration = Duration::from_hours(1);

impl UndoStore {
    fn byte_count(&self) -> PathBuf {
        self.dir.join("pruned")
    }

    /// Makes the next call of [`Self::expire`] count the bytes of the originals again.
    pub(crate) fn forget_byte_count(&self) {
        drop(fs::remove_file(self.byte_count()));
    }

    /// Whether it is time to look for old runs.
    pub(crate) fn is_due(&self) -> bool {
        let Ok(pruned_at) = self.byte_count().metadata().and_then(|found| found.modified()) else { return true };
        pruned_at.elapsed().unwrap_or_else(|ahead| ahead.duration()) >= PRUNE_EVERY
    }

    /// Removes the old runs, and counts the bytes of the others. Needs the lock. `near` may be a folder that has moved.
    pub(crate) fn prune(&self, near: &Path) {
        let runs = self.runs();
        self.count_ages(&runs);

        let mut own_bytes = 0;
        for mut run in runs {
            if run.age <= AGE_MAX {
                let in_store = run.own_files().into_iter().filter(|(kept, _)| kept.starts_with(&self.dir));
                own_bytes += in_store.map(|(_, bytes)| bytes).sum::<u64>();
                continue;
            }

            run.follow_originals(near);
            if run.forget().is_err() && run.age > AWAY_AGE_MAX {
                drop(run.remove_journal());
            }
        }

        // Without it, the next writer does this again.
        drop(fs::write(self.byte_count(), own_bytes.to_string()));
    }

    fn count_ages(&self, runs: &[StoredRun]) {
        let counted = runs.iter().map(|run| (run.id.clone(), CountedAge { changed_at: run.changed_at, age: run.age }));
        let ledger = AgeLedger { counted_at: ClockSample::now(), runs: counted.collect() };
        if let Ok(json) = serde_json::to_vec(&ledger) {
            // Without the file, runs only stay longer.
            drop(durable::replace(&self.ages(), &json, 0o600, Survives::Crash));
        }
    }

    /// Removes the old runs if it is time to. Returns about how many bytes the originals take on the store's disk.
    pub fn expire(&self) -> u64 {
        if self.dir.exists()
            && self.is_due()
            && let Ok(_lock) = self.lock(|| false)
        {
            self.prune(&self.dir);
        }
        fs::read_to_string(self.byte_count()).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
    }
}
