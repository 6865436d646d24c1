//! Tests of the uses of blobs that the model leaves out: awaited results, series of uploads, directories, unfinished
//! fetches and the journal.

use super::*;
use crate::blobs::refs::{ClaimKind, TaskStage};
use crate::blobs::{BlobUse, encode_list};
use tokio::time::advance;

const KIB: usize = 1024;
const ACCEPTOR: DeviceId = DeviceId([1; 16]);

fn task(n: u16) -> TaskId {
    let mut id = TaskId([0; 16]);
    id.0[..2].copy_from_slice(&n.to_be_bytes());
    id
}

fn ended(kind: ClaimKind, blob: BlobRef) -> TaskBlobs {
    TaskBlobs { partner: Some(ACCEPTOR), ..TaskBlobs::claiming(TaskStage::Ended, kind, &[blob]) }
}

fn file(store: &Arc<BlobStore>, seed: usize) -> Result<BlobRef, BlobError> {
    put(store, &data(40 * KIB, seed), true)
}

fn uses(store: &BlobStore) -> Vec<BlobUse> {
    store.holdings().iter().map(|holding| holding.used_as).collect()
}

#[test]
fn the_default_limit_follows_the_disk() {
    let gib = |limits: StoreLimits, disk: u64| limits.on_disk(disk << 30).bytes_max >> 30;
    assert_eq!([0, 8, 128].map(|disk| gib(StoreLimits::default(), disk)), [10, 10, 96]);
    assert_eq!(gib(limits(10 << 30), 128), 10);
}

#[tokio::test(start_paused = true)]
async fn an_awaited_result_stays_until_each_reader_has_it_also_across_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let result = file(&open(dir.path(), 50 << 10), 0).unwrap();
    let restart = || {
        let tasks = [1, 2, 3].map(|n| (task(n), ended(ClaimKind::AwaitedResult, result)));
        BlobStore::open(dir.path(), limits(50 << 10), tasks.into()).unwrap()
    };
    let readers: [fn(&BlobStore, &BlobHash); 3] =
        [BlobStore::taken, |store, hash| _ = store.release(hash), |store, hash| store.delivered(hash, ACCEPTOR)];
    for reader in readers {
        let store = restart();
        advance(Duration::from_secs(86_400)).await;
        assert!(store.collect() == 0 && file(&store, 1).unwrap_err().is_full());
        reader(&store, &result.hash);
    }
    let store = restart();
    assert_eq!(uses(&store), [BlobUse::Cached]);
    store.set_task(task(4), Some(ended(ClaimKind::AwaitedResult, result)));
    store.set_task(task(5), Some(ended(ClaimKind::AwaitedResult, result)));
    (0..2).for_each(|_| store.delivered(&result.hash, ACCEPTOR));
    store.taken(&result.hash);
    assert_eq!(uses(&store), [BlobUse::AwaitedResult], "one reader may have fetched it twice");
    store.taken(&result.hash);
    advance(Duration::from_secs(2 * 86_400)).await;
    assert_eq!((store.collect(), uses(&store)), (0, vec![BlobUse::Cached]), "it stays while there is room");

    (1..=5).for_each(|n| _ = store.set_task(task(n), None));
    advance(REMOVAL_DELAY).await;
    assert_eq!(store.collect(), 1);
}

#[test]
fn an_awaited_result_stays_when_a_third_device_has_fetched_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 50 << 10);
    let result = file(&store, 0).unwrap();
    store.set_task(task(1), Some(ended(ClaimKind::AwaitedResult, result)));
    store.delivered(&result.hash, DeviceId([2; 16]));
    assert_eq!(store.prune().blobs, 0);
    store.delivered(&result.hash, ACCEPTOR);
    assert_eq!(store.prune().blobs, 1);
}

