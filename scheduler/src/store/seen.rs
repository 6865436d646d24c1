//! When this device first saw the steps of a task. Facts have no time that devices agree on, so every wait is measured
//! from here.

use crate::id::Epoch;
use crate::record::FactRecord;
use crate::suspension::AttemptNote;
use crate::time::{MonoTime, TimeSpan};

/// The current value of a step, and when it was first seen here.
#[derive(Clone, Copy, Debug)]
struct FirstSeen<T> {
    value: T,
    at: MonoTime,
}

impl<T: PartialEq> FirstSeen<T> {
    fn see(&mut self, value: T, now: MonoTime) {
        if self.value != value {
            *self = Self { value, at: now };
        }
    }
}

/// The times of the steps.
#[derive(Clone, Debug)]
pub(crate) struct SeenTimes {
    record: MonoTime,
    change: MonoTime,
    held_up: MonoTime,
    suspended_for: TimeSpan,
    lease: FirstSeen<Epoch>,
    closed: FirstSeen<Epoch>,
    copy: FirstSeen<Epoch>,
    copy_closed: FirstSeen<Epoch>,
    running: FirstSeen<Epoch>,
    round: FirstSeen<u32>,
}

impl SeenTimes {
    /// A record that is new to this device.
    pub(super) fn new(now: MonoTime) -> Self {
        let none = FirstSeen { value: Epoch::default(), at: now };
        Self {
            record: now,
            change: now,
            held_up: MonoTime(0),
            suspended_for: TimeSpan::ZERO,
            lease: none,
            closed: none,
            copy: none,
            copy_closed: none,
            running: none,
            round: FirstSeen { value: 0, at: now },
        }
    }

    /// Notes the current lease, its copy, their ends and the round. The end of a withdrawn lease counts for nothing.
    pub(super) fn follow(&mut self, record: &FactRecord, now: MonoTime) {
        let state = record.resolve();
        let lease = state.lease.map(|lease| lease.epoch).unwrap_or_default();
        if lease != self.lease.value {
            self.suspended_for = TimeSpan::ZERO;
        }

        self.lease.see(lease, now);
        self.closed.see(state.closed.map(|closed| closed.epoch).unwrap_or_default(), now);
        self.copy.see(state.copy.map(|lease| lease.epoch).unwrap_or_default(), now);
        self.copy_closed.see(state.copy_closed.map(|closed| closed.epoch).unwrap_or_default(), now);
        self.round.see(state.round, now);
    }

    /// Notes a change of the facts.
    pub(super) const fn note_change(&mut self, now: MonoTime) {
        self.change = now;
    }

    /// Notes that the holder of a lease reports that the attempt runs; returns whether that is news.
    pub(crate) fn note_running(&mut self, epoch: Epoch, now: MonoTime) -> bool {
        let is_news = self.running.value != epoch;
        self.running.see(epoch, now);
        is_news
    }

    /// Notes that a holder reports a transfer of the task's data.
    pub(super) const fn note_transfer(&mut self, now: MonoTime) {
        self.held_up = now;
    }

    /// Notes that a holder reports a suspension, or the end of one.
    pub(super) fn note_suspension(&mut self, note: &AttemptNote, now: MonoTime) {
        self.held_up = now;
        if note.epoch == self.lease.value {
            self.suspended_for = note.suspended_for;
        }
    }

    /// When a holder last reported a transfer or a suspension; zero if none did.
    pub(crate) const fn held_up(&self) -> MonoTime {
        self.held_up
    }

    /// The length of the past suspensions under the current lease.
    pub(crate) const fn suspended_for(&self) -> TimeSpan {
        self.suspended_for
    }

    /// When this device first had the record.
    pub(crate) const fn record(&self) -> MonoTime {
        self.record
    }

    /// When its facts last changed here.
    pub(crate) const fn change(&self) -> MonoTime {
        self.change
    }

    /// Whether it changed so recently that missing facts are probably still in flight.
    pub(crate) fn is_recent(&self, now: MonoTime, quiet: TimeSpan) -> bool {
        now.since(self.change) < quiet
    }

    /// When the current lease was seen.
    pub(crate) const fn lease(&self) -> MonoTime {
        self.lease.at
    }

    /// When the copy beside the current lease was seen.
    pub(crate) const fn copy(&self) -> MonoTime {
        self.copy.at
    }

    /// When the holder of this lease reported that the attempt runs, if it was the last one to do so.
    pub(crate) fn running(&self, epoch: Epoch) -> Option<MonoTime> {
        (self.running.value == epoch).then_some(self.running.at)
    }

    /// When the later of the ends of the current lease and its copy was seen.
    pub(crate) fn end(&self) -> MonoTime {
        if self.copy_closed.value == Epoch::default() {
            return self.closed.at;
        }
        self.closed.at.max(self.copy_closed.at)
    }

    /// Since when a task without a lease has waited for one.
    pub(crate) fn waiting(&self) -> MonoTime {
        self.record.max(self.closed.at)
    }

    /// When the current round was seen: that of the submit, or of the last retry.
    pub(crate) const fn round(&self) -> MonoTime {
        self.round.at
    }

    /// When the last retry was seen, if there was one.
    pub(crate) fn retry(&self) -> Option<MonoTime> {
        (self.round.value > 0).then_some(self.round.at)
    }
}
