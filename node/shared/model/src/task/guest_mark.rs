//! Marks the tasks that members submit for a guest: the runs of its schedules, the replicas of its services, and the later
//! parts of its large batches.

use crate::task::metadata::TaskMetadata;
use rc_scheduler::{DeviceId, TaskSpec};

/// The label with the id of the guest.
pub const GUEST_LABEL: &str = "rc-guest";

/// The guest that a task is marked with.
#[must_use]
pub fn marked_guest(spec: &TaskSpec) -> Option<DeviceId> {
    TaskMetadata::mentioning(spec, GUEST_LABEL.as_bytes()).labels.read()?.get(GUEST_LABEL)?.parse().ok()
}

/// Marks a task that has no id yet.
pub fn mark_guest(spec: &mut TaskSpec, guest: DeviceId) {
    let mut metadata = TaskMetadata::of(spec);
    let mut labels = metadata.labels.clone().read().unwrap_or_default();
    labels.insert(GUEST_LABEL.to_owned(), guest.to_string());
    metadata.labels.set(labels);
    spec.extra = metadata.encode();
}
