//! Stragglers: an attempt that takes far longer than others of its type gets a copy on another device if its task asks
//! for that, and the first result counts (rule 28c). The threshold follows from the attempts whose ends this device has
//! heard of.

use super::chooser::DeviceChooser;
use super::crash::crashes;
use super::may_run_twice_on;
use super::next_action::{DecisionInputs, NextAction};
use super::offer::LeaseRoom;
use super::place::ASK_PATIENCE;
use crate::core::{LocalContext, Scheduler};
use crate::holder::{LeaseHolder, LeasePhase};
use crate::id::{DeviceId, TaskId};
use crate::placement::{PickedDevice, fits, pick_adjusted};
use crate::record::{LeaseEnd, LeasedFact, ReleaseReason};
use crate::session::PeerSessions;
use crate::store::RecordEntry;
use crate::task::Priority;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// Interval of the search for an idle device, unless news trigger one earlier.
const SEARCH_EVERY: TimeSpan = TimeSpan::from_ms(500);
/// Interval at which an attempt is checked while too few of its type have ended to define a threshold.
const UNKNOWN_EVERY: TimeSpan = TimeSpan::from_secs(2);
/// Most copies of one attempt, including those that were handed back before they started.
const COPIES_MAX: usize = 3;
/// Most stragglers examined at once, the oldest first.
const LOOKS_MAX: usize = 64;

/// Stragglers that wait for a device for a copy.
#[derive(Clone, Debug, Default)]
pub(crate) struct StragglerQueue {
    /// Ordered by when they became stragglers.
    in_order: BTreeSet<(MonoTime, TaskId)>,
    since: BTreeMap<TaskId, MonoTime>,
    /// The next search waits until this time.
    rest_until: MonoTime,
}

impl StragglerQueue {
    pub(crate) fn insert(&mut self, task: TaskId, since: MonoTime) {
        if self.since.get(&task) != Some(&since) {
            self.remove(task);
            self.since.insert(task, since);
            self.in_order.insert((since, task));
            self.look_again();
        }
    }

    pub(crate) fn remove(&mut self, task: TaskId) {
        if let Some(since) = self.since.remove(&task) {
            self.in_order.remove(&(since, task));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.since.is_empty()
    }

    /// Allows a new search: something changed that may let a copy start.
    pub(crate) const fn look_again(&mut self) {
        self.rest_until = MonoTime(0);
    }
}

/// The decision about a straggler.
enum StragglerDecision {
    Lease(PickedDevice),
    Ask(DeviceId),
    Wait,
}

impl DecisionInputs<'_> {
    /// The next step for an attempt that a holder has: wait, or get it a copy.
    pub(super) fn straggler(&self, lease: &LeasedFact, until: MonoTime) -> NextAction {
        if self.needs_stand_in(lease) {
            return NextAction::Copy { since: self.entry.seen().lease(), until };
        }

        let Some(running) = running_since(self.env, self.holder, self.task, self.entry, lease) else {
            return NextAction::Wait(until);
        };
        let allows_copies = self.entry.spec().may_be_copied();
        if !allows_copies || !may_copy(self.env, self.peers, self.entry) {
            return NextAction::Wait(until);
        }

        let now = self.env.now();
        let config = self.env.config();
        let Some(percentile_95) =
            self.coordinator.runs.most_take(&self.entry.spec().task_type, config.straggler_samples)
        else {
            return NextAction::Wait(until.min(now + UNKNOWN_EVERY));
        };
        let threshold = TimeSpan(percentile_95.0.saturating_mul(u64::from(config.straggler_percent)) / 100);
        let since = running + self.entry.seen().suspended_for() + threshold.max(config.straggler_floor);
        if now < since { NextAction::Wait(until.min(since)) } else { NextAction::Copy { since, until } }
    }
}

/// The copies of the current attempt.
pub(super) fn copies_of(entry: &RecordEntry) -> impl Iterator<Item = &LeasedFact> {
    let state = entry.record().resolve();
    let attempt = state.lease.map(|lease| lease.attempt);
    let floor = state.floor;
    entry.record().leases().filter(move |it| it.copy_of.is_some() && Some(it.attempt) == attempt && it.epoch > floor)
}

/// Whether this device may make a copy of a task's attempt. Only the coordinator that granted the lease may, in the
/// same incarnation and one copy at a time, so there is never a second copy, whichever devices act meanwhile.
pub(super) fn may_copy(env: &LocalContext, peers: &PeerSessions, entry: &RecordEntry) -> bool {
    let state = entry.record().resolve();
    state.lease.is_some_and(|lease| (lease.by, lease.by_inc) == (env.me(), env.inc()))
        && state.closed.is_none()
        && !has_used_up_copies(entry)
        // A task that may have crashed a device is not given to two at once.
        && crashes(env, peers, entry.record()) == 0
}

