//! `submit`: submits tasks and reports on how many devices they are stored.

mod program;
mod unknown_type;

use crate::args::SubmitArgs;
use crate::deliver::{aftermath, task_result};
use crate::describe::command_files::{FlagInputs, print_preview, warn_ahead};
use crate::describe::input::SubmitInput;
use crate::describe::meant_line::instead_of_type;
use crate::describe::request::{self, RequestBody, SubmitTasks};
use crate::error::{CliError, ExitKind};
use crate::follow::task::{self, NoFitReason, WaitLimits, WaitOutcome};
use crate::follow::task_list;
use crate::interrupt::InterruptListener;
use crate::output::{FormatPrinter, OutputFormat, OutputStyle};
use crate::prepare::programs::ProgramSupply;
use crate::progress::ProgressReporter;
use crate::session::{CommandPermission, NodePaths, NodeSession, next};
use crate::submit::{misspelt, no_fit_now, send, stored, warn_no_fit};
use rc_node_base::text::mentions;
use rc_node_client::ClientPolicy;
use rc_node_client::prepare::{InputStager, PreparedJob};
use rc_node_model::api::AcceptedView;
use rc_node_model::task::removal::{files_removed, says_removed};
use rc_node_model::task_types::built_in;
use std::time::Duration;

/// Limit on the notices about tasks that no device is suitable for.
const NO_FIT_NOTICES_MAX: usize = 3;

pub(crate) async fn submit(paths: &NodePaths, mut args: SubmitArgs) -> Result<u8, CliError> {
    // Label a task for which the user waits, so that its failure raises no alarm. The tasks of a file are not labelled:
    // they may have idempotency keys of their own, and a label would change their requests.
    if args.wait.is_some() && args.file.is_none() {
        crate::submit::watched::mark(&mut args.task);
    }
    if args.is_program() {
        return program::submit(paths, &args).await;
    }

    let (mut tasks, mut files) = SubmitTasks::read(&args, &SubmitInput::read(paths, &args).await?)?;
    // The draft has placeholders for the files, so that the tasks are checked before anything is uploaded.
    let draft = tasks.checked_draft(&files).map_err(|error| with_task_type_hint(error, &args))?;
    let policy = if tasks.many { ClientPolicy::TASK_LIST } else { ClientPolicy::QUEUED_COMMAND };
    let policy = policy.running_later(args.wait.is_none());
    tasks.supply_programs(&draft, ProgramSupply::of_flags(paths, policy, &args.files, &args.task)).await?;
    files.list(paths)?;
    if args.files.dry_run {
        return print_preview(&draft.preview(&files));
    }

    if let Some(payload) = draft.command() {
        warn_ahead(&files.spec, &files.stager, &payload);
    }
    warn_of_ignored_limits(&args);
    drop(draft);

    let mut session = NodeSession::daemon_or_embedded(paths, tasks.command_permission()).await?;
    session.client.set_trace(request::trace_of(args.task.traceparent));
    let submission = async {
        let mut prepared = None;
        // Only commands have files to prepare.
        if tasks.command_permission() == CommandPermission::Needed {
            prepared = Some(files.prepare(paths, &mut session.client, policy, has_bars(&args)).await?);
        }

        let after = task_list::ids(&mut session, &args.after).await?;
        let body = tasks.with_files(&files)?.with_after(&after)?.body();
        send_and_report(paths, &mut session, &args, body, &files.stager, prepared).await
    };

    let exit_code = submission.await;
    session.close();
    exit_code
}

/// Replaces the error's hint if the task type looks like a program or a command line.
fn with_task_type_hint(error: CliError, args: &SubmitArgs) -> CliError {
    match &args.task_type {
        Some(typed) if typed.contains('/') || rc_scheduler::shell_word(typed) != *typed => {
            CliError { hint: instead_of_type(typed), ..error }
        }
        Some(typed) if args.files.is_given() && built_in(typed).is_none() => {
            CliError { hint: format!("for a program, write it after the options: -- {typed}"), ..error }
        }
        _ => error,
    }
}

fn warn_of_ignored_limits(args: &SubmitArgs) {
    let is_limited = args.task.cpu_limit.is_some() || args.task.memory_limit.is_some();
    if let Some(known) = args.task_type.as_deref().and_then(built_in)
        && known.runs_in_node
        && is_limited
    {
        ProgressReporter::stderr().notice(&format!(
            "rc-node: --cpu-limit and --memory-limit have no effect on `{}`, which runs inside the node",
            known.name
        ));
    }
}

