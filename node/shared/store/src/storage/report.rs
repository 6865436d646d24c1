//! Reports what opening or reading the store found: the cut tail and each damaged entry.

use std::fmt;

use super::batch::TaskKey;

/// Most damaged places that are listed; further ones are only counted.
pub const DAMAGE_LISTED_MAX: usize = 256;

/// The content of a damaged place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DamageKind {
    /// The value of this entry, which is not served.
    Entry {
        /// The task.
        task: TaskKey,
        /// The sub key.
        key: Vec<u8>,
    },
    /// The value of this cell, which is not served.
    Cell {
        /// The name.
        name: String,
    },
    /// Unidentifiable entries, cells or removals are missing. A removed record may have returned, and a cell may have
    /// an older value.
    Unknown,
    /// One of a segment's two headers. No data is lost.
    HeaderCopy,
    /// Both headers, so nothing in this segment can be read.
    Segment,
    /// The segment's file is missing.
    MissingSegment,
}

/// One damaged place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedRange {
    /// Number of the segment; its file is `<number>.log`.
    pub segment: u32,
    /// Offset in the file, in bytes.
    pub offset: u32,
    /// Length in bytes.
    pub bytes: u64,
    /// The damaged content.
    pub what: DamageKind,
}

impl fmt::Display for DamagedRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "segment {} at byte {} ({} bytes): ", self.segment, self.offset, self.bytes)?;
        match &self.what {
            DamageKind::Entry { task, key } => {
                f.write_str("task ")?;
                task.iter().try_for_each(|byte| write!(f, "{byte:02x}"))?;
                write!(f, ", entry {}", key.escape_ascii())
            }
            DamageKind::Cell { name } => write!(f, "cell {name:?}"),
            DamageKind::Unknown => f.write_str("unreadable"),
            DamageKind::HeaderCopy => f.write_str("one of two headers is damaged; no data is lost"),
            DamageKind::Segment => f.write_str("both headers are damaged; the whole segment is unreadable"),
            DamageKind::MissingSegment => f.write_str("the file is missing"),
        }
    }
}

/// The end of the log that was cut: a commit that was never acknowledged, or whose last bytes were lost.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TruncatedTail {
    /// Number of the segment.
    pub segment: u32,
    /// The new end of the log, in bytes.
    pub offset: u32,
    /// Bytes removed, not counting trailing zeros.
    pub bytes: u64,
    /// The removed entries that could still be identified (at most [`DAMAGE_LISTED_MAX`]).
    pub entries: Vec<DamageKind>,
}

/// The result of [`LogStore::open`](super::LogStore::open).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Tasks that have entries.
    pub tasks: u64,
    /// Frames read, live and dead.
    pub frames: u64,
    /// Bytes of all segments.
    pub bytes: u64,
    /// Segment files read.
    pub segments: u32,
    /// The torn tail, if there was one.
    pub cut: Option<TruncatedTail>,
    /// Damaged places, at most [`DAMAGE_LISTED_MAX`].
    pub damage: Vec<DamagedRange>,
    /// Number of all damaged places.
    pub damage_count: u64,
}

impl RecoveryReport {
    /// True if every acknowledged record is there.
    pub fn is_intact(&self) -> bool {
        self.cut.is_none() && self.damage_count == 0
    }

    pub(super) fn add(&mut self, damage: DamagedRange) {
        self.damage_count += 1;
        if self.damage.len() < DAMAGE_LISTED_MAX {
            self.damage.push(damage);
        }
    }
}