/// Whether an attempt has had its copy. A copy that its holder has returned is replaced a few times.
fn has_used_up_copies(entry: &RecordEntry) -> bool {
    copies_of(entry).count() >= COPIES_MAX || !copies_of(entry).all(|copy| is_returned(entry, copy))
}

/// Whether the holder has given a copy back, so that another copy may be made. For a task that asked for copies itself
/// (`speculative`), only a refusal before the start counts.
fn is_returned(entry: &RecordEntry, copy: &LeasedFact) -> bool {
    match entry.record().close_of(copy) {
        Some(LeaseEnd::Released(why)) => matches!(why, ReleaseReason::Refused { .. }) || !entry.spec().speculative,
        _ => false,
    }
}

/// Since when the attempt of a lease has run, as far as this device knows.
pub(super) fn running_since(
    env: &LocalContext,
    holder: &LeaseHolder,
    task: TaskId,
    entry: &RecordEntry,
    lease: &LeasedFact,
) -> Option<MonoTime> {
    if lease.to == env.me() {
        let run = holder.runs().get(task).filter(|run| run.epoch == lease.epoch)?;
        return (run.phase == LeasePhase::Running && run.started_wall_ms.is_some()).then_some(run.started);
    }
    entry.seen().running(lease.epoch)
}

impl Scheduler {
    /// Leases copies to idle devices.
    pub(super) fn place_copies(&mut self) {
        let now = self.env.now();
        if self.coordinator.copies.is_empty() || now < self.coordinator.copies.rest_until {
            return;
        }
        self.coordinator.copies.rest_until = now + SEARCH_EVERY;
        self.agenda.set_earlier(TimerKind::Copies, now + SEARCH_EVERY);
        let chooser = self.chooser();
        if !self.devices.all().any(|record| chooser.idle_slots(record.device) > 0) {
            return;
        }

        let tasks: Vec<_> = self.coordinator.copies.in_order.iter().take(LOOKS_MAX).map(|(_, task)| *task).collect();
        let mut asked: BTreeMap<DeviceId, u32> = BTreeMap::new();
        for task in tasks {
            match self.chooser().choose_copy(task) {
                StragglerDecision::Lease(chosen) => {
                    self.coordinator.copies.remove(task);
                    self.lease_copy(task, chosen.device, chosen.terms.total());
                    self.settle_dirty();
                }
                StragglerDecision::Ask(device) => *asked.entry(device).or_default() += 1,
                StragglerDecision::Wait => {}
            }
        }

        for (device, count) in asked {
            let count = count.min(self.chooser().idle_slots(device));
            // The lowest priority, so that tasks which wait for their first lease get the credits first.
            self.coordinator.want(&self.env, &mut self.agenda, device, count, Priority::Background);
            self.agenda.set_earlier(TimerKind::Copies, now + ASK_PATIENCE);
        }
    }
}

impl DeviceChooser<'_> {
    /// Picks the best device with an idle slot and mains power, other than the current holder and those that failed the
    /// task or gave it back.
    fn choose_copy(&self, task: TaskId) -> StragglerDecision {
        let Some(entry) = self.store.get(task) else { return StragglerDecision::Wait };
        let Some(lease) = entry.record().resolve().lease else { return StragglerDecision::Wait };

        let mut offers = self.offers(task);
        let fetches = self.fetches(entry, &offers);
        offers.retain(|offer| {
            let record = offer.candidate.record;
            record.capacity.mains
                && record.device != lease.to
                && (entry.spec().speculative || may_run_twice_on(self.env, entry, &record.capacity))
                && !offer.avoid
                && offer.room.may_be()
                && self.idle_slots(record.device) > 0
                && fits(entry.spec(), &offer.candidate)
        });

        let best = |room: LeaseRoom| {
            let candidates = offers.iter().filter(|offer| offer.room == room).map(|offer| offer.candidate);
            pick_adjusted(task, candidates, self.adjustments(entry.spec(), &fetches))
        };
        match (best(LeaseRoom::Yes), best(LeaseRoom::Unknown)) {
            (Some(chosen), _) => StragglerDecision::Lease(chosen),
            (None, Some(unknown)) => StragglerDecision::Ask(unknown.device),
            (None, None) => StragglerDecision::Wait,
        }
    }
}
