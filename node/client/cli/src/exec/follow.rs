//! Follows a command to its end: prints its output, saves its files and finds its exit code. `attach` does the same.

use super::OwnCommand;
use super::choice::{InterruptChoice, ask, is_asked};
use super::rerun::ProgramRerun;
#[cfg(unix)]
use super::terminal;
use crate::client::ApiClient;
use crate::deliver::task_result::{command_output, failure, print_streams, save_here};
use crate::deliver::{hints, kept_work_dir, waiting};
use crate::describe::command_files::FlagInputs;
use crate::error::{CliError, ExitKind};
use crate::follow::explanation::advice;
use crate::follow::hangup;
use crate::follow::logs::{self, CommandRuns, PrintedLog, TaskLogFormat};
use crate::follow::task::{self, NoFitReason, WaitLimits, WaitOutcome, WatchedState};
use crate::interrupt::InterruptListener;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::{ProgressReporter, transfers};
use crate::session::{NodePaths, NodeSession, next};
use rc_node_client::deliver::{OutputFiles, SentInputs, WaitingResults, failure_hint, interruptions};
use rc_node_client::prepare::folder_origin;
use rc_node_model::api::ResultView;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::reasons::ReasonKind;
use rc_node_model::routes::{CANCEL, LogsQuery, NOT_LIVE, TASK};
use rc_node_model::task::removal::files_removed;
use rc_scheduler::{AttemptOutcome, ErrorClass, Status};
use std::ops::ControlFlow;
use std::path::Path;

/// A command that is watched.
pub(crate) struct WatchedCommand<'a> {
    pub(crate) id: &'a str,
    /// How and when it was started, if this process did that. Then it also ends with this process.
    pub(crate) own: Option<OwnCommand<'a>>,
    /// Ctrl-C on a terminal asks what to do.
    pub(crate) asks: bool,
    /// It is this process's own, and may finish after the terminal has closed.
    pub(crate) outlasts_terminal: bool,
    pub(crate) runs: CommandRuns,
}

/// How watching a command ended.
pub(super) enum ExecOutcome {
    Ended(WaitOutcome),
    /// The user left it running.
    Detached,
    /// The reader of its output is gone.
    Unread,
}

/// Prints a command's output from the beginning, waits for its end, and returns its exit code. Only a command that may
/// run again has a `rerun`.
pub(crate) async fn follow_to_end(
    paths: &NodePaths,
    session: &mut NodeSession,
    watched: &WatchedCommand<'_>,
    mut interrupt: InterruptListener,
    mut rerun: Option<&mut ProgramRerun>,
) -> Result<u8, CliError> {
    let id = watched.id;
    let is_own = watched.own.is_some();
    let mut progress = ProgressReporter::terminal_only().with_bars(true);
    let mut client = session.client.another();
    let log = rerun.as_mut().and_then(|rerun| rerun.log.take());
    let log = log.unwrap_or_else(|| PrintedLog::for_command(watched.runs));
    let (outcome, seen) = attend(session, &mut client, watched, log, &mut interrupt, &mut progress).await?;

    if matches!(outcome, ExecOutcome::Unread | ExecOutcome::Ended(WaitOutcome::Interrupted))
        && watched.outlasts_terminal
        && interrupt.has_hung_up()
        && hangup::leave_running(&mut session.client.another(), id).await
    {
        note_detachment(paths, watched);
        progress.notice(&hangup::notice(&format!("`rc-node attach {id}` gets the result")));
        return Ok(interrupt.code());
    }

    match outcome {
        ExecOutcome::Ended(WaitOutcome::Settled(view)) => {
            if let Some((rerun, own)) = rerun.zip(watched.own) {
                tokio::select! {
                    () = rerun.consider(paths, own, &view, &seen.tail) => {}
                    () = interrupt.hit() => return Ok(interrupt.code()),
                }
                if rerun.is_due {
                    rerun.log = Some(seen.for_repetition());
                    return Ok(hints::NOT_FOUND);
                }
            }
            conclude(paths, &session.client, watched, &view, &seen, &mut interrupt, &mut progress).await
        }
        ExecOutcome::Unread => {
            if is_own {
                cancel(session, id).await;
            }
            // The reader of the output is gone; end as a program does on a closed pipe.
            check_written(&seen).map(|()| ExitKind::BrokenPipe.code())
        }
        ExecOutcome::Ended(
            WaitOutcome::NoFit(NoFitReason { words: why, .. }) | WaitOutcome::TimedOut(WatchedState { words: why, .. }),
        ) => {
            let hint = advice(session, id).await;
            cancel(session, id).await;
            Err(CliError::new(ExitKind::ExecOurs, "no device can run this command; it was cancelled", why, hint))
        }
        ExecOutcome::Ended(WaitOutcome::Interrupted) if is_own || (watched.asks && is_asked(&interrupt)) => {
            progress.notice("rc-node: cancelling the command");
            cancel(session, id).await;
            if watched.own.is_some_and(|own| {
                own.spec.folder.is_some() && own.spec.secrets.is_empty() && own.args.terminal_key.is_none()
            }) {
                progress.notice(&format!("rc-node: if it has finished any files: rc-node workdir get {id}"));
            }
            Ok(interrupt.code())
        }
        ExecOutcome::Ended(WaitOutcome::Interrupted) => {
            progress.notice(&still_running(id));
            Ok(interrupt.code())
        }
        ExecOutcome::Detached => {
            note_detachment(paths, watched);
            progress.notice(&still_running(id));
            Ok(ExitKind::Ok.code())
        }
    }
}