/// Sends the request and prints the ids, or waits and prints the results.
async fn send_and_report(
    paths: &NodePaths,
    session: &mut NodeSession,
    args: &SubmitArgs,
    body: RequestBody,
    stager: &InputStager,
    prepared: Option<PreparedJob>,
) -> Result<u8, CliError> {
    let many = body.many;
    let has_commands = mentions(&body.bytes, b"\"command\"");
    // `args.wait` is `Some(None)` for `--wait` without a time limit. An embedded node runs in this process and ends
    // with it, so the process then waits even without `--wait`.
    let waits = args.wait.is_some() || session.is_embedded();
    let mut interrupt = waits.then(InterruptListener::arm).transpose()?;
    let mut progress = reporter(args);

    let accepted = send(session, body, args.ack, &progress).await?;
    if let Some(prepared) = prepared {
        for task in &accepted {
            prepared.note_submission(paths, &task.task_id);
        }
    }

    let unknown_type = unknown_type::notice(session, &accepted).await;
    match &unknown_type {
        Some(notice) => progress.notice(notice),
        None => print_notices(session, args, &accepted, &mut progress),
    }

    let mut output = FormatPrinter::stdout(args.output.output);
    if args.wait.is_none() {
        print_accepted(&mut output, &accepted, many)?;
    }

    // There is a listener exactly if this process waits.
    let Some(interrupt) = &mut interrupt else {
        return Ok(no_fit_code(&accepted));
    };
    // Without a time limit, do not wait forever for a type that no device has. The notice exists only for a single
    // task.
    if unknown_type.is_some() && args.wait.flatten().is_none() {
        let has_device = tokio::select! {
            found = unknown_type::finds_device(session, &accepted[0].task_id) => found?,
            () = interrupt.hit() => return Ok(interrupt.code()),
        };
        if !has_device {
            return Ok(ExitKind::NoFit.code());
        }
    }
    let Some(timeout) = args.wait else {
        return keep_node_running(session, &accepted, interrupt, &mut progress).await;
    };

    let ids: Vec<_> = accepted.iter().map(|view| view.task_id.as_str()).collect();
    let what = if many { "each task" } else { "the task" };
    let ended = wait_for(session, &accepted, timeout, interrupt, &mut output, &mut progress).await;
    let code = ended.map_err(|error| error.while_waiting(what, &format!("rc-node wait {}", ids.join(" "))))?;
    if !has_commands || !aftermath::has_ended(code) {
        return Ok(code);
    }

    // A command has failed, perhaps for lack of a file or a flag.
    if code != 0 {
        aftermath::hint(&mut session.client, &ids, FlagInputs { flags: &args.files, stager }).await;
    }
    if args.files.here {
        task_result::save_here(paths, &session.client, &ids).await?;
    } else {
        aftermath::name_files_of(&mut session.client, &ids).await;
    }
    Ok(code)
}

/// Whether transfers get progress bars. The JSON formats have none.
fn has_bars(args: &SubmitArgs) -> bool {
    !matches!(FormatPrinter::stdout(args.output.output).format(), OutputFormat::Json | OutputFormat::Jsonl)
}

fn reporter(args: &SubmitArgs) -> ProgressReporter {
    ProgressReporter::stderr().with_bars(has_bars(args))
}

fn print_accepted<W: std::io::Write>(
    output: &mut FormatPrinter<W>,
    accepted: &[AcceptedView],
    many: bool,
) -> Result<(), CliError> {
    match (output.format(), accepted) {
        (OutputFormat::Table | OutputFormat::Id, _) => {
            let ids: String = accepted.iter().map(|view| format!("{}\n", view.task_id)).collect();
            output.text(&ids)
        }
        (OutputFormat::Json, [one]) if !many => output.json(one),
        _ => output.list(accepted),
    }
}

/// Reports where the tasks are stored, and warns about tasks that cannot run now.
fn print_notices(session: &NodeSession, args: &SubmitArgs, accepted: &[AcceptedView], progress: &mut ProgressReporter) {
    let Some(first) = accepted.first() else {
        return;
    };
    progress.notice(&stored(first.acks, &first.ack_devices, first.devices_up, args.ack));
    if args.wait.is_some() && accepted.len() == 1 {
        progress.notice(&format!("task {}", first.task_id));
        // The warnings below are not needed: the wait for a single task itself reports why the task does not start.
        return;
    }

    for view in accepted.iter().filter(|view| says_removed(view.cause.as_ref())) {
        progress.notice(&format!("rc-node: {}; use a new key to run it again", files_removed(&view.task_id).title));
    }
    for view in accepted.iter().filter(|view| fits_nowhere(view)).take(NO_FIT_NOTICES_MAX) {
        let why = NoFitReason::new(view.cause.as_ref(), view.detail.as_ref());
        if session.is_embedded() {
            // When this process stops waiting, it prints what happens to the task.
            progress.notice(&no_fit_now(&why));
            if let Some(typed) = &why.unknown_type {
                progress.notice(&instead_of_type(typed));
            }
        } else {
            warn_no_fit(&view.task_id, &why, progress);
        }
    }
}

