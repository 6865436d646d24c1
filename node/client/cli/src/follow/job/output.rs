//! Prints the output of all tasks of a job, one task after the other, so that their lines do not mix.

use super::over_code;
use super::stall::BatchStallDetector;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::follow::logs::{self, PrintedLog, TaskLogFormat};
use crate::progress::ProgressReporter;
use rc_node_client::follow::{JobFollower, job_view};
use rc_node_model::routes::{JOB_TASKS, LogsQuery};
use std::collections::HashSet;

/// Prints what is there. With `follow`, goes on until the job has ended, and returns its exit code.
pub(crate) async fn print(
    client: &mut ApiClient,
    id: &str,
    follow: bool,
    format: TaskLogFormat,
) -> Result<u8, CliError> {
    let other = client.another();
    tokio::select! {
        printed = print_tasks(client, id, follow, format) => printed?,
        Err(error) = report_stalls(other, id), if follow => return Err(error),
    }
    if !follow {
        return Ok(ExitKind::Ok.code());
    }

    let view = job_view(client, id).await?;
    if view.completed < view.total {
        let completed = view.completed;
        let total = view.total;
        ProgressReporter::stderr()
            .notice(&format!("rc-node: {completed} of {total} tasks completed; for details: rc-node show {id}"));
    }
    Ok(over_code(&view))
}

async fn report_stalls(mut client: ApiClient, id: &str) -> Result<(), CliError> {
    let mut job = JobFollower::begin(&mut client, id).await?;
    let mut stuck = BatchStallDetector::default();
    let mut progress = ProgressReporter::stderr();
    while !job.view.is_over() {
        stuck.check(&mut client, &job, &mut progress).await;
        tokio::time::sleep(job.pause).await;
        job.look(&mut client).await?;
    }
    Ok(())
}

async fn print_tasks(client: &mut ApiClient, id: &str, follow: bool, format: TaskLogFormat) -> Result<(), CliError> {
    let mut job = JobFollower::begin(client, id).await?;
    let mut printed = HashSet::new();
    let mut incomplete = None;
    loop {
        for task in
            client.call_through_restart(JOB_TASKS.of(id)).await?.into_iter().filter(|task| printed.insert(task.clone()))
        {
            let mut seen = PrintedLog::of_result();
            logs::print(client, &task, LogsQuery { follow }, format, &mut seen, ProgressReporter::terminal_only())
                .await?;
            seen.written().await;
            seen.broken.map_or(Ok(()), Err)?;
            if seen.truncated || (follow && seen.status.is_none()) {
                incomplete.get_or_insert(task);
            }
        }

        if !follow || job.view.is_over() {
            break;
        }

        tokio::time::sleep(job.pause).await;
        job.look(client).await?;
    }

    let hint = match incomplete {
        Some(task) => format!("rc-node logs {task} says why"),
        None if job.view.forgotten > 0 => "the records of some tasks were deleted after the retention".to_owned(),
        None => return Ok(()),
    };
    Err(CliError::new(ExitKind::Failed, "part of the output is missing", "", hint))
}
