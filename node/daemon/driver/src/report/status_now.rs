//! Determines a task's status from its facts and live information, and why the task does not continue. Every command
//! that shows a task uses this.

use super::device_notes::{stopped_worker, with_notes};
use super::interruptions::suspension;
use super::stopping_replicas::stop_wait;
use crate::handle::restart_drain::fits_after_restart;
use crate::report::record_of;
use rc_node_base::units::show_size;
use rc_node_model::command::software_notes::software_wait;
use rc_node_model::reasons::{CodedReason, DelayedStep, ReasonKind, nearest_words};
use rc_scheduler::reservation::{Reservation, ReservationNote};
use rc_scheduler::service::{ReplicaId, listed_replicas};
use rc_scheduler::{
    Blocked, Capacity, ClockTimes, DelayCause, DeviceFault, DeviceId, DeviceWait, ExplanationRow, Fact, FactRecord,
    LiveState, Liveness, Reason, RerunCause, ResolvedState, SchedulerView, Status, TaskId, TaskSpec, TaskTraits,
    UnmetRequirement, dependency_groups, why_it_waits,
};

/// The time in which a coordinator decides about a failed attempt.
const DECISION_MS: u64 = 2_000;

/// The status of a task, with a reason.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct StatusNow {
    pub(super) status: Status,
    pub(super) reason: Option<Reason>,
    pub(super) detail: Option<String>,
    pub(super) cause: Option<CodedReason>,
}

impl StatusNow {
    pub(super) const fn plain(status: Status) -> Self {
        Self { status, reason: None, detail: None, cause: None }
    }

    pub(super) fn waits(status: Status, reason: Reason, cause: ReasonKind) -> Self {
        Self { reason: Some(reason), ..Self::plain(status).or_note(|| Some(cause)) }
    }

    /// Adds a reason, unless there is one.
    pub(super) fn or_note(self, note: impl FnOnce() -> Option<ReasonKind>) -> Self {
        if self.cause.is_some() {
            return self;
        }
        let cause = note().map(CodedReason::from);
        Self { detail: cause.as_ref().map(|cause| cause.text().to_owned()), cause, ..self }
    }

    /// Adds a reason. If there already is one, the note becomes the second reason.
    pub(super) fn and_note(mut self, note: Option<ReasonKind>) -> Self {
        let Some(note) = note else { return self };
        match self.cause.take() {
            Some(first) => Self { cause: Some(first.and_also(note)), ..self },
            None => self.or_note(|| Some(note)),
        }
    }
}

/// The current status.
pub(super) fn of(
    view: SchedulerView<'_>,
    id: TaskId,
    record: &FactRecord,
    live: Option<&LiveState>,
    spec: Option<&TaskSpec>,
    now: ClockTimes,
) -> StatusNow {
    let state = record.resolve();
    let status_now = by_facts(
        view,
        id,
        record,
        live,
        spec,
        || backoff(id, &state, spec, now),
        |spec| with_notes(view, spec, view.rows(id, spec, record)),
    );

    if let Some(waiting) = waiting_for_rerun(&state, &status_now, now) {
        return waiting;
    }
    if status_now.reason.is_none()
        && let Some(spec) = spec
        && let Some(note) = held_up(view, id, spec)
    {
        return StatusNow::plain(status_now.status).or_note(|| Some(note));
    }
    status_now
}

/// The status of a task whose attempt has asked for a device with a program, if the usual one would mislead.
///
/// The coordinator records a final failure at once. A task that is still open after that time waits for another attempt,
/// whatever its retry policy says.
fn waiting_for_rerun(state: &ResolvedState<'_>, usual: &StatusNow, now: ClockTimes) -> Option<StatusNow> {
    use RerunCause::{AwaitsProgram, MissingInPipeline, MissingProgram, Placeholder};

    if state.status() != Status::Retrying {
        return None;
    }

    let (_, outcome) = state.failure()?;
    let cause = outcome.cause()?;
    let has_waited = now.wall_ms.saturating_sub(outcome.finished_wall_ms) > DECISION_MS;
    let seems_to_run = usual.status == Status::Running && has_waited;
    let blames_speed = usual.cause.as_ref().is_some_and(|it| matches!(it.kind(), ReasonKind::BusyMayBeSooner));

    let why = match cause {
        AwaitsProgram | Placeholder | MissingProgram | MissingInPipeline if seems_to_run || blames_speed => {
            ReasonKind::WaitsForProgram
        }
        _ if seems_to_run => ReasonKind::NotAcceptedYet,
        _ => return None,
    };
    Some(StatusNow::waits(Status::Retrying, Reason::Resources, why))
}

