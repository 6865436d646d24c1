//! The attempts on this device, from the scheduler's order to start one until the input that reports its end.
//!
//! A *replica* here is a task that runs one instance of a service.

use super::preparation::PayloadError;
use crate::attempts::attempt_phases::AttemptPhases;
use crate::attempts::blob_staging::{
    BlobStaging, ResultDestinations, StagedAttempt, StagingEvent, failed, without_data,
};
use crate::attempts::fetch_ahead::FetchesAhead;
use crate::attempts::long_runs::LongRuns;
use crate::attempts::private_output::without_output;
use crate::attempts::suspensions::{SuspensionLog, why_suspended};
use crate::attempts::{attempt_settings, conversion, other_versions};
use crate::submit::blob_replicas::DepartureRisk;
use crate::tasks::overdue;
use crate::telemetry::log_fields::trace_id;
use foldhash::HashMap;
use rc_node_base::clock;
use rc_node_handler::{AttemptSettings, SuspensionTerms, WaitingParents};
use rc_node_model::capabilities::{BESIDE_CAPABILITY, required};
use rc_node_model::conventions::{is_followed, keeps_files};
use rc_node_model::stored_forms::{DefinitionForm, attempt_payload};
use rc_node_model::task::privacy::is_private;
use rc_node_model::task::warm::affinity_key;
use rc_node_runner::executor::{self, AttemptListener, ExecutorEvent, TaskExecutor};
use rc_node_runner::handlers::HandlerRegistry;
use rc_node_runner::live::{FOLLOWER_WAIT_MAX, LiveFeeds};
use rc_node_runner::warm_state::WarmState;
use rc_node_store::blobs::{BlobRepository, BodyBlobs};
use rc_scheduler::service::is_beside;
use rc_scheduler::suspension::SuspensionCause;
use rc_scheduler::{
    AttemptEvent, AttemptOutcome, BlobRef, Capacity, DeviceFault, Epoch, ErrorClass, MonoTime, NewTask,
    PAYLOAD_BYTES_MAX, SchedulerInput, SchedulerView, StartAttempt, StopReason, TaskId, TaskTraits,
};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Time between asking an attempt to stop and killing it.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// The values for the last argument of [`TaskExecutor::suspend`], which also resumes attempts.
const SUSPEND: bool = true;
const RESUME: bool = false;

