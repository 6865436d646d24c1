//! Lists the tasks that a query asks for. Members can only filter by status, so this module applies the other
//! filters.

use super::ClusterOperations;
use crate::handle::NodeApi;
use rc_node_base::suggest::did_you_mean;
use rc_node_model::api::{DeviceNames, InvalidRequest, TaskView, parse_priority, status_filter};
use rc_node_model::catalog::only_stores;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::TaskReport;
use rc_node_model::routes::TaskListQuery;
use rc_node_model::task::trace::{TaskTrace, TraceContext, TraceId};
use rc_scheduler::{DeviceId, Priority, Status};

const LIST_DEFAULT: u32 = 100;
const LIST_MAX: u32 = 1_000;

/// The newest tasks that match a query.
pub struct TaskListing {
    /// The tasks, newest first.
    pub tasks: Vec<TaskView>,
    /// More tasks match than the limit allows.
    pub has_more: bool,
    /// Set if the search stopped after this many of the newest tasks without filling the list, so older tasks may match too.
    pub searched: Option<u32>,
    /// The members that did not answer, with their names.
    pub silent: Vec<(DeviceId, String)>,
}

impl<N: NodeApi> ClusterOperations<N> {
    /// Lists tasks. Leaves out system tasks, unless the query asks for their type with `open_of`.
    pub async fn list_tasks(&self, mut query: TaskListQuery) -> Result<TaskListing, ApiProblem> {
        let limit = query.limit.unwrap_or(LIST_DEFAULT);
        if !(1..=LIST_MAX).contains(&limit) {
            return Err(InvalidRequest::new("limit", format!("must be 1 to {LIST_MAX}")).into());
        }

        let open_of = query.open_of.take();
        let filter = TaskListFilter::new(self, query).await?;
        // One task beyond the limit shows whether there are more. A filter that is applied here may drop any number of
        // tasks, so it needs as many as can be fetched.
        let enough = if filter.needs_more_than_status() { LIST_MAX } else { LIST_MAX.min(limit + 1) };
        // Members filter by the facts in a task's record, which do not tell one open status from another. For an open
        // status, all open tasks are therefore fetched and filtered here. An empty list of statuses asks for every task.
        let (fetch_limit, statuses) = match filter.status {
            Some(status) if status.is_terminal() => (enough, vec![status]),
            Some(_) => (LIST_MAX, open_statuses()),
            None => (enough, Vec::new()),
        };

        let keeps_system_tasks = open_of.is_some();
        let (mut reports, silent) = match open_of {
            Some(task_type) => self.node().open_of(task_type).await?,
            None => fetch_newest(self, fetch_limit, statuses).await?,
        };
        let is_cut = reports.len() >= LIST_MAX as usize;
        reports.retain(|report| filter.matches(report) && (keeps_system_tasks || !only_stores(report)));

        let names = self.names().await;
        let shown_count = reports.len().min(limit as usize);
        self.note_origin_waits(&mut reports[..shown_count]).await;
        let shown = &reports[..shown_count];
        let mut views: Vec<_> = shown.iter().map(|report| TaskView::new(report, &names)).collect();
        if let Some(node) = self.node().driver_handle() {
            for (view, checkpoint) in views.iter_mut().zip(node.checkpoints(shown, &names).await) {
                view.checkpoint = checkpoint;
            }
        }

        Ok(TaskListing {
            tasks: views,
            has_more: reports.len() > limit as usize,
            searched: (is_cut && reports.len() < limit as usize).then_some(LIST_MAX),
            silent: silent.into_iter().map(|device| (device, names.name(device))).collect(),
        })
    }
}

/// Fetches the newest tasks, and returns them with the members that did not answer. Fetches more than `limit` if system
/// tasks take up a part of a full list.
async fn fetch_newest<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    limit: u32,
    statuses: Vec<Status>,
) -> Result<(Vec<TaskReport>, Vec<DeviceId>), ApiProblem> {
    let (reports, silent) = cluster.node().list(limit, statuses.clone()).await?;
    if reports.len() >= limit as usize && reports.iter().any(only_stores) {
        return Ok(cluster.node().list(LIST_MAX, statuses).await?);
    }
    Ok((reports, silent))
}

/// The statuses of tasks that have not ended.
pub(crate) fn open_statuses() -> Vec<Status> {
    Status::ALL.iter().copied().filter(|status| !status.is_terminal()).collect()
}

/// The conditions of a query. A field that is `None` matches every task.
struct TaskListFilter {
    status: Option<Status>,
    task_type: Option<String>,
    /// The device that runs the task, or ran it last.
    device: Option<DeviceId>,
    priority: Option<Priority>,
    trace: Option<TraceId>,
}

impl TaskListFilter {
    /// Parses and checks the query's values.
    async fn new<N: NodeApi>(cluster: &ClusterOperations<N>, query: TaskListQuery) -> Result<Self, ApiProblem> {
        let device = match &query.device {
            Some(text) => {
                Some(cluster.names_now().await.find(text).map_err(|error| InvalidRequest::new("device", error))?)
            }
            None => None,
        };

        Ok(Self {
            status: query.status.as_deref().map(parse_status).transpose()?,
            task_type: query.task_type,
            device,
            priority: query.priority.as_deref().map(|word| parse_priority("priority", word)).transpose()?,
            trace: query.trace.as_deref().map(parse_trace).transpose()?,
        })
    }

    /// Whether tasks must be compared in more than their status.
    const fn needs_more_than_status(&self) -> bool {
        self.task_type.is_some() || self.device.is_some() || self.priority.is_some() || self.trace.is_some()
    }

    fn matches(&self, report: &TaskReport) -> bool {
        let spec = report.spec.as_ref();
        self.status.is_none_or(|status| report.status == status)
            && self.task_type.as_ref().is_none_or(|wanted| spec.is_some_and(|spec| spec.task_type == *wanted))
            && self.device.is_none_or(|device| report.device == Some(device))
            && self.priority.is_none_or(|priority| spec.is_some_and(|spec| spec.priority == priority))
            && self.trace.is_none_or(|trace| TaskTrace::of(report.id, spec).id == trace)
    }
}

fn parse_status(word: &str) -> Result<Status, InvalidRequest> {
    status_filter(word).ok_or_else(|| {
        let words: Vec<_> = Status::ALL.iter().map(|status| status.word()).collect();
        InvalidRequest::new("status", format!("{word:?} is unknown; {}", did_you_mean(word, &words)))
    })
}

/// Parses a trace id, or a whole trace context in the form of `RC_TRACEPARENT`.
fn parse_trace(text: &str) -> Result<TraceId, InvalidRequest> {
    let context = text.parse::<TraceContext>().map(|context| context.trace);
    context.or_else(|_| text.to_ascii_lowercase().parse()).map_err(|_| {
        InvalidRequest::new("trace", format!("{text:?} is not a trace; give the 32 digits of a task's `trace_id`"))
    })
}
