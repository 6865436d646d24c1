//! `exec`: runs a command on the best device as if it ran here, with its output and its exit code.

pub(super) mod choice;
mod each;
mod granted;
pub(crate) mod hints;
#[cfg(unix)]
mod terminal;

use super::explain::advice;
use super::result::{command_output, failure, print_streams};
use super::submit::{send, warn_no_fit};
use crate::args::ExecArgs;
use crate::client::ApiClient;
use crate::command_files::{CommandFiles, print_preview, unsent_notice, warn_ahead};
use crate::error::{CliError, ExitKind};
use crate::files::{CommandSpec, FileSaver, OutputFiles, STDIN};
use crate::interrupt::InterruptListener;
use crate::logs::{self, PrintedLog};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::{ProgressReporter, transfers};
use crate::request::{self, RequestBody};
use crate::session::{NodePaths, NodeSession};
use crate::system;
use crate::watch::{self, NO_FIT_AFTER, NoFitReason, WaitLimits, WaitOutcome, WatchedState, fits_nowhere};
use choice::{InterruptChoice, ask, is_asked};
use granted::GrantedInputs;
use rc_node_model::api::{AcceptedView, ResultView};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::removal::files_removed;
use rc_node_model::request::TaskRequest;
use rc_node_model::routes::CANCEL;
use rc_scheduler::{ErrorClass, Status};
use std::io::IsTerminal;
use std::path::PathBuf;
use std::time::SystemTime;

/// A request for a command that somebody waits for. Unless flags say otherwise, timeouts are not retried: the user wants
/// the first result.
pub(super) fn awaited_command(payload: &CommandPayload<'_>) -> TaskRequest {
    let classes = [ErrorClass::Network, ErrorClass::ResourceExhausted, ErrorClass::DeviceLost, ErrorClass::Preempted];
    let mut task = TaskRequest::command(payload);
    task.retry.retry_on = Some(classes.map(|class| class.word().to_owned()).into());
    task
}

pub(super) async fn exec(place: &NodePaths, mut args: ExecArgs) -> Result<u8, CliError> {
    if args.terminal {
        if !cfg!(unix) || !std::io::stdin().is_terminal() {
            let why = if cfg!(unix) { "standard input is not a terminal" } else { "-t does not work on Windows" };
            return Err(CliError::usage(why, "leave out -t; -i passes standard input to the command"));
        }
        let key = rc_node_terminal::new_key().map_err(|error| ours(CliError::file("make", "a key", &error)))?;
        // `-it` is a habit from other tools.
        (args.terminal_key, args.input) = (Some(key), false);
    }
    let began = SystemTime::now();
    if args.input {
        args.files.stdin = Some(STDIN.into());
    }
    let mut granted = GrantedInputs::take(&mut args);
    let mut naming = args.files.naming(&args.argv, args.task.idempotency_key.is_some());
    naming.may_save_above = !args.detach && !args.all;
    let mut files = CommandFiles::open(&args.files, naming)?;

    // Check the request before starting or uploading anything.
    request::check(task(&args, &files, &granted)?)?;
    files.list(place)?;
    if args.files.dry_run {
        return print_preview(&(files.preview(&command(&args)) + &granted.describe()));
    }
    if args.detach {
        warn_ahead(&files.spec, &files.stager, &command(&args));
    }

    let session = match args.detach {
        // The task goes on without this process, so the node has to, too.
        true => NodeSession::daemon(place).await,
        false => NodeSession::daemon_or_embedded(place, true).await,
    };
    let mut session = session.map_err(ours)?;
    session.client.set_trace(request::trace_of(args.task.traceparent));
    session.client.set_follows(!args.detach);
    let done = async {
        files.allow_inline(&mut session.client, is_attended(&args)).await?;
        transfers::storing(&ProgressReporter::stderr().with_bars(true), files.stager.bytes(), files.upload(place))
            .await?;
        granted.store(&mut session).await?;
        let mut task = task(&args, &files, &granted)?;
        let own = OwnCommand { args: &args, spec: &files.spec, began };
        if args.all {
            // It covers the command on all devices.
            task.idempotency_key = None;
            return each::run(place, &mut session, task, own).await;
        }
        // A command without any files is hardly meant to work on those here.
        let may_miss_files = !(args.detach || files.spec.ins.is_empty() && files.spec.outs.is_empty());
        let unsent =
            if may_miss_files { files.spec.unsent(&files.stager, &command(&args)) } else { Default::default() };
        let mut code = run(place, &mut session, task.clone(), own).await;
        if code.as_ref().is_err_and(|error| rc_node_model::compat::refuses_keep_files(&error.why)) {
            task.keep_files = None;
            code = run(place, &mut session, task, own).await;
        }
        let code = code?;
        // A command that fails says what it lacks, and a file that has changed was a result.
        let is_unchanged = |path: &&PathBuf| path.metadata().is_ok_and(|about| system::changed_at(&about) < began);
        for path in unsent.iter().filter(is_unchanged).filter(|_| code == 0) {
            ProgressReporter::stderr().notice(&unsent_notice(path));
        }
        Ok(code)
    };
    let done = done.await.map_err(ours);
    session.close();
    done
}

