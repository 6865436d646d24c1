//! `batch files`: writes the files that the commands of a batch have left.

use crate::args::{BackupFlag, TaskSelection};
use crate::error::{CliError, ExitKind};
use crate::follow::job::{look, over_code};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use rc_node_client::ClientPolicy;
use rc_node_client::deliver::{FileSaver, WaitingResults};
use rc_node_model::api::BatchTaskView;
use rc_node_model::routes::RESULT;
use rc_scheduler::Status;
use std::path::Path;

/// Number of tasks whose files are fetched at the same time.
const AT_ONCE: usize = 8;
/// Most steps of a flow that are fetched in order, because one may change the results of another.
const ORDERED_MAX: usize = 1_000;

/// Writes the files of all tasks that have ended to a directory, by default the current one. It is an error if several
/// left different ones with the same name.
pub(crate) async fn fetch(
    paths: &NodePaths,
    session: &mut NodeSession,
    id: &str,
    dir: Option<&Path>,
    backup: BackupFlag,
) -> Result<u8, CliError> {
    fetch_and_sum_up(paths, session, id, dir, backup, None).await
}

/// The same; the line that counts the files begins with the job's `summary`.
pub(crate) async fn fetch_and_sum_up(
    paths: &NodePaths,
    session: &mut NodeSession,
    id: &str,
    dir: Option<&Path>,
    backup: BackupFlag,
    summary: Option<String>,
) -> Result<u8, CliError> {
    let view = look(session, id, TaskSelection::All, u32::MAX).await?;
    let has_files = |status: Status| status.is_terminal() && status != Status::Cancelled;
    let over = view.tasks.iter().filter(|task| task.status().is_some_and(has_files));
    let saver = FileSaver::new(paths, ClientPolicy::BATCH, !backup.no_backup);
    let saver = if dir.is_none() { saver.with_implied_dir() } else { saver };
    let dir = dir.unwrap_or(Path::new("."));
    saver.name_job(&view.batch_id);
    let fetch = async |task: &BatchTaskView| {
        let mut client = session.client.another();
        let view = client.call(RESULT.of(&task.task_id)).await?;
        let numbered = dir.to_str().map(|dir| dir.replace("{#}", &(task.index + 1).to_string()));
        saver.save(client, &view, numbered.as_deref().map_or(dir, Path::new)).await
    };
    let at_once = if view.kind == "flow" && view.total <= ORDERED_MAX { 1 } else { AT_ONCE };
    stream::iter(over.map(&fetch)).buffer_unordered(at_once).try_collect::<()>().await?;
    let has_clash = saver.has_clash();
    let has_only_leftovers = saver.has_only_leftovers();
    let files = saver.end().map_err(CliError::from).map_err(|error| match has_clash {
        true => CliError { hint: format!("a directory for each task: rc-node batch files {id} 'run-{{#}}'"), ..error },
        false => error,
    })?;

    if view.is_over() {
        WaitingResults::remove(paths, &view.batch_id);
    }

    let summary = summary.map_or_else(String::new, |summary| summary + "; ");
    let what = if files == 1 { "1 file".to_owned() } else { format!("{files} files") };
    ProgressReporter::stderr().notice(&format!("{summary}{what} written to {}", dir.display()));
    if let failed @ 1.. = view.failed + view.cancelled {
        ProgressReporter::stderr().notice(&format!(
            "tasks that failed or were cancelled: {failed}; their files may be missing or incomplete"
        ));
    }
    let open = view.total - view.completed - view.failed - view.cancelled - view.forgotten;
    if open > 0 {
        let advice = "for their files, run this again later, or accept a part with `|| test $? = 6`";
        ProgressReporter::stderr().notice(&format!("tasks that have not ended yet: {open}; {advice}"));
    }
    if view.forgotten > 0 {
        ProgressReporter::stderr()
            .notice(&format!("tasks whose files were deleted after the retention: {}", view.forgotten));
    }
    Ok(if open > 0 {
        ExitKind::WaitTimedOut.code()
    } else if has_only_leftovers {
        ExitKind::Failed.code()
    } else {
        over_code(&view)
    })
}
