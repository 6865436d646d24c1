//! Reads a segment from front to back and skips damage: yields frames and unreadable gaps in order.
//!
//! `recover` decides whether a gap is a torn tail or damage, and what a frame means.

use std::{fs::File, io};

use super::frame::{FrameHead, HEAD_LEN, HEADER_LEN, decode_head, value_is_intact};
use super::segment::read_at;

/// Bytes read at once: enough to stream from a cold disk, and little for a small device.
const WINDOW_BYTES: usize = 256 << 10;

/// Zeros before a head that may belong to it, as its checksum.
const SKIPPED_ZEROS_MIN: u64 = 4;

const ZEROS: [u8; 64] = [0; 64];

/// A frame or a gap.
#[derive(Debug)]
pub(super) enum ScanItem {
    /// An intact head; `value` is `None` if the value is not intact.
    Frame { offset: u32, head: FrameHead, value: Option<Vec<u8>> },
    /// Bytes that are not a frame, up to the next frame or to the end (not counting trailing zeros).
    Gap { offset: u32, bytes: u64 },
}

/// Reads one file from front to back.
#[derive(Debug)]
pub(super) struct SegmentScanner {
    file: File,
    salt: u32,
    at: u64,
    len: u64,
    window: Vec<u8>,
    window_at: u64,
}

impl SegmentScanner {
    /// `salt` comes from the segment's header.
    pub(super) fn new(file: File, salt: u32) -> io::Result<SegmentScanner> {
        let len = file.metadata()?.len();
        Ok(SegmentScanner { file, salt, at: HEADER_LEN as u64, len, window: Vec::new(), window_at: 0 })
    }

    /// The next frame or gap; `None` at the end of the log in this file.
    pub(super) fn next(&mut self) -> io::Result<Option<ScanItem>> {
        if self.at >= self.len {
            return Ok(None);
        }

        let offset = self.at;
        if let Some(head) = self.head_at(offset)? {
            self.at += head.frame_len() as u64;
            let value = self.value_of(&head, offset)?;
            return Ok(Some(ScanItem::Frame { offset: offset as u32, head, value }));
        }

        let mut used = offset;
        let mut candidate = offset;
        while candidate < self.len {
            let zeros = self.zeros(candidate)?;
            if zeros > SKIPPED_ZEROS_MIN {
                // A head may begin with a checksum of zeros, but its fifth byte is not zero.
                candidate += zeros - SKIPPED_ZEROS_MIN;
                continue;
            }
            if candidate > offset && self.head_at(candidate)?.is_some() {
                self.at = candidate;
                return Ok(Some(ScanItem::Gap { offset: offset as u32, bytes: candidate - offset }));
            }

            candidate += 1;
            if zeros == 0 {
                used = candidate;
            }
        }

        self.at = self.len;
        Ok((used > offset).then_some(ScanItem::Gap { offset: offset as u32, bytes: used - offset }))
    }

    /// Counts the zeros from `offset` on, as far as they are in the window.
    fn zeros(&mut self, offset: u64) -> io::Result<u64> {
        self.bytes(offset, 1)?;
        let from = ((offset - self.window_at) as usize).min(self.window.len());
        let rest = &self.window[from..];
        // Compares whole blocks first, because most zeros are preallocated megabytes.
        let blocks = rest.as_chunks::<{ ZEROS.len() }>().0.iter().take_while(|block| **block == ZEROS).count();
        let from = blocks * ZEROS.len();
        let more = rest[from..].iter().position(|byte| *byte != 0);
        Ok(more.map_or(rest.len(), |at| from + at) as u64)
    }

    fn head_at(&mut self, offset: u64) -> io::Result<Option<FrameHead>> {
        let salt = self.salt;
        let longest = HEAD_LEN + super::batch::KEY_BYTES_MAX;
        Ok(decode_head(self.bytes(offset, longest)?, salt, offset as u32))
    }

    fn value_of(&mut self, head: &FrameHead, offset: u64) -> io::Result<Option<Vec<u8>>> {
        let salt = self.salt;
        let value = self.bytes(offset + head.head_len() as u64, head.value_len as usize)?;
        Ok(value_is_intact(head, value, salt, offset as u32).then(|| value.to_vec()))
    }

    /// Up to `len` bytes starting at `offset`; fewer only at the end of the file.
    fn bytes(&mut self, offset: u64, len: usize) -> io::Result<&[u8]> {
        let window_end = self.window_at + self.window.len() as u64;
        let wanted_end = (offset + len as u64).min(self.len);
        if offset < self.window_at || wanted_end > window_end {
            self.window = vec![0; len.max(WINDOW_BYTES)];
            let read = read_at(&self.file, &mut self.window, offset)?;
            self.window.truncate(read);
            self.window_at = offset;
        }
        let from = ((offset - self.window_at) as usize).min(self.window.len());
        let to = (from + len).min(self.window.len());
        Ok(&self.window[from..to])
    }
}
