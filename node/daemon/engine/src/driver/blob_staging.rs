//! Handles data that is too large for facts on the device that runs a task: fetches it before an attempt starts, and
//! stores and copies results before the end is reported. To the scheduler, such attempts just start and end later, and
//! report their transfers as progress.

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
/// The result of a job's command is reported this early, because the report frees its slot for the next one (rule 28f).
const REPORT_DELIVERY: Duration = Duration::from_millis(15);

/// Copies of a result on other devices, made before its end is reported.
const COPIES: usize = 1;
/// Time limit for a device to begin fetching the results of a batch. It is longer than any network outage that a lease
/// survives.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// Events for the driver.
#[derive(Debug)]
pub(crate) enum StagingEvent {
    /// The data of an attempt has been fetched, or is unavailable.
    Fetched { start: StartAttempt, payload: Result<Vec<u8>, PayloadError> },
    /// The data or the result of an attempt is still being transferred.
    Transfer { task: TaskId, epoch: Epoch, text: String },
    /// The result of an attempt has been stored.
    Stored { task: TaskId, epoch: Epoch, outcome: AttemptOutcome },
    /// A command uses or waits for `milli` thousandths of a core.
    CpuDemand { task: TaskId, milli: u32 },
}

/// An attempt that waits for its data before it starts.
#[derive(Debug)]
struct FetchingAttempt {
    abort: AbortHandle,
    /// A suspended attempt goes on fetching, which has no side effects, but does not start.
    is_suspended: bool,
    /// The attempt with its payload, once the fetch has ended.
    ready: Option<(StartAttempt, Vec<u8>)>,
    /// The lease under which the attempt continues.
    later: Option<Epoch>,
    is_before_0_3: bool,
}

/// The progress of fetching an attempt's data.
#[derive(Default)]
struct FetchProgress {
    /// The blob that is being fetched.
    blob: watch::Sender<Option<BlobHash>>,
    /// The URL download that is running.
    download: watch::Sender<Option<DownloadProgress>>,
    reported_blob: watch::Sender<BlobSample>,
    reported_download: watch::Sender<Option<DownloadSample>>,
}

/// The progress of a blob at the time of a report.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct BlobSample {
    hash: Option<BlobHash>,
    bytes_done: u64,
}

/// The progress of a download at the time of a report.
struct DownloadSample {
    taken_at: Instant,
    bytes_done: u64,
}

impl FetchProgress {
    /// The bytes per second of the download since the last report.
    fn download_rate(&self, bytes_done: u64) -> Option<u64> {
        let sample = DownloadSample { taken_at: Instant::now(), bytes_done };
        let previous = self.reported_download.send_replace(Some(sample))?;

        let new_bytes = bytes_done.checked_sub(previous.bytes_done)?;
        let elapsed_ms = u64::try_from(previous.taken_at.elapsed().as_millis()).ok()?;
        new_bytes.saturating_mul(1_000).checked_div(elapsed_ms)
    }

    /// The text of the next report.
    async fn describe(&self, blobs: &BlobRepository) -> String {
        let hash = *self.blob.borrow();
        let arrival = blobs.arrival(hash.as_slice()).await;

        if let Some(DownloadProgress { bytes_done, bytes }) = *self.download.borrow() {
            let total = bytes.map(|bytes| format!(" of {}", show_size(bytes))).unwrap_or_default();
            let rate =
                self.download_rate(bytes_done).map(|rate| format!(", {}/s", show_size(rate))).unwrap_or_default();
            return format!("downloading its data: {}{total}{rate}", show_size(bytes_done));
        }

        let sample = BlobSample { hash, bytes_done: arrival.bytes_done };
        let previous = self.reported_blob.send_replace(sample);
        if sample == previous || sample.bytes_done == 0 {
            "waits for its data".to_owned()
        } else {
            format!("fetching its data: {} of {}", show_size(arrival.bytes_done), show_size(arrival.bytes))
        }
    }
}

/// The devices that get the blobs of a result before its end is reported.
pub(super) struct ResultDestinations {
    /// The candidates for the second copy, the best first.
    pub(super) prefer: Vec<DeviceId>,
    /// The device that accepted the job, if it may run the command again when the result is late. It gets the files
    /// that the cluster does not replicate.
    pub(super) home: Option<DeviceId>,
    pub(super) batch: Option<BatchId>,
    /// The guest whose task it is.
    pub(super) guest: Option<DeviceId>,
    /// The task may run again if this device has no room for its result.
    pub(super) may_run_again: bool,
}

