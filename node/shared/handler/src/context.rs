//! Connects a running handler to its task: limits, cancellation, output, progress, blobs and resource usage.
//!
//! Output is kept up to a cap; the rest is dropped and marked as truncated. All of it is also passed live to the
//! [`TaskSink`], which must not block.

use rc_node_base::locks::locked;
use rc_node_base::usage::ResourceUsage;
use rc_node_model::task::output::OutputStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use rc_scheduler::{BlobRef, DeviceFault, RerunMark};
use tokio_util::sync::CancellationToken;

use super::blobs::BlobAccess;
use super::settings::AttemptSettings;
use super::suspension::SuspensionState;
use rc_node_model::task::limits::TaskLimits;

/// Identifies the attempt that a handler runs.
#[derive(Debug, Clone, Default)]
pub struct TaskInfo {
    /// The task's id.
    pub task: Arc<str>,
    /// Counts from 1.
    pub attempt: u32,
    /// The fencing token: a later attempt of the same task has a higher one.
    pub epoch: u64,
    /// W3C `traceparent` of the attempt's span.
    pub traceparent: Option<String>,
    /// Environment variables for the task's processes, with names that begin with `RC_`.
    pub env: Vec<(String, String)>,
}

/// Receives progress, output and usage of a running task. Calls must return at once; drop what does not fit.
pub trait TaskSink: Send + Sync {
    /// The handler reports its progress.
    fn progress(&self, percent: u8, text: &str);
    /// The attempt waits for the reason in `text`. An empty text ends that.
    #[doc(hidden)]
    fn waits(&self, _text: &str) {}
    /// The task wrote something.
    fn output(&self, stream: OutputStream, chunk: &[u8]);
    /// Resources used so far, as last measured.
    fn usage(&self, _usage: ResourceUsage) {}
    /// Whether the readers of the output keep up. If not, a task that can pause its output briefly should.
    fn has_room(&self) -> bool {
        true
    }
    /// Whether a client that follows the task has received some of its output.
    fn is_output_read(&self) -> bool {
        false
    }
}

/// The kept part of one output stream.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CapturedOutput {
    /// The first bytes, up to the cap.
    pub bytes: Vec<u8>,
    /// Whether output beyond the cap was dropped.
    pub truncated: bool,
}

impl CapturedOutput {
    /// The output as text: invalid UTF-8 becomes U+FFFD, and a character that the cap cut in half is left out.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(self.whole()).into_owned()
    }

    /// The output if it is not UTF-8, so that [`text`](Self::text) differs from it.
    pub fn not_text(&self) -> Option<Vec<u8>> {
        let whole = self.whole();
        std::str::from_utf8(whole).is_err().then(|| whole.to_vec())
    }

    /// The bytes without a character that the cap cut in half.
    fn whole(&self) -> &[u8] {
        match std::str::from_utf8(&self.bytes) {
            Err(e) if self.truncated && e.error_len().is_none() => &self.bytes[..e.valid_up_to()],
            _ => &self.bytes[..],
        }
    }

    fn push(&mut self, chunk: &[u8], cap: usize) {
        let room = cap.saturating_sub(self.bytes.len());
        let kept = chunk.len().min(room);
        self.bytes.extend_from_slice(&chunk[..kept]);
        self.truncated |= kept < chunk.len();
    }
}

/// Stands for "never reported", so that usage can be an atomic and needs no lock.
const UNKNOWN: u64 = u64::MAX;

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

struct TaskContextInner {
    info: TaskInfo,
    limits: TaskLimits,
    cancel: CancellationToken,
    sink: Option<Arc<dyn TaskSink>>,
    output: Mutex<(CapturedOutput, CapturedOutput)>,
    blobs: Option<Arc<dyn BlobAccess>>,
    made: Mutex<Vec<BlobRef>>,
    device_fault: Mutex<Option<DeviceFault>>,
    over_own_limit: AtomicBool,
    payload: OnceLock<Vec<u8>>,
    written_result: OnceLock<String>,
    hidden_values: OnceLock<Vec<Vec<u8>>>,
    cpu_micros: AtomicU64,
    memory_bytes: AtomicU64,
    /// The grace time of the current stop; before a stop, the one from `limits`.
    stop_grace_ms: AtomicU64,
    saves_on_stop: AtomicBool,
    suspension: Arc<SuspensionState>,
    settings: Arc<AttemptSettings>,
}

/// The running attempt, as its handler sees it. Clones refer to the same attempt.
#[derive(Clone)]
pub struct TaskContext {
    shared: Arc<TaskContextInner>,
}

