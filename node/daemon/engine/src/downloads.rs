//! Turns the URLs in the `data` of commands into blobs, with one download for the whole cluster. Knows neither HTTP nor
//! tasks.
//!
//! A device that needs a URL asks all connected devices for their [`DownloadState`]. It takes the blob of one that has
//! it, or follows one that is downloading it. Otherwise it downloads, so the data arrives where it is needed. Two devices
//! never both decide that: each claims the URL before it asks, and the one with the higher id withdraws (the one-bit
//! mutual exclusion of Burns and Lamport). A device that may not download asks the others to, one by one. A copy from
//! before the task counts only after the server has confirmed it, which is a download without a body.

mod index;
pub(crate) mod url_data;
mod wire;

pub use wire::fuzz_decode;
pub(crate) use wire::{DownloadError, UrlContent, WantedUrl};

use futures_util::future::join_all;
use index::DownloadIndex;
use rc_node_base::locks::locked;
use rc_node_base::{boxed, clock};
use rc_node_device::policy::PolicyHandle;
use rc_node_driver::attempts::preparation::DownloadProgress;
use rc_node_model::command::data_entry::url_setting;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_runner::download::UrlOpener;
use rc_node_store::blobs::{BlobError, BlobRepository};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_scheduler::DeviceId;
use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::io::InspectReader;
use wire::{DownloadAction, DownloadState, PastInstant, StateStream};

/// Pause before the devices are asked again about a URL that another one has claimed.
const ASK_PAUSE: Duration = Duration::from_millis(100);
/// Time between two reports to those who wait for a download.
const REPORT_PERIOD: Duration = Duration::from_secs(1);

/// The blob of a URL, on this device or on a connected one.
type Located = Result<UrlContent, DownloadError>;

/// The start of a job, in milliseconds since 1970 by the clock of the device that accepted it.
#[derive(Clone, Copy)]
pub(crate) struct JobStart {
    pub(crate) by: DeviceId,
    pub(crate) wall_ms: u64,
}

/// The owner's permission to download.
#[derive(Clone)]
pub(crate) struct DownloadPermit {
    pub(crate) opener: Arc<dyn UrlOpener>,
    /// It covers the tasks of other devices, too.
    pub(crate) for_others: bool,
}

struct DownloadsInner {
    me: DeviceId,
    blobs: BlobRepository,
    network: Arc<dyn PeerNetwork>,
    policy: PolicyHandle,
    permit: Mutex<Option<DownloadPermit>>,
    index: Mutex<DownloadIndex>,
    /// The URLs that somebody waits for.
    searches: Mutex<HashMap<String, watch::Sender<DownloadState>>>,
}

/// The downloads of a node; cheap to clone.
#[derive(Clone)]
pub(crate) struct UrlDownloader(Arc<DownloadsInner>);

impl std::fmt::Debug for UrlDownloader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("UrlDownloader")
    }
}

impl UrlDownloader {
    /// Reads the list of earlier downloads from `file`. Blocks for a moment.
    pub(crate) fn open(
        (me, network): (DeviceId, Arc<dyn PeerNetwork>),
        (blobs, file): (BlobRepository, PathBuf),
        policy: PolicyHandle,
        permit: Option<DownloadPermit>,
    ) -> Self {
        let index = Mutex::new(DownloadIndex::open(file, &|hash| blobs.is_whole(hash)));
        Self(Arc::new(DownloadsInner {
            me,
            blobs,
            network,
            policy,
            permit: permit.into(),
            index,
            searches: Mutex::default(),
        }))
    }

    /// Replaces the permission for further downloads.
    pub(crate) fn set_permit(&self, permit: Option<DownloadPermit>) {
        *locked(&self.0.permit) = permit;
    }

    /// The content of a URL, if it is on this disk.
    fn here(&self, url: &str) -> Option<UrlContent> {
        let content = locked(&self.0.index).get(url)?;
        Some(UrlContent { blob: self.0.blobs.here(&content.blob.hash)?, ..content })
    }

    /// The latest content that this device or one of the `others` has.
    fn newest(&self, url: &str, others: &[(DeviceId, DownloadState)]) -> Option<UrlContent> {
        let theirs = others.iter().filter_map(|(_, state)| match state {
            DownloadState::Ended(located) => located.clone().ok(),
            _ => None,
        });
        theirs.chain(self.here(url)).max_by_key(|content| (content.checked, content.validator.is_some()))
    }

