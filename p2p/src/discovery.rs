//! Finds members by multicast DNS on the local network and by lookups through other members (their member lists, and
//! Kademlia), and decides which addresses to keep.
//!
//! Discovery never declares a connected peer gone; only the connection itself can show that.

use std::{
    collections::HashSet,
    time::{Duration, Instant},
};

use libp2p::{PeerId, kad::QueryId};

pub(crate) mod addresses;
mod heard;
mod mdns_suppression;
pub(crate) mod multicast;
pub(crate) mod protocols;

pub(crate) use heard::MulticastState;
pub use heard::MulticastStatus;
pub(crate) use mdns_suppression::MdnsSuppression;

/// After a new link, members have this long to exchange addresses before a lookup starts.
const SETTLE_TIME: Duration = Duration::from_millis(300);
/// A second lookup follows after this pause, for members that joined in the meantime.
const SECOND_LOOKUP_PAUSE: Duration = Duration::from_secs(3);
/// Lookups under way at one time.
const QUERIES_MAX: usize = 4;
/// The minimum pause between two lookups grows by [`SETTLE_TIME`] for each group of this many members, because every
/// link to a new member triggers another lookup.
const MEMBERS_PER_STEP: usize = 8;

/// Schedules lookups. No I/O and no clock.
pub(crate) struct LookupSchedule {
    interval: Duration,
    due: Option<Instant>,
    last: Option<Instant>,
    /// A new link has triggered the next lookup, so another one follows it after [`SECOND_LOOKUP_PAUSE`].
    needs_second_lookup: bool,
    running: HashSet<QueryId>,
}

impl LookupSchedule {
    pub(crate) fn new(interval: Duration) -> Self {
        Self { interval, due: None, last: None, needs_second_lookup: false, running: HashSet::new() }
    }

    /// Schedules a lookup after a new link, because the new member may know others. `members` includes that member.
    pub(crate) fn linked(&mut self, members: usize, now: Instant) {
        let earliest = self.last.map_or(now, |last| now.max(last + Self::min_pause(members)));
        let soon = earliest + SETTLE_TIME;
        self.due = Some(self.due.map_or(soon, |due| due.min(soon)));
        self.needs_second_lookup = true;
    }

    /// Returns whether to start a lookup now, and schedules the next one. A lookup that is due while [`QUERIES_MAX`]
    /// queries are running is skipped.
    pub(crate) fn poll(&mut self, members: usize, now: Instant) -> bool {
        if self.due.is_none_or(|due| due > now) {
            return false;
        }

        let pause = if std::mem::take(&mut self.needs_second_lookup) {
            SECOND_LOOKUP_PAUSE.max(Self::min_pause(members))
        } else {
            // A large cluster needs fewer lookups per node: many members run them, and newcomers run their own.
            self.interval.saturating_mul((members / MEMBERS_PER_STEP).max(1) as u32)
        };
        self.due = Some(now + pause);
        self.last = Some(now);
        self.running.len() < QUERIES_MAX
    }

    /// Shortest time between two lookups.
    fn min_pause(members: usize) -> Duration {
        SETTLE_TIME * (members / MEMBERS_PER_STEP) as u32
    }

    pub(crate) fn started(&mut self, query: QueryId) {
        self.running.insert(query);
    }

    /// Returns whether the query was a lookup.
    pub(crate) fn finished(&mut self, query: &QueryId) -> bool {
        self.running.remove(query)
    }

    /// No member is connected, so there is nobody to query.
    pub(crate) fn no_members(&mut self) {
        self.due = None;
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.due
    }
}

/// A random lookup target: finds members that are far from this node in the key space.
pub(crate) fn random_target() -> PeerId {
    PeerId::random()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookups_follow_new_members_and_become_rarer_as_the_cluster_grows() {
        let start = Instant::now();
        let interval = Duration::from_secs(300);
        for (members, pause) in
            [(1, Duration::ZERO), (7, Duration::ZERO), (16, SETTLE_TIME * 2), (100, SETTLE_TIME * 12)]
        {
            let mut lookups = LookupSchedule::new(interval);
            lookups.linked(members, start);
            assert!(!lookups.poll(members, start) && lookups.poll(members, start + SETTLE_TIME), "{members}");
            let first = start + SETTLE_TIME;
            lookups.linked(members, first);
            assert_eq!(
                lookups.deadline(),
                Some(first + pause.max(SECOND_LOOKUP_PAUSE).min(pause + SETTLE_TIME)),
                "{members}"
            );
        }
        let mut lookups = LookupSchedule::new(interval);
        lookups.linked(3, start);
        let mut due = Vec::new();
        for _ in 0..3 {
            let now = lookups.deadline().unwrap();
            due.push(now - start);
            assert!(lookups.poll(3, now));
        }
        assert_eq!(due, [SETTLE_TIME, SETTLE_TIME + SECOND_LOOKUP_PAUSE, SETTLE_TIME + SECOND_LOOKUP_PAUSE + interval]);
    }
}
