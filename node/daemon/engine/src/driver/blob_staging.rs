//! Handles data that is too large for facts on the device that runs a task: fetches it before an attempt starts, and
//! stores and copies results before the end is reported. The scheduler does not see this; to it, attempts just start
//! and end later, and report their transfers meanwhile.

use super::attempts;
use super::log_fields::name_of;
use super::placeholders::{self, PayloadError};
use super::task_blobs;
use crate::checkpoints::has_checkpoints;
use crate::downloads::url_data::UrlTransfers;
use crate::downloads::{DownloadProgress, JobStart, UrlDownloader};
use crate::secrets::SecretDistributor;
use rc_node_base::text::mentions;
use rc_node_base::units::show_size;
use rc_node_base::{boxed, clock};
use rc_node_checkpoint::CheckpointRepository;
use rc_node_handler::CpuDemandReporter;
use rc_node_model::conventions::blobs_read;
use rc_node_model::secrets::TaskApproval;
use rc_node_store::blobs::{BlobError, BlobRepository, BodyBlobs, FetchError};
use rc_node_workdirs::KeptDirs;
use rc_scheduler::{
    AttemptOutcome, BatchId, BlobHash, DeviceId, Epoch, ErrorClass, PAYLOAD_BYTES_MAX, RerunCause, SchedulerView,
    StartAttempt, StopReason, TaskId, TimeSpan,
};
use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

/// A transfer is reported after this time, and then periodically. The period must stay well below the scheduler's
/// `overrun`, because the reports keep the lease alive (rule 31c).
const REPORT_FIRST: Duration = Duration::from_secs(2);
const REPORT_PERIOD: Duration = Duration::from_secs(5);
/// The first report for a command of a job, which frees its slot for the next one (rule 28f).
const REPORT_DELIVERY: Duration = Duration::from_millis(15);

/// Copies of a result on other devices, made before its end is reported.
const COPIES: usize = 1;
/// Time for a device to begin fetching the results of a batch. It is longer than a dropout that costs no lease.
const DELIVERY_PATIENCE: Duration = Duration::from_secs(20);

/// Events for the driver.
#[derive(Debug)]
pub(crate) enum StagingEvent {
    /// The data of an attempt has been fetched, or is unavailable.
    Fetched { start: StartAttempt, payload: Result<Vec<u8>, PayloadError> },
    /// The data or the result of an attempt is still being transferred.
    Transfer { task: TaskId, epoch: Epoch, text: String },
    /// The result of an attempt has been stored.
    Stored { task: TaskId, epoch: Epoch, outcome: AttemptOutcome },
    /// A command uses or waits for so many thousandths of cores.
    CpuDemand { task: TaskId, milli: u32 },
}

/// An attempt that has not started, because of its data.
#[derive(Debug)]
struct FetchingAttempt {
    abort: AbortHandle,
    /// A suspended attempt goes on fetching, which has no side effects, but does not start.
    is_suspended: bool,
    /// The attempt with its payload, once that is here.
    ready: Option<(StartAttempt, Vec<u8>)>,
    /// The lease under which the attempt continues.
    later: Option<Epoch>,
    is_before_0_3: bool,
}

/// How far the data of an attempt has come.
#[derive(Default)]
struct FetchProgress {
    /// The blob under way.
    blob: watch::Sender<Option<BlobHash>>,
    /// The download under way.
    download: watch::Sender<Option<DownloadProgress>>,
    /// The blob and the bytes of it that were here at the last report.
    reported: watch::Sender<(Option<BlobHash>, u64)>,
    /// The time of the last report about a download, and its bytes then.
    downloaded: watch::Sender<Option<(Instant, u64)>>,
}

impl FetchProgress {
    /// The bytes per second of the download since the last report.
    fn download_rate(&self, bytes_done: u64) -> Option<u64> {
        let (since, before) = self.downloaded.send_replace(Some((Instant::now(), bytes_done)))?;
        bytes_done.checked_sub(before)?.saturating_mul(1_000).checked_div(since.elapsed().as_millis().try_into().ok()?)
    }