#[tokio::test(start_paused = true)]
async fn the_first_of_many_slow_uploads_waits_for_the_last() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 130 << 10);
    let first = file(&store, 0).unwrap();
    advance(RECENT / 2).await;
    let mut slow = store.create(Some(40 << 10)).unwrap();
    advance(3 * RECENT).await;
    assert_eq!(store.prune().blobs, 0, "an upload is under way");
    slow.write(&data(40 * KIB, 1)).unwrap();
    slow.finish().unwrap();
    advance(RECENT / 2).await;
    file(&store, 2).unwrap();
    assert!(file(&store, 3).unwrap_err().is_full());
    advance(2 * RECENT).await;
    file(&store, 3).unwrap();
    assert!(!store.has(&first.hash));
}

#[tokio::test(start_paused = true)]
async fn a_directory_is_claimed_counted_and_removed_as_a_whole() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 10 << 20);
    let [old_file, shared, new_file] = [0, 1, 2].map(|n| file(&store, n).unwrap());
    let [old, new] = [old_file, new_file].map(|own| put(&store, &encode_list(&[own, shared]), true).unwrap());
    (0..1000).for_each(|n| _ = store.set_task(task(n), Some(TaskBlobs::naming(&[new]))));
    store.set_task(task(1000), Some(ended(ClaimKind::EndedNamedInput, old)));
    assert_eq!(store.index().refs.blobs.len(), 2);
    assert_eq!(store.index().listed.values().map(|member| member.lists.len()).sum::<usize>(), 4);
    let tasks = store.index().refs.tasks.clone().into_iter().collect();
    drop(store);
    let store = BlobStore::open(dir.path(), limits(10 << 20), tasks).unwrap();
    let unpacked = store.unpacked_root.get_or_init(|| dir.path().join("data")).join(old.hash.to_string());
    let before = store.usage().used;
    store.reserve_unpacked(old.hash, 5000).unwrap();
    fs::create_dir_all(unpacked.join("below")).unwrap();
    assert_eq!(store.usage().used, before + 5000);
    let rows: Vec<_> = store.holdings().iter().map(|it| (it.used_as, it.total_bytes, it.task_count)).collect();
    let bytes = new.bytes + (80 << 10);
    assert_eq!(rows, [(BlobUse::EndedInput, bytes + 5000, 1), (BlobUse::OpenTask, bytes, 1000)]);
    assert_eq!(store.discard(task(0)).blobs, 0, "it is open");
    assert_eq!(store.discard(task(1000)).blobs, 2);
    assert!(!unpacked.exists() && !store.has(&old_file.hash) && store.is_whole(&new.hash));
    for blobs in [Some(ended(ClaimKind::EndedNamedInput, new)), None] {
        (0..1000).for_each(|n| _ = store.set_task(task(n), blobs.clone()));
    }
    advance(REMOVAL_DELAY).await;
    assert_eq!((store.collect(), store.usage().used), (3, 0));
}

#[tokio::test(start_paused = true)]
async fn data_outlasts_its_tasks_and_other_inputs_their_grace_period_only_if_named() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 10 << 20);
    let [named, unnamed, unpacked] = [0, 1, 2].map(|n| file(&store, n).unwrap());
    store.set_task(task(0), Some(ended(ClaimKind::EndedNamedInput, named)));
    store.set_task(
        task(1),
        Some(TaskBlobs::claiming(TaskStage::Ended, ClaimKind::EndedUnnamedInput, &[unnamed, unpacked])),
    );
    store.reserve_unpacked(unpacked.hash, 0).unwrap();
    advance(store.grace() * 2).await;
    assert_eq!((store.collect(), store.has(&unnamed.hash)), (1, false));
    store.set_task(task(1), None);
    advance(store.grace() * 2).await;
    assert_eq!((store.collect(), store.evictable_bytes()), (0, 80 << 10));
    // Other programs fill the disk.
    store.disk_bytes.set((512 << 20) + (50 << 10)).unwrap();
    assert!(!store.make_disk_room(513 << 20) && store.has(&named.hash), "all blobs together are not enough");
    assert_eq!((store.collect(), store.has(&unpacked.hash)), (1, true));
    assert!(store.make_disk_room((512 << 20) + (50 << 10)) && !store.has(&unpacked.hash));
}

