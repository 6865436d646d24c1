//! The protocol for live data. The side that opens the stream sends a request: to follow one attempt, or to send copies
//! of several. After that, frames flow in one direction, from the device that has the output. Numbers are big-endian;
//! every length is checked before reading.

use super::journal::{OutputChunk, PIECE_BYTES_MAX};
use super::log_store::AttemptKey;
use rc_node_handler::OutputStream;
use rc_node_model::log_event::AttemptProgress;
use rc_node_streams::side_protocol::FrameFormat;
use rc_scheduler::{Epoch, TaskId};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

const FOLLOW: u8 = 1;
const COPY: u8 = 2;

const PIECE_FRAME: FrameFormat = FrameFormat::Long { bytes_max: PIECE_BYTES_MAX };
const STATE_FRAME: FrameFormat = FrameFormat::Long { bytes_max: 1024 };
/// Longest status text in bytes.
const TEXT_BYTES_MAX: usize = 256;

const ABSENT: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATE: u8 = 3;
const END: u8 = 4;
const OPEN: u8 = 5;
const ABOUT: u8 = 6;

/// The purpose of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum LiveRequest {
    /// Read the output of an attempt from a position on; with `stay`, also future output.
    Follow { key: AttemptKey, from: u64, stay: bool },
    /// Send copies.
    Copy,
}

/// One message.
#[derive(Debug, Clone, PartialEq)]
pub enum LiveFrame {
    /// This device knows nothing about the attempt.
    Absent,
    /// Output of the attempt.
    Output(OutputChunk),
    /// The state of the attempt.
    State(AttemptProgress),
    /// The attempt has ended after writing this many bytes.
    End(u64),
    /// The attempt continues, and has written this many bytes so far.
    Open(u64),
    /// The following frames belong to this attempt.
    About(AttemptKey),
}

fn invalid(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn put_key(out: &mut Vec<u8>, key: AttemptKey) {
    out.extend_from_slice(&key.0.0);
    out.extend_from_slice(&key.1.0.to_be_bytes());
}

async fn key<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<AttemptKey> {
    let mut task = TaskId::default();
    stream.read_exact(&mut task.0).await?;
    Ok((task, Epoch(stream.read_u64().await?)))
}

impl LiveRequest {
    pub(crate) fn encode(self) -> Vec<u8> {
        match self {
            Self::Follow { key, from, stay } => {
                let mut out = vec![FOLLOW];
                put_key(&mut out, key);
                out.extend_from_slice(&from.to_be_bytes());
                out.push(stay.into());
                out
            }
            Self::Copy => vec![COPY],
        }
    }

    pub(crate) async fn read<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Self> {
        match stream.read_u8().await? {
            FOLLOW => {
                let key = key(stream).await?;
                Ok(Self::Follow { key, from: stream.read_u64().await?, stay: stream.read_u8().await? != 0 })
            }
            COPY => Ok(Self::Copy),
            _ => Err(invalid("unknown kind of request")),
        }
    }
}

impl LiveFrame {
    /// Appends the frame.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Absent => out.push(ABSENT),
            Self::Output(piece) => {
                out.push(if piece.stream == OutputStream::Stdout { STDOUT } else { STDERR });
                out.extend_from_slice(&piece.at.to_be_bytes());
                out.extend_from_slice(&piece.offset.to_be_bytes());
                put_bytes(PIECE_FRAME, out, &piece.bytes);
            }
            Self::State(state) => {
                let mut text = state.text.clone();
                text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
                let mut bytes = Vec::new();
                // Writing plain data to memory cannot fail.
                let _ = ciborium::into_writer(&AttemptProgress { text, ..state.clone() }, &mut bytes);
                out.push(STATE);
                put_bytes(STATE_FRAME, out, &bytes);
            }
            Self::End(at) => put_place(out, END, *at),
            Self::Open(at) => put_place(out, OPEN, *at),
            Self::About(key) => {
                out.push(ABOUT);
                put_key(out, *key);
            }
        }
    }

    /// Reads the next frame.
    pub async fn read<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Self> {
        Ok(match stream.read_u8().await? {
            ABSENT => Self::Absent,
            kind @ (STDOUT | STDERR) => {
                let at = stream.read_u64().await?;
                let offset = stream.read_u64().await?;
                let bytes = PIECE_FRAME.read(stream).await?;
                let stream = if kind == STDOUT { OutputStream::Stdout } else { OutputStream::Stderr };
                Self::Output(OutputChunk { at, stream, offset, bytes })
            }
            STATE => {
                let bytes = STATE_FRAME.read(stream).await?;
                let mut state: AttemptProgress =
                    ciborium::from_reader(bytes.as_slice()).map_err(|_| invalid("invalid attempt state"))?;
                state.percent = state.percent.map(|percent| percent.min(100));
                Self::State(state)
            }
            END => Self::End(stream.read_u64().await?),
            OPEN => Self::Open(stream.read_u64().await?),
            ABOUT => Self::About(key(stream).await?),
            _ => return Err(invalid("unknown kind of frame")),
        })
    }
}

