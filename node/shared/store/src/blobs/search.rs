//! Chooses the next peer to ask for a blob, and decides how long to wait for peers whose link has failed. A search has no
//! deadline: it goes on as long as the blob grows.
//!
//! A source that has served others makes an offer and names them. They are asked next, and the offer is taken only if
//! no peer serves without one.

use super::repository::BlobRepository;
use super::route::SourceChoice;
use super::wire::{GetManner, SourceOffer};
use rc_node_base::blobs::BlobError;
use rc_node_base::locks::locked;
use rc_scheduler::{BlobHash, DeviceId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the node's own transfers wait for a lost link. A longer wait would keep a slot from other work.
pub(super) const DROPOUT_MAX: Duration = Duration::from_secs(10);
/// The same for a reader, which would have to start again: long enough for a router to restart.
pub(super) const READER_DROPOUT_MAX: Duration = Duration::from_secs(60);
/// Pause before a peer that was busy or out of reach is asked again.
pub(super) const ASK_PAUSE: Duration = Duration::from_millis(500);
/// Peers whose answers an error repeats.
const ANSWERS_SHOWN: usize = 8;

/// Why a peer is not connected.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DisconnectReason {
    /// Its link was lost at this time, and may return at any moment.
    Since(Instant),
    /// Its node has stopped.
    Stopped,
}

/// Why a peer did not deliver the whole blob.
pub(super) enum DeliveryFailure {
    /// It does not have the blob.
    Absent,
    /// It sent data that does not match the hash.
    WrongData,
    /// It serves too many others.
    Busy,
    /// It would rather have its other fetchers pass the blob on.
    Referred(SourceOffer),
    /// This device has ended the stream in order to choose its source again.
    Moved,
    /// The stream broke or stalled.
    Broken(std::io::Error),
    /// This device itself failed, so another peer cannot help.
    Own(BlobError),
}

impl From<std::io::Error> for DeliveryFailure {
    fn from(error: std::io::Error) -> Self {
        Self::Broken(error)
    }
}

impl From<BlobError> for DeliveryFailure {
    fn from(error: BlobError) -> Self {
        Self::Own(error)
    }
}

/// A failed fetch.
#[derive(Debug)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct FetchError {
    pub error: BlobError,
    /// The peers that certainly cannot provide the blob. Any other member may have it.
    pub lacking: BTreeSet<DeviceId>,
}

impl From<BlobError> for FetchError {
    fn from(error: BlobError) -> Self {
        Self { error, lacking: BTreeSet::new() }
    }
}

/// One caller's search for a blob.
pub(super) struct BlobSearch<'a> {
    blobs: &'a BlobRepository,
    hash: BlobHash,
    first: Option<DeviceId>,
    dropout_max: Duration,
    /// The peers that were asked since the last pause.
    round: BTreeSet<DeviceId>,
    /// The last answer of each peer, in words.
    answers: BTreeMap<DeviceId, String>,
    lacking: BTreeSet<DeviceId>,
    /// The peers that may have the blob, each with the time of its first failure since the blob last grew.
    failing: BTreeMap<DeviceId, Instant>,
    groups_done: u64,
    /// The offers of this round that were not taken yet.
    offers: Vec<(DeviceId, SourceOffer)>,
    /// The fetchers that offers have named, the next one last.
    referrals: Vec<DeviceId>,
    /// The peers to which a referral would lead in vain in this round.
    followed: BTreeSet<DeviceId>,
    /// The source that this device has just left.
    left: Option<DeviceId>,
    /// The peers that have failed after an offer.
    withdrawn: BTreeSet<DeviceId>,
}

impl<'a> BlobSearch<'a> {
    pub(super) fn new(
        blobs: &'a BlobRepository,
        hash: BlobHash,
        first: Option<DeviceId>,
        dropout_max: Duration,
    ) -> Self {
        let (round, answers, lacking, failing, offers, referrals, followed, withdrawn) = Default::default();
        Self {
            blobs,
            hash,
            first,
            dropout_max,
            round,
            answers,
            lacking,
            failing,
            groups_done: 0,
            offers,
            referrals,
            followed,
            left: None,
            withdrawn,
        }
    }

