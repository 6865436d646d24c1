//! The locks in the catalog, and the cache that spares most submits a look at it.
//!
//! An entry is named by its request, and keeps the lock as a blob. Entries never change: another platform or a removal
//! is a further entry for the same id. Locks that were replaced or removed stay for a while, for their tasks,
//! and for as long as a revision of a service has them.

use super::attachments::LockAttachments;
use super::peers;
use super::wire::{LockRef, SoftwareFailure};
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use crate::operations::guests::trust;
use crate::volumes::VolumeOperations;
use rc_node_base::clock;
use rc_node_base::locks::locked;
use rc_node_model::catalog::{CatalogEntry, CatalogKind, LockKind, LockRecord, NewEntry};
use rc_node_model::command::software_request::SoftwareRequest;
use rc_node_model::problem::ApiProblem;
use rc_node_software::SoftwareLock;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::{BlobHash, TaskId};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout};

/// How long a lock stays after it was replaced.
const RETIRED_MS: u64 = 30 * 24 * 3_600_000;
/// Longest blob of a lock.
const LOCK_BYTES_MAX: u64 = 9 << 20;
/// A device that has just connected may not be asked yet when the catalog is listed.
const CONNECT_TIME: Duration = Duration::from_secs(2);
/// After this time, a cached lock is checked beside the submit: the news of an update may have been lost.
const REFRESH_AFTER: Duration = Duration::from_secs(60);
/// Time for the blob of a lock to arrive, if it is only to be shown, and for the revisions of services.
const LOAD_TIME_MAX: Duration = Duration::from_secs(3);
const CACHED_MAX: usize = 256;

/// A lock with its request.
pub(crate) struct RequestedLock {
    pub(crate) with: SoftwareRequest,
    pub(crate) lock: SoftwareLock,
    pub(super) attachments: LockAttachments,
}

/// The content of a lock's blob.
#[derive(Serialize, Deserialize)]
struct LockBlob {
    with: SoftwareRequest,
    lock: Box<RawValue>,
    /// Releases up to 0.7.0 have stored some locks here, with only a text in `lock`.
    #[serde(skip_serializing)]
    further_lock: Option<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    attachments: LockAttachments,
}

impl RequestedLock {
    /// Reads the blob of a lock, from any device that has it.
    pub(crate) async fn load(blobs: &BlobRepository, from: &LockRef) -> Result<Self, SoftwareFailure> {
        let unread = |why: &dyn std::fmt::Display| {
            SoftwareFailure::of_device(format!("cannot read the software's list of versions: {why}"))
        };
        let blob = blobs.ensure_for_task(from.blob, None).await.map_err(|failed| unread(&failed.error))?;
        let bytes = blobs.load(blob, LOCK_BYTES_MAX).await.map_err(|error| unread(&error))?;
        let LockBlob { with, lock, further_lock, attachments } =
            serde_json::from_slice(&bytes).map_err(|error| unread(&error))?;
        let lock = SoftwareLock::decode(further_lock.unwrap_or(lock).get().as_bytes())?;
        if lock.id == from.id { Ok(Self { with, lock, attachments }) } else { Err(unread(&"it has another id")) }
    }

    /// The same for a lock that is only to be shown.
    pub(crate) async fn load_soon(blobs: &BlobRepository, from: &LockRef) -> Option<Self> {
        timeout(LOAD_TIME_MAX, Self::load(blobs, from)).await.ok()?.ok()
    }

    pub(super) async fn put(&self, blobs: &BlobRepository) -> Result<BlobHash, SoftwareFailure> {
        let lock = serde_json::from_slice(&self.lock.encode()).map_err(SoftwareFailure::of_device)?;
        let bytes = serde_json::to_vec(&LockBlob {
            with: self.with.clone(),
            lock,
            further_lock: None,
            attachments: self.attachments.clone(),
        });
        let bytes = bytes.map_err(SoftwareFailure::of_device)?;
        let blob = blobs.put(&bytes[..], Some(bytes.len() as u64), LOCK_BYTES_MAX).await;
        Ok(blob.map_err(SoftwareFailure::of_device)?.hash)
    }
}

