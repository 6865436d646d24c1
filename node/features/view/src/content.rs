//! Keeps listings and pieces of files on the disk, each in a file that is named by its hash. The least recently used
//! content gives way to new content.
//!
//! A job reads hundreds of small files, and can fetch each of them again. So unlike blobs, they are not synced. A file that
//! a power cut has damaged fails the check of its hash, which comes before its first use.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, SystemTime};

use rc_node_base::disks::disk_space::{COMMAND_SPARE_BYTES, file_system_space};
use rc_node_base::file_system::directory_builder;
use rc_node_base::locks::locked;
use rc_scheduler::BlobHash;

/// The store leaves this much of its disk to the node's log.
const SPARE_BYTES: u64 = 4 << 20;
/// On a disk that is nearly full, the store still keeps this much, so that the content of a request stays until it is read.
const KEPT_BYTES_MIN: u64 = 16 << 20;
/// A file takes at least one block of this size.
const BLOCK_BYTES: u64 = 4096;
/// The store evicts at least this part of its content at once, because it has to sort all of it for that.
const EVICTED_PART: u64 = 16;
/// The date of a file holds its last use only to this precision, which spares flash storage.
const DATE_PRECISION: Duration = Duration::from_secs(24 * 3600);

pub(crate) fn hash_of(bytes: &[u8]) -> BlobHash {
    BlobHash(*blake3::hash(bytes).as_bytes())
}

struct StoredContent {
    disk_bytes: u64,
    used_at: SystemTime,
    /// The date of its file.
    dated_at: SystemTime,
    is_checked: bool,
}

#[derive(Default)]
struct ContentIndex {
    all: HashMap<BlobHash, StoredContent>,
    disk_bytes: u64,
}

impl ContentIndex {
    fn add(&mut self, hash: BlobHash, bytes: u64, date: SystemTime, is_checked: bool) {
        self.remove(hash);
        let disk_bytes = bytes.next_multiple_of(BLOCK_BYTES);
        self.disk_bytes += disk_bytes;
        self.all.insert(hash, StoredContent { disk_bytes, used_at: date, dated_at: date, is_checked });
    }

    fn remove(&mut self, hash: BlobHash) {
        self.disk_bytes -= self.all.remove(&hash).map_or(0, |content| content.disk_bytes);
    }
}

/// The content on this device. All methods block.
pub(crate) struct ContentStore {
    dir: PathBuf,
    bytes_max: u64,
    /// Read when it is first needed.
    index: OnceLock<Mutex<ContentIndex>>,
}

impl ContentStore {
    pub(crate) const fn new(dir: PathBuf, bytes_max: u64) -> Self {
        Self { dir, bytes_max, index: OnceLock::new() }
    }

    fn index(&self) -> &Mutex<ContentIndex> {
        self.index.get_or_init(|| {
            let mut index = ContentIndex::default();
            for file in fs::read_dir(&self.dir).into_iter().flatten().flatten() {
                match (file.file_name().to_string_lossy().parse(), file.metadata()) {
                    (Ok(hash), Ok(about)) => {
                        index.add(hash, about.len(), about.modified().unwrap_or(SystemTime::UNIX_EPOCH), false);
                    }
                    // A draft that a crash has left.
                    _ => drop(fs::remove_file(file.path())),
                }
            }
            Mutex::new(index)
        })
    }

    /// Reads the list of the files now, so that later calls do not block for long.
    pub(crate) fn load(&self) {
        self.index();
    }

    fn path(&self, hash: BlobHash) -> PathBuf {
        self.dir.join(hash.to_string())
    }

    pub(crate) fn has(&self, hash: BlobHash) -> bool {
        locked(self.index()).all.contains_key(&hash)
    }

    pub(crate) const fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    /// The whole content; `None` if it is not here, or damaged.
    pub(crate) fn read(&self, hash: BlobHash) -> Option<Vec<u8>> {
        let is_checked = self.note_use(hash)?;
        let bytes = fs::read(self.path(hash)).ok().filter(|bytes| is_checked || hash_of(bytes) == hash);

        let mut index = locked(self.index());
        match (&bytes, index.all.get_mut(&hash)) {
            (Some(_), Some(content)) => content.is_checked = true,
            _ => index.remove(hash),
        }
        bytes
    }

