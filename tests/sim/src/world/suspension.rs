//! Simulates resting devices, and measures the true progress of attempts, whose clocks stop while they are suspended.

use super::{AttemptStage, SimAttempt, SimDevice, SimWorld};
use crate::clock::TrueMicros;
use crate::oracle::ObservedWork;
use rc_scheduler::suspension::{RESTING_NOTE, SUSPENSION_CAPABILITY};
use rc_scheduler::{Blocked, Epoch, StopReason, TaskId, TaskSpec};

/// The true state of an attempt that is not being stopped.
#[derive(Clone, Copy)]
pub(crate) struct AttemptProgress<'a> {
    pub(crate) device: usize,
    pub(crate) task: TaskId,
    pub(crate) epoch: Epoch,
    pub(crate) spec: &'a TaskSpec,
    pub(crate) run: &'a SimAttempt,
    /// Its run time, without transfers, suspensions and sleep.
    pub(crate) ran: TrueMicros,
    /// The run time that a device of ordinary speed would need for the same work.
    pub(crate) work: TrueMicros,
    /// The length of its present suspension, or of one that ends at this moment.
    pub(crate) suspended_for: Option<TrueMicros>,
}

impl SimDevice {
    /// Whether it follows rules 27d to 27f.
    pub(crate) fn suspends(&self) -> bool {
        self.capacity.permissions.contains(SUSPENSION_CAPABILITY)
    }

    pub(crate) fn is_resting(&self) -> bool {
        self.capacity.notes.contains_key(RESTING_NOTE)
    }

    /// Whether less than a tenth of its memory is free.
    pub(crate) fn is_short_of_memory(&self) -> bool {
        self.capacity.memory_available_bytes < self.capacity.memory_total_bytes.map(|total| total / 10)
    }

    pub(super) fn clear_rest(&mut self) {
        self.capacity.notes.remove(RESTING_NOTE);
        self.capacity.blocked_until_wall_ms.clear();
    }
}

impl SimWorld {
    /// Begins a rest. A device that does not suspend stops its attempts instead, and a reclaimed one stays so.
    pub(super) fn rest(&mut self, device: usize, until: Option<TrueMicros>) {
        let it = &mut self.devices[device];
        if !it.suspends() || it.reclaimed.is_some() {
            return self.pause(device, true);
        }

        let until_wall_ms = until.map(|until| (Blocked::Policy, it.clock.read(until).wall_ms));
        it.capacity.blocked = [Blocked::Policy].into();
        it.capacity.blocked_until_wall_ms = until_wall_ms.into_iter().collect();
        it.capacity.notes.insert(RESTING_NOTE.to_owned(), String::new());
        it.paused.get_or_insert(self.now);

        self.pauses += 1;
        self.tell_capacity(device);
    }

    /// The attempts on all devices.
    pub(crate) fn attempts(&self) -> impl Iterator<Item = AttemptProgress<'_>> {
        self.devices.iter().enumerate().flat_map(move |(device, it)| {
            let leases = it.executor.runs.keys().chain(it.executor.suspended.keys());
            leases.filter_map(move |(task, epoch)| self.attempt(device, *task, *epoch))
        })
    }

    /// The attempts of the same task on other devices.
    pub(crate) fn rivals_of(&self, attempt: &AttemptProgress<'_>) -> impl Iterator<Item = AttemptProgress<'_>> {
        self.attempts().filter(|other| other.task == attempt.task && other.device != attempt.device)
    }

    /// The attempt under a lease.
    pub(crate) fn attempt(&self, device: usize, task: TaskId, epoch: Epoch) -> Option<AttemptProgress<'_>> {
        let it = &self.devices[device];
        let suspended = it.executor.suspended.get(&(task, epoch));
        let run = suspended.or_else(|| it.executor.runs.get(&(task, epoch)))?;

        let clock = it.executor.asleep_since.unwrap_or(self.now);
        let left = if suspended.is_some() { run.at } else { run.at.saturating_sub(clock) };
        let ran = match run.stage {
            AttemptStage::Starting => 0,
            AttemptStage::Running if run.is_delivering => run.length,
            AttemptStage::Running => run.length.saturating_sub(left),
            AttemptStage::Stopping => return None,
        };

        let is_suspended = suspended.is_some() || run.resumed_at == Some(self.now);
        Some(AttemptProgress {
            device,
            task,
            epoch,
            spec: &self.scripts[run.script].spec,
            run,
            ran,
            work: ran.saturating_mul(it.capacity.speed_permille.unwrap_or(1_000).into()) / 1_000,
            suspended_for: if is_suspended { run.suspended_at.map(|since| self.now - since) } else { None },
        })
    }

    /// Records the work of an attempt that ends, or is told to stop.
    pub(super) fn note_work(&mut self, device: usize, task: TaskId, epoch: Epoch, stopped: Option<StopReason>) {
        let Some(AttemptProgress { run, work, .. }) = self.attempt(device, task, epoch) else { return };
        let was_blocked = self.devices[device].paused.is_some();
        let observed = ObservedWork { device, started: run.started, ended: self.now, work, stopped, was_blocked };
        self.oracle.work.insert((task, epoch), observed);
    }

    /// Marks an attempt that is told to stop, if it was suspended until now.
    pub(super) fn allow_clean_up(&mut self, device: usize, task: TaskId, epoch: Epoch) {
        let was_suspended = self.attempt(device, task, epoch).is_some_and(|attempt| attempt.suspended_for.is_some());
        if !was_suspended || !self.devices[device].suspends() {
            return;
        }

        let executor = &mut self.devices[device].executor;
        if let Some(run) = executor.suspended.get_mut(&(task, epoch)).or(executor.runs.get_mut(&(task, epoch))) {
            run.is_cleaning_up = true;
        }
    }
}