/// The name of a request in the catalog.
pub(crate) fn name_of(request: &SoftwareRequest) -> String {
    blake3::hash(request.entries().join("\n").as_bytes()).to_hex()[..32].to_owned()
}

/// The entry that counts for an id.
#[derive(Clone, Debug)]
pub(crate) struct StoredLock {
    pub(crate) name: String,
    pub(crate) record: LockRecord,
    pub(crate) blob: BlobHash,
    stored_as: TaskId,
}

impl StoredLock {
    pub(crate) fn reference(&self) -> LockRef {
        LockRef { id: self.record.id.clone(), blob: self.blob }
    }
}

/// The locks that the devices which answer know.
#[derive(Debug, Default)]
pub(crate) struct LockCatalog {
    /// By the name of the request; the lock that wins comes first.
    requests: BTreeMap<String, Vec<StoredLock>>,
    /// The entries that others for the same id have replaced.
    outdated: Vec<TaskId>,
    is_complete: bool,
}

impl LockCatalog {
    pub(crate) async fn list(node: &NodeHandle) -> Result<Self, ApiProblem> {
        let (reports, silent) = node.open_of(LockKind::TASK_TYPE.to_owned()).await?;
        let is_trusted = trust(node);
        let reports = reports.iter().filter(|report| report.acceptor.is_some_and(&is_trusted));
        let stored = reports.filter_map(CatalogEntry::<LockKind>::of).filter_map(|entry| {
            let blob = entry.blobs.first()?.hash;
            Some(StoredLock { name: entry.name, record: entry.metadata, blob, stored_as: entry.stored_as })
        });
        Ok(Self { is_complete: silent.is_empty(), ..Self::of(stored.collect()) })
    }

    /// After a split, the lock with more updates wins, and otherwise the older one: tasks have used it longer.
    fn of(mut entries: Vec<StoredLock>) -> Self {
        entries.sort_by_key(|StoredLock { record, stored_as, .. }| {
            (Reverse((record.generation, record.is_removed, record.platforms)), *stored_as)
        });
        let mut catalog = Self::default();
        let mut seen = BTreeSet::new();
        for entry in entries {
            if seen.insert((entry.name.clone(), entry.record.id.clone())) {
                catalog.requests.entry(entry.name.clone()).or_default().push(entry);
            } else {
                catalog.outdated.push(entry.stored_as);
            }
        }

        for locks in catalog.requests.values_mut() {
            locks.sort_by_key(|StoredLock { record, .. }| {
                (Reverse(record.generation), record.resolved_ms, record.id.clone())
            });
        }
        catalog
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &StoredLock> {
        self.requests.values().flatten()
    }

    pub(crate) fn of_request(&self, name: &str) -> &[StoredLock] {
        self.requests.get(name).map_or(&[], Vec::as_slice)
    }

    /// The lock that new tasks get.
    pub(crate) fn current(&self, name: &str) -> Option<&StoredLock> {
        self.of_request(name).first().filter(|lock| !lock.record.is_removed)
    }

    pub(crate) fn by_id(&self, id: &str) -> Option<&StoredLock> {
        self.all().find(|lock| lock.record.id == id)
    }

    /// The entries that nothing needs any more. Those that would take the place of another come before it.
    fn garbage(&self, now_ms: u64, needed_ids: &BTreeSet<String>) -> Vec<TaskId> {
        let is_old = |time_ms| clock::are_comparable(time_ms, now_ms) && now_ms.saturating_sub(time_ms) > RETIRED_MS;
        let mut garbage = self.outdated.clone();
        for locks in self.requests.values() {
            let old = locks.iter().position(|lock| is_old(lock.record.resolved_ms));
            let replaced = old.map_or(locks.len(), |at| at + 1);
            // The removal itself stays, for a device that returns with the lock.
            let is_gone = locks[0].record.is_removed && is_old(locks[0].stored_as.wall_ms());
            let retired = locks[if is_gone { 1 } else { replaced }..].iter().rev();
            garbage.extend(retired.filter(|lock| !needed_ids.contains(&lock.record.id)).map(|lock| lock.stored_as));
        }
        garbage
    }
}

/// Adds entries, and removes those that nothing needs.
pub(crate) async fn add(node: &NodeHandle, name: &str, entries: &[(LockRecord, BlobHash)]) -> Result<(), ApiProblem> {
    let cluster = ClusterOperations::new(node.detached());
    for (metadata, blob) in entries {
        let loaded = RequestedLock::load(node.blobs(), &LockRef { id: metadata.id.clone(), blob: *blob }).await;
        let attached = loaded.into_iter().flat_map(|loaded| loaded.attachments.into_values());
        let blobs = &Vec::from_iter([*blob].into_iter().chain(attached).map(|hash| hash.to_string()));
        cluster.catalog().add(&NewEntry::<LockKind> { name, metadata, payload: &(), blobs }, None).await?;
    }

    let catalog = LockCatalog::list(node).await?;
    let garbage = match timeout(LOAD_TIME_MAX, Box::pin(VolumeOperations::new(&cluster).locks_of_revisions())).await {
        Ok(Some(needed_ids)) => catalog.garbage(clock::now().wall_ms, &needed_ids),
        _ => catalog.outdated,
    };
    // The next change removes what is left.
    drop(cluster.catalog().remove_versions(garbage).await);
    Ok(())
}

/// The ids of a request's locks.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownLocks {
    /// The lock for new tasks.
    pub(crate) current: Option<String>,
    /// The other locks, which earlier tasks may have.
    pub(crate) earlier: Vec<String>,
    /// The entry of the current lock, and its notices once they were read.
    entry: Option<(LockRef, Arc<OnceCell<BTreeSet<String>>>)>,
}