/// Records that the files of a command wait for `attach`.
fn note_detachment(paths: &NodePaths, watched: &WatchedCommand<'_>) {
    if let Some(own) = watched.own.filter(|own| own.spec.top() == Path::new(".")) {
        own.prepared.note_detachment(paths, watched.id);
    }
}

/// Follows a command of `submit`, which is never cancelled. Breaks with the exit code, or continues with the reason why
/// the wait has ended before the command.
pub(crate) async fn follow_queued(
    paths: &NodePaths,
    session: &mut NodeSession,
    watched: &WatchedCommand<'_>,
    interrupt: &mut InterruptListener,
) -> Result<ControlFlow<u8, WaitOutcome>, CliError> {
    let mut progress = ProgressReporter::terminal_only().with_bars(true);
    let mut client = session.client.another();
    let log = PrintedLog::for_command(watched.runs);
    let (outcome, seen) = attend(session, &mut client, watched, log, interrupt, &mut progress).await?;

    match outcome {
        ExecOutcome::Ended(WaitOutcome::Settled(view)) => {
            conclude(paths, &session.client, watched, &view, &seen, interrupt, &mut progress)
                .await
                .map(ControlFlow::Break)
        }
        ExecOutcome::Unread => check_written(&seen).map(|()| ControlFlow::Break(ExitKind::BrokenPipe.code())),
        ExecOutcome::Ended(outcome) => Ok(ControlFlow::Continue(outcome)),
        ExecOutcome::Detached => Ok(ControlFlow::Continue(WaitOutcome::Interrupted)),
    }
}

/// Reports the end of a command and saves its files. Returns its exit code.
async fn conclude(
    paths: &NodePaths,
    client: &ApiClient,
    watched: &WatchedCommand<'_>,
    view: &ResultView,
    seen: &PrintedLog,
    interrupt: &mut InterruptListener,
    progress: &mut ProgressReporter,
) -> Result<u8, CliError> {
    let id = watched.id;
    let finished = finish(client, view, seen).await;

    let mut within_line = seen.within_line;
    // An error names the device itself, and a `map` has printed its own last line.
    if let Some(device) = &view.device
        && finished.is_ok()
        && progress.is_terminal()
        && (watched.own.is_some() || !is_map(client, id).await)
    {
        let below = if within_line { "\n" } else { "" };
        progress.notice(&format!("{below}rc-node: ran on {device}"));
        within_line = false;
    }
    if let Some(own) = watched.own
        && view.status() != Some(Status::Completed)
    {
        print_hints(own, view, seen, finished.as_ref().ok().copied(), progress);
    }
    let code = finished?;

    let files = OutputFiles::of(view.result.as_deref());
    if let Some(own) = watched.own {
        let saver = own.saver(paths);
        let top = own.spec.top();
        let bars = ProgressReporter::stderr().with_bars(true).after_output(within_line);
        let saving = transfers::saving(&bars, client.another(), &files, saver.save(client.another(), view, &top));
        tokio::select! {
            saved = saving => saved.map_err(|error| unsaved(error.into(), id, view))?,
            () = interrupt.hit() => {
                if interrupt.has_hung_up() {
                    note_detachment(paths, watched);
                }
                progress.notice(&format!("rc-node: stopped; to fetch the files: rc-node result {id} --out {}", top.display()));
                return Ok(interrupt.code());
            }
        }
        saver.end().map_err(|error| unsaved(error.into(), id, view))?;
    } else if are_awaited_here(paths, view) || files.withheld.is_some() && is_from_here(client, id).await {
        save_here(paths, client, &[id]).await.map_err(|error| unsaved(error, id, view))?;
    } else {
        crate::deliver::aftermath::name_files(view);
    }

    seen.check_continued(id, ExitKind::ExecOurs)?;
    check_written(seen).map(|()| code)
}

