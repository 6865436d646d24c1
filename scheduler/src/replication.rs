//! Replicates records: replica sets, outboxes, acknowledged frames, digests. Independent of who runs the tasks.

mod announce;
mod catch_up;
mod delivery;
mod digest;
mod digested;
mod evict;
mod load;
mod merge;
mod outbox;
mod purge;
mod purged_numbers;
mod replica_set;
mod replicator;
mod share;
mod strays;
mod sums;

pub(crate) use digested::DigestState;
pub(crate) use load::LoadPurpose;
pub(crate) use merge::TERM_LEAP_MAX;
pub(crate) use purge::{TOMBSTONES_PER_MESSAGE, plan_purge};
pub(crate) use purged_numbers::INTERVALS_MAX;
pub(crate) use replica_set::{first, push_targets, rendezvous};
pub(crate) use replicator::RecordReplicator;

use crate::core::PendingWork;
use crate::disk::WriteTracker;
use crate::id::{DeviceId, TaskId};
use crate::session::PeerSessions;
use crate::store::RecordStore;
use crate::time::MonoTime;
use alloc::collections::VecDeque;
use catch_up::CatchUps;
use delivery::PeerDeliveries;
use digest::DigestComparisons;
use load::RecordLoads;
use purge::PurgeState;
use strays::StrayReports;
use sums::BucketSums;

/// This device's state as a replica.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReplicationState {
    deliveries: PeerDeliveries,
    comparisons: DigestComparisons,
    catch_ups: CatchUps,
    strays: StrayReports,
    sums: BucketSums,
    /// Records queued for digests and eviction, with the time since when they have been watched.
    quiet: VecDeque<(MonoTime, TaskId)>,
    loads: RecordLoads,
    purges: PurgeState,
}

impl ReplicationState {
    /// Whether facts of this task wait until its record is read from disk.
    pub(crate) fn has_late_facts(&self, task: TaskId) -> bool {
        self.loads.has_facts_of(task)
    }

    /// Adds a peer that is new here. `first_frame` is the number of the first frame to it.
    pub(crate) fn add_peer(&mut self, peer: DeviceId, first_frame: u64) {
        self.deliveries.add(peer, first_frame);
    }

    /// Expects the first frame of a new session.
    pub(crate) fn restart(&mut self, peer: DeviceId) {
        self.deliveries.restart(peer);
    }

    /// Whether a peer was sent all facts that it lacks, as far as they are in memory.
    pub(crate) fn has_sent_all(&self, to: DeviceId) -> bool {
        self.deliveries.is_empty(to) && !self.comparisons.is_comparing(to)
    }

    /// Whether anything is under way between this device and a peer.
    pub(crate) fn is_open(&self, peer: DeviceId) -> bool {
        self.deliveries.is_open(peer) || self.comparisons.is_comparing(peer)
    }

    /// Whether a record that a peer lacks facts of is still to be read from disk.
    pub(crate) fn is_reading_for(&self, peer: DeviceId) -> bool {
        self.loads.are_awaited_by(peer)
    }

    /// Requests a read of an evicted record; returns whether it will happen.
    pub(crate) fn load(&mut self, store: &RecordStore, task: TaskId, reader: LoadPurpose) -> bool {
        self.loads.request(store, task, reader)
    }

    /// Tells a peer which tasks are purged; done at the start of a session, before records are compared.
    pub(crate) fn tell_purged_numbers(&self, agenda: &mut PendingWork, to: DeviceId) {
        self.purges.tell_numbers(agenda, to);
    }

    /// Tells the peers of purged tasks that they do not know of.
    pub(crate) fn flush_purges(
        &mut self,
        disk: &WriteTracker,
        peers: &PeerSessions,
        store: &RecordStore,
        agenda: &mut PendingWork,
    ) {
        self.purges.flush(disk, peers, store, agenda);
    }

    /// The ticket to wait for until all facts that have arrived are in their records; zero if they are.
    pub(crate) fn open_ticket(&self) -> u64 {
        self.loads.open_ticket()
    }

    /// Whether all facts that arrived up to this ticket are in their records.
    pub(crate) fn has_merged(&self, ticket: u64) -> bool {
        self.loads.is_done(ticket)
    }
}
