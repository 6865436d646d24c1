//! Keeps the capacity that was last given to the scheduler, and the time of the next measurement.

use crate::capacity::watch::{SAMPLE_EVERY, SAMPLE_LATEST, SampleSignal};
use crate::capacity::{PublishedCapacity, slots_for_replicas};
use rc_node_base::clock;
use rc_node_model::capabilities::{CONNECT_CAPABILITY, PRIVATE_FILES_CAPABILITY};
use rc_scheduler::suspension::RESTING_NOTE;
use rc_scheduler::{Blocked, Capacity, MonoTime, SchedulerInput, SchedulerView, WhyNot};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Adds the permissions and notes of the rest of the node to this device's capacity, and removes outdated ones.
pub type CapacityAdditions = Box<dyn Fn(&mut Capacity) + Send>;

/// The work that this device offers to do.
pub struct OwnCapacity {
    current: Capacity,
    published: PublishedCapacity,
    /// Task types that are offered only while this device is the only member.
    local_types: BTreeSet<String>,
    /// Types from `local_types` that have been withdrawn.
    withdrawn: BTreeSet<String>,
    additions: CapacityAdditions,
    signal: Arc<SampleSignal>,
    sampled_at: MonoTime,
}

impl OwnCapacity {
    /// Starts with the first measurement. `local_types` has the task types that are withdrawn when another member
    /// joins.
    pub fn new(
        current: Capacity,
        published: PublishedCapacity,
        local_types: BTreeSet<String>,
        additions: CapacityAdditions,
        signal: Arc<SampleSignal>,
    ) -> Self {
        Self {
            current,
            published,
            local_types,
            withdrawn: BTreeSet::new(),
            additions,
            signal,
            sampled_at: clock::now().mono,
        }
    }

    /// The capacity that this device offers now.
    pub const fn current(&self) -> &Capacity {
        &self.current
    }

    /// Whether the owner's rules for heat, battery, charger or working hours keep the commands suspended.
    pub(crate) fn is_resting(&self) -> bool {
        self.current.notes.contains_key(RESTING_NOTE)
    }

    /// The input that tells the scheduler the current capacity.
    pub(crate) fn input(&self, view: SchedulerView<'_>) -> SchedulerInput {
        let max_concurrent_tasks = self.current.max_concurrent_tasks + slots_for_replicas(&self.current);
        let mut capacity = Capacity { max_concurrent_tasks, ..self.current.clone() };
        // A device with a restricted role in a certified cluster does not offer what its role forbids.
        if !view.members().may_serve(view.me()) {
            capacity.permissions.remove(PRIVATE_FILES_CAPABILITY);
        }
        if !view.members().may_submit(view.me()) {
            capacity.permissions.remove(CONNECT_CAPABILITY);
        }
        SchedulerInput::Capacity(Box::new(capacity))
    }

    /// Replaces the capacity. A device can do nothing while its disk does not work.
    pub(crate) fn set(&mut self, mut capacity: Capacity, is_storage_healthy: bool) {
        if !is_storage_healthy {
            capacity.blocked.insert(Blocked::Storage);
        }
        (self.additions)(&mut capacity);

        self.published.set(&capacity);
        self.current = capacity;
    }

    /// Accepts no more work, because the node stops.
    pub(crate) fn stop(&mut self) {
        self.current.stops();
    }

    /// Withdraws the task types that are only offered to this device's own user; `false` if there are none.
    pub(crate) fn withdraw_local_types(&mut self) -> bool {
        if self.local_types.is_empty() {
            return false;
        }

        tracing::info!(
            types = ?self.local_types,
            "another device joined, so these task types no longer run here; `rc-node allow` allows them"
        );
        self.withdrawn.append(&mut self.local_types);
        true
    }

    /// Keeps these task types when other members join.
    pub(crate) fn allow_for_all(&mut self, allowed: &BTreeSet<String>) {
        self.local_types.retain(|name| !allowed.contains(name));
        self.withdrawn.retain(|name| !allowed.contains(name));
    }

    /// Removes the withdrawn task types from a new capacity.
    pub(crate) fn remove_withdrawn(&self, capacity: &mut Capacity) {
        capacity.task_types.retain(|name| !self.withdrawn.contains(name));
        for name in &self.withdrawn {
            // This name is withdrawn together with the task types, but is a permission.
            if name == Capacity::SOFTWARE_PERMISSION {
                capacity.permissions.remove(name);
            } else {
                capacity.lacks.insert(name.clone(), WhyNot::NotAllowed);
            }
        }
    }

    /// Whether a node that is awake anyway should measure the device.
    pub(crate) fn is_sample_due(&self, now: MonoTime) -> bool {
        now.since(self.sampled_at) >= SAMPLE_EVERY
    }

    /// When the node must wake up for the next measurement.
    pub(crate) fn wake(&self) -> MonoTime {
        self.sampled_at + SAMPLE_LATEST
    }

    /// Asks the sampling task for a measurement.
    pub(crate) fn sample(&mut self, now: MonoTime, is_busy: bool, asks_internet: bool) {
        self.sampled_at = now;
        self.signal.busy.store(is_busy, Ordering::Relaxed);
        self.signal.asks_internet.store(asks_internet, Ordering::Relaxed);
        self.signal.notify.notify_one();
    }
}