/// The note for a late command that no other device may take over.
fn held_up(view: SchedulerView<'_>, id: TaskId, spec: &TaskSpec) -> Option<ReasonKind> {
    let delay = view.delay(id)?;
    let step = match delay.cause {
        DelayCause::Silence => DelayedStep::Answer,
        DelayCause::Input => DelayedStep::Input,
        DelayCause::Results => DelayedStep::Results,
        _ => DelayedStep::Run,
    };
    let device = record_of(view, delay.device)?.capacity.name.clone();
    let grant = TaskTraits::of(spec).grant.map(|grant| grant.word().to_owned());
    Some(ReasonKind::HeldUp { device, waits_for: step, seconds: delay.time.as_ms() / 1_000, grant })
}

/// Whether this device has declared another one offline.
fn is_offline(view: SchedulerView<'_>, device: DeviceId) -> bool {
    view.peers().any(|peer| peer.device == device && peer.liveness == Liveness::Offline)
}

fn is_online(view: SchedulerView<'_>, device: DeviceId) -> bool {
    view.peers().any(|peer| peer.device == device && peer.liveness == Liveness::Online)
}

/// Returns whether live information belongs to an attempt that still counts.
pub(super) fn is_current(state: &ResolvedState<'_>, live: &LiveState) -> bool {
    [state.lease, state.copy].into_iter().flatten().any(|lease| lease.epoch == live.epoch)
}

/// Like [`of`], but without a clock. `pause` returns the status of a task that waits after a failed attempt. `rows` is
/// only called if the task waits for a device.
pub(super) fn by_facts(
    view: SchedulerView<'_>,
    id: TaskId,
    record: &FactRecord,
    live: Option<&LiveState>,
    spec: Option<&TaskSpec>,
    pause: impl FnOnce() -> Option<StatusNow>,
    rows: impl FnOnce(&TaskSpec) -> Vec<ExplanationRow>,
) -> StatusNow {
    let state = record.resolve();
    let status = state.status();
    let offline_holder = match state.lease {
        Some(lease) if status == Status::Assigned && state.copy.is_none() && is_offline(view, lease.to) => {
            Some(lease.to)
        }
        _ => None,
    };
    let unplaced = || match spec {
        Some(spec) => unplaced_status(view, spec, status, offline_holder, &rows(spec)),
        None => StatusNow::plain(status),
    };

    match status {
        Status::Pending | Status::Queued => {
            waiting_for_dependencies(record, spec).or_else(|| waiting_for_data(view, &state)).unwrap_or_else(unplaced)
        }
        // No retry follows, but the task is shown as running until its coordinator has recorded the failure.
        Status::Retrying if is_last(&state, spec) => StatusNow::plain(Status::Running),
        Status::Retrying => pause().unwrap_or_else(unplaced),
        Status::Assigned if offline_holder.is_some() => unplaced(),
        Status::Assigned if let Some(cause) = suspension(view, id, &state) => {
            StatusNow::plain(Status::Running).or_note(|| Some(cause))
        }
        Status::Assigned => assigned_status(view, &state, live, spec),
        status => StatusNow::plain(status),
    }
}

/// The status of a task that needs a device. `offline_holder` is set if the task has a lease on an offline device.
fn unplaced_status(
    view: SchedulerView<'_>,
    spec: &TaskSpec,
    status: Status,
    offline_holder: Option<DeviceId>,
    rows: &[ExplanationRow],
) -> StatusNow {
    if let Some(status_now) = all_devices_left(view, spec, rows) {
        return status_now;
    }
    if status != Status::Retrying
        && let Some(cause) = lack_of_room_everywhere(view, spec, rows)
    {
        return StatusNow::waits(Status::Queued, Reason::Resources, cause);
    }

    match offline_holder {
        Some(device) => went_offline(view, spec, device, rows),
        None => waiting_for_device(view, spec, status, rows),
    }
}

