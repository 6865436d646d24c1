//! Gives the [resolver](rc_node_model::target) the tasks and the jobs of this node.

use crate::handle::NodeApi;
use crate::jobs::Job;
use crate::jobs::JobOperations;
use crate::operations::ClusterOperations;
use rc_node_model::api::{BatchView, TaskDetail};
use rc_node_model::problem::ApiProblem;
use rc_node_model::target::{self, TargetLookup, TargetScope, TargetView};

struct NodeLookup<N: NodeApi>(ClusterOperations<N>);

impl<N: NodeApi> TargetLookup for NodeLookup<N> {
    type Error = ApiProblem;

    async fn task(&mut self, text: &str) -> Result<TaskDetail, ApiProblem> {
        let report = self.0.node().task(self.0.resolve(text).await?).await?;
        Ok(TaskDetail::new(&report, &self.0.names().await))
    }

    async fn batch(&mut self, text: &str) -> Result<BatchView, ApiProblem> {
        Ok(Job::load(&self.0, self.0.resolve_batch(text).await?).await?.view)
    }

    fn problem(error: &ApiProblem) -> Option<&ApiProblem> {
        Some(error)
    }
}

impl<N: NodeApi> JobOperations<'_, N> {
    /// Finds the job or the task that a text means.
    pub async fn resolve_target(&self, text: &str) -> Result<TargetView, ApiProblem> {
        target::resolve(&mut NodeLookup(self.cluster.clone()), text, TargetScope::Task).await
    }
}