/// Invalid arguments keep their own exit code; everything else is rc-node's failure, not the command's.
pub(super) fn ours(error: CliError) -> CliError {
    match error.exit {
        ExitKind::Usage | ExitKind::Interrupted => error,
        _ => error.with_exit(ExitKind::ExecOurs),
    }
}

/// The command without its files.
fn command(args: &ExecArgs) -> CommandPayload<'static> {
    CommandPayload { cwd: args.files.cwd.clone().into(), ..CommandPayload::of_argv(args.argv.clone()) }
}

/// Whether this process has the inputs and fetches the results, so that they need no second disk. With a key or
/// `--later`, the user may ask for the results again.
const fn is_attended(args: &ExecArgs) -> bool {
    !args.detach && args.later.is_none() && args.task.idempotency_key.is_none()
}

fn task(args: &ExecArgs, files: &CommandFiles, granted: &GrantedInputs) -> Result<TaskRequest, CliError> {
    let mut payload = command(args);
    files.fill(&mut payload, args.task.idempotency_key.is_some());
    granted.fill(&mut payload);
    payload.terminal = args.terminal_key.as_deref().map(rc_node_terminal::key_hash).into();
    let mut task = awaited_command(&payload);
    task.retry.max_retries = args.terminal.then_some(0);
    task.keep_files = (is_attended(args) && !(files.spec.is_empty() && granted.is_empty())).then_some(false);
    task.labels.extend(crate::watched::label().filter(|_| is_attended(args)));
    if args.all {
        // Each task is called by this and its device: `df-attic`.
        let program = args.argv.first().and_then(|word| word.rsplit('/').next());
        let names =
            |program: &&str| !program.trim().is_empty() && program.len() <= 64 && !program.contains(char::is_control);
        task.name = program.filter(names).map(str::to_owned);
        each::apply(&mut task, args);
    }
    request::apply_flags(&mut task, &args.task)?;
    Ok(task)
}

async fn run(
    place: &NodePaths,
    session: &mut NodeSession,
    task: TaskRequest,
    own: OwnCommand<'_>,
) -> Result<u8, CliError> {
    let args = own.args;
    let interrupt = InterruptListener::arm()?;
    let body = RequestBody { bytes: request::encode(task), many: false };
    let accepted = send(session, body, None, &ProgressReporter::stderr().with_bars(true)).await?;
    let Some(accepted) = accepted.first() else {
        return Ok(ExitKind::ExecOurs.code());
    };
    if args.detach {
        return detached(accepted);
    }
    let reads_terminal = args.terminal || args.files.stdin.as_ref().is_some_and(|file| file == "-");
    let watched = WatchedCommand {
        id: &accepted.task_id,
        own: Some(own),
        // A node in this process ends with it.
        asks: !reads_terminal && !session.is_embedded(),
    };
    let goes_on = !session.is_embedded() && !args.terminal;
    let ended = see_through(place, session, &watched, interrupt).await;
    let id = &accepted.task_id;
    ended.map_err(|error| {
        if goes_on { error.while_waiting(&format!("command {id}"), &format!("rc-node attach {id}")) } else { error }
    })
}

