//! Runs assigned tasks and reports the end of each exactly once.
//!
//! Enforces time limits and stops for every task type, and protects the node from handlers that panic or never return.
//! Permissions and retries are up to the caller of [`TaskExecutor::start`].

mod handler_runtime;
mod handler_thread;
mod outcome;
mod payload;
mod run;
mod watchdog;

#[cfg(test)]
mod tests;

pub use handler_runtime::current_attempt;
pub use handler_thread::{AbandonedCount, AbandonedHandlers};
pub use outcome::{AttemptStopReason, ExecutionOutcome};

use foldhash::HashMap;
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_model::conventions::PURE_TASK_TYPES;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use tracing::Instrument;

use crate::handlers::HandlerRegistry;
use rc_node_handler::{AttemptSettings, BlobAccess, TaskInfo, TaskSink};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task::limits::{SandboxOptions, TaskLimits};
use rc_scheduler::DeviceId;
use run::RunningAttempt;

/// Limits of an executor.
#[derive(Debug, Clone)]
pub struct ExecutorLimits {
    /// Most tasks at a time; a start beyond it fails with `resource_exhausted`. Only a safeguard, because the scheduler
    /// assigns slots. Default 2,048, twice the most slots that a device may have.
    pub running_max: usize,
    /// Longest payload, bytes. Default 16 MiB, which leaves room for a WASM module.
    pub payload_bytes_max: usize,
    /// Extra time after the stop grace in which a handler cleans up (pipes held by other processes, the work directory)
    /// before it is abandoned. Default 1.5 s.
    pub let_go: Duration,
    /// Longest run that the device's owner allows, whatever the task says. Default: no limit.
    pub run_max: Option<Duration>,
    /// Limits for each task. The task's own timeout replaces the one here.
    pub task: TaskLimits,
}

impl Default for ExecutorLimits {
    fn default() -> Self {
        Self {
            running_max: 2_048,
            payload_bytes_max: 16 << 20,
            let_go: Duration::from_millis(1500),
            run_max: None,
            task: TaskLimits::default(),
        }
    }
}

/// One attempt to run a task.
#[derive(Debug, Clone)]
pub struct AttemptAssignment {
    /// The task's id.
    pub task: Arc<str>,
    /// The lease's epoch; also the fencing token.
    pub epoch: u64,
    /// Counts from 1.
    pub attempt: u32,
    /// Selects the handler.
    pub task_type: String,
    /// The payload as JSON text.
    pub payload: Vec<u8>,
    /// Longest run of the attempt.
    pub timeout: Duration,
    /// W3C `traceparent` of the attempt's span; processes see it as `RC_TRACEPARENT`.
    pub traceparent: Option<String>,
    /// The task's sandbox options.
    pub sandbox: SandboxOptions,
    /// More environment variables for the task's processes, besides `RC_TASK_ID`, `RC_TASK_EPOCH`, `RC_TASK_ATTEMPT`
    /// and `RC_TRACEPARENT`.
    pub env: Vec<(String, String)>,
    /// Receives progress, output and usage directly, without a queue.
    pub listener: AttemptListener,
}

/// Optionally follows an attempt while it runs.
#[derive(Clone, Default)]
pub struct AttemptListener(pub Option<Arc<dyn TaskSink>>);

impl std::fmt::Debug for AttemptListener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("AttemptListener").field(&self.0.is_some()).finish()
    }
}

/// Reports from the executor. `Progress` is dropped when the channel is full; the others wait for room.
#[derive(Debug, Clone, PartialEq)]
pub enum ExecutorEvent {
    /// The handler is about to run. Not sent for an assignment that was refused.
    Started {
        /// The task's id.
        task: Arc<str>,
        /// The assignment's epoch.
        epoch: u64,
    },
    /// Progress reported by the handler.
    Progress {
        /// The task's id.
        task: Arc<str>,
        /// The assignment's epoch.
        epoch: u64,
        /// Percent, 0 to 100.
        percent: u8,
        /// A description; may be empty.
        text: String,
    },
    /// The attempt is over and its slot is free. Sent once per start, as the last event.
    Finished {
        /// The task's id.
        task: Arc<str>,
        /// The assignment's epoch.
        epoch: u64,
        /// How it ended.
        outcome: ExecutionOutcome,
    },
}

/// Identifies an attempt among those that run on this device.
#[derive(PartialEq, Eq, Hash)]
struct AttemptKey {
    task: Arc<str>,
    epoch: u64,
}

type RunningAttempts = HashMap<AttemptKey, Arc<RunningAttempt>>;

struct ExecutorInner {
    limits: ExecutorLimits,
    events: mpsc::Sender<ExecutorEvent>,
    blobs: Option<Arc<dyn BlobAccess>>,
    running: Mutex<RunningAttempts>,
    /// Wakes the watchdog, which sleeps while no attempt needs it.
    wake: Arc<Notify>,
}