/// The tokens that cancel the copying of a result. Cancelling `superseded` also cancels `stop`.
#[derive(Debug)]
struct CopyCancellation {
    stop: CancellationToken,
    superseded: CancellationToken,
}

/// An attempt whose data is on this device.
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
    storing: HashMap<(TaskId, Epoch), CopyCancellation>,
    /// The channel needs no bound: each attempt on this device sends at most one event every few seconds.
    events: mpsc::UnboundedSender<StagingEvent>,
}

impl BlobStaging {
    /// Also returns the receiver for the events of the transfers.
    pub(crate) fn new(
        blobs: BlobRepository,
        downloads: UrlDownloader,
        secrets: Arc<SecretDistributor>,
        kept: KeptDirs,
        checkpoints: CheckpointRepository,
    ) -> (Self, mpsc::UnboundedReceiver<StagingEvent>) {
        let (events, receiver) = mpsc::unbounded_channel();
        let staging = Self {
            blobs,
            downloads,
            secrets,
            kept,
            checkpoints,
            fetching: HashMap::new(),
            storing: HashMap::new(),
            events,
        };
        (staging, receiver)
    }

    /// A reporter that sends the CPU demand of a command to the driver, in order with the other events of its attempt.
    pub(super) fn cpu_reporter(&self, task: TaskId) -> CpuDemandReporter {
        let events = self.events.clone();
        // An error means that the driver has ended.
        CpuDemandReporter::new(move |milli| drop(events.send(StagingEvent::CpuDemand { task, milli })))
    }

    pub(super) const fn blobs(&self) -> &BlobRepository {
        &self.blobs
    }

    /// Whether an attempt needs data that must be fetched or filled in first, or has an approval to check.
    pub(super) fn needs_fetch(&self, start: &StartAttempt) -> bool {
        let reads_blobs = !blobs_read(&start.spec.task_type, &start.payload).is_empty();
        let may_have_urls = start.spec.required_permissions.contains(rc_scheduler::Capacity::DATA_CAPABILITY)
            && mentions(&start.payload, b"\"data\"");
        let has_approval = TaskApproval::of(&start.spec).is_some();

        has_approval
            || has_checkpoints(&start.spec)
            || reads_blobs
            || may_have_urls
            || start.spec.all_blobs().next().is_some()
            || !start.inputs.is_empty()
    }

    /// Fetches the data of an attempt, however long that takes. `is_first` says that its task had no other lease.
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
        let events = self.events.clone();

