//! Reads the end of a task's output, for a message about its failure.

use super::ClusterOperations;
use crate::handle::NodeApi;
use rc_node_model::log_event::LogEvent;
use rc_node_notify::OutputTail;
use rc_scheduler::TaskId;

/// The end of the output of the last attempt.
pub(crate) async fn output_tail<N: NodeApi>(cluster: &ClusterOperations<N>, task: TaskId) -> OutputTail {
    let mut tail = OutputTail::default();
    let Ok(mut events) = cluster.node().logs(task, false).await else { return tail };
    while let Some(event) = events.recv().await {
        match event {
            LogEvent::Attempt { .. } => tail = OutputTail::default(),
            LogEvent::Output { bytes, .. } => tail.push(&bytes),
            _ => {}
        }
    }
    tail
}
