//! Serves blobs to peers, also those that are still arriving. A peer that does not read or sends nothing loses its
//! stream; when too many ask at once, they wait for their turn.

use super::fetch::ServableBlob;
use super::fetchers::AdmittedStream;
use super::repository::BlobRepository;
use super::traffic::ListedTransfer;
use super::tree::{self, GROUP_BYTES};
use super::wire::{
    self, BlobWireRequest, BlobWireStatus, ChainKey, GetAnswer, GetManner, GetTerms, GroupHead, SourceOffer,
};
use rc_node_base::locks::locked;
use rc_node_streams::network::PeerStream;
use rc_scheduler::{BlobHash, BlobRef, DeviceId};
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// Time for a request to arrive, and between two requests for a group.
const ASK_TIME_MAX: Duration = Duration::from_secs(60);
/// Time for the peer to accept a piece. Its stream takes half a group at once, and a link may be as slow as 2 KiB/s.
const SEND_TIME_MAX: Duration = Duration::from_secs(64);
/// Bytes that are sent at once: few enough that every stream gets its turn before its peer gives it up.
const PIECE_BYTES: usize = 16 * 1024;

/// Time that a peer waits for its turn; less than it waits for an answer.
const TURN_TIME_MAX: Duration = Duration::from_secs(15);

/// Time that this device may be without a source before those who fetch from it look elsewhere.
pub(super) const SOURCELESS_TIME_MAX: Duration = Duration::from_secs(2);
/// Pause between two signs of life to a peer that waits for a group.
const SIGN_PAUSE: Duration = Duration::from_secs(2);
/// Pause between two checks whether that group is still expected.
const CHECK_PAUSE: Duration = Duration::from_millis(250);

/// Serves one stream to its end.
pub(super) async fn serve(blobs: BlobRepository, peer: DeviceId, mut stream: Box<dyn PeerStream>) {
    if let Err(error) = answer(&blobs, peer, &mut stream).await {
        tracing::debug!(%peer, %error, "a blob exchange failed");
    }
}

pub(super) async fn in_time<T>(limit: Duration, what: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, what).await.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut)))
}

async fn answer(blobs: &BlobRepository, peer: DeviceId, stream: &mut Box<dyn PeerStream>) -> io::Result<()> {
    match in_time(ASK_TIME_MAX, wire::read_request(stream)).await? {
        BlobWireRequest::Get { hash, terms } => match blobs.may_fetch(peer, hash).await {
            Ok(true) => send_blob(blobs, peer, stream, hash, terms).await,
            Ok(false) => send(blobs, peer, stream, &GetAnswer::Absent.encode(), &[]).await,
            Err(_) => send(blobs, peer, stream, &GetAnswer::Busy.encode(), &[]).await,
        },
        BlobWireRequest::Has { hash } => {
            let status = match blobs.may_fetch(peer, hash).await {
                Ok(true) if blobs.here(&hash).is_some() => BlobWireStatus::Here,
                Ok(_) => BlobWireStatus::Absent,
                Err(_) => BlobWireStatus::Busy,
            };
            wire::send_status(stream, status).await
        }
        BlobWireRequest::Survey { count } => in_time(ASK_TIME_MAX, blobs.answer_survey(stream, count)).await,
        BlobWireRequest::HoldAll { bytes, purpose } => {
            let wanted = in_time(ASK_TIME_MAX, super::copies::read_blobs(stream, bytes)).await?;
            blobs.answer_hold_all(peer, stream, &wanted, purpose).await
        }
        BlobWireRequest::Taken { hash } => {
            blobs.inner().store.taken(&hash);
            wire::send_status(stream, BlobWireStatus::Here).await
        }
    }
}