    /// The next peer to ask, beginning with the `source` of the route; `None` at the end of a round.
    pub(super) fn next(&mut self, source: Option<SourceChoice>) -> Option<SourceChoice> {
        let linked = self.blobs.inner().network.linked();
        let links = &self.blobs.inner().links;
        let offers = &self.offers;
        let is_too_slow =
            |peer: &DeviceId| offers.iter().any(|(source, offer)| links.replaces(*source, offer.load, *peer));
        let is_unasked =
            |peer: &DeviceId| linked.contains(peer) && !self.lacking.contains(peer) && !self.round.contains(peer);

        let choice = source.filter(|source| is_unasked(&source.peer)).or_else(|| {
            let may_serve =
                |peer: &DeviceId| linked.contains(peer) && !self.failing.contains_key(peer) && !is_too_slow(peer);
            let mut referrals = std::iter::from_fn(|| self.referrals.pop());
            referrals.find(|peer| may_serve(peer) && self.followed.insert(*peer)).map(SourceChoice::referred)
        });

        let mut peers = self.first.iter().chain(&linked).filter(|peer| is_unasked(peer) && !is_too_slow(peer));
        if let Some(choice) = choice.or_else(|| peers.next().copied().map(SourceChoice::plain)) {
            self.round.insert(choice.peer);
            return Some(choice);
        }

        // The end of a chain comes first, because its beginning may lie behind a slow link.
        let is_upstream = |offer: &SourceOffer| offers.iter().any(|(peer, _)| offer.fetchers.contains(peer));
        let rank = |(peer, offer): &(DeviceId, SourceOffer)| (is_too_slow(peer), is_upstream(offer), offer.load);
        let (best, _) = offers.iter().enumerate().min_by_key(|(_, offer)| rank(offer))?;
        let (peer, offer) = self.offers.remove(best);
        Some(SourceChoice::taking(peer, &offer))
    }

    /// Whether a peer would serve the blob if no other one does.
    pub(super) const fn has_offer(&self) -> bool {
        !self.offers.is_empty()
    }

    /// Waits for the next round; `false` if no peer is worth waiting for.
    pub(super) async fn pause(&mut self) -> bool {
        let goes_on = self.is_worth_waiting();
        if goes_on {
            self.round.clear();
            self.followed.clear();
            sleep(ASK_PAUSE).await;
        }
        goes_on
    }

    fn is_worth_waiting(&self) -> bool {
        let down = locked(&self.blobs.inner().down);
        let is_recent = |since: &Instant| since.elapsed() < self.dropout_max;
        self.failing.iter().any(|(peer, since)| is_recent(since) && down.get(peer) != Some(&DisconnectReason::Stopped))
            || down.iter().any(|(peer, down)| {
                !self.answers.contains_key(peer) && matches!(down, DisconnectReason::Since(since) if is_recent(since))
            })
    }

    /// Notes the failure of a peer, after which `groups_done` groups are here.
    ///
    /// # Errors
    /// The failure is this device's own.
    pub(super) fn failed(
        &mut self,
        choice: SourceChoice,
        failure: DeliveryFailure,
        groups_done: u64,
    ) -> Result<(), BlobError> {
        let peer = choice.peer;
        let now = Instant::now();
        let has_grown = groups_done > self.groups_done;
        if has_grown {
            self.groups_done = groups_done;
            self.failing.values_mut().for_each(|since| *since = now);
        }

        let before = self.failing.remove(&peer);
        self.lacking.remove(&peer);
        let is_news = has_grown || (before.is_none() && matches!(failure, DeliveryFailure::Broken(_)));
        let (answer, since) = match failure {
            DeliveryFailure::Own(error) => return Err(error),
            DeliveryFailure::Referred(offer) => {
                self.offered(choice, offer);
                return Ok(());
            }
            DeliveryFailure::Moved => {
                self.left = Some(peer);
                self.round.clear();
                self.offers.clear();
                self.lacking.clear();
                self.followed.clear();
                return Ok(());
            }
            DeliveryFailure::Absent => ("it does not have the blob".to_owned(), None),
            DeliveryFailure::WrongData => ("it sent wrong data".to_owned(), None),
            DeliveryFailure::Busy => ("it is busy".to_owned(), Some(now)),
            DeliveryFailure::Broken(error) => (error.to_string(), before.or(Some(now))),
        };

        if is_news || (choice.passed > 0 && self.withdrawn.insert(peer)) {
            // Peers that lacked the blob have had time to fetch it.
            self.round.retain(|other| !self.lacking.contains(other));
            self.followed.retain(|other| !self.lacking.contains(other));
            self.lacking.clear();
        }

        if choice.manner == GetManner::Referred || has_grown {
            self.followed.insert(peer);
        }

        match since {
            Some(since) => _ = self.failing.insert(peer, since),
            None => _ = self.lacking.insert(peer),
        }

        self.answers.insert(peer, answer);
        Ok(())
    }

    fn offered(&mut self, choice: SourceChoice, offer: SourceOffer) {
        if let Some(newest) = offer.fetchers.last()
            && choice.passed > 0
        {
            // Another device has taken the earlier offer first, and so has a source now.
            self.followed.remove(newest);
        }
        self.followed.insert(choice.peer);
        self.referrals.extend(&offer.fetchers);
        // A move that is refused leaves the chain as it was.
        self.referrals.extend(self.left.take());
        self.offers.retain(|(peer, _)| *peer != choice.peer);
        self.offers.push((choice.peer, offer));
    }

    /// The error of a search that has ended without the blob.
    pub(super) fn missing(self) -> FetchError {
        let why = self.answers.iter().take(ANSWERS_SHOWN).map(|(peer, answer)| format!("; {peer}: {answer}")).collect();
        FetchError {
            error: BlobError::Missing { hash: self.hash, asked: self.answers.len(), why },
            lacking: self.lacking,
        }
    }
}
