//! Measures how fast each peer sends to this device, and decides whether another source is worth its load.
//!
//! A link is measured only while a group arrives, so a peer that waits for its own source still counts as fast. Its rate
//! is the best of the last measurements: a busy CPU spoils some of them, a slow link all.

use rc_node_base::locks::locked;
use rc_scheduler::DeviceId;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

const MIB: u64 = 1 << 20;
/// Blobs fetched at once from one peer. With a limit for all peers together, a slow one could take every turn.
const FETCHES_MAX: usize = 4;
const SAMPLES_MAX: usize = 4;
/// A busy CPU does not spoil so long a measurement, which therefore overrules better ones.
const CONCLUSIVE_TIME: Duration = Duration::from_secs(2);
/// How long a rate is believed: devices move.
const MEMORY_TIME: Duration = Duration::from_secs(600);
/// A link that is this many times as fast as another one is faster beyond doubt.
const FASTER_FACTOR: u64 = 3;

#[derive(Debug, Default)]
struct PeerLink {
    turns: Option<Arc<Semaphore>>,
    bytes: u64,
    /// Bytes per second, and when they were measured.
    samples: VecDeque<(u64, Instant)>,
}

/// The links from all peers.
#[derive(Debug, Default)]
pub(super) struct LinkRates(Mutex<HashMap<DeviceId, PeerLink>>);

impl LinkRates {
    /// Waits until one more blob may be fetched from a peer.
    pub(super) async fn turn(&self, peer: DeviceId) -> Option<OwnedSemaphorePermit> {
        let new = || Arc::new(Semaphore::new(FETCHES_MAX));
        let turns = Arc::clone(locked(&self.0).entry(peer).or_default().turns.get_or_insert_with(new));
        turns.acquire_owned().await.ok()
    }

    /// Counts bytes from a peer. Returns their sum over all streams, which share the link.
    pub(super) fn count(&self, peer: DeviceId, bytes: usize) -> u64 {
        let mut links = locked(&self.0);
        let link = links.entry(peer).or_default();
        link.bytes += bytes as u64;
        link.bytes
    }

    /// Notes that a peer has sent this many bytes in this time.
    pub(super) fn sample(&self, peer: DeviceId, bytes: u64, time: Duration) {
        let mut links = locked(&self.0);
        let samples = &mut links.entry(peer).or_default().samples;
        samples.truncate(SAMPLES_MAX - 1);
        let rate = (bytes as f64 / time.as_secs_f64().max(1e-3)) as u64;
        if time >= CONCLUSIVE_TIME {
            samples.iter_mut().for_each(|(earlier, _)| *earlier = rate.min(*earlier));
        }
        samples.push_front((rate, Instant::now()));
    }

    /// The rate of a peer and the number of its measurements.
    fn measured(&self, peer: DeviceId) -> Option<(u64, usize)> {
        let links = locked(&self.0);
        let rates =
            links.get(&peer)?.samples.iter().filter(|(_, at)| at.elapsed() < MEMORY_TIME).map(|(rate, _)| *rate);
        Some((rates.clone().max()?, rates.count()))
    }

    /// Bytes per second from a peer; `None` if it has not lately sent any.
    pub(super) fn rate(&self, peer: DeviceId) -> Option<u64> {
        self.measured(peer).map(|(rate, _)| rate)
    }

    /// Whether both peers are measured, and the first is much faster.
    pub(super) fn is_faster(&self, peer: DeviceId, than: DeviceId) -> bool {
        self.rate(peer).zip(self.rate(than)).is_some_and(|(rate, other)| rate / FASTER_FACTOR > other)
    }

    /// The most fetchers that a source may have if it is to replace this one; `None` if this one is good enough. The
    /// slower a link is, the more it is worth that another device sends a further copy.
    pub(super) fn replacement_load_max(&self, peer: DeviceId) -> Option<u8> {
        match self.measured(peer)? {
            (rate, _) if rate >= 16 * MIB => None,
            (rate, _) if rate >= 4 * MIB => Some(0),
            (rate, SAMPLES_MAX) if rate < MIB => Some(u8::MAX),
            _ => Some(1),
        }
    }

    /// Whether a source with this load is known to be a better choice than `other`.
    pub(super) fn replaces(&self, source: DeviceId, load: u8, other: DeviceId) -> bool {
        self.is_faster(source, other) && self.replacement_load_max(other).is_some_and(|max| load <= max)
    }
}
