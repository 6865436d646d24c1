//! Looks up what devices say about themselves in their records.

use rc_node_model::command::local_view::arch_of_permission;
use rc_node_model::command::software_notes::SoftwareNote;
use rc_node_model::reasons::{ReasonKind, ViewObstacle};
use rc_node_model::task_types::handler_notes::stopped_note;
use rc_scheduler::{DeviceId, ExplanationRow, SchedulerView, TaskSpec, UnmetRequirement};

/// The latest record of any device, this one included.
pub fn record_of(view: SchedulerView<'_>, device: DeviceId) -> Option<&rc_scheduler::DeviceRecord> {
    (device == view.me()).then(|| view.own()).or_else(|| view.device(device))
}

/// The cause of a wait, if no online device offers the task's type, and a device says that the type's worker has stopped.
pub(super) fn stopped_worker(view: SchedulerView<'_>, spec: &TaskSpec, rows: &[ExplanationRow]) -> Option<ReasonKind> {
    let is_absent =
        |unmet: &UnmetRequirement| matches!(unmet, UnmetRequirement::TaskType { .. } | UnmetRequirement::Unreachable);
    if !rows.iter().all(|row| row.unmet.iter().any(is_absent)) {
        return None;
    }

    let note = stopped_note(&spec.task_type);
    let mut devices = rows.iter().filter_map(|row| record_of(view, row.device));
    let device = devices.find(|device| device.capacity.notes.contains_key(&note))?;
    Some(ReasonKind::WorkerStopped { task_type: spec.task_type.clone(), device: device.capacity.name.clone() })
}

/// Adds to each row what its device says about the task's software.
pub(crate) fn with_notes(
    view: SchedulerView<'_>,
    spec: &TaskSpec,
    mut rows: Vec<ExplanationRow>,
) -> Vec<ExplanationRow> {
    if let Some(arch) = spec.required_permissions.iter().find_map(|name| arch_of_permission(name)) {
        for row in &mut rows {
            if let Some(record) = record_of(view, row.device) {
                ViewObstacle::attach(row, &record.capacity, arch);
            }
        }
    }

    for row in rows.iter_mut().filter(|row| !row.unmet.contains(&UnmetRequirement::Unreachable)) {
        if let Some(unmet) = row.unmet.iter_mut().find(|unmet| unmet.awaited_software().is_some())
            && let Some(record) = record_of(view, row.device)
        {
            SoftwareNote::attach(unmet, &record.capacity);
        }
    }
    rows
}
