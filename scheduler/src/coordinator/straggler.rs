//! Stragglers: an attempt that takes far longer than others of its type gets a copy on another device if its task asks
//! for that, and the first result counts (rule 28c). The threshold follows from the attempts whose ends this device has
//! heard of.

use super::chooser::DeviceChooser;
use super::crash::crashes;
use super::next_action::{DecisionInputs, NextAction};
use super::offer::LeaseRoom;
use super::place::ASK_PATIENCE;
use crate::core::Scheduler;
use crate::holder::LeasePhase;
use crate::id::{DeviceId, TaskId};
use crate::placement::{PickedDevice, fits, pick_adjusted};
use crate::record::{ClosedFact, Fact, LeaseEnd, LeasedFact, ReleaseReason};
use crate::store::RecordEntry;
use crate::task::Priority;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// Interval of the search for an idle device, unless news trigger one earlier.
pub(super) const EVERY: TimeSpan = TimeSpan::from_ms(500);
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
    /// No search before this time.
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
        let (now, config) = (self.env.now(), self.env.config());
        let asks = self.entry.spec().may_be_copied();
        let Some(running) = self.running_since(lease).filter(|_| asks && self.may_copy(lease)) else {
            return NextAction::Wait(until);
        };
        let Some(usual) = self.coordinator.runs.most_take(&self.entry.spec().task_type, config.straggler_samples)
        else {
            return NextAction::Wait(until.min(now + UNKNOWN_EVERY));
        };
        let long = usual.0.saturating_mul(u64::from(config.straggler_percent)) / 100;
        let since = running + TimeSpan(long).max(config.straggler_floor);
        if now < since { NextAction::Wait(until.min(since)) } else { NextAction::Copy { since, until } }
    }

    /// Only the coordinator that granted the lease, in the same incarnation, makes a copy of it, and one per attempt
    /// that starts: so there is never a second one, whoever else acts meanwhile. A coordinator that took the task over
    /// makes none. A copy that was handed back before it started is replaced, but only a few times.
    pub(super) fn may_copy(&self, lease: &LeasedFact) -> bool {
        let (entry, state) = (self.entry, &self.state);
        let copies = || {
            entry.record().facts().filter_map(|fact| match fact {
                Fact::Leased(copy) if copy.attempt == lease.attempt && copy.epoch > state.floor => {
                    copy.copy_of.is_some().then_some(copy)
                }
                _ => None,
            })
        };
        let had_one = || copies().count() >= COPIES_MAX || copies().any(|copy| !was_refused(entry, copy));
        (lease.by, lease.by_inc) == (self.env.me(), self.env.inc())
            && state.closed.is_none()
            && !had_one()
            // A task that may have crashed a device is not given to two at once.
            && crashes(self.env, self.peers, entry.record()) == 0
    }

    /// Since when the attempt of a lease has run, as far as this device knows.
    pub(super) fn running_since(&self, lease: &LeasedFact) -> Option<MonoTime> {
        if lease.to == self.env.me() {
            let run = self.holder.runs().get(self.task).filter(|run| run.epoch == lease.epoch)?;
            return (run.phase == LeasePhase::Running && run.started_wall_ms.is_some()).then_some(run.started);
        }
        self.entry.seen().running(lease.epoch)
    }
}

impl Scheduler {
    /// Leases copies to idle devices.
    pub(super) fn place_copies(&mut self) {
        let now = self.env.now();
        if self.coordinator.copies.is_empty() || now < self.coordinator.copies.rest_until {
            return;
        }
        self.coordinator.copies.rest_until = now + EVERY;
        self.agenda.set_earlier(TimerKind::Copies, now + EVERY);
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
            // Tasks that wait for their first lease go before those that have one.
            let count = count.min(self.chooser().idle_slots(device));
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

/// Whether the holder handed the lease back before it started.
fn was_refused(entry: &RecordEntry, lease: &LeasedFact) -> bool {
    entry.record().facts().any(|fact| match fact {
        Fact::Closed(ClosedFact { epoch, by, by_inc, close: LeaseEnd::Released(ReleaseReason::Refused { .. }) }) => {
            (*epoch, *by, *by_inc) == (lease.epoch, lease.to, lease.to_inc)
        }
        _ => false,
    })
}
