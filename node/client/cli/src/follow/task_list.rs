//! Waits for several tasks and prints their results.

use super::task::{self, ManyEnded};
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use rc_node_model::routes::{NOT_LIVE, TASK};
use rc_scheduler::Status;
use std::collections::HashMap;

/// Resolves what the user typed (prefixes, names, keys, `last`) to whole ids.
pub(crate) async fn ids(session: &mut NodeSession, typed: &[String]) -> Result<Vec<String>, CliError> {
    let mut ids = Vec::with_capacity(typed.len());
    for text in typed {
        let task = session.client.call(TASK.of(text).query(&NOT_LIVE)).await?;
        ids.push(task.task_id);
    }
    Ok(ids)
}

/// Waits for several tasks and prints each result: as they come with `jsonl` and `id`, otherwise all at the end, in
/// the order of their ids.
pub(crate) async fn many<W: std::io::Write>(
    session: &mut NodeSession,
    ids: &[String],
    timeout: Option<std::time::Duration>,
    interrupt: &mut InterruptListener,
    output: &mut FormatPrinter<W>,
    progress: &mut ProgressReporter,
) -> Result<u8, CliError> {
    let streams = matches!(output.format(), OutputFormat::Jsonl | OutputFormat::Id);
    let mut views = Vec::new();
    let mut broken = None;
    let mut good = 0usize;
    let mut bad = 0usize;
    let mut is_partial = false;
    let observer = session.client.another();

    let ended = task::many(&mut session.client, ids, timeout, interrupt, progress, |outcome| match outcome {
        Ok(view) => {
            is_partial |= view.truncated || view.stdout_base64.is_some() || view.stderr_base64.is_some();
            if view.status() == Some(Status::Completed) {
                good += 1;
            } else {
                bad += 1;
            }

            if streams {
                let line = output.list(std::slice::from_ref(&view));
                broken = broken.take().or(line.err());
            } else {
                views.push(view);
            }
        }
        Err(unreported) => {
            bad += 1;
            let mut error = CliError::from(unreported.problem);
            error.what = format!("task {}: {}", unreported.task_id, error.what);
            error.print();
        }
    });

    let ended = crate::software::preparing(Some(observer), || ids.to_vec(), ended).await?;
    if let Some(error) = broken {
        return Err(error);
    }

    if !streams {
        let places: HashMap<_, _> = ids.iter().zip(0..).collect();
        views.sort_by_key(|view| places.get(&view.task_id).copied().unwrap_or(usize::MAX));
        output.list(&views)?;
    }

    if is_partial && output.format() != OutputFormat::Id {
        progress.notice(
            "some output is longer than what is shown, or not text; for all of it, one by one: rc-node result ID",
        );
    }

    let exit = match (ended, good, bad) {
        (ManyEnded::Interrupted, ..) => return Ok(interrupt.code()),
        (ManyEnded::TimedOut, ..) => {
            let what = format!("{} of {} tasks had not ended when the wait ended", ids.len() - good - bad, ids.len());
            CliError::new(ExitKind::WaitTimedOut, what, "", "wait again; the tasks continue").print();
            ExitKind::WaitTimedOut
        }
        (ManyEnded::All, _, 0) => ExitKind::Ok,
        (ManyEnded::All, 0, _) => ExitKind::Failed,
        (ManyEnded::All, ..) => ExitKind::SomeFailed,
    };
    Ok(exit.code())
}
