//! Opens the store: reads every segment, rebuilds the index, cuts a torn tail and reports damage.
//!
//! Only the end of the *last* segment may be cut, and only after its last complete commit. Anywhere else, unreadable
//! data is reported and the rest is used.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

use rc_node_base::durable;

use super::error::StorageOpenError;
use super::index::LogIndex;
use super::{
    frame::{FrameHead, FrameKind, FramePosition, HEADER_LEN, SegmentHeader, VERSION, decode_header},
    report::{DAMAGE_LISTED_MAX, DamageKind, DamagedRange, RecoveryReport, TruncatedTail},
    scan::{ScanItem, SegmentScanner},
    segment::{self, ActiveSegment},
    store::{SegmentInfo, SegmentMap},
};

/// The recovered store.
#[derive(Debug)]
pub(super) struct RecoveredLog {
    pub(super) index: LogIndex,
    pub(super) segments: SegmentMap,
    pub(super) active: ActiveSegment,
    pub(super) report: RecoveryReport,
}

fn io_error<'a>(what: &'static str, path: &'a Path) -> impl Fn(io::Error) -> StorageOpenError + 'a {
    move |source| StorageOpenError::Io { what, path: path.to_owned(), source }
}

/// Reads the store in `dir`, whose lock the caller holds.
pub(super) fn recover(dir: &Path) -> Result<RecoveredLog, StorageOpenError> {
    let numbers = list(dir)?;
    let mut headers = Vec::with_capacity(numbers.len());
    for number in &numbers {
        headers.push((*number, read_header(dir, *number)?));
    }

    // All versions have been checked, so from here on the store may be changed.
    let mut recovery = LogRecovery::default();
    recovery.note_missing(&numbers);
    let mut last = None;
    let mut next_number = 1;
    for (at, (number, header)) in headers.iter().enumerate() {
        next_number = number.saturating_add(1);
        let Some(salt) = recovery.salt_of(dir, *number, *header)? else {
            continue;
        };
        let path = segment::path(dir, *number);
        let file = File::open(&path).map_err(io_error("open", &path))?;
        let is_last = at + 1 == headers.len();
        let end = recovery.read(*number, file, salt, is_last).map_err(io_error("read", &path))?;
        recovery.segments.insert(*number, SegmentInfo { salt, bytes: end });
        last = is_last.then_some((*number, salt, end));
    }

    let active = match last {
        Some((number, salt, end)) => {
            let cut = recovery.report.cut.as_ref().map_or(0, |cut| cut.bytes);
            ActiveSegment::resume(dir, number, salt, end, cut)
        }
        None => ActiveSegment::create(dir, next_number),
    }
    .map_err(io_error("write to", dir))?;

    // Data that the last process wrote but never synced may have been read from the page cache, so it is synced before
    // it is relied on.
    durable::sync_dir(dir).map_err(io_error("sync", dir))?;
    recovery.segments.insert(active.number, SegmentInfo { salt: active.salt, bytes: active.end });

    let LogRecovery { index, segments, mut report, .. } = recovery;
    report.tasks = index.task_count() as u64;
    report.segments = segments.len() as u32;
    report.bytes = segments.values().map(|segment| segment.bytes).sum();
    Ok(RecoveredLog { index, segments, active, report })
}

