//! The released methods of [`ClusterOperations`] for jobs.

use crate::handle::NodeApi;
use crate::jobs::{JobOperations, LineStream};
use crate::operations::ClusterOperations;
use crate::submit::SubmitOptions;
use rc_node_model::api::{
    BatchAccepted, BatchDone, BatchRequest, BatchView, FlowView, JobOverview, JobView, TimelineView,
};
use rc_node_model::map_job::{MapJobRequest, MapJobView, MapProgress};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reasons::JobRemarks;
use rc_node_model::routes::{BatchListQuery, BatchQuery, JobListQuery, RetryQuery};
use rc_node_model::target::TargetView;
use rc_scheduler::{Status, TaskId};

impl<N: NodeApi> ClusterOperations<N> {
    /// Submits a batch, as a whole or not at all.
    #[doc(hidden)]
    pub async fn submit_batch(
        &self,
        request: BatchRequest,
        options: &SubmitOptions<'_>,
    ) -> Result<BatchAccepted, ApiProblem> {
        JobOperations::new(self).submit_batch(request, options).await
    }

    /// The newest batches and flows.
    #[doc(hidden)]
    pub async fn list_batches(&self, query: BatchListQuery) -> Result<Vec<BatchView>, ApiProblem> {
        JobOperations::new(self).list_batches(query).await
    }

    /// The progress of the batch that `id` means, and some of its tasks.
    #[doc(hidden)]
    pub async fn show_batch(&self, id: &str, query: BatchQuery) -> Result<BatchView, ApiProblem> {
        JobOperations::new(self).show_batch(id, query).await
    }

    /// Cancels the tasks that have not ended, of the batch that `id` means.
    #[doc(hidden)]
    pub async fn cancel_batch(&self, id: &str) -> Result<BatchDone, ApiProblem> {
        JobOperations::new(self).cancel_batch(id).await
    }

    /// Retries failed and timed-out tasks; cancelled ones only on request, because cancelling was intended.
    #[doc(hidden)]
    pub async fn retry_batch(&self, id: &str, query: RetryQuery) -> Result<BatchDone, ApiProblem> {
        JobOperations::new(self).retry_batch(id, query).await
    }

    /// The open jobs, or the last ended ones with all maps whose results wait; the newest first.
    #[doc(hidden)]
    pub async fn list_jobs(&self, query: JobListQuery) -> Result<Vec<JobView>, ApiProblem> {
        JobOperations::new(self).list_jobs(query).await
    }

    /// Both lists. It searches further than a page that asks again and again should.
    #[doc(hidden)]
    pub async fn job_overview(&self) -> Result<JobOverview, ApiProblem> {
        JobOperations::new(self).job_overview().await
    }

    /// The ids of the tasks of the job that `id` means.
    #[doc(hidden)]
    pub async fn job_tasks(&self, id: &str) -> Result<Vec<String>, ApiProblem> {
        JobOperations::new(self).job_tasks(id).await
    }

    /// The remarks about the first tasks of a batch. Tasks that cannot be read are left out.
    #[doc(hidden)]
    pub async fn batch_remarks(&self, id: &str) -> Result<JobRemarks, ApiProblem> {
        JobOperations::new(self).batch_remarks(id).await
    }

    /// Retries a task that ended without a result, and the barriers before it. Returns its status after that.
    #[doc(hidden)]
    pub async fn retry_task(&self, task: TaskId) -> Result<Status, ApiProblem> {
        JobOperations::new(self).retry_task(task).await
    }

    /// Submits the flow that `body` has as JSON, as a whole or not at all.
    #[doc(hidden)]
    pub async fn submit_flow(&self, body: Vec<u8>, options: &SubmitOptions<'_>) -> Result<BatchAccepted, ApiProblem> {
        JobOperations::new(self).submit_flow(body, options).await
    }

    /// The newest flows.
    #[doc(hidden)]
    pub async fn list_flows(&self, query: BatchListQuery) -> Result<Vec<BatchView>, ApiProblem> {
        JobOperations::new(self).list_flows(query).await
    }

    /// The flow that `id` means, with all its tasks.
    #[doc(hidden)]
    pub async fn show_flow(&self, id: &str) -> Result<FlowView, ApiProblem> {
        JobOperations::new(self).show_flow(id).await
    }

    /// Submits the batch whose JSON lines arrive in `body`. After an error, the rest of `body` is unread.
    #[doc(hidden)]
    pub async fn submit_batch_lines(
        &self,
        body: &mut LineStream,
        options: &SubmitOptions<'_>,
    ) -> Result<BatchAccepted, ApiProblem> {
        JobOperations::new(self).submit_batch_lines(body, options).await
    }

    /// Finds the job or the task that a text means.
    #[doc(hidden)]
    pub async fn resolve_target(&self, text: &str) -> Result<TargetView, ApiProblem> {
        JobOperations::new(self).resolve_target(text).await
    }

    /// The timeline of the job that `id` means.
    #[doc(hidden)]
    pub async fn job_timeline(&self, id: &str) -> Result<TimelineView, ApiProblem> {
        JobOperations::new(self).job_timeline(id).await
    }

    /// Stores the head of a job, and returns its id. An agent and its submitter both do that.
    #[doc(hidden)]
    pub async fn begin_map_job(&self, id: &str, request: MapJobRequest) -> Result<TaskId, ApiProblem> {
        JobOperations::new(self).begin_map_job(id, request).await
    }

    /// Stores a report, and returns the number of disks that have it.
    #[doc(hidden)]
    pub async fn report_map_job(&self, id: &str, progress: MapProgress) -> Result<usize, ApiProblem> {
        JobOperations::new(self).report_map_job(id, progress).await
    }

    /// The facts of the job that `id` means.
    #[doc(hidden)]
    pub async fn show_map_job(&self, id: &str) -> Result<MapJobView, ApiProblem> {
        JobOperations::new(self).show_map_job(id).await
    }
}
