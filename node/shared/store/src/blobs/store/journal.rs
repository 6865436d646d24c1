//! Remembers across restarts what the records of tasks do not say: when each blob was last used, and whether its reader
//! has it. The file only grows, by one line of fixed length for each blob that changed, and the last line of a blob
//! counts. It is never synced: a blob without a line is taken for a new upload, and its result for unread.

use super::BlobStore;
use super::index::{BlobIndex, StoreTime};
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_base::locks::locked;
use rc_scheduler::BlobHash;
use std::collections::{BTreeSet, HashMap};
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read, Write};
use std::path::Path;

const JOURNAL_FILE: &str = "uses";
/// Hash, time, unpacked bytes, readers, flags, and the CRC-32 of these.
const LINE_BYTES: usize = 32 + 8 + 8 + 4 + 1 + 4;
/// Outdated lines that the file may have beyond one for each blob.
const SPARE_LINES: usize = 1024;

/// The state of a blob, as far as it outlasts the process.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct JournalLine {
    pub(super) used: StoreTime,
    pub(super) unpacked: Option<u64>,
    /// The readers that have it as their result.
    pub(super) taken: u32,
    pub(super) is_fresh: bool,
    pub(super) is_released: bool,
    pub(super) was_private: bool,
    /// It is known not to be a list, so a start need not open it.
    pub(super) is_plain: bool,
}

impl JournalLine {
    fn of(index: &BlobIndex, hash: &BlobHash) -> Option<Self> {
        let taken = index.refs.blobs.get(hash).map(|claims| claims.taken);
        let Some(entry) = index.blobs.get(hash) else { return Some(Self { taken: taken?, ..Self::default() }) };
        Some(Self {
            used: entry.used,
            unpacked: entry.unpacked,
            taken: taken.unwrap_or(0),
            is_fresh: entry.fresh.is_some(),
            is_released: entry.is_released,
            was_private: entry.was_private,
            is_plain: entry.list.is_none(),
        })
    }

    fn encode(self, hash: &BlobHash) -> Vec<u8> {
        let flags = [self.was_private, self.unpacked.is_some(), self.is_fresh, self.is_released, self.is_plain];
        let flags = flags.into_iter().fold(0, |all, flag| all << 1 | u8::from(flag));
        let [used, unpacked] = [self.used, self.unpacked.unwrap_or(0)].map(u64::to_be_bytes);
        let mut line = [&hash.0[..], &used, &unpacked, &self.taken.to_be_bytes(), &[flags]].concat();
        line.extend(crc32fast::hash(&line).to_be_bytes());
        line
    }

    fn decode(line: &[u8]) -> Option<(BlobHash, Self)> {
        let (line, _) = line.split_last_chunk().filter(|(line, sum)| crc32fast::hash(line).to_be_bytes() == **sum)?;
        let (hash, rest) = line.split_first_chunk()?;
        let (used, rest) = rest.split_first_chunk()?;
        let (unpacked, rest) = rest.split_first_chunk()?;
        let (taken, flags) = rest.split_first_chunk()?;
        let [was_private, is_unpacked, is_fresh, is_released, is_plain] =
            [16, 8, 4, 2, 1].map(|bit| flags.iter().any(|all| all & bit > 0));
        let used = u64::from_be_bytes(*used);
        let taken = u32::from_be_bytes(*taken);
        let unpacked = is_unpacked.then_some(u64::from_be_bytes(*unpacked));
        Some((BlobHash(*hash), Self { used, unpacked, taken, is_fresh, is_released, was_private, is_plain }))
    }
}

/// The last intact line of each blob, and the number of lines; `None` if the file cannot be appended to.
pub(super) fn read(dir: &Path) -> (HashMap<BlobHash, JournalLine>, Option<usize>) {
    let Ok(file) = File::open(dir.join(JOURNAL_FILE)) else { return (HashMap::new(), Some(0)) };
    let bytes = file.metadata().ok().and_then(|about| usize::try_from(about.len()).ok());
    let mut file = BufReader::new(file);
    let mut line = [0; LINE_BYTES];
    let mut lines = HashMap::new();
    while file.read_exact(&mut line).is_ok() {
        lines.extend(JournalLine::decode(&line));
    }
    (lines, bytes.filter(|bytes| bytes % LINE_BYTES == 0).map(|bytes| bytes / LINE_BYTES))
}

impl BlobStore {
    /// Writes the changes since the last call, if there are any. Blocks for a moment.
    pub(in crate::blobs) fn save(&self) {
        let mut lines = locked(&self.journal_lines);
        let mut index = self.index();
        let unsaved = std::mem::take(&mut index.unsaved);
        if unsaved.is_empty() {
            return;
        }

        let lines_max = 2 * (index.blobs.len() + index.refs.blobs.len()) + SPARE_LINES;
        let kept = lines.filter(|lines| lines + unsaved.len() <= lines_max);
        let hashes: BTreeSet<_> = if kept.is_some() {
            unsaved.iter().collect()
        } else {
            let taken = index.refs.blobs.iter().filter(|(_, claims)| claims.taken > 0).map(|(hash, _)| hash);
            index.blobs.keys().chain(taken).collect()
        };

        // An empty line replaces that of a blob which is gone.
        let line = |hash| JournalLine::of(&index, hash).unwrap_or_default().encode(hash);
        let bytes: Vec<u8> = hashes.into_iter().flat_map(line).collect();
        drop(index);

        let path = self.dir.join(JOURNAL_FILE);
        let written: io::Result<()> = match kept {
            Some(_) => OpenOptions::new().append(true).create(true).open(path).and_then(|mut to| to.write_all(&bytes)),
            None => durable::replace(&path, &bytes, PRIVATE, Survives::Crash),
        };
        *lines = written.is_ok().then(|| kept.unwrap_or(0) + bytes.len() / LINE_BYTES);
        if let Err(error) = written {
            tracing::debug!(%error, "cannot note the last uses of blobs now");
            self.index().unsaved.extend(unsaved);
        }
    }
}
