//! Runs one attempt: starts its handler, enforces its time limit and stops it on request.

use rc_node_base::locks::locked;
use std::any::Any;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::task::Poll;
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use super::handler_thread::{AbandonedHandlers, HandlerThread};
use super::outcome::{AttemptStopReason, ExecutionOutcome};
use super::{AttemptAssignment, AttemptKey, AttemptListener, ExecutorEvent, ExecutorInner, task_info};
use crate::handlers::DeviceFault;
use rc_node_base::usage::ResourceUsage;
use rc_node_handler::{AttemptSettings, OutputStream, SuspensionTerms, TaskContext, TaskHandler, TaskSink};
use rc_node_model::task::error::TaskError;
use rc_node_model::task::limits::TaskLimits;
use rc_node_model::task_types::built_in;

/// Longest text of a progress report, bytes.
const PROGRESS_TEXT_BYTES_MAX: usize = 256;

/// Time for a handler to save a task's state and have it copied, which may be gigabytes on a slow link.
const SAVING_TIME_MAX: Duration = Duration::from_hours(6);

/// How long after its time limit an attempt may wait for a handler with side effects. It must end before its coordinator
/// gives the lease up and retries the task, which can happen 15 s after the limit.
const LATE_HANDLER_PATIENCE: Duration = Duration::from_secs(12);

/// Time for a handler's thread to drop the handler's future and end.
const DROP_TIME: Duration = Duration::from_millis(200);

/// Why the attempt has to end, and when it is abandoned if it does not.
#[derive(Clone, Copy)]
pub(super) struct AttemptDeadline {
    why: InterruptCause,
    abandon_at: Instant,
}

#[derive(Clone, Copy)]
enum InterruptCause {
    TimedOut,
    Stopped(AttemptStopReason),
}

/// A running attempt.
pub(super) struct RunningAttempt {
    task: Arc<str>,
    epoch: u64,
    ctx: TaskContext,
    cancel: CancellationToken,
    started: Instant,
    /// Names the time limit in messages, with the flag that set it.
    time_limit_name: &'static str,
    /// The device's owner set the time limit, so the task may succeed elsewhere.
    is_owners_limit: bool,
    /// See [`ExecutorLimits::let_go`](super::ExecutorLimits::let_go).
    cleanup_time: Duration,
    /// Set when the attempt is stopped or times out.
    deadline: Mutex<Option<AttemptDeadline>>,
    /// Set once the attempt itself or the watchdog has begun to report the end.
    closed: AtomicBool,
    /// Set by a stop after which this attempt's end starts no other: the task was cancelled, or has moved on already.
    unwanted: CancellationToken,
    /// The handler runs on a [`HandlerThread`], so it cannot keep the attempt from noticing its time limit.
    pub(super) has_handler_thread: bool,
    has_side_effects: bool,
    /// Whether the attempt keeps the watchdog awake. A service's replica does not, because it runs for months and never
    /// blocks its thread.
    pub(super) is_watched: bool,
}

impl RunningAttempt {
    pub(super) fn new(
        inner: &Arc<ExecutorInner>,
        assignment: &AttemptAssignment,
        settings: Arc<AttemptSettings>,
        handler: Option<&dyn TaskHandler>,
    ) -> Self {
        let has_handler_thread =
            handler.is_some_and(|handler| !handler.runs_inline()) && built_in(&assignment.task_type).is_none();

        let device_limits = TaskLimits { timeout: assignment.timeout, ..inner.limits.task.clone() };
        let mut limits = assignment.sandbox.clone().tighten(device_limits);
        let mut time_limit_name = "its time limit (--timeout)";
        if limits.timeout < assignment.timeout {
            time_limit_name = "its time limit (--max-execution-time)";
        }
        let owners_limit = inner.limits.run_max.filter(|run_max| *run_max < limits.timeout);
        if let Some(run_max) = owners_limit {
            limits.timeout = run_max;
            time_limit_name = "the longest run that the device's owner allows (--max-task-time)";
        }

        let started = Instant::now();
        let cancel = CancellationToken::new();
        let sink = AttemptSink {
            executor: Arc::downgrade(inner),
            task: assignment.task.clone(),
            epoch: assignment.epoch,
            listener: assignment.listener.clone(),
        };
        let ctx = TaskContext::new(task_info(assignment), limits, cancel.clone(), Some(Arc::new(sink)));

        Self {
            task: assignment.task.clone(),
            epoch: assignment.epoch,
            ctx: ctx.with_blobs(inner.blobs.clone()).with_settings(settings),
            cancel,
            started,
            time_limit_name,
            is_owners_limit: owners_limit.is_some(),
            cleanup_time: inner.limits.let_go,
            deadline: Mutex::new(None),
            closed: AtomicBool::new(false),
            unwanted: CancellationToken::new(),
            has_handler_thread,
            has_side_effects: handler.is_some_and(TaskHandler::side_effects),
            // A service's replica is recognised by a variable in its environment.
            is_watched: !has_handler_thread
                && assignment.env.iter().all(|(name, _)| name != rc_node_model::serve::REPLICA_VARIABLE),
        }
    }

