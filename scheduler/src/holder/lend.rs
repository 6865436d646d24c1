//! Lends the slot of a long command to a waiting task, and returns it afterwards (rule 27f).
//!
//! Usually the long command, the *lender*, goes on, and the *borrower* runs beside it: the two *share* the slot. A
//! suspension would not stop the lender's clocks, so its `timeout 60 …` could expire for another user's task.
//!
//! If the device's owner has set a number of tasks, the lender is suspended while the borrower runs. Afterwards it is owed
//! run time, its *debt*, and does not lend again until it has had most of that. So a stream of borrowers slows it down,
//! but cannot stop it.

use super::LeaseHolder;
use super::long_commands::LONG_AFTER;
use super::run::start_of;
use crate::coordinator::traits_of;
use crate::core::Scheduler;
use crate::id::TaskId;
use crate::reservation::Reservation;
use crate::service::{is_available, sleeping_replicas};
use crate::store::RecordEntry;
use crate::suspension::{LoanRequest, SuspensionCause, may_lend, may_share_slot};
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// A lease waits this long for a short attempt to end, before it borrows the slot of a long one.
const SHORT_WAIT: TimeSpan = TimeSpan::from_ms(250);
/// After a loan, the lender is owed run time: as much as the loan has taken, or this share of it for a higher priority.
const PRIORITY_DEBT_PERCENT: u64 = 25;
/// A lender lends again when it is owed no more than this.
const DEBT_TOLERATED: TimeSpan = TimeSpan::from_secs(1);
/// A lender is never owed more than this, so that the next task waits only seconds.
const DEBT_MAX: TimeSpan = TimeSpan::from_secs(4);
/// A lender whose job has no slot takes one after this time, because its borrower may never end.
const TURN: TimeSpan = TimeSpan::from_secs(600);

impl LeaseHolder {
    /// The attempts that are suspended because they have lent their slots.
    pub(super) fn lenders(&self) -> impl Iterator<Item = TaskId> {
        self.suspended.iter().filter(|(_, it)| it.borrower.is_some()).map(|(task, _)| *task)
    }

    /// The number of slots in use, out of `slots`. A lender and its borrower share one.
    pub(super) fn occupied_slots(&self, slots: u32) -> u32 {
        let loans = self.lenders().count() + self.shared_slots.len();
        self.busy_slots(slots).saturating_sub(loans as u32)
    }

    /// Ends the sharing of a slot when one of its two attempts has ended, or the borrower can have a slot of its own.
    fn end_sharing(&mut self, slots: u32) {
        let shared_before = self.shared_slots.len();
        let runs = &self.runs;
        self.shared_slots.retain(|lender, borrower| runs.get(*lender).is_some() && runs.get(*borrower).is_some());
        while !self.shared_slots.is_empty() && self.occupied_slots(slots) < slots {
            self.shared_slots.pop_first();
        }

        if self.shared_slots.len() < shared_before {
            self.long_commands.review_now();
        }
    }
}

impl Scheduler {
    /// From when on an attempt would lend its slot; `None` if it would not.
    pub(super) fn lends_from(&self, task: TaskId) -> Option<MonoTime> {
        let capacity = &self.devices.own().capacity;
        // A device with one slot lends none, because its owner may rely on no two tasks overlapping. The extra slot
        // that the driver offers for each sleeping replica does not count (rule 33h).
        let may_overlap = capacity.max_concurrent_tasks as usize > 1 + sleeping_replicas(capacity).count();
        let runs = self.holder.is_at_work(task) && !self.holder.suspended.contains_key(&task);
        let spec = self.store.get(task)?.spec();
        let is_able = if capacity.has_task_limit() { may_lend(spec) } else { may_share_slot(spec) };
        if !may_overlap || !runs || !is_able || self.holder.shared_slots.contains_key(&task) {
            return None;
        }

        let run = self.holder.runs.get(task)?;
        let becomes_long = run.command_started? + run.suspended_for + LONG_AFTER;
        let nearly_repaid = run.repaid_at - DEBT_TOLERATED;
        Some(becomes_long.max(nearly_repaid))
    }

