//! Remembers the blobs that a file or directory became when it was last stored, so that unchanged files are not read
//! again. Each path has a file of records with a checksum. Losing one only costs time, so errors are ignored.

use rc_node_base::locks::{locked, unpoisoned};
use rc_scheduler::{BlobHash, BlobRef};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

/// The hash of all that a blob depends on: paths, and the stamps of their files.
pub(crate) type CacheKey = [u8; 32];

/// A key, a hash and a length.
const RECORD_BYTES: usize = 72;
/// The records of a path are removed when they have not changed for this long.
const AGE_MAX: Duration = Duration::from_hours(90 * 24);

/// The records of one path.
#[derive(Debug, Default)]
pub(crate) struct HashCache {
    file: PathBuf,
    earlier: BTreeMap<CacheKey, BlobRef>,
    lengths: BTreeSet<u64>,
    current: Mutex<BTreeMap<CacheKey, BlobRef>>,
}

fn decode(content: &[u8]) -> Option<BTreeMap<CacheKey, BlobRef>> {
    let (records, sum) = content.split_last_chunk::<32>()?;
    let record = |record: &[u8; RECORD_BYTES]| {
        let (key, rest) = record.split_first_chunk()?;
        Some((*key, BlobRef { hash: BlobHash(*rest.first_chunk()?), bytes: u64::from_be_bytes(*rest.last_chunk()?) }))
    };
    (blake3::hash(records) == *sum).then(|| records.as_chunks().0.iter().map(record).collect())?
}

impl HashCache {
    /// Reads the records of an absolute path from the directory `dir`.
    pub(crate) fn load(dir: &Path, path: &Path) -> Self {
        let file = dir.join(&blake3::hash(path.as_os_str().as_encoded_bytes()).to_hex()[..32]);
        let earlier = fs::read(&file).ok().and_then(|content| decode(&content)).unwrap_or_default();
        let lengths = earlier.values().map(|blob| blob.bytes).collect();
        Self { file, earlier, lengths, current: Mutex::default() }
    }

    pub(crate) fn get(&self, key: &CacheKey) -> Option<BlobRef> {
        self.earlier.get(key).copied()
    }

    /// Whether an earlier blob has this length, so that a file may merely have another date or name.
    pub(crate) fn has_length(&self, bytes: u64) -> bool {
        self.lengths.contains(&bytes)
    }

    /// Notes a blob for the next time. Without a key it only counts for [`Self::has_length`].
    pub(crate) fn note(&self, key: Option<CacheKey>, blob: BlobRef) {
        locked(&self.current).insert(key.unwrap_or(blob.hash.0), blob);
    }

    /// Replaces the records by those that were noted.
    pub(crate) fn save(self) {
        let current = unpoisoned(self.current.into_inner());
        if current != self.earlier {
            drop(write(&self.file, &current));
        }
    }
}

fn write(file: &Path, records: &BTreeMap<CacheKey, BlobRef>) -> io::Result<()> {
    let mut content = Vec::with_capacity(records.len() * RECORD_BYTES + 32);
    for (key, blob) in records {
        content.extend(key.iter().chain(&blob.hash.0).chain(&blob.bytes.to_be_bytes()));
    }

    let sum = *blake3::hash(&content).as_bytes();
    content.extend(sum);
    let dir = file.parent().unwrap_or(file);
    drop(fs::create_dir(dir));
    // One write in 256 looks for old files.
    if sum[0] == 0 {
        let is_old = |entry: &fs::DirEntry| Some(entry.metadata().ok()?.modified().ok()?.elapsed().ok()? > AGE_MAX);
        for entry in fs::read_dir(dir)?.flatten().filter(|entry| is_old(entry) == Some(true)) {
            drop(fs::remove_file(entry.path()));
        }
    }

    let mut draft = tempfile::NamedTempFile::new_in(dir)?;
    draft.write_all(&content)?;
    Ok(draft.persist(file).map(drop)?)
}
