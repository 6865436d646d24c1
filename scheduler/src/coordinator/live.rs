//! Tracks the progress of leased attempts as their holders report it (rule 8). In memory only.

use super::Coordinator;
use crate::core::{LocalContext, PendingWork};
use crate::effect::SchedulerEvent;
use crate::holder::LeaseHolder;
use crate::id::{DeviceId, TaskId};
use crate::message::ProgressUpdate;
use crate::record::LeasedFact;
use crate::session::PeerSessions;
use crate::store::{LiveState, RecordEntry, RecordStore};

/// The progress of a running attempt, if this device holds or granted it.
pub(crate) fn progress(store: &RecordStore, holder: &LeaseHolder, task: TaskId) -> Option<LiveState> {
    if let Some(run) = holder.runs().get(task) {
        return (run.started_wall_ms.is_some() || !run.text.is_empty()).then(|| run.live(task).into());
    }
    store.get(task).and_then(|entry| entry.live().cloned())
}

/// Handles a holder's progress report for an attempt that this device granted or has a record of.
pub(crate) fn handle_live(
    env: &LocalContext,
    peers: &PeerSessions,
    store: &mut RecordStore,
    coordinator: &mut Coordinator,
    agenda: &mut PendingWork,
    from: DeviceId,
    live: ProgressUpdate,
) {
    let Some(entry) = store.get_mut(live.task) else { return };
    let state = entry.record().resolve();
    let is_reported = |lease: &LeasedFact| lease.epoch == live.epoch && lease.to == from;
    let is_of_original = state.lease.is_some_and(is_reported) && state.closed.is_none();
    let is_of_copy = state.copy.is_some_and(is_reported);
    // A copy's progress is shown only if the original attempt can report none: it has ended, or its holder is offline.
    let shows_copy = is_of_copy
        && state.copy_closed.is_none()
        && (state.closed.is_some() || state.lease.is_some_and(|lease| lease.to != env.me() && !peers.is_up(lease.to)));

    // A delivery means that the command has ended, and that its results are being transferred.
    if live.is_delivery() && (is_of_original || is_of_copy) {
        coordinator.note_delivery(env, entry, from, live.task);
    }
    if is_of_original && live.started_wall_ms.is_some() && entry.note_running(live.epoch, env.now()) {
        // From now on the attempt may get a copy.
        agenda.recheck(live.task);
    }
    if is_of_original || shows_copy {
        show_progress(env, entry, agenda, live);
    }
}

/// Keeps a progress report with its task, and tells the driver what has changed.
fn show_progress(env: &LocalContext, entry: &mut RecordEntry, agenda: &mut PendingWork, update: ProgressUpdate) {
    let ProgressUpdate { task, epoch, percent, started_wall_ms, .. } = update;
    let text = update.text.clone();
    let live = update.into();
    entry.note_transfer(&live, env.now());
    let previous = entry.report(live);

    if started_wall_ms.is_some() && previous.as_ref().is_none_or(|previous| previous.started_wall_ms.is_none()) {
        agenda.notify(SchedulerEvent::Started { task, epoch });
    }
    let (old_percent, old_text) = previous.map(|previous| (previous.percent, previous.text)).unwrap_or_default();
    if old_percent != percent || old_text != text {
        agenda.notify(SchedulerEvent::Progress { task, epoch, percent, text });
    }
}
