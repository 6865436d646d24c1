//! Reclaiming and draining: when the owner wants the device back or it is being drained, its work goes elsewhere (rule
//! 27a). While the device only rests, its commands are suspended instead (rule 27d).
//!
//! A device *rests* while heat, its battery, its charger or its owner's hours forbid all work.

use super::LeasePhase;
use crate::core::Scheduler;
use crate::device::DeviceRecords;
use crate::effect::StopReason;
use crate::record::ReleaseReason;
use crate::session::PeerSessions;
use crate::suspension::{SuspensionCause, may_rest};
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

    /// Handles a change in whether this device is blocked. The heartbeats go out before the waiting leases are handed
    /// back, so that no coordinator leases such a task to this device again.
    pub(crate) fn blocked_changed(&mut self) {
        self.beat_all();
        if self.is_blocked() {
            let waiting = self.holder.runs.iter().filter(|(_, run)| run.phase == LeasePhase::Waiting);
            let waiting: Vec<_> = waiting.map(|(task, _)| task).collect();
            for task in waiting {
                self.release(task, ReleaseReason::Drained);
            }
        }
    }

    /// Stops copies, because the device may now run on battery. A copy that races a suspended original stays, because
    /// it may have done more of the work than the original (rule 27e).
    pub(crate) fn stop_copies(&mut self) {
        self.stop_where(StopReason::Drained, |run| run.is_copy && !run.is_racing);
    }

    /// Suspends the commands that are at work, and stops all other attempts.
    pub(crate) fn begin_rest(&mut self) {
        for task in self.holder.runs.running() {
            let stays = self.store.get(task).is_some_and(|entry| may_rest(entry.spec()));
            if stays && self.holder.is_at_work(task) {
                self.suspend(task, SuspensionCause::Policy);
            } else {
                self.holder.stop(task, StopReason::Drained, &mut self.agenda);
            }
        }
    }

    /// Resumes the resting commands. If the owner has lowered the limit of tasks meanwhile, those with the least run
    /// time stay suspended until a slot is free, as if they had lent their slots to the one with the most (rule 27f).
    pub(crate) fn end_rest(&mut self) {
        let capacity = &self.devices.own().capacity;
        let slots = if capacity.has_task_limit() { capacity.max_concurrent_tasks } else { u32::MAX };
        let mut resting = self.holder.suspended_by(SuspensionCause::Policy);
        resting.sort_by_key(|task| self.holder.run_time(*task, self.env.now()));
        let Some(&longest_running) = resting.last() else { return };

        for task in resting {
            // Each further lender lowers `occupied_slots` by one.
            if self.holder.occupied_slots(slots) > slots && self.holder.lenders().all(|lender| lender != task) {
                self.lend(task, SuspensionCause::Share, longest_running);
            }
            self.lift_suspension(task, SuspensionCause::Policy);
        }
    }

    /// Stops all attempts. An attempt that succeeds before it stops still counts.
    pub(crate) fn reclaim(&mut self) {
        self.stop_where(StopReason::Drained, |_| true);
    }
}
