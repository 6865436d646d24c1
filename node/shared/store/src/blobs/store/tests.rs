mod model;
mod uses;

use super::*;
use crate::blobs::tree::GROUP_BYTES;

fn data(bytes: usize, seed: usize) -> Vec<u8> {
    (0..bytes).map(|n| (n * 31 + n / 251 + seed) as u8).collect()
}

fn limits(bytes_max: u64) -> StoreLimits {
    StoreLimits { bytes_max, grace: Duration::from_secs(3600), ..StoreLimits::default() }
}

fn open(dir: &Path, bytes_max: u64) -> Arc<BlobStore> {
    BlobStore::open(dir, limits(bytes_max), Vec::new()).unwrap()
}

fn put(store: &Arc<BlobStore>, data: &[u8], announce: bool) -> Result<BlobRef, BlobError> {
    let mut writer = store.create(announce.then_some(data.len() as u64))?;
    for part in data.chunks(100_001) {
        writer.write(part)?;
    }
    writer.finish()
}

fn read(store: &Arc<BlobStore>, hash: &BlobHash) -> Result<Vec<u8>, BlobError> {
    let mut opened = store.read(hash)?;
    (0..tree::groups(opened.blob().bytes))
        .map(|group| opened.group(group))
        .collect::<Result<Vec<_>, _>>()
        .map(|parts| parts.concat())
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).unwrap().flatten() {
            if entry.path().is_dir() { dirs.push(entry.path()) } else { found.push(entry.path()) }
        }
    }
    found.retain(|path| !path.ends_with("uses"));
    found
}

pub(super) fn bytes_below(dir: &Path) -> u64 {
    files(dir).iter().map(|path| path.metadata().unwrap().len()).sum()
}

#[test]
fn blobs_are_read_back_and_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 64 << 20);
    let mut used = 0;
    for bytes in [0, 1, GROUP_BYTES, GROUP_BYTES + 1, 5 * GROUP_BYTES + 3] {
        for announce in [false, true] {
            let data = data(bytes, 0);
            let blob = put(&store, &data, announce).unwrap();
            assert_eq!((blob.hash.0, blob.bytes), (*blake3::hash(&data).as_bytes(), bytes as u64));
            assert_eq!(read(&store, &blob.hash).unwrap(), data);
        }
        used += weight(bytes as u64);
        assert_eq!(store.usage().used, used, "storing the same blob again uses no space, {bytes}");
    }
    let rows = store.rows(100);
    drop(store);
    let store = open(dir.path(), 64 << 20);
    assert_eq!((store.usage().used, store.rows(100)), (used, rows.clone()));
    for row in rows {
        assert_eq!(*blake3::hash(&read(&store, &row.blob.hash).unwrap()).as_bytes(), row.blob.hash.0);
    }
}

#[test]
fn a_full_store_refuses_and_leaves_nothing_behind() {
    let dir = tempfile::tempdir().unwrap();
    let limit = 20 << 20;
    let store = open(dir.path(), limit);
    let first = put(&store, &data(3 << 20, 1), true).unwrap();
    let used = store.usage().used;
    // With an announced length it is refused at once, otherwise when the limit is reached.
    for announce in [true, false] {
        let error = put(&store, &data(18 << 20, 2), announce).unwrap_err();
        assert!(error.is_full() && error.to_string().contains("full"), "{error}");
        assert_eq!(store.usage().used, used);
    }
    let absurd = BlobRef { hash: BlobHash([9; 32]), bytes: u64::MAX };
    assert!(store.partial(absurd).unwrap_err().is_full());
    assert_eq!(files(dir.path()).len(), 2, "the first blob and its list");
    assert_eq!(read(&store, &first.hash).unwrap(), data(3 << 20, 1));
    put(&store, &data(2 << 20, 3), true).unwrap();
}

#[tokio::test(start_paused = true)]
async fn unnamed_blobs_make_room_unless_used_recently() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 10 << 20);
    let named = put(&store, &data(4 << 20, 1), true).unwrap();
    store.set_task(TaskId([1; 16]), Some(TaskBlobs::naming(&[named])));
    let idle = put(&store, &data(4 << 20, 2), true).unwrap();
    assert!(put(&store, &data(4 << 20, 3), true).unwrap_err().is_full(), "the unnamed blob was used too recently");
    tokio::time::advance(RECENT + Duration::from_secs(1)).await;
    put(&store, &data(4 << 20, 3), true).unwrap();
    assert_eq!((store.has(&named.hash), store.has(&idle.hash)), (true, false));
}