    pub(super) fn key(&self) -> AttemptKey {
        AttemptKey { task: self.task.clone(), epoch: self.epoch }
    }

    /// The trace id, in hexadecimal.
    pub(super) fn trace_id(&self) -> Option<&str> {
        self.ctx.traceparent()?.split('-').nth(1)
    }

    /// Returns true only for the first caller, which reports the end.
    pub(super) fn close(&self) -> bool {
        !self.closed.swap(true, Ordering::AcqRel)
    }

    fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Whether its handler would outlast the node and have side effects, while another device may run the task.
    pub(super) fn would_overlap_retry(&self) -> bool {
        self.has_handler_thread && self.has_side_effects && !self.unwanted.is_cancelled()
    }

    pub(super) fn suspend(&self, suspended: bool) -> bool {
        self.ctx.suspension().ask(suspended)
    }

    pub(super) fn set_suspension_terms(&self, terms: SuspensionTerms) {
        self.ctx.suspension().set_terms(terms);
    }

    /// The time since its start, without its suspensions.
    fn run_time(&self) -> Duration {
        self.ctx.suspension().now() - self.started
    }

    /// Tells the handler to stop. The first reason is kept; a shorter grace time replaces a longer one.
    pub(super) fn stop(&self, why: AttemptStopReason, grace: Duration) {
        self.request_end(InterruptCause::Stopped(why), grace);
    }

    fn request_end(&self, why: InterruptCause, grace: Duration) {
        let now = Instant::now();
        // After these stops, no attempt will resume from this one's state, so the handler gets no time to save it.
        if matches!(why, InterruptCause::Stopped(AttemptStopReason::Cancelled | AttemptStopReason::LeaseLost)) {
            self.ctx.set_saves_on_stop(false);
            self.unwanted.cancel();
        }
        let time_to_stop = if self.ctx.saves_on_stop() { SAVING_TIME_MAX } else { grace };
        let abandon_at =
            now.checked_add(time_to_stop.saturating_add(self.cleanup_time)).unwrap_or(now + self.cleanup_time);

        let mut deadline = self.deadline();
        match deadline.as_mut() {
            Some(deadline) => deadline.abandon_at = deadline.abandon_at.min(abandon_at),
            None => *deadline = Some(AttemptDeadline { why, abandon_at }),
        }
        drop(deadline);

        self.ctx.set_stop_grace(grace);
        self.cancel.cancel();
    }

