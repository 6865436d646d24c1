//! Answers the questions of the view hub about tasks and devices.

use async_trait::async_trait;
use rc_node_base::text::mentions;
use rc_node_model::api::{DeviceNames, OpenAttempt};
use rc_node_model::capabilities::MAP_CAPABILITY;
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
    /// Whether a task belongs to the job for which its view was offered. Anybody can copy the name of a view into another
    /// task. `None` if that is not known now.
    async fn is_job_of(&self, task: &TaskReport, view: &ViewRef) -> Option<bool> {
        let acceptor = task.acceptor?;
        let is_from_origin = |task: &TaskReport| task.acceptor == Some(view.origin);
        let JobId::Batch(job) = JobId::of(task) else { return Some(is_from_origin(task)) };
        if is_from_origin(task) || !self.is_trusted(acceptor) {
            return Some(is_from_origin(task));
        }

        // Other members submit the later parts of a large batch.
        let node = self.0.node();
        if job.part().is_some() {
            let (_, head) = *node.batch(job, Vec::new()).await.ok()?.0.tasks.first()?;
            return Some(is_from_origin(&node.task(head).await.ok()?));
        }

        // They also submit the commands of an agent, whose task has the id of its job.
        match node.task(TaskId(job.0)).await {
            Ok(agent) => Some(is_from_origin(&agent) && is_agent_for(&agent, view)),
            Err(DriverError::NotFound) => Some(false),
            Err(_) => None,
        }
    }
}

fn is_agent_for(task: &TaskReport, view: &ViewRef) -> bool {
    let Some(spec) = &task.spec else { return false };
    let names_view = spec.payload_blob.is_some() || mentions(&task.payload, view.to_string().as_bytes());
    spec.required_permissions.contains(MAP_CAPABILITY) && names_view
}

#[async_trait]
impl ViewCluster for NodeCluster {
    async fn standing(&self, task: TaskId) -> Option<TaskStanding> {
        let report = self.0.node().task(task).await.ok()?;
        let spec = report.spec.as_ref()?;
        let view = match ViewRef::of_task(spec) {
            Some(view) if self.is_job_of(&report, &view).await? => Some(view),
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
