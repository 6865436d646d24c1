//! Submits a program. The code of `exec` stores its files, builds its task and shows its output.

use super::{end_wait, print_notices, reporter, send_and_report};
use crate::args::{BackupFlag, ExecArgs, ExecOnlyFlags, SubmitArgs};
use crate::describe::request::{RequestBody, SubmitTasks};
use crate::error::{CliError, ExitKind};
use crate::exec::follow::{WatchedCommand, follow_queued};
use crate::exec::{self, OwnCommand};
use crate::follow::logs::CommandRuns;
use crate::follow::task_list;
use crate::interrupt::InterruptListener;
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use crate::submit::send;
use std::ops::ControlFlow;

pub(super) async fn submit(paths: &NodePaths, args: &SubmitArgs) -> Result<u8, CliError> {
    if args.wait.is_none() && !args.has_no_dashes && args.argv.last().is_some_and(|word| word == "--wait") {
        reporter(args).notice("rc-node: the program gets this --wait; to wait for it, write --wait before --");
    }

    let exec = exec_args(args);
    // With `--all`, `-t` or `-T`, `submit` behaves exactly as `exec` does.
    if !exec.is_queued {
        if exec.wait_limit.is_some() {
            return Err(CliError::usage(
                "--wait takes no time limit with --all, -t or -T",
                "use --wait with --timeout",
            ));
        }
        return Box::pin(exec::exec(paths, exec)).await;
    }

    let is_followed = !exec.detach;
    let submitted = exec::with_task(paths, exec, async |session, task, own| {
        let after = task_list::ids(session, &args.after).await?;
        let runs = CommandRuns::of_request(&task);
        let body = SubmitTasks::of_program(task, args).with_after(&after)?.body();
        if is_followed {
            send_and_follow(paths, session, args, body, own, runs).await
        } else {
            send_and_report(paths, session, args, body, own.stager, Some(own.prepared)).await
        }
    });
    Box::pin(submitted).await
}

/// The arguments of `exec` that correspond to those of `submit`.
fn exec_args(args: &SubmitArgs) -> ExecArgs {
    let ExecOnlyFlags { all, later, rolling, input, terminal, pipes, no_backup, .. } = args.exec;
    let is_connected = terminal || pipes;
    let shows_output = args.wait.is_some() && args.output.output == OutputFormat::Table;

    ExecArgs {
        task: args.task.clone(),
        files: args.files.clone(),
        argv: args.argv.clone(),
        backup: BackupFlag { no_backup },
        detach: !shows_output && !is_connected,
        is_queued: !all && !is_connected,
        wait_limit: args.wait.flatten(),
        all,
        later,
        rolling,
        input,
        terminal,
        pipes,
        ..ExecArgs::default()
    }
}

/// Submits the command, and shows its output while it runs.
async fn send_and_follow(
    paths: &NodePaths,
    session: &mut NodeSession,
    args: &SubmitArgs,
    body: RequestBody,
    own: OwnCommand<'_>,
    runs: CommandRuns,
) -> Result<u8, CliError> {
    let mut interrupt = InterruptListener::arm()?;
    let mut progress = reporter(args);

    let accepted = send(session, body, args.ack, &progress).await?;
    let Some(id) = accepted.first().map(|view| &view.task_id) else { return Ok(ExitKind::Failed.code()) };
    own.prepared.note_submission(paths, id);
    print_notices(session, args, &accepted, &mut progress);

    let watched = WatchedCommand { id, own: Some(own), asks: false, outlasts_terminal: false, runs };
    match follow_queued(paths, session, &watched, &mut interrupt).await {
        Ok(ControlFlow::Break(code)) => Ok(code),
        Ok(ControlFlow::Continue(outcome)) => {
            let mut output = FormatPrinter::stdout(args.output.output);
            end_wait(session, id, outcome, &interrupt, &mut output, &mut progress).await
        }
        Err(error) => Err(error.while_waiting("the task", &format!("rc-node attach {id}"))),
    }
}
