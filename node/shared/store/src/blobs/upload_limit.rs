//! Limits the rate at which this device sends blobs, to all peers together. Facts and heartbeats travel on other streams
//! and are not counted.

use super::repository::BlobRepository;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// Unused time that a sender may make up for. Timers are coarse, and a sender pauses to read from its disk.
const BURST: Duration = Duration::from_millis(100);

/// Gives the senders turns, in the order in which they ask.
#[derive(Debug, Default)]
pub(super) struct UploadLimiter {
    /// Bytes per second; 0 for no limit.
    rate: AtomicU64,
    /// The time at which all bytes that were admitted are paid for.
    paid: Mutex<Option<Instant>>,
}

impl UploadLimiter {
    /// Waits until so many bytes may be sent.
    pub(super) async fn admit(&self, bytes: usize) {
        if self.rate.load(Ordering::Relaxed) == 0 {
            return;
        }
        let mut paid = self.paid.lock().await;
        if let Some(due) = paid.filter(|due| *due > Instant::now()) {
            sleep_until(due).await;
        }
        let now = Instant::now();
        let rate = self.rate.load(Ordering::Relaxed);
        let from = paid.unwrap_or(now).max(now.checked_sub(BURST).unwrap_or(now));
        *paid = (rate > 0).then(|| from + Duration::from_secs_f64(bytes as f64 / rate as f64));
    }
}

impl BlobRepository {
    /// Limits the bytes of blobs that are sent in a second, also for transfers that are under way; `None` for no limit.
    pub fn limit_uploads(&self, rate: Option<u64>) {
        self.inner().traffic.limiter.rate.store(rate.unwrap_or(0), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds of virtual time that four senders need for 100 pieces of 10 kB each.
    async fn seconds(limiter: &UploadLimiter) -> f64 {
        let began = Instant::now();
        let sender = || async {
            for _ in 0..100 {
                limiter.admit(10_000).await;
            }
        };
        tokio::join!(sender(), sender(), sender(), sender());
        began.elapsed().as_secs_f64()
    }

    #[tokio::test(start_paused = true)]
    async fn all_senders_share_the_rate_and_idle_time_is_not_saved_up() {
        let limiter = UploadLimiter::default();
        assert!(seconds(&limiter).await < 0.001);
        for (rate, expected) in [(100_000, 40.0), (100_000, 40.0), (4_000_000, 1.0), (0, 0.0)] {
            limiter.rate.store(rate, Ordering::Relaxed);
            let took = seconds(&limiter).await;
            assert!((took - expected).abs() < 0.25, "{took} s at {rate}");
            tokio::time::sleep(Duration::from_secs(3_600)).await;
        }
    }
}
