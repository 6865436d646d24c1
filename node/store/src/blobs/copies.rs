//! Replicates blobs: asks other devices to hold a copy, and counts a copy once that device has it on disk.

use super::copy_time;
use super::search::{ASK_PAUSE, DROPOUT_MAX, DisconnectReason};
use super::service::{BlobService, locked};
use super::wire::{self, BlobWireRequest, BlobWireStatus};
use futures_util::stream::{FuturesUnordered, StreamExt};
use rc_scheduler::{BlobRef, DeviceId};
use std::collections::BTreeSet;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// Requests to hold a blob that are open at once. Further ones wait, so that streams for other purposes need not.
pub(super) const ASKING_MAX: usize = 32;
/// A device that has not asked for a group for this long has stopped copying.
const STALL_TIME_MAX: Duration = Duration::from_secs(60);

/// Blobs for which copies are being made; counted until this is dropped.
pub struct CopyGuard<'a> {
    bytes: u64,
    all: &'a AtomicU64,
    /// Time for the copies. It allows for the copies that began earlier, because all share the network.
    pub time: Duration,
}

impl Drop for CopyGuard<'_> {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl BlobService {
    /// Registers blobs of which copies are about to be made.
    #[must_use]
    #[doc(hidden)]
    pub fn copying<'a>(&self, blobs: impl IntoIterator<Item = &'a BlobRef>) -> CopyGuard<'_> {
        let all = &self.inner().copying;
        let bytes = blobs.into_iter().map(|blob| blob.bytes).sum();
        let before = all.fetch_add(bytes, Ordering::Relaxed);
        CopyGuard { bytes, all, time: copy_time(before.saturating_add(bytes)) }
    }

    /// Copies local blobs to `copies` other devices, those in `prefer` first, and waits for that. Each device
    /// gets the time `within`, and more as long as it goes on fetching. Returns the devices that have all of them.
    pub async fn replicate(
        &self,
        blobs: &[BlobRef],
        copies: usize,
        prefer: &[DeviceId],
        within: Duration,
    ) -> BTreeSet<DeviceId> {
        let linked = self.inner().network.linked();
        let preferred: Vec<_> = prefer.iter().copied().filter(|peer| linked.contains(peer)).collect();
        let others = linked.iter().copied().filter(|peer| !preferred.contains(peer));
        let mut candidates = preferred.iter().copied().chain(others);
        let mut under_way = FuturesUnordered::new();
        let mut holders = BTreeSet::new();
        while holders.len() < copies {
            while under_way.len() + holders.len() < copies {
                let Some(peer) = candidates.next() else { break };
                under_way.push(async move { (peer, self.hold_all(peer, blobs, within).await) });
            }
            match under_way.next().await {
                Some((peer, true)) => drop(holders.insert(peer)),
                Some((_, false)) => {}
                None => break,
            }
        }
        holders
    }

    /// Copies local blobs to these devices. Returns those that have all of them; see [`Self::replicate`].
    pub async fn replicate_to(&self, blobs: &[BlobRef], to: &[DeviceId], within: Duration) -> BTreeSet<DeviceId> {
        let ask = |peer| async move { self.hold_all(peer, blobs, within).await.then_some(peer) };
        let held = futures_util::future::join_all(to.iter().copied().map(ask)).await;
        held.into_iter().flatten().collect()
    }

    async fn hold_all(&self, peer: DeviceId, blobs: &[BlobRef], within: Duration) -> bool {
        let began = Instant::now();
        for blob in blobs {
            match self.hold(peer, *blob, began, within).await {
                Ok(BlobWireStatus::Here) => {}
                Ok(status) => {
                    tracing::info!(%peer, blob = %blob.hash, ?status, "a device did not store a copy of a blob");
                    return false;
                }
                Err(error) => {
                    tracing::info!(%peer, blob = %blob.hash, %error, "a device did not store a copy of a blob");
                    return false;
                }
            }
        }
        true
    }

    /// Has a peer hold a blob, and waits as long as the peer makes progress.
    async fn hold(
        &self,
        peer: DeviceId,
        blob: BlobRef,
        began: Instant,
        within: Duration,
    ) -> io::Result<BlobWireStatus> {
        let served = || locked(&self.inner().served).get(&peer).copied().filter(|at| *at >= began);
        let may_return = || match locked(&self.inner().down).get(&peer) {
            Some(DisconnectReason::Since(since)) => since.elapsed() < DROPOUT_MAX,
            Some(DisconnectReason::Stopped) => false,
            None => true,
        };
        let mut held = pin!(async {
            loop {
                match self.ask_hold(peer, blob).await {
                    Ok(BlobWireStatus::Busy) => {}
                    Err(_) if served().is_some() && may_return() => {}
                    answer => return answer,
                }
                sleep(ASK_PAUSE).await;
            }
        });
        let mut deadline = began + within;
        loop {
            match timeout_at(deadline, &mut held).await {
                Ok(answer) => return answer,
                Err(late) => {
                    deadline = served().map(|at| at + STALL_TIME_MAX).filter(|at| *at > deadline).ok_or(late)?
                }
            }
        }
    }

    async fn ask_hold(&self, peer: DeviceId, blob: BlobRef) -> io::Result<BlobWireStatus> {
        // The semaphore is never closed.
        let _turn = self.inner().asking.acquire().await;
        let mut stream = self.inner().network.open(peer).await?;
        // This side decides when to give up, by closing the stream.
        wire::send_request(&mut stream, BlobWireRequest::Hold { blob, wait: Duration::MAX }).await?;
        wire::read_status(&mut stream).await
    }
}