impl KnownLocks {
    /// The notices about the versions of the current lock; none if its blob does not arrive soon.
    pub(crate) async fn notices(&self, blobs: &BlobRepository) -> BTreeSet<String> {
        let Some((entry, notices)) = &self.entry else { return BTreeSet::new() };
        let load =
            || async { RequestedLock::load_soon(blobs, entry).await.map(|it| it.lock.notices).unwrap_or_default() };
        notices.get_or_init(load).await.clone()
    }
}

/// The locks of recent requests, each with the start of the listing that found it.
#[derive(Default)]
pub(super) struct LockCache(Mutex<HashMap<String, (Instant, KnownLocks)>>);

/// The locks of the request with this name. Asks no device if the cluster has not changed since the last time.
pub(crate) async fn known(node: &NodeHandle, name: &str) -> Result<KnownLocks, ApiProblem> {
    let software = node.software();
    let is_valid = |listed_at: Instant| software.signals.changed_at().is_none_or(|at| listed_at > at + CONNECT_TIME);
    let cached = locked(&software.cache.0).get(name).filter(|(at, _)| is_valid(*at)).cloned();
    let Some((listed_at, locks)) = cached else { return look_up(node, name).await };
    if listed_at.elapsed() > REFRESH_AFTER {
        let node = node.detached();
        let name = name.to_owned();
        software.jobs.start(format!("refresh {name}"), |_| async move {
            look_up(&node, &name).await?;
            Ok(super::wire::SoftwareAnswer::Done)
        });
    }
    Ok(locks)
}

async fn look_up(node: &NodeHandle, name: &str) -> Result<KnownLocks, ApiProblem> {
    let listed_at = Instant::now();
    let catalog = LockCatalog::list(node).await?;
    let current = catalog.current(name).map(|lock| lock.record.id.clone());
    let ids = catalog.of_request(name).iter().map(|lock| lock.record.id.clone());
    let entry = catalog.current(name).map(|lock| (lock.reference(), Arc::default()));
    let mut locks = KnownLocks { earlier: ids.filter(|id| Some(id) != current.as_ref()).collect(), current, entry };

    if catalog.of_request(name).is_empty() && !catalog.is_complete {
        // The devices that store the entry may all be offline.
        let cached = locked(&node.software().cache.0).get(name).map(|(_, known)| known.clone());
        locks = match cached {
            Some(known) => known,
            None => KnownLocks { current: packed_for(node, name).await, ..KnownLocks::default() },
        };
    }

    let mut cache = locked(&node.software().cache.0);
    if cache.len() >= CACHED_MAX {
        cache.clear();
    }

    if locks.current.is_some() {
        cache.insert(name.to_owned(), (listed_at, locks.clone()));
    } else {
        cache.remove(name);
    }
    Ok(locks)
}

