//! The source of a blob, or of all members of a list, and the move to a faster one.
//!
//! Each device minds only its own link. While that is slow, it asks its peers for offers, and takes one from a peer that
//! it knows to be faster. Otherwise it tries an unmeasured peer with groups that it needs anyway, and returns unless
//! that one is much faster. A source that sends nothing at all gives way to the first peer that makes an offer.

use super::fetch::SourcePulse;
use super::receive::request;
use super::repository::BlobRepository;
use super::wire::{ChainKey, GetAnswer, GetManner, GetTerms, SourceOffer};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use rc_node_base::locks::locked;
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
/// Both pauses end when the rate falls to this fraction of its best.
const COLLAPSE_FACTOR: u64 = 8;
/// A peer that takes longer for its offer is no fast source.
const INQUIRY_TIME_MAX: Duration = Duration::from_secs(1);
/// Other peers are asked if a source does not answer within this time, or then sends neither data nor a sign of life.
const ANSWER_PATIENCE: Duration = Duration::from_millis(500);
const SILENCE_PATIENCE: Duration = Duration::from_secs(3);
/// Peers that one inquiry asks.
const INQUIRED_MAX: usize = 16;
/// Unmeasured peers that one transfer tries in vain.
const TRIALS_MAX: usize = 2;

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
    /// The latest stream.
    receiving: Option<(SourceChoice, BlobHash)>,
    /// The open requests, each with the time from which its peer counts as silent.
    asked: Vec<(DeviceId, BlobHash, Instant)>,
}

/// A request on a route, until it is dropped.
pub(super) struct OpenRequest<'a>(&'a FetchRoute, BlobHash);

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        locked(&self.0.state).asked.retain(|(_, hash, _)| *hash != self.1);
    }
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

    pub(super) fn ask(&self, choice: SourceChoice, hash: BlobHash) -> OpenRequest<'_> {
        // A peer in a chain answers only when it has a group.
        let patience = if choice.manner == GetManner::Referred { SILENCE_PATIENCE } else { ANSWER_PATIENCE };
        locked(&self.state).asked.push((choice.peer, hash, Instant::now() + patience));
        OpenRequest(self, hash)
    }

    pub(super) fn heard(&self, peer: DeviceId) {
        let mut state = locked(&self.state);
        state.asked.iter_mut().filter(|it| it.0 == peer).for_each(|(.., due)| *due = Instant::now() + SILENCE_PATIENCE);
    }

    fn silent_request(&self) -> Option<(DeviceId, BlobHash, Instant)> {
        locked(&self.state).asked.iter().copied().find(|(.., due)| *due <= Instant::now())
    }

    /// Notes that a peer serves a blob. It is asked first from now on, unless it only fills a gap of a faster one.
    pub(super) fn admitted(&self, blobs: &BlobRepository, choice: SourceChoice, hash: BlobHash) {
        let mut state = locked(&self.state);
        if state.source.is_none_or(|source| !blobs.inner().links.is_faster(source.peer, choice.peer)) {
            state.source = Some(choice);
        }
        state.receiving = Some((choice, hash));
    }

    /// Stops asking a peer first.
    pub(super) fn failed(&self, peer: DeviceId) {
        locked(&self.state).source.take_if(|source| source.peer == peer);
    }

    fn change(&self, from: DeviceId, to: SourceChoice) {
        let mut state = locked(&self.state);
        state.source = Some(to);
        state.receiving = None;
        self.left.send_replace(Some(from));
    }
}