    /// A URL as a job needs it. Without a known start, the server is asked in any case.
    pub(crate) async fn wanted(&self, url: String, token: Option<Vec<u8>>, job: Option<JobStart>) -> WantedUrl {
        if url_setting(&url, "sha256").is_some() {
            return WantedUrl { url, since: None, token };
        }
        let Some(JobStart { by, wall_ms }) = job else {
            return WantedUrl { url, since: Some(PastInstant::now()), token };
        };

        let is_linked = self.0.network.linked().contains(&by);
        let told = if is_linked { rc_node_streams::clock::time_of(&*self.0.network, by).await } else { None };
        let age_ms = told.unwrap_or_else(|| clock::now().wall_ms).saturating_sub(wall_ms);
        WantedUrl { url, since: Some(age_ms.into()), token }
    }

    /// The latest content on any connected device, however old it is.
    async fn last_copy(&self, wanted: &WantedUrl) -> Option<UrlContent> {
        self.newest(&wanted.url, &self.look(&WantedUrl { since: None, ..wanted.clone() }).await)
    }

    /// The same, unless the URL is known to change. It stands in for a server that cannot be asked.
    pub(crate) async fn lasting_copy(&self, wanted: &WantedUrl) -> Option<UrlContent> {
        self.last_copy(wanted).await.filter(|content| !content.is_volatile)
    }

    /// Notes that the content of a URL is on this disk, so that other devices can get it here.
    pub(crate) async fn remember(&self, url: &str, content: UrlContent) {
        if locked(&self.0.index).get(url).as_ref() != Some(&content) {
            let inner = Arc::clone(&self.0);
            let url = url.to_owned();
            let note = move || locked(&inner.index).insert(&url, &content, &|hash| inner.blobs.is_whole(hash));
            // An error means that the node stops.
            drop(tokio::task::spawn_blocking(note).await);
        }
    }

    /// Finds the blob of a URL, and has it downloaded if no connected device has it. A download ends when nobody waits
    /// for it any more. Notes the devices that answered that they cannot download.
    pub(crate) async fn locate(
        &self,
        wanted: &WantedUrl,
        report: &(dyn Fn(DownloadProgress) + Sync),
        unable: &mut Vec<DeviceId>,
    ) -> Located {
        let url = &wanted.url;
        if let Some(content) = self.here(url).filter(|content| wanted.accepts(content)) {
            return Ok(content);
        }

        let mut state = self.search(wanted);
        let own = loop {
            match next_state(&mut state).await {
                DownloadState::Ended(located) => break located,
                state => state.progress().into_iter().for_each(report),
            }
        };

        let mut error = match own {
            Err(error) if error == DownloadError::not_permitted() && wanted.token.is_some() => {
                let message = "on a device that has the secret, run: rc-node allow command,network_access".to_owned();
                return Err(DownloadError::new(ErrorClass::UnsupportedOperation, message));
            }
            Err(error) if error.class == ErrorClass::PermissionDenied && wanted.token.is_none() => error,
            own => return own,
        };

        // All devices try the others in the same order, which differs from URL to URL.
        let mut peers = self.0.network.linked();
        peers.sort_by_cached_key(|peer| {
            *blake3::Hasher::new().update(url.as_bytes()).update(&peer.0).finalize().as_bytes()
        });

        for peer in peers {
            match self.follow(peer, wanted, DownloadAction::Start, report).await {
                Some(Err(other)) if other.is_of_device() => {
                    unable.push(peer);
                    // A device that has tried knows more than one that may not.
                    error = if other == DownloadError::not_permitted() { error } else { other };
                }
                Some(located) => return located,
                None => {}
            }
        }
        Err(error)
    }

