//! Builds the timeline of a job: a lane for each device, with a bar for each attempt.
//!
//! The times of an attempt are in its task's record, and reading a record may take a request to another device. A job can
//! have a million tasks, so the timeline reads a sample. A uniform sample would miss the tasks that a user looks for, such
//! as the one that failed. So the tasks are first sorted into classes by their status, which the batch knows without the
//! records. Each class has a sample of its own, and each sampled task has a *weight*: the number of tasks it stands for.
//!
//! For example, a batch has 100,000 tasks, of which one failed and one was retried. The timeline reads these two with the
//! weight 1, and 1,000 of the others with a weight of about 100. The search for the job's bottleneck multiplies times by
//! weights, so its sums are still about right.
//!
//! A lost attempt has no end in its record, and one that still fetches files has no start. Such an attempt is placed after
//! the last attempt that its device is known to have finished before.

mod slots;

use super::Job;
use super::overview::sample;
use crate::aliases::REPEATED_GROUP;
use crate::handle::NodeApi;
use crate::jobs::JobOperations;
use crate::operations::concurrently::each;
use rc_node_base::calendar::timestamp::parse_rfc3339;
use rc_node_base::clock;
use rc_node_driver::attempts::attempt_phases::AttemptPhases;
use rc_node_model::api::{
    DeviceNames, TimelineAttempt, TimelineLane, TimelineState, TimelineSuspension, TimelineView, extra_name,
};
use rc_node_model::command::software_notes::{SoftwareNote, software_of, software_permission};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reasons::{AttemptEnd, CodedReason, ReasonKind};
use rc_node_model::reports::{AttemptReport, TaskReport};
use rc_node_model::states::{DeviceState, OpenAttempt};
use rc_scheduler::{DeviceId, ErrorClass, Status, TaskId};
use slots::JobDemands;
use std::collections::{BTreeMap, BTreeSet};

/// A value for each class of tasks.
#[derive(Default)]
struct ByClass<T> {
    completed: T,
    /// The tasks that have failed or were retried.
    unusual: T,
    running: T,
    waiting: T,
}

/// The most records that are read.
const READ_LIMITS: ByClass<usize> = ByClass { completed: 1_000, unusual: 300, running: 200, waiting: 10 };

/// The tasks to read, with their weights. `unusual` has the tasks whose status does not show that they failed or were retried.
fn choose(tasks: &[(TaskId, Option<Status>)], unusual: &BTreeSet<TaskId>) -> Vec<(TaskId, usize)> {
    let mut classes = ByClass::<Vec<TaskId>>::default();
    for (at, (task, status)) in tasks.iter().enumerate() {
        let class = match status {
            _ if unusual.contains(task) => &mut classes.unusual,
            // The status of a command of `map` is unknown, but the newest commands are the ones that run.
            None if at + READ_LIMITS.running >= tasks.len() => &mut classes.running,
            None | Some(Status::Completed) => &mut classes.completed,
            Some(Status::Failed | Status::Timeout | Status::Retrying) => &mut classes.unusual,
            Some(Status::Pending | Status::Queued) => &mut classes.waiting,
            Some(_) => &mut classes.running,
        };
        class.push(*task);
    }

    sample(&classes.completed, READ_LIMITS.completed)
        .chain(sample(&classes.unusual, READ_LIMITS.unusual))
        .chain(sample(&classes.running, READ_LIMITS.running))
        .chain(sample(&classes.waiting, READ_LIMITS.waiting))
        .collect()
}

