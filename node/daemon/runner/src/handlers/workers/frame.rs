//! Frames the messages between the node and its workers.
//!
//! A frame has a JSON message (head) and raw bytes (tail: a module, a program's output), with a flag and both lengths
//! in front. Each request gets one reply, which may follow any number of partial results. A flag in the reply says that
//! the worker must be replaced.

use std::io::{self, Read};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Longest head, bytes. Leaves room for strings in which JSON escapes every byte.
const HEAD_BYTES_MAX: usize = 16 << 20;

/// Longest tail, bytes.
const TAIL_BYTES_MAX: usize = 64 << 20;

/// Flags; 0 means none.
const SPOILT: u8 = 1;
const PART: u8 = 2;

/// One flag and two lengths.
const PREFIX_BYTES: usize = 9;

/// A message with its raw bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::handlers) struct WorkerFrame {
    head: Vec<u8>,
    pub(in crate::handlers) tail: Vec<u8>,
    /// In a reply: the worker must be replaced.
    pub(in crate::handlers) spoilt: bool,
    /// A partial result, sent before the reply; it has no head.
    pub(super) part: bool,
}

struct WorkerFramePrefix {
    flag: u8,
    head: usize,
    tail: usize,
}

impl WorkerFrame {
    /// # Errors
    /// The message exceeds the size limits.
    pub(in crate::handlers) fn new<T: Serialize>(head: &T, tail: Vec<u8>) -> io::Result<Self> {
        let head = serde_json::to_vec(head)?;
        check(head.len(), tail.len())?;
        Ok(Self { head, tail, spoilt: false, part: false })
    }

    /// A partial result.
    ///
    /// # Errors
    /// The tail exceeds the size limit.
    pub(super) fn part(tail: Vec<u8>) -> io::Result<Self> {
        check(0, tail.len())?;
        Ok(Self { head: Vec::new(), tail, spoilt: false, part: true })
    }

    /// # Errors
    /// The head is not a message of this type.
    pub(in crate::handlers) fn message<T: DeserializeOwned>(&self) -> io::Result<T> {
        Ok(serde_json::from_slice(&self.head)?)
    }

    /// The encoded frame in one piece, so that a single write wakes the reader once.
    pub(super) fn to_bytes(&self) -> io::Result<Vec<u8>> {
        check(self.head.len(), self.tail.len())?;
        let length = |bytes: &[u8]| u32::try_from(bytes.len()).map(u32::to_be_bytes).map_err(io::Error::other);
        let mut out = Vec::with_capacity(PREFIX_BYTES + self.head.len() + self.tail.len());
        out.push(if self.part { PART } else { u8::from(self.spoilt) });
        out.extend_from_slice(&length(&self.head)?);
        out.extend_from_slice(&length(&self.tail)?);
        out.extend_from_slice(&self.head);
        out.extend_from_slice(&self.tail);
        Ok(out)
    }

    /// Reads a frame. Memory grows with the bytes received, not with the announced length.
    ///
    /// # Errors
    /// The other side has closed the pipe, or sent an invalid frame.
    pub(super) async fn read_async(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut prefix = [0; PREFIX_BYTES];
        input.read_exact(&mut prefix).await?;
        let prefix = WorkerFramePrefix::parse(prefix)?;
        let mut bytes = Vec::new();
        input.take((prefix.head + prefix.tail) as u64).read_to_end(&mut bytes).await?;
        prefix.frame(bytes)
    }

    /// Reads a frame in the worker; `None` at the end of the input.
    ///
    /// # Errors
    /// As for [`WorkerFrame::read_async`].
    pub(super) fn read(input: &mut impl Read) -> io::Result<Option<Self>> {
        let mut prefix = [0; PREFIX_BYTES];
        match input.read_exact(&mut prefix) {
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        let prefix = WorkerFramePrefix::parse(prefix)?;
        let mut bytes = Vec::new();
        input.take((prefix.head + prefix.tail) as u64).read_to_end(&mut bytes)?;
        prefix.frame(bytes).map(Some)
    }
}

impl WorkerFramePrefix {
    fn parse(bytes: [u8; PREFIX_BYTES]) -> io::Result<Self> {
        let [flag, h0, h1, h2, h3, t0, t1, t2, t3] = bytes;
        if flag > PART {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "unknown flag"));
        }
        let head = u32::from_be_bytes([h0, h1, h2, h3]) as usize;
        let tail = u32::from_be_bytes([t0, t1, t2, t3]) as usize;
        check(head, tail)?;
        Ok(Self { flag, head, tail })
    }

    fn frame(self, mut head: Vec<u8>) -> io::Result<WorkerFrame> {
        if head.len() != self.head + self.tail {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let tail = head.split_off(self.head);
        Ok(WorkerFrame { head, tail, spoilt: self.flag == SPOILT, part: self.flag == PART })
    }
}

fn check(head: usize, tail: usize) -> io::Result<()> {
    let fits = head <= HEAD_BYTES_MAX && tail <= TAIL_BYTES_MAX;
    fits.then_some(()).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "frame too long"))
}

/// Fuzz target: reads frames, and their heads as JSON.
pub fn fuzz_frames(mut bytes: &[u8]) {
    while let Ok(Some(frame)) = WorkerFrame::read(&mut bytes) {
        drop(frame.message::<serde_json::Value>());
        // A frame that was read must encode to the same frame.
        let again = frame.to_bytes().ok().and_then(|bytes| WorkerFrame::read(&mut &bytes[..]).ok()?);
        assert_eq!(again, Some(frame), "a frame is what it was");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_round_trip_and_damaged_ones_are_errors() {
        let sent = WorkerFrame { spoilt: true, ..WorkerFrame::new(&"head", vec![0, 1, 2]).unwrap() };
        let bytes = sent.to_bytes().unwrap();
        assert_eq!(WorkerFrame::read_async(&mut &bytes[..]).await.unwrap(), sent);
        assert_eq!(WorkerFrame::read(&mut &bytes[..]).unwrap().unwrap(), sent);
        assert_eq!(sent.message::<String>().unwrap(), "head");
        assert!(sent.message::<u8>().is_err());
        let part = WorkerFrame::part(b"ab".to_vec()).unwrap();
        assert_eq!(WorkerFrame::read_async(&mut &part.to_bytes().unwrap()[..]).await.unwrap(), part);
        assert_eq!(WorkerFrame::read(&mut &[][..]).unwrap(), None);
        for cut in 1..bytes.len() {
            assert!(WorkerFrame::read_async(&mut &bytes[..cut]).await.is_err(), "{cut}");
        }
        let hostile: [[u8; PREFIX_BYTES]; 3] =
            [[3, 0, 0, 0, 0, 0, 0, 0, 0], [0, 255, 255, 255, 255, 0, 0, 0, 0], [0, 0, 0, 0, 0, 255, 255, 255, 255]];
        for prefix in hostile {
            let error = WorkerFrame::read_async(&mut &prefix[..]).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        }
    }
}
