//! A device as the placing device sees it: its gossiped record and what the caller knows beyond it.

use crate::device::DeviceRecord;

/// A device that may get the task. If a device appears twice, the better candidate counts.
#[derive(Clone, Copy, Debug)]
pub struct PlacementCandidate<'a> {
    /// Its latest record.
    pub record: &'a DeviceRecord,
    /// Leases that the caller granted and the record does not show yet; they count as active.
    pub leased_unseen: u32,
    /// Whether the device is online for the caller.
    pub reachable: bool,
    /// Whether the device refused this task, and has published no newer record since.
    pub refused: bool,
    /// Whether the cluster lets it run tasks, whatever its record says.
    pub may_run: bool,
}

impl<'a> PlacementCandidate<'a> {
    /// A reachable device about which only its record is known.
    #[must_use]
    pub const fn new(record: &'a DeviceRecord) -> Self {
        Self { record, leased_unseen: 0, reachable: true, refused: false, may_run: true }
    }

    /// Running attempts, including leases that the record does not show yet.
    #[must_use]
    pub const fn active_tasks(&self) -> u32 {
        self.record.active_tasks.saturating_add(self.leased_unseen)
    }
}