/// The state of an attempt. `None` for a lease that waits for a slot, or that was given back.
fn state_of(task: &TaskReport, attempt: &AttemptReport) -> Option<TimelineState> {
    let outcome = attempt.outcome.as_str();
    if OpenAttempt::goes_on(outcome) {
        return match task.cause.as_ref().map(CodedReason::kind) {
            Some(ReasonKind::Stranded { .. } | ReasonKind::Reassigning { .. }) => Some(TimelineState::Lost),
            Some(ReasonKind::Transfer { .. }) if attempt.started_wall_ms.is_none() => Some(TimelineState::Fetching),
            _ => attempt.started_wall_ms.map(|_| TimelineState::Running),
        };
    }
    match (ErrorClass::from_word(outcome), AttemptEnd::from_outcome(outcome)) {
        (Some(ErrorClass::Preempted), _) => Some(TimelineState::Stopped),
        (Some(_), _) => Some(TimelineState::Failed),
        (_, Some(AttemptEnd::Lost | AttemptEnd::Crashed)) => Some(TimelineState::Lost),
        _ => attempt.finished_wall_ms.map(|_| TimelineState::Completed),
    }
}

/// The suspension in which an attempt is now.
fn current_suspension(task: &TaskReport, attempt: &AttemptReport, now_ms: u64) -> Option<TimelineSuspension> {
    let ReasonKind::Suspended { why, since_ms, .. } = task.cause.as_ref()?.kind() else { return None };
    let is_meant = task.device == Some(attempt.device) && OpenAttempt::goes_on(&attempt.outcome);
    is_meant.then(|| TimelineSuspension::new(*since_ms, now_ms, why.clone()))
}

/// Sorts the attempts of weighted tasks into lanes.
fn lanes_of(tasks: &[(TaskReport, usize)], now_ms: u64) -> BTreeMap<DeviceId, TimelineLane> {
    let mut lanes: BTreeMap<_, TimelineLane> = BTreeMap::new();
    let mut untimed = Vec::new();
    for (task, weight) in tasks {
        let begun: Vec<_> = task.attempts.iter().filter_map(|it| Some((it, state_of(task, it)?))).collect();
        for (at, (attempt, state)) in begun.iter().enumerate() {
            let lane = lanes.entry(attempt.device).or_default();
            let outcome = if task.decided == Some(attempt.epoch) { task.outcome.as_ref() } else { None };
            let phases = outcome.map(AttemptPhases::of).unwrap_or_default();
            lane.installations.extend(phases.installed);

            let mut shown = TimelineAttempt::default();
            shown.task_id = task.id.to_string();
            shown.name = extra_name(task);
            shown.state = *state;
            shown.repeated = at > 0;
            shown.weight = *weight;
            shown.fetch_ms = phases.fetch_ms;
            shown.store_ms = phases.store_ms;
            shown.suspensions = phases.suspensions;
            shown.suspensions.extend(current_suspension(task, attempt, now_ms));
            match attempt.started_wall_ms.filter(|ms| *ms > 0 && *state != TimelineState::Lost) {
                Some(from_ms) => {
                    shown.from_ms = from_ms;
                    shown.to_ms = attempt.finished_wall_ms.unwrap_or(now_ms).max(from_ms);
                    lane.attempts.push(shown);
                }
                None => {
                    shown.from_ms = attempt.started_wall_ms.unwrap_or(0).max(task.submitted_wall_ms);
                    let next_ms = begun[at + 1..].iter().find_map(|(next, _)| next.started_wall_ms);
                    untimed.push((attempt.device, shown, next_ms.unwrap_or(now_ms)));
                }
            }
        }
    }

    for (device, mut shown, before_ms) in untimed {
        let attempts = &mut lanes.entry(device).or_default().attempts;
        shown.from_ms = attempts.iter().map(|it| it.to_ms).filter(|ms| *ms < before_ms).fold(shown.from_ms, u64::max);
        shown.to_ms = if shown.state == TimelineState::Fetching { now_ms.max(shown.from_ms) } else { shown.from_ms };
        attempts.push(shown);
    }
    lanes
}