    /// Fills `buffer` from the content at `offset`, and returns whether it could.
    pub(crate) fn read_at(&self, hash: BlobHash, offset: u64, buffer: &mut [u8]) -> bool {
        let Some(is_checked) = self.note_use(hash) else { return false };
        if !is_checked && self.read(hash).is_none() {
            return false;
        }

        let is_read = File::open(self.path(hash)).and_then(|file| file.read_exact_at(buffer, offset)).is_ok();
        if !is_read {
            locked(self.index()).remove(hash);
        }
        is_read
    }

    /// Returns whether the content has been checked; `None` if it is not here.
    fn note_use(&self, hash: BlobHash) -> Option<bool> {
        let now = SystemTime::now();
        let mut index = locked(self.index());
        let content = index.all.get_mut(&hash)?;
        content.used_at = now;

        if now.duration_since(content.dated_at).is_ok_and(|age| age > DATE_PRECISION) {
            content.dated_at = now;
            // The date only decides the order of eviction after a restart.
            drop(File::open(self.path(hash)).and_then(|file| file.set_modified(now)));
        }
        Some(content.is_checked)
    }

    /// Stores content, and returns its hash.
    pub(crate) fn put(&self, bytes: &[u8]) -> io::Result<BlobHash> {
        let hash = hash_of(bytes);
        if self.note_use(hash) == Some(true) || self.read(hash).is_some() {
            return Ok(hash);
        }

        directory_builder(0o700).recursive(true).create(&self.dir)?;
        self.make_room(bytes.len() as u64)?;
        let mut draft = tempfile::NamedTempFile::new_in(&self.dir)?;
        draft.write_all(bytes)?;
        draft.persist(self.path(hash))?;

        locked(self.index()).add(hash, bytes.len() as u64, SystemTime::now(), true);
        Ok(hash)
    }

    fn make_room(&self, bytes: u64) -> io::Result<()> {
        let free_bytes = file_system_space(&self.dir).map_or(u64::MAX, |(_, free)| free);
        let mut index = locked(self.index());
        let lacking_on_disk = (bytes + SPARE_BYTES).saturating_sub(free_bytes);
        // Half of the room that commands may use stays theirs.
        let usable_bytes = free_bytes.saturating_add(index.disk_bytes).saturating_sub(COMMAND_SPARE_BYTES);
        let bytes_max = self.bytes_max.min(KEPT_BYTES_MIN.max(usable_bytes / 2));
        let over_limit = (index.disk_bytes + bytes).saturating_sub(bytes_max);
        if lacking_on_disk > index.disk_bytes {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if lacking_on_disk == 0 && over_limit == 0 {
            return Ok(());
        }

        let evicted_bytes = lacking_on_disk.max(over_limit).max(index.disk_bytes / EVICTED_PART);
        let kept_bytes = index.disk_bytes.saturating_sub(evicted_bytes);
        let mut by_age = Vec::from_iter(index.all.iter().map(|(hash, content)| (content.used_at, *hash)));
        by_age.sort_unstable();
        for (_, hash) in by_age {
            if index.disk_bytes <= kept_bytes {
                break;
            }
            index.remove(hash);
            drop(fs::remove_file(self.path(hash)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_content_gives_way() {
        let dir = tempfile::tempdir().unwrap();
        let store = ContentStore::new(dir.path().to_owned(), 2 * BLOCK_BYTES);
        let [first, second] = [b"first", b"other"].map(|bytes| store.put(bytes).unwrap());
        assert_eq!(store.read(first).unwrap(), b"first");

        let third = store.put(b"third").unwrap();
        assert_eq!([first, second, third].map(|hash| store.has(hash)), [true, false, true]);
        assert_eq!(dir.path().read_dir().unwrap().count(), 2);
    }

    #[test]
    fn a_file_that_a_power_cut_has_damaged_is_not_used() {
        let dir = tempfile::tempdir().unwrap();
        let hash = ContentStore::new(dir.path().to_owned(), 1 << 20).put(b"whole").unwrap();
        fs::write(dir.path().join(hash.to_string()), [0; 5]).unwrap();

        let restarted = ContentStore::new(dir.path().to_owned(), 1 << 20);
        assert!(!restarted.read_at(hash, 1, &mut [0; 2]));
        restarted.put(b"whole").unwrap();
        assert_eq!(restarted.read(hash).unwrap(), b"whole");
    }
}
