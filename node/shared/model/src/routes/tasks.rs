//! The routes for submitting tasks, and for their states, results and output.

#[cfg(test)]
use crate::api::TaskRequests;
use crate::api::{
    AcceptedView, CancelledView, ExplainView, HistoryView, InvalidRequest, LogView, ResultView, TaskDetail, TaskView,
};
use crate::endpoint::routes;
use crate::problem::{ApiProblem, ErrorCode};
use rc_scheduler::TaskId;
use serde::{Deserialize, Serialize};

routes! {
    /// The newest tasks.
    TASKS: Quick = GET "/v1/tasks" (TaskListQuery) -> Vec<TaskView>;
    /// A task in full, with its attempts.
    TASK: Quick = GET "/v1/tasks/{id}" (TaskQuery) -> TaskDetail;
    /// Cancels a task.
    CANCEL: Quick = DELETE "/v1/tasks/{id}" () -> CancelledView;
    /// Cancels a task after a time, unless it has ended by then. Only this device keeps that time.
    CANCEL_LATER: Quick = POST "/v1/tasks/{id}/cancel-later" (CancelLaterQuery) -> bool;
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

/// The query of [`TASKS`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct TaskListQuery {
    #[cfg_attr(test, schemars(range(min = 1, max = 1_000)))]
    pub limit: Option<u32>,
    pub status: Option<String>,
    /// Only tasks of this type that have not ended.
    pub open_of: Option<String>,
    #[serde(rename = "type")]
    pub task_type: Option<String>,
    pub device: Option<String>,
    pub priority: Option<String>,
    pub trace: Option<String>,
}

/// The query of [`RESULT`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct ResultQuery {
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "rc_node_base::units::seconds")]
    #[cfg_attr(test, schemars(range(min = 0, max = crate::conventions::SECONDS_MAX)))]
    pub wait: Option<f64>,
}

/// The query of [`CANCEL_LATER`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CancelLaterQuery {
    /// The time in seconds. Without it, an earlier request is withdrawn.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "rc_node_base::units::seconds")]
    #[cfg_attr(test, schemars(range(min = 0, max = crate::conventions::SECONDS_MAX)))]
    pub after: Option<f64>,
}

/// The query of [`TASK`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct TaskQuery {
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "rc_node_base::switch::switch")]
    pub live: Option<bool>,
}

/// Asks for a task without its progress.
pub const NOT_LIVE: TaskQuery = TaskQuery { live: Some(false) };

const DISKS_MAX: usize = 1_000;

/// The query of the routes that submit.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct SubmitQuery {
    #[cfg_attr(test, schemars(range(min = 1, max = DISKS_MAX)))]
    pub disks: Option<usize>,
    /// For a single task: wait this many seconds for its result.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "rc_node_base::units::seconds")]
    #[cfg_attr(test, schemars(range(min = 0, max = crate::conventions::SECONDS_MAX)))]
    pub wait: Option<f64>,
}

impl SubmitQuery {
    /// The number of disks, if it is valid.
    pub fn checked(&self) -> Result<Option<usize>, InvalidRequest> {
        match self.disks {
            Some(disks) if !(1..=DISKS_MAX).contains(&disks) => {
                Err(InvalidRequest::new("disks", format!("must be 1 to {DISKS_MAX}")))
            }
            disks => Ok(disks),
        }
    }

    /// Like [`Self::checked`], for requests with many tasks.
    pub fn of_many(&self) -> Result<Option<usize>, InvalidRequest> {
        match self.wait {
            Some(_) => Err(InvalidRequest::new("wait", "works for a single task only; for many, use POST /v1/wait")),
            None => self.checked(),
        }
    }
}

/// The tasks to wait for.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct WaitRequest {
    #[cfg_attr(test, schemars(length(max = 50_000)))]
    pub ids: Vec<String>,
}

/// A task whose end could not be determined.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Unreported"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct UnreportedTask {
    pub task_id: String,
    #[cfg_attr(test, schemars(with = "String"))]
    pub status: UnreportedStatus,
    pub problem: ApiProblem,
}

/// Stands where a task that has ended has its status.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub enum UnreportedStatus {
    /// No device has the task.
    NotFound,
    /// The task may exist.
    Unknown,
}

impl UnreportedTask {
    /// A task that cannot be reported because of `problem`.
    pub fn new(id: TaskId, problem: ApiProblem) -> Self {
        let is_gone = ErrorCode::from_word(&problem.code) == Some(ErrorCode::NotFound);
        Self {
            task_id: id.to_string(),
            status: if is_gone { UnreportedStatus::NotFound } else { UnreportedStatus::Unknown },
            problem,
        }
    }
}

/// The query of [`LOGS`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct LogsQuery {
    #[serde(default)]
    #[serde(deserialize_with = "rc_node_base::switch::switch")]
    pub follow: bool,
}