impl<N: NodeApi> JobOperations<'_, N> {
    /// The timeline of the job that `id` means.
    pub async fn job_timeline(&self, id: &str) -> Result<TimelineView, ApiProblem> {
        let job = Job::load(self.cluster, self.cluster.resolve_batch(id).await?).await?;
        let view = &job.view;
        let mut unusual: BTreeSet<_> = job.reported_tasks().collect();
        if let Some(node) = self.cluster.node().driver_handle() {
            unusual.extend(node.aliases().group(REPEATED_GROUP).await);
        }

        let chosen = choose(&job.tasks(self.cluster).await?, &unusual);
        let read = |(task, weight)| async move {
            let report = self.cluster.node().task(task).await.ok()?;
            Some((TaskReport { payload: rc_scheduler::Bytes::default(), ..report }, weight))
        };
        let tasks: Vec<_> = each(chosen.into_iter(), read).await.into_iter().flatten().collect();
        let peers = self.cluster.node().peers().await?;
        let names = self.cluster.names().await;

        let now_ms = clock::now().wall_ms;
        let mut lanes = lanes_of(&tasks, now_ms);
        let attempts = || lanes.values().flat_map(|lane| &lane.attempts);
        let submitted_ms = view.submitted_at.as_deref().and_then(parse_rfc3339).unwrap_or(now_ms);
        let from_ms = attempts().map(|it| it.from_ms).filter(|ms| *ms > 0).fold(submitted_ms, u64::min);
        let ends = attempts().map(|it| it.to_ms.saturating_add(it.store_ms));
        let to_ms = ends.fold(if view.is_over() { from_ms } else { now_ms }, u64::max);

        let open = tasks.iter().filter(|(task, _)| !task.status.is_terminal());
        let software: BTreeSet<_> = open.filter_map(|(task, _)| software_of(task.spec.as_ref()?)).collect();
        for peer in &peers {
            let lane = lanes.entry(peer.id).or_default();
            lane.offline = !peer.me && !DeviceState::answers(peer.state);
            let note = |id| SoftwareNote::decode(peer.record.as_ref()?.capacity.notes.get(&software_permission(id))?);
            if !lane.offline && software.iter().any(|id| matches!(note(id), Some(SoftwareNote::Preparing(_)))) {
                lane.installations.insert([from_ms, now_ms]);
            }
        }

        let mut timeline = TimelineView::default();
        timeline.from_ms = from_ms;
        timeline.to_ms = to_ms;
        for (device, mut lane) in lanes {
            lane.device = names.name(device);
            lane.installations.retain(|[_, end_ms]| *end_ms > from_ms);
            lane.attempts.sort_by_key(|attempt| attempt.from_ms.saturating_sub(attempt.fetch_ms));
            timeline.lanes.push(lane);
        }
        timeline.lanes.sort_by(|a, b| a.device.cmp(&b.device));
        timeline.limit = timeline.find_limit();
        if let Some(demands) = JobDemands::of(&tasks, job.parallel_max()) {
            demands.apply(&mut timeline, &peers, &names);
        }
        let open = tasks.iter().map(|(task, _)| task).filter(|task| !task.status.is_terminal());
        timeline.suspended = open.clone().filter_map(|task| task.cause.as_ref()?.suspension()).collect();
        let is_idle = open.clone().all(|task| task.status != Status::Running);
        timeline.waits = open.filter(|_| is_idle).find_map(|task| Some(task.cause.as_ref()?.text().to_owned()));
        Ok(timeline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_job_costs_few_records_and_its_rare_failures_are_among_them() {
        let id = |number: u128| TaskId(number.to_be_bytes());
        let status = |number| if number == 77_777 { Status::Failed } else { Status::Completed };
        let tasks: Vec<_> = (0..100_000).map(|number| (id(number), Some(status(number)))).collect();
        let chosen = choose(&tasks, &[id(4_242)].into());

        assert_eq!((chosen.len(), chosen.iter().map(|(_, weight)| weight).sum()), (1_002, tasks.len()));
        assert!(chosen.contains(&(id(77_777), 1)) && chosen.contains(&(id(4_242), 1)));
        let odd = chosen[50..750].iter().filter(|(task, _)| task.0[15] % 2 == 1).count();
        assert!((300..400).contains(&odd), "two devices that take turns get {odd} of 700");
    }
}
