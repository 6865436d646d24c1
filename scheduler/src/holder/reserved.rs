//! Counts the cores and the memory that the attempts on this device reserve (rule 26b).
//!
//! A *replica* is a running instance of a service, and does not end by itself. While it *sleeps* for lack of
//! connections, tasks may use the room that it has reserved (rule 33h).

use super::{LeaseHolder, LeasePhase};
use crate::core::Scheduler;
use crate::device::Capacity;
use crate::id::TaskId;
use crate::record::AttemptOutcome;
use crate::reservation::{RESERVED_NOTE, Reservation, ReservationNote};
use crate::service::{ReplicaId, is_replica, sleeping_replicas};
use crate::store::RecordStore;
use crate::task::TaskSpec;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::{BTreeMap, BTreeSet};

/// For this long after an attempt has ended, the latest reading may still count its memory as used.
const READING_AGE_MAX: TimeSpan = TimeSpan::from_secs(10);

/// The reservations of the attempts that have started and not ended.
#[derive(Clone, Debug, Default)]
pub(super) struct ReservationLedger {
    /// The tasks that reserve something, other than replicas.
    tasks: BTreeMap<TaskId, Reservation>,
    /// All replicas.
    replicas: BTreeMap<TaskId, Reservation>,
    /// The replicas that lend their room to tasks (rule 33h).
    sleeping: BTreeSet<TaskId>,
    /// The attempts whose cores are free, because they wait for subtasks (rule 26d).
    without_cores: BTreeSet<TaskId>,
    /// The free memory at the last time when no memory was reserved, bytes.
    free_before: u64,
    /// The memory that reservations may add up to, bytes.
    budget: u64,
    /// Until then, the reading of the free memory may not include memory that an attempt has given back, and must not
    /// lower the budget.
    doubted_until: Option<MonoTime>,
    /// Whether the reservations have changed since they were last written into this device's record.
    is_unpublished: bool,
}

impl ReservationLedger {
    pub(super) fn add(&mut self, task: TaskId, spec: &TaskSpec, wanted: Reservation) {
        self.is_unpublished |= !wanted.is_empty();
        if is_replica(spec) {
            self.replicas.insert(task, wanted);
        } else if !wanted.is_empty() {
            self.tasks.insert(task, wanted);
        }
    }

    pub(super) fn remove(&mut self, task: TaskId, now: MonoTime) {
        let Some(held) = self.tasks.remove(&task).or_else(|| self.replicas.remove(&task)) else { return };
        self.sleeping.remove(&task);
        self.without_cores.remove(&task);
        self.is_unpublished = true;
        if held.memory_bytes > 0 {
            self.doubted_until = Some(now + READING_AGE_MAX);
        }
    }

    /// Frees the cores of an attempt while it waits for subtasks, and reserves them again afterwards.
    pub(super) fn note_subtask_wait(&mut self, task: TaskId, is_waiting: bool) {
        if self.tasks.contains_key(&task) {
            self.is_unpublished |=
                if is_waiting { self.without_cores.insert(task) } else { self.without_cores.remove(&task) };
        }
    }

    pub(super) fn has_replica(&self, task: TaskId) -> bool {
        self.replicas.contains_key(&task)
    }

    pub(super) fn is_asleep(&self, task: TaskId) -> bool {
        self.sleeping.contains(&task)
    }

    /// The reservations of the replicas that do not sleep.
    fn of_replicas(&self) -> impl Iterator<Item = Reservation> {
        self.replicas.iter().filter(|(task, _)| !self.is_asleep(**task)).map(|(_, held)| *held)
    }

    /// The sum of the reservations of the sleeping replicas.
    fn lent(&self) -> Reservation {
        self.sleeping.iter().filter_map(|task| self.replicas.get(task)).copied().sum()
    }

    /// The reservations that count now: those of the tasks, and of the replicas that do not sleep.
    fn all(&self) -> impl Iterator<Item = Reservation> {
        let of_tasks = self.tasks.iter().map(|(task, held)| {
            if self.without_cores.contains(task) { Reservation { cores_milli: 0, ..*held } } else { *held }
        });
        of_tasks.chain(self.of_replicas())
    }
}

