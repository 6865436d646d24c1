//! Says what a store holds, and what it lacks.

use super::BlobStore;
use super::index::{BlobEntry, ListSummary};
use crate::blobs::holdings::{BlobHolding, BlobUse, TASKS_LISTED_MAX};
use crate::blobs::refs::{BlobClaims, ClaimKind};
use crate::blobs::withheld::{BlobTie, GuestTest};
use rc_node_base::blobs::{BlobRow, StoreUsage};
use rc_node_base::clock;
use rc_scheduler::{BlobHash, BlobRef, DeviceId, TaskId};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::atomic::Ordering;

impl BlobStore {
    /// The store's disk usage.
    pub(in crate::blobs) fn usage(&self) -> StoreUsage {
        let index = self.index();
        StoreUsage { blobs: index.blobs.len(), used: index.used, bytes_max: self.limits.bytes_max }
    }

    /// The blobs on this disk, ordered by hash, at most `limit`.
    pub(in crate::blobs) fn rows(&self, limit: usize) -> Vec<BlobRow> {
        let index = self.index();
        let naming = |claims: &BlobClaims| {
            claims.wanting().chain(claims.of_kind(ClaimKind::EndedNamedInput)).collect::<HashSet<_>>().len()
        };
        let row = |(hash, kept): (&BlobHash, &BlobEntry)| BlobRow {
            blob: BlobRef { hash: *hash, bytes: kept.bytes },
            tasks: index.refs.blobs.get(hash).map_or(0, naming),
        };
        index.blobs.iter().take(limit).map(row).collect()
    }

    pub(in crate::blobs) fn holdings(&self) -> Vec<BlobHolding> {
        let mut index = self.index();
        let (series, now, wall_ms) = (index.series_began(), index.now(), clock::now().wall_ms);
        let is_row = |hash| !index.listed.contains_key(hash) || index.refs.blobs.contains_key(hash);
        let blobs = index.blobs.iter().filter(|(hash, _)| is_row(*hash));
        let mut blobs: Vec<_> = blobs.map(|(hash, entry)| (index.last_used(hash, entry), hash, entry)).collect();
        blobs.sort_unstable_by_key(|(used, ..)| std::cmp::Reverse(*used));

        let no_list = ListSummary::default();
        let holding = |(used, hash, entry): (u64, &BlobHash, &BlobEntry)| {
            let list = entry.list.as_deref().unwrap_or(&no_list);
            let tasks = || index.refs.blobs.get(hash).into_iter().flat_map(BlobClaims::tasks);
            BlobHolding {
                blob: BlobRef { hash: *hash, bytes: entry.bytes },
                total_bytes: list.bytes.saturating_add(entry.bytes + entry.unpacked.unwrap_or(0)),
                members: list.members.len(),
                is_whole: list.missing == 0,
                used_as: index.used_as(hash, entry, series),
                tasks: tasks().take(TASKS_LISTED_MAX).collect(),
                task_count: tasks().count(),
                last_used_ms: wall_ms.saturating_sub(now.saturating_sub(used) / 1000),
            }
        };
        blobs.into_iter().map(holding).collect()
    }

    pub(in crate::blobs) fn bytes_by_use(&self) -> BTreeMap<BlobUse, u64> {
        let mut index = self.index();
        let series = index.series_began();
        let blobs = index.blobs.iter().map(|(hash, entry)| (index.used_as(hash, entry, series), entry.weight()));
        let mut sums = BTreeMap::new();
        for (used_as, bytes) in blobs.chain(index.partials.values().map(|(bytes, _)| (BlobUse::Cached, *bytes))) {
            *sums.entry(used_as).or_default() += bytes;
        }
        let reserved = index.used.saturating_sub(sums.values().sum());
        if reserved > 0 {
            *sums.entry(BlobUse::InUse).or_default() += reserved;
        }
        sums
    }

    pub(in crate::blobs) fn take_shortage(&self) -> bool {
        let kept = self.index().used.saturating_sub(self.evictable_bytes());
        self.has_refused.swap(false, Ordering::Relaxed) || kept > self.limits.bytes_max / 10 * 9
    }

    pub(in crate::blobs) fn evictable_bytes(&self) -> u64 {
        self.evictable.load(Ordering::Relaxed)
    }

    pub(in crate::blobs) fn wanted_by_task(&self, only_missing: bool) -> Vec<(TaskId, BlobRef)> {
        let index = self.index();
        let blobs = index.refs.blobs.iter().filter(|(hash, _)| !(only_missing && index.is_whole(hash)));
        blobs.flat_map(|(hash, it)| it.wanting().map(|task| (task, BlobRef { hash: *hash, bytes: it.bytes }))).collect()
    }

