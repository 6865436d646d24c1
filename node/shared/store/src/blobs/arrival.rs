//! Says how much of some blobs has arrived on this device or another one, for progress bars. A device is asked only while
//! somebody watches, so transfers themselves report nothing.

use super::repository::BlobRepository;
use futures_util::future::join_all;
use rc_node_base::blobs::{ARRIVAL_BLOBS_MAX, BlobArrival};
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::{JsonProtocol, StreamKind};
use rc_scheduler::{BlobHash, DeviceId};
use std::collections::BTreeSet;
use std::time::Duration;

const PROTOCOL: JsonProtocol = JsonProtocol::short(StreamKind::Arrival, Duration::from_secs(5));

impl BlobRepository {
    /// The part of these blobs that this device has.
    pub async fn arrival(&self, blobs: &[BlobHash]) -> BlobArrival {
        let mut sum = BlobArrival { is_complete: true, ..BlobArrival::default() };
        let mut add = |hash: BlobHash, length: u64| {
            let here = self.here(&hash);
            let (done, bytes) = here.map_or_else(|| self.arrived(&hash), |blob| (blob.bytes, blob.bytes));
            sum.bytes_done = sum.bytes_done.saturating_add(done);
            sum.bytes = sum.bytes.saturating_add(bytes.max(length));
            sum.is_complete &= here.is_some();
        };
        for hash in blobs.iter().take(ARRIVAL_BLOBS_MAX) {
            add(*hash, 0);
            self.members(*hash).await.unwrap_or_default().iter().for_each(|member| add(member.hash, member.bytes));
        }
        sum
    }

    /// The part of these blobs that a peer has; `None` if it does not answer.
    pub async fn arrival_at(&self, peer: DeviceId, blobs: &[BlobHash]) -> Option<BlobArrival> {
        let blobs = &blobs[..blobs.len().min(ARRIVAL_BLOBS_MAX)];
        let there: BlobArrival = PROTOCOL.ask(&*self.inner().network, peer, &blobs).await.ok()?;
        // The peer knows the length only of the blobs that it has begun to fetch.
        Some(BlobArrival { bytes: there.bytes.max(self.arrival(blobs).await.bytes), ..there })
    }

    /// The peer that is furthest with these blobs and lacks some, among those to which this device is sending anything.
    pub async fn furthest_receiver(&self, blobs: &[BlobHash]) -> Option<(DeviceId, BlobArrival)> {
        let peers: BTreeSet<_> = self.transfers().into_iter().filter_map(|transfer| transfer.to).collect();
        let ask = |peer| async move { Some((peer, self.arrival_at(peer, blobs).await?)) };
        let answers = join_all(peers.into_iter().map(ask)).await.into_iter().flatten();
        answers.filter(|(_, it)| it.bytes_done > 0 && !it.is_complete).max_by_key(|(_, it)| it.bytes_done)
    }

    /// Answers the question of a peer, whose first byte has been read.
    pub async fn serve_arrival(&self, peer: DeviceId, stream: Box<dyn PeerStream>) {
        PROTOCOL.serve(peer, stream, |blobs: Vec<BlobHash>| async move { Ok(self.arrival(&blobs).await) }).await;
    }
}

/// Entry point for the fuzz targets: reads a question and an answer.
///
/// # Errors
/// The bytes are neither.
pub async fn fuzz_decode_arrival<R: tokio::io::AsyncRead + Unpin>(stream: &mut R) -> std::io::Result<()> {
    PROTOCOL.request.read_json::<Vec<BlobHash>, _>(stream).await?;
    PROTOCOL.answer.read_json::<BlobArrival, _>(stream).await.map(drop)
}
