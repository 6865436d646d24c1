//! Looks up the fields that identify a task or a device in log messages.

use rc_node_model::task::trace::{TaskTrace, TraceId};
use rc_scheduler::{DeviceId, SchedulerView, TaskId};

/// The trace id of a task.
pub(crate) fn trace_id(view: SchedulerView<'_>, task: TaskId) -> TraceId {
    TaskTrace::of(task, view.spec(task)).id
}

/// A device's name; empty if it is unknown.
pub(crate) fn name_of(view: SchedulerView<'_>, device: DeviceId) -> &str {
    view.device(device).map_or("", |record| &record.capacity.name)
}