    fn deadline(&self) -> MutexGuard<'_, Option<AttemptDeadline>> {
        locked(&self.deadline)
    }

    /// Whether the watchdog must abandon the attempt. `wait_for_handler` normally does that at `abandon_at`, but cannot run
    /// while the handler blocks its thread. The watchdog steps in when another `cleanup_time` has passed.
    ///
    /// A blocked thread also misses the time limit, so this call times the attempt out if that limit is long past.
    pub(super) fn is_overdue(&self, now: Instant) -> bool {
        if self.run_time() > self.ctx.limits().timeout.saturating_add(self.cleanup_time) {
            self.time_out();
        }
        self.deadline().is_some_and(|deadline| now > deadline.abandon_at + self.cleanup_time)
    }

    fn time_out(&self) {
        if self.deadline().is_none() {
            // The handler sees only that it is cancelled. This flag tells it that the cause is a timeout.
            self.ctx.set_over_own_limit();
            self.request_end(InterruptCause::TimedOut, self.ctx.limits().stop_grace);
        }
    }

    /// Builds the attempt's outcome from the handler's return value, which is `None` if the handler was abandoned.
    pub(super) fn outcome(&self, returned: Option<Result<Value, TaskError>>) -> ExecutionOutcome {
        let abandoned = returned.is_none();
        let outcome = ExecutionOutcome::of(returned.unwrap_or_else(|| Err(TaskError::stopped())));

        let limit = self.ctx.limits().timeout;
        // A handler that enforces the same limit may notice the timeout before the executor does.
        let is_late = outcome.timed_out && self.run_time() >= limit;
        let outcome = match self.deadline().map(|deadline| deadline.why) {
            None if !is_late => outcome,
            None | Some(InterruptCause::TimedOut) => outcome.timed_out(limit, self.time_limit_name),
            Some(InterruptCause::Stopped(why)) => outcome.stopped(why),
        };
        let outcome = outcome.with_context(&self.ctx);

        // A timeout at the owner's limit counts as this device's fault, so that the task may run elsewhere. The run time is
        // checked too, because a shorter limit in the payload may have ended the handler earlier.
        let reached_owners_limit = self.is_owners_limit && self.run_time() >= limit;
        let killed = (outcome.timed_out && reached_owners_limit).then_some(DeviceFault::Killed);
        let device_fault = outcome.device_fault.or(killed);
        ExecutionOutcome { abandoned, device_fault, duration: self.run_time(), ..outcome }
    }
}

/// Runs an attempt and reports `Started` and `Finished`.
pub(super) async fn drive(
    inner: Arc<ExecutorInner>,
    run: Arc<RunningAttempt>,
    handler: Arc<dyn TaskHandler>,
    payload: Vec<u8>,
    abandoned: AbandonedHandlers,
) {
    let started = ExecutorEvent::Started { task: run.task.clone(), epoch: run.epoch };
    // Reserves room in the channel first, because the lock below cannot be held while waiting. An error means that the
    // receiver is gone; the attempt is about to be stopped.
    if let Ok(slot) = inner.events.reserve().await {
        // `finish` takes this lock before it reports the end, so `Finished` cannot overtake `Started`.
        let _order = inner.running();
        if run.is_closed() {
            // The event channel was full for so long that the watchdog abandoned this attempt before it started.
            return;
        }
        slot.send(started);
    }

    let call = call_handler(run.ctx.clone(), handler, payload, inner.limits.payload_bytes_max);
    let outcome = if run.has_handler_thread {
        let call = guard_panics(call).in_current_span();
        wait_for_thread(&run, HandlerThread::start(&run.ctx, abandoned, run.has_side_effects, call)).await
    } else {
        run.outcome(wait_for_handler(&run, call).await)
    };
    inner.finish(&run, outcome).await;
}

async fn call_handler(
    ctx: TaskContext,
    handler: Arc<dyn TaskHandler>,
    payload: Vec<u8>,
    payload_bytes_max: usize,
) -> Result<Value, TaskError> {
    let parsed = super::payload::parse(&payload, payload_bytes_max, &*handler);
    ctx.set_payload(payload);
    handler.execute(ctx, parsed?).await
}

/// Waits for a handler on a thread of its own. The end of an attempt lets the next one start on any device. So the end is
/// held back while a handler with side effects still runs, and a timeout that cannot wait any longer is final.
async fn wait_for_thread(run: &RunningAttempt, mut thread: HandlerThread) -> ExecutionOutcome {
    if let Some(returned) = wait_for_handler(run, thread.result()).await {
        return run.outcome(Some(returned));
    }

    thread.give_up();
    if run.has_side_effects {
        let patience = run.ctx.limits().timeout.saturating_add(LATE_HANDLER_PATIENCE).saturating_sub(run.run_time());
        tokio::select! {
            () = thread.ended().cancelled() => {}
            () = run.unwanted.cancelled() => {}
            () = tokio::time::sleep(patience) => {}
        }
    }
    // A handler that only awaits something needs a moment to be dropped. Either result is read from `ended` below.
    let _ = tokio::time::timeout(DROP_TIME, thread.ended().cancelled()).await;

    let outcome = run.outcome(None);
    if thread.ended().is_cancelled() {
        return outcome;
    }
    tracing::warn!("abandoned a handler that did not stop; it takes a slot until it returns");
    if run.would_overlap_retry() && outcome.stopped.is_some() {
        // The handler has ignored a preemption until its time limit.
        let outcome = ExecutionOutcome { stopped: None, ..outcome };
        return outcome.timed_out(run.ctx.limits().timeout, run.time_limit_name).without_retry();
    }
    if run.has_side_effects && outcome.timed_out { outcome.without_retry() } else { outcome }
}

