//! The blobs of a store in memory, and why each is there. Touches no file.
//!
//! A member knows the lists that it is in, and its use and age are derived from theirs when somebody asks. So a task on
//! a list costs the same however many members it has.

use super::expected::ExpectedResults;
use super::weight;
use crate::blobs::holdings::BlobUse;
use crate::blobs::refs::{BlobClaims, BlobReferences, ClaimKind, TaskBlobs, TaskStage};
use rc_scheduler::{BlobHash, BlobRef, DeviceId, TaskId};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A time of the store: about microseconds since 1970, but never the same twice and never earlier than before.
pub(super) type StoreTime = u64;

/// How long an upload waits for its task, even if room is needed.
pub(super) const RECENT: Duration = Duration::from_secs(600);
/// The same for a blob that another device has, too.
pub(super) const RECENT_COPY: Duration = Duration::from_secs(60);
/// How long a blob stays after its last record was removed: that removal must reach the disk first.
pub(super) const REMOVAL_DELAY: Duration = Duration::from_secs(60);

pub(super) fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// The arrival of a blob whose task is expected.
#[derive(Clone, Copy, Debug)]
pub(super) struct FreshArrival {
    pub(super) began: StoreTime,
    pub(super) ended: StoreTime,
    /// The end of its protection, unless further blobs arrive before then.
    pub(super) until: StoreTime,
}

/// The members of a list.
#[derive(Debug, Default)]
pub(super) struct ListSummary {
    pub(super) members: Vec<BlobHash>,
    pub(super) bytes: u64,
    pub(super) missing: usize,
}

/// A blob on this disk.
#[derive(Debug, Default)]
pub(super) struct BlobEntry {
    pub(super) bytes: u64,
    /// The bytes of its unpacked directory, if it has one.
    pub(super) unpacked: Option<u64>,
    pub(super) used: StoreTime,
    /// It is removed then if nothing needs it.
    pub(super) until: StoreTime,
    /// When a task last began to claim it. Members that arrived before were expecting that task.
    pub(super) claimed: StoreTime,
    pub(super) fresh: Option<FreshArrival>,
    /// Nobody is likely to want it again, so it gives way first.
    pub(super) is_released: bool,
    /// A private task has claimed it, whose record or claim is gone.
    pub(super) was_private: bool,
    pub(super) list: Option<Box<ListSummary>>,
}

impl BlobEntry {
    /// The bytes that it counts towards the limit.
    pub(super) fn weight(&self) -> u64 {
        weight(self.bytes).saturating_add(self.unpacked.unwrap_or(0))
    }
}

/// A member of lists on this disk, which may be missing itself.
#[derive(Debug, Default)]
pub(super) struct ListedBlob {
    pub(super) bytes: u64,
    pub(super) lists: Vec<Arc<BlobHash>>,
}

/// A file that can give way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StoredFile {
    /// A list goes before its members, whose files its unpacked directory links to.
    List(BlobHash),
    Blob(BlobHash),
    Partial(BlobHash),
}

#[derive(Debug)]
pub(super) struct BlobIndex {
    pub(super) blobs: BTreeMap<BlobHash, BlobEntry>,
    pub(super) listed: HashMap<BlobHash, ListedBlob>,
    /// Unfinished fetches that nothing continues now, with their bytes and their last use.
    pub(super) partials: HashMap<BlobHash, (u64, StoreTime)>,
    /// Bytes of blobs, unfinished fetches and reservations.
    pub(super) used: u64,
    pub(super) refs: BlobReferences,
    /// Blobs in use right now, with the number of users.
    pub(super) pins: HashMap<BlobHash, usize>,
    /// The pins that wait for the outcomes of tasks.
    pub(super) expected: HashMap<TaskId, ExpectedResults>,
    /// When each of the blobs that are arriving began to.
    pub(super) arriving: BTreeSet<StoreTime>,
    /// The blobs whose lines in the journal are out of date.
    pub(super) unsaved: HashSet<BlobHash>,
    /// The files that gave way at the last survey with their ranks, the next one first.
    pub(super) queue: VecDeque<(StoreTime, StoredFile)>,
    /// The time of that survey, and the beginning of the series of arrivals then.
    pub(super) surveyed: (StoreTime, StoreTime),
    pub(super) grace: Duration,
    /// When the store was opened. Each reading of the clock adds one to the time, so that no two are equal.
    opened: (Instant, StoreTime),
}

