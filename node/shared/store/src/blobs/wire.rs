//! The protocol between two blob stores. Each stream carries one request; the side that asks opens and closes it.
//!
//! A request has a version, a kind, a hash (32 bytes) and two numbers (u64 and u32), whose meaning depends on the kind.
//! Numbers are big-endian. `Get` has its [`terms`] there. Its answer is a status, the blob's length (u64) and the list
//! of its groups. Then the asking side sends group numbers (u32), as many ahead as it likes, and receives each group as
//! its length (u32) and its bytes, in that order.
//!
//! A group number may have the highest bit set, and the rate of the link in the next seven. The peer may then
//! [deflate](super::compression) the group, which the shorter length shows.

mod terms;

pub(super) use terms::{ChainKey, FETCHER_NUMBER_MAX, GetAnswer, GetManner, GetTerms, REFERRALS_MAX, SourceOffer};

use super::tree;
use rc_node_streams::side_protocol::StreamKind;
use rc_scheduler::{BlobHash, BlobRef, TaskId};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const VERSION: u8 = StreamKind::Blobs.byte();
const GET: u8 = 1;
const SURVEY: u8 = 4;
const HOLD_ALL: u8 = 5;
const TAKEN: u8 = 7;
/// Sent instead of a group's length when the group can no longer be read.
const GONE: u32 = u32::MAX;
/// Sent before it while the peer waits for the group itself.
const PENDING: u32 = u32::MAX - 1;
/// The bits of a group number that has a rate beside it, and the mark of such a number.
const GROUP_BITS: u32 = 24;
const HAS_RATE: u32 = 1 << 31;
/// A rate is sent as its logarithm, with this many steps for each doubling.
const RATE_STEPS: f64 = 4.0;

/// A request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BlobWireRequest {
    /// Send the blob, group by group.
    Get {
        /// The blob.
        hash: BlobHash,
        /// How the asking side wants to be served.
        terms: GetTerms,
    },
    /// Say whether the blob is here. It travels as a `Get` without terms, and the answer is a status.
    Has {
        /// The blob.
        hash: BlobHash,
    },
    /// Say whether these tasks' blobs are kept here; see [`super::survey`].
    Survey {
        /// The number of questions that follow.
        count: u64,
    },
    /// Store a copy of several blobs with their members; see [`super::copies`].
    HoldAll {
        /// The length of the list of them that follows.
        bytes: u64,
        /// Why the peer is to hold them.
        purpose: CopyPurpose,
    },
    /// A reader is done with an awaited result. The answer is a status.
    Taken {
        /// The result.
        hash: BlobHash,
    },
}

/// Why a peer is to hold blobs. It is sent as the request's second number, and its task at the start of the hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CopyPurpose {
    /// The peer's disk counts for a promise.
    SecondDisk,
    /// A client on the peer is about to read them.
    Reader,
    /// As `SecondDisk`, but the peer has the records of their tasks already, and need not wait for them.
    AfterRecords,
    /// As `SecondDisk`, for the results of this task, whose outcome follows.
    ResultsOf(TaskId),
}

impl CopyPurpose {
    fn encode(self) -> (u32, BlobHash) {
        let (number, task) = match self {
            Self::SecondDisk => (0, TaskId::default()),
            Self::Reader => (1, TaskId::default()),
            Self::AfterRecords => (2, TaskId::default()),
            Self::ResultsOf(task) => (3, task),
        };
        let mut hash = BlobHash([0; 32]);
        hash.0[..task.0.len()].copy_from_slice(&task.0);
        (number, hash)
    }

    fn decode(number: u32, hash: BlobHash) -> Self {
        match number {
            1 => Self::Reader,
            2 => Self::AfterRecords,
            3 => Self::ResultsOf(TaskId(std::array::from_fn(|at| hash.0[at]))),
            // A number of a later version also gets this promise.
            _ => Self::SecondDisk,
        }
    }
}