/// The status of a task with a lease, whose attempt may not have started yet.
fn assigned_status(
    view: SchedulerView<'_>,
    state: &ResolvedState<'_>,
    live: Option<&LiveState>,
    spec: Option<&TaskSpec>,
) -> StatusNow {
    let live = live.filter(|live| is_current(state, live));
    let has_started = live.is_some_and(|live| live.started_wall_ms.is_some());

    let status_now = StatusNow::plain(if has_started { Status::Running } else { Status::Assigned })
        .or_note(|| Some(ReasonKind::Transfer { message: live?.transfer()?.to_owned() }));
    if has_started {
        return status_now;
    }
    status_now.or_note(|| lack_of_room_at_holder(view, spec?, state.lease?.to))
}

/// Why a task has not started on the device that holds its lease, if that device has queued tasks.
fn lack_of_room_at_holder(view: SchedulerView<'_>, spec: &TaskSpec, holder: DeviceId) -> Option<ReasonKind> {
    if record_of(view, holder)?.queued_tasks == 0 {
        return None;
    }
    lack_of_room(view, spec, holder)
}

/// Why the first suitable device has no room for a task; `None` if any suitable device has room.
fn lack_of_room_everywhere(view: SchedulerView<'_>, spec: &TaskSpec, rows: &[ExplanationRow]) -> Option<ReasonKind> {
    let mut suitable = rows.iter().filter(|row| may_wait_there(row));
    let cause = lack_of_room(view, spec, suitable.next()?.device)?;
    suitable.all(|row| lack_of_room(view, spec, row.device).is_some()).then_some(cause)
}

/// The services and reservations that keep a task from starting on a device.
fn lack_of_room(view: SchedulerView<'_>, spec: &TaskSpec, device: DeviceId) -> Option<ReasonKind> {
    let rc_scheduler::DeviceRecord { capacity, active_tasks, queued_tasks, .. } = record_of(view, device)?;

    let other_replicas = listed_replicas(capacity).filter(|(id, _)| Some(*id) != ReplicaId::of(spec));
    let services: Vec<_> = other_replicas.map(|(id, _)| id.service).collect();
    // The replicas of services take all slots of the device.
    if services.len() >= capacity.max_concurrent_tasks.max(1) as usize {
        let unmet = vec![ReasonKind::HeldByServices { services: services.join(", ") }.into()];
        return Some(ReasonKind::ClosestDevice { device: capacity.name.clone(), unmet });
    }

    if spec.requirements.exclusive && *active_tasks > 0 && *queued_tasks > 0 {
        return Some(ReasonKind::WaitsToBeAlone { device: capacity.name.clone() });
    }

    reserved_by_others(spec, capacity)
}

/// The memory or the cores of a device, if other tasks have reserved so much that this task's reservation does not fit.
fn reserved_by_others(spec: &TaskSpec, capacity: &Capacity) -> Option<ReasonKind> {
    let note = ReservationNote::of(capacity)?;
    let wanted = Reservation::of(spec);

    let (resource, reserved, total) = if is_overbooked(wanted.memory_bytes, note.all.memory_bytes, note.budget_bytes) {
        ("memory", show_size(note.all.memory_bytes), show_size(note.budget_bytes))
    } else if let Some(total_milli) = capacity.cpu_cores_milli.map(u64::from)
        && is_overbooked(wanted.cores_milli, note.all.cores_milli, total_milli)
    {
        ("cores", show_cores(note.all.cores_milli), show_cores(total_milli))
    } else {
        return None;
    };

    Some(ReasonKind::WaitsForRoom {
        device: capacity.name.clone(),
        resource: resource.to_owned(),
        reserved,
        total,
        task_count: note.tasks,
    })
}

const fn is_overbooked(wanted: u64, reserved: u64, total: u64) -> bool {
    wanted > 0 && reserved > 0 && wanted.saturating_add(reserved) > total
}

fn show_cores(milli: u64) -> String {
    (milli as f64 / 1_000.0).to_string()
}