impl ExecutorInner {
    /// No code that can panic runs under the lock, so the table is valid even if the lock is poisoned.
    fn running(&self) -> MutexGuard<'_, RunningAttempts> {
        locked(&self.running)
    }

    /// Removes an attempt from the table. A refused attempt was never listed, and a later attempt with the same key may be
    /// listed by now. The entry is therefore removed only if it is this very attempt.
    fn unlist(&self, run: &RunningAttempt) {
        let mut running = self.running();
        if running.get(&run.key()).is_some_and(|listed| std::ptr::eq(Arc::as_ptr(listed), run)) {
            running.remove(&run.key());
        }
    }

    /// Returns the attempts that should have ended long ago, or `None` if no attempt needs the watchdog.
    fn overdue(&self, now: Instant) -> Option<Vec<Arc<RunningAttempt>>> {
        let running = self.running();
        if !running.values().any(|run| run.is_watched) {
            return None;
        }
        Some(running.values().filter(|run| !run.has_handler_thread && run.is_overdue(now)).cloned().collect())
    }

    /// Reports the end of an attempt once. Both the attempt itself and the watchdog may call this.
    async fn finish(&self, run: &RunningAttempt, outcome: ExecutionOutcome) {
        let is_first_caller = run.close();
        if !is_first_caller {
            return;
        }

        self.unlist(run);
        let AttemptKey { task, epoch } = run.key();
        // An error means that the receiver is gone, because the node is shutting down.
        let _ = self.events.send(ExecutorEvent::Finished { task, epoch, outcome }).await;
    }
}

impl Drop for ExecutorInner {
    /// Wakes the watchdog, which only holds a weak reference, so that it can end.
    fn drop(&mut self) {
        self.wake.notify_one();
    }
}

/// Runs tasks. Dropping it stops none of them; call [`stop_all`](Self::stop_all) first.
pub struct TaskExecutor {
    registry: HandlerRegistry,
    inner: Arc<ExecutorInner>,
    runtime: Handle,
    abandoned: AbandonedHandlers,
}

impl TaskExecutor {
    /// Creates an executor on the current runtime. Panics outside of a tokio runtime.
    pub fn new(registry: HandlerRegistry, limits: ExecutorLimits, events: mpsc::Sender<ExecutorEvent>) -> Self {
        Self::with_blobs(registry, limits, events, None)
    }

    /// Creates an executor whose handlers can read and store blobs.
    pub fn with_blobs(
        registry: HandlerRegistry,
        limits: ExecutorLimits,
        events: mpsc::Sender<ExecutorEvent>,
        blobs: Option<Arc<dyn BlobAccess>>,
    ) -> Self {
        let runtime = Handle::current();
        let wake = Arc::new(Notify::new());
        let inner = Arc::new(ExecutorInner { limits, events, blobs, running: Mutex::default(), wake });
        boxed::spawn_on(&runtime, watchdog::watch(Arc::downgrade(&inner), Arc::clone(&inner.wake)));
        Self { registry, inner, runtime, abandoned: AbandonedHandlers::default() }
    }

    /// Takes over the handlers that earlier executors of this device have abandoned in this process.
    #[must_use]
    pub fn for_device(self, device: DeviceId) -> Self {
        Self { abandoned: AbandonedHandlers::of_device(device), ..self }
    }

    /// The handlers that still run although their attempts have ended.
    pub const fn abandoned(&self) -> &AbandonedHandlers {
        &self.abandoned
    }

    /// Starts an attempt and returns at once. Exactly one `Finished` follows, even if the task type is unknown or there
    /// is no room. Returns `false` and does nothing if this task already runs here in this epoch.
    pub fn start(&self, assignment: AttemptAssignment) -> bool {
        self.start_with(assignment, Arc::default())
    }

