//! Prints a task's output as it arrives, each stream to the matching stream of this process.

mod command_runs;
mod continued_output;
mod repeated_run;
mod shown_output;

pub(crate) use command_runs::CommandRuns;

use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::output_writer::OutputWriter;
use crate::progress::ProgressReporter;
use crate::width::prose_for_stderr;
use rc_node_client::deliver::COMPARED_BYTES;
use rc_node_client::follow::{OutputGaps, read_log};
use rc_node_model::api::LogView;
use rc_node_model::command::stop_notice::{self, StopCause};
use rc_node_model::reasons::AttemptEnd;
use rc_node_model::routes::{LogsQuery, RESULT};
use rc_node_model::states::StateWord;
use rc_scheduler::{ErrorClass, Status};
use shown_output::ShownOutput;

const MIXED_OUTPUT: &str =
    "the first lines are from the stopped attempt, and differ in the last one; rc-node logs prints its output";

/// The state of a printed log.
#[derive(Debug, Default)]
pub(crate) struct PrintedLog {
    /// The task's status, if it has ended.
    pub(crate) status: Option<StateWord<Status>>,
    /// Part of the output was not kept.
    pub(crate) truncated: bool,
    /// The output cannot be written any more; an error with `ExitKind::Ok` means that its reader is gone.
    pub(crate) broken: Option<CliError>,
    /// The task has written something.
    pub(crate) output: bool,
    /// The end of both streams.
    pub(crate) tail: Vec<u8>,
    outlet: OutputWriter,
    attempts: u32,
    command: bool,
    /// Each attempt begins without saved state, so equal output is a repetition.
    starts_anew: bool,
    /// Only the attempt that counts is printed, unless the task goes on or the log is followed.
    wants_result: bool,
    /// Earlier attempts are not printed.
    counted_epoch: Option<u64>,
    is_skipping: bool,
    /// For an agent, whose attempts repeat the standard output of earlier ones: the bytes that are printed, and the
    /// bytes of this attempt.
    agent_output: Option<(usize, usize)>,
    /// The standard output of a command.
    shown: ShownOutput,
    /// The number of the latest attempt, unless it was lost.
    attempt: Option<u32>,
    /// The next attempt belongs to a new task, which repeats the command whose output is shown.
    is_resubmitted: bool,
    /// The latest attempt was stopped for this reason, so the next one continues its output.
    stop_cause: Option<StopCause>,
    /// The notice about an attempt of a command that failed. It is printed if another attempt follows; otherwise the
    /// command's end says the same.
    failed: Option<String>,
    /// The last output did not end with a newline.
    pub(crate) within_line: bool,
}

/// How a log is printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TaskLogFormat {
    /// As the task wrote it.
    Streams,
    /// As lines of JSON.
    Json,
}

/// Prints a task's log. Progress reports go to `progress`.
pub(crate) async fn print(
    client: &mut ApiClient,
    id: &str,
    query: LogsQuery,
    format: TaskLogFormat,
    seen: &mut PrintedLog,
    mut progress: ProgressReporter,
) -> Result<(), CliError> {
    if seen.wants_result && !query.follow && format == TaskLogFormat::Streams {
        let result = client.call(RESULT.of(id)).await?;
        let has_result = result.status().is_some_and(|status| status.is_terminal() && status != Status::Cancelled);
        seen.counted_epoch = if has_result { result.epoch } else { None };
    }

    let outlet = seen.outlet.clone();
    let gaps = if seen.command || seen.agent_output.is_some() { OutputGaps::Filled } else { OutputGaps::Reported };
    let lines = read_log(client, id, query, gaps, |view| {
        if format == TaskLogFormat::Json {
            seen.note(view);
            seen.out(&[&serde_json::to_vec(view).unwrap_or_default()[..], b"\n"].concat());
        } else {
            seen.show(view, &mut progress);
        }
        seen.broken.is_none()
    });
    tokio::select! {
        done = lines => done?,
        () = outlet.until_broken() => {}
    }

    seen.broken = outlet.broken();
    Ok(())
}

impl PrintedLog {
    /// For `exec`: the command has the terminal to itself once it writes.
    pub(crate) fn for_command(runs: CommandRuns) -> Self {
        Self { command: true, starts_anew: runs.starts_anew, counted_epoch: runs.first_epoch, ..Self::default() }
    }

    /// For a new task that repeats this command.
    pub(crate) fn for_repetition(self) -> Self {
        Self { command: true, starts_anew: true, shown: self.shown, is_resubmitted: true, ..Self::default() }
    }

    /// For `logs`.
    pub(crate) fn of_result() -> Self {
        Self { wants_result: true, ..Self::default() }
    }

    /// For the agent of a `map`.
    pub(crate) fn of_agent() -> Self {
        Self { agent_output: Some((0, 0)), ..Self::default() }
    }