#[test]
fn an_unfinished_fetch_counts_and_gives_way() {
    let [dir, elsewhere] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (bytes, source) = (data(3 * GROUP_BYTES, 0), open(elsewhere.path(), 1 << 20));
    let blob = put(&source, &bytes, true).unwrap();
    let store = open(dir.path(), 1 << 20);
    for _ in 0..2 {
        let mut partial = store.partial(blob).unwrap();
        partial.learn(&source.read(&blob.hash).unwrap().list()).unwrap();
        partial.write(&bytes[..GROUP_BYTES]).unwrap();
        assert_eq!((store.usage().used, store.prune().blobs), (weight(blob.bytes), 0));
        drop(partial);
        assert_eq!(store.usage().used, bytes_below(dir.path()));
    }
    drop(store);
    let store = open(dir.path(), 1 << 20);
    assert!(store.usage().used == bytes_below(dir.path()) && store.usage().used > GROUP_BYTES as u64);
    put(&store, &data(900 * KIB, 1), false).unwrap();
    assert_eq!((files(&dir.path().join("partial")).len(), store.usage().used), (0, weight(900 << 10)));
}

#[test]
fn a_copy_waits_for_a_task_unless_its_own_has_ended_meanwhile() {
    let [dir, elsewhere] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (store, source) = (open(dir.path(), 1 << 20), open(elsewhere.path(), 1 << 20));
    let blobs = [0, 1].map(|seed| file(&source, seed).unwrap());
    store.set_task(task(0), Some(ended(ClaimKind::EndedNamedInput, blobs[0])));
    for (seed, blob) in blobs.into_iter().enumerate() {
        let mut partial = store.partial(blob).unwrap();
        assert!(partial.learn(&[]).unwrap() && partial.write(&data(40 * KIB, seed)).unwrap());
        partial.finish().unwrap();
    }
    assert_eq!(uses(&store), [BlobUse::Fresh, BlobUse::EndedInput]);
}

#[test]
fn the_journal_stays_short_and_damage_to_it_loses_no_blob() {
    let dir = tempfile::tempdir().unwrap();
    let (store, journal) = (open(dir.path(), 1 << 20), dir.path().join("uses"));
    let blobs = [0, 1].map(|n| file(&store, n).unwrap());
    let short = journal.metadata().unwrap().len();
    (0..1000).for_each(|_| _ = store.touch(&blobs[0].hash));
    assert_eq!(journal.metadata().unwrap().len(), short, "a use writes nothing by itself");
    (0..3000).for_each(|_| _ = store.release(&blobs[1].hash));
    assert!(journal.metadata().unwrap().len() < 600 * short);
    drop(store);
    assert_eq!(uses(&open(dir.path(), 1 << 20)), [BlobUse::Fresh, BlobUse::Cached]);
    fs::write(&journal, data(1000, 0)).unwrap();
    let store = open(dir.path(), 1 << 20);
    assert_eq!(uses(&store), [BlobUse::Fresh; 2]);
    blobs.iter().for_each(|blob| _ = store.release(&blob.hash));
    drop(store);
    assert_eq!(uses(&open(dir.path(), 1 << 20)), [BlobUse::Cached; 2], "the file works again");
}

#[test]
fn no_eviction_comes_between_a_pin_and_a_read() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 1 << 20);
    let work = || {
        for _ in 0..100 {
            let hash = file(&store, 0).unwrap().hash;
            let pin = store.pin([hash]);
            store.release(&hash);
            assert!(!store.has(&hash) || read(&store, &hash).is_ok());
            drop(pin);
            store.prune();
        }
    };
    std::thread::scope(|threads| (0..3).for_each(|_| drop(threads.spawn(work))));
    assert_eq!(store.usage().used, bytes_below(dir.path()));
}
