//! Runs a program of the device's owner, in any language, as a task type.
//!
//! Each task is one process. It gets the payload as JSON on stdin and prints the result as JSON to stdout. A line
//! `{"progress": 40, "text": "…"}` on stderr reports progress; every other line there is the task's stderr. A program
//! that fails with the last line `{"invalid_payload": "…"}` has rejected its payload. The handler of `command` starts the
//! program, with the same limits and sandbox.

use rc_node_base::locks::{locked, unpoisoned};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::{Value, json};

use rc_node_base::pairs::in_one_line;
use rc_node_base::text::decode;
use rc_node_model::command::payload::CommandPayload;

use super::{DeviceFault, worker_protocol};
use rc_node_base::units::show_duration;
use rc_node_base::usage::ResourceUsage;
use rc_node_guess::errors::paths::{names_argument, reports_missing_file_or_module};
use rc_node_handler::{OutputStream, TaskContext, TaskHandler, TaskInfo, TaskSink};
use rc_node_model::routes::OfferedHandler;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_scheduler::RerunCause;

/// Longest result, bytes.
const RESULT_BYTES_MAX: usize = 1 << 20;

/// Longest line on stderr that can report progress, bytes.
const LINE_BYTES_MAX: usize = 4096;

/// Longest part of stderr that is quoted in an error, bytes.
const LAST_WORDS_BYTES_MAX: usize = 300;

/// Why a file or a module may be missing.
const UNSEEN: &str = "a program sees only the files that its command names, and the directories of --software";

/// A task type that runs a program.
pub struct ScriptHandler {
    task_type: String,
    argv: Vec<String>,
    files: Vec<PathBuf>,
    runner: Arc<dyn TaskHandler>,
    /// Set if a worker has offered the program. The `files` are then the ones that it may change.
    offer: Option<OfferedHandler>,
}

impl ScriptHandler {
    /// The type `task_type`, which runs the program and arguments `argv` through `runner`, a handler of `command`.
    /// `files` are the files of the program itself, to which it gets access.
    pub fn new(task_type: &str, argv: &[String], files: Vec<PathBuf>, runner: Arc<dyn TaskHandler>) -> Self {
        Self { task_type: task_type.to_owned(), argv: argv.to_vec(), files, runner, offer: None }
    }

    /// Applies the variables and limits of a worker's offer, and lets the program change its `files`.
    #[must_use]
    pub fn with_offer(self, offer: OfferedHandler) -> Self {
        Self { offer: Some(offer), ..self }
    }

    const fn result_bytes_max(&self) -> usize {
        if self.offer.is_some() { worker_protocol::RESULT_BYTES_MAX } else { RESULT_BYTES_MAX }
    }

    /// Whether the program speaks version 2 of the worker protocol, which needs a warm process.
    fn speaks_messages(&self) -> bool {
        cfg!(unix) && self.offer.as_ref().is_some_and(|offer| offer.protocol >= Some(worker_protocol::VERSION))
    }

    /// The context for the program: the same attempt, but progress lines are taken out of its stderr.
    fn inside(&self, ctx: &TaskContext) -> TaskContext {
        let info = TaskInfo {
            task: ctx.task().into(),
            attempt: ctx.attempt(),
            epoch: ctx.epoch(),
            traceparent: ctx.traceparent().map(str::to_owned),
            env: ctx.env().to_vec(),
        };

        let mut limits = ctx.limits().clone();
        limits.output_bytes_max = self.result_bytes_max();
        limits.stop_grace = ctx.stop_grace();
        if let Some(own) = self.offer.as_ref().and_then(|offer| offer.memory_bytes_max) {
            let bytes = limits.memory_bytes_max.map_or(own, |asked| asked.min(own));
            limits.memory_bytes_max = Some(bytes);
            limits.sandbox.memory_bytes = Some(bytes);
        }
        if !self.files.is_empty() {
            limits.sandbox.allow_filesystem = Some(true);
            limits.sandbox.allowed_paths.extend(self.files.iter().cloned());
            limits.sandbox.writes |= self.offer.is_some();
        }

        let sink = StderrSplitter { ctx: ctx.clone(), line: Mutex::default() };
        let inner = TaskContext::new(info, limits, ctx.cancel_token().clone(), Some(Arc::new(sink)));
        let blobs = if self.speaks_messages() { ctx.blobs().cloned() } else { None };
        inner.with_blobs(blobs).with_suspension_of(ctx)
    }