    /// As [`start`](Self::start), with settings that the node has chosen for the attempt.
    pub fn start_with(&self, assignment: AttemptAssignment, settings: Arc<AttemptSettings>) -> bool {
        let inner = Arc::clone(&self.inner);
        let handler = self.registry.get(&assignment.task_type).cloned();
        let is_inline = handler.as_ref().is_none_or(|handler| handler.runs_inline());
        let run = Arc::new(RunningAttempt::new(&inner, &assignment, settings, handler.as_deref()));
        let has_handler_thread = run.has_handler_thread;

        let mut running = self.inner.running();
        if running.contains_key(&run.key()) {
            return false;
        }

        let handler = if running.len() >= inner.limits.running_max {
            let message = format!("the device already runs {} tasks", running.len());
            Err(TaskError::new(ErrorClass::ResourceExhausted, message))
        } else {
            handler.ok_or_else(|| {
                let message = format!("the device has no task type `{}`", assignment.task_type);
                TaskError::new(ErrorClass::UnsupportedOperation, message)
            })
        };
        let handler = match handler {
            Ok(handler) => handler,
            Err(refusal) => {
                drop(running);
                let outcome = ExecutionOutcome::unable(refusal);
                boxed::spawn_on(&self.runtime, async move { inner.finish(&run, outcome).await });
                return true;
            }
        };

        let is_watchdog_asleep = !running.values().any(|run| run.is_watched);
        running.insert(run.key(), Arc::clone(&run));
        drop(running);
        if is_watchdog_asleep {
            inner.wake.notify_one();
        }

        let span = attempt_span(&assignment, &run);
        let attempt = run::drive(inner, run, handler, assignment.payload, self.abandoned.clone()).instrument(span);
        if is_inline || has_handler_thread {
            boxed::spawn_on(&self.runtime, attempt);
        } else {
            // A built-in handler that blocks, such as the one for files.
            let runtime = self.runtime.clone();
            self.runtime.spawn_blocking(move || runtime.block_on(attempt));
        }
        true
    }

    /// Asks an attempt to stop, and ends it by force after `grace`. `Finished` reports when it is over. If it is
    /// stopped several times, the first reason counts. Returns `false` if the attempt does not run here.
    pub fn stop(&self, task: &str, epoch: u64, why: AttemptStopReason, grace: Duration) -> bool {
        let Some(run) = self.find_attempt(task, epoch) else {
            return false;
        };
        run.stop(why, grace);
        true
    }

    /// Suspends the processes of an attempt, or resumes them. Returns `false` if the attempt does not run here, or
    /// its type cannot be suspended.
    pub fn suspend(&self, task: &str, epoch: u64, suspended: bool) -> bool {
        self.find_attempt(task, epoch).is_some_and(|run| run.suspend(suspended))
    }

    /// Sets the conditions of an attempt's next or current suspension.
    pub fn set_suspension_terms(&self, task: &str, epoch: u64, terms: rc_node_handler::SuspensionTerms) {
        if let Some(run) = self.find_attempt(task, epoch) {
            run.set_suspension_terms(terms);
        }
    }

    fn find_attempt(&self, task: &str, epoch: u64) -> Option<Arc<RunningAttempt>> {
        self.inner.running().get(&AttemptKey { task: task.into(), epoch }).cloned()
    }

    /// Stops all running attempts.
    pub fn stop_all(&self, why: AttemptStopReason, grace: Duration) {
        let runs: Vec<_> = self.inner.running().values().cloned().collect();
        for run in runs {
            run.stop(why, grace);
        }
    }

    /// Number of running attempts.
    pub fn running(&self) -> usize {
        self.inner.running().len()
    }

    /// Whether a running handler would go on beside its retry on another device if the node ended now.
    pub fn would_overlap_retry(&self) -> bool {
        self.inner.running().values().any(|run| run.would_overlap_retry())
    }

    /// The handlers, by task type.
    pub fn registry(&self) -> &HandlerRegistry {
        &self.registry
    }

    /// Replaces the handlers. Running attempts keep theirs.
    pub fn set_registry(&mut self, registry: HandlerRegistry) {
        self.registry = registry;
    }
}

/// Adds the task and trace to everything that the attempt logs.
fn attempt_span(assignment: &AttemptAssignment, run: &RunningAttempt) -> tracing::Span {
    // Tasks of these built-in types log nothing, and formatting a span may take longer than running such a task.
    if PURE_TASK_TYPES.contains(&assignment.task_type.as_str()) {
        return tracing::Span::none();
    }
    let trace_id = run.trace_id().unwrap_or_default();
    tracing::info_span!("attempt", task = &*assignment.task, epoch = assignment.epoch, trace_id)
}

/// Environment variables for all processes of a task.
fn task_env(assignment: &AttemptAssignment) -> Vec<(String, String)> {
    let standard = [
        ("RC_TASK_ID", Some(assignment.task.to_string())),
        ("RC_TASK_EPOCH", Some(assignment.epoch.to_string())),
        ("RC_TASK_ATTEMPT", Some(assignment.attempt.to_string())),
        ("RC_TRACEPARENT", assignment.traceparent.clone()),
    ];
    let standard = standard.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    standard.chain(assignment.env.iter().cloned()).collect()
}

fn task_info(assignment: &AttemptAssignment) -> TaskInfo {
    TaskInfo {
        task: assignment.task.clone(),
        attempt: assignment.attempt,
        epoch: assignment.epoch,
        traceparent: assignment.traceparent.clone(),
        env: task_env(assignment),
    }
}
