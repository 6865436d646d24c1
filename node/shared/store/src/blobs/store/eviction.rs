//! Chooses the files that leave a store. Choosing one and taking it out of the index happen under one lock, so no new
//! claim or pin comes between them.

use super::index::{BlobEntry, BlobIndex, StoreTime, StoredFile, micros};
use crate::blobs::holdings::BlobUse;
use crate::blobs::refs::{ClaimKind, TaskStage};
use rc_scheduler::{BlobHash, TaskId};
use std::collections::BTreeSet;
use std::time::Duration;

/// A survey serves this long, so that many short blobs do not each cost one.
const SURVEY_AGE_MAX: Duration = Duration::from_secs(30);

/// Files that have left the index and are still to be deleted, with the bytes that they counted.
pub(super) type EvictedFiles = Vec<(StoredFile, u64)>;

impl BlobIndex {
    /// The place of a file in the order of eviction, and its bytes; `None` if it is gone or does not give way.
    fn rank(&self, file: StoredFile, series: StoreTime) -> Option<(StoreTime, u64)> {
        match file {
            StoredFile::Partial(hash) => self.partials.get(&hash).map(|(bytes, used)| (*used, *bytes)),
            StoredFile::List(hash) | StoredFile::Blob(hash) => {
                let entry = self.blobs.get(&hash).filter(|entry| self.used_as(&hash, entry, series).gives_way())?;
                let is_first = entry.is_released && !self.listed.contains_key(&hash);
                Some((if is_first { 0 } else { self.last_used(&hash, entry) }, entry.weight()))
            }
        }
    }

    /// Queues all files that give way, the least recently used first. Returns their bytes.
    pub(super) fn survey(&mut self) -> u64 {
        self.unpin_overdue_results();
        let series = self.series_began();
        let blobs = self.blobs.iter().map(|(hash, entry)| StoredFile::of(*hash, entry));
        let files = blobs.chain(self.partials.keys().copied().map(StoredFile::Partial));
        let mut ranked: Vec<_> = files.filter_map(|file| Some((self.rank(file, series)?, file))).collect();
        ranked.sort_unstable_by_key(|((rank, _), file)| (*rank, *file));
        self.queue = ranked.iter().map(|((rank, _), file)| (*rank, *file)).collect();
        self.surveyed = (self.now(), series);
        ranked.iter().map(|((_, bytes), _)| bytes).sum()
    }

    /// Takes out files of at least `bytes`, or none if not enough give way.
    pub(super) fn evict(&mut self, bytes: u64) -> Option<EvictedFiles> {
        let is_recent = self.now() - self.surveyed.0 < micros(SURVEY_AGE_MAX);
        is_recent.then(|| self.evict_queued(bytes)).flatten().or_else(|| {
            self.survey();
            self.evict_queued(bytes)
        })
    }

    fn evict_queued(&mut self, bytes: u64) -> Option<EvictedFiles> {
        let mut chosen = BTreeSet::new();
        let mut freed = 0;
        let mut seen = 0;
        while freed < bytes {
            let (queued, file) = *self.queue.get(seen)?;
            seen += 1;
            // It may have been used or claimed since the survey.
            if let Some((_, weight)) = self.rank(file, self.surveyed.1).filter(|(rank, _)| *rank <= queued)
                && chosen.insert(file)
            {
                freed += weight;
            }
        }
        self.queue.drain(..seen);
        Some(chosen.into_iter().filter_map(|file| self.take(file)).collect())
    }

    /// Takes a file out, whatever needs it.
    pub(super) fn take(&mut self, file: StoredFile) -> Option<(StoredFile, u64)> {
        let bytes = match file {
            StoredFile::List(hash) | StoredFile::Blob(hash) => self.remove(&hash)?.0.weight(),
            StoredFile::Partial(hash) => {
                let (bytes, _) = self.partials.remove(&hash)?;
                self.used = self.used.saturating_sub(bytes);
                bytes
            }
        };
        Some((file, bytes))
    }

    /// Takes out all files that give way.
    pub(super) fn prune(&mut self) -> EvictedFiles {
        self.survey();
        std::mem::take(&mut self.queue).into_iter().filter_map(|(_, file)| self.take(file)).collect()
    }

