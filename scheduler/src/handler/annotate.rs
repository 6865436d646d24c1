//! Adds the node's own facts to records (rule 6a). The core stores and replicates them, and does not know their meaning.

use crate::core::Scheduler;
use crate::id::TaskId;
use crate::record::{Fact, FactKind};
use crate::time::ClockTimes;
use crate::view::SchedulerView;

impl Scheduler {
    /// Adds each fact to the record of its task. It is an input like those of [`Scheduler::handle`]. Ignores tasks
    /// without a record on this device, and kinds of facts that the core interprets.
    pub fn annotate(&mut self, now: ClockTimes, annotations: impl IntoIterator<Item = (TaskId, Fact)>) {
        self.advance(now);
        for (task, fact) in annotations {
            let is_opaque = matches!(fact, Fact::Unknown { kind, .. } if FactKind::is_free(kind));
            if is_opaque && self.store.keeps(task) {
                self.learn(None, task, fact);
            }
        }
        self.finish();
    }
}

impl SchedulerView<'_> {
    /// Whether all facts of the task that this device knows are on its disk.
    #[must_use]
    pub fn is_saved(&self, task: TaskId) -> bool {
        let core = self.core();
        !core.replication.has_late_facts(task) && core.store.get(task).is_none_or(|entry| entry.is_saved())
    }
}
