//! Handles data that is too large for facts on the device that runs a task: fetches it before an attempt starts, and
//! stores and copies results before the end is reported. The scheduler does not see this; to it, attempts just start
//! and end a little later.

use super::attempts;
use super::placeholders::{self, PayloadError};
use super::run::Driver;
use crate::base::boxed;
use crate::base::clock;
use crate::data::blobs::{BlobError, Blobs, BodyBlobs};
use crate::running::conventions::is_followed;
use crate::running::conventions::keeps_files;
use crate::running::executor::Listener;
use crate::running::live::FOLLOWER_WAIT_MAX;
use rc_scheduler::{
    AttemptEvent, BlobRef, DeviceFault, DeviceId, Epoch, ErrorClass, Input, Outcome, PAYLOAD_BYTES_MAX, Span, Start,
    TaskId,
};
use std::collections::HashMap;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::Instant;

/// Copies of a result on other devices, made before its end is reported.
const COPIES: usize = 1;

/// Events for the driver.
#[derive(Debug)]
pub(super) enum LargeEvent {
    /// The data of an attempt has been fetched, or is unavailable.
    Fetched { start: Start, payload: Result<Vec<u8>, PayloadError>, took: Duration },
    /// The result of an attempt has been stored.
    Stored { task: TaskId, epoch: Epoch, outcome: Outcome },
}

/// Data being fetched for attempts of this device.
#[derive(Debug)]
pub(super) struct Large {
    blobs: Blobs,
    fetching: HashMap<(TaskId, Epoch), AbortHandle>,
    /// At most one event for each attempt that runs here.
    tell: mpsc::UnboundedSender<LargeEvent>,
}

impl Large {
    pub(super) fn new(blobs: Blobs) -> (Self, mpsc::UnboundedReceiver<LargeEvent>) {
        let (tell, events) = mpsc::unbounded_channel();
        (Self { blobs, fetching: HashMap::new(), tell }, events)
    }

    pub(super) const fn blobs(&self) -> &Blobs {
        &self.blobs
    }

    /// Fetches the data of an attempt. This counts towards the attempt's time limit.
    fn fetch(&mut self, start: Start) {
        let key = (start.task, start.epoch);
        let (blobs, tell) = (self.blobs.clone(), self.tell.clone());
        let task = boxed::spawn(async move {
            let began = Instant::now();
            let limit = Duration::from_micros(start.timeout.0);
            let payload = tokio::time::timeout(limit, payload(&blobs, &start)).await;
            let late = || BlobError::from(std::io::Error::from(std::io::ErrorKind::TimedOut));
            let payload = payload.unwrap_or_else(|_| Err(late().into()));
            // An error means that the node has stopped.
            drop(tell.send(LargeEvent::Fetched { start, payload, took: began.elapsed() }));
        });
        self.fetching.insert(key, task.abort_handle());
    }

    /// Cancels an attempt whose data is still being fetched; `false` if it is not waiting for any.
    pub(super) fn stop(&mut self, task: TaskId, epoch: Epoch) -> bool {
        let Some(fetch) = self.fetching.remove(&(task, epoch)) else { return false };
        fetch.abort();
        self.end(task, epoch, failed(ErrorClass::Preempted, "stopped before it started".to_owned()));
        true
    }

    /// Reports the end of an attempt that never started.
    fn end(&self, task: TaskId, epoch: Epoch, outcome: Outcome) {
        drop(self.tell.send(LargeEvent::Stored { task, epoch, outcome }));
    }

    /// Stores the result of an attempt and has it copied, preferably to one of `prefer`.
    fn store(&self, task: TaskId, epoch: Epoch, outcome: Outcome, made: Vec<BlobRef>, prefer: Vec<DeviceId>) {
        let (blobs, tell) = (self.blobs.clone(), self.tell.clone());
        boxed::spawn(async move {
            let outcome = stored(&blobs, outcome, made, &prefer).await;
            drop(tell.send(LargeEvent::Stored { task, epoch, outcome }));
        });
    }
}