/// Fuzz target: reads a request and the frames after it.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    let request = LiveRequest::read(stream).await?;
    assert_eq!(LiveRequest::read(&mut request.encode().as_slice()).await?, request, "a request must survive encoding");
    let mut journal = super::journal::OutputBuffer::default();
    loop {
        let frame = LiveFrame::read(stream).await?;
        let mut bytes = Vec::new();
        frame.encode(&mut bytes);
        let again = LiveFrame::read(&mut bytes.as_slice()).await?;
        if let (LiveFrame::State(again), LiveFrame::State(frame)) = (&again, &frame) {
            assert!(frame.text.starts_with(&again.text), "a long text may only be truncated");
        } else {
            assert_eq!(again, frame, "a frame must survive encoding");
        }

        if let LiveFrame::Output(piece) = frame {
            journal.take(piece);
            journal.trim(1 << 16);
            assert!(journal.cost() <= 1 << 16, "the journal exceeds its limit");
        }
    }
}

fn put_place(out: &mut Vec<u8>, kind: u8, at: u64) {
    out.push(kind);
    out.extend_from_slice(&at.to_be_bytes());
}

fn put_bytes(format: FrameFormat, out: &mut Vec<u8>, bytes: &[u8]) {
    let fits = format.append(out, bytes);
    debug_assert!(fits.is_ok(), "pieces and states are far shorter than 4 GiB");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn messages_survive_encoding_and_invalid_ones_are_refused() {
        let key = (TaskId([7; 16]), Epoch(9));
        for request in [LiveRequest::Follow { key, from: 3, stay: true }, LiveRequest::Copy] {
            assert_eq!(LiveRequest::read(&mut request.encode().as_slice()).await.unwrap(), request);
        }
        let state =
            AttemptProgress { percent: Some(4), text: "ü".to_owned(), cpu_micros: None, memory_bytes_max: Some(1) };
        let piece = OutputChunk { at: 1, stream: OutputStream::Stderr, offset: 0, bytes: b"x".to_vec() };
        let frames = [
            LiveFrame::Absent,
            LiveFrame::Output(piece),
            LiveFrame::State(state),
            LiveFrame::End(3),
            LiveFrame::Open(4),
            LiveFrame::About(key),
        ];
        let mut bytes = Vec::new();
        frames.iter().for_each(|frame| frame.encode(&mut bytes));
        let mut stream = bytes.as_slice();
        for frame in frames {
            assert_eq!(LiveFrame::read(&mut stream).await.unwrap(), frame);
        }
        for bad in [&[9_u8][..], &[STDOUT], &[STATE, 0, 0, 0, 1, 0xff], &[STATE, 0xff, 0, 0, 0]] {
            assert!(LiveFrame::read(&mut &*bad).await.is_err(), "{bad:?}");
        }
        let mut long = vec![STDOUT];
        long.extend_from_slice(&[0; 16]);
        long.extend_from_slice(&u32::MAX.to_be_bytes());
        assert!(LiveFrame::read(&mut long.as_slice()).await.is_err());
        assert!(LiveRequest::read(&mut &[0_u8][..]).await.is_err());
    }

    #[tokio::test]
    async fn random_bytes_cause_errors_and_keep_the_journal_within_its_limit() {
        let mut state = 0x9e37_79b9_7f4a_7c15_u64;
        let mut noise = || {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state
        };
        let mut journal = crate::live::journal::OutputBuffer::default();
        let mut taken = 0;
        for _ in 0..20_000 {
            let length = noise() % 64;
            let mut bytes: Vec<u8> = (0..length).map(|_| noise() as u8).collect();
            if let Some(first) = bytes.first_mut() {
                // Almost valid frames find more bugs than random bytes.
                *first %= 8;
            }
            if let Some(length) = bytes.get_mut(17..21) {
                length[..3].fill(0);
                length[3] %= 48;
            }
            let mut stream = bytes.as_slice();
            while let Ok(frame) = LiveFrame::read(&mut stream).await {
                if let LiveFrame::Output(piece) = frame {
                    journal.take(piece);
                    journal.trim(1 << 16);
                    taken += 1;
                }
            }
            let _ = LiveRequest::read(&mut bytes.as_slice()).await;
        }
        assert!(taken > 0 && journal.cost() <= 1 << 16, "{taken}");
        journal.read(0, usize::MAX);
    }
}
