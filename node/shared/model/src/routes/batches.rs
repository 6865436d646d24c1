//! The routes for batches and flows.

use super::tasks::SubmitQuery;
#[cfg(test)]
use crate::api::BatchRequest;
use crate::api::{BatchAccepted, BatchDone, BatchView, FlowView, JobOverview, JobView, TimelineView};
use crate::endpoint::routes;
#[cfg(test)]
use crate::openapi::FlowRequest;
use serde::{Deserialize, Serialize};

routes! {
    /// The newest batches and flows.
    BATCHES: Quick = GET "/v1/batches" (BatchListQuery) -> Vec<BatchView>;
    /// The progress of a batch, and some of its tasks.
    BATCH: Quick = GET "/v1/batches/{id}" (BatchQuery) -> BatchView;
    /// The jobs that have not ended, or the newest ended ones: maps, batches, flows and single tasks.
    JOBS: Waiting = GET "/v1/jobs" (JobListQuery) -> Vec<JobView>;
    /// The open jobs, the newest ended ones, and all maps whose results wait.
    JOB_OVERVIEW: Waiting = GET "/v1/job-overview" () -> JobOverview;
    /// Tells whether an id, a name or `last` means a job or a task.
    TARGET: Waiting = GET "/v1/targets/{id}" () -> crate::target::TargetView;
    /// The ids of the tasks that a map, a batch or a flow has submitted so far.
    JOB_TASKS: Waiting = GET "/v1/jobs/{id}/tasks" () -> Vec<String>;
    /// The attempts of a map, a batch or a flow on each device.
    JOB_TIMELINE: Waiting = GET "/v1/jobs/{id}/timeline" () -> TimelineView;
    /// The repetitions and the error output among the first 10,000 tasks of a batch or a flow.
    BATCH_REMARKS: Waiting = GET "/v1/batches/{id}/remarks" () -> crate::reasons::JobRemarks;
    /// The newest flows.
    FLOWS: Quick = GET "/v1/flows" (BatchListQuery) -> Vec<BatchView>;
    /// A flow with all its tasks.
    FLOW: Quick = GET "/v1/flows/{id}" () -> FlowView;
    /// Submits a batch, as a whole or not at all.
    SUBMIT_BATCH: Bulk = POST "/v1/batches" (SubmitQuery; BatchRequest) -> BatchAccepted;
    /// Cancels the tasks of a batch that have not ended.
    CANCEL_BATCH: Bulk = DELETE "/v1/batches/{id}" () -> BatchDone;
    /// Retries the failed and timed-out tasks of a batch.
    RETRY_BATCH: Bulk = POST "/v1/batches/{id}/retry-failed" (RetryQuery) -> BatchDone;
    /// Submits a flow, as a whole or not at all.
    RUN_FLOW: Bulk = POST "/v1/flows" (SubmitQuery; FlowRequest) -> BatchAccepted;
    /// Cancels the tasks of a flow that have not ended.
    CANCEL_FLOW: Bulk = DELETE "/v1/flows/{id}" () -> BatchDone;
    /// Retries the failed and timed-out tasks of a flow.
    RETRY_FLOW: Bulk = POST "/v1/flows/{id}/retry-failed" (RetryQuery) -> BatchDone;
}

/// Most tasks in one answer.
pub const BATCH_TASKS_SHOWN_MAX: usize = 10_000;

/// The query of [`BATCHES`] and [`FLOWS`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct BatchListQuery {
    #[cfg_attr(test, schemars(range(min = 1, max = 200)))]
    pub limit: Option<u32>,
}

/// The query of [`JOBS`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct JobListQuery {
    /// List the newest jobs that have ended.
    #[serde(default, deserialize_with = "rc_node_base::switch::switch")]
    pub ended: bool,
}

/// The query of [`BATCH`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct BatchQuery {
    /// `failed` (default), `cancelled`, `open`, `all` or `none`.
    pub tasks: Option<String>,
    #[cfg_attr(test, schemars(range(min = 1, max = BATCH_TASKS_SHOWN_MAX)))]
    pub limit: Option<usize>,
    /// Leaves out the tasks before this index.
    pub from: Option<u32>,
}

/// The query of [`RETRY_BATCH`].
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RetryQuery {
    /// Also retry cancelled tasks.
    #[serde(default)]
    #[serde(deserialize_with = "rc_node_base::switch::switch")]
    pub cancelled: bool,
}
