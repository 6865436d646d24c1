//! Looks up what log messages say about a task or a device.

use crate::observe::trace::{Trace, TraceId};
use rc_scheduler::{DeviceId, TaskId, View};

/// The trace id of a task.
pub(super) fn trace_id(view: View<'_>, task: TaskId) -> TraceId {
    Trace::of(task, view.spec(task)).id
}

/// A device's name; empty if it is unknown.
pub(super) fn name_of(view: View<'_>, device: DeviceId) -> &str {
    view.device(device).map_or("", |record| &record.capacity.name)
}
