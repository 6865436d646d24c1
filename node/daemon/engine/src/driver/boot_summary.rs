//! Keeps what reports say about the start of this node.

use rc_node_base::clock;
use rc_scheduler::{MonoTime, SchedulerView, TimeSpan};

/// When the node started, and what it found on disk.
#[derive(Debug)]
pub(crate) struct BootSummary {
    started: MonoTime,
    disk_found: Vec<String>,
    /// Running time of earlier starts that the scheduler had not saved.
    ran_unsaved: TimeSpan,
}

impl BootSummary {
    /// `ran_least` is the time for which this device has run at least, over all its starts.
    pub(crate) fn new(view: SchedulerView<'_>, disk_found: Vec<String>, ran_least: TimeSpan) -> Self {
        Self { started: clock::now().mono, disk_found, ran_unsaved: TimeSpan(ran_least.0.saturating_sub(view.ran().0)) }
    }

    pub(super) fn uptime_s(&self) -> u64 {
        clock::now().mono.since(self.started).as_ms() / 1000
    }

    /// Damage found on disk, in words.
    pub(super) fn disk_found(&self) -> &[String] {
        &self.disk_found
    }

    /// The running time of this device, over all its starts.
    pub(super) fn ran(&self, view: SchedulerView<'_>) -> TimeSpan {
        TimeSpan(view.ran().0.saturating_add(self.ran_unsaved.0))
    }
}