/// Whether a capacity lists a replica as sleeping, and tasks may use the replica's room meanwhile.
fn lends_its_room(replica: &TaskSpec, capacity: &Capacity) -> bool {
    sleeping_replicas(capacity).any(|id| Some(id) == ReplicaId::of(replica)) && !replica.requirements.exclusive
}

impl LeaseHolder {
    /// The number of attempts that will end by themselves.
    pub(super) fn active_tasks(&self) -> u32 {
        self.active - self.reserved.replicas.len() as u32
    }

    /// Whether an attempt has had the device to itself since its start.
    pub(crate) fn runs_alone(&self, task: TaskId) -> bool {
        self.alone == Some(task)
    }

    /// Whether a task can start beside the attempts here.
    pub(super) fn has_room_for(&self, wanted: Reservation, capacity: &Capacity) -> bool {
        // A task that has run out of memory twice reserves all of it, and must run alone (rule 24g). But `fits_beside`
        // compares an amount only if both sides reserve some. So every task counts as reserving one more byte.
        let bytes = |learned_bytes| Reservation { learned_bytes, ..Reservation::default() };
        let taken = self.reserved.all().sum::<Reservation>() + bytes(self.active_tasks().into());
        (wanted + bytes(1)).fits_beside(taken, Reservation::limit_of(capacity))
    }

    /// Whether the cores that a suspended lender has reserved are free (rule 27f).
    pub(super) fn has_cores_to_resume(&self, lender: TaskId, capacity: &Capacity) -> bool {
        let cores = |cores_milli| Reservation { cores_milli, ..Reservation::default() };
        let cores_of = |task| cores(self.reserved.tasks.get(&task).map_or(0, |held| held.cores_milli));

        let lent: Reservation = self.lenders().map(cores_of).sum();
        let in_use = self.reserved.all().sum::<Reservation>().cores_milli.saturating_sub(lent.cores_milli);
        cores_of(lender).fits_beside(cores(in_use), Reservation::limit_of(capacity))
    }

    /// Whether a task could not start even after all attempts but the replicas have ended.
    pub(super) fn is_held_by_replicas(&self, spec: &TaskSpec, capacity: &Capacity) -> bool {
        let ledger = &self.reserved;
        // A sleeping replica lends its room to a task, but not to another replica, which would never give it back.
        let counts = |task| ledger.replicas.contains_key(&task) && (is_replica(spec) || !ledger.is_asleep(task));
        let mut replicas = ledger.replicas.iter().filter(|(task, _)| counts(**task)).map(|(_, held)| *held).peekable();
        replicas.peek().is_some()
            && (spec.requirements.exclusive
                || !Reservation::of(spec).fits_beside(replicas.sum(), Reservation::limit_of(capacity))
                || self.free_gpu(spec, capacity, counts).is_err())
    }

    /// Whether a replica has its room, which tasks may have taken while it slept (rule 33h).
    pub(crate) fn has_room_to_wake(&self, replica: TaskId, capacity: &Capacity) -> bool {
        let ledger = &self.reserved;
        let Some(own) = ledger.replicas.get(&replica) else { return false };
        // The driver must first list the replica as waking. From then on its reservation counts again, so that no
        // further task takes its room.
        if ledger.is_asleep(replica) {
            return false;
        }
        if self.active_tasks() == 0 {
            return true;
        }

        let others = ledger.replicas.iter().filter(|(task, _)| **task != replica && !ledger.is_asleep(**task));
        let taken = others.chain(&ledger.tasks).map(|(_, held)| *held).sum();
        let gpu = self.runs.get(replica).and_then(|run| run.gpu);
        let is_gpu_taken = gpu.is_some() && self.runs.iter().any(|(task, run)| task != replica && run.gpu == gpu);
        !self.exclusive && !is_gpu_taken && own.fits_beside(taken, Reservation::limit_of(capacity))
    }