    /// The text of the next report.
    async fn describe(&self, blobs: &BlobRepository) -> String {
        let hash = *self.blob.borrow();
        let arrival = blobs.arrival(hash.as_slice()).await;
        let done = arrival.bytes_done;

        if let Some(DownloadProgress { bytes_done, bytes }) = *self.download.borrow() {
            let whole = bytes.map(|bytes| format!(" of {}", show_size(bytes))).unwrap_or_default();
            let rate =
                self.download_rate(bytes_done).map(|rate| format!(", {}/s", show_size(rate))).unwrap_or_default();
            format!("downloading its data: {}{whole}{rate}", show_size(bytes_done))
        } else if self.reported.send_replace((hash, done)) == (hash, done) || done == 0 {
            "waits for its data".to_owned()
        } else {
            format!("fetching its data: {} of {}", show_size(done), show_size(arrival.bytes))
        }
    }
}

/// The devices that get the blobs of a result before its end is reported.
pub(super) struct ResultDestinations {
    /// The candidates for the second copy, the best first.
    pub(super) prefer: Vec<DeviceId>,
    /// The device of the job, if it may make the result again. It gets the files of which the cluster keeps no copy.
    pub(super) home: Option<DeviceId>,
    pub(super) batch: Option<BatchId>,
    /// The guest whose task it is.
    pub(super) guest: Option<DeviceId>,
    /// The task may run again if this device has no room for its result.
    pub(super) may_run_again: bool,
}

/// Ends the copying of a result. `superseded` implies `stop`.
#[derive(Debug)]
struct CopyStops {
    stop: CancellationToken,
    superseded: CancellationToken,
}

/// An attempt whose data is here.
pub(super) struct StagedAttempt {
    pub(super) start: StartAttempt,
    pub(super) payload: Vec<u8>,
    /// The lease under which the attempt continues.
    pub(super) later: Option<Epoch>,
    /// A release before 0.3.0 has defined its schedule or service.
    pub(super) is_before_0_3: bool,
}

/// The transfers for attempts of this device.
#[derive(Debug)]
pub(crate) struct BlobStaging {
    blobs: BlobRepository,
    downloads: UrlDownloader,
    pub(super) secrets: Arc<SecretDistributor>,
    pub(super) kept: KeptDirs,
    pub(super) checkpoints: CheckpointRepository,
    fetching: HashMap<(TaskId, Epoch), FetchingAttempt>,
    /// The attempts whose results are being stored, each with the token that ends its wait for a copy.
    storing: HashMap<(TaskId, Epoch), CopyStops>,
    /// Each attempt that runs here sends at most one event in some seconds.
    tell: mpsc::UnboundedSender<StagingEvent>,
}

impl BlobStaging {
    /// Also returns the events of its transfers.
    pub(crate) fn new(
        blobs: BlobRepository,
        downloads: UrlDownloader,
        secrets: Arc<SecretDistributor>,
        kept: KeptDirs,
        checkpoints: CheckpointRepository,
    ) -> (Self, mpsc::UnboundedReceiver<StagingEvent>) {
        let (tell, events) = mpsc::unbounded_channel();
        (
            Self {
                blobs,
                downloads,
                secrets,
                kept,
                checkpoints,
                fetching: HashMap::new(),
                storing: HashMap::new(),
                tell,
            },
            events,
        )
    }

    /// Passes the measurements of a command on with the other events of its attempt.
    pub(super) fn cpu_reporter(&self, task: TaskId) -> CpuDemandReporter {
        let tell = self.tell.clone();
        // An error means that the driver has ended.
        CpuDemandReporter::new(move |milli| drop(tell.send(StagingEvent::CpuDemand { task, milli })))
    }

    pub(super) const fn blobs(&self) -> &BlobRepository {
        &self.blobs
    }

    /// Whether an attempt needs data that must be fetched or filled in first, or has an approval to check.
    pub(super) fn needs_fetch(&self, start: &StartAttempt) -> bool {
        let reads_blobs = !blobs_read(&start.spec.task_type, &start.payload).is_empty();
        let may_have_urls = start.spec.required_permissions.contains(rc_scheduler::Capacity::DATA_CAPABILITY)
            && mentions(&start.payload, b"\"data\"");
        let needs_check = TaskApproval::of(&start.spec).is_some();
        needs_check
            || has_checkpoints(&start.spec)
            || reads_blobs
            || may_have_urls
            || start.spec.all_blobs().next().is_some()
            || !start.inputs.is_empty()
    }

