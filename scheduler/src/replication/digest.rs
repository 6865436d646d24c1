//! Anti-entropy: compares hashes of the records that two devices should share and repairs differences (rule 18), which
//! allows every other delivery to fail. The first exchange is a single number; if it differs, one number per bucket;
//! then lists of the records in differing buckets, and finally the missing facts.

use super::RecordReplicator;
use super::catch_up::LackSource;
use super::sums::{BUCKETS, bucket};
use crate::id::{DeviceId, TaskId};
use crate::message::{BucketDigest, BucketSummary, MissingRecords, PeerMessage, SUMMARY_MAX};
use crate::store::RecordEntry;
use crate::time::TimeSpan;
use crate::timers::TimerKind;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// How long old records wait, at the start of a session, for the comparison before they are sent.
const COMPARE_PATIENCE: TimeSpan = TimeSpan::from_secs(2);
/// Most lists sent for one digest; the rest is compared next time.
const SUMMARIES_MAX: u32 = 16;

const LAST: TaskId = TaskId([0xff; 16]);

/// The comparison with each peer.
#[derive(Clone, Debug, Default)]
pub(super) struct DigestComparisons(BTreeMap<DeviceId, DigestComparison>);

#[derive(Clone, Copy, Debug, Default)]
struct DigestComparison {
    /// Old records are being compared and are not sent meanwhile.
    holds_back: bool,
    /// Lists sent to the peer and not yet answered.
    unanswered: u32,
    /// The id at which the next lists start.
    next: TaskId,
}

impl DigestComparisons {
    /// Whether old records wait for the end of a comparison.
    pub(super) fn is_comparing(&self, with: DeviceId) -> bool {
        self.0.get(&with).is_some_and(|comparison| comparison.holds_back)
    }
}

