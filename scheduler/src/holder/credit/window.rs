//! Computes how many leases this device accepts, and how they are divided among the coordinators that want some.
//! Changes nothing.
//!
//! That number is the device's *window* (rule 28).

use crate::coordinator::Coordinator;
use crate::core::{LocalContext, Scheduler};
use crate::device::DeviceRecords;
use crate::holder::LeaseHolder;
use crate::holder::share::{CapacityClaim, share_out};
use crate::id::DeviceId;
use crate::time::TimeSpan;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Most leases held, whatever the rate.
const WINDOW_MAX: u32 = 4_096;

/// Borrows the parts from which the number of leases follows.
pub(crate) struct LeaseWindow<'a> {
    env: &'a LocalContext,
    devices: &'a DeviceRecords,
    coordinator: &'a Coordinator,
    holder: &'a LeaseHolder,
    /// The disk works, and neither the owner nor the cluster keeps the device from working.
    is_open: bool,
}

impl Scheduler {
    /// How many leases this device accepts.
    pub(crate) fn window(&self) -> LeaseWindow<'_> {
        let Self { env, devices, coordinator, holder, .. } = self;
        LeaseWindow { env, devices, coordinator, holder, is_open: self.is_disk_healthy() && !self.is_blocked() }
    }
}

impl LeaseWindow<'_> {
    /// The number of leases that this device accepts in total.
    pub(in crate::holder) fn size(&self) -> u32 {
        if self.holder.starts_nothing() || !self.is_open {
            return 0;
        }

        let slots = self.devices.own().capacity.max_concurrent_tasks;
        let least = if self.holder.fetches_ahead { slots.saturating_mul(2) } else { slots };
        let most = least.max(self.holder.credits.rate(self.env.now())).min(WINDOW_MAX);
        // The rate says how many tasks the device has completed in the last second, but those that wait now may be longer.
        // If they would take more time than the device plans ahead, the rate does not count.
        let size = if most > least && self.backlog() > self.env.config().window { least } else { most };
        let size = self.holder.window_for_cpu(&self.devices.own().capacity).map_or(size, |limit| limit.min(size));
        // Attempts that only deliver their results, wait for subtasks, or share the slot of a replica, hold a lease but no
        // slot. An abandoned handler holds a slot but no lease.
        let size = size.saturating_add(self.holder.lent_slots(slots) + self.holder.beside.len() as u32);
        size.saturating_sub(self.holder.abandoned_handlers)
    }

    /// How long the last lease in the queue will wait, estimated by how long tasks of these types took.
    fn backlog(&self) -> TimeSpan {
        let slots = u64::from(self.devices.own().capacity.max_concurrent_tasks.max(1));
        TimeSpan(self.holder.queue.work(self.coordinator.runs()).0 / slots)
    }

    /// How many more leases this device can promise.
    pub(super) fn free(&self) -> u32 {
        let me = self.env.me();
        let coordinators = self.holder.credits.given.keys();
        let promised =
            coordinators.map(|device| self.holder.outstanding(*device, self.env.now())).fold(0, u32::saturating_add);
        // This device's own leases that still wait for the disk count as well.
        let coming = self.coordinator.open_leases_at(me).saturating_sub(self.holder.runs.count_of(me));
        let held = self.holder.runs.len() as u32;
        self.size().saturating_sub(held).saturating_sub(coming).saturating_sub(promised)
    }

    /// Room for this device's own leases: a fair share while other coordinators want room too, none if their tasks are
    /// more urgent.
    pub(crate) fn local_room(&self) -> u32 {
        let free = self.free();
        if free == 0 || self.holder.credits.wants.is_empty() {
            return free;
        }
        let shares = self.shares(free);
        shares.into_iter().find(|(device, _)| *device == self.env.me()).map_or(0, |(_, share)| share)
    }

    /// Divides free room among the coordinators that want some, this device included if it has tasks to lease.
    pub(super) fn shares(&self, free: u32) -> Vec<(DeviceId, u32)> {
        share_out(free, self.claims())
    }

    /// Each coordinator's share of the whole window.
    pub(super) fn targets(&self) -> BTreeMap<DeviceId, u32> {
        // The window is shared out as if it were empty, and each coordinator asked for all that it has and wants.
        let mut claims = self.claims();
        for claim in &mut claims {
            claim.needs = claim.has.saturating_add(claim.needs);
            claim.has = 0;
        }
        share_out(self.size(), claims).into_iter().collect()
    }

    /// The coordinators that want room, this device included if it has tasks to lease.
    pub(in crate::holder) fn claims(&self) -> Vec<CapacityClaim<DeviceId>> {
        let now = self.env.now();
        let mut claims = Vec::with_capacity(1 + self.holder.credits.wants.len());
        for (device, want) in &self.holder.credits.wants {
            // A coordinator that has not seen the recall of its credits gets no new ones: the messages might cross.
            let recalled = self.holder.credits.is_recalled(*device);
            let outstanding = self.holder.outstanding(*device, self.env.now());
            if now < want.until && want.count > outstanding && !recalled {
                let has = self.holder.runs.count_of(*device) + outstanding;
                claims.push(CapacityClaim {
                    who: *device,
                    priority: want.priority,
                    has,
                    needs: want.count - outstanding,
                });
            }
        }

        // Tasks that this device cannot run are no reason to keep room from others.
        if let Some(priority) = self.coordinator.queue().top_here(now, self.coordinator.runs()) {
            let has = self.holder.runs.count_of(self.env.me()).max(self.coordinator.open_leases_at(self.env.me()));
            let needs = u32::try_from(self.coordinator.queue().len_here()).unwrap_or(u32::MAX);
            claims.push(CapacityClaim { who: self.env.me(), priority, has, needs });
        }
        claims
    }
}
