//! The table of all deadlines. The core's next wake time is its minimum.

use crate::id::{DeviceId, TaskId};
use crate::time::MonoTime;
use alloc::collections::{BTreeMap, BTreeSet};

/// The action at a deadline. Each timer has at most one deadline.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum TimerKind {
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
    /// Review the long commands on this device.
    Review,
}

/// The deadlines.
#[derive(Clone, Debug, Default)]
pub(crate) struct TimerTable {
    by_time: BTreeSet<(MonoTime, TimerKind)>,
    /// Timers of tasks have a table of their own: each evaluation of a task looks for one, and most devices have none.
    by_timer: [BTreeMap<TimerKind, MonoTime>; 2],
}

impl TimerKind {
    /// Its table in `by_timer`.
    const fn table(self) -> usize {
        matches!(self, Self::Task(_)) as usize
    }
}

impl TimerTable {
    /// Sets a deadline, replacing an earlier one.
    pub(crate) fn set(&mut self, timer: TimerKind, at: MonoTime) {
        match self.by_timer[timer.table()].insert(timer, at) {
            Some(old) if old == at => return,
            Some(old) => _ = self.by_time.remove(&(old, timer)),
            None => {}
        }
        self.by_time.insert((at, timer));
    }

    /// Sets a deadline unless an earlier one is set.
    pub(crate) fn set_earlier(&mut self, timer: TimerKind, at: MonoTime) {
        if self.by_timer[timer.table()].get(&timer).is_none_or(|old| at < *old) {
            self.set(timer, at);
        }
    }

    /// The deadline, if one is set.
    pub(crate) fn at(&self, timer: TimerKind) -> Option<MonoTime> {
        self.by_timer[timer.table()].get(&timer).copied()
    }

    /// Clears a deadline.
    pub(crate) fn clear(&mut self, timer: TimerKind) {
        if let Some(at) = self.by_timer[timer.table()].remove(&timer) {
            self.by_time.remove(&(at, timer));
        }
    }

    /// Removes and returns the earliest timer that is due.
    pub(crate) fn pop_due(&mut self, now: MonoTime) -> Option<TimerKind> {
        let (at, timer) = *self.by_time.first()?;
        if at > now {
            return None;
        }
        self.by_time.remove(&(at, timer));
        self.by_timer[timer.table()].remove(&timer);
        Some(timer)
    }

    /// The earliest deadline.
    pub(crate) fn next(&self) -> Option<MonoTime> {
        self.by_time.first().map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_timer_has_one_deadline_and_they_come_in_order() {
        let mut timers = TimerTable::default();
        timers.set(TimerKind::Ack, MonoTime(5));
        timers.set(TimerKind::Place, MonoTime(3));
        timers.set(TimerKind::Ack, MonoTime(9));
        timers.set_earlier(TimerKind::Ack, MonoTime(10));
        assert_eq!(timers.next(), Some(MonoTime(3)));
        assert_eq!(timers.pop_due(MonoTime(9)), Some(TimerKind::Place));
        assert_eq!(timers.pop_due(MonoTime(8)), None);
        assert_eq!(timers.pop_due(MonoTime(9)), Some(TimerKind::Ack));
        assert_eq!(timers.next(), None);
    }
}
