//! Tells a user who has waited for commands about files: those that stay in the cluster, and those that were not sent.

use super::task_result::command_output;
use crate::client::ApiClient;
use crate::describe::command_files::FlagInputs;
use crate::error::ExitKind;
use crate::output::short_id;
use crate::progress::ProgressReporter;
use rc_node_client::deliver::{OutputFiles, failure_hint};
use rc_node_model::api::ResultView;
use rc_node_model::routes::{BATCH, BatchQuery, DISMISS_FAILURES, RESULT};
use rc_scheduler::Status;

/// Each task costs a request, so these first ones stand for all.
pub(super) const READ_MAX: usize = 100;
/// Most commands, and most files of each, that are named.
const NAMED_MAX: usize = 3;

fn notices(view: &ResultView) -> Vec<String> {
    let files = OutputFiles::of(view.result.as_deref());
    let stored = (files.blobs().next().is_some() && !view.are_files_removed()).then(|| {
        let mut names: Vec<_> = files.single().iter().take(NAMED_MAX).map(|file| file.path.as_str()).collect();
        names.extend((files.blobs().count() > names.len()).then_some("…"));
        format!(
            "the command left files ({}); to fetch them: rc-node result {} --out DIR",
            names.join(", "),
            view.task_id
        )
    });
    stored.into_iter().chain(files.leftovers(view).filter(|_| view.status() == Some(Status::Completed))).collect()
}

/// Names the files of a command that this process does not write.
pub(crate) fn name_files(view: &ResultView) {
    notices(view).iter().for_each(|text| ProgressReporter::stderr().notice(&format!("rc-node: {text}")));
}

/// The same for several tasks.
pub(crate) async fn name_files_of(client: &mut ApiClient, ids: &[impl AsRef<str>]) {
    let mut named = 0;
    for id in ids.iter().take(READ_MAX) {
        match client.call(RESULT.of(id.as_ref())).await.ok().filter(|view| !notices(view).is_empty()) {
            Some(_) if named == NAMED_MAX => {
                return ProgressReporter::stderr().notice("rc-node: more commands have left files");
            }
            Some(view) => name_files(&view),
            None => continue,
        }
        named += 1;
    }
}

/// The same for the tasks of a batch, where the first command with files stands for all.
async fn name_files_once(client: &mut ApiClient, batch: &str, ids: &[String]) {
    let mut stored = None;
    let mut leftovers = Vec::new();
    for id in ids {
        let Ok(view) = client.call(RESULT.of(id)).await else { continue };
        let files = OutputFiles::of(view.result.as_deref());
        if files.blobs().next().is_some() && !view.are_files_removed() {
            stored = Some(format!("to fetch the files: rc-node batch files {}", short_id(batch)));
        }
        if view.status() == Some(Status::Completed) {
            leftovers.extend(files.leftovers(&view));
        }
    }

    let others = if leftovers.len() > 1 { " (more commands have left files)" } else { "" };
    let first = leftovers.first().map(|text| format!("{text}{others}"));
    for text in first.into_iter().chain(stored) {
        ProgressReporter::stderr().notice(&format!("rc-node: {text}"));
    }
}

/// The ids of the first tasks of a batch: `all` or the `failed` ones. `map` has written the files of its own.
pub(crate) async fn tasks_of(client: &mut ApiClient, batch: &str, which: &str) -> Vec<String> {
    let query = BatchQuery { tasks: Some(which.to_owned()), limit: Some(READ_MAX), from: None };
    let view =
        client.call(BATCH.of(batch).query(&query)).await.ok().filter(|view| !view.job_kind().writes_own_results());
    view.into_iter().flat_map(|view| view.tasks).map(|task| task.task_id).collect()
}

/// Names the files of a batch, if a wait with this exit code has seen its end. Returns the code.
pub(crate) async fn name_batch_files(client: &mut ApiClient, batch: &str, code: u8) -> u8 {
    if has_ended(code) {
        let ids = tasks_of(client, batch, "all").await;
        if ProgressReporter::stderr().is_terminal() {
            name_files_once(client, batch, &ids).await;
        } else {
            name_files_of(client, &ids).await;
        }
    }
    code
}

/// Names the likely cause if the first of these tasks has failed.
pub(crate) async fn hint(client: &mut ApiClient, ids: &[impl AsRef<str>], sent: FlagInputs<'_>) {
    if let Some(id) = ids.first()
        && let Ok(view) = client.call(RESULT.of(id.as_ref())).await
        && let Some(output) = command_output(&view)
        && let Some(hint) = failure_hint(&view, &[output.stderr(), output.stdout()], &sent)
    {
        ProgressReporter::stderr().notice(&hint.to_string());
    }
}

/// Whether a wait with this exit code has seen the end of all tasks.
pub(crate) fn has_ended(code: u8) -> bool {
    [ExitKind::Ok, ExitKind::Failed, ExitKind::SomeFailed].iter().any(|exit| exit.code() == code)
}

/// Ends the alarms about the failures of these jobs or tasks, which the user has dealt with.
pub(crate) async fn dismiss(client: &mut ApiClient, ids: &[impl serde::Serialize]) {
    // They also end with time.
    drop(client.call(DISMISS_FAILURES.call().body(crate::describe::request::to_json(&ids))).await);
}
