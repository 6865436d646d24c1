//! Prints how a task has ended, and chooses the exit code for that.

use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::follow::task::is_end;
use crate::interrupt::fetched;
use crate::output::{FormatPrinter, OutputFormat, result_card};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, next};
use crate::software::error_words;
use rc_node_client::ClientPolicy;
use rc_node_client::deliver::FileSaver;
use rc_node_model::api::ResultView;
use rc_node_model::reasons::optional_words;
use rc_node_model::routes::RESULT;
use rc_node_model::task::removal::files_removed;
pub(crate) use rc_node_outcome::command_output::{ALL_OF_IT, CommandOutput, command_output};
use rc_scheduler::Status;
use std::io::Write;
use std::path::Path;

/// Writes the results of commands that were submitted in the current directory.
pub(crate) async fn save_here(paths: &NodePaths, client: &ApiClient, ids: &[&str]) -> Result<(), CliError> {
    let saver = FileSaver::new(paths, ClientPolicy::QUEUED_COMMAND, true).with_implied_dir();
    for id in ids {
        let mut client = client.another();
        let view = client.call(RESULT.of(id)).await?;
        fetched(saver.save(client, &view, Path::new("."))).await?;
    }
    Ok(saver.end().map(drop)?)
}

/// Prints a command's output, stdout to stdout and stderr to stderr.
pub(crate) fn print_streams<W: Write>(output: &mut FormatPrinter<W>, left: &CommandOutput) -> Result<(), CliError> {
    output.bytes(left.stdout())?;
    let written = std::io::stderr().write_all(left.stderr());
    // If stderr is closed, there is no other place to report to.
    written.or_else(|error| match CliError::output("standard error", &error) {
        CliError { exit: ExitKind::Ok, .. } => Ok(()),
        error => Err(error),
    })
}

/// Prints a result in the chosen format and returns the exit code for how the task ended.
pub(crate) async fn print<W: Write>(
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

    if let Some(traceback) = handler_traceback(view) {
        traceback.lines().for_each(notice);
        return Ok(None);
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

/// The traceback of a worker's handler, which a failed task has in place of a result.
pub(crate) fn handler_traceback(view: &ResultView) -> Option<String> {
    #[derive(serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct HandlerFailure {
        traceback: String,
    }

    view.error.as_ref()?;
    let failure: HandlerFailure = serde_json::from_str(view.result.as_ref()?.get()).ok()?;
    Some(failure.traceback)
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

/// The error for a task that ended without a result.
pub(crate) fn failure(view: &ResultView) -> CliError {
    let why = view.error.as_ref().map(|error| format!("{}: {}", error.class, error_words(view, &error.message)));
    let why = why.unwrap_or_default();
    let on = view.device.as_ref().map_or_else(String::new, |device| format!(" on {device}"));
    let what = match view.status() {
        Some(Status::Timeout) => format!("task {} timed out{on}", view.task_id),
        Some(Status::Cancelled) => format!("task {} was cancelled", view.task_id),
        _ => format!("task {} {}{on}", view.task_id, view.status),
    };
    let files = super::kept_work_dir::listing(view).map(|command| format!("\n{command} (the files that it has left)"));
    let hint = next(&format!("rc-node show {}", view.task_id), "") + &files.unwrap_or_default();
    CliError::new(ExitKind::Failed, what, why, hint)
}
