//! The table of all deadlines. The core's next wake time is its minimum.

use crate::id::{DeviceId, TaskId};
use crate::time::Mono;
use alloc::collections::{BTreeMap, BTreeSet};

/// The action at a deadline. Each timer has at most one deadline.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Timer {
    /// Send a heartbeat to a peer.
    Beat(DeviceId),
    /// Check whether a peer has gone silent.
    Silence(DeviceId),
    /// Stop waiting for the echo of a peer that another device asks about.
    Probe(DeviceId),
    /// Stop counting a lost peer for the choice of replicas in reserve.
    Reserve(DeviceId),
    /// Compare digests with a peer.
    Digest(DeviceId),
    /// Stop waiting for a peer's digest.
    Compare(DeviceId),
    /// Send a peer the facts and announcements batched for it.
    Gather(DeviceId),
    /// Stop waiting for answers, or ask again after a veto.
    Sync,
    /// Re-evaluate a task: backoff, lost holder, overrun.
    Task(TaskId),
    /// Answer submits that have waited long enough.
    Ack,
    /// Answer queries that have waited long enough.
    Query,
    /// Place waiting tasks again: credits have expired, or an answer is missing.
    Place,
    /// Recall unused credits.
    Recall,
    /// Check whether waiting leases can start elsewhere.
    Rebalance,
    /// Look for devices for copies of stragglers.
    Copies,
    /// Gossip this device's record again.
    Gossip,
    /// Send better readings to the peers that have worse ones.
    Readings,
    /// Examine records that have not changed for a while.
    Quiet,
    /// Purge records whose retention is over.
    Purge,
    /// Query unfinished dependencies again.
    Await,
}

/// The deadlines.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timers {
    by_time: BTreeSet<(Mono, Timer)>,
    /// Timers of tasks have a table of their own: each evaluation of a task looks for one, and most devices have none.
    by_timer: [BTreeMap<Timer, Mono>; 2],
}

impl Timer {
    /// Its table in `by_timer`.
    const fn table(self) -> usize {
        matches!(self, Self::Task(_)) as usize
    }
}

impl Timers {
    /// Sets a deadline, replacing an earlier one.
    pub(crate) fn set(&mut self, timer: Timer, at: Mono) {
        match self.by_timer[timer.table()].insert(timer, at) {
            Some(old) if old == at => return,
            Some(old) => _ = self.by_time.remove(&(old, timer)),
            None => {}
        }
        self.by_time.insert((at, timer));
    }

    /// Sets a deadline unless an earlier one is set.
    pub(crate) fn set_earlier(&mut self, timer: Timer, at: Mono) {
        if self.by_timer[timer.table()].get(&timer).is_none_or(|old| at < *old) {
            self.set(timer, at);
        }
    }

    /// The deadline, if one is set.
    pub(crate) fn at(&self, timer: Timer) -> Option<Mono> {
        self.by_timer[timer.table()].get(&timer).copied()
    }

    /// Clears a deadline.
    pub(crate) fn clear(&mut self, timer: Timer) {
        if let Some(at) = self.by_timer[timer.table()].remove(&timer) {
            self.by_time.remove(&(at, timer));
        }
    }

    /// Removes and returns the earliest timer that is due.
    pub(crate) fn pop_due(&mut self, now: Mono) -> Option<Timer> {
        let (at, timer) = *self.by_time.first()?;
        if at > now {
            return None;
        }
        self.by_time.remove(&(at, timer));
        self.by_timer[timer.table()].remove(&timer);
        Some(timer)
    }

    /// The earliest deadline.
    pub(crate) fn next(&self) -> Option<Mono> {
        self.by_time.first().map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_timer_has_one_deadline_and_they_come_in_order() {
        let mut timers = Timers::default();
        timers.set(Timer::Ack, Mono(5));
        timers.set(Timer::Place, Mono(3));
        timers.set(Timer::Ack, Mono(9));
        timers.set_earlier(Timer::Ack, Mono(10));
        assert_eq!(timers.next(), Some(Mono(3)));
        assert_eq!(timers.pop_due(Mono(9)), Some(Timer::Place));
        assert_eq!(timers.pop_due(Mono(8)), None);
        assert_eq!(timers.pop_due(Mono(9)), Some(Timer::Ack));
        assert_eq!(timers.next(), None);
    }
}