    fn command(&self, payload: String) -> Value {
        let mut command = CommandPayload::of_argv(self.argv.clone());
        command.stdin.set(payload);

        if let Some(offer) = &self.offer {
            command.set_env(offer.env.clone());
            if let Some(run_ms) = offer.run_ms_max {
                command.timeout.set(run_ms as f64 / 1_000.0);
            }
        }
        json!(command)
    }

    /// Adds the program's last words to the error of the command, and removes advice that only suits commands.
    fn explain_failure(&self, mut error: TaskError, stderr: &[u8], ctx: &TaskContext) -> TaskError {
        let exit_code = error.result.as_ref().and_then(|result| result["return_code"].as_i64());
        if self.speaks_messages() && exit_code.is_none() {
            // The process has not ended, so the error is its own report or the node's.
            return error;
        }
        // The output is no result of this type.
        error.result = None;

        if error.class == ErrorClass::TaskError
            && !self.speaks_messages()
            && let Some(why) = rejection(stderr)
        {
            ctx.set_device_fault(None);
            ctx.settings().reruns.note_unread_payload();
            return TaskError::invalid(worker_protocol::shortened(&why));
        }

        if let Some(offer) = &self.offer {
            if error.class == ErrorClass::TaskError
                && exit_code == Some(1)
                && !self.speaks_messages()
                && let Some(words) = last_words(stderr, worker_protocol::ERROR_BYTES_MAX)
            {
                return TaskError::task(words);
            }
            // The executor replaces this message if the task's own time limit has passed.
            if error.class == ErrorClass::TimeoutError
                && let Some(run_ms) = offer.run_ms_max
            {
                let limit = show_duration(Duration::from_millis(run_ms));
                error.message = format!("the handler did not finish within {limit} (set by its worker)");
            }
        }

        if let Some((cause, _)) = error.message.split_once(" (").filter(|(_, advice)| advice.contains("--with")) {
            // A task of this type cannot name software.
            error.message = if stderr.is_empty() { format!("{cause} ({UNSEEN})") } else { cause.to_owned() };
        }
        if error.class != ErrorClass::TaskError {
            return error;
        }
        let Some(words) = last_words(stderr, LAST_WORDS_BYTES_MAX) else { return error };

        error.message = format!("{}: {words}", error.message);
        if self.offer.is_none() && reports_missing_file_or_module(&words) {
            error.message.push_str(&format!(" ({UNSEEN})"));
            // Most likely, its interpreter did not find the program itself.
            if names_argument(&words, &self.argv) && ctx.settings().reruns.permits(RerunCause::SuspectedDevice, true) {
                ctx.set_rerun(RerunCause::SuspectedDevice.into());
            }
        }
        error
    }
}

#[async_trait]
impl TaskHandler for ScriptHandler {
    fn task_type(&self) -> &str {
        &self.task_type
    }

    fn runs_inline(&self) -> bool {
        self.runner.runs_inline()
    }

    fn fingerprint(&self) -> Option<String> {
        self.offer.as_ref()?.fingerprint.clone()
    }