/// The time that a task gets to stop, if it has a time of its own.
pub type OwnStopGrace = fn(SchedulerView<'_>, TaskId, StopReason) -> Option<Duration>;

/// Runs attempts, and moves their data before and after.
pub struct LocalAttempts {
    executor: TaskExecutor,
    staging: BlobStaging,
    live: LiveFeeds,
    warm: WarmState,
    /// The attempts whose ends have not been reported to the scheduler. The time is at first that of the scheduler's
    /// order, and is replaced when the executor starts the attempt.
    started_at: HashMap<(TaskId, Epoch), MonoTime>,
    /// How long these attempts have waited for their files, in milliseconds.
    fetch_ms: HashMap<(TaskId, Epoch), u64>,
    /// The settings of the attempts in the executor.
    settings: HashMap<(TaskId, Epoch), Arc<AttemptSettings>>,
    waiting_parents: WaitingParents,
    own_stop_grace: OwnStopGrace,
    long_runs: LongRuns,
    suspensions: SuspensionLog,
    ahead: FetchesAhead,
    /// An attempt has started since the last turn.
    has_started: bool,
}

impl LocalAttempts {
    /// Starts without attempts.
    pub fn new(
        executor: TaskExecutor,
        staging: BlobStaging,
        live: LiveFeeds,
        warm: WarmState,
        own_stop_grace: OwnStopGrace,
    ) -> Self {
        Self {
            executor,
            staging,
            live,
            warm,
            started_at: HashMap::default(),
            fetch_ms: HashMap::default(),
            settings: HashMap::default(),
            waiting_parents: WaitingParents::default(),
            own_stop_grace,
            long_runs: LongRuns::default(),
            suspensions: SuspensionLog::default(),
            ahead: FetchesAhead::default(),
            has_started: false,
        }
    }

    /// The store for the data and the results of attempts.
    pub const fn blobs(&self) -> &BlobRepository {
        self.staging.blobs()
    }

    pub(crate) const fn live(&self) -> &LiveFeeds {
        &self.live
    }

    /// The number of handlers that still run although their attempts have ended.
    pub(crate) fn abandoned_handlers(&self) -> u32 {
        self.executor.abandoned().count().get()
    }

    /// Whether a running handler would go on beside its retry on another device if the node ended now.
    pub(crate) fn would_overlap_retry(&self) -> bool {
        self.executor.would_overlap_retry()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.started_at.is_empty()
    }

    pub(crate) fn tasks(&self) -> impl Iterator<Item = TaskId> + '_ {
        self.started_at.keys().map(|(task, _)| *task)
    }

    /// The task and the start of each attempt.
    pub(crate) fn starts(&self) -> impl Iterator<Item = (TaskId, MonoTime)> + '_ {
        self.started_at.iter().map(|((task, _), started_at)| (*task, *started_at))
    }

    pub(crate) fn contains(&self, task: TaskId, epoch: Epoch) -> bool {
        self.started_at.contains_key(&(task, epoch))
    }

    /// Whether an attempt has started since the last call.
    pub(crate) fn take_started(&mut self) -> bool {
        std::mem::take(&mut self.has_started)
    }

    /// The attempts that have become [long runs](crate::attempts::long_runs) since the last call.
    pub(crate) fn take_long_runs(&mut self, now: MonoTime) -> Vec<(TaskId, Epoch)> {
        self.long_runs.take(now, |task, epoch| {
            self.started_at.contains_key(&(task, epoch)).then(|| self.suspensions.total(task, epoch, now))
        })
    }

    /// Marks tasks as free of side effects if their handler on this device says so. Tasks with a key stay as they
    /// are, because the same request must be the same task on every device.
    pub(crate) fn ask_handlers(&self, tasks: &mut [NewTask]) {
        for spec in tasks.iter_mut().map(|task| &mut task.spec) {
            if spec.side_effects && spec.idempotency_key.is_none() {
                let handler = self.executor.registry().get(&spec.task_type);
                spec.side_effects = handler.is_none_or(|handler| handler.side_effects());
            }
        }
    }

    /// Starts an attempt, after fetching its data if necessary. `form` is that of its schedule or service.
    pub(crate) fn start(
        &mut self,
        start: StartAttempt,
        form: DefinitionForm,
        now: MonoTime,
        view: SchedulerView<'_>,
        capacity: &Capacity,
    ) {
        tracing::debug!(task = %start.task, epoch = %start.epoch, trace_id = %trace_id(view, start.task), "starting");
        self.started_at.insert((start.task, start.epoch), now);
        self.has_started = true;

        if self.staging.needs_fetch(&start) {
            self.staging.fetch(start, form, view);
        } else {
            let payload = start.payload.to_vec();
            self.execute(StagedAttempt { start, payload, later: None, form }, view, capacity);
        }
    }

    /// Fetches the data of the leases that wait for a slot.
    pub(crate) fn fetch_ahead(&mut self, view: SchedulerView<'_>) {
        self.ahead.follow(view, self.staging.blobs());
    }

    /// Fails an attempt that must not start on any device.
    pub(crate) fn refuse(&mut self, start: &StartAttempt, now: MonoTime, why: &str) {
        self.started_at.insert((start.task, start.epoch), now);
        let outcome = failed(ErrorClass::PermissionDenied, format!("not started: {why}"));
        self.staging.end(start.task, start.epoch, outcome.with_own_limit());
    }

    fn start_if_ready(&mut self, task: TaskId, epoch: Epoch, view: SchedulerView<'_>, capacity: &Capacity) {
        if let Some(attempt) = self.staging.take_ready(task, epoch) {
            self.execute(attempt, view, capacity);
        }
    }

    /// Passes an attempt to the executor, or fails it if it must not start.
    fn execute(&mut self, attempt: StagedAttempt, view: SchedulerView<'_>, capacity: &Capacity) {
        let StagedAttempt { start, payload, later, form } = attempt;
        let StartAttempt { task, epoch, .. } = start;

        if let Some(outcome) = refusal_before_start(&start, &payload, view, capacity) {
            self.staging.end(task, epoch, outcome);
            return;
        }

        let mut assignment = conversion::assignment(&start, attempt_payload(&start, payload));
        assignment.env =
            crate::attempts::attempt_variables::variables(&start, assignment.sandbox.cpu_percent, capacity, view);
        let mut settings = attempt_settings::of(&start, &assignment.payload, form, capacity, view);
        settings.cpu_demand = self.staging.cpu_reporter(task);
        settings.subtasks = Arc::new(self.staging.subtask_settings(&start, self.waiting_parents.clone()));
        let settings = Arc::new(settings);

        // The submitter has announced a reader for the output. The wait for that reader is limited, so that one who
        // never comes does not use up the attempt's timeout.
        let follower_wait = is_followed(&start.spec).then(|| FOLLOWER_WAIT_MAX.min(assignment.timeout / 4));
        assignment.listener = AttemptListener(Some(self.live.begin(task, epoch, follower_wait)));
        if let Some(later) = later {
            self.live.continue_as(task, epoch, later);
        }

        if self.executor.start_with(assignment, Arc::clone(&settings)) {
            self.settings.insert((task, epoch), settings);
        } else {
            tracing::error!(%task, %epoch, trace_id = %trace_id(view, task), "the same attempt was started twice");
        }
    }

    pub(crate) fn stop(&mut self, task: TaskId, epoch: Epoch, why: StopReason, view: SchedulerView<'_>) {
        tracing::debug!(%task, %epoch, trace_id = %trace_id(view, task), ?why, "stopping");
        if !self.staging.stop(task, epoch, why) {
            let grace = (self.own_stop_grace)(view, task, why).unwrap_or(STOP_GRACE);
            self.executor.stop(&task.to_string(), epoch.0, conversion::stop_reason(why), grace);
        }
    }

    /// Replaces the handlers, and gives back the attempts that need a withdrawn permission.
    pub(crate) fn regrant(
        &mut self,
        registry: HandlerRegistry,
        withdrawn: &BTreeSet<String>,
        view: SchedulerView<'_>,
        before: &Capacity,
    ) {
        self.executor.set_registry(registry);

        let mut after = before.clone();
        after.task_types.retain(|name| !withdrawn.contains(name));
        after.permissions.retain(|name| !withdrawn.contains(name));
        let is_affected = |spec| rc_scheduler::refusal(spec, &after) != rc_scheduler::refusal(spec, before);
        for (task, epoch) in Vec::from_iter(self.started_at.keys().copied()) {
            if view.spec(task).is_some_and(is_affected) {
                self.stop(task, epoch, StopReason::Drained, view);
            }
        }
    }

    /// Shortens the grace period of the replicas that still serve their last connections, because the device is
    /// reclaimed.
    pub(crate) fn hurry_replicas(&self, view: SchedulerView<'_>) {
        for (task, epoch) in self.started_at.keys() {
            // They get as long as an attempt that has lost its lease.
            let Some(grace) = (self.own_stop_grace)(view, *task, StopReason::Superseded) else { continue };
            self.executor.stop(&task.to_string(), epoch.0, executor::AttemptStopReason::Preempted, grace);
        }
    }

    /// Suspends an attempt, or stops it if its handler cannot suspend it.
    pub(crate) fn suspend(&mut self, task: TaskId, epoch: Epoch, view: SchedulerView<'_>) {
        // `view` shows the state after the whole input, which may have begun and also ended this suspension. It then has
        // no cause any more, and the effect that resumes the attempt is already queued behind this one.
        let Some(cause) = view.suspension_cause(task) else {
            self.executor.suspend(&task.to_string(), epoch.0, SUSPEND);
            return;
        };

        let trace_id = trace_id(view, task);
        let why = why_suspended(cause, &view.own().capacity);
        if cause == SuspensionCause::Isolation {
            tracing::info!(%task, %epoch, %trace_id, "suspending the attempt until other devices answer");
        } else {
            tracing::info!(%task, %epoch, %trace_id, why, "suspending the attempt");
        }

        // An attempt that is still fetching its data only has to be kept from starting.
        if self.staging.suspend(task, epoch) {
            return;
        }
        self.suspensions.begin(task, epoch, why, clock::now());
        self.tell_suspension_terms(task, epoch, view);
        let name = task.to_string();
        let is_suspended = self.executor.suspend(&name, epoch.0, SUSPEND);
        if is_suspended {
            return;
        }

        let reason = match cause {
            SuspensionCause::Isolation => executor::AttemptStopReason::LeaseLost,
            SuspensionCause::Policy => executor::AttemptStopReason::Preempted,
            // The attempt only lends its slot to another task, which is no reason to stop it. The executor keeps the
            // request, and suspends the command as soon as it has started.
            _ => return,
        };
        self.executor.stop(&name, epoch.0, reason, STOP_GRACE);
    }

    /// Keeps the conditions of the current suspensions up to date. The scheduler has no effect for a change of causes.
    pub(crate) fn review_suspensions(&self, view: SchedulerView<'_>) {
        for (task, epoch) in self.suspensions.current() {
            if view.suspension_cause(task).is_some() {
                self.tell_suspension_terms(task, epoch, view);
            }
        }
    }

    fn tell_suspension_terms(&self, task: TaskId, epoch: Epoch, view: SchedulerView<'_>) {
        let mut terms = SuspensionTerms::default();
        terms.is_isolated = view.is_isolated(task);
        terms.is_disturbed = view.is_disturbed(task);
        self.executor.set_suspension_terms(&task.to_string(), epoch.0, terms);
    }

    pub(crate) fn resume(&mut self, task: TaskId, epoch: Epoch, view: SchedulerView<'_>, capacity: &Capacity) {
        tracing::info!(%task, %epoch, trace_id = %trace_id(view, task), "continuing the attempt");
        self.suspensions.end(task, epoch, clock::now().mono);
        if self.staging.resume(task, epoch) {
            self.start_if_ready(task, epoch, view, capacity);
        } else {
            self.executor.suspend(&task.to_string(), epoch.0, RESUME);
        }
    }

    /// Notes the later lease under which an attempt continues.
    pub(crate) fn continue_as(&mut self, task: TaskId, epoch: Epoch, later: Epoch) {
        if !self.staging.continue_as(task, epoch, later) {
            self.live.continue_as(task, epoch, later);
        }
    }

    /// Handles an event of the executor, and returns the input for the scheduler, if one is due now.
    pub(crate) fn handle_executor(&mut self, event: ExecutorEvent, view: SchedulerView<'_>) -> Option<SchedulerInput> {
        match event {
            ExecutorEvent::Started { task, epoch } => {
                let (task, epoch) = parse_attempt_key(&task, epoch)?;
                let now = clock::now().mono;
                self.started_at.insert((task, epoch), now);
                self.long_runs.began(task, epoch, view.spec(task), now);
                Some(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Started })
            }
            ExecutorEvent::Progress { task, epoch, percent, text } => {
                let (task, epoch) = parse_attempt_key(&task, epoch)?;
                Some(SchedulerInput::Attempt {
                    task,
                    epoch,
                    event: AttemptEvent::Progress { percent: Some(percent), text },
                })
            }
            ExecutorEvent::Finished { task, epoch, outcome } => {
                let (task, epoch) = parse_attempt_key(&task, epoch)?;
                let made = outcome.blobs.clone();
                let outcome = self.finish(task, epoch, outcome, view);
                self.handle_end(task, epoch, outcome, made, view)
            }
        }
    }

    /// Ends the live output of an attempt, and returns its outcome for the scheduler.
    fn finish(
        &mut self,
        task: TaskId,
        epoch: Epoch,
        ended: executor::ExecutionOutcome,
        view: SchedulerView<'_>,
    ) -> AttemptOutcome {
        let has_both_streams = !ended.stdout.is_empty() && !ended.stderr.is_empty();
        let order = if has_both_streams { self.live.order(task, epoch) } else { Vec::new() };
        self.live.end(task, epoch);

        let now = clock::now();
        let started_at = self.started_at.get(&(task, epoch)).copied().unwrap_or(now.mono);
        // A driver that has stalled notes the start too late. The executor's own measurement is then the longer one.
        let ran_ms = now.mono.since(started_at).as_ms().max(ended.duration.as_millis() as u64);
        // The wall clock may have been corrected since the start.
        let started_wall_ms = now.wall_ms.saturating_sub(ran_ms);

        let settings = self.settings.remove(&(task, epoch));
        let mark = settings.as_ref().and_then(|settings| settings.reruns.take_mark());
        let mut outcome =
            conversion::outcome(ended, mark, started_wall_ms, now.wall_ms, self.blobs().payload_bytes_max());

        if !order.is_empty() && outcome.body.len() < PAYLOAD_BYTES_MAX {
            outcome.body = conversion::with_fields(&json!({ "output_order": order }), &outcome.body);
        }

        // If this device now has a warm process for such tasks, the outcome carries the key of that process. The
        // coordinator can then send the next task here at once. The device's record lists the key up to a second later.
        if let Some(key) = self.warm.listed(|| warm_key(view, task))
            && outcome.body.len() < PAYLOAD_BYTES_MAX
        {
            outcome.body = conversion::with_fields(&json!({ "warm_key": key }), &outcome.body);
        }

        match settings.and_then(|settings| other_versions::mark(task, &outcome, &settings.reruns, view)) {
            Some(mark) => outcome.with_rerun_mark(&mark),
            None => outcome,
        }
    }

    /// Handles an event of a transfer, and returns the input for the scheduler, if one is due now.
    pub(crate) fn handle_staging(
        &mut self,
        event: StagingEvent,
        view: SchedulerView<'_>,
        capacity: &Capacity,
    ) -> Option<SchedulerInput> {
        match event {
            StagingEvent::Fetched { start, payload: Ok(payload) } => {
                let StartAttempt { task, epoch, .. } = start;
                if let Some(began) = self.started_at.get(&(task, epoch)) {
                    self.fetch_ms.insert((task, epoch), clock::now().mono.since(*began).as_ms());
                }
                self.staging.fetched(start, payload);
                self.start_if_ready(task, epoch, view, capacity);
                None
            }
            StagingEvent::Fetched { start, payload: Err(error) } => {
                let was_fetching = self.staging.fetch_failed(start.task, start.epoch);
                if !was_fetching {
                    // The attempt was stopped meanwhile, which has already reported its end.
                    return None;
                }
                self.handle_end(start.task, start.epoch, without_payload(view, start.task, error), Vec::new(), view)
            }
            StagingEvent::Transfer { task, epoch, text } => {
                Some(SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Progress { percent: None, text } })
            }
            // The driver passes these events to the scheduler itself.
            StagingEvent::CpuDemand { .. } | StagingEvent::SubtaskWait { .. } => None,
            StagingEvent::Ended { task, epoch, outcome } => {
                self.staging.store_ended(task, epoch);
                let store_ms = clock::now().wall_ms.saturating_sub(outcome.finished_wall_ms);
                Some(self.report_end(task, epoch, outcome, store_ms, view))
            }
        }
    }

    /// Handles the end of an attempt. Returns the input for the scheduler, unless the attempt's blobs must be stored
    /// first.
    fn handle_end(
        &mut self,
        task: TaskId,
        epoch: Epoch,
        outcome: AttemptOutcome,
        made: Vec<BlobRef>,
        view: SchedulerView<'_>,
    ) -> Option<SchedulerInput> {
        let mut refs = BodyBlobs { made, ..BodyBlobs::default() };
        if !refs.made.is_empty() && view.spec(task).is_some_and(|spec| !keeps_files(spec)) {
            // The submitter waits for the files and fetches them at once, so the cluster does not replicate them. They
            // are listed as awaited instead of made, and count as stored on this disk only (rule 31f).
            refs.awaited = std::mem::take(&mut refs.made);
            refs.disks = Some(1);
        }

        let is_short = outcome.body.len() <= PAYLOAD_BYTES_MAX;
        let has_private_output = view.members().is_certified() && view.spec(task).is_some_and(is_private);
        let public_body = if is_short && has_private_output { without_output(&outcome.body) } else { None };
        if is_short && public_body.is_none() && refs == BodyBlobs::default() {
            return Some(self.report_end(task, epoch, outcome, 0, view));
        }

        self.staging.store(task, epoch, outcome, refs, public_body, result_destinations(view, task));
        None
    }

    fn report_end(
        &mut self,
        task: TaskId,
        epoch: Epoch,
        outcome: AttemptOutcome,
        store_ms: u64,
        view: SchedulerView<'_>,
    ) -> SchedulerInput {
        let phases = AttemptPhases {
            fetch_ms: self.fetch_ms.remove(&(task, epoch)).unwrap_or(0),
            store_ms,
            installed: view.spec(task).and_then(|spec| self.staging.preparer.installation(spec)),
            suspensions: self.suspensions.take(task, epoch),
        };
        let outcome = phases.add_to(outcome);

        self.started_at.remove(&(task, epoch));
        SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome) }
    }
}