/// The status of a task that waits for its dependencies.
pub(super) fn waiting_for_dependencies(record: &FactRecord, spec: Option<&TaskSpec>) -> Option<StatusNow> {
    let has_ended = |dep: &TaskId| record.facts().any(|fact| matches!(fact, Fact::DepDone(done) if done.dep == *dep));
    // When all tasks of a group have ended, a single fact under the first one's id records it.
    let open = dependency_groups(spec?).into_iter().filter(|group| !group.tasks.first().is_some_and(has_ended));
    let missing: Vec<_> = open.flat_map(|group| group.tasks).map(|task| task.to_string()).collect();
    if missing.is_empty() {
        return None;
    }
    Some(StatusNow::waits(Status::Pending, Reason::WaitingDependency, ReasonKind::WaitsForTasks { tasks: missing }))
}

/// The status of a task that waits for a device with its data.
fn waiting_for_data(view: SchedulerView<'_>, state: &ResolvedState<'_>) -> Option<StatusNow> {
    let outcome = state.data_wait()?;
    let (_, message) = outcome.error.as_ref()?;
    let is_away = |device| device != view.me() && !is_online(view, device) && !view.members().has_left(device);
    if !outcome.data_on().all(is_away) {
        return None;
    }

    Some(StatusNow::waits(
        Status::Queued,
        Reason::NotEnoughReplicas,
        ReasonKind::WaitsForData { message: message.clone() },
    ))
}

/// The status of a task that waits for a device: queued if a suitable one exists, otherwise pending.
pub(super) fn waiting_for_device(
    view: SchedulerView<'_>,
    spec: &TaskSpec,
    status: Status,
    rows: &[ExplanationRow],
) -> StatusNow {
    let unless_retrying = |other| if status == Status::Retrying { status } else { other };
    if let Some(cause) = volume_wait(rows) {
        return StatusNow::waits(unless_retrying(Status::Queued), Reason::Resources, cause);
    }

    let fit = rows.iter().filter(|row| may_wait_there(row)).count();
    if fit > 0 {
        // A device with a free slot may not have been asked yet, may be emptying itself for an exclusive task, or may
        // be slow.
        let has_slot = |row: &&ExplanationRow| row.unmet.is_empty() && row.active_tasks < row.max_concurrent_tasks;
        let free = rows.iter().filter(has_slot).count();
        let detail = Some(why_it_waits(fit, free).to_owned());
        let cause = Some(DeviceWait::of(fit, free).into());
        return StatusNow { status: unless_retrying(Status::Queued), reason: Some(Reason::Resources), detail, cause };
    }

    if let Some(cause) = stop_wait(view, spec, rows) {
        return StatusNow::waits(unless_retrying(Status::Queued), Reason::Resources, cause);
    }

    match software_wait(rows) {
        Some(cause @ ReasonKind::PreparingSoftware { .. }) => {
            return StatusNow::waits(unless_retrying(Status::Queued), Reason::Resources, cause);
        }
        Some(cause) => return StatusNow::waits(unless_retrying(Status::Pending), Reason::NoEligibleDevice, cause),
        None => {}
    }

    if let Some(cause) = stopped_worker(view, spec, rows) {
        return StatusNow::waits(unless_retrying(Status::Pending), Reason::NoEligibleDevice, cause);
    }

    match nearest_words(rows) {
        Some((reason, detail)) => {
            let cause = CodedReason::closest_device(rows);
            let status = if fits_after_restart(rows) { Status::Queued } else { Status::Pending };
            StatusNow { status: unless_retrying(status), reason: Some(reason), detail: Some(detail), cause }
        }
        None => StatusNow::plain(status),
    }
}

/// The cause if a task waits for its volume: another command has it, it moves, or its device is away.
fn volume_wait(rows: &[ExplanationRow]) -> Option<ReasonKind> {
    // If a device fits, the volume is not missing, and the task waits for it only if another command is using it.
    if let Some(suitable) = rows.iter().find(|row| may_wait_there(row)) {
        let user = suitable.unmet.iter().find_map(UnmetRequirement::volume_user)?;
        return Some(ReasonKind::VolumeInUse { user });
    }

    let mut unmet = rows.iter().filter(|row| fits_except_for_volume(row)).flat_map(|row| &row.unmet);
    let name = unmet.find_map(UnmetRequirement::missing_volume)?;
    Some(ReasonKind::WaitsForData {
        message: format!("waits for the volume {name}; `rc-node volume ls` shows where it is"),
    })
}