/// The locks that online devices keep beside their packs, each device's newest first.
pub(super) async fn beside_packs(node: &NodeHandle) -> Vec<LockRef> {
    let members = peers::members(node).await.unwrap_or_default();
    let devices = peers::survey(node, &members).await;
    let is_trusted = trust(node);
    let trusted = devices.into_iter().filter_map(|(peer, status)| status.filter(|_| is_trusted(peer.id)));
    trusted.flat_map(|status| status.packs).map(|(_, lock)| lock).collect()
}

/// The id of such a lock for the request with this name.
async fn packed_for(node: &NodeHandle, name: &str) -> Option<String> {
    let mut seen = BTreeSet::new();
    for lock in beside_packs(node).await {
        if seen.insert(lock.id.clone())
            && RequestedLock::load(node.blobs(), &lock).await.is_ok_and(|loaded| name_of(&loaded.with) == name)
        {
            return Some(lock.id);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;
    const DAY: u64 = 24 * 3_600_000;

    /// An entry whose task has this number, and was stored so many days ago.
    fn entry(number: u8, id: &str, generation: u32, days: u64) -> StoredLock {
        let resolved_ms = NOW - days * DAY;
        let mut stored_as = TaskId([number; 16]);
        stored_as.0[..6].copy_from_slice(&resolved_ms.to_be_bytes()[2..]);
        let record =
            LockRecord { id: id.to_owned(), generation, resolved_ms, platforms: 1, is_removed: false, guest: None };
        StoredLock { name: "n".to_owned(), record, blob: BlobHash([number; 32]), stored_as }
    }

    fn removed(entry: StoredLock) -> StoredLock {
        StoredLock { record: LockRecord { is_removed: true, ..entry.record }, ..entry }
    }

    /// The current id with the number of its entry, and the numbers of the garbage; the same in either order.
    fn outcome(mut entries: Vec<StoredLock>) -> (Option<(String, u8)>, Vec<u8>) {
        let of = |entries| {
            let catalog = LockCatalog::of(entries);
            let current = catalog.current("n").map(|lock| (lock.record.id.clone(), lock.blob.0[0]));
            (current, catalog.garbage(NOW, &BTreeSet::new()).iter().map(|task| task.0[15]).collect::<Vec<_>>())
        };
        let forwards = of(entries.clone());
        entries.reverse();
        assert_eq!(of(entries), forwards);
        forwards
    }

    #[test]
    fn the_lock_of_a_revision_stays_at_any_age() {
        let catalog = LockCatalog::of(vec![entry(1, "a", 0, 90), entry(2, "b", 1, 80), entry(3, "c", 2, 70)]);
        assert_eq!(catalog.garbage(NOW, &["a".to_owned()].into()), [catalog.by_id("b").unwrap().stored_as]);
    }

    #[test]
    fn one_lock_wins_and_the_others_stay_for_a_month() {
        let is = |id: &str, number| Some((id.to_owned(), number));
        assert_eq!(outcome(vec![entry(1, "b", 0, 2), entry(2, "a", 0, 1)]), (is("b", 1), vec![]), "a split");
        assert_eq!(outcome(vec![entry(1, "a", 0, 90), entry(2, "b", 1, 29)]), (is("b", 2), vec![]), "an update");
        assert_eq!(outcome(vec![entry(1, "a", 0, 90), entry(2, "b", 1, 31)]), (is("b", 2), vec![1]));
        let mut extended = entry(2, "a", 0, 1);
        extended.record.platforms = 2;
        assert_eq!(outcome(vec![entry(1, "a", 0, 1), extended]), (is("a", 2), vec![1]), "a new platform");
        let history = |days| vec![entry(1, "a", 0, 50), entry(2, "b", 1, days), removed(entry(3, "b", 1, days))];
        assert_eq!(outcome(history(1)), (None, vec![2]), "no older lock takes the place of a removed one");
        assert_eq!(outcome(history(40)), (None, vec![2, 1]), "the removal stays");
        assert_eq!(outcome(vec![removed(entry(1, "a", 0, 2)), entry(2, "a", 1, 1)]), (is("a", 2), vec![1]));
    }
}