/// The outcome of an attempt that must not start. The owner's permissions are checked once more, because they may have
/// changed since the task was placed, or while its data was being fetched.
fn refusal_before_start(
    start: &StartAttempt,
    payload: &[u8],
    view: SchedulerView<'_>,
    capacity: &Capacity,
) -> Option<AttemptOutcome> {
    let StartAttempt { task, epoch, .. } = *start;

    if overdue::is_over(&start.spec, clock::now().wall_ms) && !clock::is_in_doubt() {
        let outcome = failed(ErrorClass::Timeout, "not started: the time for it was over".to_owned());
        return Some(outcome.with_own_limit());
    }

    if let Some(unmet) = rc_scheduler::refusal(&start.spec, capacity) {
        tracing::warn!(%task, %epoch, trace_id = %trace_id(view, task), %unmet, "not started");
        let outcome = failed(ErrorClass::Preempted, format!("not started: {unmet}"));
        return Some(outcome.with_device_fault(DeviceFault::Unable));
    }

    // A task with the permission `beside` shares the slot of a replica instead of taking its own (rule 33j). That is
    // allowed only if its payload calls for the permission, as the field `beside` does. Any other task could require it
    // just to evade the owner's limit on slots.
    if is_beside(&start.spec) && !required(&start.spec.task_type, payload).contains(&BESIDE_CAPABILITY) {
        let why = "only a command beside a replica may require the permission `beside`".to_owned();
        return Some(failed(ErrorClass::PermissionDenied, why));
    }

    None
}

