//! Finds the services that are about to give their room back. A task that needs this room waits for it, and is not one
//! that no device can run.

use crate::report::record_of;
use rc_node_model::reasons::ReasonKind;
use rc_node_model::serve::{ReplicaNote, ReplicaPhase};
use rc_scheduler::reservation::{Reservation, has_room_without};
use rc_scheduler::service::{ReplicaId, ReplicaState, listed_replicas};
use rc_scheduler::{Capacity, ExplanationRow, Reason, SchedulerView, TaskId, TaskSpec, UnmetRequirement};

/// The cause of a wait, if a device lacks only the room that its stopping replicas hold.
pub(crate) fn stop_wait(view: SchedulerView<'_>, spec: &TaskSpec, rows: &[ExplanationRow]) -> Option<ReasonKind> {
    rows.iter().filter(|row| lacks_only_room(row)).find_map(|row| {
        let capacity = &record_of(view, row.device)?.capacity;
        let stopping = stopping_replicas(view, capacity);
        let (largest, _) = stopping.iter().max_by_key(|(_, held)| (held.memory_bytes, held.cores_milli, held.gpus))?;

        has_room_without(spec, capacity, &stopping)
            .then(|| ReasonKind::WaitsForStop { device: capacity.name.clone(), service: largest.service.to_owned() })
    })
}

fn lacks_only_room(row: &ExplanationRow) -> bool {
    let is_held = |unmet: &UnmetRequirement| unmet.services_in_the_way().is_some();
    row.unmet.iter().any(is_held) && row.unmet.iter().all(|unmet| is_held(unmet) || unmet.reason() == Reason::Resources)
}

/// The replicas of a device that are stopping, each with what it has reserved, as far as that is known here.
fn stopping_replicas<'a>(view: SchedulerView<'_>, capacity: &'a Capacity) -> Vec<(ReplicaId<'a>, Reservation)> {
    let if_stopping = |(replica, note): (_, &String)| {
        let note = ReplicaNote::decode(note)?;
        let task = note.task.parse().ok()?;
        let is_stopping = note.phase == ReplicaPhase::Stopping || is_cancelled(view, task);
        is_stopping.then(|| (replica, view.spec(task).map(Reservation::of).unwrap_or_default()))
    };
    listed_replicas(capacity).filter_map(if_stopping).collect()
}

/// The record of a replica may be ahead of its device's note. A guest has no such record.
fn is_cancelled(view: SchedulerView<'_>, replica: TaskId) -> bool {
    view.keeps(replica) && ReplicaState::of(view, replica).is_none_or(|state| state.is_ending)
}
