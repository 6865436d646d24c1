//! `cancel`: cancels jobs and tasks, and waits a moment for the devices that run them to confirm it.

use crate::args::CancelArgs;
use crate::client::{ApiClient, ClientError};
use crate::deliver::aftermath;
use crate::error::{CliError, ExitKind};
use crate::follow::job;
use crate::follow::task::is_end;
use crate::output::FormatPrinter;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_client::follow::job_view;
use rc_node_client::resolve::JobIntent;
use rc_node_model::api::{BatchDone, CancelledView};
use rc_node_model::routes::{CANCEL, CANCEL_BATCH, RESULT, ResultQuery};
use rc_scheduler::{FOUND_MAX, Status};
use std::time::{Duration, Instant};

/// The longest wait for all confirmations together. Only commands that ignore SIGTERM and devices that are out of reach
/// take longer.
const CONFIRM: Duration = Duration::from_secs(1);

pub(crate) async fn cancel(paths: &NodePaths, args: CancelArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let (jobs, ids) = job::resolve_all(&mut session, &args.ids, JobIntent::Cancel).await?;
    let mut ends = Vec::new();
    for target in jobs {
        let done = cancel_job(&mut session.client, &target.id).await.map_err(CliError::from);
        if let Ok(done) = &done {
            aftermath::dismiss(&mut session.client, &[&done.batch_id]).await;
        }
        ends.push(
            done.and_then(|done| job::print_done(&mut FormatPrinter::stdout(args.output.output), &done, "cancelled")),
        );
    }

    if !ids.is_empty() {
        ends.push(cancel_tasks(session, CancelArgs { ids, ..args }).await);
    }

    Ok(job::joint_code(ends))
}

/// As for tasks, a name that several jobs have means the only one that has not ended.
async fn cancel_job(client: &mut ApiClient, text: &str) -> Result<BatchDone, ClientError> {
    let several = match client.call(CANCEL_BATCH.of(text)).await {
        // A full list may lack another one.
        Err(ClientError::Problem(problem)) if (2..FOUND_MAX).contains(&problem.matches.len()) => problem,
        done => return done,
    };
    let mut open = Vec::new();
    for id in &several.matches {
        open.extend(Some(job_view(client, id).await?).filter(|job| !job.is_over()));
    }
    match &open[..] {
        [only] if only.name.as_deref() == Some(text) => client.call(CANCEL_BATCH.of(&only.batch_id)).await,
        _ => Err(ClientError::Problem(several)),
    }
}

async fn cancel_tasks(mut session: NodeSession, args: CancelArgs) -> Result<u8, CliError> {
    let mut done = Vec::new();
    let mut failed = Vec::new();
    for id in &args.ids {
        match session.client.call(CANCEL.of(id)).await {
            Ok(view) => done.push(view),
            Err(error) => failed.push(CliError::from(error)),
        }
    }

    confirm(&mut session, &mut done).await;
    let ended = |view: &&CancelledView| is_end(view.status()) && view.status() != Some(Status::Cancelled);
    let ended = Vec::from_iter(done.iter().filter(ended).map(|view| &view.task_id));
    for id in &ended {
        ProgressReporter::stderr().notice(&format!("task {id} had ended before; nothing was cancelled"));
    }

    if !ended.is_empty() {
        aftermath::dismiss(&mut session.client, &ended).await;
    }

    let mut output = FormatPrinter::stdout(args.output.output);
    if args.ids.len() == 1 {
        if let Some(error) = failed.pop() {
            return Err(error);
        }
        for view in &done {
            output.one(view)?;
        }
        return Ok(ExitKind::Ok.code());
    }

    output.list(&done)?;
    failed.iter().for_each(CliError::print);
    Ok(match (done.is_empty(), failed.first()) {
        (_, None) => ExitKind::Ok.code(),
        (true, Some(error)) => error.exit.code(),
        (false, Some(_)) => ExitKind::SomeFailed.code(),
    })
}

/// Replaces `cancelling` with the final status of tasks that end within the time limit, and explains the rest.
async fn confirm(session: &mut NodeSession, done: &mut [CancelledView]) {
    let began = Instant::now();
    for view in done.iter_mut().filter(|view| view.status() == Some(Status::Cancelling)) {
        let left = CONFIRM.saturating_sub(began.elapsed()).as_secs_f64();
        let call = RESULT.of(&view.task_id).query(&ResultQuery { wait: Some(left) });
        // The request was accepted; without an answer, only its outcome stays unknown.
        if let Ok(now) = session.client.call(call).await {
            view.status = now.status;
        }
    }

    let open = done.iter().filter(|view| view.status() == Some(Status::Cancelling)).count();
    if open > 0 {
        let notice = match open {
            1 => "the task ends as soon as its device has stopped it".to_owned(),
            _ => format!("{open} tasks end as soon as their devices have stopped them"),
        };
        ProgressReporter::stderr().notice(&notice);
    }
}
