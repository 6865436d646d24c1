//! The source of a blob, or of all members of a list, and the move to a faster one.
//!
//! Each device minds only its own link. While that is slow, it asks its peers for offers, and takes one from a peer that
//! it knows to be faster. Otherwise it tries an unmeasured peer with groups that it needs anyway, and returns unless
//! that one is much faster.

use super::fetch::SourcePulse;
use super::receive::request;
use super::service::{BlobService, locked};
use super::wire::{ChainKey, GetAnswer, GetManner, GetTerms, SourceOffer};
use futures_util::future::join_all;
use rc_scheduler::{BlobHash, DeviceId};
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// Pause between two looks at the rate.
const LOOK_PAUSE: Duration = Duration::from_millis(125);
/// A transfer that ends within this time stays with its source.
const REST_TIME_MIN: Duration = Duration::from_millis(500);
/// Pause after an inquiry; it doubles each time.
const INQUIRY_PAUSE_FIRST: Duration = Duration::from_secs(1);
const INQUIRY_PAUSE_MAX: Duration = Duration::from_secs(30);
/// Pause after a trial in vain, which has disturbed the chain.
const TRIAL_PAUSE: Duration = Duration::from_secs(8);
/// A peer that takes longer for its offer is no fast source.
const INQUIRY_TIME_MAX: Duration = Duration::from_secs(1);
/// Peers that one inquiry asks.
const INQUIRED_MAX: usize = 16;
/// Unmeasured peers that one transfer tries.
const TRIALS_MAX: usize = 3;

/// A peer, and how to ask it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SourceChoice {
    pub(super) peer: DeviceId,
    pub(super) manner: GetManner,
    /// See [`GetTerms::passed`].
    pub(super) passed: u8,
}

impl SourceChoice {
    pub(super) const fn plain(peer: DeviceId) -> Self {
        Self { peer, manner: GetManner::Plain, passed: 0 }
    }

    pub(super) const fn referred(peer: DeviceId) -> Self {
        Self { peer, manner: GetManner::Referred, passed: 0 }
    }

    /// Takes an offer in spite of the peer's other fetchers.
    pub(super) const fn taking(peer: DeviceId, offer: &SourceOffer) -> Self {
        Self { peer, manner: GetManner::Plain, passed: offer.newest }
    }
}

#[derive(Default)]
struct RouteState {
    /// The peer that is asked first.
    source: Option<SourceChoice>,
    /// The latest stream; `None` if its peer is an older version, which takes a move for a failed copy.
    receiving: Option<(SourceChoice, BlobHash)>,
}

/// The way by which a blob or list comes here, shared by all that need it.
pub(super) struct FetchRoute {
    pub(super) key: ChainKey,
    /// Alive while one of its streams receives groups, or signs of life.
    pub(super) pulse: SourcePulse,
    /// Bytes of the members that are still missing.
    pub(super) members_left: AtomicU64,
    state: Mutex<RouteState>,
    /// Tells the streams which peer to leave.
    pub(super) left: watch::Sender<Option<DeviceId>>,
    /// Locked by the caller that looks for a faster source.
    steering: tokio::sync::Mutex<()>,
}

impl FetchRoute {
    pub(super) fn source(&self) -> Option<SourceChoice> {
        locked(&self.state).source
    }

    /// Notes that a peer serves a blob. It is asked first from now on, unless it only fills a gap of a faster one.
    pub(super) fn admitted(&self, blobs: &BlobService, choice: SourceChoice, hash: BlobHash, is_old: bool) {
        let mut state = locked(&self.state);
        if state.source.is_none_or(|source| !blobs.inner().links.is_faster(source.peer, choice.peer)) {
            state.source = Some(choice);
        }
        state.receiving = (!is_old).then_some((choice, hash));
    }

    /// Stops asking a peer first.
    pub(super) fn failed(&self, peer: DeviceId) {
        locked(&self.state).source.take_if(|source| source.peer == peer);
    }

    fn change(&self, from: DeviceId, to: SourceChoice) {
        *locked(&self.state) = RouteState { source: Some(to), receiving: None };
        self.left.send_replace(Some(from));
    }
}