/// Prints the id of a command that nobody watches.
fn detached(accepted: &AcceptedView) -> Result<u8, CliError> {
    let id = &accepted.task_id;
    FormatPrinter::stdout(OutputFormat::Table).text(&format!("{id}\n"))?;
    if !fits_nowhere(accepted.status(), accepted.reason.as_deref()) {
        return Ok(ExitKind::Ok.code());
    }
    warn_no_fit(
        id,
        &NoFitReason::new(accepted.cause.as_ref(), accepted.detail.as_ref()),
        &mut ProgressReporter::stderr(),
    );
    Ok(ExitKind::NoFit.code())
}

/// A command that this process has started.
#[derive(Clone, Copy)]
pub(super) struct OwnCommand<'a> {
    args: &'a ExecArgs,
    spec: &'a CommandSpec,
    /// Before its files were read.
    began: SystemTime,
}

impl<'a> OwnCommand<'a> {
    fn saver(self, place: &'a NodePaths) -> FileSaver<'a> {
        FileSaver::new(place, !self.args.backup.no_backup).of_own(self.spec, self.began)
    }
}

/// A command that is watched.
pub(super) struct WatchedCommand<'a> {
    pub(super) id: &'a str,
    /// How and when it was started, if this process did that. Then it also ends with this process.
    pub(super) own: Option<OwnCommand<'a>>,
    /// Ctrl-C on a terminal asks what to do.
    pub(super) asks: bool,
}

/// How watching a command ended.
enum ExecOutcome {
    Ended(WaitOutcome),
    /// The user left it running.
    Detached,
    /// The reader of its output is gone.
    Unread,
}

/// Prints a command's output from the beginning, waits for its end, and returns its exit code.
pub(super) async fn see_through(
    place: &NodePaths,
    session: &mut NodeSession,
    watched: &WatchedCommand<'_>,
    mut interrupt: InterruptListener,
) -> Result<u8, CliError> {
    let (id, args) = (watched.id, watched.own.map(|own| own.args));
    let mut progress = ProgressReporter::terminal_only().with_bars(true);
    let mut client = session.client.another();
    let (left, seen) = attend(session, &mut client, watched, &mut interrupt, &mut progress).await?;
    let broken = seen.broken.clone();
    let own = args.is_some();
    match left {
        ExecOutcome::Unread => {
            if own {
                cancel(session, id).await;
            }
            match broken {
                // A full disk, for example: the command's output would be lost.
                Some(error) if error.exit != ExitKind::Ok => Err(error),
                // The reader of the output is gone; end as a program does on a closed pipe.
                _ => Ok(ExitKind::BrokenPipe.code()),
            }
        }
        ExecOutcome::Ended(WaitOutcome::Settled(view)) => {
            let finished = finish(&session.client, &view, &seen).await;
            // An error names the device itself.
            let device = view.device.as_ref().filter(|_| finished.is_ok() && progress.is_terminal());
            if let Some(device) = device {
                let below = if seen.within_line { "\n" } else { "" };
                progress.notice(&format!("{below}rc-node: ran on {device}"));
            }
            if let Some(args) = args.filter(|_| view.status() != Some(Status::Completed)) {
                let code = finished.as_ref().ok().copied();
                let hint = hints::shell(&args.argv, code)
                    .or_else(|| hints::repository(args))
                    .or_else(|| hints::missing_file(args, code))
                    .or_else(|| hints::of_device(&view));
                let kept = super::workdir::listing(&view)
                    .filter(|_| code.is_some_and(|code| code != ExitKind::ExecTimeout.code()));
                let kept = kept.filter(|_| progress.is_terminal()).map(|command| {
                    format!("rc-node: to see the files that it has left: {}", crate::session::next(&command, ""))
                });
                for hint in hint.into_iter().chain(crate::software::hint(&view, args)).chain(kept) {
                    progress.notice(&hint);
                }
            }
            let code = finished?;
            if let Some(own) = watched.own {
                let saver = own.saver(place);
                let top = own.spec.top();
                // An error of ours must not look like the command's own exit code.
                let hint = format!("to fetch the files again: rc-node result {id} --out DIR");
                let ours = |error: rc_node_client::FilesError| {
                    let error = CliError::from(error);
                    if view.are_files_removed() || OutputFiles::of(view.result.as_deref()).blobs().next().is_none() {
                        return error.with_exit(ExitKind::ExecOurs);
                    }
                    let why = [error.why, error.hint].join("; ").trim_matches([';', ' ']).to_owned();
                    CliError::new(ExitKind::ExecOurs, error.what, why, hint.clone())
                };
                let bars =
                    ProgressReporter::stderr().with_bars(true).after_output(seen.within_line && device.is_none());
                let (files, client) = (OutputFiles::of(view.result.as_deref()), || session.client.another());
                tokio::select! {
                    saved = transfers::saving(&bars, client(), &files, saver.save(client(), &view, &top)) => saved.map_err(ours)?,
                    () = interrupt.hit() => {
                        progress.notice(&format!("rc-node: stopped; to fetch the files: rc-node result {id} --out {}", top.display()));
                        return Ok(interrupt.code());
                    }
                }
                saver.end().map_err(ours)?;
            } else if OutputFiles::of(view.result.as_deref()).blobs().next().is_some() {
                let notice = format!("rc-node: the command left files; to fetch them: rc-node result {id} --out DIR");
                ProgressReporter::stderr().notice(&notice);
            }
            match broken {
                Some(error) if error.exit != ExitKind::Ok => Err(error),
                _ => Ok(code),
            }
        }
        ExecOutcome::Ended(
            WaitOutcome::NoFit(NoFitReason { words: why, .. }) | WaitOutcome::TimedOut(WatchedState { words: why, .. }),
        ) => {
            let hint = advice(session, id).await;
            cancel(session, id).await;
            Err(CliError::new(ExitKind::ExecOurs, "no device can run this command; it was cancelled", why, hint))
        }
        ExecOutcome::Ended(WaitOutcome::Interrupted) if own || (watched.asks && is_asked(&interrupt)) => {
            progress.notice("rc-node: cancelling the command");
            cancel(session, id).await;
            Ok(interrupt.code())
        }
        ExecOutcome::Ended(WaitOutcome::Interrupted) => {
            progress.notice(&still_running(id));
            Ok(interrupt.code())
        }
        ExecOutcome::Detached => {
            progress.notice(&still_running(id));
            Ok(ExitKind::Ok.code())
        }
    }
}

