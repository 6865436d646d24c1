//! Counts the records that would be lost with this device, for an owner who wants to take it out of the cluster.

use super::SchedulerView;
use crate::id::DeviceId;

impl SchedulerView<'_> {
    /// The number of records here of which no other member is known to have everything. After a start, this is known
    /// of an ended task only once this device leaves the cluster, because then the others are asked.
    #[must_use]
    pub fn only_here(&self) -> usize {
        let core = self.core();
        let others: alloc::collections::BTreeSet<_> =
            core.peers.members().present().filter(|id| *id != core.env.me()).collect();
        let is_other = |device: &DeviceId| others.contains(device);
        let hot = core.store.entries().values().filter(|entry| !entry.complete_replicas().any(|id| is_other(&id)));
        let table = core.store.cold();
        let cold =
            table.iter().filter(|(_, cold)| !cold.is_tombstone && !table.locations(cold).stored.iter().any(is_other));
        hot.count() + cold.count()
    }
}
