//! Explains why a task is where it is: from its facts, the devices' records, which devices are online, and whether its
//! attempt is known to have started. Nothing else is used, not even a clock, so two devices with the same view give the
//! same answer.

use super::status_now::StatusNow;
use super::{attempts, error, status_now};
use crate::software::driver::with_notes;
use rc_node_model::explanation::{DecidedPlacement, TaskExplanation};
use rc_node_model::reasons::ReasonKind;
use rc_scheduler::{
    ErrorClass, FactRecord, LiveState, NewTask, Reason, ResolvedState, SchedulerView, Status, TaskId, TaskSpec,
};
use std::collections::BTreeMap;

/// The results of the tasks that others depend on; `None` if no device knows the task. Tasks that are missing have not
/// ended.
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
    explained.rows = with_notes(view, explained.rows);
    let state = record.resolve();
    let not_before = not_before(task, &state, &spec);
    // Without a clock it is unknown whether the pause is over, so the time of its end is reported instead.
    let pause = || None;
    let rows = |_: &TaskSpec| explained.rows.clone();
    let mut status_now = status_now::by_facts(view, task, record, live.as_ref(), Some(&spec), pause, rows);

    if not_before.is_some() && status_now.reason == Some(Reason::Resources) {
        status_now.reason = Some(Reason::BackoffUntil);
        status_now.detail = None;
        status_now.cause = Some(ReasonKind::WaitsForRetry.into());
    }

    let has_begun = status_now.status == Status::Running;
    Some(TaskExplanation {
        task: Some(task),
        task_type: spec.task_type.clone(),
        submitter: spec.submitter.clone(),
        accepted_by: state.submitted.map(|submitted| submitted.by),
        status: status_now.status,
        reason: status_now.reason,
        detail: status_now.detail,
        cause: status_now.cause,
        not_before_wall_ms: not_before,
        error: if state.is_reportable() { error(&state) } else { None },
        placed: placed(record, &state),
        // The start of an attempt is not a fact, and devices learn of it at different times, so it is part of the view.
        view_hash: explained.view_hash ^ u64::from(has_begun),
        rows: explained.rows,
    })
}

/// Explains a planned task; `ended` has the results of the tasks it depends on.
pub(crate) fn plan(view: SchedulerView<'_>, task: &NewTask, ended: &DependencyEnds) -> TaskExplanation {
    let spec = &task.spec;
    let mut explained = view.plan(spec);
    explained.rows = with_notes(view, explained.rows);
    let missing = spec.after.iter().filter(|task| ended.get(*task) != Some(&Some(Status::Completed)));
    let missing = TaskSpec { after: missing.copied().collect(), ..TaskSpec::idempotent() };
    let lost = missing.after.iter().find_map(|task| Some((task, ended.get(task)?)));

    let error = lost.map(|(task, end)| {
        let message = match end {
            Some(status) => format!("dependency {task} did not complete: {status}"),
            None => format!("no device has a record of dependency {task}"),
        };
        (ErrorClass::DependencyFailed, message)
    });

    let of_request = || StatusNow::waits(Status::Pending, Reason::WaitingDependency, ReasonKind::WaitsForRequest);
    let status_now = status_now::dependencies(&FactRecord::default(), Some(&missing))
        .or_else(|| (!task.after_new.is_empty()).then(of_request))
        .unwrap_or_else(|| status_now::waits(Status::Pending, &explained.rows));
    let fails = error.is_some();
    TaskExplanation {
        task: None,
        task_type: spec.task_type.clone(),
        submitter: spec.submitter.clone(),
        accepted_by: None,
        status: if fails { Status::Failed } else { status_now.status },
        reason: status_now.reason.filter(|_| !fails),
        detail: status_now.detail.filter(|_| !fails),
        cause: status_now.cause.filter(|_| !fails),
        not_before_wall_ms: None,
        error,
        placed: None,
        view_hash: explained.view_hash,
        // The task would go to none of them.
        rows: if fails { Vec::new() } else { explained.rows },
    }
}

/// The end of the pause after the failed attempt.
fn not_before(task: TaskId, state: &ResolvedState<'_>, spec: &TaskSpec) -> Option<u64> {
    // While a copy is still running, no new attempt follows.
    let (_, outcome) = state.failure()?;
    if state.status() != Status::Retrying {
        return None;
    }
    let again = state.settled.is_none() && !status_now::is_last(state, Some(spec));
    let pause = spec.retry.delay(task, state.lease?.attempt).as_ms();
    again.then(|| outcome.finished_wall_ms.saturating_add(pause))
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