/// Whether a command is a `map` over the files of its device.
async fn is_map(client: &ApiClient, id: &str) -> bool {
    let payload = client.another().call(TASK.of(id).query(&NOT_LIVE)).await.ok().and_then(|task| task.payload);
    payload.is_some_and(|json| !CommandPayload::decode(json.get().as_bytes()).map.is_unset())
}

/// Whether a command with `--out` was submitted in the current directory, and its files are still to be fetched.
fn are_awaited_here(paths: &NodePaths, view: &ResultView) -> bool {
    let Some(entry) = WaitingResults::of(paths, &view.task_id) else { return false };
    !entry.has_folder && entry.is_from_here() && waiting::may_write(paths, &entry, view, Path::new(""))
}

/// Whether a command has run with `--here` in a copy of the current directory.
async fn is_from_here(client: &ApiClient, id: &str) -> bool {
    let payload = client.another().call(TASK.of(id).query(&NOT_LIVE)).await.ok().and_then(|task| task.payload);
    let origin = payload.and_then(|json| CommandPayload::decode(json.get().as_bytes()).here.read());
    origin.is_some_and(|origin| origin.path == folder_origin(".".as_ref(), None).path)
}

/// Names the likely causes of a command's failure. `code` is its exit code, if it has one.
fn print_hints(
    own: OwnCommand<'_>,
    view: &ResultView,
    seen: &PrintedLog,
    code: Option<u8>,
    progress: &mut ProgressReporter,
) {
    let OwnCommand { args, stager, .. } = own;
    let sent = FlagInputs { flags: &args.files, stager };
    if let Some(advice) = crate::software::advice_for_shell(view, &seen.tail) {
        // The output has it for a program that was not started, and the error for a command without an exit code.
        if code.is_some() && crate::software::start_failure_for_shell(&seen.tail).is_none() {
            progress.notice(&format!("rc-node: {advice}"));
        }
    } else {
        let hint = hints::shell(&args.argv, code)
            .or_else(|| hints::repository(args))
            .or_else(|| hints::missing_file(args, code, |path| sent.knows(path)))
            .or_else(|| failure_hint(view, &[&seen.tail], &sent).map(|hint| hint.to_string()));
        for hint in hint.into_iter().chain(crate::software::hint(view, args, stager)) {
            progress.notice(&hint);
        }
    }

    if progress.is_terminal()
        && code.is_some_and(|code| code != ExitKind::ExecTimeout.code())
        && let Some(command) = kept_work_dir::listing(view)
    {
        progress.notice(&format!("rc-node: to see the files that it has left: {}", next(&command, "")));
    }
}

/// The error for results that were not saved. It must not look like the command's own exit code.
fn unsaved(error: CliError, id: &str, view: &ResultView) -> CliError {
    if view.are_files_removed() || OutputFiles::of(view.result.as_deref()).blobs().next().is_none() {
        return error.with_exit(ExitKind::ExecOurs);
    }

    let why = [error.why, error.hint].join("; ").trim_matches([';', ' ']).to_owned();
    let hint = format!("to fetch the files again: rc-node result {id} --out DIR");
    CliError::new(ExitKind::ExecOurs, error.what, why, hint)
}

/// Fails if the command's output is lost, e.g. on a full disk. A reader that has gone is no error.
fn check_written(seen: &PrintedLog) -> Result<(), CliError> {
    match &seen.broken {
        Some(error) if error.exit != ExitKind::Ok => Err(error.clone()),
        _ => Ok(()),
    }
}

fn still_running(id: &str) -> String {
    format!("rc-node: the command continues; to see it again: rc-node attach {id}")
}

/// Waits for the command's end, or until the user has had enough of it.
pub(super) async fn until_end(
    client: &mut ApiClient,
    watched: &WatchedCommand<'_>,
    interrupt: &mut InterruptListener,
    progress: &mut ProgressReporter,
) -> Result<ExecOutcome, CliError> {
    let timeout = watched.own.and_then(|own| own.args.wait_limit);
    let limits = WaitLimits { timeout, needs_device: watched.own.is_some() && timeout.is_none() };
    loop {
        let ended = task::one(client, watched.id, limits, interrupt, progress).await?;
        if !matches!(ended, WaitOutcome::Interrupted) || !watched.asks || !is_asked(interrupt) {
            return Ok(ExecOutcome::Ended(ended));
        }

        match ask(interrupt, progress).await {
            InterruptChoice::Cancel => return Ok(ExecOutcome::Ended(ended)),
            InterruptChoice::Detach => return Ok(ExecOutcome::Detached),
            InterruptChoice::GoOn => {}
        }
    }
}

