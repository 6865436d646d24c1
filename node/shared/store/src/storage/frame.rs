//! The on-disk format: encodes and checks segment headers and frames.
//!
//! Knows nothing about files, indexes or the meaning of records. All numbers are little-endian.
//!
//! ```text
//! segment  = header header frame* zero*        (two headers, so that a flipped bit does not cost 16 MiB)
//! header   = magic[8] version:u16 0:u16 number:u32 salt:u32 0[8] crc:u32                        32 bytes
//! frame    = head_crc:u32 kind:u8 key_len:u8 value_len:u32 value_crc:u32 prev:(u32,u32) task[16] key value
//! ```
//!
//! Head and value have separate checksums: if a bit in a value flips, the damage is still named by task and key, and
//! the next frame is still found. Both checksums are seeded with the segment's random salt and the frame's offset. So
//! neither bytes of another log inside a value (users may submit anything) nor a block written to the wrong place can
//! pass as a frame.

use super::batch::{KEY_BYTES_MAX, TaskKey, VALUE_BYTES_MAX};

/// The format version this code writes. Later versions keep the 32-byte header, so that this code can name the version
/// and refuse the file.
pub(super) const VERSION: u16 = 1;
const MAGIC: &[u8; 8] = b"RCSTORE\n";
const HEADER_COPY_LEN: usize = 32;
/// Offset of the first frame in a segment.
pub(super) const HEADER_LEN: usize = 2 * HEADER_COPY_LEN;
/// Length of a frame without its key and value.
pub(super) const HEAD_LEN: usize = 38;
/// Set on the last frame of a commit. A commit without it is incomplete.
const LAST: u8 = 0x80;

/// The position of a frame. Segment numbers start at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct FramePosition {
    pub(super) segment: u32,
    pub(super) offset: u32,
}

impl FramePosition {
    /// The `prev` of a frame that starts a task's chain: older frames of the task are dead.
    pub(super) const NONE: FramePosition = FramePosition { segment: 0, offset: 0 };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum FrameKind {
    Put = 1,
    Delete = 2,
    Remove = 3,
    CellPut = 4,
    CellDelete = 5,
}

impl FrameKind {
    fn from_byte(byte: u8) -> Option<FrameKind> {
        Some(match byte {
            1 => FrameKind::Put,
            2 => FrameKind::Delete,
            3 => FrameKind::Remove,
            4 => FrameKind::CellPut,
            5 => FrameKind::CellDelete,
            _ => return None,
        })
    }
}

/// The checked head of a frame. [`value_is_intact`] checks the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FrameHead {
    pub(super) kind: FrameKind,
    pub(super) last: bool,
    pub(super) task: TaskKey,
    pub(super) prev: FramePosition,
    /// A sub key, or the name of a cell.
    pub(super) key: Vec<u8>,
    pub(super) value_len: u32,
    value_crc: u32,
}

impl FrameHead {
    /// Bytes before the value.
    pub(super) fn head_len(&self) -> usize {
        HEAD_LEN + self.key.len()
    }

    /// Bytes of the whole frame.
    pub(super) fn frame_len(&self) -> usize {
        self.head_len() + self.value_len as usize
    }
}

/// The content of a frame, before it has a position.
#[derive(Clone, Copy, Debug)]
pub(super) struct FrameContent<'a> {
    pub(super) kind: FrameKind,
    pub(super) task: TaskKey,
    pub(super) key: &'a [u8],
    pub(super) value: &'a [u8],
}

impl FrameContent<'_> {
    pub(super) fn frame_len(&self) -> usize {
        HEAD_LEN + self.key.len() + self.value.len()
    }
}

fn crc(salt: u32, offset: u32, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(salt.wrapping_add(offset));
    hasher.update(bytes);
    hasher.finalize()
}

/// Appends one frame that will start at `offset`. Lengths were checked when the batch was built.
pub(super) fn encode(out: &mut Vec<u8>, salt: u32, offset: u32, content: &FrameContent<'_>, prev: FramePosition) {
    let start = out.len();
    let mut head = [0; HEAD_LEN];
    head[4] = content.kind as u8;
    head[5] = content.key.len() as u8;
    head[6..10].copy_from_slice(&(content.value.len() as u32).to_le_bytes());
    head[10..14].copy_from_slice(&crc(salt, offset, content.value).to_le_bytes());
    head[14..18].copy_from_slice(&prev.segment.to_le_bytes());
    head[18..22].copy_from_slice(&prev.offset.to_le_bytes());
    head[22..].copy_from_slice(&content.task);
    out.extend_from_slice(&head);
    out.extend_from_slice(content.key);
    seal_head(&mut out[start..], salt, offset);
    out.extend_from_slice(content.value);
}

