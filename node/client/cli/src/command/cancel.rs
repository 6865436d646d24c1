//! `cancel`: cancels tasks, and waits a moment for the devices that run them to confirm it.

use crate::args::CancelArgs;
use crate::error::{CliError, ExitKind};
use crate::output::FormatPrinter;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::watch::is_end;
use rc_node_model::api::CancelledView;
use rc_node_model::routes::{CANCEL, RESULT, ResultQuery};
use rc_scheduler::Status;
use std::time::{Duration, Instant};

/// The longest wait for all confirmations together. Only commands that ignore SIGTERM and devices that are out of reach
/// take longer.
const CONFIRM: Duration = Duration::from_secs(1);

pub(super) async fn cancel(place: &NodePaths, args: CancelArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(place).await?;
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
    for view in done.iter().filter(ended) {
        ProgressReporter::stderr().notice(&format!("task {} had ended before; nothing was cancelled", view.task_id));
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
