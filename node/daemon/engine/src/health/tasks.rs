//! Finds the jobs that have failed, the tasks that no device can run, and those whose checkpoints fail. Schedules and
//! services report their own tasks.

use super::dismissal::is_dismissed;
use super::maps;
use crate::handle::NodeApi;
use crate::jobs::Job;
use crate::operations::ClusterOperations;
use crate::operations::known_devices::KnownDevices;
use crate::operations::task_list::open_statuses;
use rc_node_base::clock;
use rc_node_model::api::{TaskView, TroubleKind, TroubleSeverity, TroubleView};
use rc_node_model::catalog::only_stores;
use rc_node_model::conventions::keeps_files;
use rc_node_model::health::trouble;
use rc_node_model::job::{JobId, JobRef};
use rc_node_model::problem::ApiProblem;
use rc_node_model::reasons::{ReasonKind, optional_words};
use rc_node_model::reports::{AttemptReport, TaskReport};
use rc_node_notify::TaskJob;
use rc_scheduler::service::is_replica;
use rc_scheduler::{ErrorClass, Reason, Status};

/// A failure is listed for this long.
const FRESH_MS: u64 = 24 * 3_600_000;
/// Tasks that are asked for at first, and when all of those may be fresh.
const FEW: u32 = 20;
const MANY: u32 = 1_000;
/// Most failed jobs, and most causes of waiting, with a trouble of their own.
const LISTED_MAX: usize = 10;
const NAME_CHARS_MAX: usize = 50;

pub(super) async fn troubles<N: NodeApi>(cluster: &ClusterOperations<N>) -> Result<Vec<TroubleView>, ApiProblem> {
    let names = cluster.names().await;
    let mut found = Vec::new();

    let failed = failed_tasks(cluster).await?;
    let mut jobs = groups(failed.iter(), JobId::of).into_iter();
    // A job that the user has dealt with takes no place in the list.
    let mut examined = jobs.by_ref().take(5 * LISTED_MAX);
    while found.len() < LISTED_MAX
        && let Some(tasks) = examined.next()
    {
        if is_dismissed(cluster, &tasks).await {
            continue;
        }
        let failed = failed_job(cluster, &tasks, &names, &found).await;
        found.extend(failed);
    }
    let rest = Vec::from_iter(jobs.flatten());
    let rest = failed_job(cluster, &rest, &names, &found).await;
    found.extend(rest);
    maps::add_waiting_results(cluster, &mut found).await?;

    let (mut open, _) = cluster.node().list(MANY, open_statuses()).await?;
    open.retain(|task| !only_stores(task) && !task.spec.as_ref().is_some_and(is_replica));
    add_retried(cluster, &open, &names, &mut found).await;
    let causes = groups(open.iter().filter(|task| is_stuck(task)), |task| task.cause.clone());
    found.extend(causes.iter().take(LISTED_MAX).map(|tasks| stuck(tasks, &names)));

    if let Some(node) = cluster.node().driver_handle() {
        let problems = node.checkpoints(&open, &names).await.into_iter().map(|checkpoint| checkpoint?.problem);
        found.extend(open.iter().zip(problems).filter_map(|(task, it)| Some(failing_checkpoints(task, &it?, &names))));
    }
    Ok(found)
}

pub(super) fn ended_ms(task: &TaskReport) -> u64 {
    task.attempt().and_then(|attempt| attempt.finished_wall_ms).unwrap_or(0).max(task.submitted_wall_ms)
}

fn is_reported(task: &TaskReport) -> bool {
    let job = task.spec.as_ref().map(|spec| TaskJob::of(task.id, spec));
    job.is_some_and(|job| job.schedule.is_none() && job.is_reported(ended_ms(task) - task.submitted_wall_ms))
}

