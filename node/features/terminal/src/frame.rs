//! The frames of a terminal: a kind, a length of two bytes, and a body. Numbers are big-endian.
//!
//! The client and the session exchange frames. The link carries their bytes in `Data` frames of its own.

use rc_node_sandbox::WindowSize;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Most bytes that this version puts into one frame.
pub(crate) const DATA_BYTES_MAX: usize = 8 * 1024;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TerminalFrame {
    Data(Vec<u8>),
    /// The client's first frame: its window and its `TERM`.
    Start(WindowSize, String),
    Resize(WindowSize),
    /// The command runs, under the lease with this epoch.
    Started(u64),
    /// The command could not be started, so another device may try.
    NotStarted,
    /// The command has ended, and all of its output was sent.
    Ended,
    /// The device is stopping the command.
    Stopped,
    /// The link's first frame on a stream: the number of bytes that have arrived on earlier ones.
    Resume(u64),
    /// The number of bytes that the link has passed on.
    Ack(u64),
    /// The session has closed its side, and the link has sent everything.
    Bye,
    /// The standard error of a command with pipes.
    Errors(Vec<u8>),
    /// The end of the standard input of a command with pipes.
    InputEnd,
}

impl TerminalFrame {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let window = |size: &WindowSize| [size.rows.to_be_bytes(), size.columns.to_be_bytes()].concat();
        let (kind, body) = match self {
            Self::Data(bytes) => (1, bytes.clone()),
            Self::Start(size, term) => (2, [&window(size), term.as_bytes()].concat()),
            Self::Resize(size) => (3, window(size)),
            Self::Started(epoch) => (4, epoch.to_be_bytes().into()),
            Self::NotStarted => (5, Vec::new()),
            Self::Ended => (6, Vec::new()),
            Self::Stopped => (7, Vec::new()),
            Self::Resume(bytes) => (8, bytes.to_be_bytes().into()),
            Self::Ack(bytes) => (9, bytes.to_be_bytes().into()),
            Self::Bye => (10, Vec::new()),
            Self::Errors(bytes) => (11, bytes.clone()),
            Self::InputEnd => (12, Vec::new()),
        };

        // Only a `TERM` can be longer.
        let length = u16::try_from(body.len()).unwrap_or(u16::MAX);
        [&[kind][..], &length.to_be_bytes(), &body[..length.into()]].concat()
    }

    /// `None` for a frame of a later version, or one that is too short.
    fn decode(kind: u8, body: &[u8]) -> Option<Self> {
        let number = || body.first_chunk().copied().map(u64::from_be_bytes);
        let window = || {
            let [a, b, c, d] = *body.first_chunk()?;
            Some(WindowSize::new(u16::from_be_bytes([a, b]), u16::from_be_bytes([c, d])))
        };
        Some(match kind {
            1 => Self::Data(body.to_vec()),
            2 => Self::Start(window()?, String::from_utf8_lossy(&body[4..]).replace('\0', "")),
            3 => Self::Resize(window()?),
            4 => Self::Started(number()?),
            5 => Self::NotStarted,
            6 => Self::Ended,
            7 => Self::Stopped,
            8 => Self::Resume(number()?),
            9 => Self::Ack(number()?),
            10 => Self::Bye,
            11 => Self::Errors(body.to_vec()),
            12 => Self::InputEnd,
            _ => return None,
        })
    }

    /// Takes the next known frame from the beginning of `bytes`.
    fn take(bytes: &mut Vec<u8>) -> Option<Self> {
        loop {
            let [kind, high, low] = *bytes.first_chunk()?;
            let end = 3 + usize::from(u16::from_be_bytes([high, low]));
            let frame = Self::decode(kind, bytes.get(3..end)?);
            bytes.drain(..end);
            if frame.is_some() {
                return frame;
            }
        }
    }
}

pub(crate) struct FrameReader<R> {
    source: R,
    read: Vec<u8>,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(crate) const fn new(source: R) -> Self {
        Self { source, read: Vec::new() }
    }

    /// The next frame; the end of the stream is an error. Nothing is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> io::Result<TerminalFrame> {
        loop {
            if let Some(frame) = TerminalFrame::take(&mut self.read) {
                return Ok(frame);
            }
            self.read.reserve(DATA_BYTES_MAX);
            if self.source.read_buf(&mut self.read).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

/// Entry point for the fuzz targets: reads frames.
pub fn fuzz_frames(bytes: &[u8]) {
    let mut bytes = bytes.to_vec();
    while let Some(frame) = TerminalFrame::take(&mut bytes) {
        drop(frame.encode());
    }
}