/// Waits for the handler, and stops it at its time limit. Returns `None` if it ignores a stop and is abandoned.
async fn wait_for_handler(
    run: &RunningAttempt,
    handler: impl Future<Output = Result<Value, TaskError>>,
) -> Option<Result<Value, TaskError>> {
    let mut handler = pin!(guard_panics(handler));
    // The timer starts when it is first polled, which is after the handler's first step.
    let timeout = async { run.ctx.suspension().sleep(run.ctx.limits().timeout.saturating_sub(run.run_time())).await };
    tokio::select! {
        biased;
        returned = &mut handler => return Some(returned),
        () = run.cancel.cancelled() => {}
        () = timeout => run.time_out(),
    }

    // The handler has been told to stop, and has until `abandon_at` to return.
    loop {
        // The stop or the timeout above has set the deadline.
        let abandon_at = (*run.deadline())?.abandon_at;
        tokio::select! {
            biased;
            returned = &mut handler => return Some(returned),
            () = tokio::time::sleep_until(abandon_at) => return None,
            // Checks again, because a second, more urgent stop may have brought the end forward.
            () = tokio::time::sleep(run.cleanup_time) => {}
        }
    }
}

/// Turns a panic of the handler into a failure of its task.
async fn guard_panics(handler: impl Future<Output = Result<Value, TaskError>>) -> Result<Value, TaskError> {
    let mut handler = pin!(handler);
    std::future::poll_fn(move |cx| {
        let poll = || Pin::as_mut(&mut handler).poll(cx);
        // The handler is not polled again after a panic, so a half-finished state is never used.
        match std::panic::catch_unwind(AssertUnwindSafe(poll)) {
            Ok(poll) => poll,
            Err(panic) => {
                let message = format!("the handler panicked: {}", panic_text(&*panic).unwrap_or("no message"));
                Poll::Ready(Err(TaskError::task(message)))
            }
        }
    })
    .await
}

fn panic_text(panic: &(dyn Any + Send)) -> Option<&str> {
    match panic.downcast_ref::<&str>() {
        Some(text) => Some(text),
        None => panic.downcast_ref::<String>().map(String::as_str),
    }
}

/// Passes progress to the event channel if there is room, and everything to the listener.
struct AttemptSink {
    executor: Weak<ExecutorInner>,
    task: Arc<str>,
    epoch: u64,
    listener: AttemptListener,
}

impl AttemptSink {
    /// Sends an event if the channel has room and the attempt still runs.
    fn offer(&self, event: impl FnOnce(Arc<str>, u64) -> ExecutorEvent) {
        let Some(inner) = self.executor.upgrade() else {
            return;
        };
        if inner.events.capacity() == 0 {
            return;
        }

        let event = event(self.task.clone(), self.epoch);
        // Checked under the lock, so that reports of an abandoned handler do not follow its `Finished`.
        let running = inner.running();
        if running.contains_key(&AttemptKey { task: self.task.clone(), epoch: self.epoch }) {
            let _ = inner.events.try_send(event);
        }
    }
}

impl TaskSink for AttemptSink {
    fn progress(&self, percent: u8, text: &str) {
        let text = text[..text.floor_char_boundary(PROGRESS_TEXT_BYTES_MAX)].to_owned();
        if let Some(listener) = &self.listener.0 {
            listener.progress(percent, &text);
        }
        self.offer(|task, epoch| ExecutorEvent::Progress { task, epoch, percent, text });
    }

    fn waits(&self, text: &str) {
        if let Some(listener) = &self.listener.0 {
            listener.waits(&text[..text.floor_char_boundary(PROGRESS_TEXT_BYTES_MAX)]);
        }
    }

    fn output(&self, stream: OutputStream, chunk: &[u8]) {
        if let Some(listener) = &self.listener.0 {
            listener.output(stream, chunk);
        }
    }

    fn has_room(&self) -> bool {
        self.listener.0.as_ref().is_none_or(|listener| listener.has_room())
    }

    fn is_output_read(&self) -> bool {
        self.listener.0.as_ref().is_some_and(|listener| listener.is_output_read())
    }

    fn usage(&self, usage: ResourceUsage) {
        if let Some(listener) = &self.listener.0 {
            listener.usage(usage);
        }
    }
}
