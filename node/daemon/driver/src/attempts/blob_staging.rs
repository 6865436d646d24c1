//! Handles data that is too large for facts on the device that runs a task: fetches it before an attempt starts, and
//! stores and copies results before the end is reported. To the scheduler, such attempts just start and end later, and
//! report their transfers as progress.

use super::attempt_settings::guest_of;
use super::preparation::{AttemptInputs, FetchProgress, PayloadError};
use crate::attempts::conversion;
use crate::hooks::AttemptPreparer;
use crate::telemetry::log_fields::name_of;
use rc_node_base::{boxed, clock};
use rc_node_handler::{CpuDemandReporter, SubtaskSettings, WaitingParents};
use rc_node_model::conventions::blobs_read;
use rc_node_model::stored_forms::DefinitionForm;
use rc_node_store::blobs::{BlobError, BlobRepository, BodyBlobs, FetchError};
use rc_scheduler::{
    AttemptOutcome, BatchId, DeviceId, Epoch, ErrorClass, PAYLOAD_BYTES_MAX, RerunCause, SchedulerView, StartAttempt,
    StopReason, TaskId, TimeSpan,
};
use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

/// A transfer is reported after this time, and then periodically. The period must stay well below the scheduler's
/// `overrun`, because the reports keep the lease alive (rule 31c).
const REPORT_FIRST: Duration = Duration::from_secs(2);
const REPORT_PERIOD: Duration = Duration::from_secs(5);
/// Replaces [`REPORT_FIRST`] while the results of a job's command are being copied. The first report of that transfer
/// makes the scheduler give the command's slot to the next command, so it comes early (rule 28f).
const REPORT_FIRST_IN_JOB: Duration = Duration::from_millis(15);

/// Copies of a result on other devices, made before its end is reported.
const COPIES: usize = 1;
/// Time limit for a device to begin fetching the results of a batch. It is longer than any network outage that a lease
/// survives.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// Events for the driver.
#[derive(Debug)]
pub enum StagingEvent {
    /// The data of an attempt has been fetched, or is unavailable.
    Fetched {
        /// The scheduler's order to start the attempt.
        start: StartAttempt,
        /// The payload for the handler.
        payload: Result<Vec<u8>, PayloadError>,
    },
    /// The data or the result of an attempt is still being transferred.
    Transfer {
        /// The task.
        task: TaskId,
        /// The epoch of the attempt's lease.
        epoch: Epoch,
        /// The progress, as users see it.
        text: String,
    },
    /// The end of an attempt may be reported: its result has been stored, or it never started.
    Ended {
        /// The task.
        task: TaskId,
        /// The epoch of the attempt's lease.
        epoch: Epoch,
        /// The outcome to report.
        outcome: AttemptOutcome,
    },
    /// A command has reported the CPU that it uses or waits for.
    CpuDemand {
        /// The task.
        task: TaskId,
        /// Thousandths of a core.
        milli: u32,
    },
    /// A handler begins or ceases to wait for subtasks.
    SubtaskWait {
        /// The task.
        task: TaskId,
        /// The epoch of the attempt's lease.
        epoch: Epoch,
        /// Whether it waits from now on.
        is_waiting: bool,
    },
}

/// An attempt that waits for its data before it starts.
#[derive(Debug)]
struct FetchingAttempt {
    abort: AbortHandle,
    /// A suspended attempt goes on fetching, which has no side effects, but does not start.
    is_suspended: bool,
    /// The attempt with its payload, once the fetch has ended.
    ready: Option<(StartAttempt, Vec<u8>)>,
    /// See [`StagedAttempt::later`].
    later: Option<Epoch>,
    /// See [`StagedAttempt::form`].
    form: DefinitionForm,
}

/// The devices that get the blobs of a result before its end is reported.
///
/// A *job* is a group of tasks that were submitted together, such as a `map` or a batch. A command of a job may have
/// `awaiting_acceptor`, `batch`, or both.
pub(crate) struct ResultDestinations {
    /// The candidates for the second copy, the best first.
    pub(crate) prefer: Vec<DeviceId>,
    /// The device that accepted the job, if it is another device and may run the command again when the result is late.
    /// The files that the cluster does not replicate ([`BodyBlobs::awaited`]) are delivered to it.
    pub(crate) awaiting_acceptor: Option<DeviceId>,
    /// The batch that the task belongs to.
    pub(crate) batch: Option<BatchId>,
    /// The guest, a device with a restricted role, whose task it is.
    pub(crate) guest: Option<DeviceId>,
    /// The task may run again if this device has no room for its result.
    pub(crate) may_run_again: bool,
}

