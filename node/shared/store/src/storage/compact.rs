//! Frees disk space: copies the live records of the oldest segment to the end of the log, then removes that segment.
//!
//! It always takes the oldest segment. Retention removes records in about the order they came, so the oldest segment
//! has the fewest records to copy, and its removal frames can be dropped, because nothing older is left for them to
//! hide. Copies are ordinary commits, so a crash at any point leaves the same records, some of them twice. Compaction
//! starts when more than half of the log is dead, so it at most doubles the bytes written.

use std::{fs, fs::File};

use rc_node_base::durable;

use super::batch::TaskKey;
use super::error::CommitError;
use super::{
    frame::{FrameContent, FrameKind, FramePosition},
    scan::{ScanItem, SegmentScanner},
    segment::{self, RESERVE_BYTES},
    store::{ChainLink, LogStore, SpaceBudget},
};

/// Most bytes copied in one step, apart from the last record: takes about a millisecond on a slow disk.
const STEP_COPIED_BYTES: usize = 64 << 10;
/// Most bytes read in one step.
const STEP_READ_BYTES: usize = 1 << 20;

/// Progress in the oldest segment.
#[derive(Debug, Default)]
pub(super) struct CompactionProgress {
    current: Option<(u32, SegmentScanner)>,
    /// The oldest segment cannot be read reliably. It stays until the next open, which can read past the damage.
    stuck: bool,
}

impl LogStore {
    /// Does one bounded step of maintenance, with at most one sync. Returns true if there is more to do.
    ///
    /// Call it while no commit is waiting. Errors have the same meaning as for a commit.
    pub fn maintain(&mut self) -> Result<bool, CommitError> {
        if self.has_failed() {
            return Ok(false);
        }
        if let Some(task) = self.index.take_long() {
            self.shorten(task)?;
            return Ok(true);
        }

        let Some(oldest) = self.worth_compacting() else {
            self.compaction.current = None;
            return Ok(false);
        };

        match self.step(oldest) {
            Err(CommitError::Full) => {
                // There is no space for copies. Removals still work, and a segment without live records needs no
                // copies.
                self.compaction.current = None;
                Ok(false)
            }
            result => result.map(|()| self.index.has_long() || self.worth_compacting().is_some()),
        }
    }

    /// The oldest segment, if enough of the log is dead to compact it.
    fn worth_compacting(&self) -> Option<u32> {
        let (oldest, _) = self.segments.first_key_value()?;
        let usage = self.usage();
        let dead = usage.bytes.saturating_sub(usage.live_bytes);
        let enough =
            if self.pressed { RESERVE_BYTES } else { usage.live_bytes + 2 * u64::from(self.options.segment_bytes) };
        let possible = *oldest != self.active.number && !self.compaction.stuck;
        (possible && dead > enough).then_some(*oldest)
    }

    fn step(&mut self, oldest: u32) -> Result<(), CommitError> {
        let mut scan = match self.compaction.current.take() {
            Some((segment, scan)) if segment == oldest => scan,
            _ => match self.scan(oldest) {
                Some(scan) => scan,
                None => return Ok(()),
            },
        };

        let mut copies = CompactionBatch::default();
        let mut read = 0;
        while copies.bytes < STEP_COPIED_BYTES && read < STEP_READ_BYTES {
            match scan.next() {
                Ok(Some(ScanItem::Frame { offset, head, .. })) => {
                    read += head.frame_len();
                    let pos = FramePosition { segment: oldest, offset };
                    match head.kind {
                        FrameKind::Put | FrameKind::Delete => self.copy_task(head.task, oldest, &mut copies),
                        FrameKind::CellPut => self.copy_cell(&String::from_utf8_lossy(&head.key), pos, &mut copies),
                        FrameKind::Remove | FrameKind::CellDelete => {}
                    }
                }
                Ok(Some(ScanItem::Gap { bytes, .. })) => read += bytes as usize,
                Ok(None) => {
                    self.write(&copies.contents(), SpaceBudget::Reserve, ChainLink::Anew)?;
                    if !self.compaction.stuck {
                        self.remove_segment(oldest);
                    }
                    return Ok(());
                }
                Err(_) => {
                    self.compaction.stuck = true;
                    return Ok(());
                }
            }
            if self.compaction.stuck {
                return Ok(());
            }
        }

        self.write(&copies.contents(), SpaceBudget::Reserve, ChainLink::Anew)?;
        self.compaction.current = Some((oldest, scan));
        Ok(())
    }

