//! Keeps the facts about the start of this node that status reports show.

use rc_node_base::clock;
use rc_scheduler::{MonoTime, SchedulerView, TimeSpan};

/// When the node started, and what it found on disk.
#[derive(Debug)]
pub struct BootSummary {
    started: MonoTime,
    disk_found: Vec<String>,
    /// Running time of earlier starts that is missing from the scheduler's count, because it saves that count rarely.
    ran_unsaved: TimeSpan,
}

impl BootSummary {
    /// `ran_least` is a lower bound of this device's running time, over all its starts.
    pub fn new(view: SchedulerView<'_>, disk_found: Vec<String>, ran_least: TimeSpan) -> Self {
        Self { started: clock::now().mono, disk_found, ran_unsaved: TimeSpan(ran_least.0.saturating_sub(view.ran().0)) }
    }

    pub(crate) fn uptime_s(&self) -> u64 {
        clock::now().mono.since(self.started).as_ms() / 1000
    }

    /// Descriptions of the damage that was found on disk.
    pub(crate) fn disk_found(&self) -> &[String] {
        &self.disk_found
    }

    /// The running time of this device, over all its starts.
    pub(crate) fn ran(&self, view: SchedulerView<'_>) -> TimeSpan {
        TimeSpan(view.ran().0.saturating_add(self.ran_unsaved.0))
    }
}
