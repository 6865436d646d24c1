//! Reads the output of a command from its result, and fetches streams that were too long for it.

use crate::error::{CliError, ExitKind};
use data_encoding::BASE64;
use rc_node_client::client::{ApiClient, download};
use rc_node_model::api::ResultView;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::result::ResultOutput;
use rc_node_model::task::output::STREAM_BYTES_MAX;
use rc_node_model::task::removal::files_removed;
use rc_scheduler::Status;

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
pub struct CommandOutput {
    /// `None` if it has not run to its end.
    pub return_code: Option<i64>,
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
pub fn command_output(view: &ResultView) -> Option<CommandOutput> {
    if view.task_type.as_deref().is_some_and(|task_type| task_type != CommandPayload::TASK_TYPE) {
        return None;
    }

    let returned: ResultOutput = match &view.result {
        Some(result) => serde_json::from_str(result.get()).ok()?,
        None => ResultOutput::default(),
    };
    // Without the task's type, only an exit code shows that it was a command.
    if returned.return_code.is_none() && view.task_type.is_none() {
        return None;
    }

    // A stored result may not say which stream was cut.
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
    pub fn bytes(&self) -> usize {
        self.stdout.bytes.len() + self.stderr.bytes.len()
    }

    /// The blobs that hold long streams, until [`Self::complete`].
    pub fn blobs(self) -> impl Iterator<Item = String> {
        self.stdout.blob.into_iter().chain(self.stderr.blob)
    }

    /// Standard error.
    pub fn stderr(&self) -> &[u8] {
        &self.stderr.bytes
    }

    /// Standard output.
    pub fn stdout(&self) -> &[u8] {
        &self.stdout.bytes
    }

    /// Standard output and standard error.
    pub fn into_streams(self) -> (Vec<u8>, Vec<u8>) {
        (self.stdout.bytes, self.stderr.bytes)
    }

    /// Forgets the standard error, so that a long one is not fetched.
    pub fn drop_stderr(&mut self) {
        self.stderr = ResultStream::default();
    }

    /// Removes the standard error, and returns its last lines.
    pub fn take_last_lines(&mut self, lines: usize) -> String {
        let text = String::from_utf8_lossy(&std::mem::take(&mut self.stderr.bytes)).into_owned();
        let all: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }

    /// Fetches all of each stream of which the result has only the beginning.
    pub async fn complete(mut self, client: &ApiClient) -> Self {
        for kept in [&mut self.stdout, &mut self.stderr] {
            let Some(blob) = kept.blob.take() else { continue };
            if !kept.is_cut || self.is_removed {
                continue;
            }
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
    pub fn missing(&self, task: &str) -> Option<CliError> {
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
    pub fn unstored(&self) -> Option<String> {
        let is_lost = [&self.stdout, &self.stderr].iter().any(|kept| kept.is_cut && kept.blob.is_none());
        is_lost.then(|| format!("the rest was not stored: {}", self.why_unstored))
    }
}

/// How to get output that is longer than what is stored.
pub const ALL_OF_IT: &str = "use `rc-node exec`, or let the command write a file and fetch it with --out";