    fn scan(&mut self, segment: u32) -> Option<SegmentScanner> {
        let salt = self.segments.get(&segment)?.salt;
        let scan = File::open(segment::path(&self.dir, segment)).and_then(|file| SegmentScanner::new(file, salt));
        self.compaction.stuck = scan.is_err();
        scan.ok()
    }

    /// Copies a task that still has frames in the oldest segment as a whole, so that its new chain does not refer to
    /// older segments.
    fn copy_task(&mut self, task: TaskKey, oldest: u32, copies: &mut CompactionBatch) {
        let Some(chain) = self.index.chain(&task) else {
            return;
        };
        if copies.tasks.last().is_some_and(|copied| *copied == task) || copies.tasks.contains(&task) {
            return;
        }
        match self.reader().read(task, chain.head) {
            Ok(read) if read.broken => self.compaction.stuck = true,
            Ok(read) if read.oldest == oldest => copies.add_task(task, read.record.entries),
            Ok(_) => {}
            Err(_) => self.compaction.stuck = true,
        }
    }

    fn copy_cell(&mut self, name: &str, pos: FramePosition, copies: &mut CompactionBatch) {
        if let Some(cell) = self.index.cell(name).filter(|cell| cell.at == pos) {
            copies.bytes += cell.value.len();
            copies.items.push(CopiedEntry {
                kind: FrameKind::CellPut,
                task: TaskKey::default(),
                key: name.as_bytes().to_vec(),
                value: cell.value.clone(),
            });
        }
    }

    /// Removes a segment whose live records have been copied and synced.
    fn remove_segment(&mut self, number: u32) {
        self.files.close(number);
        if fs::remove_file(segment::path(&self.dir, number)).is_err() {
            self.compaction.stuck = true;
            return;
        }
        // If a crash undoes the removal, the segment is removed again later.
        let _ = durable::sync_dir(&self.dir);
        self.segments.remove(&number);
    }

    /// Rewrites a task whose chain is mostly dead, so that a key that is written again and again does not grow the log
    /// without limit.
    fn shorten(&mut self, task: TaskKey) -> Result<(), CommitError> {
        let Some(chain) = self.index.chain(&task) else {
            return Ok(());
        };
        let Ok(read) = self.reader().read(task, chain.head) else {
            return Ok(());
        };
        if read.broken || read.record.entries.len() * 2 > usize::from(chain.frames) {
            return Ok(());
        }

        let mut copies = CompactionBatch::default();
        copies.add_task(task, read.record.entries);
        match self.write(&copies.contents(), SpaceBudget::Reserve, ChainLink::Anew) {
            // Shortening is optional, so a full disk is no error.
            Err(CommitError::Full) => Ok(()),
            result => result,
        }
    }
}

#[derive(Debug)]
struct CopiedEntry {
    kind: FrameKind,
    task: TaskKey,
    key: Vec<u8>,
    value: Vec<u8>,
}

/// The records that one step writes.
#[derive(Debug, Default)]
struct CompactionBatch {
    items: Vec<CopiedEntry>,
    tasks: Vec<TaskKey>,
    bytes: usize,
}

impl CompactionBatch {
    fn add_task(&mut self, task: TaskKey, entries: Vec<(Vec<u8>, Vec<u8>)>) {
        self.tasks.push(task);
        if entries.is_empty() {
            self.items.push(CopiedEntry { kind: FrameKind::Remove, task, key: Vec::new(), value: Vec::new() });
        }
        for (key, value) in entries {
            self.bytes += key.len() + value.len();
            self.items.push(CopiedEntry { kind: FrameKind::Put, task, key, value });
        }
    }

    fn contents(&self) -> Vec<FrameContent<'_>> {
        self.items
            .iter()
            .map(|CopiedEntry { kind, task, key, value }| FrameContent { kind: *kind, task: *task, key, value })
            .collect()
    }
}
