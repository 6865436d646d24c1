//! The part of a task's entry that belongs to digests and to eviction from memory. Kept there, because it is needed
//! whenever the task is evaluated again.

use crate::id::DeviceId;
use alloc::vec::Vec;
use core::num::NonZeroU64;

/// Kept with a record until it is evicted.
#[derive(Clone, Debug, Default)]
pub(crate) struct DigestState {
    /// The hash under which it counts in digests, and the devices whose digests include it.
    pub(super) summed: Option<(u64, Vec<DeviceId>)>,
    /// Queued for eviction from memory.
    pub(super) watched: bool,
    /// Its hash when it arrived in a stream (rule 18e).
    pub(super) streamed: Option<NonZeroU64>,
}

impl DigestState {
    /// A record that counts in digests already.
    pub(crate) const fn with(hash: u64, sharers: Vec<DeviceId>) -> Self {
        Self { summed: Some((hash, sharers)), watched: false, streamed: None }
    }

    /// Its hash in digests, if it counts there.
    pub(super) fn hash(&self) -> Option<u64> {
        self.summed.as_ref().map(|(hash, _)| *hash)
    }
}
