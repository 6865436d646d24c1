//! `result`: prints how a task ended. Other verbs print results with the same functions.

use crate::args::ResultArgs;
use crate::client::{ApiClient, download};
use crate::error::{CliError, ExitKind};
use crate::files::{FileSaver, OutputFiles, why_none};
use crate::interrupt::fetched;
use crate::output::{FormatPrinter, OutputFormat, result_card};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession, next};
use crate::software::error_words;
use crate::stored::fetch_directory;
use crate::watch::is_end;
use data_encoding::BASE64;
use rc_node_model::api::{ResultView, TaskDetail};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::command_result::ResultOutput;
use rc_node_model::output::STREAM_BYTES_MAX;
use rc_node_model::reasons::optional_words;
use rc_node_model::removal::files_removed;
use rc_node_model::routes::{RESULT, TASK};
use rc_scheduler::Status;
use std::io::Write;
use std::path::Path;

pub(super) async fn result(place: &NodePaths, args: ResultArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(place).await?;
    if let Some(dir) = &args.checkpoint {
        return checkpoint(place, &session.client.call(TASK.of(&args.task.id)).await?, dir).await;
    }

    let view = session.client.call(RESULT.of(&args.task.id)).await?;
    let mut output = FormatPrinter::stdout(args.task.output.output);
    let code = print(&session.client, &mut output, &view).await?;

    if let Some(dir) = &args.out {
        let saver = FileSaver::new(place, !args.backup.no_backup);
        fetched(saver.save(session.client.another(), &view, dir)).await?;
        let has_only_leftovers = saver.has_only_leftovers();
        let notice = match saver.end()? {
            0 if code == 0 && has_only_leftovers => return Ok(ExitKind::Failed.code()),
            0 => why_none(&OutputFiles::of(view.result.as_deref())).to_owned(),
            1 => format!("wrote 1 file to {}", dir.display()),
            count => format!("wrote {count} files to {}", dir.display()),
        };
        ProgressReporter::stderr().notice(&format!("rc-node: {notice}"));
    }
    Ok(code)
}

/// Writes the newest checkpoint of a task to a directory.
async fn checkpoint(place: &NodePaths, task: &TaskDetail, dir: &Path) -> Result<u8, CliError> {
    let view = task.checkpoint.as_ref();
    let Some((number, blob)) = view.and_then(|view| view.number.zip(view.blob.as_ref())) else {
        let why = match (view, task.status()) {
            (Some(view), _) => {
                view.problem.as_deref().unwrap_or("it has made none yet, or they are on offline devices")
            }
            (None, Some(Status::Completed | Status::Cancelled)) => {
                "checkpoints are removed when a task completes or is cancelled"
            }
            (None, _) => "it was submitted without --checkpoint",
        };
        let what = format!("task {} has no checkpoint", task.task_id);
        return Err(CliError::new(ExitKind::Failed, what, why, "rc-node help checkpoints"));
    };
    fetched(fetch_directory(place, blob, dir)).await?;
    ProgressReporter::stderr().notice(&format!("rc-node: wrote checkpoint {number} to {}", dir.display()));
    Ok(ExitKind::Ok.code())
}

/// One stream of a command's output.
#[derive(Debug, Default)]
struct ResultStream {
    bytes: Vec<u8>,
    /// There is more than `bytes`.
    is_cut: bool,
    /// The blob that holds all of it, if it is longer.
    blob: Option<String>,
}

/// The output of a command, as far as it is known.
#[derive(Debug, Default)]
pub(super) struct CommandOutput {
    pub(super) return_code: Option<i64>,
    stdout: ResultStream,
    stderr: ResultStream,
    /// Why a long stream could not be fetched.
    unfetched: Option<CliError>,
    /// Why the rest of a stream was not stored, should there be one.
    why_unstored: String,
    /// The task's files were removed, and long streams with them.
    is_removed: bool,
}

/// The output of a command; `None` for results of other task types.
pub(super) fn command_output(view: &ResultView) -> Option<CommandOutput> {
    if view.task_type.as_deref().is_some_and(|task_type| task_type != CommandPayload::TASK_TYPE) {
        return None;
    }

    let returned: ResultOutput = match &view.result {
        Some(result) => serde_json::from_str(result.get()).ok()?,
        None => ResultOutput::default(),
    };
    // Older versions do not name the type.
    if returned.return_code.is_none() && view.task_type.is_none() {
        return None;
    }

    // Older versions do not say which stream is longer.
    let is_cut = |name: &str| view.truncated && (view.cut.is_empty() || view.cut.iter().any(|cut| cut == name));
    Some(CommandOutput {
        why_unstored: why_unstored(view, &returned),
        is_removed: view.are_files_removed(),
        return_code: returned.return_code,
        stdout: ResultStream {
            bytes: stream_bytes(view.stdout_base64.as_deref(), view.stdout.as_deref(), returned.stdout),
            is_cut: is_cut("stdout"),
            blob: returned.stdout_blob,
        },
        stderr: ResultStream {
            bytes: stream_bytes(view.stderr_base64.as_deref(), view.stderr.as_deref(), returned.stderr),
            is_cut: is_cut("stderr"),
            blob: returned.stderr_blob,
        },
        unfetched: None,
    })
}

