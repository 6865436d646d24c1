//! Says why a command makes no progress although it has started: it is suspended, or it keeps losing its work.
//! Also names its earlier suspensions.

use super::attempts::{attempt_leases, close_of};
use crate::attempts::attempt_phases::AttemptPhases;
use crate::attempts::suspensions::why_suspended;
use crate::report::record_of;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::reasons::{AttemptEnd, PastSuspension, ReasonKind};
use rc_node_model::task_types::checkpoint::has_checkpoints;
use rc_scheduler::service::is_replica;
use rc_scheduler::suspension::{AttemptNote, memory_floor_bytes};
use rc_scheduler::{
    Blocked, Capacity, DeviceFault, DeviceId, Fact, FactRecord, LeaseEnd, LeasedFact, ReleaseReason, ResolvedState,
    SchedulerView, Status, TaskId, TaskSpec, TimeSpan,
};

/// Fewest losses that are reported while a command is open. A single loss is ordinary, and is reported at its end.
const LOSSES_REPORTED_MIN: usize = 2;

/// The leases that their holders have not closed: the current one, and its copy.
pub(super) fn open_leases<'a>(state: &ResolvedState<'a>) -> impl Iterator<Item = &'a LeasedFact> + use<'a> {
    let leases = [(state.lease, state.closed), (state.copy, state.copy_closed)];
    leases.into_iter().filter(|(_, closed)| closed.is_none()).filter_map(|(lease, _)| lease)
}

/// The reason for a task whose attempt is suspended.
pub(super) fn suspension(view: SchedulerView<'_>, task: TaskId, state: &ResolvedState<'_>) -> Option<ReasonKind> {
    let mut leases = open_leases(state);
    let lease = leases.next()?;
    let note = view.suspension(task, lease)?;
    let cause = note.cause?;
    let holder = &record_of(view, lease.to)?.capacity;

    let mut why = why_suspended(cause, holder);
    if let Some(copy) = leases.find(|copy| view.suspension(task, copy).is_none())
        && let Some(record) = record_of(view, copy.to)
    {
        why.push_str(&format!("; a copy runs on {}", record.capacity.name.replace(char::is_control, " ")));
    }

    Some(ReasonKind::Suspended {
        device: holder.name.clone(),
        by: cause.to_string(),
        why,
        since_ms: note.since_wall_ms,
    })
}

/// How long a running attempt was suspended earlier.
pub(super) fn suspended_for(view: SchedulerView<'_>, task: TaskId, state: &ResolvedState<'_>) -> TimeSpan {
    let note =
        open_leases(state).find_map(|lease| AttemptNote::of(&record_of(view, lease.to)?.capacity, task, lease.epoch));
    note.map_or(TimeSpan::ZERO, |note| note.suspended_for)
}

/// The note for a task whose attempts have been suspended. For an attempt that still runs, only the total is known.
pub(super) fn past_suspensions(view: SchedulerView<'_>, task: TaskId, record: &FactRecord) -> Option<ReasonKind> {
    let state = record.resolve();
    let name =
        |device: DeviceId| record_of(view, device).map_or_else(|| device.to_string(), |it| it.capacity.name.clone());

    let mut suspensions = Vec::new();
    for fact in record.facts() {
        if let Fact::Closed(closed) = fact
            && let LeaseEnd::Finished(outcome) = &closed.close
            && closed.epoch > state.floor
        {
            for past in AttemptPhases::suspensions_of(outcome) {
                PastSuspension::new(&name(closed.by), &past.why, past.length_ms()).add_to(&mut suspensions);
            }
        }
    }

    let total = suspended_for(view, task, &state);
    if let Some(lease) = open_leases(&state).next().filter(|_| total > TimeSpan::ZERO) {
        PastSuspension::new(&name(lease.to), "", total.as_ms()).add_to(&mut suspensions);
    }
    (!suspensions.is_empty()).then_some(ReasonKind::WasSuspended { suspensions })
}

/// The reason for an open command that has had to start over more than once, through no fault of its own.
pub(super) fn lost_work(view: SchedulerView<'_>, record: &FactRecord, spec: &TaskSpec) -> Option<ReasonKind> {
    let state = record.resolve();
    let starts_over = spec.task_type == CommandPayload::TASK_TYPE && !is_replica(spec) && !has_checkpoints(spec);
    if !starts_over || state.settled.is_some() || state.cancel_asked {
        return None;
    }

    let is_active = matches!(state.status(), Status::Assigned | Status::Running);
    let mut ended = attempt_leases(record);
    ended.retain(|lease| {
        let is_of_this_round = lease.epoch > state.floor;
        let goes_on = is_active && state.lease == Some(lease);
        is_of_this_round && lease.copy_of.is_none() && !goes_on
    });

    let mut losses = Vec::new();
    for lease in &ended {
        let Some(holder) = record_of(view, lease.to) else { continue };
        let end = close_of(lease, record).map(|closed| &closed.close);
        if let Some(why) = why_lost(end, &holder.capacity) {
            losses.push((holder.capacity.name.clone(), why));
        }
    }

    let times = losses.len();
    let (device, why) = losses.pop()?;
    let why = why.replace(char::is_control, " ");
    (times >= LOSSES_REPORTED_MIN).then_some(ReasonKind::LostWork { times: times as u32, device, why })
}

/// Why a lease with this end has lost its work; `None` if it had done no work, or the command failed by itself.
fn why_lost(end: Option<&LeaseEnd>, holder: &Capacity) -> Option<String> {
    match end {
        None | Some(LeaseEnd::Released(ReleaseReason::Superseded)) => Some("the device went offline".to_owned()),
        Some(LeaseEnd::Released(ReleaseReason::Refused { .. } | ReleaseReason::Stale)) => None,
        Some(LeaseEnd::Released(ReleaseReason::Drained)) => Some(why_given_back(holder).to_owned()),
        Some(LeaseEnd::Released(why)) => Some(AttemptEnd::from(*why).words().to_owned()),
        Some(LeaseEnd::Finished(outcome)) => {
            let (_, message) = outcome.error.as_ref()?;
            (outcome.device_fault() == Some(DeviceFault::Killed)).then(|| message.clone())
        }
    }
}

/// The facts do not say why a device has given a command back, but its record does while the cause lasts.
fn why_given_back(holder: &Capacity) -> &str {
    if holder.blocked.contains(&Blocked::Paused) {
        return "the device was paused";
    }
    if holder.memory_available_bytes.is_some_and(|free| free < memory_floor_bytes(holder)) {
        return "the device is short of memory";
    }
    let detail = [Blocked::Policy, Blocked::Draining].iter().find_map(|by| holder.blocked_why.get(by));
    detail.map_or("the device stopped accepting work", String::as_str)
}
