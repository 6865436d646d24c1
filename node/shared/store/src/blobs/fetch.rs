//! Fetches a blob from one peer at a time, and continues from the groups already here. Other devices may fetch these
//! groups meanwhile.
//!
//! A source must have more groups than its fetcher when it admits it, and the fetcher gets groups from nobody else. So
//! no device is ever ahead of its source, and a chain cannot close to a circle.

use super::receive::{BlobReceiver, lost_partial};
use super::repository::BlobRepository;
use super::route::FetchRoute;
use super::search::{BlobSearch, DeliveryFailure, FetchError};
use super::store::{OpenBlob, PartialBlob};
use super::tree::GROUP_BYTES;
use rc_node_base::blobs::BlobError;
use rc_node_base::locks::locked;
use rc_scheduler::{BlobHash, BlobRef, DeviceId};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// The time until which a source counts as delivering.
#[derive(Default)]
pub(super) struct SourcePulse(Mutex<Option<Instant>>);

impl SourcePulse {
    pub(super) fn last_for(&self, time: Duration) {
        *locked(&self.0) = Some(Instant::now() + time);
    }

    pub(super) fn is_alive(&self) -> bool {
        locked(&self.0).is_some_and(|until| until > Instant::now())
    }
}

/// A blob that can be served as far as it is here.
pub(super) struct ServableBlob {
    pub(super) blob: BlobRef,
    pub(super) opened: Mutex<OpenBlob>,
    pub(super) groups_done: AtomicU64,
}

impl ServableBlob {
    pub(super) fn new(opened: OpenBlob, groups_done: u64) -> Arc<Self> {
        Arc::new(Self { blob: opened.blob(), opened: Mutex::new(opened), groups_done: groups_done.into() })
    }

    pub(super) fn groups_done(&self) -> u64 {
        self.groups_done.load(Ordering::Acquire)
    }
}

/// A blob that is being fetched, shared by all that need it.
#[derive(Default)]
pub(super) struct SharedFetch {
    /// Stays open between two peers, because opening it reads all that has arrived. Locked while peers are asked.
    partial: tokio::sync::Mutex<Option<PartialBlob>>,
    /// The same file for the devices that fetch from this one.
    pub(super) servable: Mutex<Option<Arc<ServableBlob>>>,
    pub(super) pulse: SourcePulse,
}

impl SharedFetch {
    pub(super) fn servable(&self) -> Option<Arc<ServableBlob>> {
        locked(&self.servable).clone()
    }

    pub(super) fn groups_done(&self) -> u64 {
        self.servable().map_or(0, |servable| servable.groups_done())
    }
}

impl BlobRepository {
    /// Fetches a blob unless it is here, preferably from `first`. Groups that arrived are kept even if the blob stays
    /// incomplete. Waits up to `dropout_max` for a peer whose link has failed.
    pub(super) async fn fetch(
        &self,
        hash: BlobHash,
        bytes: Option<u64>,
        first: Option<DeviceId>,
        dropout_max: Duration,
    ) -> Result<BlobRef, FetchError> {
        if let Some(blob) = self.here(&hash) {
            return Ok(blob);
        }
        let route = self.route(&hash);
        Box::pin(self.on_route(&route, self.fetch_by(&route, hash, bytes, first, dropout_max))).await
    }

    /// The same by a route that other blobs may share.
    pub(super) async fn fetch_by(
        &self,
        route: &FetchRoute,
        hash: BlobHash,
        bytes: Option<u64>,
        first: Option<DeviceId>,
        dropout_max: Duration,
    ) -> Result<BlobRef, FetchError> {
        if let Some(blob) = self.here(&hash) {
            return Ok(blob);
        }

        let flight = self.flight(hash);
        let receiver = BlobReceiver { blobs: self, hash, bytes, flight: &flight, route };
        // Each peer that is asked in vain costs two round trips.
        let first = first.or_else(|| self.inner().store.origin_of(&hash));
        let mut search = BlobSearch::new(self, hash, first, dropout_max);
        loop {
            let mut partial = flight.partial.lock().await;
            if let Some(blob) = self.here(&hash) {
                return Ok(blob);
            }

            if self.ask_around(&receiver, &mut search, &mut partial).await? {
                let partial = partial.take().ok_or_else(lost_partial)?;
                let blob = partial.blob();
                self.blocking(move || partial.finish()).await?;
                self.inner().counters.fetched.fetch_add(1, Ordering::Relaxed);
                return Ok(blob);
            }

            drop(partial);
            if self.here(&hash).is_some() || !search.pause().await {
                return self.here(&hash).ok_or_else(|| search.missing());
            }
        }
    }

    /// Asks the peers for one round. Returns whether all groups have arrived.
    async fn ask_around(
        &self,
        receiver: &BlobReceiver<'_>,
        search: &mut BlobSearch<'_>,
        partial: &mut Option<PartialBlob>,
    ) -> Result<bool, BlobError> {
        let BlobReceiver { hash, flight, route, .. } = *receiver;
        while let Some(choice) = search.next(route.source())
            && self.here(&hash).is_none()
        {
            let peer = choice.peer;
            if self.avoids(hash, peer) {
                search.failed(choice, DeliveryFailure::WrongData, 0)?;
                continue;
            }

            let Err(failure) = receiver.take_groups(choice, search.has_offer(), partial).await else { return Ok(true) };
            if matches!(failure, DeliveryFailure::WrongData) {
                self.inner().counters.refused.fetch_add(1, Ordering::Relaxed);
                tracing::warn!(%peer, blob = %hash, "a device sent wrong data for a blob; asking another one");
                self.avoid(hash, peer);
            }

            if matches!(failure, DeliveryFailure::WrongData | DeliveryFailure::Broken(_)) {
                route.failed(peer);
            }

            search.failed(choice, failure, flight.groups_done())?;
        }
        Ok(false)
    }

    fn flight(&self, hash: BlobHash) -> Arc<SharedFetch> {
        let mut flights = locked(&self.inner().flights);
        flights.retain(|_, flight| flight.strong_count() > 0);
        let flight = flights.get(&hash).and_then(Weak::upgrade).unwrap_or_default();
        flights.insert(hash, Arc::downgrade(&flight));
        flight
    }

    pub(super) fn running_fetch(&self, hash: &BlobHash) -> Option<Arc<SharedFetch>> {
        locked(&self.inner().flights).get(hash).and_then(Weak::upgrade)
    }

    /// The bytes that have arrived of a blob that is being fetched, and its length; both are 0 until a peer has it.
    pub fn arrived(&self, hash: &BlobHash) -> (u64, u64) {
        let Some(servable) = self.running_fetch(hash).and_then(|flight| flight.servable()) else { return (0, 0) };
        ((servable.groups_done() * GROUP_BYTES as u64).min(servable.blob.bytes), servable.blob.bytes)
    }
}
