//! Runs one command for a user who waits for it: sends its files, follows it, and writes its results.

pub(crate) mod choice;
pub(crate) mod each;
pub(crate) mod follow;
mod granted;
pub(crate) mod pipes;
mod rerun;
#[cfg(unix)]
mod terminal;

use crate::args::ExecArgs;
use crate::describe::command_files::{CommandFiles, print_preview, unsent_notice, warn_ahead, warn_of_variables};
use crate::describe::request::{self, RequestBody};
use crate::error::{CliError, ExitKind};
use crate::follow::logs::CommandRuns;
use crate::follow::task::{NoFitReason, fits_nowhere};
use crate::interrupt::InterruptListener;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use crate::submit::{awaited_command, send, warn_no_fit};
use crate::system;
use follow::{WatchedCommand, follow_to_end};
use granted::GrantedInputs;
use rc_node_client::ClientPolicy;
use rc_node_client::deliver::{FileSaver, KnownDisks};
use rc_node_client::describe::CommandSpec;
use rc_node_client::prepare::{InputStager, PreparedJob, STDIN};
use rc_node_model::api::AcceptedView;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::task::request::TaskRequest;
use rc_scheduler::TaskTraits;
use rerun::ProgramRerun;
use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Runs the command, and returns its exit code.
pub(crate) async fn exec(paths: &NodePaths, args: ExecArgs) -> Result<u8, CliError> {
    let mut rerun = ProgramRerun::new(args.files.clone());
    loop {
        let args = ExecArgs { files: rerun.flags.clone(), ..args.clone() };
        let code = with_task(paths, args, async |session, task, own| run(paths, session, task, own, &mut rerun).await);
        let code = code.await?;
        if !std::mem::take(&mut rerun.is_due) {
            return Ok(code);
        }
    }
}