    /// Fetches the data of an attempt, however long that takes. `is_first`: its task had no other lease.
    pub(super) fn fetch(
        &mut self,
        start: StartAttempt,
        is_first: bool,
        is_before_0_3: bool,
        job: Option<JobStart>,
        guest: Option<DeviceId>,
    ) {
        let StartAttempt { task, epoch, .. } = start;
        let blobs = self.blobs.clone();
        let downloads = self.downloads.clone();
        let secrets = Arc::clone(&self.secrets);
        let kept = self.kept.clone();
        let checkpoints = self.checkpoints.clone();
        let tell = self.tell.clone();

        let fetch = boxed::spawn(async move {
            let progress = FetchProgress::default();
            let report = || async {
                let text = progress.describe(&blobs).await;
                drop(tell.send(StagingEvent::Transfer { task, epoch, text }));
            };

            let urls = UrlTransfers {
                blobs: &blobs,
                downloads: &downloads,
                vault: &secrets.vault,
                job,
                guest,
                current: &progress.blob,
                progress: &progress.download,
            };
            let all = async {
                kept.give_way(task_blobs::disk_needed(&blobs, &start)).await;
                let payload = payload(&blobs, &secrets, &start, is_before_0_3, guest, &progress.blob).await?;
                let payload = urls.resolved(&start.spec, payload).await?;
                if has_checkpoints(&start.spec) {
                    checkpoints.prepare(task, epoch.0, is_first, &progress.blob).await.map_err(PayloadError::Blob)?;
                }
                Ok(payload)
            };

            let payload = reporting(all, REPORT_FIRST, report).await;
            // An error means that the node has stopped.
            drop(tell.send(StagingEvent::Fetched { start, payload }));
        });

        let fetching = FetchingAttempt {
            abort: fetch.abort_handle(),
            is_suspended: false,
            ready: None,
            later: None,
            is_before_0_3,
        };
        self.fetching.insert((task, epoch), fetching);
    }

    /// Stops an attempt whose data is still being fetched; `false` if it is not waiting for any.
    pub(super) fn stop(&mut self, task: TaskId, epoch: Epoch, why: StopReason) -> bool {
        // The result of a device that stops working needs its copy most.
        if why != StopReason::Drained
            && let Some(copying) = self.storing.get(&(task, epoch))
        {
            if why == StopReason::Superseded { &copying.superseded } else { &copying.stop }.cancel();
        }

        let Some(fetching) = self.fetching.remove(&(task, epoch)) else { return false };
        fetching.abort.abort();
        self.end(task, epoch, failed(ErrorClass::Preempted, "stopped before it started".to_owned()));
        true
    }

    /// Keeps an attempt from starting; `false` if it has started.
    pub(super) fn suspend(&mut self, task: TaskId, epoch: Epoch) -> bool {
        self.fetching.get_mut(&(task, epoch)).map(|fetching| fetching.is_suspended = true).is_some()
    }

    /// Lets a suspended attempt start when its data is here; `false` if it has started before.
    pub(super) fn resume(&mut self, task: TaskId, epoch: Epoch) -> bool {
        self.fetching.get_mut(&(task, epoch)).map(|fetching| fetching.is_suspended = false).is_some()
    }

    /// Keeps the payload of an attempt until it may start, unless the attempt was stopped meanwhile.
    pub(super) fn fetched(&mut self, start: StartAttempt, payload: Vec<u8>) {
        if let Some(fetching) = self.fetching.get_mut(&(start.task, start.epoch)) {
            fetching.ready = Some((start, payload));
        }
    }

    /// Forgets an attempt that did not get its data; `false` if it was stopped meanwhile.
    pub(super) fn fetch_failed(&mut self, task: TaskId, epoch: Epoch) -> bool {
        self.fetching.remove(&(task, epoch)).is_some()
    }

    /// Takes out an attempt if its data is here and it is not suspended.
    pub(super) fn take_ready(&mut self, task: TaskId, epoch: Epoch) -> Option<StagedAttempt> {
        let fetching = self.fetching.get_mut(&(task, epoch)).filter(|fetching| !fetching.is_suspended)?;
        let (start, payload) = fetching.ready.take()?;
        let FetchingAttempt { later, is_before_0_3, .. } = *fetching;
        self.fetching.remove(&(task, epoch));
        Some(StagedAttempt { start, payload, later, is_before_0_3 })
    }

    /// Forgets an attempt whose result has been stored.
    pub(super) fn store_ended(&mut self, task: TaskId, epoch: Epoch) {
        self.storing.remove(&(task, epoch));
    }

    /// Notes a later lease of an attempt; `false` if the attempt has started.
    pub(super) fn continue_as(&mut self, task: TaskId, epoch: Epoch, later: Epoch) -> bool {
        self.fetching.get_mut(&(task, epoch)).map(|fetching| fetching.later = Some(later)).is_some()
    }

