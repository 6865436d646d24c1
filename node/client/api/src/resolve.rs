//! Decides whether an id, a name or `last` means a job or a task. A text that means both is the task, so that scripts
//! keep their meaning, and the user is told of the job.

use crate::UserDialog;
use crate::client::{ApiClient, ClientError};
use crate::follow::job_view;
use rc_node_base::names::is_same;
use rc_node_model::api::{BatchView, TaskDetail};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::map_job::{JOB_LABEL, MAP_KIND, job_of_agent, job_of_batch};
use rc_node_model::problem::ErrorCode;
use rc_node_model::routes::{NOT_LIVE, TASK};
use rc_node_model::task_metadata::TaskMetadata;
use rc_scheduler::TaskId;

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
}

/// Finds what a text means.
pub async fn resolve(
    client: &mut ApiClient,
    text: &str,
    intent: JobIntent,
    user: &dyn UserDialog,
) -> Result<JobTarget, ClientError> {
    let (task, job) = match client.call(TASK.of(text).query(&NOT_LIVE)).await {
        Ok(task) => {
            let job = job_instead(client, text, &task, intent, user).await;
            (Some(task.task_id), job)
        }
        Err(ClientError::Problem(problem)) if ErrorCode::from_word(&problem.code) == Some(ErrorCode::Ambiguous) => {
            (None, None)
        }
        Err(ClientError::Problem(_)) => (None, whole_job(client, text).await?),
        Err(error) => return Err(error),
    };

    let is_confirmed = text.eq_ignore_ascii_case("last") && task.is_some() && job.is_some();
    let found = job.as_ref().map(|job| job.batch_id.clone()).or(task);
    let may_guess =
        !matches!(intent, JobIntent::Cancel | JobIntent::Retry) || text.parse::<TaskId>().is_ok() || is_confirmed;
    Ok(JobTarget { id: found.filter(|_| may_guess).unwrap_or_else(|| text.to_owned()), job })
}

/// The job that a text means. The batch of the detached commands of a `map` stands for that `map`.
async fn whole_job(client: &mut ApiClient, text: &str) -> Result<Option<BatchView>, ClientError> {
    let is_missing = |code: &str| matches!(ErrorCode::from_word(code), Some(ErrorCode::NoBatch | ErrorCode::Unknown));
    let view = match job_view(client, text).await {
        Err(ClientError::Problem(problem)) if is_missing(&problem.code) => return Ok(None),
        view => view?,
    };
    Ok(Some(match view.name.as_deref().and_then(job_of_batch) {
        Some(map) => job_view(client, &map.to_string()).await.unwrap_or(view),
        None => view,
    }))
}

/// The job that a text means although it also finds this task.
async fn job_instead(
    client: &mut ApiClient,
    text: &str,
    task: &TaskDetail,
    intent: JobIntent,
    user: &dyn UserDialog,
) -> Option<BatchView> {
    let [extra, payload] =
        [&task.extra, &task.payload].map(|json| json.as_ref().map_or("", |json| json.get()).as_bytes());
    let is_agent = !CommandPayload::decode(payload).map.is_unset();
    let (is_last, attaches) = (text.eq_ignore_ascii_case("last"), intent == JobIntent::Attach);
    if text.parse::<TaskId>().is_ok() && !(is_agent && attaches) {
        return None;
    }

    let map = match is_agent {
        true => Some(job_of_agent(task.task_id.parse().ok()?).to_string()),
        false => TaskMetadata::decode(extra).labels.read().and_then(|mut labels| labels.remove(JOB_LABEL)),
    };
    let named = if is_last && !attaches { None } else { whole_job(client, text).await.ok().flatten() };
    let has_name = |job: &BatchView| job.name.as_ref().is_some_and(|name| is_same(name, text));
    let is_newer_map = |job: &BatchView| job.kind == MAP_KIND && job.submitted_at > task.submitted_at;
    // The commands of a `map` carry the name of their job.
    if named.as_ref().is_some_and(|job| (map.is_some() && has_name(job)) || (attaches && is_newer_map(job))) {
        return named;
    }
    if let Some(map) = map.as_ref().filter(|_| attaches) {
        return job_view(client, map).await.ok();
    }

    if intent == JobIntent::Inspect {
        return None;
    }
    let verb = intent.verb();
    if is_last {
        let job = job_view(client, map.as_ref().or(task.batch.as_ref().map(|place| &place.batch_id))?).await.ok()?;
        let BatchView { kind, batch_id, name, completed, total, .. } = &job;
        let name = name.as_ref().unwrap_or(batch_id);
        if intent == JobIntent::Cancel
            && !job.is_over()
            && user.confirm(&format!("`last` is one task of the {kind} {name}. Cancel the whole job?")) == Some(true)
        {
            return Some(job);
        }
        user.notice(&format!(
            "rc-node: `last` is one task of the {kind} {name} ({completed} of {total} done); \
             for the whole job: rc-node {verb} {batch_id}"
        ));
    } else if let Some(BatchView { kind, batch_id, .. }) = named.filter(has_name) {
        user.notice(&format!(
            "rc-node: this is the task {text}; for the {kind} of that name: rc-node {verb} {batch_id}"
        ));
    }
    None
}
