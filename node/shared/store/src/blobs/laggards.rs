//! Notices devices that take copies far more slowly than another one would, so that no replica waits for them (rule 31a).

use super::repository::BlobRepository;
use rc_node_base::locks::locked;
use rc_scheduler::DeviceId;
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time over which a device's share is measured.
const WINDOW: Duration = Duration::from_secs(1);
/// A device lags if another one is this many times as fast.
const LAG_FACTOR: u64 = 8;
/// Bytes a second of a link that is not measured.
const RATE_ASSUMED: u64 = 500_000;
/// How long a device that was overtaken is asked last.
const MEMORY_TIME: Duration = Duration::from_secs(30);

#[derive(Debug, Default, Clone, Copy)]
struct PeerUptake {
    bytes: u64,
    /// When it last reported data from any source.
    reported: Option<Instant>,
    overtaken: Option<Instant>,
}

/// How readily each peer takes data.
#[derive(Debug, Default)]
pub(super) struct UptakeTable(Mutex<HashMap<DeviceId, PeerUptake>>);

impl UptakeTable {
    fn of(&self, peer: DeviceId) -> PeerUptake {
        locked(&self.0).get(&peer).copied().unwrap_or_default()
    }

    pub(super) fn note_sent(&self, peer: DeviceId, bytes: usize) {
        locked(&self.0).entry(peer).or_default().bytes += bytes as u64;
    }

    pub(super) fn note_report(&self, peer: DeviceId) {
        locked(&self.0).entry(peer).or_default().reported = Some(Instant::now());
    }

    pub(super) fn note_overtaken(&self, peer: DeviceId) {
        locked(&self.0).entry(peer).or_default().overtaken = Some(Instant::now());
    }

    pub(super) fn was_overtaken(&self, peer: DeviceId) -> bool {
        self.of(peer).overtaken.is_some_and(|at| at.elapsed() < MEMORY_TIME)
    }
}

impl BlobRepository {
    /// Returns when one of these peers takes data at a fraction of the rate that `other` promises. Others then no
    /// longer fetch through that peer.
    pub(super) async fn until_one_lags(&self, peers: &[DeviceId], other: DeviceId) {
        let table = &self.inner().uptakes;
        let least = self.inner().links.rate(other).unwrap_or(RATE_ASSUMED) / LAG_FACTOR;
        // The peers take a moment to begin.
        sleep(WINDOW / 2).await;
        loop {
            let before = Vec::from_iter(peers.iter().map(|peer| table.of(*peer).bytes));
            sleep(WINDOW).await;
            let lags = |(peer, before): (&DeviceId, u64)| match table.of(*peer) {
                // It may fetch from a third device.
                now if now.bytes == before => now.reported.is_none_or(|at| at.elapsed() > 2 * WINDOW),
                now => now.bytes - before < least,
            };
            if let Some((peer, _)) = peers.iter().zip(before).find(|it| lags(*it)) {
                return self.inner().fetchers.pass_over(*peer);
            }
        }
    }
}
