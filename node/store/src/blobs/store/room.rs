//! Decides which blobs give way to others. Only those go that no task names and nothing uses.

use super::{BlobStore, REMOVAL_DELAY, weight};
use rc_scheduler::BlobHash;
use std::time::Duration;
use tokio::time::Instant;

/// How long an unnamed blob stays after its last use, even if space is needed.
pub(super) const RECENT: Duration = Duration::from_secs(600);
/// The same for a blob that another device has, too.
const RECENT_COPY: Duration = Duration::from_secs(60);

/// The worth of a blob that no task names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RetentionClass {
    /// Nobody else may have it.
    Original,
    /// It was fetched from a device that has it.
    Copy,
    /// It waits for one reader, and is released when another device has all of it.
    Awaited,
    /// It is not needed any more.
    Released,
}

impl RetentionClass {
    const fn stays(self) -> Duration {
        match self {
            Self::Original | Self::Awaited => RECENT,
            Self::Copy => RECENT_COPY,
            Self::Released => Duration::ZERO,
        }
    }
}

impl BlobStore {
    /// Removes unnamed blobs, the least recently used first.
    pub(super) fn make_room(&self, mut bytes: u64) {
        let now = Instant::now();
        let mut idle: Vec<_> = {
            let index = self.index();
            let idle = index.blobs.iter().filter(|(hash, kept)| {
                index.is_idle(hash) && now.duration_since(kept.touched) >= kept.worth.stays().min(self.limits.grace)
            });
            idle.map(|(hash, kept)| (kept.touched, *hash, weight(kept.bytes))).collect()
        };
        idle.sort_unstable();
        for (_, hash, weight) in idle {
            if bytes == 0 {
                break;
            }
            self.remove(&hash);
            bytes = bytes.saturating_sub(weight);
        }
    }

    /// Notes that a blob is not needed here any more: it gives way at once, and otherwise goes soon. It stays while a
    /// task names it. Returns `false` if it is not here.
    pub(in crate::blobs) fn release(&self, hash: &BlobHash) -> bool {
        let mut index = self.index();
        let Some(kept) = index.blobs.get_mut(hash) else { return false };
        kept.worth = RetentionClass::Released;
        kept.until = Instant::now() + REMOVAL_DELAY.min(self.limits.grace);
        true
    }

    /// Notes that a blob waits for one reader, unless another device has it already.
    pub(in crate::blobs) fn await_reader(&self, hash: &BlobHash) {
        if let Some(kept) = self.index().blobs.get_mut(hash)
            && kept.worth == RetentionClass::Original
        {
            kept.worth = RetentionClass::Awaited;
        }
    }

    /// Another device has all of a blob.
    pub(in crate::blobs) fn delivered(&self, hash: &BlobHash) {
        let awaited = self.index().blobs.get(hash).is_some_and(|kept| kept.worth == RetentionClass::Awaited);
        if awaited {
            self.release(hash);
        }
    }
}
