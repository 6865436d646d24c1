//! Answers the questions of the view hub about tasks and devices.

use async_trait::async_trait;
use rc_node_model::api::{DeviceNames, OpenAttempt};
use rc_node_model::command::local_view::ViewRef;
use rc_node_model::conventions::keeps_files;
use rc_node_model::job::JobId;
use rc_node_model::reports::{DriverError, TaskReport};
use rc_node_view::{TaskStanding, ViewCluster};
use rc_scheduler::{DeviceId, TaskId};

use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use crate::operations::guests::trust;

/// The node, as its views see it.
pub(crate) struct NodeCluster(pub(crate) ClusterOperations<NodeHandle>);

impl NodeCluster {
    /// Whether a task belongs to a job that was typed on `origin`. Anybody can copy the name of a view into another job.
    /// `None` if that is not known now.
    async fn is_job_of(&self, task: &TaskReport, origin: DeviceId) -> Option<bool> {
        let acceptor = task.acceptor?;
        let JobId::Batch(job) = JobId::of(task) else { return Some(acceptor == origin) };
        if acceptor == origin || !self.is_trusted(acceptor) {
            return Some(acceptor == origin);
        }

        // Other members submit the later parts of a large batch, and the commands of an agent, whose task has the job's id.
        let node = self.0.node();
        let first = match job.part() {
            Some(_) => node.batch(job.whole(), Vec::new()).await.ok()?.0.tasks.first()?.1,
            None => TaskId(job.0),
        };
        match node.task(first).await {
            Ok(first) => Some(first.acceptor == Some(origin)),
            Err(DriverError::NotFound) => Some(false),
            Err(_) => None,
        }
    }
}

#[async_trait]
impl ViewCluster for NodeCluster {
    async fn standing(&self, task: TaskId) -> Option<TaskStanding> {
        let report = self.0.node().task(task).await.ok()?;
        let spec = report.spec.as_ref()?;
        let view = match ViewRef::of_task(spec) {
            Some(view) if self.is_job_of(&report, view.origin).await? => Some(view),
            _ => None,
        };

        let open = report.attempts.iter().filter(|attempt| OpenAttempt::goes_on(&attempt.outcome));
        let holders = open.map(|attempt| attempt.device).collect();
        Some(TaskStanding { view, holders, is_detached: keeps_files(spec) })
    }

    fn is_trusted(&self, device: DeviceId) -> bool {
        trust(self.0.node())(device)
    }

    async fn name(&self, device: DeviceId) -> String {
        self.0.names().await.name(device)
    }
}
