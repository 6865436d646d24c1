//! Decides when a suspended command is no longer worth waiting for (rule 27e). The holder decides, because the laptop
//! that has granted the lease may be away for the day.
//!
//! To *give way* is to stop the attempt and release its lease, so that the task runs elsewhere. Before that, a
//! suspended command may get a copy on another device. The two are then *rivals* in a *race*: both holders publish
//! their run times, and the one with less work gives way. A *lender* is a command that is suspended because it has lent
//! its slot to another task (rule 27f).

use super::long_commands::REVIEW_EVERY;
use crate::core::Scheduler;
use crate::device::{Blocked, Capacity, DeviceRecord};
use crate::effect::StopReason;
use crate::id::TaskId;
use crate::placement::{PlacementCandidate, UnmetRequirement, unmet};
use crate::record::{LeaseEnd, ReleaseReason};
use crate::reservation::has_room_for;
use crate::store::RecordEntry;
use crate::suspension::{AttemptNote, SuspensionCause, memory_floor_bytes};
use crate::task::TaskTraits;
use crate::time::TimeSpan;

/// A repeatable command with less work than this moves without waiting.
const WORK_MIN: TimeSpan = TimeSpan::from_secs(5);
/// The shortest wait before any other command moves, and before a lender gets a copy.
const WAIT_MIN: TimeSpan = TimeSpan::from_secs(30);
/// A command waits for this share of its run time before it gets a copy.
const COPY_WAIT_PERCENT: u64 = 25;

/// The other lease of an attempt that has a copy.
struct Rival<'a> {
    capacity: &'a Capacity,
    /// `None` if its command is still short.
    note: Option<AttemptNote>,
}

impl Rival<'_> {
    fn is_suspended(&self) -> bool {
        self.note.is_some_and(|note| note.cause.is_some())
    }

    /// Whether the rival has begun the race. Its note has a run time only while it is suspended or races, and a
    /// suspension for isolation begins no race.
    fn races(&self) -> bool {
        self.note.is_some_and(|note| note.ran > TimeSpan::ZERO && note.cause != Some(SuspensionCause::Isolation))
    }
}

/// The work that a device does in this time, in a unit that is the same for all devices.
pub(super) fn work(time: TimeSpan, on: &Capacity) -> u64 {
    time.as_ms().saturating_mul(on.speed_permille.unwrap_or(1_000).into())
}

/// How often devices have given a task back, as far as its record still shows.
fn times_given_back(entry: &RecordEntry) -> u32 {
    let record = entry.record();
    let floor = record.resolve().floor;
    let leases = record.leases().filter(|lease| lease.copy_of.is_none() && lease.epoch > floor);
    leases.filter(|lease| record.close_of(lease) == Some(&LeaseEnd::Released(ReleaseReason::Drained))).count() as u32
}

/// Whether a requirement will be met once the device has a free slot, or once the command's volume has followed it.
fn is_temporary(unmet: &UnmetRequirement) -> bool {
    matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Busy, .. }) || unmet.missing_volume().is_some()
}

impl Scheduler {
    /// Stops the attempts that are behind, that another device should run, or whose memory is needed.
    pub(super) fn give_way(&mut self) {
        for task in self.holder.runs.running() {
            self.join_race(task);
            if self.is_behind(task) || self.moves_at_once(task) {
                self.holder.stop(task, StopReason::Drained, &mut self.agenda);
            }
        }

        // For the remaining reasons, only one attempt gives way at a time, with a pause afterwards. Otherwise all would
        // leave for the same free slot elsewhere, or for the same reading of low memory.
        let now = self.env.now();
        if now < self.holder.long_commands.next_give_way_at {
            return;
        }
        let suspended = self.holder.suspended.keys().copied();
        let dispensable = suspended.filter(|task| self.is_memory_needed(*task) || self.has_waited_enough(*task));
        if let Some(task) = dispensable.min_by_key(|task| self.holder.run_time(*task, now)) {
            self.holder.stop(task, StopReason::Drained, &mut self.agenda);
            self.holder.long_commands.next_give_way_at = now + REVIEW_EVERY + REVIEW_EVERY;
        }
    }

    /// Whether an attempt is suspended for the device's owner or for another task.
    fn is_set_aside(&self, task: TaskId) -> bool {
        self.holder.suspension_cause(task).is_some_and(|cause| cause != SuspensionCause::Isolation)
    }

