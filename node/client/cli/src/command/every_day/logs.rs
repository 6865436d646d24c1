//! `logs`: prints the output of a task or of a job.

use crate::args::LogsArgs;
use crate::deliver::task_result::{ALL_OF_IT, command_output};
use crate::error::{CliError, ExitKind};
use crate::follow::job;
use crate::follow::logs::{self, PrintedLog, TaskLogFormat};
use crate::output::OutputFormat;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_client::resolve::JobIntent;
use rc_node_model::routes::{LogsQuery, MAP_JOB, RESULT};
use rc_node_model::states::StateWord;
use rc_node_model::task::removal::files_removed;
use rc_scheduler::Status;

pub(crate) async fn logs(paths: &NodePaths, mut args: LogsArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let raw = matches!(args.task.output.output, OutputFormat::Json | OutputFormat::Jsonl);
    let mut seen = PrintedLog::of_result();
    let mut progress = ProgressReporter::terminal_only();
    let format = if raw { TaskLogFormat::Json } else { TaskLogFormat::Streams };

    let target = job::resolve(&mut session, &args.task.id, JobIntent::Logs).await?;
    if target.job.is_some() {
        match session.client.call(MAP_JOB.of(&target.id)).await {
            // An agent prints the output of all its commands.
            Ok(map) if map.has_agent => args.task.id = map.task_id,
            _ => return job::output::print(&mut session.client, &target.id, args.follow, format).await,
        }
    } else if args.follow {
        // A name may mean a newer task after a restart of the node.
        args.task.id = target.id;
    }

    logs::print(
        &mut session.client,
        &args.task.id,
        LogsQuery { follow: args.follow },
        format,
        &mut seen,
        progress.share(),
    )
    .await?;
    seen.written().await;

    seen.check_continued(&args.task.id, ExitKind::Failed)?;
    if let Some(error) = seen.broken {
        return if error.exit == ExitKind::Ok { Ok(ExitKind::Ok.code()) } else { Err(error) };
    }
    if seen.truncated && !raw {
        let view = session.client.call(RESULT.of(&args.task.id)).await?;
        if view.are_files_removed() {
            return Err(files_removed(&view.task_id).into());
        }

        let (why, hint) = if args.follow {
            let why =
                "of a running task, only the last 256 KiB are kept for those who come later; or its device was lost";
            (why.to_owned(), format!("rc-node result {} prints all that is stored", args.task.id))
        } else {
            let why = match command_output(&view) {
                Some(output) => output.unstored().unwrap_or_else(|| "no device that is online has it".to_owned()),
                None => "only the first 64 KiB of each stream are stored, or its device was lost".to_owned(),
            };
            (why, ALL_OF_IT.to_owned())
        };
        return Err(CliError::new(ExitKind::Failed, "part of the output is missing", why, hint));
    }

    if !seen.output && !raw {
        let id = &args.task.id;
        let hint = match &seen.status {
            Some(_) => format!("the task printed nothing; for its result: rc-node result {id}"),
            None => format!("the task has printed nothing yet; to follow it: rc-node logs -f {id}"),
        };
        progress.notice(&format!("rc-node: {hint}"));
    }

    if !args.follow {
        return Ok(ExitKind::Ok.code());
    }
    match &seen.status {
        Some(StateWord::Known(Status::Completed)) => Ok(ExitKind::Ok.code()),
        Some(status) => {
            if !raw {
                progress.notice(&format!(
                    "rc-node: the task ended with status {}; for details: rc-node show {}",
                    status.word(),
                    args.task.id
                ));
            }
            Ok(ExitKind::Failed.code())
        }
        None => Err(CliError::new(
            ExitKind::NoDaemon,
            "the log was interrupted",
            "lost the connection to the node, or the node cannot follow the task",
            format!("rc-node logs -f {}", args.task.id),
        )),
    }
}
