//! Grants credits to coordinators (rule 28). A device accepts about a second of work ahead, but never less than its
//! slots: tiny tasks stream, long ones spread over devices. More urgent requests are served first.
//!
//! A *credit* allows a coordinator one more lease on this device. It is granted as a *limit* on the coordinator's open
//! leases here, so the *outstanding* credits are the limit less the leases held. The *window* is the number of leases
//! that the device accepts in total.

mod window;

pub(crate) use window::LeaseWindow;

use super::LeaseHolder;
use super::kept_slot::KeptSlot;
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::id::DeviceId;
use crate::message::{CreditGrant, CreditRequest, PeerMessage};
use crate::task::Priority;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Length of a bucket of the completion rate.
const BUCKET: TimeSpan = TimeSpan::from_ms(100);
/// Number of buckets.
const BUCKETS: usize = 10;
/// A device is *streaming* if at least this many attempts end per second while more leases wait. It then does not
/// matter at which exact moment each end is on disk.
const STREAMING_RATE_MIN: u32 = 50;

/// Credits unused for this long are recalled when other coordinators have none: a coordinator that has not leased by
/// then has most likely found another device. They remain valid until they are returned or expire.
const IDLE: TimeSpan = TimeSpan::from_ms(100);

/// A coordinator's request for credits.
#[derive(Clone, Copy, Debug)]
struct CreditDemand {
    count: u32,
    priority: Priority,
    until: MonoTime,
    answered: bool,
}

impl CreditDemand {
    /// Whether the request has been answered, and `outstanding` credits cover it.
    const fn is_served(&self, outstanding: u32) -> bool {
        self.answered && outstanding >= self.count
    }
}

/// A coordinator with credits that it has not used. Ordered by the time of the last use.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct UnusedCredits {
    used: MonoTime,
    device: DeviceId,
    is_recalled: bool,
}

/// The credits granted to a coordinator.
#[derive(Clone, Copy, Debug, Default)]
struct GrantedCredits {
    limit: u32,
    until: MonoTime,
    /// When credits were last added or used.
    used: MonoTime,
    /// During a recall, the lower limit that the coordinator was sent. It replaces `limit` when the coordinator
    /// confirms it.
    recalled: Option<u32>,
}

/// Requests, grants, and the completion rate that limits them.
#[derive(Clone, Debug, Default)]
pub(crate) struct CreditLedger {
    wants: BTreeMap<DeviceId, CreditDemand>,
    given: BTreeMap<DeviceId, GrantedCredits>,
    /// Free slots kept for more urgent tasks.
    pub(super) kept: Vec<KeptSlot>,
    /// The coordinator for which the last slot was kept.
    pub(super) last_kept_for: DeviceId,
    /// A ring of buckets that count completed attempts.
    completed: [u32; BUCKETS],
    /// The number of the latest bucket, counted from the start of the clock.
    bucket: u64,
}

impl CreditLedger {
    /// Forgets the credits of a device: counts restart with each session.
    pub(crate) fn forget(&mut self, device: DeviceId) {
        self.wants.remove(&device);
        self.given.remove(&device);
        self.kept.retain(|slot| slot.coordinator != device);
    }

    /// The highest priority for which any coordinator wants room.
    pub(super) fn most_urgent(&self) -> Option<Priority> {
        self.wants.values().map(|want| want.priority).max()
    }

    /// Forgets that a coordinator wants room.
    pub(super) fn forget_want(&mut self, device: DeviceId) {
        self.wants.remove(&device);
    }

    /// Notes that a coordinator wants room only for tasks of this priority.
    pub(super) fn lower_want(&mut self, device: DeviceId, priority: Priority) {
        if let Some(want) = self.wants.get_mut(&device) {
            want.priority = priority;
        }
    }

    /// Notes a request for credits. A count of zero withdraws it and returns recalled credits.
    fn want(&mut self, from: DeviceId, CreditRequest { count, priority }: CreditRequest, until: MonoTime) {
        if count > 0 {
            self.wants.insert(from, CreditDemand { count, priority, until, answered: false });
            return;
        }
        self.wants.remove(&from);
        if let Some(given) = self.given.get_mut(&from)
            && let Some(limit) = given.recalled.take()
        {
            given.limit = limit;
        }
    }

    /// Grants a coordinator this many leases in total.
    fn give(&mut self, to: DeviceId, given: GrantedCredits) {
        self.given.insert(to, given);
        self.answered(to, given.until);
    }

    /// Notes that a coordinator gets an answer. The coordinator does not repeat an answered request for a while, so the
    /// request stays valid until `until`.
    fn answered(&mut self, device: DeviceId, until: MonoTime) {
        if let Some(want) = self.wants.get_mut(&device) {
            want.answered = true;
            want.until = until;
        }
    }

