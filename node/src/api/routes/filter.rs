//! Which tasks `GET /v1/tasks` lists. The members know only statuses, so the rest is compared here.

use crate::api::model::{Invalid, parse_priority, status_filter};
use crate::api::problem::Problem;
use crate::api::state::App;
use crate::base::near::instead;
use crate::model::routes::TaskListQuery;
use crate::node::api::NodeApi;
use crate::observe::reports::TaskReport;
use crate::observe::trace::{Trace, TraceId, Traceparent};
use rc_scheduler::{DeviceId, Priority, Status};

/// The requested tasks. `None` allows any.
pub(super) struct Filter {
    pub(super) status: Option<Status>,
    task_type: Option<String>,
    /// The device that runs the task, or ran it last.
    device: Option<DeviceId>,
    priority: Option<Priority>,
    trace: Option<TraceId>,
}

impl Filter {
    /// Checks the query's words.
    pub(super) async fn new<N: NodeApi>(app: &App<N>, query: TaskListQuery) -> Result<Self, Problem> {
        let status = |word: String| {
            status_filter(&word).ok_or_else(|| {
                let words: Vec<_> = Status::ALL.iter().map(|status| status.word()).collect();
                Invalid::new("status", format!("{word:?} is unknown; {}", instead(&word, &words)))
            })
        };
        let device = match &query.device {
            Some(text) => Some(app.names_now().await.find(text).map_err(|error| Invalid::new("device", error))?),
            None => None,
        };
        Ok(Self {
            status: query.status.map(status).transpose()?,
            task_type: query.task_type,
            device,
            priority: query.priority.as_deref().map(|word| parse_priority("priority", word)).transpose()?,
            trace: query.trace.as_deref().map(trace).transpose()?,
        })
    }

    /// Whether tasks must be compared in more than their status.
    pub(super) const fn is_fine(&self) -> bool {
        self.task_type.is_some() || self.device.is_some() || self.priority.is_some() || self.trace.is_some()
    }

    pub(super) fn wants(&self, report: &TaskReport) -> bool {
        let spec = report.spec.as_ref();
        self.status.is_none_or(|status| report.status == status)
            && self.task_type.as_ref().is_none_or(|wanted| spec.is_some_and(|spec| spec.task_type == *wanted))
            && self.device.is_none_or(|device| report.device == Some(device))
            && self.priority.is_none_or(|priority| spec.is_some_and(|spec| spec.priority == priority))
            && self.trace.is_none_or(|trace| Trace::of(report.id, spec).id == trace)
    }
}

/// A trace's id, or a whole trace context, as `RC_TRACEPARENT` has it.
fn trace(text: &str) -> Result<TraceId, Invalid> {
    let context = text.parse::<Traceparent>().map(|context| context.trace);
    context.or_else(|_| text.to_ascii_lowercase().parse()).map_err(|_| {
        Invalid::new("trace", format!("{text:?} is not a trace; give the 32 digits of a task's `trace_id`"))
    })
}
