//! Deletes kept work directories when their task's files are removed, and when the disk needs room.

use rc_node_driver::hooks::{DiskCache, TaskObserver};
use rc_node_model::task::removal::{is_removed, removed_round};
use rc_node_workdirs::KeptDirs;
use rc_scheduler::{Fact, SchedulerView, TaskId};

/// The kept work directories, as the driver sees them.
pub(crate) struct WorkDirCleaner(pub(crate) KeptDirs);

impl TaskObserver for WorkDirCleaner {
    fn fact_stored(&mut self, task: TaskId, fact: &Fact, view: SchedulerView<'_>) {
        if removed_round(fact).is_some() && self.0.has(task) && view.record(task).is_none_or(is_removed) {
            let kept = self.0.clone();
            tokio::task::spawn_blocking(move || kept.remove(&[task]));
        }
    }
}

/// Originals are the files that runs have replaced or removed, which are kept for `undo`.
impl DiskCache for WorkDirCleaner {
    fn evictable_bytes(&self) -> u64 {
        self.0.original_bytes()
    }

    fn trim(&self, expire: bool) {
        // Asks for no extra bytes, and so only enforces the limits on the kept directories.
        self.0.make_room(0);
        if expire {
            self.0.expire_originals();
        }
    }
}