    /// The part of the standard output that was not printed for an earlier attempt.
    fn unseen<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let Some((printed, read)) = &mut self.agent_output else { return bytes };
        let seen = printed.saturating_sub(*read).min(bytes.len());
        *read += bytes.len();
        *printed = (*printed).max(*read);
        &bytes[seen..]
    }

    /// Prints the standard output of a command, without repetitions. `None` ends it.
    fn out_once(&mut self, bytes: Option<&[u8]>) {
        let mut print = |bytes: &[u8]| self.broken = self.outlet.write(false, bytes);
        let done = match bytes {
            Some(bytes) => self.shown.add(bytes, &mut print),
            None => self.shown.finish(&mut print),
        };
        if let Err(error) = done {
            self.outlet.fail(CliError::file("read", "a temporary file with output", &error));
        }
    }

    /// Fails with `exit` if the command has completed with output that could not continue that of its stopped run.
    pub(crate) fn check_continued(&self, id: &str, exit: ExitKind) -> Result<(), CliError> {
        if !matches!(self.status, Some(StateWord::Known(Status::Completed))) || !self.shown.is_incomplete() {
            return Ok(());
        }

        let why = "the command has started again, and has not printed the same lines";
        let hint = format!("rc-node logs {id} prints the output of the complete run");
        Err(CliError::new(exit, "part of the output is missing", why, hint))
    }

    /// Waits until everything is written, or nothing can be.
    pub(crate) async fn written(&mut self) {
        self.outlet.until_written().await;
        self.broken = self.outlet.broken();
    }

    fn out(&mut self, bytes: &[u8]) {
        self.broken = self.outlet.write(false, bytes);
    }

    fn err(&mut self, bytes: &[u8]) {
        // The device's own notices arrive among the errors of the command, each as one piece.
        let notice =
            str::from_utf8(bytes).ok().filter(|text| text.starts_with("rc-node: ") && text.lines().count() == 1);
        let fitted = notice.map(|text| prose_for_stderr(text, 2));
        self.broken = self.outlet.write(true, fitted.as_ref().map_or(bytes, String::as_bytes));
    }

    fn note(&mut self, view: &LogView) {
        if let LogView::Ended { status, truncated } = view {
            self.status = Some(StateWord::from_word(status));
            self.truncated = *truncated;
        }
    }

    fn show(&mut self, view: &LogView, progress: &mut ProgressReporter) {
        self.note(view);
        match view {
            LogView::Attempt { epoch, .. } if Some(*epoch) < self.counted_epoch => self.is_skipping = true,
            LogView::Over { .. } if self.is_skipping || self.wants_result && self.counted_epoch.is_some() => {
                self.is_skipping = false
            }
            LogView::Output { .. } | LogView::Missing { .. } | LogView::Progress { .. } if self.is_skipping => {}
            LogView::Output { stream, .. } => {
                if self.command {
                    progress.hush()
                } else {
                    progress.clear()
                }

                let bytes = view.bytes();
                self.output |= !bytes.is_empty();
                self.tail.extend(&bytes[bytes.len().saturating_sub(COMPARED_BYTES)..]);
                self.tail.drain(..self.tail.len().saturating_sub(COMPARED_BYTES));
                self.within_line = bytes.last().is_some_and(|byte| *byte != b'\n');
                if stream != "stdout" {
                    self.stop_cause = self.stop_cause.or_else(|| stop_notice::cause_in(&bytes));
                    let advised = crate::software::start_failure_for_shell(&bytes);
                    self.err(advised.as_ref().map_or(&bytes[..], String::as_bytes));
                } else if self.command || self.wants_result {
                    self.out_once(Some(&bytes));
                } else {
                    let new = self.unseen(&bytes);
                    self.out(new);
                }
            }
            LogView::Attempt { device, attempt, .. } => {
                let is_resubmitted = std::mem::take(&mut self.is_resubmitted);
                let is_repeated = self.attempt.replace(*attempt) == Some(*attempt) || is_resubmitted;
                if let Some(cause) = self.stop_cause.take() {
                    self.shown.expect_continuation(cause);
                } else if is_repeated && (self.starts_anew || self.shown.is_incomplete()) {
                    self.shown.expect_again();
                } else {
                    self.shown = ShownOutput::default();
                }

                self.attempts += 1;
                self.is_skipping = false;
                self.agent_output = self.agent_output.map(|(printed, _)| (printed, 0));
                if let Some(failed) = self.failed.take() {
                    notice(progress, &failed);
                }

                // The first attempt needs no notice.
                if self.attempts > 1 {
                    progress.notice(&format!("rc-node: the task started again on {device}; its output there follows"));
                }
            }
            LogView::Copy { device, .. } => {
                notice(
                    progress,
                    &format!(
                        "the task takes unusually long, so a copy runs on {device}; its output follows once this attempt is over"
                    ),
                );
            }
            LogView::Over { device, outcome, .. } => {
                self.attempts += 1;
                self.attempt.take_if(|_| ErrorClass::from_word(outcome).is_none());
                let how = AttemptEnd::from_outcome(outcome).map_or(outcome.as_str(), |end| end.words());
                let text = match Status::from_word(outcome) {
                    Some(Status::Completed) => format!("the attempt on {device} completed, but another one counts"),
                    _ => format!("the attempt on {device} did not complete: {how}"),
                };
                match self.command && ErrorClass::from_word(outcome).is_some() {
                    true => self.failed = Some(text),
                    false => notice(progress, &text),
                }
            }
            LogView::Missing { bytes } => {
                notice(progress, &format!("{bytes} bytes of output are missing here"));
            }
            LogView::Progress { percent, text, .. } => {
                let percent = percent.map(|percent| format!("{percent} %"));
                let said = [percent.as_deref(), Some(text.as_str())];
                let said: Vec<_> = said.into_iter().flatten().filter(|part| !part.is_empty()).collect();
                if !said.is_empty() && !self.within_line {
                    progress.tell(&said.join(" "), "");
                }
            }
            LogView::Broken { detail } => notice(progress, &format!("the log is interrupted: {detail}")),
            LogView::Ended { .. } => {
                self.out_once(None);
                if self.shown.is_mixed() {
                    notice(progress, MIXED_OUTPUT);
                }
            }
        }
    }
}

/// Prints a notice of rc-node between a task's lines. Names and errors come from other devices, so control characters
/// are removed.
fn notice(progress: &mut ProgressReporter, text: &str) {
    let plain: String = text.chars().filter(|c| !c.is_control()).collect();
    progress.notice(&format!("rc-node: {plain}"));
}
