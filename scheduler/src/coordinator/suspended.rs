//! Follows the suspensions that holders list in their records. Suspended time counts toward no timeout and no estimate,
//! and a repeatable command gets a copy when its holder asks for one (rules 27d, 27e).

use super::may_run_twice_on;
use super::next_action::DecisionInputs;
use super::straggler::may_copy;
use crate::core::Scheduler;
use crate::device::DeviceRecords;
use crate::id::{DeviceId, TaskId};
use crate::record::LeasedFact;
use crate::suspension::{AttemptNote, listed_attempts, suspends_commands};
use crate::time::MonoTime;

/// The holder's note about a lease, if its attempt is suspended.
pub(crate) fn suspension_of(devices: &DeviceRecords, task: TaskId, lease: &LeasedFact) -> Option<AttemptNote> {
    AttemptNote::of(&devices.get(lease.to)?.capacity, task, lease.epoch).filter(|note| note.cause.is_some())
}

impl Scheduler {
    /// Handles the new list of a device's long commands.
    pub(crate) fn follow_suspensions(&mut self, device: DeviceId, before: &[(TaskId, AttemptNote)]) {
        let Some(record) = self.devices.get(device) else { return };
        let state = |note: &AttemptNote| (note.cause, note.wants_copy, note.suspended_for);

        // The end of a suspended attempt may arrive after the list that no longer has it.
        let was_suspended = before.iter().copied().filter(|(_, note)| note.cause.is_some());
        let changed = listed_attempts(&record.capacity).filter(|(task, note)| {
            let earlier = before.iter().find(|(other, _)| other == task);
            state(note) != earlier.map(|(_, note)| state(note)).unwrap_or_default()
        });

        for (task, note) in was_suspended.chain(changed) {
            if let Some(entry) = self.store.get_mut(task) {
                entry.note_suspension(&note, self.env.now());
                self.agenda.recheck(task);
            }
        }
    }
}

impl DecisionInputs<'_> {
    /// Until when the holder's list may lack a suspension that began during a split; zero if there was no split. A split
    /// ends link by link, so the list may come well after the first answer of another peer.
    pub(super) fn list_expected_by(&self, lease: &LeasedFact) -> MonoTime {
        let reunited = self.peers.returned().unwrap_or_default().max(self.peers.heard_of());
        let has_list = || self.devices.get(lease.to).is_some_and(|record| suspends_commands(&record.capacity));
        if reunited > MonoTime(0) && has_list() { reunited + self.env.config().overrun } else { MonoTime(0) }
    }

    /// Whether the attempt under a lease is suspended, and should get a copy meanwhile.
    pub(super) fn needs_stand_in(&self, lease: &LeasedFact) -> bool {
        suspension_of(self.devices, self.task, lease).is_some_and(|note| note.wants_copy)
            && self.devices.get(lease.to).is_some_and(|there| may_run_twice_on(self.env, self.entry, &there.capacity))
            && may_copy(self.env, self.peers, self.entry)
    }
}