/// A stream in the best form that a result has: its exact bytes, its text, or the text that the command `returned`.
fn stream_bytes(base64: Option<&str>, text: Option<&str>, returned: String) -> Vec<u8> {
    if let Some(exact) = base64.and_then(|base64| BASE64.decode(base64.as_bytes()).ok()) {
        return exact;
    }
    text.filter(|text| !text.is_empty()).map_or(returned, str::to_owned).into_bytes()
}

fn why_unstored(view: &ResultView, returned: &ResultOutput) -> String {
    match returned.stdout_length.max(returned.stderr_length) {
        Some(bytes) if bytes > STREAM_BYTES_MAX => {
            format!("standard output or error had {bytes} bytes, and the limit is {} MiB", STREAM_BYTES_MAX >> 20)
        }
        _ if view.status() == Some(Status::Cancelled) => "the command was stopped".to_owned(),
        Some(_) => "the device had too little room for it, or stopped the command".to_owned(),
        None if view.result.is_none() => "the device could not store the result".to_owned(),
        None => "the command ran under an older version of rc-node".to_owned(),
    }
}

impl CommandOutput {
    /// The length of both streams in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.stdout.bytes.len() + self.stderr.bytes.len()
    }

    /// The blobs that hold long streams, until [`Self::complete`].
    pub(super) fn blobs(self) -> impl Iterator<Item = String> {
        self.stdout.blob.into_iter().chain(self.stderr.blob)
    }

    pub(super) fn stdout(&self) -> &[u8] {
        &self.stdout.bytes
    }

    /// Standard output and standard error.
    pub(super) fn into_streams(self) -> (Vec<u8>, Vec<u8>) {
        (self.stdout.bytes, self.stderr.bytes)
    }

    /// Forgets the standard error, so that a long one is not fetched.
    pub(super) fn drop_stderr(&mut self) {
        self.stderr = ResultStream::default();
    }

    /// Removes the standard error, and returns its last lines.
    pub(super) fn take_last_lines(&mut self, lines: usize) -> String {
        let text = String::from_utf8_lossy(&std::mem::take(&mut self.stderr.bytes)).into_owned();
        let all: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }

    /// Fetches all of each stream of which the result has only the beginning.
    pub(super) async fn complete(mut self, client: &ApiClient) -> Self {
        for kept in [&mut self.stdout, &mut self.stderr] {
            let Some(blob) = kept.blob.take().filter(|_| kept.is_cut && !self.is_removed) else { continue };
            let mut whole = Vec::new();
            match download(client.socket(), &blob, &mut whole).await {
                Ok(()) => (kept.bytes, kept.is_cut) = (whole, false),
                Err(error) => {
                    let unwritten = |error: &std::io::Error| CliError::file("write", "the output", error);
                    self.unfetched = Some(CliError::transfer(error, unwritten));
                }
            }
        }
        self
    }

    /// The error for output of which a part is missing.
    pub(super) fn missing(&self, task: &str) -> Option<CliError> {
        let what = "the output is incomplete: only the first 64 KiB of each stream are here";
        match &self.unfetched {
            _ if self.is_removed && (self.stdout.is_cut || self.stderr.is_cut) => Some(files_removed(task).into()),
            Some(error) => {
                let again = format!("rc-node result {task}, when more devices are online");
                Some(CliError::new(ExitKind::Failed, what, format!("{}: {}", error.what, error.why), again))
            }
            None => self.unstored().map(|why| CliError::new(ExitKind::Failed, what, why, ALL_OF_IT)),
        }
    }

    /// Why the cluster has only the beginning of a stream; `None` if it has all of both.
    pub(super) fn unstored(&self) -> Option<String> {
        let is_lost = [&self.stdout, &self.stderr].iter().any(|kept| kept.is_cut && kept.blob.is_none());
        is_lost.then(|| format!("the rest was not stored: {}", self.why_unstored))
    }
}

/// Prints a command's output, stdout to stdout and stderr to stderr.
pub(super) fn print_streams<W: Write>(output: &mut FormatPrinter<W>, left: &CommandOutput) -> Result<(), CliError> {
    output.bytes(&left.stdout.bytes)?;
    let written = std::io::stderr().write_all(&left.stderr.bytes);
    // If stderr is closed, there is no other place to report to.
    written.or_else(|error| match CliError::output("standard error", &error) {
        CliError { exit: ExitKind::Ok, .. } => Ok(()),
        error => Err(error),
    })
}

