//! Finds the services that are about to give their room back. A task that needs this room waits for it, and is not one
//! that no device can run.

use crate::software::driver::record_of;
use rc_node_model::reasons::ReasonKind;
use rc_node_model::serve::{ReplicaNote, ReplicaPhase};
use rc_scheduler::service::{ReplicaState, listed_replicas};
use rc_scheduler::{ExplanationRow, Reason, SchedulerView, UnmetRequirement};

/// The cause of a wait, if a device lacks only the room that its services hold, and one of them is stopping.
pub(crate) fn stop_wait(view: SchedulerView<'_>, rows: &[ExplanationRow]) -> Option<ReasonKind> {
    rows.iter().filter(|row| lacks_only_room(row)).find_map(|row| {
        let capacity = &record_of(view, row.device)?.capacity;
        let (replica, _) = listed_replicas(capacity).find(|(_, note)| is_stopping(view, note))?;
        Some(ReasonKind::WaitsForStop { device: capacity.name.clone(), service: replica.service.to_owned() })
    })
}

fn lacks_only_room(row: &ExplanationRow) -> bool {
    let is_held = |unmet: &UnmetRequirement| unmet.services_in_the_way().is_some();
    row.unmet.iter().any(is_held) && row.unmet.iter().all(|unmet| is_held(unmet) || unmet.reason() == Reason::Resources)
}

/// Whether the replica with this note is stopping. Its record, which a guest lacks, may be ahead of the note.
fn is_stopping(view: SchedulerView<'_>, note: &str) -> bool {
    let Some(note) = ReplicaNote::decode(note) else { return false };
    let is_cancelled = |task| view.keeps(task) && ReplicaState::of(view, task).is_none_or(|replica| replica.is_ending);
    note.phase == ReplicaPhase::Stopping || note.task.parse().is_ok_and(is_cancelled)
}