/// The tokens that cancel the copying of a result. Cancelling `superseded` also cancels `stop`.
#[derive(Debug)]
struct CopyCancellation {
    stop: CancellationToken,
    superseded: CancellationToken,
}

/// An attempt whose data is on this device.
pub(crate) struct StagedAttempt {
    pub(crate) start: StartAttempt,
    pub(crate) payload: Vec<u8>,
    /// The epoch of a later lease under which the attempt continues, if this device has leased the task to itself again.
    pub(crate) later: Option<Epoch>,
    /// The form of the schedule or the service that the task belongs to.
    pub(crate) form: DefinitionForm,
}

/// The transfers for attempts of this device.
pub struct BlobStaging {
    blobs: BlobRepository,
    pub(super) preparer: Box<dyn AttemptPreparer>,
    fetching: HashMap<(TaskId, Epoch), FetchingAttempt>,
    /// The attempts whose results are being stored, each with the token that ends its wait for a copy.
    storing: HashMap<(TaskId, Epoch), CopyCancellation>,
    /// The channel needs no bound: each attempt on this device sends at most one event every few seconds, or two for
    /// each answer that it gets from the driver.
    events: mpsc::UnboundedSender<StagingEvent>,
}

impl BlobStaging {
    /// Also returns the receiver for the events of the transfers.
    pub fn new(
        blobs: BlobRepository,
        preparer: Box<dyn AttemptPreparer>,
    ) -> (Self, mpsc::UnboundedReceiver<StagingEvent>) {
        let (events, receiver) = mpsc::unbounded_channel();
        let staging = Self { blobs, preparer, fetching: HashMap::new(), storing: HashMap::new(), events };
        (staging, receiver)
    }

    /// A reporter that sends the CPU demand of a command to the driver, in order with the other events of its attempt.
    pub(crate) fn cpu_reporter(&self, task: TaskId) -> CpuDemandReporter {
        let events = self.events.clone();
        // An error means that the driver has ended.
        CpuDemandReporter::new(move |milli| drop(events.send(StagingEvent::CpuDemand { task, milli })))
    }

    /// Settings that send the waits of an attempt to the driver.
    pub(crate) fn subtask_settings(&self, start: &StartAttempt, parents: WaitingParents) -> SubtaskSettings {
        let StartAttempt { task, epoch, .. } = *start;
        let events = self.events.clone();
        // An error means that the driver has ended.
        let tell = move |is_waiting| drop(events.send(StagingEvent::SubtaskWait { task, epoch, is_waiting }));
        SubtaskSettings::new(start.spec.priority, parents, tell)
    }

    pub(crate) const fn blobs(&self) -> &BlobRepository {
        &self.blobs
    }

    /// Whether an attempt needs data that must be fetched or filled in first, or other preparation.
    pub(crate) fn needs_fetch(&self, start: &StartAttempt) -> bool {
        let reads_blobs = !blobs_read(&start.spec.task_type, &start.payload).is_empty();
        self.preparer.is_needed(start)
            || reads_blobs
            || start.spec.all_blobs().next().is_some()
            || !start.inputs.is_empty()
    }

    /// Fetches the data of an attempt, however long that takes.
    pub(crate) fn fetch(&mut self, start: StartAttempt, form: DefinitionForm, view: SchedulerView<'_>) {
        let StartAttempt { task, epoch, .. } = start;
        let inputs = Arc::new(AttemptInputs {
            start: start.clone(),
            blobs: self.blobs.clone(),
            guest: guest_of(task, view),
            progress: FetchProgress::default(),
        });
        let fetch_all = self.preparer.prepare(Arc::clone(&inputs), view);
        let events = self.events.clone();

        let fetch = boxed::spawn(async move {
            let report = || async {
                let text = inputs.progress.describe(&inputs.blobs).await;
                drop(events.send(StagingEvent::Transfer { task, epoch, text }));
            };
            let payload = with_reports(fetch_all, REPORT_FIRST, report).await;
            // An error means that the node has stopped.
            drop(events.send(StagingEvent::Fetched { start, payload }));
        });

        let fetching =
            FetchingAttempt { abort: fetch.abort_handle(), is_suspended: false, ready: None, later: None, form };
        self.fetching.insert((task, epoch), fetching);
    }