async fn payload(blobs: &Blobs, start: &Start) -> Result<Vec<u8>, PayloadError> {
    for blob in &start.spec.blobs {
        blobs.ensure(blob.hash, Some(blob.bytes)).await?;
    }
    let payload = match start.spec.payload_blob {
        Some(blob) => blobs.load(blob, blobs.payload_bytes_max()).await?,
        None => start.payload.to_vec(),
    };
    placeholders::filled(blobs, start, payload).await
}

/// Moves a body that is too long for a fact into a blob, and replicates the blobs of the outcome.
async fn stored(blobs: &Blobs, mut outcome: Outcome, made: Vec<BlobRef>, prefer: &[DeviceId]) -> Outcome {
    let mut refs = BodyBlobs { made, ..BodyBlobs::default() };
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
        let holders = blobs.replicate(&all, COPIES, prefer, copying.time).await;
        // All blobs named by the outcome are on this many disks.
        refs.disks = u32::try_from(1 + holders.len()).ok();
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
        if start.spec.all_blobs().next().is_some() || !start.inputs.is_empty() {
            self.large.fetch(start);
        } else {
            self.execute(&start, start.payload.to_vec(), Duration::ZERO);
        }
    }

    /// Checks the owner's permissions once more right before the task runs, because they may have changed since it was
    /// placed or while its data was being fetched.
    fn execute(&self, start: &Start, payload: Vec<u8>, over: Duration) {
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
        let mut assignment = attempts::assignment(start, payload, over);
        // A follower that never comes must not use up the attempt's time.
        let patience = is_followed(&start.spec).then(|| FOLLOWER_WAIT_MAX.min(assignment.timeout / 4));
        assignment.listener = Listener(Some(self.live.begin(task, epoch, patience)));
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
    pub(super) fn ended(&mut self, task: TaskId, epoch: Epoch, outcome: Outcome, mut made: Vec<BlobRef>) {
        if !made.is_empty() && self.core.view().spec(task).is_some_and(|spec| !keeps_files(spec)) {
            self.large.blobs().await_reader(&made);
            made.clear();
        }
        if outcome.body.len() <= PAYLOAD_BYTES_MAX && made.is_empty() {
            self.attempts.remove(&(task, epoch));
            self.feed(Input::Attempt { task, epoch, event: AttemptEvent::Ended(outcome) });
            return;
        }
        let view = self.core.view();
        let granter = view.record(task).and_then(|record| record.resolve().lease.map(|lease| lease.by));
        let prefer = granter.into_iter().chain(view.replica_set(task)).filter(|device| *device != view.me()).collect();
        self.large.store(task, epoch, outcome, made, prefer);
    }

    pub(super) fn handle_large(&mut self, event: LargeEvent) {
        match event {
            LargeEvent::Fetched { start, payload, took } => {
                let (task, epoch) = (start.task, start.epoch);
                if self.large.fetching.remove(&(task, epoch)).is_none() {
                    return;
                }
                match payload {
                    Ok(payload) => self.execute(&start, payload, took),
                    Err(PayloadError::Fill(error)) => {
                        let outcome = failed(ErrorClass::InvalidPayload, format!("payload: {error}"));
                        self.ended(task, epoch, outcome, Vec::new());
                    }
                    Err(PayloadError::Blob(error)) => {
                        let class = if error.is_full() { ErrorClass::ResourceExhausted } else { ErrorClass::Network };
                        let message = format!("cannot fetch the task's data: {error}");
                        let full = error.is_full().then_some(DeviceFault::Unable);
                        self.ended(task, epoch, attempts::marked(failed(class, message), full, false), Vec::new());
                    }
                }
            }
            LargeEvent::Stored { task, epoch, outcome } => {
                self.attempts.remove(&(task, epoch));
                self.feed(Input::Attempt { task, epoch, event: AttemptEvent::Ended(outcome) });
            }
        }
    }
}
