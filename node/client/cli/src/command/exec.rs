//! `exec`: runs a command on the best device as if it ran here, with its output and its exit code.

pub(super) mod choice;
mod each;
pub(super) mod follow;
mod granted;
pub(crate) mod hints;
#[cfg(unix)]
mod terminal;

use super::submit::{send, warn_no_fit};
use crate::args::ExecArgs;
use crate::command_files::{CommandFiles, print_preview, unsent_notice, warn_ahead};
use crate::error::{CliError, ExitKind};
use crate::files::{CommandSpec, FileSaver, STDIN};
use crate::interrupt::InterruptListener;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::{ProgressReporter, transfers};
use crate::request::{self, RequestBody};
use crate::session::{NodePaths, NodeSession};
use crate::system;
use crate::watch::{NoFitReason, fits_nowhere};
use follow::{WatchedCommand, see_through};
use granted::GrantedInputs;
use rc_node_model::api::AcceptedView;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::request::TaskRequest;
use rc_scheduler::ErrorClass;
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