/// The fresh failures that a notification would report, too.
pub(super) async fn failed_tasks<N: NodeApi>(cluster: &ClusterOperations<N>) -> Result<Vec<TaskReport>, ApiProblem> {
    let list = |limit| cluster.node().list(limit, vec![Status::Failed, Status::Timeout]);
    let is_fresh = |task: &TaskReport| clock::now().wall_ms.saturating_sub(ended_ms(task)) < FRESH_MS;
    let (mut tasks, _) = list(FEW).await?;
    if tasks.len() >= FEW as usize && tasks.iter().any(is_fresh) {
        (tasks, _) = list(MANY).await?;
    }

    tasks.retain(|task| is_fresh(task) && !only_stores(task) && is_reported(task));
    Ok(tasks)
}

/// The tasks with equal keys, in the order of the first of each. No group is empty.
pub(super) fn groups<'a, K: PartialEq>(
    tasks: impl Iterator<Item = &'a TaskReport>,
    key_of: impl Fn(&TaskReport) -> K,
) -> Vec<Vec<&'a TaskReport>> {
    let mut groups: Vec<(K, Vec<_>)> = Vec::new();
    for (key, task) in tasks.map(|task| (key_of(task), task)) {
        match groups.iter_mut().find(|(other, _)| *other == key) {
            Some((_, group)) => group.push(task),
            None => groups.push((key, vec![task])),
        }
    }
    groups.into_iter().map(|(_, group)| group).collect()
}

pub(super) fn short(name: &str) -> String {
    match name.char_indices().nth(NAME_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &name[..end]),
        None => name.to_owned(),
    }
}

fn about(kind: TroubleKind, severity: TroubleSeverity, task: &TaskView, count: usize) -> TroubleView {
    let name = task.name.as_ref().or(task.command.as_ref()).or(task.task_type.as_ref()).unwrap_or(&task.task_id);
    let mut about = trouble(kind, severity, &short(name));
    about.task_id = Some(task.task_id.clone());
    about.count = Some(count);
    about
}

/// `None` if the results have arrived in another way, or the user has dealt with it. `newer` are the troubles of later
/// jobs.
async fn failed_job<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    tasks: &[&TaskReport],
    names: &KnownDevices,
    newer: &[TroubleView],
) -> Option<TroubleView> {
    tasks.iter().find(|task| !task.are_files_removed())?;
    let is_cause = |task: &&&TaskReport| !matches!(task.error, Some((ErrorClass::DependencyFailed, _)));
    let task = TaskView::new(tasks.iter().find(is_cause).unwrap_or(&tasks[0]), names);
    let mut job = about(TroubleKind::TaskFailed, TroubleSeverity::Failure, &task, tasks.len());
    job.key = Some(format!("{} {}", tasks[0].id, ended_ms(tasks[0])));
    job.at = task.finished_at;
    let cause = Vec::from_iter(task.device.into_iter().chain(task.error.map(|error| error.message))).join(": ");

    let batch_of = |task: &TaskReport| JobId::of(task).batch();
    if let Some(batch) = batch_of(tasks[0]).filter(|batch| tasks.iter().all(|task| batch_of(task) == Some(*batch)))
        && let Ok(loaded) = Job::load(cluster, batch).await
    {
        if loaded.has_replaced_failures() || maps::is_superseded(cluster, &loaded, newer).await {
            return None;
        }

        let no_retry = loaded.why_no_retry();
        let whole = loaded.view;
        // The report of a `map` with these failures may still be to come.
        let failed = if whole.failed > 0 { whole.failed } else { tasks.len() };
        job.no_retry = no_retry.is_some() || tasks[0].are_files_removed();
        job.name = short(&whole.name.or(whole.description).unwrap_or_else(|| batch.to_string()));
        job.batch_id = Some(whole.batch_id);
        job.count = Some(failed);
        job.total = Some(whole.total);
        let title = format!("{failed} of {} tasks of {} have failed", whole.total, job.name);
        return Some(job.saying(title, &cause, no_retry.unwrap_or_else(|| format!("see `rc-node show {batch}`"))));
    }

    let title = match tasks.len() - 1 {
        0 => format!("{} has failed", job.name),
        more => format!("{} and {more} more tasks have failed", job.name),
    };
    job.no_retry = tasks[0].are_files_removed()
        || tasks[0].spec.as_ref().is_some_and(|spec| !keeps_files(spec) || JobRef::of(spec).is_watch_command());
    let again = if job.no_retry { ", and type the command again; a retry would not write its files" } else { "" };
    Some(job.saying(title, &cause, format!("see `rc-node show {}`{again}", task.task_id)))
}

