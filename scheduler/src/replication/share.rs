//! Gives records to a device that the node has chosen, because it has their blobs (rule 14b).

use super::{LoadPurpose, RecordReplicator};
use crate::core::Scheduler;
use crate::id::{DeviceId, TaskId};
use crate::time::ClockTimes;

impl Scheduler {
    /// Sends the records of these tasks to a device, which is a replica from then on. Does nothing unless the device is
    /// online and stores tasks of others. Counts as an input: see [`Self::handle`].
    pub fn share(&mut self, now: ClockTimes, tasks: &[TaskId], device: DeviceId) {
        self.advance(now);
        if self.peers.is_in_session(device) && self.peers.members().replica_hosts().any(|host| host == device) {
            tasks.iter().for_each(|task| self.replicator().share(*task, device));
        }
        self.finish();
    }
}

impl RecordReplicator<'_> {
    pub(super) fn share(&mut self, task: TaskId, device: DeviceId) {
        if let Some(entry) = self.store.get_mut(task) {
            entry.replicas_mut().note_coming(device, true);
            self.agenda.recheck(task);
        } else {
            self.replication.loads.request(self.store, task, LoadPurpose::Share(device));
        }
    }
}