/// The key that identifies the warm process which would serve a task, if the task can use one.
fn warm_key(view: SchedulerView<'_>, task: TaskId) -> Option<u32> {
    let spec = view.spec(task)?;
    let submitted = view.record(task)?.resolve().submitted?;
    affinity_key(spec, &submitted.payload)
}

/// Converts the executor's name for an attempt to the scheduler's.
fn parse_attempt_key(task: &str, epoch: u64) -> Option<(TaskId, Epoch)> {
    Some((task.parse().ok()?, Epoch(epoch)))
}

/// Chooses the devices that get the blobs of a task's result.
fn result_destinations(view: SchedulerView<'_>, task: TaskId) -> ResultDestinations {
    // All of these devices have the record. The acceptor comes first, because the user most likely waits there.
    let mut prefer = Vec::new();
    if let Some(record) = view.record(task) {
        let state = record.resolve();
        prefer.extend(state.submitted.map(|submitted| submitted.by));
        prefer.extend(state.lease.map(|lease| lease.by));
    }
    let mut replicas = Vec::from_iter(view.replica_set(task));
    replicas.sort_by_cached_key(|device| DepartureRisk::of(view, *device));
    prefer.extend(replicas);

    let guest = attempt_settings::guest_of(task, view);
    // Devices with a restricted role (guests) get only the results of their own tasks.
    prefer.retain(|device| view.members().may_serve(*device) || guest == Some(*device));

    let spec = view.spec(task);
    ResultDestinations {
        prefer,
        awaiting_acceptor: view.awaits_results(task),
        batch: spec.and_then(|spec| Some(spec.batch?.batch)),
        guest,
        may_run_again: !spec.is_some_and(|spec| TaskTraits::of(spec).has_outside_effects()),
    }
}

/// The outcome of an attempt whose payload or data could not be prepared.
fn without_payload(view: SchedulerView<'_>, task: TaskId, error: PayloadError) -> AttemptOutcome {
    match error {
        PayloadError::Fill(error) => failed(ErrorClass::InvalidPayload, format!("payload: {error}")),
        PayloadError::Unsafe(error) => {
            failed(ErrorClass::InvalidPayload, format!("payload: {error}; pass the result in `env`"))
        }
        PayloadError::Private => {
            failed(ErrorClass::PermissionDenied, "the task of a guest cannot use a private result".to_owned())
        }
        PayloadError::Blob(error) => without_data(view, task, error),
        PayloadError::Preparer(failure) => failure.into_outcome(view),
    }
}
