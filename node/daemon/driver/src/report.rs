//! Prepares tasks and the cluster for display: combines facts and live information into the reports that a
//! [`DriverHandle`](crate::handle::DriverHandle) returns. Changes nothing.

mod attempts;
mod cluster;
mod device_notes;
mod explanation;
mod history;
mod interruptions;
mod status_now;
mod stopping_replicas;
#[cfg(test)]
mod tests;
mod times;

pub(crate) use attempts::holder;
pub(crate) use cluster::peers;
pub use device_notes::record_of;
pub(crate) use explanation::{DependencyEnds, explain, plan};
pub(crate) use history::history;
pub(crate) use times::newest_first;

use crate::attempts::long_runs;
use rc_node_model::reasons::ReasonKind;
use rc_node_model::reports::TaskReport;
use rc_node_model::task::removal::is_removed;
use rc_node_store::blobs::BodyBlobs;
use rc_scheduler::{
    Bytes, ClockTimes, ErrorClass, FactRecord, FoundTask, LiveState, ResolvedState, SchedulerView, TaskId, TaskSpec,
    TaskVerdict, wire,
};

/// Reports a task whose record is on this device.
pub fn kept(view: SchedulerView<'_>, task: TaskId, now: ClockTimes) -> Option<TaskReport> {
    let record = view.record(task)?;
    Some(build(view, task, record, view.live(task), view.spec(task).cloned(), now))
}

/// Reports a task whose facts were found on this device or another.
pub(crate) fn found(view: SchedulerView<'_>, found: FoundTask, now: ClockTimes) -> TaskReport {
    let FoundTask { task, facts, live } = found;
    let record = FactRecord::from_facts(facts);
    let spec = view.spec(task).cloned().or_else(|| spec_of(&record));
    build(view, task, &record, live, spec, now)
}

/// The task as its acceptor stored it.
pub(crate) fn spec_of(record: &FactRecord) -> Option<TaskSpec> {
    let submitted = record.resolve().submitted?;
    wire::decode_spec(&submitted.spec).ok()
}

fn build(
    view: SchedulerView<'_>,
    id: TaskId,
    record: &FactRecord,
    live: Option<LiveState>,
    spec: Option<TaskSpec>,
    now: ClockTimes,
) -> TaskReport {
    let state = record.resolve();
    let live = live.filter(|live| status_now::is_current(&state, live));
    let suspended_ms = interruptions::suspended_for(view, id, &state).as_ms();
    let status_now = status_now::of(view, id, record, live.as_ref(), spec.as_ref(), now)
        .and_note(spec.as_ref().and_then(|spec| interruptions::lost_work(view, record, spec)))
        .or_note(|| long_runs::note(spec.as_ref(), live.as_ref(), now.wall_ms.saturating_sub(suspended_ms)))
        .or_note(|| is_removed(record).then_some(ReasonKind::FilesRemoved))
        .or_note(|| attempts::repetitions(view, record))
        .and_note(interruptions::past_suspensions(view, id, record));

    // An end is shown only once it is committed.
    let reportable = state.is_reportable();
    let decided = if reportable { state.settled.and_then(|settled| settled.verdict.epoch()) } else { None };
    let holder = decided.and_then(|epoch| attempts::holder(record, epoch));
    let disks = if reportable { state.committed.map_or(0, |committed| committed.disks) } else { 0 };
    // A result is only as safe as its blobs, which may be on fewer disks than its record.
    let blob_disks = state.outcome.and_then(|outcome| BodyBlobs::of(&outcome.body).disks);

    let mut report = TaskReport {
        id,
        payload: state.submitted.map_or_else(Bytes::default, |submitted| submitted.payload.clone()),
        status: status_now.status,
        reason: status_now.reason,
        detail: status_now.detail,
        cause: status_now.cause,
        acceptor: state.submitted.map(|submitted| submitted.by),
        submitted_wall_ms: state.submitted.map_or(0, |submitted| submitted.wall_ms),
        // The device of the deciding attempt, or else of an open lease, or else of the latest lease.
        device: holder.or_else(|| interruptions::open_leases(&state).next().or(state.lease).map(|lease| lease.to)),
        attempts: attempts::attempts(record, &state, live.as_ref()),
        decided,
        outcome: if reportable { state.outcome.cloned() } else { None },
        error: if reportable { error(&state) } else { None },
        disks: disks.min(blob_disks.unwrap_or(disks)),
        progress: live.as_ref().and_then(|live| live.percent),
        progress_text: live.filter(|live| !live.text.is_empty() && live.transfer().is_none()).map(|live| live.text),
        spec,
    };
    times::drop_wrong(&mut report, now.wall_ms);
    report
}

/// Why the task failed.
fn error(state: &ResolvedState<'_>) -> Option<(ErrorClass, String)> {
    match &state.settled?.verdict {
        TaskVerdict::Failed { class, message, .. } => Some((*class, message.clone())),
        TaskVerdict::Timeout(_) => {
            let attempt_error = state.outcome.and_then(|outcome| outcome.error.clone());
            Some(attempt_error.unwrap_or((ErrorClass::Timeout, "timed out".to_owned())))
        }
        TaskVerdict::Result(_) | TaskVerdict::Cancelled => None,
    }
}
