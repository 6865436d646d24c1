//! Tracks the progress of leased attempts as their holders report it (rule 8). In memory only.

use super::Coordinator;
use crate::core::{LocalContext, PendingWork};
use crate::effect::SchedulerEvent;
use crate::holder::LeaseHolder;
use crate::id::{DeviceId, TaskId};
use crate::message::ProgressUpdate;
use crate::record::LeasedFact;
use crate::session::PeerSessions;
use crate::store::{LiveState, RecordStore};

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
    let is_up = |device: DeviceId| peers.is_up(device);
    let is_of = |lease: &LeasedFact| lease.epoch == live.epoch && lease.to == from;
    let first = state.lease.is_some_and(is_of) && state.closed.is_none();
    // A copy's progress is shown only when there is none of the original attempt.
    let copy = state.copy.is_some_and(is_of)
        && state.copy_closed.is_none()
        && (state.closed.is_some() || state.lease.is_some_and(|lease| lease.to != env.me() && !is_up(lease.to)));
    if live.is_delivery() && (first || state.copy.is_some_and(is_of)) {
        coordinator.note_delivery(env, entry, (from, live.task));
    }
    if first && live.started_wall_ms.is_some() && entry.note_running(live.epoch, env.now()) {
        // From now on it may get a copy.
        agenda.recheck(live.task);
    }
    if first || copy {
        let (task, epoch, percent, text) = (live.task, live.epoch, live.percent, live.text.clone());
        let has_started = live.started_wall_ms.is_some();
        let live = live.into();
        entry.note_transfer(&live, env.now());
        let was = entry.report(live);
        let begins = has_started && was.as_ref().is_none_or(|was| was.started_wall_ms.is_none());
        let (said, words) = was.map_or_else(Default::default, |was| (was.percent, was.text));
        if begins {
            agenda.notify(SchedulerEvent::Started { task, epoch });
        }
        if (said, &words) != (percent, &text) {
            agenda.notify(SchedulerEvent::Progress { task, epoch, percent, text });
        }
    }
}