impl TaskContext {
    /// A context for an attempt. `sink` receives progress and output as they come.
    #[doc(hidden)]
    pub fn new(info: TaskInfo, limits: TaskLimits, cancel: CancellationToken, sink: Option<Arc<dyn TaskSink>>) -> Self {
        let unknown = || AtomicU64::new(UNKNOWN);
        let stop_grace_ms = AtomicU64::new(millis(limits.stop_grace));
        let output = Mutex::default();
        let cpu_micros = unknown();
        let memory_bytes = unknown();
        let shared = TaskContextInner {
            info,
            limits,
            cancel,
            sink,
            output,
            blobs: None,
            made: Mutex::default(),
            device_fault: Mutex::default(),
            over_own_limit: AtomicBool::new(false),
            payload: OnceLock::new(),
            written_result: OnceLock::new(),
            hidden_values: OnceLock::new(),
            cpu_micros,
            memory_bytes,
            stop_grace_ms,
            saves_on_stop: AtomicBool::new(false),
            suspension: Arc::default(),
            settings: Arc::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Adds access to the node's blobs. Has an effect only before the context is cloned.
    #[doc(hidden)]
    #[must_use]
    pub fn with_blobs(mut self, blobs: Option<Arc<dyn BlobAccess>>) -> Self {
        if let Some(shared) = Arc::get_mut(&mut self.shared) {
            shared.blobs = blobs;
        }
        self
    }

    /// Shares the suspension and the settings of another context of the same attempt. Has an effect only before the
    /// context is cloned.
    #[must_use]
    #[doc(hidden)]
    pub fn with_suspension_of(mut self, other: &Self) -> Self {
        if let Some(shared) = Arc::get_mut(&mut self.shared) {
            shared.suspension = Arc::clone(&other.shared.suspension);
        }
        self.with_settings(Arc::clone(&other.shared.settings))
    }

    /// Adds the node's facts about the attempt. Has an effect only before the context is cloned.
    #[must_use]
    #[doc(hidden)]
    pub fn with_settings(mut self, settings: Arc<AttemptSettings>) -> Self {
        if let Some(shared) = Arc::get_mut(&mut self.shared) {
            shared.settings = settings;
        }
        self
    }

    /// The node's facts about the attempt.
    #[doc(hidden)]
    pub fn settings(&self) -> &AttemptSettings {
        &self.shared.settings
    }

    /// As [`set_device_fault`](Self::set_device_fault), with the cause.
    #[doc(hidden)]
    pub fn set_rerun(&self, mark: RerunMark) {
        self.set_device_fault(Some(mark.cause.fault()));
        *locked(&self.settings().reruns.mark) = Some(mark);
    }

    /// Keeps the payload as it was written: its numbers may have more digits than a [`Value`](serde_json::Value) holds.
    #[doc(hidden)]
    pub fn set_payload(&self, payload: Vec<u8>) {
        // There is one payload.
        let _ = self.shared.payload.set(payload);
    }

    /// The payload as it was written, if there is an executor.
    #[doc(hidden)]
    pub fn written_payload(&self) -> Option<&str> {
        std::str::from_utf8(self.shared.payload.get()?).ok()
    }

    /// Keeps the result as a program wrote it, as JSON text, for the same reason.
    #[doc(hidden)]
    pub fn set_written_result(&self, json: String) {
        // There is one result.
        let _ = self.shared.written_result.set(json);
    }

    /// The result as a program wrote it, if the handler has kept it.
    #[doc(hidden)]
    pub fn written_result(&self) -> Option<&str> {
        self.shared.written_result.get().map(String::as_str)
    }

    /// Notes the values of the attempt's secrets, which the readers of its processes hide.
    #[doc(hidden)]
    pub fn set_hidden_values(&self, values: Vec<Vec<u8>>) {
        // An attempt gets its secrets once.
        let _ = self.shared.hidden_values.set(values);
    }

    /// The values to hide, if the attempt has secrets.
    #[doc(hidden)]
    pub fn hidden_values(&self) -> Option<&[Vec<u8>]> {
        self.shared.hidden_values.get().map(Vec::as_slice)
    }

    /// Suspends the attempt, if its handler can.
    #[doc(hidden)]
    pub fn suspension(&self) -> &SuspensionState {
        &self.shared.suspension
    }

    /// Access to the blobs, if the attempt runs in a node.
    #[doc(hidden)]
    pub fn blobs(&self) -> Option<&Arc<dyn BlobAccess>> {
        self.shared.blobs.as_ref()
    }

    /// The list of the blobs that the attempt has stored, for adding to it.
    pub(crate) fn made(&self) -> MutexGuard<'_, Vec<BlobRef>> {
        locked(&self.shared.made)
    }

    /// The blobs that the attempt has stored so far.
    #[doc(hidden)]
    pub fn blobs_made(&self) -> Vec<BlobRef> {
        self.made().clone()
    }

    /// A context without an executor, for trying out a handler: first attempt, default limits, no sink.
    pub fn detached(task: &str) -> Self {
        let info = TaskInfo { task: task.into(), attempt: 1, epoch: 1, ..TaskInfo::default() };
        Self::new(info, TaskLimits::default(), CancellationToken::new(), None)
    }

    /// The task's id.
    pub fn task(&self) -> &str {
        &self.shared.info.task
    }

    /// Which attempt this is, from 1.
    pub fn attempt(&self) -> u32 {
        self.shared.info.attempt
    }

    /// The fencing token of this attempt.
    pub fn epoch(&self) -> u64 {
        self.shared.info.epoch
    }

    /// W3C `traceparent` of the attempt's span.
    pub fn traceparent(&self) -> Option<&str> {
        self.shared.info.traceparent.as_deref()
    }

    /// Environment variables for the task's processes.
    pub fn env(&self) -> &[(String, String)] {
        &self.shared.info.env
    }

    /// The limits of this attempt.
    pub fn limits(&self) -> &TaskLimits {
        &self.shared.limits
    }

    /// Completes when the attempt must end: it was cancelled, ran out of time, or the device needs its capacity back.
    pub async fn cancelled(&self) {
        self.shared.cancel.cancelled().await;
    }

    /// Whether the attempt must end.
    pub fn is_cancelled(&self) -> bool {
        self.shared.cancel.is_cancelled()
    }

    /// The token behind [`cancelled`](Self::cancelled), to pass to other tasks.
    #[doc(hidden)]
    pub fn cancel_token(&self) -> &CancellationToken {
        &self.shared.cancel
    }

    /// Time that the task's processes have to end by themselves after the attempt is cancelled.
    #[doc(hidden)]
    pub fn stop_grace(&self) -> Duration {
        Duration::from_millis(self.shared.stop_grace_ms.load(Ordering::Relaxed))
    }

    /// Sets the grace time of a stop. Call it before cancelling the token.
    #[doc(hidden)]
    pub fn set_stop_grace(&self, grace: Duration) {
        self.shared.stop_grace_ms.store(millis(grace), Ordering::Relaxed);
    }

    /// A handler sets this if it saves the task's state when it is stopped. The executor then waits for it, or takes
    /// it back if no attempt will resume from that state.
    #[doc(hidden)]
    pub fn set_saves_on_stop(&self, saves: bool) {
        self.shared.saves_on_stop.store(saves && !self.is_cancelled(), Ordering::Relaxed);
    }

    /// Whether the handler is to save the task's state when it is stopped.
    #[doc(hidden)]
    pub fn saves_on_stop(&self) -> bool {
        self.shared.saves_on_stop.load(Ordering::Relaxed)
    }

    /// Reports progress, 0 to 100 percent.
    pub fn progress(&self, percent: u8, text: &str) {
        if let Some(sink) = &self.shared.sink {
            sink.progress(percent.min(100), text);
        }
    }

    /// Suspends the attempt and shows the reason, or with `None` lets it go on.
    #[doc(hidden)]
    pub fn set_wait(&self, reason: Option<&str>) {
        self.suspension().hold(reason.is_some());
        if let Some(sink) = &self.shared.sink {
            sink.waits(reason.unwrap_or_default());
        }
    }

    /// Marks output of which a worker kept as much as this context does, and says so to those who read it live.
    #[doc(hidden)]
    pub fn output_cut(&self, stream: OutputStream) {
        // One more byte than is kept.
        self.output(stream, b"\n");
        let notice =
            format!("rc-node: the task printed more than {} bytes; the rest is lost\n", self.limits().output_bytes_max);
        self.output(OutputStream::Stderr, notice.as_bytes());
    }

    /// Adds to the task's output.
    pub fn output(&self, stream: OutputStream, chunk: &[u8]) {
        if chunk.is_empty() {
            return;
        }
        let mut output = self.lock_output();
        let kept = match stream {
            OutputStream::Stdout => &mut output.0,
            OutputStream::Stderr => &mut output.1,
        };
        kept.push(chunk, self.shared.limits.output_bytes_max);
        drop(output);
        if let Some(sink) = &self.shared.sink {
            sink.output(stream, chunk);
        }
    }

    /// Whether the readers of the output keep up. While this is `false`, a handler should wait briefly before writing
    /// more, or output may be dropped before it is read.
    #[doc(hidden)]
    pub fn has_room(&self) -> bool {
        self.shared.sink.as_ref().is_none_or(|sink| sink.has_room())
    }

    /// Whether a client that follows the task has received some of its output.
    #[must_use]
    #[doc(hidden)]
    pub fn is_output_read(&self) -> bool {
        self.shared.sink.as_ref().is_some_and(|sink| sink.is_output_read())
    }

    /// Reports usage while the task runs. The final metrics come from [`add_usage`](Self::add_usage).
    #[doc(hidden)]
    pub fn seen_usage(&self, usage: ResourceUsage) {
        if let Some(sink) = &self.shared.sink {
            sink.usage(usage);
        }
    }

    /// Says that the error which the handler is about to return is this device's fault: the task goes to another device
    /// and keeps its attempts. `None` takes it back.
    #[doc(hidden)]
    pub fn set_device_fault(&self, fault: Option<DeviceFault>) {
        *locked(&self.shared.device_fault) = fault;
    }

    /// Whether the error is this device's fault.
    #[doc(hidden)]
    pub fn device_fault(&self) -> Option<DeviceFault> {
        *locked(&self.shared.device_fault)
    }

    /// Says that the error which the handler is about to return follows from a limit that the task asked for: it would
    /// fail everywhere, so it is not retried.
    #[doc(hidden)]
    pub fn set_over_own_limit(&self) {
        self.shared.over_own_limit.store(true, Ordering::Relaxed);
    }

    /// Whether the task exceeded a limit that it asked for.
    #[doc(hidden)]
    pub fn is_over_own_limit(&self) -> bool {
        self.shared.over_own_limit.load(Ordering::Relaxed)
    }

    /// The output kept so far, stdout and stderr.
    #[doc(hidden)]
    pub fn captured(&self) -> (CapturedOutput, CapturedOutput) {
        self.lock_output().clone()
    }

    /// Adds resource usage: CPU times add up, and the largest memory value is kept.
    #[doc(hidden)]
    pub fn add_usage(&self, usage: ResourceUsage) {
        let order = Ordering::Relaxed;
        if let Some(more) = usage.cpu_micros {
            let add = |now: u64| Some(if now == UNKNOWN { more } else { now.saturating_add(more) });
            // The closure always returns `Some`, so the update cannot fail.
            let _ = self.shared.cpu_micros.try_update(order, order, add);
        }
        if let Some(bytes) = usage.memory_bytes_max {
            let max = |now: u64| Some(if now == UNKNOWN { bytes } else { now.max(bytes) });
            let _ = self.shared.memory_bytes.try_update(order, order, max);
        }
    }

    /// The resources used so far.
    #[doc(hidden)]
    pub fn usage(&self) -> ResourceUsage {
        let known = |value: &AtomicU64| Some(value.load(Ordering::Relaxed)).filter(|v| *v != UNKNOWN);
        ResourceUsage { cpu_micros: known(&self.shared.cpu_micros), memory_bytes_max: known(&self.shared.memory_bytes) }
    }

    /// A panic elsewhere cannot leave the bytes half-written, so a poisoned lock is still usable.
    fn lock_output(&self) -> MutexGuard<'_, (CapturedOutput, CapturedOutput)> {
        locked(&self.shared.output)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_capped_and_never_cut_inside_a_character() {
        let limits = TaskLimits { output_bytes_max: 4, ..TaskLimits::default() };
        let ctx = TaskContext::new(TaskInfo::default(), limits, CancellationToken::new(), None);
        ctx.output(OutputStream::Stdout, "abc".as_bytes());
        ctx.output(OutputStream::Stdout, "ü".as_bytes());
        ctx.output(OutputStream::Stderr, b"\xffab");
        let (stdout, stderr) = ctx.captured();
        assert_eq!((stdout.text().as_str(), stdout.truncated), ("abc", true));
        assert_eq!((stderr.text().as_str(), stderr.truncated), ("\u{fffd}ab", false));
        assert_eq!((stdout.not_text(), stderr.not_text()), (None, Some(b"\xffab".to_vec())));
    }

    #[test]
    fn usage_is_unknown_until_someone_reports_it() {
        let ctx = TaskContext::detached("t");
        assert_eq!(serde_json::to_string(&ctx.usage()).unwrap(), r#"{"cpu_seconds":null,"max_memory_mb":null}"#);
        ctx.add_usage(ResourceUsage { cpu_micros: Some(1_500_000), memory_bytes_max: Some(9_000_000) });
        ctx.add_usage(ResourceUsage { cpu_micros: Some(500_000), memory_bytes_max: Some(1) });
        assert_eq!(serde_json::to_string(&ctx.usage()).unwrap(), r#"{"cpu_seconds":2.0,"max_memory_mb":9.0}"#);
    }
}
