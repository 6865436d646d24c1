//! Asks the node what the [resolver](rc_node_model::target) needs, and tells the user of a job that a text finds, too.

use crate::UserDialog;
use crate::client::{ApiClient, ClientError};
use crate::follow::job_view;
use rc_node_model::api::{BatchView, TaskDetail};
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::{NOT_LIVE, TASK};
use rc_node_model::target::{self, TargetLookup, TargetScope, TargetView, is_last};
use rc_scheduler::{Status, TaskId};

/// The verb for which a text is resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names are those of the verbs")]
pub enum JobIntent {
    Show,
    Wait,
    Logs,
    Cancel,
    Retry,
    Attach,
    Result,
    /// A verb that looks into one task of a job.
    Inspect,
}

impl JobIntent {
    const fn verb(self) -> &'static str {
        match self {
            Self::Show | Self::Inspect => "show",
            Self::Result => "result",
            Self::Wait => "wait",
            Self::Logs => "logs",
            Self::Cancel => "cancel",
            Self::Retry => "retry",
            Self::Attach => "attach",
        }
    }
}

/// The meaning of a text.
#[derive(Debug)]
#[non_exhaustive]
pub struct JobTarget {
    /// The text for the routes. For a change it stays as it was typed, so that the node refuses to guess among several.
    pub id: String,
    /// `None` for a task, and for a text that means nothing; the routes of tasks then say why.
    pub job: Option<BatchView>,
    /// For a task: the job that has its name, if the task is older, or for other verbs than `result` a part of that job.
    pub namesake: Option<BatchView>,
}

impl TargetLookup for ApiClient {
    type Error = ClientError;

    async fn task(&mut self, text: &str) -> Result<TaskDetail, ClientError> {
        self.call(TASK.of(text).query(&NOT_LIVE)).await
    }

    async fn batch(&mut self, text: &str) -> Result<BatchView, ClientError> {
        job_view(self, text).await
    }

    fn problem(error: &ClientError) -> Option<&ApiProblem> {
        if let ClientError::Problem(problem) = error { Some(problem) } else { None }
    }
}

/// Finds what a text means.
pub async fn resolve(
    client: &mut ApiClient,
    text: &str,
    intent: JobIntent,
    user: &dyn UserDialog,
) -> Result<JobTarget, ClientError> {
    let scope = if intent == JobIntent::Attach { TargetScope::WholeMap } else { TargetScope::Task };
    let mut view = target::resolve(client, text, scope).await?;

    let is_task_spent = is_task_spent(client, &view, intent).await;
    if let Some(job) = view.other_job.take_if(|job| is_task_spent || wants_whole_job(text, job, intent, user)) {
        return Ok(JobTarget { id: job.batch_id.clone(), job: Some(job), namesake: None });
    }
    if let Some(job) = &view.other_job
        && intent != JobIntent::Inspect
    {
        user.notice(&other_job_notice(text, job, intent));
    }

    let is_change = matches!(intent, JobIntent::Cancel | JobIntent::Retry);
    // `result` prints one task, so the other tasks of its job do not count.
    let is_own_job = intent == JobIntent::Result && is_part_of_other_job(client, &view).await;
    let id = match view.job.as_ref().map(|job| job.batch_id.clone()).or(view.task_id) {
        Some(found) if !is_change || text.parse::<TaskId>().is_ok() => found,
        _ => text.to_owned(),
    };
    let namesake = if view.is_other_job_newest && !is_own_job { view.other_job } else { None };
    Ok(JobTarget { id, job: view.job, namesake })
}

/// Whether the verb could do nothing with the task that a name finds, but something with the newer job of that name.
async fn is_task_spent(client: &mut ApiClient, view: &TargetView, intent: JobIntent) -> bool {
    let Some((job, task)) = view.other_job.as_ref().zip(view.task_id.as_ref()) else {
        return false;
    };
    if !view.is_other_job_newest {
        return false;
    }
    let is_spent = match intent {
        JobIntent::Cancel if !job.is_over() => Status::is_terminal,
        JobIntent::Retry if job.failed > 0 => |status| status == Status::Completed,
        _ => return false,
    };
    client.task(task).await.is_ok_and(|task| Status::from_word(&task.status).is_some_and(is_spent))
}

/// Whether the task that a name finds belongs to the job of that name.
async fn is_part_of_other_job(client: &mut ApiClient, view: &TargetView) -> bool {
    let Some((job, task)) = view.other_job.as_ref().zip(view.task_id.as_ref()) else {
        return false;
    };
    client.task(task).await.is_ok_and(|task| task.batch.is_some_and(|place| place.batch_id == job.batch_id))
}

fn one_task_of(job: &BatchView) -> String {
    format!("`last` is one task of the {} {}", job.kind, job.name.as_ref().unwrap_or(&job.batch_id))
}

/// Asks a user who has typed `cancel last` during a job.
fn wants_whole_job(text: &str, job: &BatchView, intent: JobIntent, user: &dyn UserDialog) -> bool {
    let is_open = intent == JobIntent::Cancel && is_last(text) && !job.is_over();
    is_open && user.confirm(&format!("{}. Cancel the whole job?", one_task_of(job))) == Some(true)
}

fn other_job_notice(text: &str, job: &BatchView, intent: JobIntent) -> String {
    let line = format!("rc-node {} {}", intent.verb(), job.batch_id);
    if is_last(text) {
        format!("rc-node: {} ({} of {} done); for the whole job: {line}", one_task_of(job), job.completed, job.total)
    } else {
        let failure = if job.failed > 0 { ", which has failed" } else { "" };
        format!("rc-node: this is the task {text}; for the {} of that name{failure}: {line}", job.kind)
    }
}