    /// Lowers the limits of coordinators that have more than their share of the window, given in `targets`; returns the
    /// new limits.
    fn lower_to_targets(&mut self, targets: &BTreeMap<DeviceId, u32>, now: MonoTime) -> Vec<(DeviceId, u32)> {
        let Self { given, kept, .. } = self;
        let mut lower = Vec::new();
        for (device, given) in given {
            if given.recalled.is_none()
                && !kept.iter().any(|slot| slot.coordinator == *device && now < slot.until)
                && let Some(target) = targets.get(device)
                && *target < given.limit
            {
                given.limit = *target;
                lower.push((*device, *target));
            }
        }
        lower
    }

    /// Whether credits of a coordinator are being recalled.
    fn is_recalled(&self, device: DeviceId) -> bool {
        self.given.get(&device).is_some_and(|given| given.recalled.is_some())
    }

    fn is_slot_kept_for(&self, device: DeviceId, now: MonoTime) -> bool {
        self.kept.iter().any(|slot| slot.coordinator == device && now < slot.until)
    }

    /// Counts a completed attempt.
    pub(crate) fn completed(&mut self, now: MonoTime) {
        self.advance(now);
        self.completed[(self.bucket % BUCKETS as u64) as usize] += 1;
    }

    /// Moves the ring on to the present, and empties the buckets that are used again.
    fn advance(&mut self, now: MonoTime) {
        let bucket = now.0 / BUCKET.0;
        let stale = bucket.saturating_sub(self.bucket).min(BUCKETS as u64);
        for passed in 0..stale {
            self.completed[((bucket - passed) % BUCKETS as u64) as usize] = 0;
        }
        self.bucket = self.bucket.max(bucket);
    }

    /// Attempts completed in the last second.
    pub(super) fn rate(&self, now: MonoTime) -> u32 {
        let bucket = now.0 / BUCKET.0;
        // The buckets since the last completed attempt are skipped: they still have the counts of the ring's last turn.
        let stale = bucket.saturating_sub(self.bucket).min(BUCKETS as u64) as usize;
        let index_of = |age: usize| ((bucket + (BUCKETS - age) as u64) % BUCKETS as u64) as usize;
        (stale..BUCKETS).map(|age| self.completed[index_of(age)]).sum()
    }

    /// Notes that a lease of `from` arrived.
    pub(crate) fn leased(&mut self, now: MonoTime, from: DeviceId) {
        if let Some(given) = self.given.get_mut(&from) {
            given.used = now;
            given.recalled = None;
        }
        // The coordinator now wants one lease fewer. But a lease leaves its coordinator only once it is on disk, so a
        // later request can overtake it. A request that has not been answered may be such a one, and already leave this
        // lease out.
        if let Some(want) = self.wants.get_mut(&from).filter(|want| want.answered) {
            want.count = want.count.saturating_sub(1);
        }
    }

    pub(super) fn limit(&self, device: DeviceId, now: MonoTime) -> u32 {
        self.given.get(&device).filter(|given| now < given.until).map_or(0, |given| given.limit)
    }
}

impl LeaseHolder {
    /// Whether short attempts complete here in quick succession while more wait for a slot.
    pub(crate) fn is_streaming(&self, env: &LocalContext) -> bool {
        self.queue.len() > 0 && self.credits.rate(env.now()) >= STREAMING_RATE_MIN
    }

    /// Handles a request for credits.
    pub(crate) fn handle_want(&mut self, env: &LocalContext, from: DeviceId, want: CreditRequest) {
        self.credits.want(from, want, env.now() + env.config().credit_ttl);
    }

    /// Grants a coordinator more leases, whatever the window, because a slot is kept for it.
    pub(super) fn grant_kept(&mut self, env: &LocalContext, agenda: &mut PendingWork, device: DeviceId, more: u32) {
        let now = env.now();
        let until = now + env.config().credit_ttl;
        let limit = self.runs.count_of(device) + self.outstanding(device, now) + more;
        self.credits.give(device, GrantedCredits { limit, until, used: now, recalled: None });
        agenda.send(device, PeerMessage::Grant(CreditGrant { limit }));
    }

    /// Takes back the credits beyond the window that came with a kept slot (rule 28d), once no slot is kept for the
    /// coordinator any more. Otherwise it would use them for its next task, however little urgent. `window` is the
    /// number of leases that this device accepts.
    pub(super) fn take_back_kept_credits(
        &mut self,
        env: &LocalContext,
        agenda: &mut PendingWork,
        window: u32,
        device: DeviceId,
    ) {
        if self.credits.is_slot_kept_for(device, env.now()) {
            return;
        }

        let over = (self.runs.len() as u32).saturating_sub(window);
        let limit = self.runs.count_of(device).saturating_sub(over);
        if let Some(given) = self.credits.given.get_mut(&device)
            && over > 0
            && limit < given.limit
        {
            given.limit = limit;
            self.credits.answered(device, env.now() + env.config().credit_ttl);
            agenda.send(device, PeerMessage::Grant(CreditGrant { limit }));
        }
    }

