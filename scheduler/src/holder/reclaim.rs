//! Reclaiming and draining: when the owner wants the device back or it is being drained, its work goes elsewhere (rule
//! 27a). The core does not know why or for how long.

use super::LeasePhase;
use crate::core::Scheduler;
use crate::device::DeviceRecords;
use crate::effect::StopReason;
use crate::record::ReleaseReason;
use crate::session::PeerSessions;
use alloc::vec::Vec;

/// Whether the owner, a rule of the owner's or the cluster keeps this device from working.
pub(crate) fn is_blocked(peers: &PeerSessions, devices: &DeviceRecords) -> bool {
    let own = devices.own();
    !own.capacity.blocked.is_empty() || !peers.members().may_run(own.device)
}

impl Scheduler {
    /// Whether anything but its disk keeps this device from working.
    pub(crate) fn is_blocked(&self) -> bool {
        is_blocked(&self.peers, &self.devices)
    }

    /// Handles that this device became available or unavailable. All peers hear it before a lease that is handed back
    /// is leased again.
    pub(crate) fn blocked_changed(&mut self) {
        self.beat_all();
        if self.is_blocked() {
            let waits = |phase| phase == LeasePhase::Waiting;
            let waiting: Vec<_> =
                self.holder.runs.iter().filter(|(_, run)| waits(run.phase)).map(|(task, _)| task).collect();
            waiting.into_iter().for_each(|task| self.release(task, ReleaseReason::Drained));
        }
    }

    /// Stops copies, because the device may now run on battery.
    pub(crate) fn stop_copies(&mut self) {
        self.stop_where(StopReason::Drained, |run| run.is_copy);
    }

    /// Stops all attempts. Those that succeed before they stop count.
    pub(crate) fn reclaim(&mut self) {
        self.stop_where(StopReason::Drained, |_| true);
    }
}
