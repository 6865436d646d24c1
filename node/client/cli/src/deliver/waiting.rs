//! Finds the results that nobody has fetched, for `jobs` and `rm`.

use super::aftermath::{READ_MAX, tasks_of};
use crate::client::{ApiClient, ClientError};
use crate::session::NodePaths;
use rc_node_client::deliver::{OutputFiles, WaitingResults};
use rc_node_client::follow::job_view;
use rc_node_model::api::{JobView, ResultView};
use rc_node_model::problem::ErrorCode;
use rc_node_model::routes::{NOT_LIVE, RESULT, TASK};
use rc_scheduler::{Status, shell_word};
use std::path::Path;

/// Most files that a notice names.
const NAMED_MAX: usize = 5;

/// The names of the first files that some commands have left.
#[derive(Default)]
pub(crate) struct ResultNames {
    names: Vec<String>,
    has_more: bool,
    /// A result could not be read.
    has_gap: bool,
}

impl ResultNames {
    /// Reads the results of these tasks until it has enough names.
    pub(crate) async fn of_tasks(client: &mut ApiClient, ids: &[String]) -> Self {
        let mut found = Self::default();
        for id in ids {
            let Ok(view) = client.call(RESULT.of(id)).await else {
                found.has_gap = true;
                continue;
            };
            let files = OutputFiles::of(view.result.as_deref());
            // The paths of `map` begin with its layout on the device.
            let names = files.single().iter().filter_map(|file| file.path.rsplit('/').next());
            found.names.extend(names.map(str::to_owned));

            found.has_more |= files.archive.is_some() || found.names.len() > NAMED_MAX;
            if found.has_more {
                break;
            }
        }

        found.names.truncate(NAMED_MAX);
        found
    }

    /// The same for a batch or a single task.
    pub(crate) async fn of(client: &mut ApiClient, id: &str) -> Self {
        let mut ids = tasks_of(client, id, "all").await;
        if ids.is_empty() {
            ids.push(id.to_owned());
        }
        Self::of_tasks(client, &ids).await
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.names.is_empty() && !self.has_more
    }

    const fn are_certainly_none(&self) -> bool {
        self.is_empty() && !self.has_gap
    }

    pub(crate) fn words(&self) -> String {
        let names = self.names.iter().map(|name| shell_word(name));
        Vec::from_iter(names.chain(self.has_more.then(|| "…".to_owned()))).join(", ")
    }
}

fn is_forgotten(error: &ClientError) -> bool {
    let ClientError::Problem(problem) = error else { return false };
    matches!(ErrorCode::from_word(&problem.code), Some(ErrorCode::NotFound | ErrorCode::NoBatch))
}

fn has_files(view: &ResultView) -> bool {
    !view.are_files_removed() && OutputFiles::of(view.result.as_deref()).blobs().next().is_some()
}

/// Whether `attach` may write a command's waiting files to `dir`. They are left to `result --out` if the user has changed one
/// of them since, or cannot write to the current directory.
pub(crate) fn may_write(paths: &NodePaths, waiting: &WaitingResults, view: &ResultView, dir: &Path) -> bool {
    let files = OutputFiles::of(view.result.as_deref());
    let is_edited = files.single().iter().any(|file| waiting.is_older_than(paths, &dir.join(&file.path)));
    !view.are_files_removed() && !is_edited && tempfile::tempfile_in(".").is_ok()
}

/// The state of a job whose files were not fetched when it was last looked at.
enum WaitingState {
    /// It has not ended, or its devices do not answer.
    Open,
    /// Its row has the line for its own folder.
    Waiting(Box<JobView>),
    Gone,
}

async fn state_of(client: &mut ApiClient, waiting: &WaitingResults) -> WaitingState {
    let id = &waiting.id;
    let mut row = JobView::default();
    row.id.clone_from(id);

    match job_view(client, id).await {
        Ok(job) if !job.is_over() => return WaitingState::Open,
        Ok(job) if job.completed + job.failed == 0 => return WaitingState::Gone,
        Ok(job) if job.total <= READ_MAX && ResultNames::of(client, id).await.are_certainly_none() => {
            return WaitingState::Gone;
        }
        Ok(job) => {
            let verb = if waiting.is_per_device { "attach" } else { "batch files" };
            row.fetch_line = Some(format!("rc-node {verb} {id}"));
            row.kind = job.kind;
            row.name = job.name;
            row.command = job.description;
            row.by_status = job.by_status;
            row.submitted_at = job.submitted_at;
            return WaitingState::Waiting(Box::new(row));
        }
        // It may be a single task.
        Err(_) => {}
    }

    match client.call(RESULT.of(id)).await {
        Err(error) if is_forgotten(&error) => return WaitingState::Gone,
        Ok(view) if has_files(&view) => row.by_status.insert(view.status, 1),
        Ok(view) if view.status().is_some_and(Status::is_terminal) => return WaitingState::Gone,
        _ => return WaitingState::Open,
    };
    let line = if waiting.has_folder { format!("attach {id}") } else { format!("result {id} --out .") };
    row.fetch_line = Some(format!("rc-node {line}"));
    row.kind = "task".to_owned();
    if let Ok(task) = client.call(TASK.of(id).query(&NOT_LIVE)).await {
        row.name = rc_node_model::task::metadata::TaskMetadata::decode(
            task.extra.as_ref().map_or("", |json| json.get()).as_bytes(),
        )
        .name
        .read();
        row.submitted_at = task.submitted_at;
    }
    WaitingState::Waiting(Box::new(row))
}

/// A row for each ended command, batch and flow of this device whose files are not fetched. Forgets those without files.
pub(crate) async fn rows(paths: &NodePaths, client: &mut ApiClient) -> Vec<JobView> {
    let mut rows = Vec::new();
    for waiting in WaitingResults::all(paths) {
        match state_of(client, &waiting).await {
            WaitingState::Open => {}
            WaitingState::Gone => WaitingResults::remove(paths, &waiting.id),
            WaitingState::Waiting(mut row) => {
                if !waiting.is_from_here() {
                    let folder = shell_word(&waiting.folder.to_string());
                    row.fetch_line = row.fetch_line.map(|line| format!("cd {folder} && {line}"));
                }
                rows.push(*row);
            }
        }
    }

    rows.sort_by(|a, b| b.submitted_at.cmp(&a.submitted_at));
    rows
}