    /// Takes out the blobs whose time is over, and the unfinished fetches that nothing has continued for as long.
    pub(super) fn expire(&mut self) -> EvictedFiles {
        self.unpin_overdue_results();
        let now = self.now();
        let series = self.series_began();
        let may_expire = |index: &Self, hash: &BlobHash, entry: &BlobEntry| {
            // Until their room is needed, a named input stays for `retry`, a fetched result for `result --out`, and
            // unpacked data for the next task.
            let claims = index.refs.blobs.get(hash);
            let is_named = claims.is_some_and(|claims| claims.has(ClaimKind::EndedNamedInput) || claims.awaited > 0);
            !is_named && entry.unpacked.is_none() && index.used_as(hash, entry, series).gives_way()
        };

        let is_over = |hash, entry: &BlobEntry| {
            // The grace period of a blob without a record begins again at each start, as the record may yet arrive.
            entry.until <= now || (self.refs.blobs.contains_key(hash) && self.after(entry.used, self.grace) <= now)
        };
        let over = self.blobs.iter().filter(|(hash, entry)| is_over(*hash, entry)).map(|(hash, _)| *hash).collect();
        let mut files = self.take_with_members(over, |index, hash, entry, list| {
            may_expire(index, hash, entry) && list.is_none_or(|list| entry.used <= list.used || entry.until <= now)
        });
        let is_old = |hash, used| self.after(used, self.grace) <= now && self.claimed_as(hash).gives_way();
        let old: Vec<_> =
            self.partials.iter().filter(|(hash, (_, used))| is_old(hash, *used)).map(|it| *it.0).collect();
        files.extend(old.into_iter().filter_map(|hash| self.take(StoredFile::Partial(hash))));
        files
    }

    /// Ends the claims of a task that is not open, and takes out its blobs that nothing else needs.
    pub(super) fn discard(&mut self, task: TaskId) -> EvictedFiles {
        let Some(mut blobs) = self.refs.tasks.get(&task).filter(|blobs| blobs.stage != TaskStage::Open).cloned() else {
            return Vec::new();
        };
        let hashes: Vec<_> = blobs.blobs.iter().map(|(blob, _)| blob.hash).collect();
        blobs.stage = TaskStage::Removed;
        self.set_task(task, Some(blobs));
        let is_unclaimed = |hash: &BlobHash| !self.refs.blobs.contains_key(hash);
        let partials: Vec<_> = hashes.iter().copied().filter(is_unclaimed).map(StoredFile::Partial).collect();
        // Finding the true beginning takes a pass over all blobs, and an earlier one only keeps more.
        let series = self.surveyed.1;
        let mut files = self
            .take_with_members(hashes, |index, hash, entry, _| index.used_as(hash, entry, series) == BlobUse::Cached);
        files.extend(partials.into_iter().filter_map(|file| self.take(file)));
        files
    }

    /// Takes out those of these blobs and of their members that are only cached.
    pub(super) fn drop_cached(&mut self, hashes: Vec<BlobHash>) -> EvictedFiles {
        let series = self.series_began();
        self.take_with_members(hashes, |index, hash, entry, _| index.used_as(hash, entry, series) == BlobUse::Cached)
    }

    /// Takes out a blob if it gives way.
    pub(super) fn drop_spare(&mut self, hash: BlobHash) -> EvictedFiles {
        self.rank(StoredFile::Blob(hash), self.surveyed.1)
            .and_then(|_| self.take(StoredFile::Blob(hash)))
            .into_iter()
            .collect()
    }

    /// Takes out those of these blobs, and then of their members, that are in no list and for which `goes` holds. It
    /// is given the list that a member was in.
    fn take_with_members(
        &mut self,
        hashes: Vec<BlobHash>,
        goes: impl Fn(&Self, &BlobHash, &BlobEntry, Option<&BlobEntry>) -> bool,
    ) -> EvictedFiles {
        let mut files = Vec::new();
        let mut take = |index: &mut Self, hash: BlobHash, list: Option<&BlobEntry>| {
            let entry = index.blobs.get(&hash)?;
            if index.listed.contains_key(&hash) {
                return None;
            }
            let taken = goes(index, &hash, entry, list).then(|| index.remove(&hash))??;
            files.push((StoredFile::of(hash, &taken.0), taken.0.weight()));
            Some(taken)
        };

        for hash in hashes {
            if let Some((list, members)) = take(self, hash, None) {
                members.into_iter().for_each(|member| drop(take(self, member, Some(&list))));
            }
        }
        files
    }
}