impl RecordReplicator<'_> {
    /// At the start of a session, old records that the peer may already have are compared before they are sent.
    pub(crate) fn begin_compare(&mut self, device: DeviceId) {
        let now = self.env.now();
        let quiet = self.env.config().digest_quiet;
        let unsure =
            |entry: &RecordEntry| entry.replicas().stored_by(device) == 0 && !entry.seen().is_recent(now, quiet);
        if !self.store.cold().is_empty() || self.store.entries().values().any(unsure) {
            let until = now + COMPARE_PATIENCE;
            self.replication.comparisons.0.entry(device).or_default().holds_back = true;
            self.agenda.set(TimerKind::Compare(device), until);
            self.send_digest(device, true);
        } else {
            self.end_compare(device);
        }
    }

    /// Ends the comparison: everything that the peer is not known to have is sent now.
    pub(crate) fn end_compare(&mut self, device: DeviceId) {
        let comparison = self.replication.comparisons.0.entry(device).or_default();
        comparison.unanswered = 0;
        if core::mem::take(&mut comparison.holds_back) {
            self.agenda.clear(TimerKind::Compare(device));
        }
        self.dirty_missing(device);
    }

    /// Sends a digest of the records shared with a peer.
    pub(crate) fn send_digest(&mut self, to: DeviceId, full: bool) {
        let mine = self.summing().buckets(to);
        let buckets = if full { mine.to_vec() } else { Vec::from([total(&mine)]) };
        let members_hash = self.peers.members().hash();
        self.agenda.send(to, PeerMessage::Digest(BucketDigest { members_hash, buckets, reply: true }));
    }

    /// Starts the periodic comparison.
    pub(crate) fn digest_due(&mut self, to: DeviceId) {
        if self.peers.is_in_session(to) {
            if !self.replication.catch_ups.is_receiving(self.env.now()) {
                self.send_digest(to, false);
            }
            self.agenda.set(TimerKind::Digest(to), self.env.now() + self.peers.rarely(self.env.config().digest_period));
        }
    }

    /// Handles a peer's digest.
    pub(crate) fn handle_digest(&mut self, from: DeviceId, digest: BucketDigest) {
        if digest.members_hash != self.peers.members().hash() {
            self.peers.send_members(from, self.agenda);
            return;
        }
        if !self.peers.members().may_submit(from) {
            // No task of it counts here, so there is nothing to compare. Told that this device lacks them, it would offer
            // them for ever.
            if digest.reply && digest.buckets.len() > 1 {
                self.agenda.send(from, PeerMessage::Digest(BucketDigest { reply: false, ..digest }));
            }
            self.end_compare(from);
            return;
        }

        let mine = self.summing().buckets(from);
        if digest.buckets.len() == 1 {
            let is_equal = total(&mine) == digest.buckets[0];
            self.review_catch_up(from, is_equal);
            if !is_equal && !self.replication.catch_ups.is_receiving(self.env.now()) {
                self.send_digest(from, true);
            }
            return;
        }

        let Ok(theirs) = <[u64; BUCKETS]>::try_from(digest.buckets) else {
            self.agenda.count_dropped();
            return;
        };
        let equal: Vec<bool> = mine.iter().zip(&theirs).map(|(a, b)| a == b).collect();
        let me = self.env.me();
        for (task, entry) in self.store.entries_mut() {
            let both = |sharers: &[DeviceId]| sharers.contains(&from) && sharers.contains(&me);
            let shared = entry.digested().summed.as_ref().is_some_and(|(_, sharers)| both(sharers));
            if shared && equal[bucket(task)] && entry.compared(from, true) {
                self.agenda.recheck(task);
            }
        }

        // If a bucket is empty there, the peer lacks all of it; if it is empty here, the peer notices.
        let empty: Vec<u8> = (0..BUCKETS).filter(|b| theirs[*b] == 0 && mine[*b] != 0).map(|b| b as u8).collect();
        if !empty.is_empty() {
            let tasks: Vec<_> = self.listed(from, &empty, TaskId::default(), LAST).map(|(task, _)| task).collect();
            self.supply(from, tasks, LackSource::Digest);
        }

        let differ = |b: &usize| !equal[*b] && theirs[*b] != 0 && mine[*b] != 0;
        let differing: Vec<u8> = (0..BUCKETS).filter(differ).map(|b| b as u8).collect();
        if digest.reply {
            self.send_summaries(from, &differing);
            let members_hash = self.peers.members().hash();
            self.agenda
                .send(from, PeerMessage::Digest(BucketDigest { members_hash, buckets: mine.to_vec(), reply: false }));
        }

        // The device that sent lists waits for the answers; the one that received them has already examined them.
        if self.replication.comparisons.0.get(&from).is_none_or(|comparison| comparison.unanswered == 0) {
            self.end_compare(from);
        }
    }

    /// The records shared with a peer, in some buckets and a range of ids.
    fn listed<'a>(
        &'a self,
        with: DeviceId,
        buckets: &'a [u8],
        from: TaskId,
        upto: TaskId,
    ) -> impl Iterator<Item = (TaskId, u64)> + 'a {
        let wanted = move |task: TaskId| buckets.binary_search(&task.0[15]).is_ok();
        let hot = self.store.entries().range(from..=upto).filter_map(move |(task, entry)| {
            let (hash, sharers) = entry.digested().summed.as_ref()?;
            let listed = wanted(*task) && sharers.contains(&with) && sharers.contains(&self.env.me());
            listed.then_some((*task, *hash))
        });
        let cold = self.store.cold().range(from..=upto).filter_map(move |(task, cold)| {
            let listed = wanted(task) && {
                let sharers = self.sharers(task, self.store.cold().acceptors(cold));
                sharers.contains(&with) && sharers.contains(&self.env.me())
            };
            listed.then_some((task, cold.hash))
        });
        hot.chain(cold)
    }

    /// Sends lists of the differing buckets, starting where the last lists ended.
    fn send_summaries(&mut self, to: DeviceId, buckets: &[u8]) {
        if buckets.is_empty() {
            return;
        }

        let mut from =
            self.replication.comparisons.0.get(&to).map_or_else(TaskId::default, |comparison| comparison.next);
        let mut all: Vec<_> = self.listed(to, buckets, from, LAST).collect();
        all.sort_unstable();
        let mut chunks: Vec<Vec<(TaskId, u64)>> = all.chunks(SUMMARY_MAX).map(<[_]>::to_vec).collect();
        if chunks.is_empty() {
            chunks.push(Vec::new());
        }
        let cut = chunks.len() > SUMMARIES_MAX as usize;
        chunks.truncate(SUMMARIES_MAX as usize);

        let count = chunks.len();
        for (at, entries) in chunks.into_iter().enumerate() {
            let end = at + 1 == count && !cut;
            let upto = entries.last().map_or(LAST, |(task, _)| if end { LAST } else { *task });
            let summary = BucketSummary { buckets: buckets.to_vec(), from, upto, entries };
            self.agenda.send(to, PeerMessage::Summary(summary));
            from = if end { TaskId::default() } else { after(upto) };
        }

        let comparison = self.replication.comparisons.0.entry(to).or_default();
        comparison.next = from;
        comparison.unanswered = count as u32;
    }

    /// Handles a peer's list: sends what differs and asks for what is missing here.
    pub(crate) fn handle_summary(&mut self, from: DeviceId, summary: BucketSummary) {
        let sorted = |list: &[u8]| list.windows(2).all(|pair| pair[0] < pair[1]);
        if summary.from > summary.upto || !sorted(&summary.buckets) {
            self.agenda.count_dropped();
            return;
        }

        let mut mine: BTreeMap<TaskId, u64> = self.listed(from, &summary.buckets, summary.from, summary.upto).collect();
        let mut lack = Vec::new();
        for (task, theirs) in summary.entries {
            match mine.remove(&task) {
                Some(hash) if hash == theirs => {
                    if let Some(entry) = self.store.get_mut(task) {
                        entry.compared(from, true);
                        self.agenda.recheck(task);
                    }
                }
                Some(_) if self.store.cold().get(task).is_some_and(|cold| cold.is_tombstone) => {
                    // This device has only a tombstone and need not know more than that the task is the same.
                    self.summing().toggle_cold(task);
                    self.store.set_tombstone_hash(task, theirs);
                    self.summing().toggle_cold(task);
                }
                Some(_) => {
                    self.repair(task, from);
                    lack.push(task);
                }
                // A record that changed recently is in flight.
                None if self.store.entries().contains_key(&task) => {}
                None => lack.push(task),
            }
        }

        self.supply(from, mine.into_keys().collect(), LackSource::Digest);
        self.agenda.send(from, PeerMessage::Lack(MissingRecords { tasks: lack }));
    }

    /// Handles the records that a peer lacks from this device's list.
    pub(crate) fn handle_lack(&mut self, from: DeviceId, lack: MissingRecords) {
        self.supply(from, lack.tasks, LackSource::Digest);
        let comparison = self.replication.comparisons.0.entry(from).or_default();
        comparison.unanswered = comparison.unanswered.saturating_sub(1);
        if comparison.unanswered == 0 {
            self.end_compare(from);
        }
    }

    /// Sends a record again to a peer that lacks part of it.
    pub(super) fn repair(&mut self, task: TaskId, device: DeviceId) {
        if let Some(entry) = self.store.get_mut(task) {
            entry.replicas_mut().doubt(device);
            entry.digested_mut().streamed = None;
            self.agenda.recheck(task);
        } else if self.store.cold().has(task) {
            self.replication.loads.request_for_peer(self.store, task, device);
        } else {
            self.replication.purges.owe_tombstone(device, task);
        }
    }
}

fn total(buckets: &[u64; BUCKETS]) -> u64 {
    buckets.iter().fold(0, |all, bucket| all ^ bucket)
}

/// The next id.
pub(super) fn after(task: TaskId) -> TaskId {
    TaskId(u128::from_be_bytes(task.0).saturating_add(1).to_be_bytes())
}