        let fetch = boxed::spawn(async move {
            let progress = FetchProgress::default();
            let report = || async {
                let text = progress.describe(&blobs).await;
                drop(events.send(StagingEvent::Transfer { task, epoch, text }));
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
            let fetch_all = async {
                kept.give_way(task_blobs::disk_needed(&blobs, &start)).await;
                let payload = fetch_payload(&blobs, &secrets, &start, is_before_0_3, guest, &progress.blob).await?;
                let payload = urls.resolved(&start.spec, payload).await?;
                if has_checkpoints(&start.spec) {
                    checkpoints.prepare(task, epoch.0, is_first, &progress.blob).await.map_err(PayloadError::Blob)?;
                }
                Ok(payload)
            };

            let payload = with_reports(fetch_all, REPORT_FIRST, report).await;
            // An error means that the node has stopped.
            drop(events.send(StagingEvent::Fetched { start, payload }));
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
        // A drained device goes on copying: it is about to go offline, so its results need a copy most.
        if why != StopReason::Drained
            && let Some(copying) = self.storing.get(&(task, epoch))
        {
            let token = if why == StopReason::Superseded { &copying.superseded } else { &copying.stop };
            token.cancel();
        }

        let Some(fetching) = self.fetching.remove(&(task, epoch)) else { return false };
        fetching.abort.abort();
        self.end(task, epoch, failed(ErrorClass::Preempted, "stopped before it started".to_owned()));
        true
    }

    /// Keeps an attempt from starting; `false` if it has started.
    pub(super) fn suspend(&mut self, task: TaskId, epoch: Epoch) -> bool {
        let Some(fetching) = self.fetching.get_mut(&(task, epoch)) else { return false };
        fetching.is_suspended = true;
        true
    }

    /// Lets a suspended attempt start when its data is here; `false` if it has started before.
    pub(super) fn resume(&mut self, task: TaskId, epoch: Epoch) -> bool {
        let Some(fetching) = self.fetching.get_mut(&(task, epoch)) else { return false };
        fetching.is_suspended = false;
        true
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

    /// Removes and returns an attempt if its data has been fetched and it is not suspended.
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
        let Some(fetching) = self.fetching.get_mut(&(task, epoch)) else { return false };
        fetching.later = Some(later);
        true
    }

    /// Reports the end of an attempt that never started.
    pub(super) fn end(&self, task: TaskId, epoch: Epoch, outcome: AttemptOutcome) {
        drop(self.events.send(StagingEvent::Stored { task, epoch, outcome }));
    }

    /// Stores the result of an attempt and has it copied. `public_body` replaces a private body in the record.
    pub(super) fn store(
        &mut self,
        task: TaskId,
        epoch: Epoch,
        outcome: AttemptOutcome,
        refs: BodyBlobs,
        public_body: Option<Vec<u8>>,
        destinations: ResultDestinations,
    ) {
        let superseded = CancellationToken::new();
        let stop = superseded.child_token();
        self.storing.insert((task, epoch), CopyCancellation { stop: stop.clone(), superseded: superseded.clone() });

        let blobs = self.blobs.clone();
        let events = self.events.clone();
        boxed::spawn(async move {
            let text = "copying its result to another device";
            let report = || async { drop(events.send(StagingEvent::Transfer { task, epoch, text: text.to_owned() })) };
            let is_of_job = outcome.is_ok() && (destinations.home.is_some() || destinations.batch.is_some());
            let first_report = if is_of_job { REPORT_DELIVERY } else { REPORT_FIRST };

            let mut outcome = with_reports(
                store_outcome(&blobs, outcome, refs, public_body, &destinations, &stop),
                first_report,
                report,
            )
            .await;
            if destinations.home.is_some() && superseded.is_cancelled() {
                // A success would end the later attempt, and leave the job waiting for this device's link.
                outcome = failed(ErrorClass::Preempted, "its results were late".to_owned());
            }
            drop(events.send(StagingEvent::Stored { task, epoch, outcome }));
        });
    }
}

/// Waits for a transfer. Meanwhile, calls `report` after `pause`, and then every [`REPORT_PERIOD`].
async fn with_reports<T, R: Future<Output = ()>>(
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

/// Fetches every blob that an attempt is known to need, and returns its payload. `current` is set to the blob that is
/// being fetched.
async fn fetch_payload(
    blobs: &BlobRepository,
    secrets: &SecretDistributor,
    start: &StartAttempt,
    is_before_0_3: bool,
    guest: Option<DeviceId>,
    current: &watch::Sender<Option<BlobHash>>,
) -> Result<Vec<u8>, PayloadError> {
    let input_bodies = start.inputs.iter().filter_map(|(_, body)| BodyBlobs::of(body).body);
    let named: Vec<_> = start.spec.all_blobs().chain(input_bodies).collect();
    for blob in named {
        fetch_blob(blobs, blob.hash, Some(blob.bytes), current).await?;
    }

    let payload = match start.spec.payload_blob {
        Some(blob) => blobs.load(blob, blobs.payload_bytes_max()).await?,
        None => start.payload.to_vec(),
    };
    secrets.check(start, &payload).await.map_err(PayloadError::Approval)?;
    let payload = placeholders::filled(blobs, start, payload, is_before_0_3, guest).await?;

    for hash in blobs_read(&start.spec.task_type, &payload) {
        fetch_blob(blobs, hash, None, current).await?;
    }
    task_blobs::make_work_room(blobs, &start.spec.task_type, &payload).await;
    Ok(payload)
}

async fn fetch_blob(
    blobs: &BlobRepository,
    hash: BlobHash,
    bytes: Option<u64>,
    current: &watch::Sender<Option<BlobHash>>,
) -> Result<(), PayloadError> {
    current.send_replace(Some(hash));
    blobs.ensure_with_members(hash, bytes).await.map_err(PayloadError::Blob)?;
    Ok(())
}

/// Moves a body that is private or too long for a fact into a blob, and replicates the blobs of the outcome.
async fn store_outcome(
    blobs: &BlobRepository,
    mut outcome: AttemptOutcome,
    mut refs: BodyBlobs,
    public_body: Option<Vec<u8>>,
    destinations: &ResultDestinations,
    stop: &CancellationToken,
) -> AttemptOutcome {
    let mut mark = outcome.rerun_mark();
    let mut is_final = outcome.is_over_own_limit();

    if outcome.body.len() > PAYLOAD_BYTES_MAX || public_body.is_some() {
        match blobs.put(&outcome.body[..], Some(outcome.body.len() as u64), blobs.payload_bytes_max()).await {
            Ok(blob) => refs.body = Some(blob),
            // The command may have changed a volume, so a full store must not make it run again. Its output counts as
            // truncated.
            Err(error) if public_body.is_some() => tracing::warn!(%error, "cannot store the output of a private task"),
            Err(error) => {
                if outcome.error.is_none() {
                    let message = format!("cannot store the result of {} bytes: {error}", outcome.body.len());
                    outcome.error = Some((ErrorClass::ResourceExhausted, message));
                    if destinations.may_run_again {
                        // Another device may have room for the result.
                        mark = Some(RerunCause::SuspectedKill.into());
                    } else {
                        is_final = true;
                    }
                }
                outcome.body = attempts::lost_body();
            }
        }
    }

    let to_copy: Vec<_> = refs.body.iter().chain(&refs.made).copied().collect();
    let _pins = blobs.pin(to_copy.iter().chain(&refs.awaited).map(|blob| blob.hash));
    if let Some(guest) = destinations.guest {
        for blob in to_copy.iter().chain(&refs.awaited) {
            blobs.note_made_for(guest, blob.hash);
        }
    }

    if let Some(home) = destinations.home
        && outcome.is_ok()
        && !refs.awaited.is_empty()
    {
        // If that device has no room now, its client fetches the files later.
        stop.run_until_cancelled(blobs.deliver(&refs.awaited, home)).await;
    }

    if !to_copy.is_empty() && destinations.batch.is_some_and(|batch| blobs.owe_results(batch, &to_copy)) {
        // The submit of the batch is still open, and makes the copies.
        refs.disks = Some(1);
    } else if !to_copy.is_empty() {
        let copying = blobs.copying(&to_copy);
        // If the task ended without a copy, its batch would wait for this device, and no backup attempt could help.
        let time_limit = if destinations.batch.is_some() { copying.time.max(DELIVERY_TIMEOUT) } else { copying.time };
        let holders =
            stop.run_until_cancelled(blobs.replicate(&to_copy, COPIES, &destinations.prefer, time_limit)).await;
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
        body: attempts::empty_body(),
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
        let message = format!("cannot fetch the task's data: {error}");
        return if error.is_full() {
            failed(ErrorClass::ResourceExhausted, message).with_rerun_mark(&RerunCause::NotStarted.into())
        } else {
            failed(ErrorClass::Network, message)
        };
    };

    let away: Vec<_> = view.members().present().filter(|id| *id != view.me() && !lacking.contains(id)).collect();
    if !away.is_empty() {
        return waiting_for(view, &away, "which no online device has");
    }

    let was_retried = view.record(task).is_some_and(|record| record.resolve().round > 0);
    if was_retried {
        let message = format!(
            "the task's input files are gone (blob {hash}): devices drop those of ended tasks when they need room; \
             submit the task again"
        );
        return failed(ErrorClass::Network, message).with_own_limit();
    }

    let message = format!("the task's data is lost: no member of the cluster has blob {hash} any more");
    failed(ErrorClass::Network, message)
}

/// The outcome of an attempt whose data can come only from the offline devices `away`. `which` is a relative clause
/// that describes the data in the message.
pub(crate) fn waiting_for(view: SchedulerView<'_>, away: &[DeviceId], which: &str) -> AttemptOutcome {
    let names: Vec<_> = away.iter().map(|device| name_or_id(view, *device)).collect();
    let message = format!("waits for its data, {which}; offline: {}", names.join(", "));
    failed(ErrorClass::Network, message).with_data_on(away)
}

fn name_or_id(view: SchedulerView<'_>, device: DeviceId) -> String {
    match name_of(view, device) {
        "" => device.to_string(),
        name => name.to_owned(),
    }
}