    pub(in crate::blobs) fn unfetched_results(&self) -> Vec<(BlobRef, DeviceId)> {
        let index = self.index();
        let mut results = Vec::new();
        for (hash, claims) in index.refs.blobs.iter().filter(|(hash, _)| index.blobs.contains_key(*hash)) {
            let tasks = claims.of_kind(ClaimKind::AwaitedResult).skip(claims.taken as usize);
            let partners = tasks.filter_map(|task| index.refs.tasks.get(&task)?.partner);
            results.extend(partners.map(|partner| (BlobRef { hash: *hash, bytes: claims.bytes }, partner)));
        }
        results
    }

    /// The device on which a blob, or the list that it is a member of, has originated.
    pub(in crate::blobs) fn origin_of(&self, hash: &BlobHash) -> Option<DeviceId> {
        let index = self.index();
        let lists = index.lists_of(hash).map(|(root, _)| root);
        let mut claims = std::iter::once(hash).chain(lists).filter_map(|hash| index.refs.blobs.get(hash));
        claims.find_map(|it| {
            let awaited = it.of_kind(ClaimKind::AwaitedResult).skip(it.taken as usize);
            let mut results = awaited.chain(it.of_kind(ClaimKind::Result));
            let mut inputs = it.of_kind(ClaimKind::OpenNamedInput).chain(it.of_kind(ClaimKind::OpenUnnamedInput));
            let holder = results.find_map(|task| index.refs.tasks.get(&task)?.holder);
            holder.or_else(|| inputs.find_map(|task| index.refs.tasks.get(&task)?.acceptor))
        })
    }

    /// The ties of a blob to the tasks and the snapshots on this disk.
    pub(in crate::blobs) fn ties(
        &self,
        hash: &BlobHash,
        me: Option<DeviceId>,
        is_guest: &GuestTest,
        snapshots: &BTreeSet<BlobHash>,
    ) -> BTreeSet<BlobTie> {
        let index = self.index();
        let mut entries = index.lists_of(hash).map(|(_, list)| list).chain(index.blobs.get(hash));
        let was_private = entries.any(|entry| entry.was_private);
        let mut ties = BTreeSet::from_iter(was_private.then_some(BlobTie::Private { author: None }));

        for claimed in index.lists_of(hash).map(|(root, _)| root).chain([hash]) {
            ties.extend(snapshots.contains(claimed).then_some(BlobTie::Private { author: None }));
            for (kind, task) in index.refs.blobs.get(claimed).into_iter().flat_map(|claims| &claims.tasks) {
                let Some(task) = index.refs.tasks.get(task) else { continue };
                let author = task.parties.guest(is_guest);
                let is_result = matches!(kind, ClaimKind::Result | ClaimKind::AwaitedResult | ClaimKind::SpareResult);
                ties.extend(task.withholds(claimed).then_some(BlobTie::Private { author }));
                if is_result {
                    // A command can write a list of any hashes.
                    if claimed == hash {
                        ties.extend(author.map(|guest| BlobTie::MadeFor { guest }));
                        ties.extend(task.opening(claimed, author));
                    }
                } else {
                    // A guest can write any hash into a payload, but its node names only the blobs that it has.
                    let is_named = matches!(kind, ClaimKind::OpenNamedInput | ClaimKind::EndedNamedInput);
                    if is_named || author.is_none() || author == me {
                        ties.extend(task.opening(claimed, author));
                    }
                    let runners = task.parties.runners.iter().copied().filter(|runner| is_guest(*runner));
                    ties.extend(runners.map(|runner| BlobTie::NeededBy { runner, author }));
                }
            }
        }
        ties
    }

    /// The lists on this disk that a blob is a member of.
    pub(in crate::blobs) fn lists_of(&self, hash: &BlobHash) -> BTreeSet<BlobHash> {
        self.index().lists_of(hash).map(|(root, _)| *root).collect()
    }

    pub(in crate::blobs) fn is_of_batch(&self, task: TaskId) -> bool {
        self.index().refs.tasks.get(&task).is_some_and(|blobs| blobs.is_of_batch)
    }

    pub(in crate::blobs) fn wants_for(&self, task: TaskId, hash: &BlobHash) -> bool {
        let is_wanted = |(blob, kind): &(BlobRef, ClaimKind)| {
            blob.hash == *hash && matches!(kind, ClaimKind::OpenNamedInput | ClaimKind::Result)
        };
        self.index().refs.tasks.get(&task).is_some_and(|blobs| blobs.claims().iter().any(is_wanted))
    }

    /// Whether a task keeps the blob from giving way.
    pub(in crate::blobs) fn is_needed(&self, hash: &BlobHash) -> bool {
        !self.index().claimed_as(hash).gives_way()
    }

    pub(in crate::blobs) fn total_bytes(&self, hash: &BlobHash) -> Option<u64> {
        self.index().blobs.get(hash).map(|it| it.bytes.saturating_add(it.list.as_ref().map_or(0, |list| list.bytes)))
    }

    pub(in crate::blobs) fn is_whole(&self, hash: &BlobHash) -> bool {
        self.index().is_whole(hash)
    }

    pub(in crate::blobs) fn has_blobs_of(&self, task: TaskId) -> bool {
        self.index().refs.tasks.contains_key(&task)
    }
}