fn fits_except_for_volume(row: &ExplanationRow) -> bool {
    row.unmet.iter().all(|unmet| is_busy(unmet) || unmet.missing_volume().is_some())
}

/// The status of a task that may only run on devices that have left. It fails within seconds. A device that was
/// forgotten and has come back still has a row, and does not count as one that has left.
fn all_devices_left(view: SchedulerView<'_>, spec: &TaskSpec, rows: &[ExplanationRow]) -> Option<StatusNow> {
    let only = &spec.requirements.only_devices;
    let has_left = |device: &DeviceId| view.members().has_left(*device) && rows.iter().all(|row| row.device != *device);
    (!only.is_empty() && only.iter().all(has_left))
        .then(|| StatusNow::waits(Status::Pending, Reason::NoEligibleDevice, ReasonKind::DevicesLeft))
}

/// The status of a task whose device went offline before it reported an end.
fn went_offline(view: SchedulerView<'_>, spec: &TaskSpec, device: DeviceId, rows: &[ExplanationRow]) -> StatusNow {
    let named_row = rows.iter().find(|row| row.device == device && !row.name.is_empty());
    let name = named_row.map_or_else(|| device.to_string(), |row| row.name.clone());

    if rows.iter().any(|row| row.device != device && may_wait_there(row)) {
        return StatusNow::waits(Status::Queued, Reason::Resources, ReasonKind::Reassigning { device: name });
    }
    if software_wait(rows).is_some() {
        return waiting_for_device(view, spec, Status::Pending, rows);
    }
    StatusNow::waits(Status::Pending, Reason::NoEligibleDevice, ReasonKind::Stranded { device: name })
}

/// Whether the only obstacle on this device is its current load, which will end.
fn may_wait_there(row: &ExplanationRow) -> bool {
    row.unmet.iter().all(is_busy)
}

const fn is_busy(unmet: &UnmetRequirement) -> bool {
    matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Busy, .. })
}

/// Returns whether the current attempt has failed, and no further attempt will follow it.
pub(super) fn is_last(state: &ResolvedState<'_>, spec: Option<&TaskSpec>) -> bool {
    let (Some((_, outcome)), Some(lease), Some(spec)) = (state.failure(), state.lease, spec) else { return false };
    let is_final = outcome.error.as_ref().is_some_and(|(class, _)| !spec.retry.retries(*class))
        || outcome.is_over_own_limit()
        || lease.attempt > spec.retry.max_retries;
    // Such an attempt has not started, because only other devices have its program. The task goes to one of them.
    let awaits_program = outcome.cause() == Some(RerunCause::AwaitsProgram);
    let awaits_version = outcome.cause() == Some(RerunCause::RejectedPayload);
    // A killed task usually starts again, whatever its retry policy.
    is_final && !awaits_program && !awaits_version && outcome.device_fault() != Some(DeviceFault::Killed)
}

/// The status of a task that waits before its next attempt.
fn backoff(id: TaskId, state: &ResolvedState<'_>, spec: Option<&TaskSpec>, now: ClockTimes) -> Option<StatusNow> {
    let (_, outcome) = state.failure()?;
    let attempt = state.lease?.attempt;
    let until_ms = outcome.finished_wall_ms.saturating_add(spec?.retry.delay(id, attempt).as_ms());
    // The wall clock is precise enough for display; the coordinator uses its own clock.
    let left_ms = until_ms.checked_sub(now.wall_ms).filter(|ms| *ms > 0)?;

    let error = outcome.error.as_ref().map(|(class, message)| format!("{class}: {message}"));
    let cause = ReasonKind::RetryIn { attempt, error, seconds: left_ms.div_ceil(1000) };
    Some(StatusNow::waits(Status::Retrying, Reason::BackoffUntil, cause))
}