    /// Reports the end of an attempt that never started.
    pub(super) fn end(&self, task: TaskId, epoch: Epoch, outcome: AttemptOutcome) {
        drop(self.tell.send(StagingEvent::Stored { task, epoch, outcome }));
    }

    /// Stores the result of an attempt and has it copied. `public_body` stands in the record for a private body.
    pub(super) fn store(
        &mut self,
        task: TaskId,
        epoch: Epoch,
        outcome: AttemptOutcome,
        refs: BodyBlobs,
        public_body: Option<Vec<u8>>,
        to: ResultDestinations,
    ) {
        let superseded = CancellationToken::new();
        let stop = superseded.child_token();
        self.storing.insert((task, epoch), CopyStops { stop: stop.clone(), superseded: superseded.clone() });

        let blobs = self.blobs.clone();
        let tell = self.tell.clone();
        boxed::spawn(async move {
            let text = "copying its result to another device";
            let report = || async { drop(tell.send(StagingEvent::Transfer { task, epoch, text: text.to_owned() })) };
            let is_of_job = outcome.is_ok() && (to.home.is_some() || to.batch.is_some());
            let first = if is_of_job { REPORT_DELIVERY } else { REPORT_FIRST };
            let mut outcome = reporting(stored(&blobs, outcome, refs, public_body, &to, &stop), first, report).await;
            if to.home.is_some() && superseded.is_cancelled() {
                // A success would end the later attempt, and leave the job waiting for this device's link.
                outcome = failed(ErrorClass::Preempted, "its results were late".to_owned());
            }
            drop(tell.send(StagingEvent::Stored { task, epoch, outcome }));
        });
    }
}

/// Waits for a transfer, and calls `report` after `pause`, and then from time to time.
async fn reporting<T, R: Future<Output = ()>>(
    transfer: impl Future<Output = T>,
    mut pause: Duration,
    report: impl Fn() -> R,
) -> T {
    let mut transfer = pin!(transfer);
    loop {
        match tokio::time::timeout(pause, &mut transfer).await {
            Ok(done) => return done,
            Err(_) => report().await,
        }
        pause = REPORT_PERIOD;
    }
}

/// Fetches every blob that an attempt is known to need, and returns its payload. `current` names the blob under way.
async fn payload(
    blobs: &BlobRepository,
    secrets: &SecretDistributor,
    start: &StartAttempt,
    is_before_0_3: bool,
    guest: Option<DeviceId>,
    current: &watch::Sender<Option<BlobHash>>,
) -> Result<Vec<u8>, PayloadError> {
    let fetch = |hash, bytes| async move {
        current.send_replace(Some(hash));
        blobs.ensure_with_members(hash, bytes).await.map_err(PayloadError::Blob)
    };
    let results = start.inputs.iter().filter_map(|(_, body)| BodyBlobs::of(body).body);
    for blob in start.spec.all_blobs().chain(results).collect::<Vec<_>>() {
        fetch(blob.hash, Some(blob.bytes)).await?;
    }

    let payload = match start.spec.payload_blob {
        Some(blob) => blobs.load(blob, blobs.payload_bytes_max()).await?,
        None => start.payload.to_vec(),
    };
    secrets.check(start, &payload).await.map_err(PayloadError::Approval)?;
    let payload = placeholders::filled(blobs, start, payload, is_before_0_3, guest).await?;

    for hash in blobs_read(&start.spec.task_type, &payload) {
        fetch(hash, None).await?;
    }
    task_blobs::make_work_room(blobs, &start.spec.task_type, &payload).await;
    Ok(payload)
}