/// Waits for the command's end and prints its output meanwhile.
async fn attend(
    session: &mut NodeSession,
    client: &mut ApiClient,
    watched: &WatchedCommand<'_>,
    mut seen: PrintedLog,
    interrupt: &mut InterruptListener,
    progress: &mut ProgressReporter,
) -> Result<(ExecOutcome, PrintedLog), CliError> {
    #[cfg(unix)]
    if let Some(key) = watched.own.and_then(|own| own.args.terminal_key.as_deref()) {
        return Ok((terminal::attend(session, (watched, key), interrupt, progress).await?, seen));
    }

    let left = {
        let logged = logs::print(
            client,
            watched.id,
            LogsQuery { follow: true },
            TaskLogFormat::Streams,
            &mut seen,
            progress.share(),
        );

        tokio::pin!(logged);
        let left = tokio::select! {
            left = until_end(&mut session.client, watched, interrupt, progress) => Some(left?),
            // The log ended or broke before the result was reported, or the reader of the output is gone.
            _ = &mut logged => None,
        };

        match left {
            // The rest of the output takes as long as the network and its reader need.
            Some(ExecOutcome::Ended(WaitOutcome::Settled(_))) => tokio::select! {
                _ = logged => left,
                () = interrupt.hit() => Some(ExecOutcome::Ended(WaitOutcome::Interrupted)),
            },
            left => left,
        }
    };

    if !matches!(left, Some(ExecOutcome::Ended(WaitOutcome::Interrupted) | ExecOutcome::Detached)) {
        seen.written().await;
    }

    let left = match left {
        None if seen.broken.is_some() => ExecOutcome::Unread,
        None => until_end(&mut session.client, watched, interrupt, progress).await?,
        Some(left) => left,
    };
    Ok((left, seen))
}

/// Cancels the task, because nothing waits for it any more.
pub(super) async fn cancel(session: &NodeSession, id: &str) {
    if let Err(error) = session.client.another().call(CANCEL.of(id)).await {
        CliError::from(error).print();
    }
}

/// Prints output that was not printed yet, and returns the exit code.
pub(crate) async fn finish(client: &ApiClient, view: &ResultView, seen: &PrintedLog) -> Result<u8, CliError> {
    let left = command_output(view);
    let code = left.as_ref().and_then(|left| left.return_code);

    let is_broken_off = seen.status.is_none() && seen.broken.is_none();
    let missing = match left {
        Some(left) if is_broken_off && !seen.output => {
            let left = left.complete(client).await;
            print_streams(&mut FormatPrinter::stdout(OutputFormat::Table), &left)?;
            left.missing(&view.task_id)
        }
        _ if seen.truncated && view.are_files_removed() => Some(files_removed(&view.task_id).into()),
        _ if seen.truncated || (is_broken_off && seen.output) => {
            let why = "a running command keeps only its latest output for readers that come later or pause for long, or \
                       the connection to its device was lost";
            let hint = format!("rc-node result {} prints all that is stored", view.task_id);
            Some(CliError::new(ExitKind::ExecOurs, "part of the output is missing", why, hint))
        }
        _ => None,
    };
    if let Some(missing) = &missing {
        missing.print();
    }
    for remark in interruptions(view) {
        let has_failed = view.status() != Some(Status::Completed);
        ProgressReporter::stderr().notice(&crate::software::remark_for_shell(remark.to_string(), has_failed));
    }

    let failed_with = |class: ErrorClass| view.error.as_ref().is_some_and(|error| error.class() == Some(class));
    if view.status() == Some(Status::Timeout) || failed_with(ErrorClass::Timeout) {
        failure(view).print();
        return Ok(ExitKind::ExecTimeout.code());
    }
    let lacked_memory =
        view.cause.as_ref().is_some_and(|cause| matches!(cause.kind(), ReasonKind::LackedMemory { .. }))
            || view.error.as_ref().is_some_and(|error| error.message.starts_with(AttemptOutcome::OUT_OF_MEMORY));
    if lacked_memory {
        failure(view).print();
        return Ok(exit_code(code.filter(|code| *code != 0).unwrap_or(-9)));
    }

    let own_end = view.status() == Some(Status::Completed) || failed_with(ErrorClass::Task);
    match code {
        // Success would hide that output is missing.
        Some(0) if own_end && missing.is_some() => Ok(ExitKind::ExecOurs.code()),
        // A shell has reported a missing program, and gone on.
        Some(0) if failed_with(ErrorClass::Task) => Ok(hints::NOT_FOUND),
        Some(code) if own_end => Ok(exit_code(code)),
        _ => Err(failure(view)),
    }
}

/// Maps a negative code, which is a signal's number, to 128 + n, as shells do.
fn exit_code(code: i64) -> u8 {
    let code = if code < 0 { 128 - code } else { code };
    u8::try_from(code).unwrap_or(ExitKind::Failed.code())
}
