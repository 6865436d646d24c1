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
    /// Handles a new record of a device, which lists its long commands and their suspensions. `before` is the old list.
    pub(crate) fn follow_suspensions(&mut self, device: DeviceId, before: &[(TaskId, AttemptNote)]) {
        let Some(record) = self.devices.get(device) else { return };
        let state = |note: &AttemptNote| (note.cause, note.wants_copy, note.suspended_for);

        // An attempt that was suspended until now is noted even if the new list lacks it. It may have ended, and its
        // outcome may arrive after this list; meanwhile the time of the suspension must not count toward its timeout.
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
    /// The time before which a lease must not time out after a split; zero if there was no split. The holder may have
    /// suspended the attempt during the split, which only its list of long commands tells. A split ends link by link, so
    /// that list may arrive well after the first answer of another peer.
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