impl BlobIndex {
    pub(super) fn new(grace: Duration, now: StoreTime) -> Self {
        let (blobs, listed, partials, refs, pins, expected, arriving, unsaved, queue) = Default::default();
        let opened = (Instant::now(), now);
        Self {
            blobs,
            listed,
            partials,
            used: 0,
            refs,
            pins,
            expected,
            arriving,
            unsaved,
            queue,
            surveyed: (0, 0),
            grace,
            opened,
        }
    }

    pub(super) fn now(&mut self) -> StoreTime {
        self.opened.1 = self.opened.1.saturating_add(1);
        self.opened.1.saturating_add(micros(self.opened.0.elapsed()))
    }

    /// The time that is `wait` after `from`; no wait is longer than the grace period.
    pub(super) fn after(&self, from: StoreTime, wait: Duration) -> StoreTime {
        from.saturating_add(micros(wait.min(self.grace)))
    }

    /// Adds a blob that is not here yet, with its members if it is a list.
    pub(super) fn insert(&mut self, hash: BlobHash, mut entry: BlobEntry, members: Option<Vec<BlobRef>>) {
        self.count_missing(&hash, |missing| missing - 1);
        if let Some(members) = members {
            let root = Arc::new(hash);
            let mut list = ListSummary::default();
            for member in members {
                let listed = self.listed.entry(member.hash).or_default();
                if listed.lists.last() != Some(&root) {
                    listed.bytes = member.bytes;
                    listed.lists.push(Arc::clone(&root));
                    list.members.push(member.hash);
                    list.bytes = list.bytes.saturating_add(member.bytes);
                    list.missing += usize::from(!self.blobs.contains_key(&member.hash));
                }
            }

            list.members.shrink_to_fit();
            entry.list = Some(Box::new(list));
        }

        self.used = self.used.saturating_add(entry.weight());
        self.blobs.insert(hash, entry);
    }

    fn count_missing(&mut self, member: &BlobHash, change: fn(usize) -> usize) {
        for root in self.listed.get(member).into_iter().flat_map(|listed| &listed.lists) {
            if let Some(list) = self.blobs.get_mut(&**root).and_then(|root| root.list.as_mut()) {
                list.missing = change(list.missing);
            }
        }
    }

    /// Takes a blob out. Also returns its members that are in no other list; they keep the age that it gave them.
    pub(super) fn remove(&mut self, hash: &BlobHash) -> Option<(BlobEntry, Vec<BlobHash>)> {
        let entry = self.blobs.remove(hash)?;
        self.used = self.used.saturating_sub(entry.weight());
        self.count_missing(hash, |missing| missing + 1);
        let mut unlisted = Vec::new();
        for member in entry.list.iter().flat_map(|list| &list.members) {
            let Some(listed) = self.listed.get_mut(member) else { continue };
            listed.lists.retain(|root| **root != *hash);
            if let Some(kept) = self.blobs.get_mut(member) {
                kept.used = kept.used.max(entry.used);
                kept.is_released = false;
                kept.was_private |= entry.was_private;
                kept.fresh.take_if(|fresh| fresh.ended < entry.claimed);
                self.unsaved.insert(*member);
                unlisted.extend(listed.lists.is_empty().then_some(*member));
            }

            if listed.lists.is_empty() {
                self.listed.remove(member);
            }
        }
        Some((entry, unlisted))
    }

    pub(super) fn pin(&mut self, hash: BlobHash) {
        *self.pins.entry(hash).or_default() += 1;
    }

    pub(super) fn unpin(&mut self, hash: &BlobHash) {
        if let Some(count) = self.pins.remove(hash).filter(|count| *count > 1) {
            self.pins.insert(*hash, count - 1);
        }
    }