    /// Stops the transfers of an attempt. If its data was still being fetched, ends the attempt and returns `true`.
    /// Otherwise returns `false`, also if its result was being copied.
    pub(crate) fn stop(&mut self, task: TaskId, epoch: Epoch, why: StopReason) -> bool {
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
    pub(crate) fn suspend(&mut self, task: TaskId, epoch: Epoch) -> bool {
        let Some(fetching) = self.fetching.get_mut(&(task, epoch)) else { return false };
        fetching.is_suspended = true;
        true
    }

    /// Lets a suspended attempt start when its data is here; `false` if it has started before.
    pub(crate) fn resume(&mut self, task: TaskId, epoch: Epoch) -> bool {
        let Some(fetching) = self.fetching.get_mut(&(task, epoch)) else { return false };
        fetching.is_suspended = false;
        true
    }

    /// Keeps the payload of an attempt until it may start, unless the attempt was stopped meanwhile.
    pub(crate) fn fetched(&mut self, start: StartAttempt, payload: Vec<u8>) {
        if let Some(fetching) = self.fetching.get_mut(&(start.task, start.epoch)) {
            fetching.ready = Some((start, payload));
        }
    }

    /// Forgets an attempt that did not get its data; `false` if it was stopped meanwhile.
    pub(crate) fn fetch_failed(&mut self, task: TaskId, epoch: Epoch) -> bool {
        self.fetching.remove(&(task, epoch)).is_some()
    }

    /// Removes and returns an attempt if its data has been fetched and it is not suspended.
    pub(crate) fn take_ready(&mut self, task: TaskId, epoch: Epoch) -> Option<StagedAttempt> {
        let fetching = self.fetching.get_mut(&(task, epoch)).filter(|fetching| !fetching.is_suspended)?;
        let (start, payload) = fetching.ready.take()?;
        let FetchingAttempt { later, form, .. } = *fetching;
        self.fetching.remove(&(task, epoch));
        Some(StagedAttempt { start, payload, later, form })
    }

    /// Forgets an attempt whose result has been stored.
    pub(crate) fn store_ended(&mut self, task: TaskId, epoch: Epoch) {
        self.storing.remove(&(task, epoch));
    }

    /// Notes a later lease of an attempt; `false` if the attempt has started.
    pub(crate) fn continue_as(&mut self, task: TaskId, epoch: Epoch, later: Epoch) -> bool {
        let Some(fetching) = self.fetching.get_mut(&(task, epoch)) else { return false };
        fetching.later = Some(later);
        true
    }

    /// Reports the end of an attempt that never started, and so has nothing to store.
    pub(crate) fn end(&self, task: TaskId, epoch: Epoch, outcome: AttemptOutcome) {
        drop(self.events.send(StagingEvent::Ended { task, epoch, outcome }));
    }

    /// Stores the result of an attempt and has it copied. `public_body` replaces a private body in the record.
    pub(crate) fn store(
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
            let is_of_job = destinations.awaiting_acceptor.is_some() || destinations.batch.is_some();
            let first_report = if outcome.is_ok() && is_of_job { REPORT_FIRST_IN_JOB } else { REPORT_FIRST };

            let mut outcome = with_reports(
                store_outcome(&blobs, task, outcome, refs, public_body, &destinations, &stop),
                first_report,
                report,
            )
            .await;
            if destinations.awaiting_acceptor.is_some() && superseded.is_cancelled() {
                // The results took so long that another attempt has replaced this one. If this one still reported a
                // success, the task would end with it, and the other attempt would be stopped. The job would then
                // have to wait for the results on this device's slow link. So this attempt fails (rule 28f).
                outcome = failed(ErrorClass::Preempted, "its results were late".to_owned());
            }
            drop(events.send(StagingEvent::Ended { task, epoch, outcome }));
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

/// Moves a body that is private or too long for a fact into a blob, and replicates the blobs of the outcome.
async fn store_outcome(
    blobs: &BlobRepository,
    task: TaskId,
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
            // A private command may have changed a volume, so a full store must not make it run again. Only its output
            // is lost, which `public_body` already marks as truncated.
            Err(error) if public_body.is_some() => tracing::warn!(%error, "cannot store the output of a private task"),
            Err(error) => {
                if outcome.error.is_none() {
                    let message = format!("cannot store the result of {} bytes: {error}", outcome.body.len());
                    outcome.error = Some((ErrorClass::ResourceExhausted, message));
                    if destinations.may_run_again {
                        // Another device may have room for the result. `SuspectedKill` is the cause for a full disk,
                        // too, and moves the task to another device if there is one.
                        mark = Some(RerunCause::SuspectedKill.into());
                    } else {
                        is_final = true;
                    }
                }
                outcome.body = conversion::lost_body();
            }
        }
    }

    let to_copy: Vec<_> = refs.body.iter().chain(&refs.made).copied().collect();
    // The pins keep the blobs from being evicted until this function returns.
    let _pins = blobs.pin(to_copy.iter().chain(&refs.awaited).map(|blob| blob.hash));
    if let Some(guest) = destinations.guest {
        for blob in to_copy.iter().chain(&refs.awaited) {
            blobs.note_made_for(guest, blob.hash);
        }
    }

    if let Some(acceptor) = destinations.awaiting_acceptor
        && outcome.is_ok()
        && !refs.awaited.is_empty()
    {
        // A failure is ignored: if the acceptor has no room now, its client fetches the files later.
        stop.run_until_cancelled(blobs.deliver(&refs.awaited, acceptor)).await;
    }

    // If the batch was submitted on this device and that submit has no answer yet, `owe_results` hands the blobs over
    // to it. The submit then makes the copies (see `early_start`).
    let is_left_to_submit =
        !to_copy.is_empty() && destinations.batch.is_some_and(|batch| blobs.owe_results(batch, &to_copy));
    if is_left_to_submit {
        refs.disks = Some(1);
    } else if !to_copy.is_empty() {
        let copying = blobs.copying(&to_copy);
        // A task of a batch waits longer for its copy. As long as the task is open, another device can run it again if
        // this one drops out. Once it has ended without a copy, the whole batch depends on this device.
        let time_limit = if destinations.batch.is_some() { copying.time.max(DELIVERY_TIMEOUT) } else { copying.time };
        let copied = blobs.replicate_results(task, &to_copy, COPIES, &destinations.prefer, time_limit);
        let holders = stop.run_until_cancelled(copied).await;
        // `disks` counts the disks that have all blobs of the outcome: this one and the holders. It is already set to 1
        // if the outcome also has blobs that are not replicated.
        refs.disks = refs.disks.or_else(|| u32::try_from(1 + holders.unwrap_or_default().len()).ok());
    }

    outcome.body = if let Some(body) = public_body {
        conversion::with_blobs(&refs, &body)
    } else if refs.body.is_some() {
        conversion::with_blobs(&refs, &conversion::only_usage(&outcome.body))
    } else {
        conversion::with_blobs(&refs, &outcome.body)
    };
    conversion::marked(outcome, mark, is_final)
}

/// The outcome of an attempt that never started.
pub fn failed(class: ErrorClass, message: String) -> AttemptOutcome {
    let now = clock::now().wall_ms;
    AttemptOutcome {
        error: Some((class, message)),
        body: conversion::empty_body(),
        started_wall_ms: now,
        finished_wall_ms: now,
        run: TimeSpan(0),
    }
}

/// The outcome of an attempt that did not get its data. The task waits if a member may still have it (rule 31g).
pub(crate) fn without_data(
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

    // `lacking` has the members that have denied having the blob. Any other member may still have it.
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
pub fn waiting_for(view: SchedulerView<'_>, away: &[DeviceId], which: &str) -> AttemptOutcome {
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