/// How to get output that is longer than what is stored.
pub(super) const ALL_OF_IT: &str = "use `rc-node exec`, or let the command write a file and fetch it with --out";

/// Prints a result in the chosen format and returns the exit code for how the task ended.
pub(super) async fn print<W: Write>(
    client: &ApiClient,
    output: &mut FormatPrinter<W>,
    view: &ResultView,
) -> Result<u8, CliError> {
    let ended = is_end(view.status());
    let mut missing = None;
    match output.format() {
        OutputFormat::Json | OutputFormat::Jsonl => output.json(view)?,
        OutputFormat::Id | OutputFormat::Wide => output.one(&result_card(view))?,
        OutputFormat::Table if !ended => {}
        OutputFormat::Table => missing = print_plain(client, output, view).await?,
    }

    if let Some(error) = &missing {
        error.print();
    } else if view.are_files_removed() {
        ProgressReporter::stderr().notice(&format!("rc-node: {}", files_removed(&view.task_id).title));
    }

    if !ended {
        not_ended(view).print();
        return Ok(ExitKind::WaitTimedOut.code());
    }
    if view.status() != Some(Status::Completed) {
        failure(view).print();
        return Ok(ExitKind::Failed.code());
    }

    if view.truncated && !matches!(output.format(), OutputFormat::Table | OutputFormat::Id) {
        let id = &view.task_id;
        ProgressReporter::stderr()
            .notice(&format!("rc-node: long output is cut here; for all of it: rc-node logs {id}"));
    }
    Ok(missing.map_or(ExitKind::Ok, |error| error.exit).code())
}

/// Prints a command's output, or another task's result. Returns the error for a part that is missing.
async fn print_plain<W: Write>(
    client: &ApiClient,
    output: &mut FormatPrinter<W>,
    view: &ResultView,
) -> Result<Option<CliError>, CliError> {
    let id = &view.task_id;
    let notice = |text: &str| ProgressReporter::stderr().notice(text);

    if let Some(left) = command_output(view) {
        let left = left.complete(client).await;
        print_streams(output, &left)?;
        if view.status() == Some(Status::Completed) && left.bytes() == 0 {
            notice("rc-node: the command completed and printed nothing");
        }
        return Ok(left.missing(id));
    }

    let Some(result) = &view.result else {
        let hint = "let the task return less, or leave large data in a file or a blob";
        let too_long = CliError::new(ExitKind::Failed, "the result was too long to be stored", "", hint);
        return Ok(view.truncated.then_some(too_long));
    };

    output.text(&format!("{}\n", result.get()))?;
    if view.stdout_base64.is_some() || view.stderr_base64.is_some() {
        notice(&format!("rc-node: the output is not UTF-8 text; its bytes: rc-node logs {id}"));
    } else if view.stdout.as_ref().is_some_and(|stdout| !stdout.is_empty()) {
        notice(&format!("rc-node: this is the result; the task also printed: rc-node logs {id}"));
    }
    Ok(None)
}

fn not_ended(view: &ResultView) -> CliError {
    let why = match optional_words(view.cause.as_ref(), view.detail.as_ref().or(view.reason.as_ref())) {
        Some(why) => format!("it is {}: {why}", view.status),
        None => format!("it is {}", view.status),
    };
    CliError::new(
        ExitKind::WaitTimedOut,
        format!("task {} has not ended", view.task_id),
        why,
        format!("rc-node wait {}", view.task_id),
    )
}

/// Whether a task has failed because no device had enough memory for it.
pub(crate) fn lacked_memory(view: &ResultView) -> bool {
    view.error.as_ref().is_some_and(|error| error.message.starts_with(rc_scheduler::AttemptOutcome::OUT_OF_MEMORY))
}

/// The error for a task that ended without a result.
pub(super) fn failure(view: &ResultView) -> CliError {
    let why = view.error.as_ref().map(|error| format!("{}: {}", error.class, error_words(view, &error.message)));
    let why = why.unwrap_or_default();
    let on = view.device.as_ref().map_or_else(String::new, |device| format!(" on {device}"));
    let what = match view.status() {
        Some(Status::Timeout) => format!("task {} timed out{on}", view.task_id),
        Some(Status::Cancelled) => format!("task {} was cancelled", view.task_id),
        _ => format!("task {} {}{on}", view.task_id, view.status),
    };
    let files = super::workdir::listing(view).map(|command| format!("\n{command} (the files that it has left)"));
    let hint = next(&format!("rc-node show {}", view.task_id), "") + &files.unwrap_or_default();
    CliError::new(ExitKind::Failed, what, why, hint)
}
