//! The leases held by this device, counted by coordinator: the counts are needed for every grant, so they are
//! maintained and not searched.

use super::{HeldLease, LeasePhase};
use crate::id::{DeviceId, TaskId};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Held leases by task. The coordinator of a lease does not change while it is held, so only `insert` and `remove` have
/// to update the counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeldLeases {
    runs: BTreeMap<TaskId, HeldLease>,
    /// The number of leases of each coordinator that has any.
    by: BTreeMap<DeviceId, u32>,
}

impl HeldLeases {
    /// Adds a lease, replacing one of the same task.
    pub(crate) fn insert(&mut self, task: TaskId, run: HeldLease) {
        *self.by.entry(run.by).or_default() += 1;
        if let Some(old) = self.runs.insert(task, run) {
            self.uncount(old.by);
        }
    }

    /// Removes a lease.
    pub(crate) fn remove(&mut self, task: TaskId) -> Option<HeldLease> {
        let run = self.runs.remove(&task)?;
        self.uncount(run.by);
        Some(run)
    }

    fn uncount(&mut self, by: DeviceId) {
        if let Some(count) = self.by.get_mut(&by) {
            *count -= 1;
            if *count == 0 {
                self.by.remove(&by);
            }
        }
    }

    /// The lease of a task.
    pub(crate) fn get(&self, task: TaskId) -> Option<&HeldLease> {
        self.runs.get(&task)
    }

    /// The lease of a task, mutable; its coordinator must not change.
    pub(crate) fn get_mut(&mut self, task: TaskId) -> Option<&mut HeldLease> {
        self.runs.get_mut(&task)
    }

    /// All leases, by task.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (TaskId, &HeldLease)> {
        self.runs.iter().map(|(task, run)| (*task, run))
    }

    /// The tasks whose attempts have started and were not told to stop.
    pub(super) fn running(&self) -> Vec<TaskId> {
        self.iter().filter(|(_, run)| run.phase == LeasePhase::Running).map(|(task, _)| task).collect()
    }

    /// All leases, mutable.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (TaskId, &mut HeldLease)> {
        self.runs.iter_mut().map(|(task, run)| (*task, run))
    }

    /// The number of leases.
    pub(crate) fn len(&self) -> usize {
        self.runs.len()
    }

    /// The number of leases granted by this coordinator.
    pub(crate) fn count_of(&self, granter: DeviceId) -> u32 {
        self.by.get(&granter).copied().unwrap_or(0)
    }

    /// The counts, for the invariant check.
    pub(crate) const fn counts(&self) -> &BTreeMap<DeviceId, u32> {
        &self.by
    }
}