fn seal_head(head: &mut [u8], salt: u32, offset: u32) {
    let sum = crc(salt, offset, &head[4..]);
    head[..4].copy_from_slice(&sum.to_le_bytes());
}

/// Marks the first frame in `frame`, which starts at `offset`, as the last of its commit.
pub(super) fn mark_last(frame: &mut [u8], salt: u32, offset: u32) {
    frame[4] |= LAST;
    let head_len = HEAD_LEN + frame[5] as usize;
    seal_head(&mut frame[..head_len], salt, offset);
}

/// Decodes the head at the start of `bytes`; `None` if there is no intact one.
pub(super) fn decode_head(bytes: &[u8], salt: u32, offset: u32) -> Option<FrameHead> {
    let fixed: &[u8; HEAD_LEN] = bytes.first_chunk()?;
    let kind = FrameKind::from_byte(fixed[4] & !LAST)?;
    let key_len = fixed[5] as usize;
    let value_len = u32_at(fixed, 6);
    if key_len > KEY_BYTES_MAX || value_len as usize > VALUE_BYTES_MAX {
        return None;
    }

    let head = bytes.get(..HEAD_LEN + key_len)?;
    if crc(salt, offset, &head[4..]) != u32_at(fixed, 0) {
        return None;
    }

    let mut task = TaskKey::default();
    task.copy_from_slice(&fixed[22..]);
    Some(FrameHead {
        kind,
        last: fixed[4] & LAST != 0,
        task,
        prev: FramePosition { segment: u32_at(fixed, 14), offset: u32_at(fixed, 18) },
        key: head[HEAD_LEN..].to_vec(),
        value_len,
        value_crc: u32_at(fixed, 10),
    })
}

pub(super) fn value_is_intact(head: &FrameHead, value: &[u8], salt: u32, offset: u32) -> bool {
    value.len() == head.value_len as usize && crc(salt, offset, value) == head.value_crc
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

/// The result of reading a segment's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SegmentHeader {
    /// `copies` of the two headers are intact.
    Intact {
        number: u32,
        salt: u32,
        copies: u8,
    },
    /// Written by another version of this program.
    Version(u16),
    Damaged,
}

pub(super) fn encode_header(number: u32, salt: u32) -> [u8; HEADER_LEN] {
    let mut header = [0; HEADER_LEN];
    let copy = &mut header[..HEADER_COPY_LEN];
    copy[..8].copy_from_slice(MAGIC);
    copy[8..10].copy_from_slice(&VERSION.to_le_bytes());
    copy[12..16].copy_from_slice(&number.to_le_bytes());
    copy[16..20].copy_from_slice(&salt.to_le_bytes());
    let sum = crc(0, 0, &copy[..28]);
    copy[28..].copy_from_slice(&sum.to_le_bytes());
    header.copy_within(..HEADER_COPY_LEN, HEADER_COPY_LEN);
    header
}

pub(super) fn decode_header(bytes: &[u8]) -> SegmentHeader {
    let mut found = SegmentHeader::Damaged;
    for copy in bytes.as_chunks::<HEADER_COPY_LEN>().0.iter().take(2) {
        if &copy[..8] != MAGIC || crc(0, 0, &copy[..28]) != u32_at(copy, 28) {
            continue;
        }
        let version = u16::from_le_bytes([copy[8], copy[9]]);
        if version != VERSION {
            return SegmentHeader::Version(version);
        }
        let copies = if matches!(found, SegmentHeader::Intact { .. }) { 2 } else { 1 };
        found = SegmentHeader::Intact { number: u32_at(copy, 12), salt: u32_at(copy, 16), copies };
    }
    found
}

/// Fuzz target: reads bytes as a header, and as frames one after the other, as far as they are valid.
pub fn fuzz_decode(bytes: &[u8]) {
    decode_header(bytes);
    let mut offset = 0;
    let salt = 0;
    while let Some(head) = bytes.get(offset..).and_then(|rest| decode_head(rest, salt, offset as u32)) {
        let value = bytes.get(offset + head.head_len()..offset + head.frame_len()).unwrap_or_default();
        value_is_intact(&head, value, salt, offset as u32);
        offset += head.frame_len();
    }
}
