//! Carries bytes between two nodes, in order and once each, over one stream after the other: a connection is renewed
//! after a second or two of silence, which is common on Wi-Fi.

use crate::frame::{DATA_BYTES_MAX, FrameReader, TerminalFrame};
use rc_node_streams::network::PeerStream;
use std::collections::VecDeque;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};

/// Most bytes on their way. After Ctrl-C, the user still sees about this much of a flood of output.
pub(crate) const WINDOW_BYTES: usize = 64 * 1024;
/// Most input that waits for a command. Until then the client's connection is read, so its end is noticed.
const INPUT_BYTES_MAX: usize = 16 << 20;

/// The end of a link at which a node is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkSide {
    Client,
    Command,
}

/// Why a link is over.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LinkEnd {
    /// The client's connection has ended.
    ClientLeft,
    /// The session is over, and the client has all of its bytes.
    Complete,
}

pub(crate) struct ResumableLink {
    side: LinkSide,
    reader: ReadHalf<Box<dyn PeerStream>>,
    writer: WriteHalf<Box<dyn PeerStream>>,
    is_read_to_end: bool,
    /// The bytes after the first `acked`, which the other node has passed on.
    outbox: VecDeque<u8>,
    acked: u64,
    /// The bytes after the first `delivered`.
    inbox: VecDeque<u8>,
    delivered: u64,
}

impl ResumableLink {
    /// A link for the bytes of `local`.
    pub(crate) fn new(side: LinkSide, local: Box<dyn PeerStream>) -> Self {
        let (reader, writer) = tokio::io::split(local);
        let outbox = VecDeque::new();
        let inbox = VecDeque::new();
        Self { side, reader, writer, is_read_to_end: false, outbox, acked: 0, inbox, delivered: 0 }
    }

    /// Moves some bytes from or to the local stream. Nothing is lost if the future is dropped.
    async fn serve_local(&mut self) {
        let bytes_max = if self.side == LinkSide::Command { WINDOW_BYTES } else { INPUT_BYTES_MAX };
        let mut chunk = [0; DATA_BYTES_MAX];
        let waiting = self.inbox.as_slices().0;
        tokio::select! {
            read = self.reader.read(&mut chunk), if !self.is_read_to_end && self.outbox.len() < bytes_max => match read {
                Ok(length @ 1..) => self.outbox.extend(&chunk[..length]),
                _ => self.is_read_to_end = true,
            },
            written = self.writer.write(waiting), if !waiting.is_empty() => {
                self.is_read_to_end |= written.is_err() && self.side == LinkSide::Client;
                // Bytes that nobody reads any more are dropped.
                let length = written.unwrap_or(waiting.len());
                self.inbox.drain(..length);
                self.delivered += length as u64;
            }
            else => std::future::pending().await,
        }
    }

    /// Serves the local stream while there is none to the other node. Returns at its end.
    pub(crate) async fn until_local_end(&mut self) {
        while !self.is_read_to_end {
            self.serve_local().await;
        }
    }

    /// Uses a stream until the link is over. After an error, or if the future is dropped, another stream can follow.
    pub(crate) async fn run(&mut self, stream: Box<dyn PeerStream>) -> io::Result<LinkEnd> {
        let (reader, mut writer) = tokio::io::split(stream);
        let mut frames = FrameReader::new(reader);
        let mut unsent = TerminalFrame::Resume(self.delivered + self.inbox.len() as u64).encode();
        // The number of bytes of the outbox that were sent; unknown before the other node's `Resume`.
        let mut sent = None;
        let mut told = 0;
        let mut is_flushed = false;
        let mut has_said_bye = false;

        loop {
            if self.side == LinkSide::Client && self.is_read_to_end {
                return Ok(LinkEnd::ClientLeft);
            }

            if let Some(sent) = sent.as_mut()
                && unsent.is_empty()
            {
                let end = self.outbox.len().min(WINDOW_BYTES).min(*sent + DATA_BYTES_MAX);
                if self.delivered - told >= WINDOW_BYTES as u64 / 4 {
                    told = self.delivered;
                    unsent = TerminalFrame::Ack(told).encode();
                } else if *sent < end {
                    unsent = TerminalFrame::Data(self.outbox.range(*sent..end).copied().collect()).encode();
                    *sent = end;
                } else if self.is_read_to_end && *sent == self.outbox.len() && !has_said_bye {
                    unsent = TerminalFrame::Bye.encode();
                    has_said_bye = true;
                }
            }

            tokio::select! {
                () = self.serve_local() => {}
                flushed = send(&mut writer, &mut unsent), if !is_flushed || !unsent.is_empty() => is_flushed = flushed?,
                frame = frames.next() => match frame? {
                    TerminalFrame::Bye => break,
                    frame => self.handle(frame, &mut sent)?,
                },
            }
        }

        // An error means that the client has left, after the command.
        let _ = self.writer.write_all(self.inbox.make_contiguous()).await;
        Ok(LinkEnd::Complete)
    }

    fn handle(&mut self, frame: TerminalFrame, sent: &mut Option<usize>) -> io::Result<()> {
        let invalid = || io::Error::new(io::ErrorKind::InvalidData, "the frames of a terminal are out of order");
        let acked = self.acked;
        let in_outbox = |place: u64, max: usize| {
            let bytes = place.checked_sub(acked).and_then(|bytes| usize::try_from(bytes).ok());
            bytes.filter(|bytes| *bytes <= max).ok_or_else(invalid)
        };

        match (frame, *sent) {
            (TerminalFrame::Resume(place), None) => *sent = Some(in_outbox(place, self.outbox.len())?),
            (TerminalFrame::Ack(place), Some(before)) => {
                let bytes = in_outbox(place, before)?;
                self.outbox.drain(..bytes);
                self.acked = place;
                *sent = Some(before - bytes);
            }
            (TerminalFrame::Data(bytes), Some(_)) if self.inbox.len() + bytes.len() <= WINDOW_BYTES => {
                self.inbox.extend(bytes);
            }
            _ => return Err(invalid()),
        }
        Ok(())
    }
}

/// Writes some of `unsent`, or flushes if nothing is left. Returns whether it has flushed.
async fn send(writer: &mut (impl AsyncWrite + Unpin), unsent: &mut Vec<u8>) -> io::Result<bool> {
    if unsent.is_empty() {
        return writer.flush().await.map(|()| true);
    }
    match writer.write(unsent).await? {
        0 => return Err(io::ErrorKind::WriteZero.into()),
        length => drop(unsent.drain(..length)),
    }
    Ok(false)
}
