//! `result`: prints how a task ended, and writes its files or its checkpoint.

use crate::args::{ResultArgs, ResultsFormat};
use crate::deliver::task_result::print;
use crate::error::{CliError, ExitKind};
use crate::follow::job;
use crate::interrupt::fetched;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::stored::fetch_directory;
use rc_node_client::ClientPolicy;
use rc_node_client::deliver::{FileSaver, OutputFiles, why_none};
use rc_node_client::resolve::JobIntent;
use rc_node_model::api::{BatchView, TaskDetail};
use rc_node_model::map_job::summary;
use rc_node_model::routes::{NOT_LIVE, RESULT, TASK};
use rc_scheduler::Status;
use std::path::Path;

pub(crate) async fn result(paths: &NodePaths, args: ResultArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    if let Some(dir) = &args.checkpoint {
        return checkpoint(paths, &session.client.call(TASK.of(&args.task.id)).await?, dir).await;
    }

    let target = job::resolve(&mut session, &args.task.id, JobIntent::Result).await?;
    let Some(job) = target.job else {
        return Ok(job::with_namesake(of_task(paths, session, &args).await?, target.namesake.as_ref()));
    };

    // The commands of a `map` in the foreground carry its name, and scripts read the output of the newest one.
    let is_for_person = FormatPrinter::stdout(args.task.output.output).is_for_terminal() && args.out.is_none();
    if is_for_person || session.client.call(TASK.of(&args.task.id).query(&NOT_LIVE)).await.is_err() {
        return of_job(paths, session, &job, &args).await;
    }

    ProgressReporter::stderr().notice(&format!(
        "rc-node: this is only one task of a map ({}); for all results: rc-node result {}",
        summary(&job, &Default::default()),
        job.batch_id
    ));
    let code = of_task(paths, session, &args).await?;
    // A map that was stopped has cancelled files, and no failed ones.
    Ok(if code == 0 && job.is_over() { job::over_code(&job) } else { job::with_namesake(code, Some(&job)) })
}

async fn of_task(paths: &NodePaths, mut session: NodeSession, args: &ResultArgs) -> Result<u8, CliError> {
    let view = session.client.call(RESULT.of(&args.task.id)).await?;
    let mut output = FormatPrinter::stdout(args.task.output.output);
    let code = print(&session.client, &mut output, &view).await?;

    if let Some(dir) = &args.out {
        let saver = FileSaver::new(paths, ClientPolicy::QUEUED_COMMAND, !args.backup.no_backup);
        fetched(saver.save(session.client.another(), &view, dir)).await?;
        let has_only_leftovers = saver.has_only_leftovers();
        let notice = match saver.end()? {
            0 if code == 0 && has_only_leftovers => return Ok(ExitKind::Failed.code()),
            0 => why_none(&OutputFiles::of(view.result.as_deref())).to_owned(),
            1 => format!("wrote 1 file to {}", dir.display()),
            count => format!("wrote {count} files to {}", dir.display()),
        };
        ProgressReporter::stderr().notice(&format!("rc-node: {notice}"));
    }
    Ok(code)
}

async fn of_job(
    paths: &NodePaths,
    mut session: NodeSession,
    job: &BatchView,
    args: &ResultArgs,
) -> Result<u8, CliError> {
    let format = match args.task.output.output {
        OutputFormat::Json => ResultsFormat::Json,
        OutputFormat::Jsonl => ResultsFormat::Jsonl,
        OutputFormat::Wide => ResultsFormat::Wide,
        OutputFormat::Table | OutputFormat::Id => ResultsFormat::Table,
    };
    crate::batch::results::print(&mut session, &job.batch_id, format, u32::MAX).await?;
    if let Some(dir) = &args.out {
        crate::batch::files::fetch(paths, &mut session, &job.batch_id, Some(dir), args.backup).await?;
    }
    Ok(if job.is_over() { job::over_code(job) } else { ExitKind::WaitTimedOut.code() })
}

/// Writes the newest checkpoint of a task to a directory.
async fn checkpoint(paths: &NodePaths, task: &TaskDetail, dir: &Path) -> Result<u8, CliError> {
    let view = task.checkpoint.as_ref();
    let Some((number, blob)) = view.and_then(|view| view.number.zip(view.blob.as_ref())) else {
        let why = match (view, task.status()) {
            (Some(view), _) => {
                view.problem.as_deref().unwrap_or("it has made none yet, or they are on offline devices")
            }
            (None, Some(Status::Completed | Status::Cancelled)) => {
                "checkpoints are removed when a task completes or is cancelled"
            }
            (None, _) => "it was submitted without --checkpoint",
        };
        let what = format!("task {} has no checkpoint", task.task_id);
        return Err(CliError::new(ExitKind::Failed, what, why, "rc-node help checkpoints"));
    };

    fetched(fetch_directory(paths, blob, dir)).await?;
    ProgressReporter::stderr().notice(&format!("rc-node: wrote checkpoint {number} to {}", dir.display()));
    Ok(ExitKind::Ok.code())
}