impl BlobRepository {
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
        let mut due = Instant::now();
        let mut pause = INQUIRY_PAUSE_FIRST;
        let mut trials_left = TRIALS_MAX;
        let mut silence_due = due;
        let mut silence_pause = pause;
        let mut best = 0;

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
                trials_left = trials_left.saturating_sub(1);
            }

            if let Some(request @ (silent, hash, _)) = route.silent_request()
                && Instant::now() >= silence_due
            {
                let other = self.first_offer(route.key, hash, silent).await;
                if let Some(other) = other
                    && route.silent_request() == Some(request)
                {
                    route.change(silent, other);
                    trial = None;
                }
                silence_due = Instant::now() + silence_pause;
                silence_pause = (silence_pause * 2).min(INQUIRY_PAUSE_MAX);
            }

            let receiving = locked(&route.state).receiving;
            if let Some(rate) = receiving.and_then(|(source, _)| links.rate(source.peer)) {
                (due, best) =
                    if rate < best / COLLAPSE_FACTOR { (Instant::now(), rate) } else { (due, best.max(rate)) };
            }

            let receiving = receiving.filter(|_| Instant::now() >= due);
            let Some((source, hash)) = receiving.filter(|(source, hash)| self.is_slow(route, source.peer, hash)) else {
                continue;
            };

            if let Some(better) = self.better_source(route.key, hash, source.peer, trials_left > 0).await {
                trial = links.rate(better.peer).is_none().then_some((better.peer, source));
                route.change(source.peer, better);
            }

            due = Instant::now() + pause;
            pause = (pause * 2).min(INQUIRY_PAUSE_MAX);
        }
    }

    /// Whether a blob is arriving so slowly that another source is worth looking for.
    fn is_slow(&self, route: &FetchRoute, source: DeviceId, hash: &BlobHash) -> bool {
        let links = &self.inner().links;
        let (done, bytes) = self.arrived(hash);
        let rest = route.members_left.load(Ordering::Relaxed).max(bytes - done);
        let takes_long = |rate: u64| rest as f64 >= rate as f64 * REST_TIME_MIN.as_secs_f64();
        done < bytes && links.replacement_load_max(source).is_some() && links.rate(source).is_some_and(takes_long)
    }

    /// A peer that is ahead of this device and faster than `source`, or else one that is not measured.
    async fn better_source(
        &self,
        key: ChainKey,
        hash: BlobHash,
        source: DeviceId,
        may_try: bool,
    ) -> Option<SourceChoice> {
        let links = &self.inner().links;
        let mut peers = self.inner().network.linked();
        peers.retain(|peer| links.is_faster(*peer, source) || (may_try && links.rate(*peer).is_none()));
        peers.retain(|peer| !self.avoids(hash, *peer));
        // In a large cluster, each blob has other candidates.
        peers.sort_by_key(|peer| peer.0[0] ^ hash.0[0]);

        let ask =
            |peer| async move { Some((peer, timeout(INQUIRY_TIME_MAX, self.inquire(peer, key, hash)).await.ok()??)) };
        let offers: Vec<_> =
            join_all(peers.into_iter().take(INQUIRED_MAX).map(ask)).await.into_iter().flatten().collect();
        // The source may have proved to be fast during the inquiry.
        let load_max = links.replacement_load_max(source)?;

        // Trials go to the beginning of a chain, which depends on no slow device, and where they take turns.
        let is_downstream = |peer: &DeviceId| offers.iter().any(|(_, offer)| offer.fetchers.contains(peer));
        let is_faster = |peer: &DeviceId| links.is_faster(*peer, source);
        let allowed =
            offers.iter().filter(|(peer, offer)| offer.load <= load_max && (is_faster(peer) || !is_downstream(peer)));
        let (peer, offer) = allowed.min_by_key(|(peer, offer)| (!is_faster(peer), offer.load))?;
        Some(SourceChoice::taking(*peer, offer))
    }

    /// The first peer, other than `silent`, to say that it is ahead of this device.
    async fn first_offer(&self, key: ChainKey, hash: BlobHash, silent: DeviceId) -> Option<SourceChoice> {
        let mut peers = self.inner().network.linked();
        peers.retain(|peer| *peer != silent && !self.avoids(hash, *peer));
        peers.sort_by_key(|peer| peer.0[0] ^ hash.0[0]);
        let ask = |peer| async move { Some(SourceChoice::taking(peer, &self.inquire(peer, key, hash).await?)) };
        let answers: FuturesUnordered<_> = peers.into_iter().take(INQUIRED_MAX).map(ask).collect();
        timeout(INQUIRY_TIME_MAX, answers.filter_map(std::future::ready).next()).await.ok()?
    }

    /// The offer of a peer, if it is ahead of this device.
    async fn inquire(&self, peer: DeviceId, key: ChainKey, hash: BlobHash) -> Option<SourceOffer> {
        let groups_done = || self.running_fetch(&hash).map(|flight| flight.groups_done());
        let terms = GetTerms { key, manner: GetManner::Inquiry, passed: 0, groups_done: groups_done()? };
        let (_, GetAnswer::Offer(offer)) = request(self, peer, hash, terms, false).await.ok()? else { return None };
        // A peer that fetches from this device has not overtaken it, but may have got a group since the question.
        (u64::from(offer.groups_done) > groups_done()?).then_some(offer)
    }
}