/// Stores the files of the command and builds its task. `deliver` submits that task and returns the exit code.
pub(crate) async fn with_task(
    paths: &NodePaths,
    mut args: ExecArgs,
    deliver: impl AsyncFnOnce(&mut NodeSession, TaskRequest, OwnCommand<'_>) -> Result<u8, CliError>,
) -> Result<u8, CliError> {
    if args.terminal || args.pipes {
        args.terminal_key = Some(terminal_key(&args)?);
        // `-it` is a habit from other tools.
        args.input = false;
    }
    if args.input || pipes::takes_input_file(&args) {
        args.files.stdin = Some(STDIN.into());
    }

    let began = SystemTime::now();
    let mut granted = GrantedInputs::take(&mut args);
    let mut naming = args.files.naming(&args.argv);
    naming.may_save_above = !args.detach && !args.all;
    let is_keyed = args.task.idempotency_key.is_some();
    let mut files = pipes::explaining_wait(&args, || CommandFiles::open(&args.files, naming, is_keyed))?;

    // Check the request before starting or uploading anything.
    request::check(task(&args, &files, &granted)?)?;
    files.list(paths)?;
    if args.files.dry_run {
        return print_preview(&(files.preview(&command(&args)) + &granted.describe()));
    }
    if args.detach {
        warn_ahead(&files.spec, &files.stager, &command(&args));
    } else {
        warn_of_variables(&files.spec, &command(&args));
    }

    let with_exit_code = |error| if args.is_queued { error } else { as_internal_error(error) };
    let mut session = connect(paths, &args).await.map_err(with_exit_code)?;
    let done = async {
        crate::prepare::kept_folder::confirm_choice(&mut session, args.files.volume.as_deref(), None).await?;
        let prepared = files.prepare(paths, &mut session.client, policy(&args), true).await?;
        granted.store(&mut session).await?;

        let mut task = task(&args, &files, &granted)?;
        note_disks(paths, &files.spec.outs);
        let own = OwnCommand { args: &args, spec: &files.spec, stager: &files.stager, prepared, began };
        if args.all {
            // It covers the command on all devices.
            task.idempotency_key = None;
            return each::run(paths, &mut session, task, own).await;
        }

        let unsent = unsent_files(&args, &files);
        let code = deliver(&mut session, task, own).await?;
        // A command that fails says what it lacks.
        if code == 0 {
            warn_of_unsent(&unsent, began);
        }
        Ok(code)
    };

    let done = done.await.map_err(with_exit_code);
    session.close();
    #[cfg(unix)]
    pipes::note_unread_input(&args);
    done
}

fn progress_bars() -> ProgressReporter {
    ProgressReporter::stderr().with_bars(true)
}

/// The key with which this process connects to the command's terminal.
fn terminal_key(args: &ExecArgs) -> Result<String, CliError> {
    if !cfg!(unix) || (args.terminal && !std::io::stdin().is_terminal()) {
        return Err(match cfg!(unix) {
            true => CliError::usage(
                "standard input is not a terminal",
                "leave out -t; -i passes standard input to the command, and -T does so as it comes",
            ),
            false => CliError::usage("-t and -T do not work on Windows", "-i passes standard input to the command"),
        });
    }
    rc_node_terminal::new_key().map_err(|error| as_internal_error(CliError::file("make", "a key", &error)))
}

async fn connect(paths: &NodePaths, args: &ExecArgs) -> Result<NodeSession, CliError> {
    let mut session = if args.detach && !args.is_queued {
        // The task goes on without this process, so the node has to, too.
        NodeSession::daemon(paths).await?
    } else {
        NodeSession::daemon_or_embedded(paths, CommandPermission::Needed).await?
    };

    session.client.set_trace(request::trace_of(args.task.traceparent));
    session.client.set_follows(!args.detach);
    Ok(session)
}

/// The files here that the command names, and that do not go along.
fn unsent_files(args: &ExecArgs, files: &CommandFiles) -> BTreeSet<PathBuf> {
    // A command without any files is hardly meant to work on those here.
    if args.detach || (files.spec.ins.is_empty() && files.spec.outs.is_empty()) {
        return BTreeSet::new();
    }
    files.spec.unsent(&files.stager, &command(args))
}

/// Notes the disks for the results while they are mounted. A missing one is an error only when a result needs it.
fn note_disks(paths: &NodePaths, outs: &[String]) {
    if !outs.is_empty() {
        let disks = KnownDisks::new(&paths.data_dir);
        outs.iter().for_each(|out| drop(disks.check(out.as_ref())));
    }
}

fn warn_of_unsent(unsent: &BTreeSet<PathBuf>, began: SystemTime) {
    for path in unsent {
        // A file that has changed was a result.
        if path.metadata().is_ok_and(|metadata| system::changed_at(&metadata) < began) {
            ProgressReporter::stderr().notice(&unsent_notice(path));
        }
    }
}

/// Invalid arguments keep their own exit code; everything else is rc-node's failure, not the command's.
pub(crate) fn as_internal_error(error: CliError) -> CliError {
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
    !args.detach && !args.is_queued && args.later.is_none() && args.task.idempotency_key.is_none()
}

const fn policy(args: &ExecArgs) -> ClientPolicy {
    let mut policy = if is_attended(args) { ClientPolicy::COMMAND } else { ClientPolicy::QUEUED_COMMAND };
    policy.returns_to_device = !args.all;
    policy
}

fn task(args: &ExecArgs, files: &CommandFiles, granted: &GrantedInputs) -> Result<TaskRequest, CliError> {
    let mut payload = command(args);
    files.fill(&mut payload, args.task.idempotency_key.is_some());
    granted.fill(&mut payload);
    payload.terminal = args.terminal_key.as_deref().map(rc_node_terminal::key_hash).into();
    payload.beside = args.beside.clone().into();
    payload.pipes = args.pipes.then_some(true).into();

    let mut task = awaited_command(&payload);
    if args.terminal_key.is_some() || args.beside.is_some() {
        task.retry.max_retries = Some(0);
    }
    if is_attended(args) {
        task.labels.extend(crate::submit::watched::label());
        if !files.spec.is_empty() || !granted.is_empty() {
            task.keep_files = Some(false);
        }
    }
    if args.all {
        // Each task is called by this and its device: `df-attic`.
        task.name = program_name(&args.argv).map(str::to_owned);
        each::apply(&mut task, args);
    }

    request::apply_flags(&mut task, &args.task)?;
    Ok(task)
}

/// The program without its directory, if that can be a task's name.
fn program_name(argv: &[String]) -> Option<&str> {
    let name = argv.first()?.rsplit('/').next()?;
    (!name.trim().is_empty() && name.len() <= 64 && !name.contains(char::is_control)).then_some(name)
}

/// Submits the task and, unless it is detached, follows it to its end.
async fn run(
    paths: &NodePaths,
    session: &mut NodeSession,
    task: TaskRequest,
    own: OwnCommand<'_>,
    rerun: &mut ProgramRerun,
) -> Result<u8, CliError> {
    let args = own.args;
    // A node in this process has started without the permission for software.
    let rerun = (!session.is_embedded() && rerun.is_possible(&task, own)).then_some(rerun);
    let interrupt = InterruptListener::arm()?;
    let runs = CommandRuns::of_request(&task);
    let outlasts_terminal = !session.is_embedded() && outlasts_terminal(&task, args);
    let Some(accepted) = submit(session, task).await?.pop() else {
        return Ok(ExitKind::ExecOurs.code());
    };
    own.prepared.note_submission(paths, &accepted.task_id);
    if args.detach {
        return detached(&accepted);
    }

    let id = &accepted.task_id;
    let reads_terminal = args.terminal_key.is_some() || args.files.stdin.as_ref().is_some_and(|file| file == "-");
    // A node in this process ends with it.
    let watched =
        WatchedCommand { id, own: Some(own), asks: !reads_terminal && !session.is_embedded(), outlasts_terminal, runs };
    let goes_on = !session.is_embedded() && args.terminal_key.is_none();

    match follow_to_end(paths, session, &watched, interrupt, rerun).await {
        Err(error) if goes_on => Err(error.while_waiting(&format!("command {id}"), &format!("rc-node attach {id}"))),
        ended => ended,
    }
}

/// Whether a command can finish without its user: it has no grant, no terminal and no input from a pipe.
fn outlasts_terminal(task: &TaskRequest, args: &ExecArgs) -> bool {
    let is_stdin_a_file = || system::stdin().and_then(|file| file.metadata()).is_ok_and(|found| found.is_file());
    let is_file = |path: &Path| if path == Path::new(STDIN) { is_stdin_a_file() } else { path.is_file() };
    let has_no_pipe = args.terminal_key.is_none() && args.files.stdin.iter().all(|path| is_file(path.as_ref()));
    has_no_pipe && request::check_at(task.clone(), None).is_ok_and(|task| TaskTraits::of(&task.spec).grant.is_none())
}

async fn submit(session: &mut NodeSession, task: TaskRequest) -> Result<Vec<AcceptedView>, CliError> {
    send(session, RequestBody { bytes: request::encode(task), many: false }, None, &progress_bars()).await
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
pub(crate) struct OwnCommand<'a> {
    args: &'a ExecArgs,
    spec: &'a CommandSpec,
    pub(crate) stager: &'a InputStager,
    pub(crate) prepared: PreparedJob,
    /// Before its files were read.
    began: SystemTime,
}

impl<'a> OwnCommand<'a> {
    fn saver(self, paths: &'a NodePaths) -> FileSaver<'a> {
        FileSaver::new(paths, policy(self.args), !self.args.backup.no_backup).of_own(self.spec, self.began)
    }
}
