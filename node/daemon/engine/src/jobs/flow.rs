//! Submits flows as batches, and shows the state of their tasks.

use super::operations::views;
use super::{BatchState, TaskFilter, accept_batch};
use crate::handle::NodeApi;
use crate::jobs::JobOperations;
use crate::operations::concurrently::each;
use crate::operations::known_devices::KnownDevices;
use crate::submit::SubmitOptions;
use rc_node_base::blocking::compute;
use rc_node_model::api::{
    BatchAccepted, BatchHead, BatchView, ErrorView, FlowTaskView, FlowView, InvalidRequest, TaskRequest, TaskView,
    extra_name, flow_tasks, parse_flow,
};
use rc_node_model::flow::FlowFileError;
use rc_node_model::job::JobKind;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::TaskReport;
use rc_node_model::routes::{BATCH_TASKS_SHOWN_MAX, BatchListQuery};
use rc_scheduler::{Status, TaskId};
use std::collections::BTreeMap;

impl<N: NodeApi> JobOperations<'_, N> {
    /// Submits the flow that `body` has as JSON, as a whole or not at all.
    pub async fn submit_flow(&self, body: Vec<u8>, options: &SubmitOptions<'_>) -> Result<BatchAccepted, ApiProblem> {
        // A short flow may have many tasks.
        let (head, requests) = compute(usize::MAX, move || {
            let plan = parse_flow(&body)?;
            let head = BatchHead::new(plan.name.clone(), plan.description.clone(), true)?;
            let refused =
                |refused: FlowFileError| InvalidRequest::new(format!("body:{}", refused.place), refused.message);
            let requests = flow_tasks(&plan).map_err(refused)?;
            Ok::<_, InvalidRequest>((head, requests))
        })?;
        self.submit_named(head, requests, options).await
    }

    /// Submits tasks as one job. An error names its task.
    pub(super) async fn submit_named(
        &self,
        head: BatchHead,
        tasks: Vec<TaskRequest>,
        options: &SubmitOptions<'_>,
    ) -> Result<BatchAccepted, ApiProblem> {
        let names: Vec<_> = tasks.iter().map(|task| task.name.clone().unwrap_or_default()).collect();
        let of = |error: InvalidRequest, index: usize| {
            let field = names.get(index).map_or_else(String::new, |name| format!("tasks.{name}."));
            InvalidRequest { field: format!("{field}{}", error.field), ..error }
        };
        accept_batch(self.cluster, tasks, head, options, &of).await
    }

    /// The newest flows.
    pub async fn list_flows(&self, query: BatchListQuery) -> Result<Vec<BatchView>, ApiProblem> {
        views(self.cluster, query, |view| view.job_kind() == JobKind::Flow).await
    }

    /// The flow that `id` means, with all its tasks.
    pub async fn show_flow(&self, id: &str) -> Result<FlowView, ApiProblem> {
        let batch = self.cluster.resolve_batch(id).await?;
        let BatchState { found, mut view, wanted, barriers, .. } =
            BatchState::of(self.cluster, batch, TaskFilter::first(BATCH_TASKS_SHOWN_MAX, Status::ALL)).await?;
        view.more = view.total > BATCH_TASKS_SHOWN_MAX;

        let report = |task| self.cluster.node().task(task);
        let reports = each(wanted.iter().copied(), |(_, task)| report(task)).await;
        let barriers = each(barriers.into_iter(), report).await;
        let called: BTreeMap<TaskId, String> = reports
            .iter()
            .chain(&barriers)
            .flatten()
            .filter_map(|report| Some((report.id, extra_name(report)?)))
            .collect();

        let mut reports: BTreeMap<u32, (TaskId, Option<TaskReport>)> =
            wanted.into_iter().zip(reports).map(|((index, task), report)| (index, (task, report.ok()))).collect();
        let names = self.cluster.names().await;
        let tasks = (0..).zip(&found.statuses).take(BATCH_TASKS_SHOWN_MAX).map(|(index, status)| {
            let (task, report) = reports.remove(&index).map_or((None, None), |(task, report)| (Some(task), report));
            row(task, *status, report.as_ref(), &called, &names)
        });
        let tasks = compute(found.statuses.len() * size_of::<FlowTaskView>(), || tasks.collect());
        Ok(FlowView { batch: view, tasks })
    }
}

fn row(
    task: Option<TaskId>,
    status: Option<Status>,
    report: Option<&TaskReport>,
    called: &BTreeMap<TaskId, String>,
    names: &KnownDevices,
) -> FlowTaskView {
    let view = report.map(|report| TaskView::new(report, names));
    let after = report.and_then(|report| report.spec.as_ref()).map(|spec| spec.after.clone()).unwrap_or_default();
    let deps = after.clone();
    // Within a flow, tasks are referred to by name.
    let by_name = |text: String| {
        let known = deps.iter().filter_map(|dep| Some((dep.to_string(), called.get(dep)?)));
        known.fold(text, |text, (id, name)| text.replace(&id, &format!("`{name}`")))
    };
    let word = status.map_or("unknown", Status::word).to_owned();
    let after = after.into_iter().map(|dep| called.get(&dep).cloned().unwrap_or_else(|| dep.to_string())).collect();

    let base = FlowTaskView {
        name: None,
        task_id: task.map(|task| task.to_string()),
        task_type: None,
        status: word,
        reason: None,
        detail: None,
        cause: None,
        device: None,
        after,
        error: None,
        started_at: None,
        finished_at: None,
    };

    let Some(view) = view else { return base };
    FlowTaskView {
        name: view.name,
        task_type: view.task_type,
        // This device may know a newer status than the answers collected before.
        status: view.status,
        reason: view.reason,
        detail: view.detail.map(&by_name),
        cause: view.cause.map(|cause| cause.map_text(by_name)),
        device: view.device,
        error: view.error.map(|error| ErrorView { message: by_name(error.message), ..error }),
        started_at: view.started_at,
        finished_at: view.finished_at,
        ..base
    }
}
