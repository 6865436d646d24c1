//! Decides whether an id, a name or `last` means a job or a task, for all verbs and the web page. A name means the newest
//! job that has it. A text that also finds a task of its own means that task, so that scripts keep their meaning.
//!
//! The command line and the node look tasks and jobs up in their own ways, through [`TargetLookup`].

use crate::api::{BatchView, TaskDetail};
use crate::command::payload::CommandPayload;
use crate::job::{JobKind, JobLabels, job_of_agent};
use crate::problem::{ApiProblem, ErrorCode};
use rc_node_base::names::is_same;
use rc_scheduler::TaskId;
use serde::{Deserialize, Serialize};

/// Finds the best match of a text, as the routes for one task and for one batch do.
pub trait TargetLookup {
    /// The reason for which nothing was found.
    type Error;

    /// The task that a text finds.
    fn task(&mut self, text: &str) -> impl Future<Output = Result<TaskDetail, Self::Error>> + Send;
    /// The counts of the batch that a text finds.
    fn batch(&mut self, text: &str) -> impl Future<Output = Result<BatchView, Self::Error>> + Send;
    /// The node's answer in an error; `None` if the node has not answered.
    fn problem(error: &Self::Error) -> Option<&ApiProblem>;
}

/// The meaning of a text that finds a command of a `map`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TargetScope {
    /// The text means the command, unless it is the name of the job.
    Task,
    /// The text means the job, because the verb can do nothing with one command of it.
    WholeMap,
}

/// The meaning of a text.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct TargetView {
    /// The job that the text means. Without one, it means the task.
    pub job: Option<BatchView>,
    /// The task that the text finds.
    pub task_id: Option<String>,
    /// The id of the batch, the flow or the `map` that this task is a part of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part_of: Option<String>,
    /// If the text means the task: the job that has this name, or that the task of `last` is a part of.
    pub other_job: Option<BatchView>,
    /// That job has the name, and the task is a part of it or older.
    pub is_other_job_newest: bool,
}

/// Whether a text stands for the latest submission.
#[must_use]
pub fn is_last(text: &str) -> bool {
    text.eq_ignore_ascii_case("last")
}

/// Finds what a text means. The view is empty if it means nothing or several tasks; the routes of tasks then say why.
pub async fn resolve<L: TargetLookup>(lookup: &mut L, text: &str, scope: TargetScope) -> Result<TargetView, L::Error> {
    let task = match lookup.task(text).await {
        Ok(task) => task,
        Err(error) if L::problem(&error).is_none() => return Err(error),
        Err(error) if code_of::<L>(&error) == Some(ErrorCode::Ambiguous) => return Ok(TargetView::default()),
        Err(_) => return Ok(TargetView { job: whole_job(lookup, text).await?, ..TargetView::default() }),
    };

    let view = beside_task(lookup, text, &task, scope).await;
    Ok(TargetView { part_of: job_of(&task), task_id: Some(task.task_id), ..view })
}

fn code_of<L: TargetLookup>(error: &L::Error) -> Option<ErrorCode> {
    ErrorCode::from_word(&L::problem(error)?.code)
}

/// The job that a text finds. The batch of the detached commands of a `map` stands for that `map`.
async fn whole_job<L: TargetLookup>(lookup: &mut L, text: &str) -> Result<Option<BatchView>, L::Error> {
    let batch = match lookup.batch(text).await {
        Ok(batch) => batch,
        Err(error) if matches!(code_of::<L>(&error), Some(ErrorCode::NoBatch | ErrorCode::Unknown)) => return Ok(None),
        Err(error) => return Err(error),
    };

    Ok(Some(match batch.parent_job() {
        Some(map) => lookup.batch(&map.to_string()).await.unwrap_or(batch),
        None => batch,
    }))
}

/// The jobs for a text that finds a task.
async fn beside_task<L: TargetLookup>(lookup: &mut L, text: &str, task: &TaskDetail, scope: TargetScope) -> TargetView {
    let wants_map = scope == TargetScope::WholeMap;
    if text.parse::<TaskId>().is_ok() && !(wants_map && is_agent(task)) {
        return TargetView::default();
    }

    let map = map_of(task);
    let batch = task.batch.as_ref().map(|place| &place.batch_id);
    let found = if is_last(text) && !wants_map { None } else { whole_job(lookup, text).await.ok().flatten() };
    let has_name = found.as_ref().and_then(|job| job.name.as_ref()).is_some_and(|name| is_same(name, text));
    let is_newer = found.as_ref().is_some_and(|job| job.submitted_at > task.submitted_at);
    let is_map = found.as_ref().is_some_and(|job| job.job_kind() == JobKind::Map);

    // The commands of a `map` carry the name of their job.
    if (map.is_some() && has_name) || (wants_map && is_map && is_newer) {
        return TargetView { job: found, ..TargetView::default() };
    }
    if wants_map && let Some(map) = &map {
        return TargetView { job: lookup.batch(map).await.ok(), ..TargetView::default() };
    }

    let mut view = TargetView::default();
    if is_last(text) {
        if let Some(whole) = job_of(task) {
            view.other_job = lookup.batch(&whole).await.ok();
        }
    } else if has_name {
        view.is_other_job_newest = is_newer || batch == found.as_ref().map(|job| &job.batch_id);
        view.other_job = found;
    }
    view
}

/// Whether a task is the process of a `map` over the files of another device.
fn is_agent(task: &TaskDetail) -> bool {
    task.payload.as_ref().is_some_and(|json| !CommandPayload::decode(json.get().as_bytes()).map.is_unset())
}

/// The id of a task's job, unless the task is a job by itself.
fn job_of(task: &TaskDetail) -> Option<String> {
    map_of(task).or_else(|| Some(task.batch.as_ref()?.batch_id.clone()))
}

/// The id of the `map` that a task is a command or the agent of.
fn map_of(task: &TaskDetail) -> Option<String> {
    if is_agent(task) {
        return Some(job_of_agent(task.task_id.parse().ok()?).to_string());
    }
    JobLabels::decode(task.extra.as_ref()?.get().as_bytes()).map_id().map(str::to_owned)
}