    fn passes_on(&self) -> rc_node_model::json::payload_fields::PassedOn {
        rc_node_model::json::payload_fields::PassedOn::Payload
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        let inner = self.inside(&ctx);
        if let Some(missing) = self.files.iter().find(|file| !file.exists()) {
            ctx.set_device_fault(Some(DeviceFault::Unable));
            return Err(TaskError::task(format!("{} is missing on this device", missing.display())));
        }

        let payload = ctx.written_payload().map_or_else(|| payload.to_string(), in_one_line);
        let done = self.runner.execute(inner.clone(), self.command(payload)).await;
        ctx.add_usage(inner.usage());
        ctx.set_device_fault(inner.device_fault());
        if inner.is_over_own_limit() {
            ctx.set_over_own_limit();
        }

        for blob in inner.blobs_made() {
            ctx.leave_blob(blob)?;
        }

        let (stdout, stderr) = inner.captured();
        if let Err(error) = done {
            return Err(self.explain_failure(error, &stderr.bytes, &ctx));
        }
        if self.speaks_messages() && stdout.bytes.is_empty() {
            return Err(TaskError::task("the handler's process exited with code 0, but without a result"));
        }
        if stdout.truncated {
            let verb = if self.offer.is_some() { "returned" } else { "printed" };
            let limit = self.result_bytes_max();
            return Err(TaskError::task(format!("`{}` {verb} a result longer than {limit} bytes", self.task_type)));
        }

        let wrong = |error: String| {
            TaskError::task(format!("`{}` must print one JSON value to stdout: {error}", self.task_type))
        };
        let text = decode(stdout.bytes).map_err(|error| wrong(error.to_string()))?;
        if text.trim_ascii().is_empty() {
            return Ok(Value::Null);
        }
        let value = serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))?;
        ctx.set_written_result(in_one_line(&text));
        Ok(value)
    }
}

fn last_words(stderr: &[u8], bytes_max: usize) -> Option<String> {
    let text = String::from_utf8_lossy(stderr);
    let line =
        text.lines().rev().map(str::trim).find(|line| !line.is_empty() && progress(line.as_bytes()).is_none())?;
    Some(line[..line.floor_char_boundary(bytes_max)].to_owned())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScriptRejection {
    invalid_payload: String,
}

/// The reason with which a program has rejected its payload.
fn rejection(stderr: &[u8]) -> Option<String> {
    let said: ScriptRejection = serde_json::from_str(&last_words(stderr, usize::MAX)?).ok()?;
    Some(said.invalid_payload)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScriptProgress {
    progress: f64,
    #[serde(default)]
    text: String,
}

fn progress(line: &[u8]) -> Option<(u8, String)> {
    let said: ScriptProgress = serde_json::from_slice(line).ok()?;
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped to 0 to 100 before")]
    let percent = said.progress.clamp(0.0, 100.0) as u8;
    Some((percent, said.text))
}

/// Splits the program's stderr into lines and picks out progress reports.
struct StderrSplitter {
    ctx: TaskContext,
    line: Mutex<Vec<u8>>,
}

impl StderrSplitter {
    fn end(&self, line: &[u8]) {
        match progress(line) {
            Some((percent, text)) => self.ctx.progress(percent, &text),
            None => self.ctx.output(OutputStream::Stderr, line),
        }
    }
}

impl TaskSink for StderrSplitter {
    fn progress(&self, percent: u8, text: &str) {
        self.ctx.progress(percent, text);
    }

    fn has_room(&self) -> bool {
        self.ctx.has_room()
    }

    fn usage(&self, usage: ResourceUsage) {
        self.ctx.seen_usage(usage);
    }

    fn output(&self, stream: OutputStream, chunk: &[u8]) {
        if stream == OutputStream::Stdout {
            return;
        }
        // A last line without a newline is passed on when `StderrSplitter` is dropped.
        let mut line = locked(&self.line);
        for piece in chunk.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);
            if piece.ends_with(b"\n") || line.len() > LINE_BYTES_MAX {
                self.end(&line);
                line.clear();
            }
        }
    }
}

impl Drop for StderrSplitter {
    fn drop(&mut self) {
        let line = std::mem::take(unpoisoned(self.line.get_mut()));
        if !line.is_empty() {
            self.end(&line);
        }
    }
}