/// Answers `Get`.
async fn send_blob(
    blobs: &BlobRepository,
    peer: DeviceId,
    stream: &mut Box<dyn PeerStream>,
    hash: BlobHash,
    terms: GetTerms,
) -> io::Result<()> {
    let inner = blobs.inner();
    // A peer that is referred to another source is fetching all the same.
    locked(&inner.served).insert(peer, Instant::now());
    let found = await_lead(blobs, peer, stream, hash, terms).await?;

    let Some((blob, growing)) = found else { return send(blobs, peer, stream, &GetAnswer::Absent.encode(), &[]).await };
    let GetTerms { key, passed, manner, .. } = terms;
    let admitted = if manner == GetManner::Inquiry {
        Err(inner.fetchers.offer(key, peer))
    } else if key == ChainKey::of(&hash) && tree::groups(blob.bytes) == 1 {
        // A referral would take longer than the blob.
        Ok(None)
    } else {
        inner.fetchers.admit(key, peer, passed).map(Some)
    };

    let admitted = match admitted {
        Ok(admitted) => admitted,
        Err(offer) => {
            let groups_done = growing.map_or_else(|| tree::groups(blob.bytes), |growing| growing.groups_done());
            let offer = SourceOffer { groups_done: groups_done.try_into().unwrap_or(u32::MAX), ..offer };
            return send(blobs, peer, stream, &GetAnswer::Offer(offer).encode(), &[]).await;
        }
    };

    let Ok(_turn) = timeout(TURN_TIME_MAX, inner.serving.acquire()).await else {
        return send(blobs, peer, stream, &GetAnswer::Busy.encode(), &[]).await;
    };

    let store = inner.store.clone();
    let open = move || {
        let servable = match growing {
            Some(growing) => growing,
            None => ServableBlob::new(store.read(&hash)?, tree::groups(blob.bytes)),
        };
        let list = locked(&servable.opened).list();
        Ok((servable, list))
    };

    let Ok((servable, list)) = blobs.blocking(open).await else {
        return send(blobs, peer, stream, &GetAnswer::Absent.encode(), &[]).await;
    };

    send(blobs, peer, stream, &wire::head(blob.bytes), &list).await?;
    drop(list);
    send_groups(blobs, peer, stream, &servable, admitted).await
}

/// Finds the blob if this device has more of it than the peer, with its file if it is still growing. For a peer that was
/// referred to this device, it waits while the next group is on its way.
async fn await_lead(
    blobs: &BlobRepository,
    peer: DeviceId,
    stream: &mut Box<dyn PeerStream>,
    hash: BlobHash,
    terms: GetTerms,
) -> io::Result<Option<(BlobRef, Option<Arc<ServableBlob>>)>> {
    let began = Instant::now();
    let mut wait = GroupWait::new(blobs);
    loop {
        // The fetch is looked up first, because it ends after the blob is in the store.
        let flight = blobs.running_fetch(&hash);
        if let Some(blob) = blobs.here(&hash) {
            return Ok(Some((blob, None)));
        }

        let growing = flight.as_ref().and_then(|flight| flight.servable());
        let groups_done = growing.as_ref().map_or(0, |growing| growing.groups_done());
        if let Some(growing) = growing
            && groups_done > terms.groups_done
        {
            return Ok(Some((growing.blob, Some(growing))));
        }

        let route = locked(&blobs.inner().routes).get(&terms.key).and_then(Weak::upgrade);
        let is_fetching = flight.is_some() || route.is_some();
        // A member may still wait for its turn or its source. Two devices must not wait for each other.
        let route = route.filter(|route| route.source().is_none_or(|source| source.peer != peer));
        let list_arrives = route.is_some_and(|route| route.key != ChainKey::of(&hash) && route.pulse.is_alive());
        let is_next =
            flight.is_some_and(|flight| flight.pulse.is_alive() || list_arrives) && groups_done == terms.groups_done;
        if terms.manner != GetManner::Referred || !is_fetching || (!is_next && began.elapsed() >= SOURCELESS_TIME_MAX) {
            return Ok(None);
        }

        wait.go_on(stream, &GetAnswer::Pending.encode()).await?;
    }
}

