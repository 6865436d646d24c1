//! Explains why a task is where it is: from its facts, the devices' records, which devices are online, and whether its
//! attempt is known to have started. Nothing else is used, not even a clock, so two devices with the same view give the
//! same answer.

use super::device_notes::with_notes;
use super::status_now::StatusNow;
use super::{attempts, error, status_now};
use rc_node_model::explanation::{DecidedPlacement, TaskExplanation};
use rc_node_model::reasons::ReasonKind;
use rc_scheduler::{
    ErrorClass, FactRecord, LiveState, NewTask, Reason, ResolvedState, SchedulerView, Status, TaskId, TaskSpec,
};
use std::collections::BTreeMap;

/// The final status of each dependency, or `None` if no device knows that task. A dependency that is missing from the
/// map has not ended.
pub(crate) type DependencyEnds = BTreeMap<TaskId, Option<Status>>;

/// Explains an existing task; `None` if its specification is unknown.
pub(crate) fn explain(
    view: SchedulerView<'_>,
    task: TaskId,
    record: &FactRecord,
    live: Option<LiveState>,
) -> Option<TaskExplanation> {
    let spec = view.spec(task).cloned().or_else(|| super::spec_of(record))?;
    let mut explained = view.explain(task, &spec, record);
    explained.rows = with_notes(view, &spec, explained.rows);

    let state = record.resolve();
    let not_before = not_before(task, &state, &spec);
    // Without a clock it is unknown whether the pause after a failed attempt is over. So first find the status that the
    // task has once it is over.
    let after_pause = || None;
    let mut current =
        status_now::by_facts(view, task, record, live.as_ref(), Some(&spec), after_pause, |_| explained.rows.clone());
    // If the task would then only wait for room, the end of the pause is the more useful reason.
    if not_before.is_some() && current.reason == Some(Reason::Resources) {
        current.reason = Some(Reason::BackoffUntil);
        current.detail = None;
        current.cause = Some(ReasonKind::WaitsForRetry.into());
    }

    let has_started = current.status == Status::Running;
    Some(TaskExplanation {
        task: Some(task),
        task_type: spec.task_type.clone(),
        submitter: spec.submitter.clone(),
        accepted_by: state.submitted.map(|submitted| submitted.by),
        status: current.status,
        reason: current.reason,
        detail: current.detail,
        cause: current.cause,
        not_before_wall_ms: not_before,
        error: if state.is_reportable() { error(&state) } else { None },
        placed: placed(record, &state),
        // The start of an attempt is not a fact, and devices learn of it at different times, so it is part of the view.
        view_hash: explained.view_hash ^ u64::from(has_started),
        rows: explained.rows,
    })
}

/// Explains a planned task; `ended` has the results of the tasks it depends on.
pub(crate) fn plan(view: SchedulerView<'_>, task: &NewTask, ended: &DependencyEnds) -> TaskExplanation {
    let spec = &task.spec;
    let mut explained = view.plan(spec);
    explained.rows = with_notes(view, spec, explained.rows);

    let incomplete: Vec<_> =
        spec.after.iter().filter(|task| ended.get(*task) != Some(&Some(Status::Completed))).collect();
    let error = incomplete.iter().find_map(|task| dependency_error(**task, ended));

    let status_now = if error.is_some() {
        // The task would not be placed on any device.
        explained.rows.clear();
        StatusNow::plain(Status::Failed)
    } else if !incomplete.is_empty() {
        let tasks = incomplete.iter().map(|task| task.to_string()).collect();
        StatusNow::waits(Status::Pending, Reason::WaitingDependency, ReasonKind::WaitsForTasks { tasks })
    } else if !task.after_new.is_empty() {
        StatusNow::waits(Status::Pending, Reason::WaitingDependency, ReasonKind::WaitsForRequest)
    } else {
        status_now::waiting_for_device(view, spec, Status::Pending, &explained.rows)
    };

    TaskExplanation {
        task: None,
        task_type: spec.task_type.clone(),
        submitter: spec.submitter.clone(),
        accepted_by: None,
        status: status_now.status,
        reason: status_now.reason,
        detail: status_now.detail,
        cause: status_now.cause,
        not_before_wall_ms: None,
        error,
        placed: None,
        view_hash: explained.view_hash,
        rows: explained.rows,
    }
}

/// The error of a task whose dependency `task` has not completed; `None` if the dependency may still complete.
fn dependency_error(task: TaskId, ended: &DependencyEnds) -> Option<(ErrorClass, String)> {
    let message = match ended.get(&task)? {
        Some(status) => format!("dependency {task} did not complete: {status}"),
        None => format!("no device has a record of dependency {task}"),
    };
    Some((ErrorClass::DependencyFailed, message))
}

/// The end of the pause after the failed attempt.
fn not_before(task: TaskId, state: &ResolvedState<'_>, spec: &TaskSpec) -> Option<u64> {
    let (_, outcome) = state.failure()?;
    // A task with a failed attempt is not always `Retrying`: a copy of the attempt may still run. Then there is no pause.
    if state.status() != Status::Retrying {
        return None;
    }

    let will_retry = state.settled.is_none() && !status_now::is_last(state, Some(spec));
    let pause_ms = spec.retry.delay(task, state.lease?.attempt).as_ms();
    will_retry.then(|| outcome.finished_wall_ms.saturating_add(pause_ms))
}

/// The lease that counts: the one chosen as the result, otherwise the last.
fn placed(record: &FactRecord, state: &ResolvedState<'_>) -> Option<DecidedPlacement> {
    let all = attempts::attempts(record, state, None);
    let lease = record.decided_lease().or(state.lease.copied())?;
    let attempt = all.into_iter().find(|attempt| attempt.epoch == lease.epoch)?;
    Some(DecidedPlacement {
        device: lease.to,
        guardian: lease.by,
        epoch: lease.epoch,
        attempt: lease.attempt,
        score_ppm: lease.score_ppm,
        outcome: attempt.outcome,
    })
}