    /// Joins this device's search for a URL, or starts it.
    fn search(&self, wanted: &WantedUrl) -> watch::Receiver<DownloadState> {
        let mut searches = locked(&self.0.searches);
        if let Some(state) = searches.get(&wanted.url) {
            return state.subscribe();
        }

        let (state, waiter) = watch::channel(DownloadState::Idle);
        searches.insert(wanted.url.clone(), state.clone());
        let downloads = self.clone();
        let wanted = wanted.clone();
        boxed::spawn(async move {
            let unwanted = async {
                loop {
                    state.closed().await;
                    let mut searches = locked(&downloads.0.searches);
                    if state.is_closed() {
                        break drop(searches.remove(&wanted.url));
                    }
                }
            };
            tokio::select! {
                () = unwanted => {}
                located = downloads.find_or_download(&wanted, &state) => {
                    locked(&downloads.0.searches).remove(&wanted.url);
                    state.send_replace(DownloadState::Ended(located));
                }
            }
        });
        waiter
    }

    async fn find_or_download(&self, wanted: &WantedUrl, state: &watch::Sender<DownloadState>) -> Located {
        // Waiters look at the state periodically, so a change need not wake them.
        let set = |new| {
            state.send_if_modified(|old| {
                *old = new;
                false
            });
        };

        let permit = locked(&self.0.permit).clone();
        let mut claims = permit.is_some();
        loop {
            set(if claims { DownloadState::Claiming } else { DownloadState::Idle });
            let others = self.look(wanted).await;
            let newest = self.newest(&wanted.url, &others);
            if let Some(content) = newest.clone().filter(|content| wanted.accepts(content)) {
                return Ok(content);
            }

            let with = |is_meant: fn(&DownloadState) -> bool| others.iter().find(|(_, state)| is_meant(state));
            let running = with(|state| matches!(state, DownloadState::Running(_)));
            match (running, with(|state| matches!(state, DownloadState::Claiming)), &permit) {
                (Some((peer, _)), ..) => {
                    set(DownloadState::Idle);
                    let report = |progress| set(DownloadState::Following(progress));
                    match self.follow(*peer, wanted, DownloadAction::Follow, &report).await {
                        Some(Ok(content)) => return Ok(content),
                        Some(Err(error)) if !error.is_of_device() => return Err(error),
                        _ => claims = false,
                    }
                }
                (None, Some((lowest, _)), permit) => claims = permit.is_some() && self.0.me < *lowest,
                (None, None, Some(permit)) if claims => {
                    return self
                        .download(permit, wanted, newest, &|progress| set(DownloadState::Running(progress)))
                        .await;
                }
                (None, None, Some(_)) => claims = true,
                (None, None, None) => return Err(DownloadError::not_permitted()),
            }
            set(if claims { DownloadState::Claiming } else { DownloadState::Idle });
            sleep(ASK_PAUSE).await;
        }
    }

    async fn download(
        &self,
        permit: &DownloadPermit,
        wanted: &WantedUrl,
        known: Option<UrlContent>,
        report: &(dyn Fn(DownloadProgress) + Sync),
    ) -> Located {
        let mut progress = DownloadProgress::default();
        report(progress);
        let validator = known.as_ref().and_then(|known| known.validator.as_deref());
        let opened = permit.opener.open(&wanted.url, wanted.token.as_deref(), validator).await;
        let Some(body) = opened.map_err(|error| DownloadError::of(&error))? else {
            let known = known.expect("only a validator can be confirmed");
            let content = UrlContent { checked: Some(PastInstant::now()), ..known };
            self.remember(&wanted.url, content.clone()).await;
            return Ok(content);
        };

        progress.bytes = body.bytes;
        let content = InspectReader::new(body.content, |part| {
            progress.bytes_done += part.len() as u64;
            report(progress);
        });
        let blob = self.0.blobs.put(content, body.bytes, self.0.blobs.bytes_max()).await.map_err(|error| {
            let cause = if let BlobError::Io(error) = &error { error.get_ref() } else { None };
            let own = || DownloadError::new(ErrorClass::ResourceExhausted, error.to_string());
            let error = cause.and_then(|cause| cause.downcast_ref::<TaskError>()).map_or_else(own, DownloadError::of);
            DownloadError { has_begun: true, ..error }
        })?;
        tracing::info!(blob = %blob.hash, bytes = blob.bytes, "downloaded the data of a task");
        let is_volatile =
            body.is_volatile || known.is_some_and(|known| known.is_volatile || known.blob.hash != blob.hash);
        let content = UrlContent { blob, checked: Some(PastInstant::now()), validator: body.validator, is_volatile };
        self.remember(&wanted.url, content.clone()).await;
        Ok(content)
    }

