//! Measures the transfers of this device: the bytes sent, the rate at which it receives, and what is under way.

use super::repository::BlobRepository;
use super::upload_limit::UploadLimiter;
use rc_node_base::locks::locked;
use rc_scheduler::{BlobRef, DeviceId};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Bytes of one measurement of the rate. Fewer would measure the link's delay.
const SAMPLE_BYTES: u64 = 1 << 20;
/// A measurement of a slow link ends after this time.
const SAMPLE_TIME_MAX: Duration = Duration::from_millis(750);
/// A shorter gap between two fetches belongs to the transfer, as between the members of a list.
const GAP_MAX: Duration = Duration::from_millis(250);
/// Weight that the earlier measurements keep at each new one.
const SMOOTHING: f64 = 0.875;

/// A blob that is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BlobTransfer {
    /// Hash and length.
    pub blob: BlobRef,
    /// The peer to which this device sends it; `None` if this device fetches it.
    pub to: Option<DeviceId>,
    /// Bytes that the receiver has, or that are on their way to it.
    pub bytes_done: u64,
}

/// The rate of all fetches together, during the time in which at least one of them receives.
#[derive(Debug, Default)]
struct RateMeter {
    /// The time up to which the wait for bytes is counted.
    counted: Option<Instant>,
    sample: (u64, Duration),
    /// Smoothed bytes and seconds.
    smoothed: (f64, f64),
}

impl RateMeter {
    fn rate(&self) -> Option<u64> {
        let (bytes, seconds) = self.smoothed;
        (seconds > 0.0).then(|| (bytes / seconds) as u64)
    }
}

/// The measurements of one device.
#[derive(Debug, Default)]
pub(super) struct BlobTraffic {
    pub(super) bytes_out: AtomicU64,
    pub(super) limiter: UploadLimiter,
    meter: Mutex<RateMeter>,
    rate_dropped: Notify,
    numbers: AtomicU64,
    transfers: Mutex<BTreeMap<u64, BlobTransfer>>,
}

impl BlobTraffic {
    /// The start of the wait for a list's next member: the arrival of the last bytes, unless that is long ago.
    pub(super) fn member_awaited_since(&self) -> Instant {
        locked(&self.meter).counted.filter(|counted| counted.elapsed() < GAP_MAX).unwrap_or_else(Instant::now)
    }

    /// Notes bytes of a blob that has been awaited since this time.
    pub(super) fn received(&self, bytes: u64, since: Instant) {
        let mut meter = locked(&self.meter);
        let now = Instant::now();
        let since = meter.counted.replace(now).map_or(since, |counted| counted.max(since));
        meter.sample.0 += bytes;
        meter.sample.1 += now - since;
        if meter.sample.0 < SAMPLE_BYTES && meter.sample.1 < SAMPLE_TIME_MAX {
            return;
        }

        let before = meter.rate();
        let (bytes, time) = std::mem::take(&mut meter.sample);
        let (earlier_bytes, earlier_seconds) = meter.smoothed;
        // A dropout counts no more than two slow samples.
        let seconds = time.min(2 * SAMPLE_TIME_MAX).as_secs_f64();
        meter.smoothed = (earlier_bytes * SMOOTHING + bytes as f64, earlier_seconds * SMOOTHING + seconds);
        if before.is_none_or(|before| meter.rate() < Some(before / 2)) {
            self.rate_dropped.notify_one();
        }
    }
}

/// An entry of [`BlobRepository::transfers`], until it is dropped.
pub(super) struct ListedTransfer {
    blobs: BlobRepository,
    number: u64,
}

impl ListedTransfer {
    pub(super) fn new(blobs: &BlobRepository, blob: BlobRef, to: Option<DeviceId>) -> Self {
        let traffic = &blobs.inner().traffic;
        let number = traffic.numbers.fetch_add(1, Ordering::Relaxed);
        locked(&traffic.transfers).insert(number, BlobTransfer { blob, to, bytes_done: 0 });
        Self { blobs: blobs.clone(), number }
    }

    /// Notes that the receiver has the blob up to this offset.
    pub(super) fn reached(&self, bytes: u64) {
        if let Some(transfer) = locked(&self.blobs.inner().traffic.transfers).get_mut(&self.number) {
            transfer.bytes_done = bytes.min(transfer.blob.bytes);
        }
    }
}

impl Drop for ListedTransfer {
    fn drop(&mut self) {
        locked(&self.blobs.inner().traffic.transfers).remove(&self.number);
    }
}

impl BlobRepository {
    /// Bytes of blobs that were sent to peers since the start.
    #[must_use]
    pub fn bytes_out(&self) -> u64 {
        self.inner().traffic.bytes_out.load(Ordering::Relaxed)
    }

    /// Bytes of blobs that were received from peers since the start.
    #[must_use]
    pub fn bytes_in(&self) -> u64 {
        self.inner().counters.bytes_in.load(Ordering::Relaxed)
    }

    /// Bytes per second at which this device has lately received blobs; `None` before the first measurement.
    #[must_use]
    pub fn receive_rate(&self) -> Option<u64> {
        locked(&self.inner().traffic.meter).rate()
    }

    /// Waits until that rate is first known, or has suddenly halved. For one caller.
    pub async fn receive_rate_dropped(&self) {
        self.inner().traffic.rate_dropped.notified().await;
    }

    /// The blobs that this device is fetching or sending, the oldest transfer first.
    #[must_use]
    pub fn transfers(&self) -> Vec<BlobTransfer> {
        locked(&self.inner().traffic.transfers).values().copied().collect()
    }
}
