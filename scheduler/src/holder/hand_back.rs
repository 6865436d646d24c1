//! Hands waiting leases back that could start elsewhere (rule 28a).

use crate::coordinator::Coordinator;
use crate::core::{LocalContext, Scheduler};
use crate::device::DeviceRecords;
use crate::id::DeviceId;
use crate::message::MoveOffer;
use crate::placement::{PlacementCandidate, ResourceSupply, fits};
use crate::queue::OrderInputs;
use crate::record::{Fact, LeaseEnd, RefusalGrounds, ReleaseReason};
use crate::store::RecordEntry;
use crate::time::TimeSpan;
use alloc::vec::Vec;

/// The reason with which an unstarted lease is handed back by a busy device.
pub(super) fn too_busy(devices: &DeviceRecords) -> ReleaseReason {
    ReleaseReason::Refused { record_sequence: devices.own().sequence, grounds: RefusalGrounds::Busy }
}

/// The inputs for ordering the leases that wait here.
pub(super) fn scale<'a>(env: &LocalContext, devices: &DeviceRecords, coordinator: &'a Coordinator) -> OrderInputs<'a> {
    OrderInputs { now: env.now(), runs: coordinator.runs(), supply: ResourceSupply::of(&devices.own().capacity) }
}

impl Scheduler {
    /// Handles a coordinator's request to move leases to an idle device: hands back leases of its own that have waited
    /// long here, or will; those whose turn is next first.
    pub(crate) fn handle_move(&mut self, granter: DeviceId, back: MoveOffer) {
        let Some(record) = self.devices.get(back.to) else { return };
        let there = PlacementCandidate::new(record);
        let (now, after) = (self.env.now(), self.env.config().move_after);
        let slots = u64::from(self.devices.own().capacity.max_concurrent_tasks.max(1));
        let mut ahead = TimeSpan::ZERO;
        let mut going = Vec::new();
        for (task, takes) in self.holder.queue.in_order(&scale(&self.env, &self.devices, &self.coordinator)) {
            if going.len() >= back.count as usize {
                break;
            }
            let waits = TimeSpan(ahead.0 / slots);
            ahead.0 += takes.0;
            let Some(run) = self.holder.runs.get(task).filter(|run| run.by == granter) else { continue };
            if now.since(run.started) < after && waits < after {
                continue;
            }
            if self.store.get(task).is_some_and(|entry| fits(entry.spec(), &there) && !has_been_at(entry, back.to)) {
                going.push(task);
            }
        }
        let why = too_busy(&self.devices);
        going.into_iter().for_each(|task| self.release(task, why));
    }
}

/// Whether a device failed the task or gave it back before, so that moving it there is pointless.
fn has_been_at(entry: &RecordEntry, device: DeviceId) -> bool {
    entry.record().facts().any(|fact| match fact {
        Fact::Closed(closed) => {
            closed.by == device && !matches!(&closed.close, LeaseEnd::Finished(outcome) if outcome.is_ok())
        }
        _ => false,
    })
}
