//! Counts this device's share of the tasks, for itself and for other devices, over a protocol of its own.
//!
//! A request is a [`ShareAsk`] and the answer a [`DeviceStats`]; if the device has no time for it, the stream ends
//! without an answer.

use rc_node_driver::handle::weak_handle::WeakHandle;
use rc_node_model::reports::DriverError;
use rc_node_model::stats::tally::{GroupBy, PeriodCounts};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{FrameFormat, JsonProtocol, StreamKind};
use rc_scheduler::{DeviceId, EndedAsk, TimeSpan};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

/// Time limit for counting a share; after it, the partial counts are returned.
const COUNT_TIME_MAX: Duration = Duration::from_secs(20);
/// Maximum number of shares counted at once, so that the disk stays available for other work.
const AT_ONCE_MAX: usize = 2;
/// Number of records read at a time.
const PART: usize = 128;
/// Pause after the disk was too busy.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
/// How much the devices' clocks are expected to differ.
const CLOCKS_DIFFER: TimeSpan = TimeSpan::from_secs(600);
/// A request has room for a thousand devices, an answer for two hundred types with broad histograms.
const PROTOCOL: JsonProtocol = JsonProtocol {
    kind: StreamKind::Stats,
    request: FrameFormat::Long { bytes_max: 64 << 10 },
    answer: FrameFormat::Long { bytes_max: 16 << 20 },
    time_max: Duration::from_secs(30),
};

/// A request for a device's share.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ShareAsk {
    pub(super) from_wall_ms: u64,
    pub(super) to_wall_ms: u64,
    pub(super) by: GroupBy,
    /// The devices that are asked.
    pub(super) present: BTreeSet<DeviceId>,
}

/// The counts of one device.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DeviceStats {
    pub(super) counts: PeriodCounts,
    /// Whether time ran out before everything was counted.
    pub(super) partial: bool,
    /// How long the device has run in total, in milliseconds; `None` if its node was too busy to count.
    pub(super) ran_ms: Option<u64>,
}

/// Counts ended tasks; cheap to clone.
#[derive(Clone)]
pub(crate) struct StatsCollector(Arc<StatsCollectorInner>);

struct StatsCollectorInner {
    me: DeviceId,
    network: Arc<dyn PeerNetwork>,
    records: OnceLock<WeakHandle>,
    turns: Semaphore,
}

impl std::fmt::Debug for StatsCollector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StatsCollector")
    }
}

impl StatsCollector {
    pub(crate) fn new(me: DeviceId, network: Arc<dyn PeerNetwork>) -> Self {
        Self(Arc::new(StatsCollectorInner {
            me,
            network,
            records: OnceLock::new(),
            turns: Semaphore::new(AT_ONCE_MAX),
        }))
    }

    /// Sets the source of the records; before that, nothing is counted.
    pub(crate) fn ask(&self, records: WeakHandle) {
        // The node sets it once, when it starts.
        let _ = self.0.records.set(records);
    }

    pub(super) fn me(&self) -> DeviceId {
        self.0.me
    }

    pub(super) async fn share_of(&self, device: DeviceId, ask: &ShareAsk) -> Result<DeviceStats, DriverError> {
        if device == self.0.me {
            return self.share(ask).await;
        }
        PROTOCOL.ask(&*self.0.network, device, ask).await.map_err(|_| DriverError::Unknown(vec![device]))
    }

    /// Counts this device's share.
    async fn share(&self, ask: &ShareAsk) -> Result<DeviceStats, DriverError> {
        let records = self.0.records.get().ok_or(DriverError::Stopping)?;
        let _turn = self.0.turns.acquire().await.map_err(|_| DriverError::Stopping)?;
        let period = TimeSpan::from_ms(ask.to_wall_ms.saturating_sub(ask.from_wall_ms));
        let within = TimeSpan(period.0.saturating_add(CLOCKS_DIFFER.0));
        let mut next = EndedAsk { before: None, within, present: ask.present.clone(), limit: PART };
        let mut share = DeviceStats::default();
        let until = Instant::now() + COUNT_TIME_MAX;

        loop {
            match records.ended_part(next.clone()).await {
                Ok(part) => {
                    share.ran_ms = Some(part.ran.as_ms());
                    for row in &part.rows {
                        share.counts.add(row, ask.by, ask.from_wall_ms, ask.to_wall_ms);
                    }
                    if part.next.is_none() {
                        return Ok(share);
                    }
                    next.before = part.next;
                }
                Err(DriverError::Busy) => sleep(BUSY_PAUSE).await,
                Err(error) => return Err(error),
            }
            if Instant::now() >= until {
                share.partial = true;
                return Ok(share);
            }
        }
    }

    /// Answers one request of another member, whose kind was already read.
    pub(crate) async fn serve(self, peer: DeviceId, stream: Box<dyn PeerStream>) {
        let answer = |ask: ShareAsk| async move { self.share(&ask).await.map_err(io::Error::other) };
        PROTOCOL.serve(peer, stream, answer).await;
    }
}

/// Entry point for the fuzz targets: reads a request and a share, and merges the share with itself.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    let ask: ShareAsk = PROTOCOL.request.read_json(stream).await?;
    let again: ShareAsk = serde_json::from_slice(&serde_json::to_vec(&ask)?)?;
    assert_eq!(again, ask, "the request changed");
    let share: DeviceStats = PROTOCOL.answer.read_json(stream).await?;
    let mut sum = share.counts.clone();
    sum.merge(&share.counts);
    Ok(())
}
