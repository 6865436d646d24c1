//! The part of `Get` with which fetchers form chains: the fetcher's terms, and the answers to them.
//!
//! The terms are the two numbers of the request. The first is the key of the chain. The second is the manner (2 bits),
//! `passed` (6 bits) and `groups_done` (24 bits). An offer is its load, its `newest` and the number of its fetchers, a
//! byte each, its `groups_done` (u32), and the ids of the fetchers.

use super::invalid;
use rc_scheduler::{BlobHash, DeviceId};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// The highest number of a fetcher; a request that has passed it is never sent on.
pub(in crate::blobs) const FETCHER_NUMBER_MAX: u8 = 63;
/// Fetchers that an offer names.
pub(in crate::blobs) const REFERRALS_MAX: usize = 8;
const GROUPS_MAX: u32 = (1 << 24) - 1;

const SERVES: u8 = 8;
const PENDING: u8 = 9;
const OFFER: u8 = 10;

/// The blob or list for which devices form a chain: the first bytes of its hash. Members have the key of their list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::blobs) struct ChainKey(u64);

impl ChainKey {
    pub(in crate::blobs) fn of(hash: &BlobHash) -> Self {
        Self(u64::from_be_bytes(std::array::from_fn(|at| hash.0[at])))
    }
}

/// The way in which a peer is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::blobs) enum GetManner {
    /// A peer that is not ahead says so at once.
    Plain = 1,
    /// Another source has named the peer, which answers when it is ahead, or does not expect to be.
    Referred = 2,
    /// The peer only makes an offer.
    Inquiry = 3,
}

/// The terms on which a fetcher asks for a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::blobs) struct GetTerms {
    pub(in crate::blobs) key: ChainKey,
    pub(in crate::blobs) manner: GetManner,
    /// The peer's fetchers up to this number are of no use to the asking side; 0 if it knows of none.
    pub(in crate::blobs) passed: u8,
    /// Groups that the asking side has.
    pub(in crate::blobs) groups_done: u64,
}

impl GetTerms {
    pub(super) fn encode(self) -> (u64, u32) {
        let groups = u32::try_from(self.groups_done).unwrap_or(u32::MAX).min(GROUPS_MAX);
        (self.key.0, (self.manner as u32) << 30 | u32::from(self.passed.min(FETCHER_NUMBER_MAX)) << 24 | groups)
    }

    /// Returns `None` for a request without terms.
    pub(super) fn decode(key: u64, bits: u32) -> Option<Self> {
        let manners = [GetManner::Plain, GetManner::Referred, GetManner::Inquiry];
        let manner = manners.into_iter().find(|manner| *manner as u32 == bits >> 30)?;
        let passed = bits.to_be_bytes()[0] & FETCHER_NUMBER_MAX;
        Some(Self { key: ChainKey(key), manner, passed, groups_done: (bits & GROUPS_MAX).into() })
    }
}

/// The answer of a source that could serve the asking side, but has served others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::blobs) struct SourceOffer {
    /// Number of the other fetchers.
    pub(in crate::blobs) load: u8,
    /// The number of the newest one. A request that has passed it is served, unless a newer one has come.
    pub(in crate::blobs) newest: u8,
    /// Groups that the source has.
    pub(in crate::blobs) groups_done: u32,
    /// The newest of them, the oldest first.
    pub(in crate::blobs) fetchers: Vec<DeviceId>,
}

/// The start of the answer to `Get`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::blobs) enum GetAnswer {
    /// The blob's length and list follow.
    Serves,
    /// The peer has no group that the asking side lacks.
    Absent,
    /// Too many requests at once.
    Busy,
    /// The peer expects groups; another answer follows.
    Pending,
    Offer(SourceOffer),
}

impl GetAnswer {
    pub(in crate::blobs) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Absent => vec![1],
            Self::Busy => vec![2],
            Self::Serves => vec![SERVES],
            Self::Pending => vec![PENDING],
            Self::Offer(SourceOffer { load, newest, groups_done, fetchers }) => {
                // The cast is safe: an offer names few fetchers.
                let head = [OFFER, *load, *newest, fetchers.len() as u8];
                head.into_iter()
                    .chain(groups_done.to_be_bytes())
                    .chain(fetchers.iter().flat_map(|fetcher| fetcher.0))
                    .collect()
            }
        }
    }

    pub(in crate::blobs) async fn read<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Self> {
        match stream.read_u8().await? {
            1 | 3 => Ok(Self::Absent),
            2 => Ok(Self::Busy),
            SERVES => Ok(Self::Serves),
            PENDING => Ok(Self::Pending),
            OFFER => {
                let mut head = [0; 3];
                stream.read_exact(&mut head).await?;
                let [load, newest, count] = head;
                if newest > FETCHER_NUMBER_MAX || usize::from(count) > REFERRALS_MAX {
                    return Err(invalid("the offer names too many fetchers"));
                }

                let groups_done = stream.read_u32().await?;
                let mut fetchers = vec![DeviceId([0; 16]); count.into()];
                for fetcher in &mut fetchers {
                    stream.read_exact(&mut fetcher.0).await?;
                }

                Ok(Self::Offer(SourceOffer { load, newest, groups_done, fetchers }))
            }
            _ => Err(invalid("unknown status")),
        }
    }
}
