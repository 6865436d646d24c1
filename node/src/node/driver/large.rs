//! Handles data that is too large for facts on the device that runs a task: fetches it before an attempt starts, and
//! stores and copies results before the end is reported. The scheduler does not see this; to it, attempts just start
//! and end later, and report their transfers meanwhile.

use super::attempts;
use super::placeholders::{self, PayloadError};
use super::run::Driver;
use crate::base::boxed;
use crate::base::clock;
use crate::base::units::show_size;
use crate::data::blobs::{BlobError, Blobs, BodyBlobs, FetchError};
use crate::running::conventions::{blobs_read, is_followed, keeps_files};
use crate::running::executor::Listener;
use crate::running::live::FOLLOWER_WAIT_MAX;
use rc_scheduler::{
    AttemptEvent, BlobHash, BlobRef, DeviceFault, DeviceId, Epoch, ErrorClass, Input, Outcome, PAYLOAD_BYTES_MAX, Span,
    Start, StopReason, TaskId,
};
use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

/// A transfer is reported after this time, and then periodically. The period must stay well below the scheduler's
/// `overrun`, because the reports keep the lease alive (rule 31c).
const REPORT_FIRST: Duration = Duration::from_secs(2);
const REPORT_PERIOD: Duration = Duration::from_secs(5);

/// Copies of a result on other devices, made before its end is reported.
const COPIES: usize = 1;

/// Events for the driver.
#[derive(Debug)]
pub(super) enum LargeEvent {
    /// The data of an attempt has been fetched, or is unavailable.
    Fetched { start: Start, payload: Result<Vec<u8>, PayloadError> },
    /// The data or the result of an attempt is still being transferred.
    Transfer { task: TaskId, epoch: Epoch, text: String },
    /// The result of an attempt has been stored.
    Stored { task: TaskId, epoch: Epoch, outcome: Outcome },
}

/// An attempt that has not started, because of its data.
#[derive(Debug)]
struct Fetching {
    abort: AbortHandle,
    /// A suspended attempt goes on fetching, which has no side effects, but does not start.
    is_suspended: bool,
    /// The attempt with its payload, once that is here.
    ready: Option<(Start, Vec<u8>)>,
    /// The lease under which the attempt continues.
    later: Option<Epoch>,
}

/// The transfers for attempts of this device.
#[derive(Debug)]
pub(super) struct Large {
    blobs: Blobs,
    fetching: HashMap<(TaskId, Epoch), Fetching>,
    /// The attempts whose results are being stored, each with the token that ends its wait for a copy.
    storing: HashMap<(TaskId, Epoch), CancellationToken>,
    /// Each attempt that runs here sends at most one event in some seconds.
    tell: mpsc::UnboundedSender<LargeEvent>,
}

impl Large {
    pub(super) fn new(blobs: Blobs) -> (Self, mpsc::UnboundedReceiver<LargeEvent>) {
        let (tell, events) = mpsc::unbounded_channel();
        (Self { blobs, fetching: HashMap::new(), storing: HashMap::new(), tell }, events)
    }

    pub(super) const fn blobs(&self) -> &Blobs {
        &self.blobs
    }

    /// Fetches the data of an attempt, however long that takes.
    fn fetch(&mut self, start: Start) {
        let (task, epoch) = (start.task, start.epoch);
        let (blobs, tell) = (self.blobs.clone(), self.tell.clone());
        let fetch = boxed::spawn(async move {
            let current = watch::Sender::new(None);
            let mut before = (None, 0);
            let report = || {
                let hash = *current.borrow();
                let (done, bytes) = hash.map_or((0, 0), |hash| blobs.arrived(&hash));
                let text = if std::mem::replace(&mut before, (hash, done)) == (hash, done) || done == 0 {
                    "waits for its data".to_owned()
                } else {
                    format!("fetching its data: {} of {}", show_size(done), show_size(bytes))
                };
                drop(tell.send(LargeEvent::Transfer { task, epoch, text }));
            };
            let payload = reporting(payload(&blobs, &start, &current), report).await;
            // An error means that the node has stopped.
            drop(tell.send(LargeEvent::Fetched { start, payload }));
        });
        let fetching = Fetching { abort: fetch.abort_handle(), is_suspended: false, ready: None, later: None };
        self.fetching.insert((task, epoch), fetching);
    }