/// Keeps the trouble of a failed job as a note while its retry has no result yet.
async fn add_retried<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    open: &[TaskReport],
    names: &KnownDevices,
    found: &mut Vec<TroubleView>,
) {
    let has_failed = |task: &&TaskReport| {
        let has_error = |attempt: &AttemptReport| {
            ErrorClass::from_word(&attempt.outcome).is_some_and(|class| class != ErrorClass::Preempted)
        };
        task.attempts.iter().any(has_error) && !is_stuck(task) && is_reported(task)
    };
    for tasks in groups(open.iter().filter(has_failed), JobId::of).iter().take(LISTED_MAX) {
        let job = JobId::of(tasks[0]).batch();
        let mut note =
            about(TroubleKind::TaskFailed, TroubleSeverity::Note, &TaskView::new(tasks[0], names), tasks.len());
        note.batch_id = job.map(|job| job.to_string());
        let is_listed = job.is_some() && found.iter().any(|it| it.batch_id == note.batch_id);
        // Retries by the task's own policy have raised no alarm.
        if is_listed || !cluster.node().history(tasks[0].id).await.iter().flatten().any(|row| row.fact == "reopened") {
            continue;
        }

        if let Some(job) = job
            && let Ok(Job { view: whole, .. }) = Job::load(cluster, job).await
        {
            note.name = short(&whole.name.or(whole.description).unwrap_or(whole.batch_id));
        }
        let id = note.batch_id.clone().unwrap_or_else(|| tasks[0].id.to_string());
        note.key = Some(format!("retried {id}"));
        note.no_retry = true;
        let title = format!("{} has failed, and is being retried", note.name);
        found.push(note.saying(title, "", format!("`rc-node wait {id}` waits for the result")));
    }
}

fn is_stuck(task: &TaskReport) -> bool {
    let lasts =
        |kind: &ReasonKind| matches!(kind, ReasonKind::SoftwareUnavailable { .. } | ReasonKind::Stranded { .. });
    task.status == Status::Pending
        && (task.reason == Some(Reason::NoEligibleDevice) || task.cause.as_ref().is_some_and(|it| lasts(it.kind())))
}

fn stuck(tasks: &[&TaskReport], names: &KnownDevices) -> TroubleView {
    let task = TaskView::new(tasks[0], names);
    let mut stuck = about(TroubleKind::TaskStuck, TroubleSeverity::Warning, &task, tasks.len());
    stuck.key = Some(format!("waits {}", task.task_id));
    stuck.at = task.submitted_at.clone();

    let what = if tasks.len() > 1 { format!("{} tasks", tasks.len()) } else { stuck.name.clone() };
    let cause = optional_words(task.cause.as_ref(), task.detail.as_ref()).unwrap_or_default();
    stuck.saying(format!("no device can run {what}"), cause, format!("see `rc-node explain {}`", task.task_id))
}

fn failing_checkpoints(task: &TaskReport, problem: &str, names: &KnownDevices) -> TroubleView {
    let about = about(TroubleKind::CheckpointFailed, TroubleSeverity::Warning, &TaskView::new(task, names), 1);
    let title = format!("the checkpoints of {} fail", about.name);
    about.saying(title, problem, "until that is mended, the task loses its progress if its device stops")
}