/// The start of every answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BlobWireStatus {
    /// The blob is on this disk.
    Here,
    /// The blob is missing, or could not be fetched in time.
    Absent,
    /// Too many requests at once.
    Busy,
    /// There is no space for the blob.
    Full,
}

fn invalid(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

pub(super) async fn send_request<W: AsyncWrite + Unpin>(stream: &mut W, request: BlobWireRequest) -> io::Result<()> {
    let (kind, hash, bytes, bits) = match request {
        BlobWireRequest::Get { hash, terms } => {
            let (key, bits) = terms.encode();
            (GET, hash, key, bits)
        }
        BlobWireRequest::Survey { count } => (SURVEY, BlobHash([0; 32]), count, 0),
        BlobWireRequest::HoldAll { bytes, purpose } => {
            let (number, task) = purpose.encode();
            (HOLD_ALL, task, bytes, number)
        }
        BlobWireRequest::Taken { hash } => (TAKEN, hash, 0, 0),
        BlobWireRequest::Has { hash } => (GET, hash, 0, 0),
    };

    let mut frame = vec![VERSION, kind];
    frame.extend_from_slice(&hash.0);
    frame.extend_from_slice(&bytes.to_be_bytes());
    frame.extend_from_slice(&bits.to_be_bytes());
    stream.write_all(&frame).await?;
    stream.flush().await
}

pub(super) async fn read_request<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<BlobWireRequest> {
    if stream.read_u8().await? != VERSION {
        return Err(invalid("unsupported version of the blob protocol"));
    }

    let kind = stream.read_u8().await?;
    let mut hash = BlobHash([0; 32]);
    stream.read_exact(&mut hash.0).await?;
    let bytes = stream.read_u64().await?;
    let bits = stream.read_u32().await?;

    match kind {
        GET => Ok(match GetTerms::decode(bytes, bits) {
            Some(terms) => BlobWireRequest::Get { hash, terms },
            None => BlobWireRequest::Has { hash },
        }),
        TAKEN => Ok(BlobWireRequest::Taken { hash }),
        SURVEY => Ok(BlobWireRequest::Survey { count: bytes }),
        HOLD_ALL => Ok(BlobWireRequest::HoldAll { bytes, purpose: CopyPurpose::decode(bits, hash) }),
        _ => Err(invalid("unknown kind of request")),
    }
}

pub(super) async fn send_status<W: AsyncWrite + Unpin>(stream: &mut W, status: BlobWireStatus) -> io::Result<()> {
    stream.write_u8(status as u8).await?;
    stream.flush().await
}

pub(super) async fn read_status<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<BlobWireStatus> {
    match stream.read_u8().await? {
        0 => Ok(BlobWireStatus::Here),
        1 => Ok(BlobWireStatus::Absent),
        2 => Ok(BlobWireStatus::Busy),
        3 => Ok(BlobWireStatus::Full),
        _ => Err(invalid("unknown status")),
    }
}

/// The start of the answer to `Get` for a blob of this length that is here. Its list follows.
pub(super) fn head(bytes: u64) -> Vec<u8> {
    [&GetAnswer::Serves.encode()[..], &bytes.to_be_bytes()].concat()
}

/// Reads the blob's length as the peer reports it.
pub(super) async fn read_bytes<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<u64> {
    stream.read_u64().await
}

/// Reads the list of a blob whose length is known to be within the limits.
pub(super) async fn read_list<R: AsyncRead + Unpin>(stream: &mut R, bytes: u64) -> io::Result<Vec<u8>> {
    let length = tree::list_bytes(bytes);
    // The buffer grows with the bytes received, because the announced length may be false.
    let mut list = Vec::new();
    stream.take(length).read_to_end(&mut list).await?;
    if list.len() as u64 == length { Ok(list) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

pub(super) async fn ask_group<W: AsyncWrite + Unpin>(
    stream: &mut W,
    group: u64,
    link_rate: Option<u64>,
) -> io::Result<()> {
    let group =
        u32::try_from(group).ok().filter(|group| *group < HAS_RATE).ok_or_else(|| invalid("too many groups"))?;
    let step = link_rate.filter(|_| group >> GROUP_BITS == 0).map(|rate| ((rate as f64).log2() * RATE_STEPS) as u32);
    stream.write_u32(step.map_or(group, |step| HAS_RATE | step.min(127) << GROUP_BITS | group)).await
}

/// Reads the number of the next group, with the rate of the link if it may be compressed; `None` at the end.
pub(super) async fn read_ask<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Option<(u64, Option<u64>)>> {
    match stream.read_u32().await {
        Ok(group @ ..HAS_RATE) => Ok(Some((group.into(), None))),
        Ok(ask) => {
            let rate = (f64::from((ask - HAS_RATE) >> GROUP_BITS) / RATE_STEPS).exp2() as u64;
            Ok(Some(((ask % (1 << GROUP_BITS)).into(), Some(rate))))
        }
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
    }
}

/// The start of the answer to the request for a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupHead {
    /// So many bytes follow: the group, or fewer that inflate to it.
    Follows(usize),
    /// The peer waits for it; another head follows.
    Pending,
    /// The peer cannot read it, or expects it no more.
    Gone,
}

impl GroupHead {
    pub(super) const fn encode(self) -> [u8; 4] {
        let length = match self {
            // The cast is safe: a group is far shorter than 4 GiB.
            Self::Follows(bytes) => bytes as u32,
            Self::Pending => PENDING,
            Self::Gone => GONE,
        };
        length.to_be_bytes()
    }
}

/// Reads the head of a group of exactly `bytes` bytes.
pub(super) async fn read_group_head<R: AsyncRead + Unpin>(stream: &mut R, bytes: usize) -> io::Result<GroupHead> {
    match stream.read_u32().await? {
        GONE => Ok(GroupHead::Gone),
        PENDING => Ok(GroupHead::Pending),
        length if length as usize <= bytes => Ok(GroupHead::Follows(length as usize)),
        _ => Err(invalid("the group has the wrong length")),
    }
}

/// Fuzz target: reads everything that a peer may send on a stream, a request with its groups and the answer to one.
/// `bytes_max` limits a blob as its store would.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R, bytes_max: u64) -> io::Result<()> {
    match read_request(stream).await? {
        BlobWireRequest::Survey { count } => _ = super::survey::read_questions(stream, count).await?,
        BlobWireRequest::HoldAll { bytes, .. } => _ = super::copies::read_blobs(stream, bytes).await?,
        _ => {}
    }

    while let Some((group, _)) = read_ask(stream).await? {
        if group > u64::from(u16::MAX) {
            break;
        }
    }

    loop {
        match GetAnswer::read(stream).await? {
            GetAnswer::Serves => break,
            GetAnswer::Pending => {}
            // The answer to `HoldAll`.
            _ => return read_status(stream).await.map(drop),
        }
    }

    let bytes = read_bytes(stream).await?.min(bytes_max);
    let list = read_list(stream, bytes).await?;
    let Some(tree) = tree::HashTree::read(BlobRef { hash: BlobHash([0; 32]), bytes }, &list) else { return Ok(()) };
    for group in 0..tree.groups() {
        let length = tree::group_bytes(bytes, group);
        let GroupHead::Follows(sent) = read_group_head(stream, length).await? else { continue };
        let mut data = vec![0; sent];
        stream.read_exact(&mut data).await?;
        tree.fits(group, &super::compression::inflate(&data, length).unwrap_or(data));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_list_uses_memory_for_received_bytes_not_for_the_announced_length() {
        // A list of this length would not fit into memory, and must only cause an error.
        let error = read_list(&mut &[7; 100][..], u64::MAX).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
        let two = u64::try_from(tree::GROUP_BYTES).unwrap() + 1;
        let length = usize::try_from(tree::list_bytes(two)).unwrap();
        let bytes = vec![7; length + 1];
        assert_eq!(read_list(&mut &bytes[..], two).await.unwrap(), bytes[1..]);
        assert!(read_list(&mut &bytes[..length - 1], two).await.is_err());
    }
}
