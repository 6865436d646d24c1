//! The store: appends commits to the active segment, and reads through the index.
//!
//! One thread owns it (see [`StorageWriter`](super::StorageWriter)). Keys and values are opaque.

use foldhash::{HashMap, HashMapExt};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use super::compact::CompactionProgress;
use super::index::LogIndex;
use super::lock::DirectoryLock;
use super::report::RecoveryReport;
use super::{
    batch::{TaskKey, WriteBatch},
    chain::{ChainReader, TaskRecord},
    error::{CommitError, ReadError, StorageOpenError, is_full},
    frame::{FrameContent, FrameKind, FramePosition, HEADER_LEN, encode, mark_last},
    options::{StorageOptions, StorageUsage},
    recover::{RecoveredLog, recover},
    segment::{ActiveSegment, RESERVE_BYTES, SegmentFiles},
};

/// Larger buffers are freed after a commit.
const BUFFER_KEPT_BYTES: usize = 256 << 10;

/// A readable segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct SegmentInfo {
    pub(super) salt: u32,
    /// End of its log, in bytes.
    pub(super) bytes: u64,
}

pub(super) type SegmentMap = BTreeMap<u32, SegmentInfo>;

/// Which part of the disk a write may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpaceBudget {
    /// New records may not use the reserve.
    Ordinary,
    /// Removals and compaction may, because they free space in the end.
    Reserve,
}

/// The frame that the first frame of a task in a write links to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChainLink {
    /// To the task's newest frame.
    Onto,
    /// To nothing: the new frames replace everything written for the task before.
    Anew,
}

/// An open store. Dropping it releases the directory.
#[derive(Debug)]
pub struct LogStore {
    pub(super) dir: PathBuf,
    pub(super) options: StorageOptions,
    pub(super) index: LogIndex,
    pub(super) segments: SegmentMap,
    pub(super) files: SegmentFiles,
    pub(super) compaction: CompactionProgress,
    /// The last commit found the disk full.
    pub(super) pressed: bool,
    pub(super) active: ActiveSegment,
    buffer: Vec<u8>,
    failed: Option<String>,
    _lock: DirectoryLock,
}

impl LogStore {
    /// Opens or creates the store in `dir` and reads all of it once.
    ///
    /// The report describes what was found. After damage, treat cells with care: an unreadable place may have held a
    /// newer value of any cell.
    pub fn open(dir: &Path, options: StorageOptions) -> Result<(LogStore, RecoveryReport), StorageOpenError> {
        fs::create_dir_all(dir).map_err(|source| StorageOpenError::Io {
            what: "create",
            path: dir.to_owned(),
            source,
        })?;

        let lock = DirectoryLock::take(dir)?;
        let RecoveredLog { index, segments, active, report } = recover(dir)?;
        let storage = LogStore {
            dir: dir.to_owned(),
            options: StorageOptions { segment_bytes: options.segment_bytes.clamp(4 << 10, 256 << 20), ..options },
            index,
            segments,
            files: SegmentFiles::new(dir),
            compaction: CompactionProgress::default(),
            pressed: false,
            active,
            buffer: Vec::new(),
            failed: None,
            _lock: lock,
        };
        Ok((storage, report))
    }

    /// Makes all changes of `batch` durable with one sync, or none of them.
    pub fn commit(&mut self, batch: &WriteBatch) -> Result<(), CommitError> {
        self.commit_all([batch])
    }

