//! Which devices have which facts of a record, as far as this device knows.

use crate::id::DeviceId;
use crate::invariant::{InvariantViolation, check};
use crate::record::SlotSet;
use alloc::format;
use smallvec::SmallVec;

/// The replicas of a record, as the slots whose facts each device has.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReplicaStates {
    /// The slots on this device's disk.
    here: SlotSet,
    others: SmallVec<ReplicaState, 2>,
}

/// The parts of a record that another device has.
#[derive(Clone, Copy, Debug)]
struct ReplicaState {
    device: DeviceId,
    /// The slots on its disk.
    stored: SlotSet,
    /// The slots sent in this session and not yet acknowledged.
    sent: SlotSet,
    /// The task is being sent to it, until it has it or the session ends.
    coming: bool,
    /// The task may be batched for it, to be sent or announced.
    waits: bool,
    /// It has the task. Never reset, even while it is unclear which facts it has stored.
    has: bool,
}

impl ReplicaStates {
    fn get(&self, device: DeviceId) -> Option<&ReplicaState> {
        self.others.iter().find(|other| other.device == device)
    }

    /// The replica at `device`, created if there is none.
    fn at(&mut self, device: DeviceId) -> &mut ReplicaState {
        let at = self.others.iter().position(|other| other.device == device).unwrap_or_else(|| {
            self.others.push(ReplicaState { device, stored: 0, sent: 0, coming: false, waits: false, has: false });
            self.others.len() - 1
        });
        &mut self.others[at]
    }

    /// The slots on this device's disk.
    pub(crate) const fn here(&self) -> SlotSet {
        self.here
    }

    /// The slots that another device has on its disk.
    pub(crate) fn stored_by(&self, device: DeviceId) -> SlotSet {
        self.get(device).map_or(0, |other| other.stored)
    }

    /// The slots that another device has on its disk or was sent in this session.
    pub(super) fn given_to(&self, device: DeviceId) -> SlotSet {
        self.get(device).map_or(0, |other| other.stored | other.sent)
    }

    /// The other devices that have the task.
    pub(crate) fn devices(&self) -> impl Iterator<Item = DeviceId> {
        self.others.iter().filter(|other| other.has).map(|other| other.device)
    }

    /// The other devices that have the task or are being sent it.
    pub(crate) fn expected(&self) -> impl Iterator<Item = DeviceId> {
        self.others.iter().filter(|other| other.has || other.coming).map(|other| other.device)
    }

    /// The other devices that have all these slots on their disks.
    pub(crate) fn with_all(&self, slots: SlotSet) -> impl Iterator<Item = DeviceId> {
        self.others.iter().filter(move |other| other.stored & slots == slots).map(|other| other.device)
    }

    /// The other devices that have any of these slots on their disks.
    pub(crate) fn with_any(&self, slots: SlotSet) -> impl Iterator<Item = DeviceId> {
        self.others.iter().filter(move |other| other.stored & slots != 0).map(|other| other.device)
    }

    /// Whether a slot is on no disk, as far as this device knows.
    pub(super) fn is_nowhere(&self, slot: usize) -> bool {
        (self.others.iter().fold(self.here, |all, other| all | other.stored)) & 1 << slot == 0
    }

    /// Notes that slots are on this device's disk.
    pub(super) const fn note_here(&mut self, slots: SlotSet) {
        self.here |= slots;
    }

    /// Notes that a device has these slots on its disk; returns whether the task is new there.
    pub(crate) fn note_stored(&mut self, device: DeviceId, slots: SlotSet) -> bool {
        let other = self.at(device);
        other.stored |= slots;
        !core::mem::replace(&mut other.has, true)
    }

    /// Notes that a device has exactly these slots on its disk; returns whether that is news.
    pub(super) fn note_exact(&mut self, device: DeviceId, slots: SlotSet) -> bool {
        let other = self.at(device);
        other.has = true;
        core::mem::replace(&mut other.stored, slots) != slots
    }

