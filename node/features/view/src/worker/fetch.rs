//! Gets answers and content for one command: from this device's copy, from other workers, or from the origin. If nobody has
//! them, it waits for the origin.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_scheduler::{BlobHash, DeviceId};
use tokio::time::Instant;

use super::CommandState;
use super::links::LINK_CHECK_PERIOD;
use crate::facts::{ViewAnswer, ViewFact, ViewQuestion};
use crate::wire::{ViewFailure, ViewReply, ViewRequest};

/// While the origin is offline, the other devices are asked again after this time.
const SEARCH_PERIOD: Duration = Duration::from_secs(15);
/// The first pause before the origin is asked again. It may not have seen the lease yet.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
/// A prefetch asks for about so many bytes at once. A command that needs a part of them waits for all.
const BATCH_BYTES: u64 = 1 << 20;
/// The size that a listing is assumed to have.
const LISTING_BYTES: u64 = 16 << 10;
/// The batches of a prefetch that are under way.
const BATCHES_AHEAD: usize = 3;

/// Paces the attempts to get something from devices that do not answer.
struct RetryPace {
    pause: Duration,
    searched_at: Option<Instant>,
}

impl RetryPace {
    const fn new() -> Self {
        Self { pause: FIRST_PAUSE, searched_at: None }
    }

    /// Whether it is time to ask all members.
    fn may_search(&mut self) -> bool {
        let is_due = self.searched_at.is_none_or(|searched_at| searched_at.elapsed() >= SEARCH_PERIOD);
        if is_due {
            self.searched_at = Some(Instant::now());
        }
        is_due
    }

    async fn wait(&mut self) {
        tokio::time::sleep(self.pause).await;
        self.pause = (2 * self.pause).min(4 * LINK_CHECK_PERIOD);
    }
}

impl CommandState {
    /// Sends a request to the origin, or to all members while the origin is offline, until `is_done` holds.
    pub(super) async fn learn(
        self: &Arc<Self>,
        request: &ViewRequest,
        is_done: impl Fn() -> bool,
    ) -> Result<(), ViewFailure> {
        let mut pace = RetryPace::new();
        while !is_done() {
            let mut replies =
                vec![self.links.request_with_notice(self.links.origin(), request, &|| self.note_asking()).await?];
            if !self.links.is_linked(self.links.origin()) && pace.may_search() {
                let members = self.links.other_members().into_iter();
                let asked = Vec::from_iter(members.map(|member| self.links.request(member, request)));
                replies.extend(join_all(asked).await.into_iter().flatten());
            }

            for reply in replies {
                self.take_reply(reply)?;
            }
            if !is_done() {
                pace.wait().await;
            }
        }
        Ok(())
    }

    fn take_reply(self: &Arc<Self>, reply: ViewReply) -> Result<(), ViewFailure> {
        let facts = match reply {
            ViewReply::Facts(facts) => self.copy.merge(facts)?,
            ViewReply::Opened { shell, facts, workers } => {
                *locked(&self.copy.workers) = workers;
                let facts = self.copy.merge(facts)?;
                self.copy.set_shell(shell);
                facts
            }
            _ => return Ok(()),
        };
        self.prefetch(&facts);
        Ok(())
    }

    pub(super) async fn answer(self: &Arc<Self>, question: &ViewQuestion) -> Result<ViewAnswer, ViewFailure> {
        loop {
            if let Some(answer) = self.copy.record.answer(question) {
                return Ok(answer);
            }
            let request = ViewRequest::Ask(question.clone());
            let learned = self.learn(&request, || self.copy.record.answer(question).is_some());
            self.waiting_for(Some(question.path()), learned).await?;
        }
    }

    /// Calls `read` until it finds the content in the store, and fetches the content in between. It belongs to `path`.
    pub(super) async fn with_content<T>(
        &self,
        hash: BlobHash,
        path: &Path,
        mut read: impl FnMut() -> Option<T>,
    ) -> Result<T, ViewFailure> {
        loop {
            if let Some(value) = read() {
                return Ok(value);
            }
            self.waiting_for(Some(path), self.obtain(hash)).await?;
        }
    }

    async fn obtain(&self, hash: BlobHash) -> Result<(), ViewFailure> {
        let _claim = match self.copy.claim(hash) {
            Ok(claim) => claim,
            Err(other_fetch) => {
                other_fetch.cancelled().await;
                return Ok(());
            }
        };

        let mut pace = RetryPace::new();
        loop {
            let fetched = self.fetch_from_usual_sources(vec![hash]).await;
            let is_origin_useless = fetched.is_err() || !self.links.is_linked(self.links.origin());
            if !self.store().has(hash) && is_origin_useless && pace.may_search() {
                self.fetch_from(self.links.other_members(), vec![hash]).await?;
            }

            if self.store().has(hash) {
                return Ok(());
            }
            fetched?;
            pace.wait().await;
        }
    }

    /// Other workers come first, which spares the origin's battery and its link.
    async fn fetch_from_usual_sources(&self, hashes: Vec<BlobHash>) -> Result<(), ViewFailure> {
        let mut devices = locked(&self.copy.workers).clone();
        if self.links.origin() == self.links.hub.me() {
            devices.clear();
        }
        devices.push(self.links.origin());
        self.fetch_from(devices, hashes).await
    }

    /// Asks each device in turn for the content that is still missing.
    async fn fetch_from(&self, devices: Vec<DeviceId>, mut hashes: Vec<BlobHash>) -> Result<(), ViewFailure> {
        for device in devices {
            hashes.retain(|hash| !self.store().has(*hash));
            if !hashes.is_empty() {
                self.links.request(device, &ViewRequest::Fetch(hashes.clone())).await?;
            }
        }
        Ok(())
    }

    /// Fetches the content of facts in the background, until the command ends.
    fn prefetch(self: &Arc<Self>, facts: &[ViewFact]) {
        let batches = self.missing_batches(facts);
        let fetchers = batches.len().min(BATCHES_AHEAD);
        let queue = Arc::new(Mutex::new(batches.into_iter()));

        for _ in 0..fetchers {
            let state = Arc::clone(self);
            let queue = Arc::clone(&queue);
            boxed::spawn(async move {
                let next_batch = || locked(&queue).next();
                while let Some(batch) = next_batch() {
                    state.ending.run_until_cancelled(state.prefetch_batch(batch)).await;
                }
            });
        }
    }

    /// Divides the missing content into batches, up to half of the store's size.
    fn missing_batches(&self, facts: &[ViewFact]) -> Vec<Vec<BlobHash>> {
        let mut batches: Vec<Vec<BlobHash>> = Vec::new();
        let mut all_bytes = 0;
        for (_, answer) in facts {
            let Some(hash) = answer.content().filter(|hash| !self.store().has(*hash)) else { continue };
            if all_bytes > self.store().bytes_max() / 2 {
                break;
            }

            match batches.get_mut((all_bytes / BATCH_BYTES) as usize) {
                Some(batch) => batch.push(hash),
                None => batches.push(vec![hash]),
            }
            all_bytes += if let ViewAnswer::Piece { bytes, .. } = answer { *bytes } else { LISTING_BYTES };
        }
        batches
    }

    async fn prefetch_batch(&self, batch: Vec<BlobHash>) {
        let mut hashes = Vec::new();
        let mut claims = Vec::new();
        for hash in batch {
            if let Ok(claim) = self.copy.claim(hash) {
                hashes.push(hash);
                claims.push(claim);
            }
        }

        // The command gets the error if it needs the content.
        drop(self.fetch_from_usual_sources(hashes).await);
    }
}
