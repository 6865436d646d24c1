//! The methods of [`ClusterOperations`] that releases have published. Each passes the call on to its feature.

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::schedules::ScheduleOperations;
use rc_node_model::api::{NewSchedule, ScheduleRunView, ScheduleView};
use rc_node_model::problem::ApiProblem;

impl<N: NodeApi> ClusterOperations<N> {
    /// Stores a schedule, or replaces the one of its name.
    ///
    /// # Errors
    /// The request is not valid, or the node cannot store it.
    pub async fn add_schedule(&self, request: impl Into<NewSchedule>) -> Result<ScheduleView, ApiProblem> {
        ScheduleOperations::new(self).add_schedule(request).await
    }

    /// The cluster's schedules by name, without their tasks or flows.
    ///
    /// # Errors
    /// The node is stopping or too busy.
    pub async fn list_schedules(&self) -> Result<Vec<ScheduleView>, ApiProblem> {
        ScheduleOperations::new(self).list_schedules().await
    }

    /// A schedule with its task or flow.
    ///
    /// # Errors
    /// There is no such schedule, or the node is stopping.
    pub async fn show_schedule(&self, name: &str) -> Result<ScheduleView, ApiProblem> {
        ScheduleOperations::new(self).show_schedule(name).await
    }

    /// The latest runs of a schedule, newest first.
    ///
    /// # Errors
    /// There is no such schedule, or the node is stopping.
    pub async fn schedule_history(&self, name: &str) -> Result<Vec<ScheduleRunView>, ApiProblem> {
        ScheduleOperations::new(self).schedule_history(name).await
    }

    /// Pauses a schedule, or ends its pause.
    ///
    /// # Errors
    /// There is no such schedule, or the node is stopping.
    pub async fn set_schedule_paused(&self, name: &str, paused: bool) -> Result<ScheduleView, ApiProblem> {
        ScheduleOperations::new(self).set_schedule_paused(name, paused).await
    }

    /// Removes a schedule; the runs that it has submitted go on.
    ///
    /// # Errors
    /// There is no such schedule, or the node is stopping.
    pub async fn remove_schedule(&self, name: &str) -> Result<ScheduleView, ApiProblem> {
        ScheduleOperations::new(self).remove_schedule(name).await
    }

    /// Starts a run now, or returns the one that is still going and holds it back.
    ///
    /// # Errors
    /// There is no such schedule, or the node does not accept the run.
    pub async fn run_schedule(&self, name: &str) -> Result<ScheduleRunView, ApiProblem> {
        ScheduleOperations::new(self).run_schedule(name).await
    }
}