impl BlobService {
    /// The route of a blob or list.
    pub(super) fn route(&self, hash: &BlobHash) -> Arc<FetchRoute> {
        let key = ChainKey::of(hash);
        let mut routes = locked(&self.inner().routes);
        routes.retain(|_, route| route.strong_count() > 0);
        let route = routes.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let (pulse, members_left, state, left, steering) = Default::default();
            Arc::new(FetchRoute { key, pulse, members_left, state, left, steering })
        });
        routes.insert(key, Arc::downgrade(&route));
        route
    }

    /// Runs the fetches of a route, and looks for a faster source meanwhile.
    pub(super) async fn on_route<T>(&self, route: &FetchRoute, fetches: impl Future<Output = T>) -> T {
        tokio::select! {
            biased;
            fetched = fetches => fetched,
            never = self.steer(route) => match never {},
        }
    }

    async fn steer(&self, route: &FetchRoute) -> Infallible {
        let _steering = route.steering.lock().await;
        let links = &self.inner().links;
        let (mut due, mut pause, mut trials) = (Instant::now(), INQUIRY_PAUSE_FIRST, 0);
        // The peer that is on trial, and the source before it.
        let mut trial: Option<(DeviceId, SourceChoice)> = None;
        loop {
            sleep(LOOK_PAUSE).await;
            if let Some((tried, before)) = trial.take_if(|(tried, _)| links.rate(*tried).is_some())
                && !links.is_faster(tried, before.peer)
            {
                // The earlier source may have fallen behind meanwhile.
                route.change(tried, SourceChoice { manner: GetManner::Referred, ..before });
                due = Instant::now() + TRIAL_PAUSE;
            }
            let Some((source, hash)) = locked(&route.state).receiving.filter(|_| Instant::now() >= due) else {
                continue;
            };
            let Some((rate, load_max)) = links.rate(source.peer).zip(links.replacement_load_max(source.peer)) else {
                continue;
            };
            let (done, bytes) = self.arrived(&hash);
            let rest = route.members_left.load(Ordering::Relaxed).max(bytes - done);
            if (rest as f64) < rate as f64 * REST_TIME_MIN.as_secs_f64() {
                continue;
            }
            let is_faster = |peer: DeviceId| links.is_faster(peer, source.peer);
            let may_try = |peer: DeviceId| trials < TRIALS_MAX && links.rate(peer).is_none();
            let mut peers = self.inner().network.linked();
            peers.retain(|peer| (is_faster(*peer) || may_try(*peer)) && !self.avoids(hash, *peer));
            let offers = self.offers(peers, route.key, hash).await;
            // A device at the beginning of a chain does not depend on a slow one before it.
            let is_downstream = |peer: &DeviceId| offers.iter().any(|(_, offer)| offer.fetchers.contains(peer));
            let allowed = offers.iter().filter(|(_, offer)| offer.load <= load_max);
            let best =
                allowed.min_by_key(|(peer, offer)| (!is_faster(*peer), offer.load, is_downstream(peer))).cloned();
            // The source may have proved to be fast during the inquiry.
            let is_wanted = |offer: &SourceOffer| links.replacement_load_max(source.peer) >= Some(offer.load);
            if let Some((peer, offer)) = best.filter(|(_, offer)| is_wanted(offer)) {
                if !is_faster(peer) {
                    trials += 1;
                    trial = Some((peer, source));
                }
                route.change(source.peer, SourceChoice::taking(peer, &offer));
            }
            (due, pause) = (Instant::now() + pause, (pause * 2).min(INQUIRY_PAUSE_MAX));
        }
    }

    /// The offers of those peers that are ahead of this device.
    async fn offers(&self, mut peers: Vec<DeviceId>, key: ChainKey, hash: BlobHash) -> Vec<(DeviceId, SourceOffer)> {
        // In a large cluster, each blob has other candidates.
        peers.sort_by_key(|peer| peer.0[0] ^ hash.0[0]);
        let ask =
            |peer| async move { Some((peer, timeout(INQUIRY_TIME_MAX, self.inquire(peer, key, hash)).await.ok()??)) };
        join_all(peers.into_iter().take(INQUIRED_MAX).map(ask)).await.into_iter().flatten().collect()
    }

    async fn inquire(&self, peer: DeviceId, key: ChainKey, hash: BlobHash) -> Option<SourceOffer> {
        let groups_done = self.running_fetch(&hash).map_or(0, |flight| flight.groups_done());
        let terms = GetTerms { key, manner: GetManner::Inquiry, passed: 0, groups_done };
        match request(self, peer, hash, terms, false).await {
            Ok((_, GetAnswer::Offer(offer))) => Some(offer),
            _ => None,
        }
    }
}