fn list(dir: &Path) -> Result<Vec<u32>, StorageOpenError> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(dir).map_err(io_error("list", dir))? {
        let name = entry.map_err(io_error("list", dir))?.file_name();
        numbers.extend(name.to_str().and_then(segment::number_of));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

fn read_header(dir: &Path, number: u32) -> Result<SegmentHeader, StorageOpenError> {
    let path = segment::path(dir, number);
    let file = File::open(&path).map_err(io_error("open", &path))?;
    let mut bytes = [0; HEADER_LEN];
    let read = segment::read_at(&file, &mut bytes, 0).map_err(io_error("read", &path))?;
    match decode_header(&bytes[..read]) {
        SegmentHeader::Version(found) => Err(StorageOpenError::Version { path, found, supported: VERSION }),
        SegmentHeader::Intact { number: inside, .. } if inside != number => Ok(SegmentHeader::Damaged),
        header => Ok(header),
    }
}

/// A frame whose commit is not complete yet.
#[derive(Debug)]
struct UncommittedFrame {
    offset: u32,
    head: FrameHead,
    intact: bool,
    /// Set only for cells: values of entries stay on disk.
    cell: Option<Vec<u8>>,
}

#[derive(Debug, Default)]
struct LogRecovery {
    index: LogIndex,
    segments: SegmentMap,
    report: RecoveryReport,
    /// Frames and gaps since the last complete commit.
    frames: Vec<UncommittedFrame>,
    gaps: Vec<(u32, u64)>,
}

impl LogRecovery {
    /// Reports gaps in the segment numbers: compaction removes the oldest segment first, so it leaves none.
    fn note_missing(&mut self, numbers: &[u32]) {
        for pair in numbers.windows(2) {
            for segment in (pair[0] + 1..pair[1]).take(DAMAGE_LISTED_MAX) {
                self.report.add(DamagedRange { segment, offset: 0, bytes: 0, what: DamageKind::MissingSegment });
            }
        }
    }

    /// Returns the salt of a segment. Renames an unreadable segment, because it would block compaction.
    fn salt_of(&mut self, dir: &Path, segment: u32, header: SegmentHeader) -> Result<Option<u32>, StorageOpenError> {
        let bytes = HEADER_LEN as u64;
        match header {
            SegmentHeader::Intact { salt, copies: 2, .. } => Ok(Some(salt)),
            SegmentHeader::Intact { salt, .. } => {
                self.report.add(DamagedRange { segment, offset: 0, bytes, what: DamageKind::HeaderCopy });
                Ok(Some(salt))
            }
            SegmentHeader::Version(_) | SegmentHeader::Damaged => {
                let path = segment::path(dir, segment);
                let bytes = fs::metadata(&path).map_or(bytes, |metadata| metadata.len());
                self.report.add(DamagedRange { segment, offset: 0, bytes, what: DamageKind::Segment });
                fs::rename(&path, path.with_extension("damaged")).map_err(io_error("rename", &path))?;
                Ok(None)
            }
        }
    }

    /// Reads one segment and returns the offset at which its log ends.
    fn read(&mut self, segment: u32, file: File, salt: u32, is_last: bool) -> io::Result<u64> {
        let mut scan = SegmentScanner::new(file, salt)?;
        let mut commit_end = HEADER_LEN as u64;
        let mut end = commit_end;
        while let Some(found) = scan.next()? {
            match found {
                ScanItem::Gap { offset, bytes } => {
                    end = u64::from(offset) + bytes;
                    self.gaps.push((offset, bytes));
                }
                ScanItem::Frame { offset, head, value } => {
                    self.report.frames += 1;
                    end = u64::from(offset) + head.frame_len() as u64;
                    let intact = value.is_some();
                    let whole = intact && head.last;
                    let cell = if head.kind == FrameKind::CellPut { value } else { None };
                    self.frames.push(UncommittedFrame { offset, head, intact, cell });
                    if whole {
                        self.apply(segment);
                        commit_end = end;
                    }
                }
            }
        }

        if !is_last {
            self.apply(segment);
        } else if end > commit_end {
            self.cut(segment, commit_end, end);
        }

        Ok(commit_end.max(if is_last { 0 } else { end }))
    }

    /// Applies the frames of a complete commit and reports its unreadable parts as damage.
    fn apply(&mut self, segment: u32) {
        for (offset, bytes) in self.gaps.drain(..) {
            self.report.add(DamagedRange { segment, offset, bytes, what: DamageKind::Unknown });
        }
        for UncommittedFrame { offset, head, intact, cell } in self.frames.drain(..) {
            let bytes = head.frame_len();
            if !intact {
                self.report.add(DamagedRange { segment, offset, bytes: bytes as u64, what: name(&head) });
            }

            let pos = FramePosition { segment, offset };
            match head.kind {
                FrameKind::Put | FrameKind::Delete | FrameKind::Remove => {
                    // The entry stays in the chain although its value is damaged, so that each read of the task reports
                    // it.
                    self.index.apply(head.kind, head.task, pos, head.prev, bytes);
                }
                FrameKind::CellPut | FrameKind::CellDelete => {
                    let name = cell_name(&head);
                    match cell {
                        Some(value) => self.index.put_cell(name, value, pos, bytes),
                        None => self.index.delete_cell(&name),
                    }
                }
            }
        }
    }

    fn cut(&mut self, segment: u32, commit_end: u64, end: u64) {
        self.gaps.clear();
        let entries = self.frames.drain(..).take(DAMAGE_LISTED_MAX).map(|frame| name(&frame.head)).collect();
        self.report.cut = Some(TruncatedTail { segment, offset: commit_end as u32, bytes: end - commit_end, entries });
    }
}

fn cell_name(head: &FrameHead) -> String {
    String::from_utf8_lossy(&head.key).into_owned()
}

fn name(head: &FrameHead) -> DamageKind {
    match head.kind {
        FrameKind::Put | FrameKind::Delete | FrameKind::Remove => {
            DamageKind::Entry { task: head.task, key: head.key.clone() }
        }
        FrameKind::CellPut | FrameKind::CellDelete => DamageKind::Cell { name: cell_name(head) },
    }
}