    /// Notes a use of a blob, and restarts its grace period.
    pub(super) fn touch(&mut self, hash: &BlobHash) -> Option<&mut BlobEntry> {
        let now = self.now();
        let until = self.after(now, self.grace);
        let entry = self.blobs.get_mut(hash)?;
        entry.used = now;
        entry.until = until;
        entry.is_released = false;
        self.unsaved.insert(*hash);
        Some(entry)
    }

    /// The same, and protects the blob for `wait` or until a task claims it. It has been arriving since `began`.
    pub(super) fn expect_task(&mut self, hash: &BlobHash, began: Option<StoreTime>, wait: Duration) -> Option<BlobRef> {
        let ended = self.now();
        let until = self.after(ended, wait);
        let entry = self.touch(hash)?;
        let until = entry.fresh.map_or(until, |earlier| earlier.until.max(until));
        entry.fresh = Some(FreshArrival { began: began.unwrap_or(ended), ended, until });
        Some(BlobRef { hash: *hash, bytes: entry.bytes })
    }

    /// Lets a blob give way first, and go after `wait`, unless something needs it.
    pub(super) fn release(&mut self, hash: &BlobHash, wait: Duration) {
        let now = self.now();
        let until = self.after(now, wait);
        let Some(entry) = self.blobs.get_mut(hash) else { return };
        entry.is_released = true;
        entry.until = until;
        self.unsaved.insert(*hash);
        if entry.list.is_some() || self.listed.contains_key(hash) {
            // Members give way at their own age, which only a survey sorts in.
            self.queue.clear();
        } else if !self.queue.is_empty() {
            self.queue.push_front((0, StoredFile::Blob(*hash)));
        }
    }

    /// Replaces the blobs of a task; `None` if its record is gone. Returns whether it wants one that is not whole.
    pub(super) fn set_task(&mut self, task: TaskId, new: Option<TaskBlobs>) -> bool {
        if self.refs.tasks.get(&task) == new.as_ref() {
            return false;
        }

        let hashes = |blobs: Option<&TaskBlobs>| -> BTreeMap<_, _> {
            blobs.map_or(&[][..], TaskBlobs::claims).iter().map(|(blob, kind)| (blob.hash, *kind)).collect()
        };
        let is_open = new.as_ref().is_some_and(|new| new.stage == TaskStage::Open);
        let after = hashes(new.as_ref());
        let old = self.refs.replace(task, new);
        let before = hashes(old.as_ref());
        self.unpin_arrived_results(task);

        // The schedule of a guest needs its files again while the guest is away, and cannot show that it has them.
        let of_member = old.filter(|old| old.parties.marked_guest.is_none());
        for (hash, _) in after.iter().filter(|(hash, kind)| before.get(hash) != Some(kind)) {
            let was_released = self.blobs.get(hash).is_some_and(|entry| entry.is_released);
            let Some(entry) = self.touch(hash) else { continue };
            if is_open || !before.contains_key(hash) {
                entry.claimed = entry.used;
                entry.fresh = None;
            } else if was_released {
                self.release(hash, REMOVAL_DELAY);
            }
        }

        for hash in before.keys().filter(|hash| !after.contains_key(hash)) {
            self.unsaved.insert(*hash);
            let was_private = of_member.as_ref().is_some_and(|old| old.withholds(hash));
            self.blobs.entry(*hash).and_modify(|entry| entry.was_private |= was_private);
            let is_spent = |entry: &BlobEntry| entry.fresh.is_none() && entry.unpacked.is_none();
            if !self.refs.blobs.contains_key(hash) && self.blobs.get(hash).is_some_and(is_spent) {
                self.release(hash, REMOVAL_DELAY);
            } else if self.claimed_as(hash).gives_way() || self.blobs.get(hash).is_some_and(|it| it.list.is_some()) {
                self.queue.clear();
            }
        }

        after.keys().any(|hash| self.refs.is_wanted(hash) && !self.is_whole(hash))
    }

