//! Finds the commands with `--with local` that wait for a file of their origin. Such a wait is no fact, and only the device
//! that runs the command knows of it, so that device is asked.

use futures_util::future::join_all;
use rc_node_model::command::local_view::ViewRef;
use rc_node_model::explanation::TaskExplanation;
use rc_node_model::reasons::{CodedReason, ReasonKind};
use rc_node_model::reports::TaskReport;
use rc_scheduler::Status;

use super::ClusterOperations;
use crate::handle::NodeApi;

/// Limit on the commands of a list whose devices are asked.
const ASKED_MAX: usize = 32;

const fn has_device(status: Status) -> bool {
    matches!(status, Status::Assigned | Status::Running)
}

fn may_wait(report: &TaskReport) -> bool {
    has_device(report.status) && report.spec.as_ref().and_then(ViewRef::of_task).is_some()
}

impl<N: NodeApi> ClusterOperations<N> {
    /// Makes the wait for its origin the reason of each task that has one.
    pub async fn note_origin_waits(&self, reports: &mut [TaskReport]) {
        let mut asked = Vec::new();
        for report in reports.iter_mut().filter(|report| may_wait(report)).take(ASKED_MAX) {
            asked.push(self.note_origin_wait(report));
        }
        join_all(asked).await;
    }

    /// The same for the explanation of a task.
    pub async fn explain_origin_wait(&self, explanation: &mut TaskExplanation) {
        let Some(task) = explanation.task.filter(|_| has_device(explanation.status)) else { return };
        if let Ok(report) = self.node().task(task).await
            && may_wait(&report)
            && let Some(cause) = self.origin_wait(&report).await
        {
            explanation.detail = Some(cause.text().to_owned());
            explanation.cause = Some(cause);
        }
    }

    async fn note_origin_wait(&self, report: &mut TaskReport) {
        if let Some(cause) = self.origin_wait(report).await {
            report.detail = Some(cause.text().to_owned());
            report.cause = Some(cause);
        }
    }

    async fn origin_wait(&self, report: &TaskReport) -> Option<CodedReason> {
        let state = self.node().live_state(report.id).await.ok()??;
        // Other texts come with a percentage.
        let is_waiting = state.percent.is_none() && !state.text.is_empty();
        is_waiting.then(|| ReasonKind::WaitsForOrigin { message: state.text }.into())
    }
}
