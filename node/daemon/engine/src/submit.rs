//! Turns requests into tasks, with the software, secrets and volumes that they name. Submits or plans tasks that are not a
//! batch, all or none.

pub(crate) mod connections;
pub(crate) mod convert;
mod hardware;
mod private_inputs;

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::operations::accept::accept;
use convert::convert;
use rc_node_model::api::{AcceptedView, ExplainView, InvalidRequest, TaskRequest, TaskRequests};
use rc_node_model::problem::ApiProblem;
use rc_node_model::task::trace::TraceContext;
use rc_scheduler::{NewTask, TaskId};

/// How tasks, a batch or a flow are submitted.
#[derive(Default)]
pub struct SubmitOptions<'a> {
    /// The idempotency key of the whole request.
    pub key: Option<&'a str>,
    /// The number of disks to wait for; `None` is the default.
    pub disks: Option<usize>,
    /// The trace that the tasks join.
    pub trace: Option<TraceContext>,
    /// The client follows the output of the tasks.
    pub follows: bool,
    /// The client waits for the end of the batch, so its tasks may start before the answer.
    pub waits: bool,
    /// The id for a batch without a key, by which its client finds it if the node stops before the answer.
    pub batch: Option<rc_scheduler::BatchId>,
    /// The batch is a run of a schedule. Every device must submit such a run alike, so its private inputs are not moved into
    /// blobs. The schedule's log keeps the run from being repeated, so no other device is asked about its key.
    pub is_scheduled: bool,
}

/// The requests, and a function that adds a request's index to an error if they came as a list.
fn into_list(requests: TaskRequests) -> (Vec<TaskRequest>, fn(InvalidRequest, usize) -> InvalidRequest) {
    match requests {
        TaskRequests::One(task) => (vec![*task], |error, _| error),
        TaskRequests::Many(tasks) => (tasks, |error, index| error.at(index)),
    }
}

/// Submits or plans tasks that are not a batch.
pub struct TaskSubmitter<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> TaskSubmitter<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

impl<N: NodeApi> TaskSubmitter<'_, N> {
    /// Submits tasks and returns their state.
    pub async fn submit_tasks(
        &self,
        requests: TaskRequests,
        options: &SubmitOptions<'_>,
    ) -> Result<Vec<AcceptedView>, ApiProblem> {
        accept(self.cluster, self.prepare(requests, options).await?, options.disks, options.trace).await
    }

    /// Submits a task and returns only its id, for a client that goes on to wait for the result.
    pub async fn submit_for_id(
        &self,
        request: TaskRequests,
        options: &SubmitOptions<'_>,
    ) -> Result<TaskId, ApiProblem> {
        let mut tasks = self.prepare(request, options).await?;
        self.cluster.node().trace(&mut tasks, options.trace);
        Ok(self.cluster.submit_once(tasks, options.disks, None).await?.tasks.first().copied().unwrap_or_default())
    }

    /// Shows where tasks would run, without submitting them.
    pub async fn plan_tasks(&self, requests: TaskRequests) -> Result<Vec<ExplainView>, ApiProblem> {
        let (requests, at) = into_list(requests);
        let plans = self.cluster.node().plan(convert(self.cluster, requests, &at).await?).await?;
        Ok(plans.iter().map(ExplainView::new).collect())
    }

    /// Turns requests into the tasks that are submitted.
    async fn prepare(&self, requests: TaskRequests, options: &SubmitOptions<'_>) -> Result<Vec<NewTask>, ApiProblem> {
        let is_list = matches!(requests, TaskRequests::Many(_));
        let (mut requests, at) = into_list(requests);
        for (index, request) in requests.iter_mut().enumerate() {
            if let Some(key) = options.key {
                let task_key = if is_list { format!("{key}/{index}") } else { key.to_owned() };
                request.set_key(&task_key).map_err(|error| at(error, index))?;
            }
            request.followed |= options.follows;
        }

        // Unlike the tasks of a batch, which get their positions, these tasks are submitted just as they are converted.
        let final_form = |tasks: Vec<NewTask>| tasks;
        self.hide_inputs(&mut requests, &final_form).await?;

        convert(self.cluster, requests, &at).await
    }
}
