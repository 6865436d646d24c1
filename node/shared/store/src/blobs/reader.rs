//! Reads a local blob or part of it, one checked group after the other.

use super::store::OpenBlob;
use super::tree::GROUP_BYTES;
use bytes::Bytes;
use rc_node_base::blobs::BlobError;
use rc_scheduler::BlobRef;
use std::io;
use std::ops::Range;

/// A blob, or part of it, open for reading. Holds one group in memory at a time.
#[derive(Debug)]
pub struct BlobReader {
    /// `None` while a group is being read.
    opened: Option<OpenBlob>,
    blob: BlobRef,
    range: Range<u64>,
}

impl BlobReader {
    pub(super) fn new(opened: OpenBlob) -> Self {
        let blob = opened.blob();
        Self { opened: Some(opened), blob, range: 0..blob.bytes }
    }

    /// The blob.
    #[must_use]
    pub const fn blob(&self) -> BlobRef {
        self.blob
    }

    /// Restricts reading to these bytes; ignores those beyond the end.
    #[must_use]
    pub fn part(mut self, range: Range<u64>) -> Self {
        self.range = range.start.min(self.blob.bytes)..range.end.min(self.blob.bytes);
        self
    }

    /// The next bytes, at most one group; `None` at the end.
    ///
    /// # Errors
    /// The disk fails, or its data no longer matches the blob.
    pub async fn next(&mut self) -> Result<Option<Bytes>, BlobError> {
        if self.range.is_empty() {
            return Ok(None);
        }

        let mut opened =
            self.opened.take().ok_or_else(|| io::Error::other("an earlier read of this blob was interrupted"))?;
        let group = self.range.start / GROUP_BYTES as u64;
        let read = move || {
            let data = opened.group(group);
            (opened, data)
        };
        let (opened, data) = tokio::task::spawn_blocking(read).await.map_err(io::Error::other)?;
        self.opened = Some(opened);

        let data = Bytes::from(data?);
        let begin = group * GROUP_BYTES as u64;
        // Both offsets are within one group, so they fit.
        let from = (self.range.start - begin) as usize;
        let to = (self.range.end - begin).min(data.len() as u64) as usize;
        self.range.start = begin + to as u64;
        Ok(Some(data.slice(from..to)))
    }
}