    /// Notes that the reader of one task has an awaited result, which gives way unless something else needs it.
    /// Returns the other device that keeps it for that reader.
    pub(super) fn take_result(&mut self, hash: &BlobHash, wait: Duration) -> Option<DeviceId> {
        let claims = self.refs.blobs.get_mut(hash).filter(|claims| claims.awaited > 0)?;
        let waiting = || claims.of_kind(ClaimKind::AwaitedResult).skip(claims.taken as usize);
        // An input that many tasks have returned is released once for all of them.
        let returned = waiting().take_while(|task| claims.was_read_by(*task)).count();
        let task = waiting().next().filter(|_| returned == 0);
        let readers = u32::try_from(returned).unwrap_or(u32::MAX).max(1);
        claims.taken = claims.awaited.min(claims.taken.saturating_add(readers));
        self.unsaved.insert(*hash);
        self.release(hash, wait);
        self.refs.tasks.get(&task?)?.partner
    }

    /// Whether a blob is here with all its members.
    pub(super) fn is_whole(&self, hash: &BlobHash) -> bool {
        self.blobs.get(hash).is_some_and(|entry| entry.list.as_ref().is_none_or(|list| list.missing == 0))
    }

    /// The lists on this disk that a blob is a member of.
    pub(super) fn lists_of(&self, hash: &BlobHash) -> impl Iterator<Item = (&BlobHash, &BlobEntry)> + use<'_> {
        let roots = self.listed.get(hash).into_iter().flat_map(|listed| &listed.lists);
        roots.filter_map(|root| self.blobs.get_key_value(&**root))
    }

    /// The arrival of a blob, unless a task has claimed it since, also as the member of a list.
    fn arrival(&self, hash: &BlobHash, entry: &BlobEntry) -> Option<FreshArrival> {
        entry.fresh.filter(|fresh| self.lists_of(hash).all(|(_, list)| list.claimed < fresh.ended))
    }

    /// When the present series of arrivals began. The first of many files waits for its task as long as the last does.
    pub(super) fn series_began(&mut self) -> StoreTime {
        let now = self.now();
        let mut arrivals: Vec<_> = self.blobs.iter().filter_map(|(hash, entry)| self.arrival(hash, entry)).collect();
        arrivals.sort_unstable_by_key(|fresh| std::cmp::Reverse(fresh.until));
        let last = self.arriving.first().copied().unwrap_or(now);
        arrivals.iter().fold(last, |began, fresh| if fresh.until >= began { began.min(fresh.began) } else { began })
    }

    /// The use that tasks give a blob, also as the member of a list.
    pub(super) fn claimed_as(&self, hash: &BlobHash) -> BlobUse {
        let own = |hash| self.refs.blobs.get(hash).map_or(BlobUse::Cached, BlobClaims::used_as);
        self.lists_of(hash).map(|(root, _)| own(root)).fold(own(hash), Ord::max)
    }

    /// Why a blob is here, if the present series of arrivals began at `series`.
    pub(super) fn used_as(&self, hash: &BlobHash, entry: &BlobEntry, series: StoreTime) -> BlobUse {
        let unclaimed = |hash, entry| match self.arrival(hash, entry) {
            _ if self.pins.contains_key(hash) => BlobUse::InUse,
            Some(fresh) if fresh.until >= series => BlobUse::Fresh,
            _ => BlobUse::Cached,
        };
        let of_lists = self.lists_of(hash).map(|(root, list)| unclaimed(root, list));
        of_lists.fold(unclaimed(hash, entry), Ord::max).max(self.claimed_as(hash))
    }

    /// The last use of a blob or of a list that it is in.
    pub(super) fn last_used(&self, hash: &BlobHash, entry: &BlobEntry) -> StoreTime {
        self.lists_of(hash).map(|(_, list)| list.used).fold(entry.used, Ord::max)
    }
}

impl StoredFile {
    pub(super) const fn of(hash: BlobHash, entry: &BlobEntry) -> Self {
        if entry.list.is_some() { Self::List(hash) } else { Self::Blob(hash) }
    }
}
