//! Sends a payload that a handler has rejected to the devices with another version of that handler (rule 24c).
//!
//! Suppose that `resize` has gained a field. `phone` and `tablet` still have version A, and `nas` has B. `phone` rejects a
//! task with the new field, and names only `nas`, because `tablet` would do the same. If `nas` rejects the task as well,
//! no version is left, and the task fails with the message of `nas`.

use crate::report::record_of;
use rc_node_handler::RerunOptions;
use rc_node_model::task_types::built_in;
use rc_node_model::task_types::handler_notes::fingerprint_note;
use rc_scheduler::service::could_run;
use rc_scheduler::{AttemptOutcome, DeviceId, ErrorClass, Liveness, RerunCause, RerunMark, SchedulerView, TaskId};
use std::collections::BTreeSet;

/// Limit on the devices that an outcome names.
const NAMED_MAX: usize = 32;

/// The mark for the outcome of an attempt on this device, if it is a rejection and another version is worth a try.
pub(super) fn mark(
    task: TaskId,
    outcome: &AttemptOutcome,
    reruns: &RerunOptions,
    view: SchedulerView<'_>,
) -> Option<RerunMark> {
    if !is_rejection(outcome) {
        return None;
    }
    let spec = view.spec(task)?;
    // A function that has rejected the payload itself may have had effects before that.
    let is_repeatable = reruns.is_payload_unread() || reruns.traits.may_retry || reruns.traits.is_idempotent;
    if built_in(&spec.task_type).is_some() || !is_repeatable {
        return None;
    }

    // The devices without a fingerprint count as one more version.
    let note = fingerprint_note(&spec.task_type);
    let version_of = |device: DeviceId| record_of(view, device)?.capacity.notes.get(&note);
    let earlier = view.record(task)?.failures().filter(|(_, failure)| is_rejection(failure));
    let tried: BTreeSet<_> = earlier.map(|(device, _)| device).chain([view.me()]).map(version_of).collect();

    // A device that is offline may return in a moment, which the coordinator decides.
    let mut peers: Vec<_> = view.peers().collect();
    peers.sort_by_key(|peer| peer.liveness != Liveness::Online);
    let devices: Vec<_> = peers
        .iter()
        .filter_map(|peer| view.device(peer.device))
        .filter(|other| view.members().may_run(other.device) && could_run(spec, other))
        .map(|other| other.device)
        .filter(|device| !tried.contains(&version_of(*device)))
        .take(NAMED_MAX)
        .collect();

    (!devices.is_empty()).then(|| RerunMark::new(RerunCause::RejectedPayload, devices))
}

fn is_rejection(outcome: &AttemptOutcome) -> bool {
    matches!(outcome.error, Some((ErrorClass::InvalidPayload, _)))
}