fn still_running(id: &str) -> String {
    format!("rc-node: the command continues; to see it again: rc-node attach {id}")
}

/// Waits for the command's end, or until the user has had enough of it.
async fn until_end(
    client: &mut ApiClient,
    watched: &WatchedCommand<'_>,
    interrupt: &mut InterruptListener,
    progress: &mut ProgressReporter,
) -> Result<ExecOutcome, CliError> {
    let limits = WaitLimits { timeout: None, no_fit_after: watched.own.map(|_| NO_FIT_AFTER) };
    loop {
        let ended = watch::one(client, watched.id, limits, interrupt, progress).await?;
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
    interrupt: &mut InterruptListener,
    progress: &mut ProgressReporter,
) -> Result<(ExecOutcome, PrintedLog), CliError> {
    let mut seen = PrintedLog::for_command();
    #[cfg(unix)]
    if let Some(key) = watched.own.and_then(|own| own.args.terminal_key.as_deref()) {
        return Ok((terminal::attend(session, (watched, key), interrupt, progress).await?, seen));
    }
    let left = {
        let logged = logs::print(client, watched.id, true, false, &mut seen, progress.share());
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
async fn cancel(session: &NodeSession, id: &str) {
    if let Err(error) = session.client.another().call(CANCEL.of(id)).await {
        CliError::from(error).print();
    }
}

/// Prints output that was not printed yet, and returns the exit code.
pub(super) async fn finish(client: &ApiClient, view: &ResultView, seen: &PrintedLog) -> Result<u8, CliError> {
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
    let failed_with = |class: ErrorClass| view.error.as_ref().is_some_and(|error| error.class() == Some(class));
    if view.status() == Some(Status::Timeout) || failed_with(ErrorClass::Timeout) {
        failure(view).print();
        return Ok(ExitKind::ExecTimeout.code());
    }
    if super::result::lacked_memory(view) {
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