fn fits_nowhere(view: &AcceptedView) -> bool {
    task::fits_nowhere(view.status(), view.reason.as_deref())
}

fn no_fit_code(accepted: &[AcceptedView]) -> u8 {
    if accepted.iter().any(fits_nowhere) { ExitKind::NoFit.code() } else { ExitKind::Ok.code() }
}

async fn wait_for<W: std::io::Write>(
    session: &mut NodeSession,
    accepted: &[AcceptedView],
    timeout: Option<Duration>,
    interrupt: &mut InterruptListener,
    output: &mut FormatPrinter<W>,
    progress: &mut ProgressReporter,
) -> Result<u8, CliError> {
    let [one] = accepted else {
        let ids: Vec<_> = accepted.iter().map(|view| view.task_id.clone()).collect();
        return task_list::many(session, &ids, timeout, interrupt, output, progress).await;
    };

    let id = &one.task_id;
    let limits = WaitLimits {
        timeout,
        // With an explicit time limit, wait that long for a suitable device, too.
        needs_device: timeout.is_none(),
    };

    let outcome = task::one(&mut session.client, id, limits, interrupt, progress).await?;
    end_wait(session, id, outcome, interrupt, output, progress).await
}

/// Prints the result of a task, or says why the wait has ended without one.
async fn end_wait<W: std::io::Write>(
    session: &NodeSession,
    id: &str,
    outcome: WaitOutcome,
    interrupt: &InterruptListener,
    output: &mut FormatPrinter<W>,
    progress: &mut ProgressReporter,
) -> Result<u8, CliError> {
    match outcome {
        WaitOutcome::Settled(view) => task_result::print(&session.client, output, &view).await,
        WaitOutcome::TimedOut(state) => {
            Err(task::timed_out(&state, next(&format!("rc-node wait {id}"), "the task continues")))
        }
        WaitOutcome::NoFit(why) => {
            let explain = next(&format!("rc-node explain {id}"), "the task starts when a device becomes available");
            let hint = match misspelt(id, &why) {
                Some(misspelt) => format!("{explain}\n{misspelt}"),
                None => explain,
            };
            let what = format!("task {id} is accepted, but no device is suitable now");
            Err(CliError::new(ExitKind::NoFit, what, why.words, hint))
        }
        WaitOutcome::Interrupted if session.is_embedded() => {
            progress.notice(STORED_HERE);
            Ok(interrupt.code())
        }
        WaitOutcome::Interrupted => {
            progress.notice(&format!("the task continues; to wait again: rc-node wait {id}"));
            Ok(interrupt.code())
        }
    }
}

/// The notice for a task that has not ended when the embedded node of this process stops.
const STORED_HERE: &str = "the task has not ended; it is stored on this device and continues when `rc-node` runs here";

/// Keeps the node of this process running until the tasks have ended, because no other node is here to run them.
async fn keep_node_running(
    session: &mut NodeSession,
    accepted: &[AcceptedView],
    interrupt: &mut InterruptListener,
    progress: &mut ProgressReporter,
) -> Result<u8, CliError> {
    progress.notice("no node is running here, so this command waits until the task has ended");

    for view in accepted {
        let limits = WaitLimits { timeout: None, needs_device: true };
        let ended = task::one(&mut session.client, &view.task_id, limits, interrupt, progress).await?;
        match ended {
            WaitOutcome::Settled(result) => {
                // Without --wait, scripts expect only the ids on standard output, and an exit code that says whether
                // the tasks were accepted. So the result goes to standard error, and its exit code is dropped.
                let mut output = FormatPrinter::new(OutputFormat::Table, OutputStyle::of_stdout(), std::io::stderr());
                drop(task_result::print(&session.client, &mut output, &result).await);
                aftermath::name_files(&result);
            }
            WaitOutcome::NoFit(_) | WaitOutcome::TimedOut(_) | WaitOutcome::Interrupted => {
                progress.notice(STORED_HERE);
                let interrupted = matches!(ended, WaitOutcome::Interrupted);
                return Ok(if interrupted { interrupt.code() } else { ExitKind::NoFit.code() });
            }
        }
    }
    Ok(ExitKind::Ok.code())
}