/// Moves a body that is private or too long for a fact into a blob, and replicates the blobs of the outcome.
async fn stored(
    blobs: &BlobRepository,
    mut outcome: AttemptOutcome,
    mut refs: BodyBlobs,
    public_body: Option<Vec<u8>>,
    to: &ResultDestinations,
    stop: &CancellationToken,
) -> AttemptOutcome {
    let mut mark = outcome.rerun_mark();
    let mut is_final = outcome.is_over_own_limit();

    if outcome.body.len() > PAYLOAD_BYTES_MAX || public_body.is_some() {
        match blobs.put(&outcome.body[..], Some(outcome.body.len() as u64), blobs.payload_bytes_max()).await {
            Ok(blob) => refs.body = Some(blob),
            // A full store must not repeat a command that may have changed a volume. Its output counts as cut.
            Err(error) if public_body.is_some() => tracing::warn!(%error, "cannot store the output of a private task"),
            Err(error) => {
                let what = format!("cannot store the result of {} bytes: {error}", outcome.body.len());
                if outcome.error.is_none() && !to.may_run_again {
                    is_final = true;
                } else if outcome.error.is_none() {
                    // Another device may have room for it.
                    mark = Some(RerunCause::SuspectedKill.into());
                }
                outcome.error.get_or_insert((ErrorClass::ResourceExhausted, what));
                outcome.body = attempts::no_body(true);
            }
        }
    }

    let all: Vec<_> = refs.body.iter().chain(&refs.made).copied().collect();
    let _pins = blobs.pin(all.iter().chain(&refs.awaited).map(|blob| blob.hash));
    if let Some(guest) = to.guest {
        for blob in all.iter().chain(&refs.awaited) {
            blobs.note_made_for(guest, blob.hash);
        }
    }

    if let Some(home) = to.home
        && outcome.is_ok()
        && !refs.awaited.is_empty()
    {
        // If that device has no room now, its client fetches the files later.
        stop.run_until_cancelled(blobs.deliver(&refs.awaited, home)).await;
    }
    if !all.is_empty() && to.batch.is_some_and(|batch| blobs.owe_results(batch, &all)) {
        refs.disks = Some(1);
    } else if !all.is_empty() {
        let copying = blobs.copying(&all);
        // An end without a copy would leave the batch waiting for this device, and no backup could help.
        let within = if to.batch.is_some() { copying.time.max(DELIVERY_PATIENCE) } else { copying.time };
        let holders = stop.run_until_cancelled(blobs.replicate(&all, COPIES, &to.prefer, within)).await;
        // All blobs of the outcome are on this many disks.
        refs.disks = refs.disks.or_else(|| u32::try_from(1 + holders.unwrap_or_default().len()).ok());
    }

    outcome.body = if let Some(body) = public_body {
        attempts::with_blobs(&refs, &body)
    } else if refs.body.is_some() {
        attempts::with_blobs(&refs, &attempts::only_usage(&outcome.body))
    } else {
        attempts::with_blobs(&refs, &outcome.body)
    };
    attempts::marked(outcome, mark, is_final)
}

/// The outcome of an attempt that never started.
pub(crate) fn failed(class: ErrorClass, message: String) -> AttemptOutcome {
    let now = clock::now().wall_ms;
    AttemptOutcome {
        error: Some((class, message)),
        body: attempts::no_body(false),
        started_wall_ms: now,
        finished_wall_ms: now,
        run: TimeSpan(0),
    }
}

/// The outcome of an attempt that did not get its data. The task waits if a member may still have it (rule 31g).
pub(super) fn without_data(
    view: SchedulerView<'_>,
    task: TaskId,
    FetchError { error, lacking }: FetchError,
) -> AttemptOutcome {
    let BlobError::Missing { hash, .. } = error else {
        let class = if error.is_full() { ErrorClass::ResourceExhausted } else { ErrorClass::Network };
        let outcome = failed(class, format!("cannot fetch the task's data: {error}"));
        return attempts::marked(outcome, error.is_full().then(|| RerunCause::NotStarted.into()), false);
    };

    let away: Vec<_> = view.members().present().filter(|id| *id != view.me() && !lacking.contains(id)).collect();
    if away.is_empty() && view.record(task).is_some_and(|record| record.resolve().round > 0) {
        let message = format!(
            "the task's input files are gone (blob {hash}): devices drop those of ended tasks when they need room; \
             submit the task again"
        );
        return failed(ErrorClass::Network, message).with_own_limit();
    }
    if away.is_empty() {
        let message = format!("the task's data is lost: no member of the cluster has blob {hash} any more");
        return failed(ErrorClass::Network, message);
    }
    waiting_for(view, &away, "which no online device has")
}

/// The outcome of an attempt whose data, of which `which` says more, can come only from devices that are `away`.
pub(crate) fn waiting_for(view: SchedulerView<'_>, away: &[DeviceId], which: &str) -> AttemptOutcome {
    let name = |id: &DeviceId| Some(name_of(view, *id).to_owned()).filter(|name| !name.is_empty());
    let names: Vec<_> = away.iter().map(|id| name(id).unwrap_or_else(|| id.to_string())).collect();
    let message = format!("waits for its data, {which}; offline: {}", names.join(", "));
    failed(ErrorClass::Network, message).with_data_on(away)
}