    /// Whether this device has a slot to lend. An overloaded one has, too, or its long commands would shut out all others.
    pub(super) fn offers_loans(&self) -> bool {
        self.holder.long_commands.listed.values().any(|note| note.lends)
            && is_available(&self.devices.own().capacity)
            && self.peers.members().may_run(self.env.me())
            && self.is_disk_healthy()
    }

    /// A task's request for a slot, as far as the device records tell.
    pub(crate) fn loan_request<'a>(&self, entry: &'a RecordEntry) -> LoanRequest<'a> {
        let online = self.devices.all().filter(|it| it.device == self.env.me() || self.peers.is_up(it.device));
        let wanted = self.coordinator.reservation(&self.env, entry);
        LoanRequest::new(entry.spec(), traits_of(&self.env, entry).job, wanted, online)
    }

    /// Starts the waiting leases that may borrow a slot.
    pub(crate) fn lend_slots(&mut self) {
        if self.holder.queue.len() == 0 || !self.offers_loans() {
            return;
        }
        let has_short_attempts = self.holder.active_tasks() as usize > self.holder.long_commands.listed.len();

        for task in self.holder.queue.most_urgent_heads() {
            let Some(due) = self.holder.runs.get(task).map(|run| run.started + SHORT_WAIT) else { continue };
            if has_short_attempts && self.env.now() < due {
                // This timer only makes the driver call the core, which then comes here again.
                self.agenda.set_earlier(TimerKind::Recall, due);
            } else {
                self.start_on_loan(task);
            }
        }
    }

    /// Starts a waiting lease in a borrowed slot, if it gets one.
    pub(super) fn start_on_loan(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        let Some(lease) = entry.record().resolve().lease_to(self.env.me()) else { return };
        let capacity = &self.devices.own().capacity;
        let wanted = self.coordinator.reservation(&self.env, entry);

        // The cores are left out here: the task may use those of its lenders, which `lenders_for` checks.
        let may_start = lease.copy_of.is_none()
            && self.peers.is_online_as(&self.env, lease.by, lease.by_inc)
            && self.holder.has_room_for(Reservation { cores_milli: 0, ..wanted }, capacity);
        let Some(lenders) = self.lenders_for(entry) else { return };
        if !may_start || self.refusal_grounds(task, lease).is_some() {
            return;
        }
        let Ok(gpu) = self.holder.free_gpu(entry.spec(), capacity, |it| !self.holder.reserved.is_asleep(it)) else {
            return;
        };
        let Some(start) = start_of(task, entry, lease) else { return };

        let must_suspend = capacity.has_task_limit();
        for (lender, cause) in lenders {
            if must_suspend {
                self.lend(lender, cause, task);
            } else {
                self.holder.shared_slots.insert(lender, task);
            }
        }
        self.begin_attempt(start, wanted, gpu);
        self.list_long_commands();
    }

    /// Suspends an attempt until there is room for it again.
    pub(super) fn lend(&mut self, lender: TaskId, cause: SuspensionCause, borrower: TaskId) {
        self.suspend(lender, cause);
        if let Some(suspension) = self.holder.suspended.get_mut(&lender) {
            suspension.borrower = Some(borrower);
        }
    }

    /// The attempts here that would lend their slots to a task, each with the cause of its suspension.
    fn lenders_for(&self, entry: &RecordEntry) -> Option<Vec<(TaskId, SuspensionCause)>> {
        let mut request = self.loan_request(entry);
        for task in self.holder.runs.running().into_iter().filter(|task| !self.holder.suspended.contains_key(task)) {
            request.note_slot(self.env.me(), traits_of(&self.env, self.store.get(task)?).job);
        }

        let lenders = request.lenders_on(&self.devices.own().capacity)?;
        // The lenders were chosen from the list in this device's record, which may not show yet what has happened in
        // this input. So each is checked again.
        lenders.iter().all(|(task, _)| self.lends_from(*task).is_some()).then_some(lenders)
    }

    /// Resumes the lenders for which there is room again, the most urgent first, and then by the length of their wait.
    pub(crate) fn return_lent_slots(&mut self) {
        self.holder.end_sharing(self.devices.own().capacity.max_concurrent_tasks);

        let mut lenders = Vec::from_iter(self.holder.lenders());
        lenders.sort_by_key(|task| {
            let priority = self.store.get(*task).map(|entry| entry.spec().priority);
            (Reverse(priority), self.holder.suspended[task].since)
        });

        for task in lenders {
            if self.has_room_to_resume(task) {
                self.end_loan(task);
            }
        }
    }

    /// Lets the lender that has waited longest for its turn change places with a running command.
    pub(super) fn take_turn(&mut self) {
        let turns = self.holder.lenders().filter_map(|lender| Some((lender, self.relieved_by(lender)?)));
        let Some((lender, relieved)) = turns.min_by_key(|(lender, _)| self.holder.suspended[lender].since) else {
            return;
        };

        // The running command is suspended first, to see whether that makes room for the lender. If not, it resumes at
        // once.
        self.lend(relieved, SuspensionCause::Share, lender);
        if self.has_room_to_resume(lender) {
            self.end_loan(lender);
        } else {
            self.end_loan(relieved);
        }
    }

    /// The command whose slot a lender takes, if its turn has come: the borrower, or else any command that would lend.
    fn relieved_by(&self, lender: TaskId) -> Option<TaskId> {
        let suspension = self.holder.suspended.get(&lender)?;
        let entry = self.store.get(lender)?;
        let mut candidates = suspension.borrower.into_iter().chain(self.holder.runs.running());
        let relieved = candidates.find(|task| self.lends_from(*task).is_some_and(|from| self.env.now() >= from))?;

        let is_more_urgent = entry.spec().priority > self.store.get(relieved)?.spec().priority;
        let wait = if is_more_urgent { TURN.percent(PRIORITY_DEBT_PERCENT) } else { TURN };
        let is_due = self.env.now().since(suspension.since) >= wait && !suspension.has(SuspensionCause::Isolation);
        (is_due && (is_more_urgent || !self.loan_request(entry).has_slot())).then_some(relieved)
    }

    fn has_room_to_resume(&self, lender: TaskId) -> bool {
        let capacity = &self.devices.own().capacity;
        if !capacity.has_task_limit() {
            // The owner has removed the limit meanwhile.
            return true;
        }

        let borrower = self.holder.suspended.get(&lender).and_then(|suspension| suspension.borrower);
        // A busy CPU keeps the lender waiting only as long as its borrower is still here.
        let is_busy = self.holder.is_overloaded() || self.holder.may_lack_cpu(capacity, self.env.now());
        let lacks_cpu = is_busy && borrower.is_some_and(|task| self.holder.runs.get(task).is_some());

        self.holder.occupied_slots(capacity.max_concurrent_tasks) < capacity.max_concurrent_tasks
            && self.holder.has_cores_to_resume(lender, capacity)
            && !lacks_cpu
    }

    /// Resumes a lender, unless it is also suspended for another cause, and adds the loan to the run time that it is
    /// owed.
    fn end_loan(&mut self, lender: TaskId) {
        let Some(suspension) = self.holder.suspended.get_mut(&lender) else { return };
        let Some(run) = self.holder.runs.get_mut(lender) else { return };
        let now = self.env.now();
        suspension.borrower = None;

        let (cause, percent) = if suspension.has(SuspensionCause::Priority) {
            (SuspensionCause::Priority, PRIORITY_DEBT_PERCENT)
        } else {
            (SuspensionCause::Share, 100)
        };
        let earlier_debt = run.repaid_at.since(suspension.since);
        let debt = earlier_debt + now.since(suspension.since).percent(percent);
        run.repaid_at = now + debt.min(DEBT_MAX);
        self.lift_suspension(lender, cause);
    }
}