async fn send_groups(
    blobs: &BlobRepository,
    peer: DeviceId,
    stream: &mut Box<dyn PeerStream>,
    servable: &Arc<ServableBlob>,
    mut admitted: Option<AdmittedStream<'_>>,
) -> io::Result<()> {
    let listed = ListedTransfer::new(blobs, servable.blob, Some(peer));
    let groups = tree::groups(servable.blob.bytes);
    let mut sent = 0;
    let mut has_all = false;
    while let Some((group, link_rate)) = in_time(ASK_TIME_MAX, wire::read_ask(stream)).await? {
        if group >= groups {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the requested group is beyond the end of the blob",
            ));
        }

        let data = if await_group(blobs, stream, servable, group).await? {
            let servable = Arc::clone(servable);
            let sender = blobs.clone();
            let read = move || {
                let data = locked(&servable.opened).group(group)?;
                Ok(link_rate.and_then(|rate| sender.inner().compression.deflate(&data, rate)).unwrap_or(data))
            };
            blobs.blocking(read).await.ok()
        } else {
            None
        };

        let Some(data) = data else { return send(blobs, peer, stream, &GroupHead::Gone.encode(), &[]).await };
        send(blobs, peer, stream, &GroupHead::Follows(data.len()).encode(), &data).await?;
        listed.reached((group + 1) * GROUP_BYTES as u64);
        sent += 1;
        has_all = group + 1 == groups;
        // A peer that leaves after a few groups has only tried this device.
        if let Some(admitted) = admitted.as_mut()
            && (has_all || sent * 4 > groups)
        {
            admitted.remember();
        }
    }

    if has_all {
        blobs.inner().store.delivered(&servable.blob.hash, peer);
    }
    Ok(())
}

/// Waits for a group as long as this device has a source for it. Returns whether it is here.
async fn await_group(
    blobs: &BlobRepository,
    stream: &mut Box<dyn PeerStream>,
    servable: &Arc<ServableBlob>,
    group: u64,
) -> io::Result<bool> {
    let mut wait = GroupWait::new(blobs);
    loop {
        let is_growing = blobs.running_fetch(&servable.blob.hash).is_some_and(|flight| {
            flight.pulse.is_alive() && flight.servable().is_some_and(|now| Arc::ptr_eq(&now, servable))
        });
        let is_here = servable.groups_done() > group;
        if is_here || !is_growing {
            return Ok(is_here);
        }
        wait.go_on(stream, &GroupHead::Pending.encode()).await?;
    }
}

/// A wait for groups that this device fetches, during which the peer gets signs of life.
struct GroupWait {
    grown: watch::Receiver<()>,
    told: Instant,
}

impl GroupWait {
    fn new(blobs: &BlobRepository) -> Self {
        Self { grown: blobs.inner().grown.subscribe(), told: Instant::now() }
    }

    /// Returns when a group of any blob has arrived, or after a moment.
    async fn go_on(&mut self, stream: &mut Box<dyn PeerStream>, sign: &[u8]) -> io::Result<()> {
        if self.told.elapsed() >= SIGN_PAUSE {
            self.told = Instant::now();
            in_time(SEND_TIME_MAX, stream.write_all(sign)).await?;
            in_time(SEND_TIME_MAX, stream.flush()).await?;
        }
        drop(timeout(CHECK_PAUSE, self.grown.changed()).await);
        Ok(())
    }
}

/// Sends a few bytes of the protocol, and then bytes of a blob. All bytes of blobs leave this device here.
async fn send(
    blobs: &BlobRepository,
    peer: DeviceId,
    stream: &mut Box<dyn PeerStream>,
    head: &[u8],
    bytes: &[u8],
) -> io::Result<()> {
    in_time(SEND_TIME_MAX, stream.write_all(head)).await?;
    for piece in bytes.chunks(PIECE_BYTES) {
        // The owner's limit waits outside the time that the peer has for the piece.
        blobs.inner().traffic.limiter.admit(piece.len()).await;
        in_time(SEND_TIME_MAX, stream.write_all(piece)).await?;
        blobs.inner().traffic.bytes_out.fetch_add(piece.len() as u64, Ordering::Relaxed);
        blobs.inner().uptakes.note_sent(peer, piece.len());
        locked(&blobs.inner().served).insert(peer, Instant::now());
    }
    in_time(SEND_TIME_MAX, stream.flush()).await
}
