//! Poison tasks: a task with which devices keep crashing fails before it has taken all of them down (rule 24a), and
//! goes to another device each time while one fits (rule 23a).
//!
//! An *incarnation* is one run of a device's node, from a start or a wake-up to the next. A *crash* is an incarnation that
//! certainly ended while it held an open lease of the task. That is certain if the device has booted since (it may then
//! close the lease with `Died`), or if its host refuses connections. Silence and sleep do not count, because the owner may
//! only have closed the lid. Nor does a lease that the device handed back because it was reclaimed or shut down. Each
//! incarnation counts once, however many leases it held.

use crate::core::{LocalContext, Scheduler};
use crate::id::{DeviceId, Epoch, Incarnation};
use crate::record::{Fact, FactRecord, LeaseEnd, LeasedFact, ReleaseReason};
use crate::session::PeerSessions;
use crate::task::TaskSpec;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// The number of crashes with the task, if its crash limit is reached.
pub(super) fn crashed_too_often(
    env: &LocalContext,
    peers: &PeerSessions,
    spec: &TaskSpec,
    record: &FactRecord,
) -> Option<usize> {
    let limit = usize::try_from(spec.retry.crash_limit).unwrap_or(usize::MAX);
    // A crash limit of 0 means no limit.
    if limit == 0 {
        return None;
    }
    let crashes = crashes(env, peers, record);
    (crashes >= limit).then_some(crashes)
}

/// How many incarnations crashed with the task.
pub(super) fn crashes(env: &LocalContext, peers: &PeerSessions, record: &FactRecord) -> usize {
    // A retry gives the task a new chance: earlier crashes no longer count.
    let retries = record.facts().filter_map(|fact| match fact {
        Fact::Reopened(reopened) => Some(reopened.epoch),
        _ => None,
    });
    died_with(env, peers, record, retries.max().unwrap_or_default()).len()
}

/// The incarnations that crashed while they held the task under a lease above `floor`.
pub(super) fn died_with(
    env: &LocalContext,
    peers: &PeerSessions,
    record: &FactRecord,
    floor: Epoch,
) -> BTreeSet<(DeviceId, Incarnation)> {
    let leases = record.facts().filter_map(|fact| match fact {
        Fact::Leased(lease) if lease.epoch > floor => Some(lease),
        _ => None,
    });
    let died = leases.filter(|lease| match close_of(record, lease) {
        Some(close) => *close == LeaseEnd::Released(ReleaseReason::Died),
        None => has_ended(env, peers, lease.to, lease.to_inc),
    });
    died.map(|lease| (lease.to, lease.to_inc)).collect()
}

/// Whether the process of this incarnation of a device is gone for certain.
fn has_ended(env: &LocalContext, peers: &PeerSessions, device: DeviceId, incarnation: Incarnation) -> bool {
    if device == env.me() {
        return env.inc().boots > incarnation.boots;
    }
    peers.get(device).is_some_and(|peer| peer.has_ended(incarnation))
}

impl Scheduler {
    /// Records the tasks with which an earlier incarnation of this device crashed. Peers have seen this device start
    /// again, but would forget it if they crashed too.
    pub(crate) fn record_own_crashes(&mut self) {
        let mut died = Vec::new();
        for task in self.store.open() {
            let Some(entry) = self.store.get(*task) else { continue };
            for fact in entry.record().facts() {
                if let Fact::Leased(lease) = fact
                    && lease.to == self.env.me()
                    && lease.to_inc.boots < self.env.inc().boots
                    && close_of(entry.record(), lease).is_none()
                {
                    died.push((*task, *lease));
                }
            }
        }

        for (task, lease) in died {
            self.close(task, &lease, LeaseEnd::Released(ReleaseReason::Died));
        }
    }
}

/// How the holder closed a lease.
fn close_of<'a>(record: &'a FactRecord, lease: &LeasedFact) -> Option<&'a LeaseEnd> {
    record.facts().find_map(|fact| match fact {
        Fact::Closed(closed) if (closed.epoch, closed.by, closed.by_inc) == (lease.epoch, lease.to, lease.to_inc) => {
            Some(&closed.close)
        }
        _ => None,
    })
}
