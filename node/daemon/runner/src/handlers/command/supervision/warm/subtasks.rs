//! Submits, awaits and cancels the subtasks of one attempt. A handler's process reaches no other tasks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use rc_node_base::locks::locked;
use rc_node_handler::TaskContext;
use rc_node_model::api::{SECONDS_MAX, TaskRequests, parse_tasks};
use rc_node_model::problem::ApiProblem;
use rc_node_model::task::error::TaskError;
use rc_node_model::task::guest_mark::GUEST_LABEL;
use rc_node_model::task::request::priority::PriorityRequest;
use rc_scheduler::TaskId;
use serde::Serialize;
use serde_json::json;

use crate::handlers::worker_protocol::SubtaskApi;

/// Limit on the subtasks of one attempt, whose ids stay in memory.
const SUBTASKS_MAX: usize = 1_000_000;
/// The number of subtasks that are cancelled at the same time.
const CANCELS_MAX: usize = 16;

/// The answer to a request that has failed.
#[derive(Debug, Serialize)]
pub(super) struct RequestError {
    code: String,
    message: String,
}

impl RequestError {
    pub(super) fn invalid(message: String) -> Self {
        Self { code: "invalid_request".to_owned(), message }
    }
}

impl From<ApiProblem> for RequestError {
    fn from(problem: ApiProblem) -> Self {
        Self { code: problem.code.into(), message: format!("{}: {}", problem.title, problem.detail) }
    }
}

impl From<TaskError> for RequestError {
    fn from(error: TaskError) -> Self {
        Self { code: error.class.as_str().to_owned(), message: error.message }
    }
}

/// The fate of a subtask whose parent is stopped or crashes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WithoutParent {
    Cancel,
    /// It has ended, or it has an idempotency key, by which the parent's next attempt finds it again.
    Keep,
}

/// The subtasks of one attempt. Its methods return the JSON of an answer's value.
pub(super) struct AttemptSubtasks<'a> {
    ctx: &'a TaskContext,
    api: Arc<dyn SubtaskApi>,
    submitted: Mutex<BTreeMap<TaskId, WithoutParent>>,
}

impl<'a> AttemptSubtasks<'a> {
    pub(super) fn new(ctx: &'a TaskContext, api: Arc<dyn SubtaskApi>) -> Self {
        Self { ctx, api, submitted: Mutex::default() }
    }

    pub(super) async fn submit(&self, json: &str) -> Result<Bytes, RequestError> {
        let mut tasks = match parse_tasks(json.as_bytes()).map_err(ApiProblem::from)? {
            TaskRequests::One(task) => vec![*task],
            TaskRequests::Many(tasks) => tasks,
        };
        if locked(&self.submitted).len() + tasks.len() > SUBTASKS_MAX {
            return Err(RequestError::invalid(format!("a task can have at most {SUBTASKS_MAX} subtasks")));
        }

        let mut fates = Vec::new();
        for task in &mut tasks {
            task.priority.get_or_insert_with(|| PriorityRequest::Word(self.ctx.subtask_priority().word().to_owned()));
            // This device submits the subtask, which must still read only the blobs that the guest may read.
            if let Some(guest) = self.ctx.settings().scope.guest {
                task.labels.insert(GUEST_LABEL.to_owned(), guest.to_string());
            }
            fates.push(if task.idempotency_key.is_some() { WithoutParent::Keep } else { WithoutParent::Cancel });
        }

        let ids = self.api.submit(tasks, self.ctx.traceparent()).await?;
        locked(&self.submitted).extend(ids.iter().copied().zip(fates));
        Ok(json!(Vec::from_iter(ids.iter().map(TaskId::to_string))).to_string().into())
    }

    /// Waits for the end of a subtask, at most for `seconds`. The attempt's slot is free meanwhile.
    pub(super) async fn wait(&self, task: &str, seconds: Option<f64>) -> Result<Bytes, RequestError> {
        let task = self.own(task)?;
        let Some(seconds) = seconds else {
            let _free_slot = self.ctx.begin_subtask_wait()?;
            let result = self.api.result(task, Duration::MAX).await?;
            locked(&self.submitted).insert(task, WithoutParent::Keep);
            return Ok(result);
        };

        if !(0.0..=SECONDS_MAX).contains(&seconds) {
            return Err(RequestError::invalid(format!("`seconds` must be 0 to {SECONDS_MAX}")));
        }
        let _free_slot = if seconds > 0.0 { Some(self.ctx.begin_subtask_wait()?) } else { None };
        Ok(self.api.result(task, Duration::from_secs_f64(seconds)).await?)
    }

    pub(super) async fn cancel(&self, task: &str) -> Result<Bytes, RequestError> {
        let status = self.api.cancel(self.own(task)?).await?;
        Ok(json!({ "status": status }).to_string().into())
    }

    fn own(&self, task: &str) -> Result<TaskId, RequestError> {
        let id = task.parse().ok().filter(|id| locked(&self.submitted).contains_key(id));
        id.ok_or_else(|| RequestError {
            code: "not_found".to_owned(),
            message: "a handler reaches only the tasks that it has submitted during its current task".to_owned(),
        })
    }

    /// Cancels the subtasks of an attempt that was stopped or has crashed. Does not wait for that.
    pub(super) fn cancel_orphans(self) {
        let Self { api, submitted, .. } = self;
        let mut orphans = std::mem::take(&mut *locked(&submitted));
        orphans.retain(|_, fate| *fate == WithoutParent::Cancel);

        rc_node_base::boxed::spawn(async move {
            let api = &*api;
            // An error means that the subtask has ended, or that the node is stopping.
            let cancel = |task| async move { drop(api.cancel(task).await) };
            futures_util::stream::iter(orphans.into_keys()).for_each_concurrent(CANCELS_MAX, cancel).await;
        });
    }
}
