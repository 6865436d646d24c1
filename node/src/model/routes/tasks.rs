//! The routes for submitting tasks, and for their states, results and output.

#[cfg(test)]
use crate::api::model::TaskRequests;
use crate::api::model::{
    AcceptedView, CancelledView, ExplainView, HistoryView, InvalidRequest, LogView, ResultView, TaskDetail, TaskView,
};
use crate::api::problem::{ApiProblem, ErrorCode};
use crate::model::endpoint::routes;
use rc_scheduler::TaskId;
use serde::{Deserialize, Serialize};

routes! {
    /// The newest tasks.
    TASKS: Quick = GET "/v1/tasks" (TaskListQuery) -> Vec<TaskView>;
    /// A task in full, with its attempts.
    TASK: Quick = GET "/v1/tasks/{id}" (TaskQuery) -> TaskDetail;
    /// Cancels a task.
    CANCEL: Quick = DELETE "/v1/tasks/{id}" () -> CancelledView;
    /// Retries a failed, timed-out or cancelled task.
    RETRY: Quick = POST "/v1/tasks/{id}/retry" () -> CancelledView;
    /// Every recorded step of a task.
    HISTORY: Quick = GET "/v1/tasks/{id}/history" () -> Vec<HistoryView>;
    /// Why a task is where it is: every device with its score and what it lacks.
    EXPLAIN: Quick = GET "/v1/tasks/{id}/explain" () -> ExplainView;
    /// Where a task would go; nothing is submitted.
    PLAN: Quick = POST "/v1/plan" (; TaskRequests) -> ExplainView;
    /// Submits tasks, all or none.
    SUBMIT: Waiting = POST "/v1/tasks" (SubmitQuery; TaskRequests) -> AcceptedView;
    /// The result of a task, or its state if it has not ended.
    RESULT: Waiting = GET "/v1/tasks/{id}/result" (ResultQuery) -> ResultView;
    /// The results of many tasks, each as soon as its task has ended.
    WAIT: Waiting = POST "/v1/wait" (; WaitRequest) -> ResultView;
    /// The output of a task.
    LOGS: Waiting = GET "/v1/tasks/{id}/logs" (LogsQuery) -> LogView;
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct TaskListQuery {
    pub(crate) limit: Option<u32>,
    pub(crate) status: Option<String>,
    /// Only tasks of this type that have not ended.
    pub(crate) open_of: Option<String>,
    #[serde(rename = "type")]
    pub(crate) task_type: Option<String>,
    pub(crate) device: Option<String>,
    pub(crate) priority: Option<String>,
    pub(crate) trace: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct ResultQuery {
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::base::units::seconds")]
    pub(crate) wait: Option<f64>,
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct TaskQuery {
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::base::switch::switch")]
    pub(crate) live: Option<bool>,
}

/// Asks for a task without its progress.
pub(crate) const NOT_LIVE: TaskQuery = TaskQuery { live: Some(false) };

pub(crate) const DISKS_MAX: usize = 1_000;

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct SubmitQuery {
    pub(crate) disks: Option<usize>,
    /// For a single task: wait this many seconds for its result.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::base::units::seconds")]
    pub(crate) wait: Option<f64>,
}

impl SubmitQuery {
    /// The number of disks, if it is valid.
    pub(crate) fn checked(&self) -> Result<Option<usize>, InvalidRequest> {
        match self.disks {
            Some(disks) if !(1..=DISKS_MAX).contains(&disks) => {
                Err(InvalidRequest::new("disks", format!("must be 1 to {DISKS_MAX}")))
            }
            disks => Ok(disks),
        }
    }

    /// Like [`Self::checked`], for requests with many tasks.
    pub(crate) fn of_many(&self) -> Result<Option<usize>, InvalidRequest> {
        match self.wait {
            Some(_) => Err(InvalidRequest::new("wait", "works for a single task only; for many, use POST /v1/wait")),
            None => self.checked(),
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct WaitRequest {
    pub(crate) ids: Vec<String>,
}

/// A task whose end could not be determined.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Unreported"))]
pub(crate) struct UnreportedTask {
    pub(crate) task_id: String,
    pub(crate) status: &'static str,
    pub(crate) problem: ApiProblem,
}

impl UnreportedTask {
    pub(crate) fn new(id: TaskId, problem: ApiProblem) -> Self {
        let is_gone = ErrorCode::from_word(&problem.code) == Some(ErrorCode::NotFound);
        Self { task_id: id.to_string(), status: if is_gone { "not_found" } else { "unknown" }, problem }
    }
}

#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct LogsQuery {
    #[serde(default)]
    #[serde(deserialize_with = "crate::base::switch::switch")]
    pub(crate) follow: bool,
}
