//! The account of each device with this coordinator: its open leases there, how much work they are, and the credits for
//! more (rules 19, 28).

use super::offer::LeaseRoom;
use super::place::{ASK_AGAIN, ASK_PATIENCE};
use crate::id::DeviceId;
use crate::session::PeerSession;
use crate::task::Priority;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeMap;

/// The accounts by device, this one included.
pub(super) type CreditAccounts = BTreeMap<DeviceId, CreditAccount>;

/// The account of one device.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct CreditAccount {
    /// The number of open leases.
    pub(super) leases: u32,
    /// The XOR of their hashes.
    hash: u64,
    /// Their expected duration.
    work: TimeSpan,
    /// Most open leases that the device accepts, until `until`.
    limit: u32,
    until: MonoTime,
    /// When the device was last asked for credits, if it has not answered since.
    asked: Option<MonoTime>,
    /// The priority for which the device was last asked.
    asked_for: Option<Priority>,
    /// The device answered that it is full, and remembers the request until this time.
    denied_until: MonoTime,
    /// When this coordinator last granted the device a lease.
    last_leased: MonoTime,
}

/// The consequences of a device's answer to a request for credits.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct GrantOutcome {
    /// The device accepts fewer leases than before.
    pub(super) is_lower: bool,
    /// When to ask again, if the device is full and its answer may not count all leases.
    pub(super) ask_again_at: Option<MonoTime>,
}

impl CreditAccount {
    /// The number of open leases, and the XOR of their hashes.
    pub(super) const fn counted(&self) -> (u32, u64) {
        (self.leases, self.hash)
    }

    /// The expected duration of the open leases.
    pub(super) const fn work(&self) -> TimeSpan {
        self.work
    }

    /// Counts a lease with its expected duration.
    pub(super) const fn open(&mut self, hash: u64, takes: TimeSpan) {
        self.leases += 1;
        self.hash ^= hash;
        self.work.0 += takes.0;
    }

    /// Counts the end of a lease.
    pub(super) const fn close(&mut self, hash: u64, took: TimeSpan) {
        self.leases = self.leases.saturating_sub(1);
        self.hash ^= hash;
        self.work.0 = self.work.0.saturating_sub(took.0);
    }

    /// How many more leases the device accepts now.
    pub(super) fn credit(&self, now: MonoTime) -> u32 {
        self.limit(now).saturating_sub(self.leases)
    }

    fn limit(&self, now: MonoTime) -> u32 {
        if now < self.until { self.limit } else { 0 }
    }

    /// Whether the peer has room for another lease.
    pub(super) fn room_at(&self, peer: &PeerSession, now: MonoTime) -> LeaseRoom {
        if peer.takes_leases() { self.room(now) } else { LeaseRoom::No }
    }

    /// Whether a device that takes leases has room for another one.
    fn room(&self, now: MonoTime) -> LeaseRoom {
        match self.asked {
            _ if self.credit(now) > 0 => LeaseRoom::Yes,
            _ if now < self.denied_until => LeaseRoom::Full,
            Some(asked) if now < asked + ASK_PATIENCE => LeaseRoom::Asked,
            Some(asked) if now < asked + ASK_AGAIN => LeaseRoom::No,
            _ => LeaseRoom::Unknown,
        }
    }

    /// Whether the device was asked for credits a moment ago, and has not answered.
    pub(super) fn owes_answer(&self, now: MonoTime) -> bool {
        self.asked.is_some_and(|asked| now < asked + ASK_AGAIN)
    }

    /// Whether the last request to the device had a lower priority than this one. Also true if it was never asked.
    pub(super) fn was_asked_below(&self, priority: Priority) -> bool {
        self.asked_for < Some(priority)
    }

    /// Notes that the device is asked for credits.
    pub(super) const fn ask(&mut self, priority: Priority, now: MonoTime) {
        self.asked = Some(now);
        self.asked_for = Some(priority);
    }

    /// Notes that the request for credits is withdrawn, so that the device no longer remembers it.
    pub(super) const fn ask_none(&mut self, now: MonoTime) {
        self.denied_until = now;
    }

    /// Notes that the device is granted a lease.
    pub(super) const fn lease(&mut self, now: MonoTime) {
        self.last_leased = now;
    }

    /// Notes how many leases the device accepts until `until`.
    pub(super) fn grant(&mut self, limit: u32, now: MonoTime, until: MonoTime) -> GrantOutcome {
        let is_lower = limit < self.limit(now);
        let is_full = limit <= self.leases;
        // A lease is sent only after it is on disk, so a request that follows it closely may reach the device first. The
        // device's answer then does not count that lease, and the request is repeated soon.
        let asked = self.asked.take();
        let overtook = asked.is_some_and(|asked| asked < self.last_leased + ASK_PATIENCE);
        let again = now + if overtook { ASK_PATIENCE } else { ASK_AGAIN };

        self.limit = limit;
        self.until = until;
        self.denied_until = if is_full { again } else { now };
        GrantOutcome { is_lower, ask_again_at: (is_full && overtook).then_some(again) }
    }

    /// Forgets the credits: they end with each session.
    pub(super) fn restart(&mut self) {
        let Self { leases, hash, work, .. } = *self;
        *self = Self { leases, hash, work, ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_asked_until_it_answers_and_again_when_it_was_full() {
        let (mut account, now) = (CreditAccount::default(), MonoTime(1_000_000));
        assert_eq!(account.room(now), LeaseRoom::Unknown);
        account.ask(Priority::Low, now);
        assert_eq!(account.room(now), LeaseRoom::Asked);
        assert_eq!(account.room(now + ASK_PATIENCE), LeaseRoom::No, "it does not answer");
        assert_eq!(account.room(now + ASK_AGAIN), LeaseRoom::Unknown);
        assert!(account.was_asked_below(Priority::High) && !account.was_asked_below(Priority::Low));
        assert_eq!(account.grant(1, now, now + ASK_AGAIN), GrantOutcome { is_lower: false, ask_again_at: None });
        assert_eq!(
            (account.room(now), account.room(now + ASK_AGAIN)),
            (LeaseRoom::Yes, LeaseRoom::Unknown),
            "credits expire"
        );
        account.open(7, TimeSpan(5));
        assert_eq!(account.room(now), LeaseRoom::Unknown, "the credit is used");
        assert_eq!(account.grant(1, now, now + ASK_AGAIN), GrantOutcome { is_lower: false, ask_again_at: None });
        assert_eq!(account.grant(0, now, now + ASK_AGAIN), GrantOutcome { is_lower: true, ask_again_at: None });
        assert_eq!((account.room(now), account.room(now + ASK_PATIENCE)), (LeaseRoom::Full, LeaseRoom::Full));
        account.lease(now);
        account.ask(Priority::Low, now);
        assert_eq!(
            account.grant(1, now, now + ASK_AGAIN),
            GrantOutcome { is_lower: false, ask_again_at: Some(now + ASK_PATIENCE) },
            "the lease is on its way"
        );
        assert_eq!(account.room(now + ASK_PATIENCE), LeaseRoom::Unknown);
        account.restart();
        assert_eq!((account.room(now), account.counted(), account.work()), (LeaseRoom::Unknown, (1, 7), TimeSpan(5)));
        account.close(7, TimeSpan(5));
        assert_eq!(account, CreditAccount::default());
    }
}