    /// Like [`commit`](Self::commit), for several batches in order: all or none, with one sync.
    pub fn commit_all<'a>(&mut self, batches: impl IntoIterator<Item = &'a WriteBatch>) -> Result<(), CommitError> {
        let mut contents: Vec<FrameContent<'_>> = Vec::new();
        let mut room = SpaceBudget::Reserve;
        for batch in batches {
            contents.extend(batch.contents());
            if !batch.only_removes() {
                room = SpaceBudget::Ordinary;
            }
        }
        let result = self.write(&contents, room, ChainLink::Onto);
        self.pressed = matches!(result, Err(CommitError::Full)) || (self.pressed && room == SpaceBudget::Reserve);
        result
    }

    /// All entries of a task; `None` if it has none.
    pub fn get_task(&mut self, task: &TaskKey) -> Result<Option<TaskRecord>, ReadError> {
        let Some(chain) = self.index.chain(task) else {
            return Ok(None);
        };
        let record = self.reader().read(*task, chain.head)?.record;
        Ok((!record.entries.is_empty() || !record.damage.is_empty()).then_some(record))
    }

    /// Every task with its entries, in the order of their position on disk.
    pub fn for_each_task(&mut self, mut each: impl FnMut(TaskRecord)) -> Result<(), ReadError> {
        let mut heads: Vec<(FramePosition, TaskKey)> =
            self.index.tasks().map(|(task, chain)| (chain.head, *task)).collect();
        heads.sort_unstable();
        for (head, task) in heads {
            let record = self.reader().read(task, head)?.record;
            if !record.entries.is_empty() || !record.damage.is_empty() {
                each(record);
            }
        }
        Ok(())
    }

    /// True if anything is stored for the task. Does not read the disk.
    pub fn has_task(&self, task: &TaskKey) -> bool {
        self.index.chain(task).is_some()
    }

    /// All cells by name.
    pub fn cells(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.index.cells().map(|(name, cell)| (name, cell.value.as_slice()))
    }

    /// One cell.
    pub fn cell(&self, name: &str) -> Option<&[u8]> {
        self.index.cell(name).map(|cell| cell.value.as_slice())
    }

    /// The store's disk usage.
    pub fn usage(&self) -> StorageUsage {
        StorageUsage {
            tasks: self.index.task_count() as u64,
            bytes: self.segments.values().map(|segment| segment.bytes).sum(),
            live_bytes: self.index.live_bytes(),
            segments: self.segments.len() as u32,
        }
    }

    pub(super) fn reader(&mut self) -> ChainReader<'_> {
        ChainReader { files: &mut self.files, segments: &self.segments, index: &self.index }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failed.is_some()
    }

    /// Writes with one sync. The index is updated only after that.
    pub(super) fn write(
        &mut self,
        contents: &[FrameContent<'_>],
        room: SpaceBudget,
        chained: ChainLink,
    ) -> Result<(), CommitError> {
        if let Some(why) = &self.failed {
            return Err(CommitError::Failed(why.clone()));
        }

        let bytes: usize = contents.iter().map(FrameContent::frame_len).sum();
        if bytes == 0 {
            return Ok(());
        }

        self.make_room(bytes as u64, room)?;
        let places = self.encode(contents, chained);
        if self.buffer.is_empty() {
            return Ok(());
        }
        if let Err(error) = self.active.append(&self.buffer) {
            return Err(self.roll_back(error));
        }

        for (content, place) in contents.iter().zip(places) {
            let Some((pos, prev)) = place else { continue };
            self.follow(content, pos, prev);
        }

        if let Some(segment) = self.segments.get_mut(&self.active.number) {
            segment.bytes = self.active.end;
        }

        if self.buffer.capacity() > BUFFER_KEPT_BYTES {
            self.buffer = Vec::new();
        }
        Ok(())
    }

    /// Encodes the contents into the buffer. Returns for each its position and predecessor, or `None` if nothing needs
    /// to be written.
    fn encode(
        &mut self,
        contents: &[FrameContent<'_>],
        chained: ChainLink,
    ) -> Vec<Option<(FramePosition, FramePosition)>> {
        let ActiveSegment { number: segment, salt, end, .. } = self.active;
        let mut heads: HashMap<TaskKey, Option<FramePosition>> = HashMap::with_capacity(contents.len() / 2);
        let mut last = 0;
        self.buffer.clear();

        let mut places = Vec::with_capacity(contents.len());
        for content in contents {
            let is_cell = matches!(content.kind, FrameKind::CellPut | FrameKind::CellDelete);
            let head = if is_cell {
                None
            } else {
                *heads.entry(content.task).or_insert_with(|| match chained {
                    ChainLink::Onto => self.index.chain(&content.task).map(|chain| chain.head),
                    ChainLink::Anew => None,
                })
            };

            let takes = matches!(content.kind, FrameKind::Delete | FrameKind::Remove);
            if takes && head.is_none() && chained == ChainLink::Onto {
                places.push(None);
                continue;
            }

            last = self.buffer.len();
            let pos = FramePosition { segment, offset: (end + last as u64) as u32 };
            let prev = head.unwrap_or(FramePosition::NONE);
            encode(&mut self.buffer, salt, pos.offset, content, prev);
            if !is_cell {
                heads.insert(content.task, (content.kind != FrameKind::Remove).then_some(pos));
            }

            places.push(Some((pos, prev)));
        }

        if !self.buffer.is_empty() {
            mark_last(&mut self.buffer[last..], salt, (end + last as u64) as u32);
        }
        places
    }

    fn follow(&mut self, content: &FrameContent<'_>, pos: FramePosition, prev: FramePosition) {
        match content.kind {
            FrameKind::Put | FrameKind::Delete | FrameKind::Remove => {
                self.index.apply(content.kind, content.task, pos, prev, content.frame_len());
            }
            FrameKind::CellPut | FrameKind::CellDelete => {
                let name = String::from_utf8_lossy(content.key).into_owned();
                if content.kind == FrameKind::CellPut {
                    self.index.put_cell(name, content.value.to_vec(), pos, content.frame_len());
                } else {
                    self.index.delete_cell(&name);
                }
            }
        }
    }

    /// Makes room for `bytes` in the active segment, or in a new one.
    fn make_room(&mut self, bytes: u64, room: SpaceBudget) -> Result<(), CommitError> {
        let kept = if room == SpaceBudget::Ordinary { 0 } else { RESERVE_BYTES };
        if self.usage().bytes.saturating_add(bytes) > self.options.bytes_max.saturating_add(kept) {
            return Err(CommitError::Full);
        }

        let limit = u64::from(self.options.segment_bytes);
        if self.active.end + bytes > limit && self.active.end > HEADER_LEN as u64 {
            match self.rotate() {
                Ok(()) => {}
                // The reserve is in the old segment, which may then grow beyond the usual size.
                Err(_) if room == SpaceBudget::Reserve && self.active.end + bytes <= 2 * limit => {}
                Err(error) if is_full(&error) => return Err(CommitError::Full),
                Err(error) => return Err(self.fail(&error)),
            }
        }

        let reserve = if room == SpaceBudget::Ordinary { RESERVE_BYTES } else { 0 };
        match self.active.allocate(self.active.end + bytes + reserve) {
            Ok(()) => Ok(()),
            // The write itself reports whether there is space.
            Err(_) if room == SpaceBudget::Reserve => Ok(()),
            Err(error) if is_full(&error) => Err(CommitError::Full),
            Err(error) => Err(self.fail(&error)),
        }
    }

    fn rotate(&mut self) -> io::Result<()> {
        let number = self.active.number.checked_add(1).ok_or(io::ErrorKind::FileTooLarge)?;
        let new = ActiveSegment::create(&self.dir, number)?;
        self.segments.insert(number, SegmentInfo { salt: new.salt, bytes: new.end });
        // The old segment's commits are on disk. If sealing fails, zeros remain at its end, which the next open skips.
        let _ = std::mem::replace(&mut self.active, new).seal();
        Ok(())
    }

    /// After a failed append, returns the log to its last commit, or stops all writing.
    fn roll_back(&mut self, error: io::Error) -> CommitError {
        if !is_full(&error) {
            // After a failed sync the kernel may have dropped the pages, so the state of the disk is unknown.
            return self.fail(&error);
        }
        if let Err(error) = self.active.roll_back() {
            return self.fail(&error);
        }
        // Rolling back also freed the reserve; it is allocated again as soon as there is space.
        let _ = self.active.allocate(self.active.end + RESERVE_BYTES);
        CommitError::Full
    }

    fn fail(&mut self, error: &io::Error) -> CommitError {
        let why = error.to_string();
        self.failed = Some(why.clone());
        CommitError::Failed(why)
    }
}