    /// Notes that a device has the task, and drops what it was known to have stored and was sent, but for these slots.
    pub(super) fn start_over(&mut self, device: DeviceId, stored: SlotSet) {
        let other = self.at(device);
        (other.stored, other.sent, other.has) = (stored, 0, true);
    }

    /// A device may have lost what it had stored: it is sent everything that is not in flight to it.
    pub(crate) fn doubt(&mut self, device: DeviceId) {
        self.at(device).stored = 0;
    }

    /// Slots may not have reached a device: it is sent them again.
    pub(crate) fn send_again(&mut self, device: DeviceId, slots: SlotSet) {
        let other = self.at(device);
        other.stored &= !slots;
        other.sent &= !slots;
    }

    /// Notes that slots are in flight to a device.
    pub(crate) fn note_sent(&mut self, device: DeviceId, slots: SlotSet) {
        self.at(device).sent |= slots;
    }

    /// Notes that a slot is not in flight to a device any more.
    pub(super) fn note_arrived(&mut self, device: DeviceId, slot: u8) {
        self.at(device).sent &= !(1 << slot);
    }

    /// Notes that nothing is in flight to a device any more; without a session, the task is not being sent to it.
    pub(crate) fn unsend(&mut self, device: DeviceId, is_in_session: bool) {
        let other = self.at(device);
        other.sent = 0;
        other.coming &= is_in_session;
    }

    /// Notes that facts are about to be sent to a device, and whether the task comes with them.
    pub(crate) fn note_coming(&mut self, device: DeviceId, with_task: bool) {
        self.at(device).coming |= with_task;
    }

    /// Notes that the task may be batched for a device.
    pub(crate) fn note_batched(&mut self, device: DeviceId) {
        self.at(device).waits = true;
    }

    /// Whether the task may be batched for a device.
    pub(crate) fn is_batched(&self, device: DeviceId) -> bool {
        self.get(device).is_some_and(|other| other.waits)
    }

    /// Notes that the task is not batched for a device any more; returns whether it may have been.
    pub(crate) fn unbatch(&mut self, device: DeviceId) -> bool {
        let other = self.others.iter_mut().find(|other| other.device == device);
        other.is_some_and(|other| core::mem::take(&mut other.waits))
    }

    /// Marks a slot as stored nowhere, here included, because it is free or has another fact.
    pub(super) fn clear(&mut self, slot: usize) {
        let bit = !(1 << slot);
        self.here &= bit;
        for other in &mut self.others {
            other.stored &= bit;
            other.sent &= bit;
        }
    }

    /// Checks that nobody has a slot that is free.
    pub(super) fn check(&self, all: SlotSet) -> Result<(), InvariantViolation> {
        check(self.here & !all == 0, || "free slots are durable".into())?;
        for other in &self.others {
            check((other.stored | other.sent) & !all == 0, || format!("{} has stored free slots", other.device))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_has_a_task_from_the_first_fact_on() {
        let (one, other, mut replicas) = (DeviceId([1; 16]), DeviceId([2; 16]), ReplicaStates::default());
        replicas.note_coming(other, true);
        assert_eq!((replicas.devices().count(), replicas.expected().count()), (0, 1));
        assert!(replicas.note_stored(one, 0b01) && !replicas.note_stored(one, 0b10));
        replicas.doubt(one);
        assert_eq!((replicas.stored_by(one), replicas.devices().next()), (0, Some(one)), "it still has the task");
        replicas.unsend(other, false);
        assert_eq!(replicas.expected().count(), 1, "the session has ended before the task was there");
    }

    #[test]
    fn a_free_slot_is_nowhere() {
        let (peer, mut replicas) = (DeviceId([1; 16]), ReplicaStates::default());
        replicas.note_here(0b11);
        replicas.note_sent(peer, 0b11);
        replicas.note_stored(peer, 0b10);
        assert!(replicas.check(0b01).is_err() && !replicas.is_nowhere(1));
        replicas.clear(1);
        assert!(replicas.check(0b01).is_ok() && replicas.is_nowhere(1));
        assert_eq!((replicas.here(), replicas.given_to(peer)), (0b01, 0b01));
    }
}
