//! Reads the frames of one task, newest first, and keeps the entries that are still valid.

use std::collections::{BTreeMap, btree_map::Entry as Slot};

use super::error::ReadError;
use super::index::LogIndex;
use super::segment::SegmentFiles;
use super::store::SegmentMap;
use super::{
    batch::{KEY_BYTES_MAX, TaskKey},
    frame::{FrameHead, FrameKind, FramePosition, HEAD_LEN, decode_head, value_is_intact},
    report::{DamageKind, DamagedRange},
};

/// Bytes read at once: most entries are smaller, so that one call fetches head and value.
const READ_BYTES: usize = 512;

/// All entries of one task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskRecord {
    /// The task.
    pub task: TaskKey,
    /// Sub keys and values, by sub key.
    pub entries: Vec<(Vec<u8>, Vec<u8>)>,
    /// Unreadable entries, which are missing above.
    pub damage: Vec<DamagedRange>,
}

/// A task's record, and the state of its chain.
#[derive(Debug)]
pub(super) struct ChainRead {
    pub(super) record: TaskRecord,
    /// The segment of the oldest frame.
    pub(super) oldest: u32,
    /// A head was unreadable, so older frames cannot be reached until the next open.
    pub(super) broken: bool,
}

/// A frame with an intact head, and its value if that is intact too.
type ChainFrame = (FrameHead, Option<Vec<u8>>);

/// Reads frames through the open files.
#[derive(Debug)]
pub(super) struct ChainReader<'a> {
    pub(super) files: &'a mut SegmentFiles,
    pub(super) segments: &'a SegmentMap,
    pub(super) index: &'a LogIndex,
}

impl ChainReader<'_> {
    /// The record of `task`, whose newest frame is at `head`.
    pub(super) fn read(&mut self, task: TaskKey, head: FramePosition) -> Result<ChainRead, ReadError> {
        let mut newest: BTreeMap<Vec<u8>, Option<Vec<u8>>> = BTreeMap::new();
        let mut damage = Vec::new();
        let mut pos = head;
        let mut oldest = head.segment;
        let mut broken = false;
        while pos != FramePosition::NONE {
            oldest = pos.segment;
            let frame = self.frame(pos)?.filter(|(head, _)| head.task == task);
            let Some((head, value)) = frame else {
                damage.push(DamagedRange {
                    segment: pos.segment,
                    offset: pos.offset,
                    bytes: 0,
                    what: DamageKind::Unknown,
                });
                broken = true;
                break;
            };

            let prev = self.index.before(pos, head.prev);
            if let Slot::Vacant(slot) = newest.entry(head.key.clone()) {
                if value.is_none() {
                    damage.push(DamagedRange {
                        segment: pos.segment,
                        offset: pos.offset,
                        bytes: head.frame_len() as u64,
                        what: DamageKind::Entry { task, key: head.key.clone() },
                    });
                }
                // A damaged value hides intact older ones, because serving an older value would silently undo a change.
                slot.insert(value.filter(|_| head.kind == FrameKind::Put));
            }

            // Frames only point backwards. A frame that does not is damage that both checksums missed, and must not
            // cause a loop.
            if prev >= pos {
                broken = true;
                break;
            }
            pos = prev;
        }

        let entries = newest.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        Ok(ChainRead { record: TaskRecord { task, entries, damage }, oldest, broken })
    }

    /// The frame at `pos`; `None` if its head is not intact.
    fn frame(&mut self, pos: FramePosition) -> Result<Option<ChainFrame>, ReadError> {
        let Some(segment) = self.segments.get(&pos.segment) else {
            return Ok(None);
        };

        let io = |source| ReadError::Io { segment: pos.segment, source };
        let mut buffer = [0; READ_BYTES];
        let filled = self.files.read(pos.segment, &mut buffer, u64::from(pos.offset)).map_err(io)?;
        let bytes = &buffer[..filled];
        const { assert!(READ_BYTES >= HEAD_LEN + KEY_BYTES_MAX) };

        let Some(head) = decode_head(bytes, segment.salt, pos.offset) else {
            return Ok(None);
        };

        let value = match bytes.get(head.head_len()..head.frame_len()) {
            Some(value) => value.to_vec(),
            None => {
                let mut value = vec![0; head.value_len as usize];
                let from = u64::from(pos.offset) + head.head_len() as u64;
                let filled = self.files.read(pos.segment, &mut value, from).map_err(io)?;
                value.truncate(filled);
                value
            }
        };

        let intact = value_is_intact(&head, &value, segment.salt, pos.offset);
        Ok(Some((head, intact.then_some(value))))
    }
}