    /// Stops an attempt whose data is still being fetched; `false` if it is not waiting for any.
    pub(super) fn stop(&mut self, task: TaskId, epoch: Epoch, why: StopReason) -> bool {
        // The result of a device that stops working needs its copy most.
        if let Some(copying) = self.storing.get(&(task, epoch)).filter(|_| why != StopReason::Drained) {
            copying.cancel();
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

    /// Notes a later lease of an attempt; `false` if the attempt has started.
    pub(super) fn continue_as(&mut self, task: TaskId, epoch: Epoch, later: Epoch) -> bool {
        self.fetching.get_mut(&(task, epoch)).map(|fetching| fetching.later = Some(later)).is_some()
    }

    /// Reports the end of an attempt that never started.
    fn end(&self, task: TaskId, epoch: Epoch, outcome: Outcome) {
        drop(self.tell.send(LargeEvent::Stored { task, epoch, outcome }));
    }

    /// Stores the result of an attempt and has it copied, preferably to one of `prefer`.
    fn store(&mut self, task: TaskId, epoch: Epoch, outcome: Outcome, refs: BodyBlobs, prefer: Vec<DeviceId>) {
        let (blobs, tell, stop) = (self.blobs.clone(), self.tell.clone(), CancellationToken::new());
        self.storing.insert((task, epoch), stop.clone());
        boxed::spawn(async move {
            let text = "copying its result to another device";
            let report = || drop(tell.send(LargeEvent::Transfer { task, epoch, text: text.to_owned() }));
            let outcome = reporting(stored(&blobs, outcome, refs, &prefer, &stop), report).await;
            drop(tell.send(LargeEvent::Stored { task, epoch, outcome }));
        });
    }
}

/// Waits for a transfer, and calls `report` from time to time.
async fn reporting<T>(transfer: impl Future<Output = T>, mut report: impl FnMut()) -> T {
    let (mut transfer, mut pause) = (pin!(transfer), REPORT_FIRST);
    loop {
        match tokio::time::timeout(pause, &mut transfer).await {
            Ok(done) => return done,
            Err(_) => report(),
        }
        pause = REPORT_PERIOD;
    }
}

/// Fetches every blob that an attempt is known to need, and returns its payload. `current` names the blob under way.
async fn payload(
    blobs: &Blobs,
    start: &Start,
    current: &watch::Sender<Option<BlobHash>>,
) -> Result<Vec<u8>, PayloadError> {
    let fetch = |hash, bytes| async move {
        current.send_replace(Some(hash));
        blobs.ensure_for_task(hash, bytes).await.map_err(PayloadError::Blob)
    };
    let results = start.inputs.iter().filter_map(|(_, body)| BodyBlobs::of(body).body);
    for blob in start.spec.all_blobs().chain(results).collect::<Vec<_>>() {
        fetch(blob.hash, Some(blob.bytes)).await?;
    }
    let payload = match start.spec.payload_blob {
        Some(blob) => blobs.load(blob, blobs.payload_bytes_max()).await?,
        None => start.payload.to_vec(),
    };
    let payload = placeholders::filled(blobs, start, payload).await?;
    for hash in blobs_read(&start.spec.task_type, &payload) {
        fetch(hash, None).await?;
    }
    Ok(payload)
}

/// Moves a body that is too long for a fact into a blob, and replicates the blobs of the outcome.
async fn stored(
    blobs: &Blobs,
    mut outcome: Outcome,
    mut refs: BodyBlobs,
    prefer: &[DeviceId],
    stop: &CancellationToken,
) -> Outcome {
    let (mut fault, over_own_limit) = (outcome.device_fault(), outcome.is_over_own_limit());
    let long = outcome.body.len() > PAYLOAD_BYTES_MAX;
    if long {
        match blobs.put(&outcome.body[..], Some(outcome.body.len() as u64), blobs.payload_bytes_max()).await {
            Ok(blob) => refs.body = Some(blob),
            Err(error) => {
                let what = format!("cannot store the result of {} bytes: {error}", outcome.body.len());
                if outcome.error.is_none() {
                    // Another device may have room for it.
                    fault = Some(DeviceFault::Killed);
                }
                outcome.error.get_or_insert((ErrorClass::ResourceExhausted, what));
                outcome.body = attempts::no_body(true);
            }
        }
    }
    let all: Vec<_> = refs.body.iter().chain(&refs.made).copied().collect();
    let _pins = blobs.pin(all.iter().map(|blob| blob.hash));
    if !all.is_empty() {
        let copying = blobs.copying(&all);
        let holders = stop.run_until_cancelled(blobs.replicate(&all, COPIES, prefer, copying.time)).await;
        // All blobs of the outcome are on this many disks.
        refs.disks = refs.disks.or_else(|| u32::try_from(1 + holders.unwrap_or_default().len()).ok());
    }
    outcome.body = if refs.body.is_some() {
        serde_json::to_vec(&refs).unwrap_or_default().into()
    } else {
        attempts::with_blobs(&refs, &outcome.body)
    };
    attempts::marked(outcome, fault, over_own_limit)
}

fn failed(class: ErrorClass, message: String) -> Outcome {
    let now = clock::now().wall_ms;
    Outcome {
        error: Some((class, message)),
        body: attempts::no_body(false),
        started_wall_ms: now,
        finished_wall_ms: now,
        run: Span(0),
    }
}

impl Driver {
    /// Starts an attempt, after fetching its data if necessary.
    pub(super) fn start(&mut self, start: Start) {
        tracing::debug!(task = %start.task, epoch = %start.epoch, trace_id = %self.trace_id(start.task), "starting");
        self.attempts.insert((start.task, start.epoch), self.fed_at.mono);
        self.has_started = true;
        let is_missing = |hash: &BlobHash| self.large.blobs().here(hash).is_none();
        let reads_missing = blobs_read(&start.spec.task_type, &start.payload).iter().any(is_missing);
        if reads_missing || start.spec.all_blobs().next().is_some() || !start.inputs.is_empty() {
            self.large.fetch(start);
        } else {
            self.execute(&start, start.payload.to_vec(), None);
        }
    }

    /// Lets a suspended attempt start when its data is here; `false` if it has started before.
    pub(super) fn resume_fetching(&mut self, task: TaskId, epoch: Epoch) -> bool {
        let Some(fetching) = self.large.fetching.get_mut(&(task, epoch)) else { return false };
        fetching.is_suspended = false;
        self.start_if_ready(task, epoch);
        true
    }

    fn start_if_ready(&mut self, task: TaskId, epoch: Epoch) {
        if let Some(fetching) = self.large.fetching.get_mut(&(task, epoch)).filter(|fetching| !fetching.is_suspended)
            && let Some((start, payload)) = fetching.ready.take()
        {
            let later = fetching.later;
            self.large.fetching.remove(&(task, epoch));
            self.execute(&start, payload, later);
        }
    }

    /// Checks the owner's permissions once more right before the task runs, because they may have changed since it was
    /// placed or while its data was being fetched.
    fn execute(&self, start: &Start, payload: Vec<u8>, later: Option<Epoch>) {
        let (task, epoch) = (start.task, start.epoch);
        if super::overdue::is_over(&start.spec, clock::now().wall_ms) {
            let outcome = failed(ErrorClass::Timeout, "not started: the time for it was over".to_owned());
            self.large.end(task, epoch, outcome.with_own_limit());
            return;
        }
        if let Some(unmet) = rc_scheduler::refusal(&start.spec, &self.capacity) {
            tracing::warn!(%task, %epoch, trace_id = %self.trace_id(task), %unmet, "not started");
            let outcome = failed(ErrorClass::Preempted, format!("not started: {unmet}"));
            self.large.end(task, epoch, outcome.with_device_fault(DeviceFault::Unable));
            return;
        }
        let mut assignment = attempts::assignment(start, payload);
        // A follower that never comes must not use up the attempt's time.
        let patience = is_followed(&start.spec).then(|| FOLLOWER_WAIT_MAX.min(assignment.timeout / 4));
        assignment.listener = Listener(Some(self.live.begin(task, epoch, patience)));
        if let Some(later) = later {
            self.live.continue_as(task, epoch, later);
        }
        if !self.executor.start(assignment) {
            tracing::error!(%task, %epoch, trace_id = %self.trace_id(task), "the same attempt was started twice");
        }
    }

    /// The devices that get copies of an attempt's live output: those that granted and accepted it, or otherwise one
    /// that stores its record.
    pub(super) fn copies(&self, task: TaskId) -> Vec<DeviceId> {
        let view = self.core.view();
        let Some(state) = view.record(task).map(rc_scheduler::Record::resolve) else { return Vec::new() };
        let mut devices: Vec<_> = state.lease.iter().map(|lease| lease.by).collect();
        devices.extend(state.submitted.iter().map(|submitted| submitted.by));
        devices.retain(|device| *device != view.me());
        devices.dedup();
        if devices.is_empty() {
            devices.extend(view.replica_set(task).into_iter().find(|device| *device != view.me()));
        }
        devices
    }

    /// An attempt has ended. The scheduler is told at once, or after the attempt's blobs have been stored.
    pub(super) fn ended(&mut self, task: TaskId, epoch: Epoch, outcome: Outcome, made: Vec<BlobRef>) {
        let mut refs = BodyBlobs { made, ..BodyBlobs::default() };
        if !refs.made.is_empty() && self.core.view().spec(task).is_some_and(|spec| !keeps_files(spec)) {
            self.large.blobs().await_reader(&std::mem::take(&mut refs.made));
            refs.disks = Some(1);
        }
        if outcome.body.len() <= PAYLOAD_BYTES_MAX && refs == BodyBlobs::default() {
            self.attempts.remove(&(task, epoch));
            self.feed(Input::Attempt { task, epoch, event: AttemptEvent::Ended(outcome) });
            return;
        }
        let view = self.core.view();
        let granter = view.record(task).and_then(|record| record.resolve().lease.map(|lease| lease.by));
        let prefer = granter.into_iter().chain(view.replica_set(task)).filter(|device| *device != view.me()).collect();
        self.large.store(task, epoch, outcome, refs, prefer);
    }

    /// The outcome of an attempt that did not get its data. The task waits if a member may still have it (rule 31g).
    fn without_data(&self, FetchError { error, lacking }: FetchError) -> Outcome {
        let BlobError::Missing { hash, .. } = error else {
            let class = if error.is_full() { ErrorClass::ResourceExhausted } else { ErrorClass::Network };
            let outcome = failed(class, format!("cannot fetch the task's data: {error}"));
            return attempts::marked(outcome, error.is_full().then_some(DeviceFault::Unable), false);
        };
        let view = self.core.view();
        let away: Vec<_> = view.members().present().filter(|id| *id != view.me() && !lacking.contains(id)).collect();
        if away.is_empty() {
            let message = format!("the task's data is lost: no member of the cluster has blob {hash} any more");
            return failed(ErrorClass::Network, message);
        }
        let name = |id: &DeviceId| Some(self.name_of(*id).to_owned()).filter(|name| !name.is_empty());
        let names: Vec<_> = away.iter().map(|id| name(id).unwrap_or_else(|| id.to_string())).collect();
        let message = format!("waits for its data, which no online device has; offline: {}", names.join(", "));
        failed(ErrorClass::Network, message).with_data_on(&away)
    }

    pub(super) fn handle_large(&mut self, event: LargeEvent) {
        match event {
            LargeEvent::Fetched { start, payload } => {
                let (task, epoch) = (start.task, start.epoch);
                let Some(fetching) = self.large.fetching.get_mut(&(task, epoch)) else { return };
                let outcome = match payload {
                    Ok(payload) => {
                        fetching.ready = Some((start, payload));
                        return self.start_if_ready(task, epoch);
                    }
                    Err(PayloadError::Fill(error)) => failed(ErrorClass::InvalidPayload, format!("payload: {error}")),
                    Err(PayloadError::Blob(error)) => self.without_data(error),
                };
                self.large.fetching.remove(&(task, epoch));
                self.ended(task, epoch, outcome, Vec::new());
            }
            LargeEvent::Transfer { task, epoch, text } => {
                self.feed(Input::Attempt { task, epoch, event: AttemptEvent::Progress { percent: None, text } });
            }
            LargeEvent::Stored { task, epoch, outcome } => {
                self.large.storing.remove(&(task, epoch));
                self.attempts.remove(&(task, epoch));
                self.feed(Input::Attempt { task, epoch, event: AttemptEvent::Ended(outcome) });
            }
        }
    }
}