    /// The coordinators with unused credits and without a kept slot, the one that has been idle longest first.
    fn unused_credits(&self, now: MonoTime) -> Vec<UnusedCredits> {
        let mut unused = Vec::new();
        for (&device, given) in &self.credits.given {
            if self.outstanding(device, now) > 0 && !self.credits.is_slot_kept_for(device, now) {
                unused.push(UnusedCredits { used: given.used, device, is_recalled: given.recalled.is_some() });
            }
        }
        unused.sort_unstable();
        unused
    }

    /// Recalls unused credits, enough for each of the `starved` coordinators that have none to get some.
    fn recall(&mut self, env: &LocalContext, agenda: &mut PendingWork, window: u32, starved: u32) {
        let now = env.now();
        let unused = self.unused_credits(now);
        let recalled = unused.iter().filter(|credits| credits.is_recalled);
        let returning = recalled.map(|credits| self.outstanding(credits.device, now)).fold(0, u32::saturating_add);
        let room = window.saturating_sub(self.runs.len() as u32);
        // One credit for each starved coordinator, as far as the window has room, less those that are being recalled
        // already.
        let mut missing = starved.min(room).saturating_sub(returning);

        for UnusedCredits { used, device, is_recalled } in unused {
            if missing == 0 || is_recalled {
                continue;
            }
            if now < used + IDLE {
                // The list is sorted by last use, so the remaining coordinators have not been idle for long enough
                // either.
                agenda.set_earlier(TimerKind::Recall, used + IDLE);
                return;
            }

            missing = missing.saturating_sub(self.outstanding(device, now));
            let limit = self.runs.count_of(device);
            if let Some(given) = self.credits.given.get_mut(&device) {
                given.recalled = Some(limit);
                given.until = now + env.config().credit_ttl;
            }
            agenda.send(device, PeerMessage::Grant(CreditGrant { limit }));
        }
    }
}

impl Scheduler {
    /// Grants free room to the coordinators that asked.
    pub(crate) fn flush_grants(&mut self) {
        if self.holder.credits.wants.is_empty() {
            return;
        }
        let now = self.env.now();
        self.holder.credits.wants.retain(|_, want| now < want.until && want.count > 0);
        self.holder.credits.given.retain(|_, given| now < given.until);
        let mut wants = self.holder.credits.wants.iter();
        if wants.all(|(device, want)| want.is_served(self.holder.outstanding(*device, now))) {
            return;
        }

        let targets = self.window().targets();
        let starved = self.answer_wants(&targets);
        if starved > 0 {
            let window = self.window().size();
            self.holder.recall(&self.env, &mut self.agenda, window, starved);
            // A coordinator has no credit. So those with more than their share get lower limits, and cannot replace
            // their leases as these end.
            for (device, limit) in self.holder.credits.lower_to_targets(&targets, now) {
                self.agenda.send(device, PeerMessage::Grant(CreditGrant { limit }));
            }
        }
    }

    /// Answers the requests for credits, the most urgent first. `targets` has each coordinator's share of the whole
    /// window. Returns the number of coordinators that are left without any credit.
    fn answer_wants(&mut self, targets: &BTreeMap<DeviceId, u32>) -> u32 {
        let now = self.env.now();
        let mut wants: Vec<_> = self.holder.credits.wants.iter().map(|(device, want)| (*device, *want)).collect();
        wants.sort_by_key(|(device, want)| (core::cmp::Reverse(want.priority), *device));

        let window = self.window();
        let shares: BTreeMap<_, _> = window.shares(window.free()).into_iter().collect();
        // The window shrinks when fewer attempts complete. The leases beyond it are taken off the limits, so that they
        // are not replaced as they end.
        let over = (self.holder.runs.len() as u32).saturating_sub(window.size());
        let top_up_min = (window.size() / 8).max(1);

        let mut starved = 0;
        for (device, want) in wants {
            if self.holder.credits.is_recalled(device) || self.holder.credits.is_slot_kept_for(device, now) {
                continue;
            }
            let outstanding = self.holder.outstanding(device, now);
            let more = shares.get(&device).copied().unwrap_or(0);
            starved += u32::from(outstanding + more == 0);
            // Every request gets one answer. Further grants must be worth a message: the coordinator has run out of
            // credits and gets some, or it gets many.
            let is_worth_sending = more > 0 && (outstanding == 0 || more >= top_up_min);
            if want.answered && !is_worth_sending {
                continue;
            }

            let limit = (self.holder.runs.count_of(device) + outstanding + more).saturating_sub(over);
            // Leases that a coordinator holds beyond its share are not replaced when they end.
            let limit = targets.get(&device).map_or(limit, |target| limit.min(*target));
            let used = match self.holder.credits.given.get(&device) {
                Some(given) if more == 0 => given.used,
                _ => now,
            };
            let until = now + self.env.config().credit_ttl;
            self.holder.credits.give(device, GrantedCredits { limit, until, used, recalled: None });
            self.agenda.send(device, PeerMessage::Grant(CreditGrant { limit }));
        }
        starved
    }
}
