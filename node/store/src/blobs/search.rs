//! Chooses the next peer to ask for a blob, and decides how long to wait for peers whose link has failed. A search has no
//! deadline: it goes on as long as the blob grows.

use super::error::BlobError;
use super::service::{BlobService, locked};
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
    blobs: &'a BlobService,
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
    bytes_done: u64,
}

impl<'a> BlobSearch<'a> {
    pub(super) fn new(blobs: &'a BlobService, hash: BlobHash, first: Option<DeviceId>, dropout_max: Duration) -> Self {
        let (round, answers, lacking, failing) = Default::default();
        Self { blobs, hash, first, dropout_max, round, answers, lacking, failing, bytes_done: 0 }
    }

    /// The next peer to ask; `None` if no peer is worth waiting for.
    pub(super) async fn next(&mut self) -> Option<DeviceId> {
        loop {
            let linked = self.blobs.inner().network.linked();
            let mut peers = self.first.iter().filter(|first| linked.contains(first)).chain(&linked);
            if let Some(peer) = peers.find(|peer| !self.lacking.contains(peer) && self.round.insert(**peer)) {
                return Some(*peer);
            }
            if !self.is_worth_waiting() {
                return None;
            }
            self.round.clear();
            sleep(ASK_PAUSE).await;
        }
    }

    fn is_worth_waiting(&self) -> bool {
        let down = locked(&self.blobs.inner().down);
        let is_recent = |since: &Instant| since.elapsed() < self.dropout_max;
        self.failing.iter().any(|(peer, since)| is_recent(since) && down.get(peer) != Some(&DisconnectReason::Stopped))
            || down.iter().any(|(peer, down)| {
                !self.answers.contains_key(peer) && matches!(down, DisconnectReason::Since(since) if is_recent(since))
            })
    }

    /// Notes the failure of a peer, after which `bytes_done` bytes are here.
    ///
    /// # Errors
    /// The failure is this device's own.
    pub(super) fn failed(
        &mut self,
        peer: DeviceId,
        failure: DeliveryFailure,
        bytes_done: u64,
    ) -> Result<(), BlobError> {
        let (now, has_grown) = (Instant::now(), bytes_done > self.bytes_done);
        if has_grown {
            self.bytes_done = bytes_done;
            self.failing.values_mut().for_each(|since| *since = now);
        }
        let before = self.failing.remove(&peer);
        let (answer, since) = match failure {
            DeliveryFailure::Own(error) => return Err(error),
            DeliveryFailure::Absent => ("it does not have the blob".to_owned(), None),
            DeliveryFailure::WrongData => ("it sent wrong data".to_owned(), None),
            DeliveryFailure::Busy => ("it is busy".to_owned(), Some(now)),
            DeliveryFailure::Broken(error) => {
                if has_grown || before.is_none() {
                    // Peers that lacked the blob have had time to fetch it.
                    self.round.retain(|other| !self.lacking.contains(other));
                    self.lacking.clear();
                }
                (error.to_string(), before.or(Some(now)))
            }
        };
        match since {
            Some(since) => _ = self.failing.insert(peer, since),
            None => _ = self.lacking.insert(peer),
        }
        self.answers.insert(peer, answer);
        Ok(())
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