    /// The states of the connected devices that answer, in the order of their ids.
    async fn look(&self, wanted: &WantedUrl) -> Vec<(DeviceId, DownloadState)> {
        let ask = |peer| async move {
            let mut stream = StateStream::ask(&*self.0.network, peer, wanted, DownloadAction::Look).await.ok()?;
            Some((peer, stream.next().await.ok()?))
        };
        let mut peers = self.0.network.linked();
        peers.sort_unstable();
        join_all(peers.into_iter().map(ask)).await.into_iter().flatten().collect()
    }

    /// Waits for the end of another device's search; `None` if it has none, or is lost.
    async fn follow(
        &self,
        peer: DeviceId,
        wanted: &WantedUrl,
        action: DownloadAction,
        report: &(dyn Fn(DownloadProgress) + Sync),
    ) -> Option<Located> {
        let mut stream = StateStream::ask(&*self.0.network, peer, wanted, action).await.ok()?;
        loop {
            match stream.next().await.ok()? {
                DownloadState::Ended(located) => return Some(located),
                state => state.progress().into_iter().for_each(report),
            }
        }
    }

    /// Answers one request of another member, whose kind was already read. Only a member that `may_submit` tasks can
    /// start a download.
    pub(crate) async fn serve(self, peer: DeviceId, stream: Box<dyn PeerStream>, may_submit: bool) {
        if let Err(error) = self.answer(peer, stream, may_submit).await {
            tracing::debug!(%peer, %error, "could not answer another device about a download");
        }
    }

    async fn answer(&self, peer: DeviceId, stream: Box<dyn PeerStream>, may_submit: bool) -> io::Result<()> {
        let (mut stream, wanted, action) = StateStream::accept(stream).await?;
        // Read before the list of downloads, which gets its entry before the search ends.
        let search = locked(&self.0.searches).get(&wanted.url).map(watch::Sender::subscribe);
        let state = search.as_ref().map_or(DownloadState::Idle, |search| search.borrow().clone());
        // The device that asks can have an old copy confirmed.
        let is_idle_look = matches!((action, &state), (DownloadAction::Look, DownloadState::Idle));
        if let Some(content) = self.here(&wanted.url).filter(|content| is_idle_look || wanted.accepts(content)) {
            return self.tell(peer, &mut stream, &DownloadState::Ended(Ok(content))).await;
        }

        let mut search = match (action, search) {
            (DownloadAction::Look, _) => return self.tell(peer, &mut stream, &state).await,
            (DownloadAction::Follow, Some(search)) => search,
            (DownloadAction::Follow, None) => return Ok(()),
            (DownloadAction::Start, _) if may_submit && self.works_for_others().await => self.search(&wanted),
            (DownloadAction::Start, _) => {
                return stream.send(&DownloadState::Ended(Err(DownloadError::not_permitted()))).await;
            }
        };
        loop {
            let state = next_state(&mut search).await;
            self.tell(peer, &mut stream, &state).await?;
            if matches!(state, DownloadState::Ended(_)) {
                return Ok(());
            }
        }
    }

    /// Sends the state of a download, and lets the peer fetch its content.
    async fn tell(&self, peer: DeviceId, stream: &mut StateStream, state: &DownloadState) -> io::Result<()> {
        if let DownloadState::Ended(Ok(content)) = state {
            self.0.blobs.share_with(peer, content.blob.hash);
        }
        stream.send(state).await
    }

    /// Whether the owner lets this device download for others, and lets it work now.
    async fn works_for_others(&self) -> bool {
        locked(&self.0.permit).as_ref().is_some_and(|permit| permit.for_others)
            && self.0.policy.show().await.is_ok_and(|report| report.reasons.is_empty())
    }
}

/// The state of a search when it has ended, or else after a while.
async fn next_state(search: &mut watch::Receiver<DownloadState>) -> DownloadState {
    let is_lost = matches!(timeout(REPORT_PERIOD, search.changed()).await, Ok(Err(_)));
    let state = search.borrow().clone();
    if is_lost && !matches!(state, DownloadState::Ended(_)) {
        let message = "the node is stopping".to_owned();
        return DownloadState::Ended(Err(DownloadError::new(ErrorClass::Preempted, message)));
    }
    state
}