    /// The rival of an attempt here, if its lease is open and its holder is online.
    fn rival_of(&self, task: TaskId) -> Option<Rival<'_>> {
        let state = self.store.get(task)?.record().resolve();
        let device = [state.lease?.to, state.copy?.to].into_iter().find(|device| *device != self.env.me())?;
        let lease = state.lease_to(device).filter(|lease| self.peers.is_up(lease.to))?;
        let capacity = &self.devices.get(device)?.capacity;
        Some(Rival { capacity, note: AttemptNote::of(capacity, task, lease.epoch) })
    }

    /// Begins a race if an attempt or its rival is suspended, or ends it if the rival is gone. An ordinary backup (rule
    /// 28e) does not race: it starts behind and is meant to overtake, so it must not stop for having less work.
    fn join_race(&mut self, task: TaskId) {
        let begins = self.rival_of(task).map(|rival| rival.races() || self.is_set_aside(task));
        let Some(run) = self.holder.runs.get_mut(task) else { return };
        match begins {
            Some(begins) => run.is_racing |= begins,
            // The rival is gone. An original stops racing, because its next copy may be an ordinary backup. A copy
            // keeps the flag: it is now the only attempt, and the flag keeps it running if the device switches to
            // battery (`stop_copies`).
            None => run.is_racing &= run.is_copy,
        }
    }

    pub(super) fn is_in_race(&self, task: TaskId) -> bool {
        self.holder.runs.get(task).is_some_and(|run| run.is_racing) && self.rival_of(task).is_some()
    }

    /// Whether the rival runs, and has reported more work than this attempt has done by now. No report exceeds the work
    /// of its sender, so the two never both give way.
    fn is_behind(&self, task: TaskId) -> bool {
        let Some(rival) = self.rival_of(task).filter(|rival| !rival.is_suspended()) else { return false };
        !self.holder.delivering.contains(&task) && self.has_less_work(task, &rival)
    }

    fn has_less_work(&self, task: TaskId, rival: &Rival<'_>) -> bool {
        let own_work = work(self.holder.run_time(task, self.env.now()), &self.devices.own().capacity);
        rival.note.is_some_and(|note| work(note.ran, rival.capacity) > own_work)
    }

    /// Whether memory has become short during a suspension. A command that made it short by itself would never end if it
    /// gave way each time.
    fn is_memory_needed(&self, task: TaskId) -> bool {
        let capacity = &self.devices.own().capacity;
        let Some(suspension) = self.holder.suspended.get(&task) else { return false };
        // Memory is short if it is below the floor, and has also fallen by a quarter since the suspension began.
        let least = memory_floor_bytes(capacity).min(suspension.free_bytes / 4 * 3);
        self.is_set_aside(task) && capacity.memory_available_bytes.is_some_and(|free| free < least)
    }

    /// Whether a free device should start a copy of an attempt. The coordinator knows whether the task allows that.
    pub(super) fn wants_copy(&self, task: TaskId) -> bool {
        let Some(suspension) = self.holder.suspended.get(&task) else { return false };
        let ran = self.holder.run_time(task, self.env.now());
        let least = if suspension.has(SuspensionCause::Policy) { REVIEW_EVERY } else { WAIT_MIN };

        let has_waited = self.env.now().since(suspension.since) >= ran.percent(COPY_WAIT_PERCENT).max(least);
        self.is_set_aside(task) && has_waited && !self.rest_ends_within(ran)
    }

    /// Whether the hours in which the owner lets the device work begin in less than `ran`. Another device would need
    /// that long just to redo the work.
    fn rest_ends_within(&self, ran: TimeSpan) -> bool {
        let until = self.devices.own().capacity.blocked_until_wall_ms.get(&Blocked::Policy);
        until.is_some_and(|until| until.saturating_sub(self.env.wall_ms()) < ran.as_ms())
    }

    /// The record of a task that is set aside here and runs nowhere else. If its rival is suspended, too, the attempt
    /// with more work stays.
    fn stranded(&self, task: TaskId) -> Option<&RecordEntry> {
        let may_leave = |rival: Rival<'_>| rival.is_suspended() && self.has_less_work(task, &rival);
        if self.is_set_aside(task) && self.rival_of(task).is_none_or(may_leave) { self.store.get(task) } else { None }
    }

    /// Whether a command on a resting device (rule 27d) moves without waiting: it has done so little that starting over
    /// elsewhere is better than holding up its job.
    fn moves_at_once(&self, task: TaskId) -> bool {
        self.stranded(task).is_some_and(|entry| {
            self.holder.suspension_cause(task) == Some(SuspensionCause::Policy)
                && self.holder.run_time(task, self.env.now()) < WORK_MIN
                && !TaskTraits::of(entry.spec()).has_outside_effects()
                && times_given_back(entry) == 0
                && self.successors(entry).next().is_some()
        })
    }

    /// Whether a suspended command has waited as long as starting over would cost, and could start elsewhere now. The wait
    /// doubles with each move, or two phones that heat up in turn could pass the command back and forth for ever.
    fn has_waited_enough(&self, task: TaskId) -> bool {
        let Some((entry, suspension)) = self.stranded(task).zip(self.holder.suspended.get(&task)) else { return false };
        let ran = self.holder.run_time(task, self.env.now());
        let wait = ran.max(WAIT_MIN).percent(100 << times_given_back(entry));
        if self.env.now().since(suspension.since) < wait || self.rest_ends_within(ran) {
            return false;
        }

        // Only a command on a resting device may move to a slot that it has to borrow. If a lender did so, it would
        // lose its work only to suspend another command, which would be the next to move.
        let may_borrow = suspension.has(SuspensionCause::Policy);
        let request = self.loan_request(entry);
        self.successors(entry).any(|record| {
            let capacity = &record.capacity;
            let has_slot = record.active_tasks.saturating_add(record.queued_tasks) < capacity.max_concurrent_tasks;
            let is_free = has_slot && capacity.blocked.is_empty() && has_room_for(entry.spec(), capacity);
            is_free || (may_borrow && request.lenders_on(capacity).is_some())
        })
    }

    /// The online devices that could run a task once they have a slot. They need not have the task's volume yet,
    /// because it can follow when the command here has stopped.
    fn successors<'a>(&'a self, entry: &'a RecordEntry) -> impl Iterator<Item = &'a DeviceRecord> {
        let objections = self.coordinator.objections(&self.env, &self.peers, &self.devices, entry);
        self.devices.others().map(|(_, record)| record).filter(move |record| {
            self.peers.is_up(record.device)
                && self.peers.members().may_run(record.device)
                && unmet(entry.spec(), &PlacementCandidate::new(record)).iter().all(is_temporary)
                && !objections.are_worth_waiting(objections.against(record))
                && entry.record().failures().all(|(device, _)| device != record.device)
        })
    }
}
