//! A blob that lists other blobs, as the root of a directory does. A task names only the list; the store keeps and
//! copies the members with it, so the limit on a task's blobs does not apply to them. Members are never read as lists.
//!
//! A list is [`MARK`], the number of its members (u32), each member's hash and length (u64), and then bytes that only
//! its writer understands. Numbers are big-endian.

use super::repository::BlobRepository;
use super::search::{DROPOUT_MAX, FetchError};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use rc_node_base::blobs::BlobError;
use rc_scheduler::{BlobHash, BlobRef, DeviceId};
use std::io::{self, Read};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The beginning of every list.
const MARK: &[u8; 16] = b"\0rc-node list 1\n";
/// Most members of a list.
pub const LIST_MEMBERS_MAX: usize = 1_000_000;
/// Members that are asked for at once, so that short ones do not each cost a round trip.
const MEMBERS_AHEAD: usize = 8;

/// The beginning of a list of these members, of which there are at most [`LIST_MEMBERS_MAX`].
#[must_use]
pub fn encode_list(members: &[BlobRef]) -> Vec<u8> {
    let mut list = MARK.to_vec();
    list.extend_from_slice(&u32::try_from(members.len()).unwrap_or(u32::MAX).to_be_bytes());
    for member in members {
        list.extend_from_slice(&member.hash.0);
        list.extend_from_slice(&member.bytes.to_be_bytes());
    }
    list
}

/// Reads the members of a list, and leaves `source` behind them; `None` if the bytes are no list.
///
/// # Errors
/// The source fails.
pub fn read_list(source: &mut impl Read) -> io::Result<Option<Vec<BlobRef>>> {
    fn array<const N: usize>(source: &mut impl Read) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        source.read_exact(&mut bytes).map(|()| bytes)
    }
    let mut read = || {
        if array(source)? != *MARK {
            return Ok(None);
        }
        let count = u32::from_be_bytes(array(source)?) as usize;
        let member = |_| Ok(BlobRef { hash: BlobHash(array(source)?), bytes: u64::from_be_bytes(array(source)?) });
        (count <= LIST_MEMBERS_MAX).then(|| (0..count).map(member).collect::<io::Result<_>>()).transpose()
    };
    read().or_else(|error| if error.kind() == io::ErrorKind::UnexpectedEof { Ok(None) } else { Err(error) })
}

impl BlobRepository {
    /// A directory on the store's disk for temporary files without a name.
    #[must_use]
    pub fn spool_dir(&self) -> std::path::PathBuf {
        self.inner().store.dir.clone()
    }

    /// The members of a blob on this disk; none if it is no list.
    ///
    /// # Errors
    /// The blob is not here, or cannot be read.
    pub async fn members(&self, hash: BlobHash) -> Result<Vec<BlobRef>, BlobError> {
        let path = self.inner().store.file(&hash).ok_or(BlobError::Missing { hash, asked: 0, why: String::new() })?;
        let read = move || Ok(read_list(&mut io::BufReader::new(std::fs::File::open(path)?))?.unwrap_or_default());
        self.blocking(read).await
    }

    /// Fetches a blob for a task, and its members if it is a list.
    pub async fn ensure_with_members(&self, hash: BlobHash, bytes: Option<u64>) -> Result<BlobRef, FetchError> {
        self.fetch_with_members(hash, bytes, None, DROPOUT_MAX).await
    }

    /// The same with the arguments of [`Self::fetch`]. All members take one route, so they come from the peer that had
    /// the last one, and devices form one chain for the whole list.
    pub(super) async fn fetch_with_members(
        &self,
        hash: BlobHash,
        bytes: Option<u64>,
        first: Option<DeviceId>,
        dropout_max: Duration,
    ) -> Result<BlobRef, FetchError> {
        if let Some(blob) = self.here(&hash)
            && self.is_whole(&hash)
        {
            return Ok(blob);
        }

        let _coming = self.inner().background.coming(hash);
        let route = self.route(&hash);
        let fetch = |hash, bytes| self.fetch_by(&route, hash, bytes, first, dropout_max);
        let all = async {
            let blob = fetch(hash, bytes).await?;
            let mut missing = self.members(hash).await?;
            missing.retain(|member| self.here(&member.hash).is_none());
            let mut left = missing.iter().map(|member| member.bytes).fold(0, u64::saturating_add);
            route.members_left.store(left, Ordering::Relaxed);

            let fetches = stream::iter(missing).map(|member| fetch(member.hash, Some(member.bytes)));
            let mut fetches = fetches.buffer_unordered(MEMBERS_AHEAD);
            while let Some(member) = fetches.try_next().await? {
                left = left.saturating_sub(member.bytes);
                route.members_left.store(left, Ordering::Relaxed);
            }
            Ok(blob)
        };
        Box::pin(self.on_route(&route, all)).await
    }
}
