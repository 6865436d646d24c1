//! Chooses the commands that lend their slot to a waiting task (rule 27f). It reads only device records, so a
//! coordinator predicts with the same function by which the holder decides.

use super::{AttemptNote, SuspensionCause, listed_attempts, may_borrow, memory_floor_bytes};
use crate::device::{Capacity, DeviceRecord};
use crate::id::{DeviceId, TaskId};
use crate::reservation::{Reservation, ReservationNote};
use crate::service::is_available;
use crate::task::TaskSpec;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Whether a command on this device would lend its slot.
pub(crate) fn has_lenders(has: &Capacity) -> bool {
    listed_attempts(has).any(|(_, note)| note.lends)
}

/// A task that has found no free slot.
pub(crate) struct LoanRequest<'a> {
    spec: &'a TaskSpec,
    job: Option<u64>,
    wanted: Reservation,
    /// Its job has a slot on a device on which it could run.
    has_slot: bool,
    /// The number of long commands that each job has running in the cluster.
    slots_by_job: BTreeMap<u64, u32>,
}

impl<'a> LoanRequest<'a> {
    /// `online` are the records of the devices that are online.
    pub(crate) fn new<'r>(
        spec: &'a TaskSpec,
        job: Option<u64>,
        wanted: Reservation,
        online: impl Iterator<Item = &'r DeviceRecord>,
    ) -> Self {
        let mut request = Self { spec, job, wanted, has_slot: false, slots_by_job: BTreeMap::new() };
        for record in online {
            let running = listed_attempts(&record.capacity).filter(|(_, note)| note.cause.is_none());
            for job in running.filter_map(|(_, note)| note.job) {
                *request.slots_by_job.entry(job).or_default() += 1;
                request.note_slot(record.device, Some(job));
            }
        }
        request
    }

    /// Notes that a task of some job has a slot. The records do not list short tasks.
    pub(crate) fn note_slot(&mut self, device: DeviceId, job: Option<u64>) {
        let only = &self.spec.requirements.only_devices;
        self.has_slot |= job.is_some() && job == self.job && (only.is_empty() || only.contains(&device));
    }

    /// Whether the task's job has a slot on a device on which the task could run.
    pub(crate) const fn has_slot(&self) -> bool {
        self.has_slot
    }

    /// The commands that lend their slots on a device, each with the cause; `None` if the task cannot start there. One command is
    /// enough, unless the task reserves more cores than that frees.
    pub(crate) fn lenders_on(&self, has: &Capacity) -> Option<Vec<(TaskId, SuspensionCause)>> {
        if !is_available(has) || !may_borrow(self.spec) || !self.fits_in_memory(has) {
            return None;
        }

        let mut taken = ReservationNote::of(has).unwrap_or_default().all;
        let mut candidates = Vec::from_iter(listed_attempts(has));
        for (_, lender) in candidates.iter().filter(|(_, note)| note.cause.is_some_and(SuspensionCause::is_loan)) {
            taken.cores_milli = taken.cores_milli.saturating_sub(lender.cores_milli);
        }
        candidates.retain(|(_, note)| note.lends);
        candidates.sort_by_key(|(_, note)| (note.priority, Reverse(self.slots_of(note)), note.suspended_for));

        let mut lenders = Vec::new();
        for (task, note) in candidates {
            let Some(cause) = self.claim_on(&note, lenders.len() as u32) else { continue };
            lenders.push((task, cause));
            taken.cores_milli = taken.cores_milli.saturating_sub(note.cores_milli);
            if self.wanted.fits_beside(taken, Reservation::limit_of(has)) {
                return Some(lenders);
            }
        }
        None
    }

    /// A suspended command keeps its memory, and would have to give way if the task made memory short.
    fn fits_in_memory(&self, has: &Capacity) -> bool {
        let needed = self.wanted.memory_bytes.saturating_add(memory_floor_bytes(has) / 2 * 3);
        has.memory_available_bytes.is_some_and(|free| free >= needed)
    }

    /// Why a command has to lend its slot, if it has to after so many others.
    fn claim_on(&self, lender: &AttemptNote, chosen: u32) -> Option<SuspensionCause> {
        if lender.priority < self.spec.priority {
            return Some(SuspensionCause::Priority);
        }
        let keeps_a_slot = self.slots_of(lender) > chosen + 1;
        (lender.priority == self.spec.priority && !self.has_slot && keeps_a_slot).then_some(SuspensionCause::Share)
    }

    /// The slots of a command's job. A single command is a job of its own.
    fn slots_of(&self, note: &AttemptNote) -> u32 {
        note.job.and_then(|job| self.slots_by_job.get(&job)).copied().unwrap_or(1)
    }
}
