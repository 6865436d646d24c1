//! Gives a volume to one attempt at a time, and only while this device lists it (rule 35a).

use super::LeasePhase;
use super::run::released;
use crate::core::Scheduler;
use crate::effect::StopReason;
use crate::id::TaskId;
use crate::volume::volume_permission;
use alloc::string::String;
use alloc::vec::Vec;

impl Scheduler {
    fn volume_of(&self, task: TaskId) -> Option<&String> {
        volume_permission(self.store.get(task)?.spec())
    }

    /// Whether an attempt of another task has the volume that this one needs.
    pub(super) fn is_volume_held(&self, task: TaskId) -> bool {
        let Some(volume) = self.volume_of(task) else { return false };
        let mut started = self.holder.runs.iter().filter(|(_, run)| run.phase != LeasePhase::Waiting);
        started.any(|(other, _)| other != task && self.volume_of(other) == Some(volume))
    }

    /// Returns the leases whose volume this device no longer lists.
    pub(crate) fn stop_without_volume(&mut self) {
        let listed = &self.devices.own().capacity.permissions;
        let is_gone = |task| self.volume_of(task).is_some_and(|volume| !listed.contains(volume));
        let runs = self.holder.runs.iter().filter(|(task, _)| is_gone(*task));
        for (task, phase) in Vec::from_iter(runs.map(|(task, run)| (task, run.phase))) {
            match phase {
                LeasePhase::Waiting => self.release(task, released(StopReason::Drained)),
                LeasePhase::Running => self.holder.stop(task, StopReason::Drained, &mut self.agenda),
                LeasePhase::Stopping(_) => {}
            }
        }
    }
}