    /// Reads from a capacity which replicas sleep.
    pub(crate) fn note_sleep(&mut self, now: MonoTime, store: &RecordStore, capacity: &Capacity) {
        let ledger = &mut self.reserved;
        let lent_before = ledger.lent().memory_bytes;
        let replicas = ledger.replicas.keys().copied();
        ledger.sleeping = replicas
            .filter(|task| store.get(*task).is_some_and(|entry| lends_its_room(entry.spec(), capacity)))
            .collect();
        // A replica has fallen asleep and given its memory back, which the reading may not show yet.
        if ledger.lent().memory_bytes > lent_before {
            ledger.doubted_until = Some(now + READING_AGE_MAX);
        }
    }

    /// Updates the budget from the reading in a capacity, and writes the reservations into it.
    pub(crate) fn note_reservations(&mut self, now: MonoTime, capacity: &mut Capacity) {
        let ledger = &mut self.reserved;
        let free = capacity.memory_available_bytes.unwrap_or(0);
        let all: Reservation = ledger.all().sum();
        let replicas: Reservation = ledger.of_replicas().sum();
        if ledger.doubted_until.is_some_and(|until| now >= until) {
            ledger.doubted_until = None;
        }
        ledger.is_unpublished = false;

        // The budget does not fall while a task has reserved memory. What the task uses is missing from `free`, and would
        // be counted twice.
        let only_replicas_reserve = all.memory_bytes == replicas.memory_bytes;
        if only_replicas_reserve && ledger.doubted_until.is_none() {
            if all.memory_bytes == 0 {
                ledger.free_before = free;
            }
            // A replica may run for months, during which other programs take more memory. So the budget is at most what
            // is free now plus what the replicas have reserved.
            ledger.budget = ledger.free_before.min(free.saturating_add(replicas.memory_bytes));
        }
        ledger.budget = ledger.budget.max(free);

        if all.is_empty() && ledger.lent().is_empty() && ledger.budget == free {
            capacity.notes.remove(RESERVED_NOTE);
        } else {
            let tasks = ledger.all().filter(|held| !held.is_empty()).count() as u64;
            let note = ReservationNote { budget_bytes: ledger.budget, tasks, all, replicas, lent: ledger.lent() };
            capacity.notes.insert(RESERVED_NOTE.into(), note.encode());
        }
    }
}

impl Scheduler {
    /// Brings the reservations in this device's record up to date.
    pub(crate) fn publish_reservations(&mut self) {
        let ledger = &self.holder.reserved;
        if ledger.is_unpublished || ledger.doubted_until.is_some_and(|until| self.env.now() >= until) {
            // Handling the unchanged capacity again writes the reservations into the record (`note_reservations`).
            self.handle_capacity(self.devices.own().capacity.clone());
        }
        if let Some(until) = self.holder.reserved.doubted_until {
            // This timer only makes the driver call the core, which then comes here again.
            self.agenda.set_earlier(TimerKind::Recall, until);
        }
    }

    /// Adds the memory that a task needs to an outcome that ran out of it (rule 24g). The need is so large that one
    /// task fewer fits here. If the task ran alone, the need is more than a device like this one has.
    pub(super) fn with_memory_need(&self, task: TaskId, outcome: AttemptOutcome) -> AttemptOutcome {
        let Some(total) = self.devices.own().capacity.memory_total_bytes else { return outcome };
        let was_alone = self.holder.runs_alone(task);
        // The attempt that has ended is no longer counted as active. If it was not alone, there were at least two.
        let tasks = u64::from(self.holder.active_tasks() + 1).max(2);
        outcome.with_memory_need(if was_alone { total.saturating_add(total / 8) } else { total / tasks + 1 })
    }

    /// Applies what was learned about memory to the attempts that run already.
    pub(super) fn reserve_again(&mut self) {
        let LeaseHolder { runs, reserved, .. } = &mut self.holder;
        for (task, _) in runs.iter().filter(|(_, run)| run.phase != LeasePhase::Waiting) {
            if let Some(entry) = self.store.get(task) {
                reserved.add(task, entry.spec(), self.coordinator.reservation(&self.env, entry));
            }
        }
    }
}