#[tokio::test(start_paused = true)]
async fn blobs_are_removed_after_their_last_task_and_unnamed_ones_after_the_grace_period() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 10 << 20);
    let [one, two] = [1, 2].map(|n| TaskId([n; 16]));
    let [shared, own, loose] = [1, 2, 3].map(|n| put(&store, &data(100_000 + n, n), false).unwrap());
    store.set_task(one, Some(TaskBlobs::naming(&[shared, own])));
    store.set_task(two, Some(TaskBlobs::naming(&[shared])));
    let here = || [shared, own, loose].map(|blob| store.has(&blob.hash));
    store.set_task(one, None);
    store.collect();
    assert_eq!(here(), [true; 3], "blobs stay until the removal of the record is on disk");
    tokio::time::advance(REMOVAL_DELAY).await;
    store.collect();
    assert_eq!(here(), [true, false, true]);
    tokio::time::advance(Duration::from_secs(3600)).await;
    store.collect();
    assert_eq!(here(), [true, false, false]);
    store.set_task(two, None);
    tokio::time::advance(REMOVAL_DELAY).await;
    assert_eq!(store.collect(), 1);
    assert_eq!((store.usage().used, files(dir.path()).len()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn pinned_blobs_stay() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 6 << 20);
    let blob = put(&store, &data(4 << 20, 1), true).unwrap();
    let pins = [store.pin([blob.hash]), store.pin([blob.hash])];
    let grace = Duration::from_secs(3601);
    for pin in pins {
        tokio::time::advance(grace).await;
        assert_eq!(store.collect(), 0);
        assert!(
            put(&store, &data(4 << 20, 2), true).unwrap_err().is_full(),
            "a pinned blob is not removed to make room"
        );
        drop(pin);
    }
    assert_eq!(store.collect(), 0, "the grace period restarts");
    tokio::time::advance(grace).await;
    assert_eq!(store.collect(), 1);
}

#[test]
fn a_damaged_blob_is_detected_and_counts_as_missing() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), 10 << 20);
    for (seed, hurt) in [(1, "flip"), (2, "cut"), (3, "list"), (4, "no list")] {
        let blob = put(&store, &data(3 * GROUP_BYTES, seed), false).unwrap();
        store.set_task(TaskId([seed as u8; 16]), Some(TaskBlobs::naming(&[blob])));
        let path = store.path(&blob.hash);
        let list = path.with_extension(LIST_ENDING);
        let mut bytes = fs::read(if hurt == "list" { &list } else { &path }).unwrap();
        match hurt {
            "cut" => fs::write(&path, &bytes[..bytes.len() - 1]).unwrap(),
            "no list" => fs::remove_file(&list).unwrap(),
            _ => {
                let at = bytes.len() / 2;
                bytes[at] ^= 1;
                fs::write(if hurt == "list" { &list } else { &path }, bytes).unwrap();
            }
        }
        assert!(matches!(read(&store, &blob.hash), Err(BlobError::Damaged(_))), "{hurt}");
        assert!(!store.has(&blob.hash) && store.wanted_by_task(true).iter().any(|(_, it)| *it == blob), "{hurt}");
    }
    assert_eq!(files(dir.path()).len(), 0);
}

#[test]
fn a_fetch_continues_after_a_restart_from_the_valid_groups() {
    let dir = tempfile::tempdir().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    let bytes = data(6 * GROUP_BYTES + 5, 1);
    let source = open(elsewhere.path(), 10 << 20);
    let blob = put(&source, &bytes, false).unwrap();
    let list = source.read(&blob.hash).unwrap().list();
    let parts: Vec<_> = bytes.chunks(GROUP_BYTES).collect();

    let store = open(dir.path(), 10 << 20);
    let mut partial = store.partial(blob).unwrap();
    assert!(!partial.write(parts[0]).unwrap(), "without the list nothing can be checked");
    assert!(!partial.learn(&list[1..]).unwrap());
    assert!(partial.learn(&list).unwrap());
    for part in &parts[..4] {
        assert!(!partial.write(parts[5]).unwrap(), "another group");
        assert!(partial.write(part).unwrap());
    }
    let path = store.partial_path(&blob.hash);
    drop((partial, store));
    // Simulates a power cut that damaged the last group.
    let mut torn = fs::read(&path).unwrap();
    assert_eq!(torn.len(), 4 * GROUP_BYTES);
    let last = torn.len() - 7;
    torn[last] ^= 1;
    fs::write(&path, torn).unwrap();

    let store = open(dir.path(), 10 << 20);
    let mut partial = store.partial(blob).unwrap();
    assert!(partial.has_tree());
    assert_eq!(partial.next(), 3);
    assert!(!store.has(&blob.hash));
    for part in &parts[3..] {
        assert!(partial.write(part).unwrap());
    }
    assert_eq!(partial.next(), parts.len() as u64);
    partial.finish().unwrap();
    store.make_durable(&blob.hash).unwrap();
    assert_eq!(read(&store, &blob.hash).unwrap(), bytes);
    assert_eq!(files(dir.path()).len(), 2);
    assert_eq!(store.usage().used, weight(blob.bytes));
}
