//! Reads and writes the open tasks in which the cluster stores schedules, and the logs of their runs. No device runs such
//! a task, and cancelling it removes what it stores.

use crate::api::model::{
    AcceptedView, Invalid, SCHEDULE_KEPT_AS, SCHEDULE_LOG_KEPT_AS, ScheduledWork, TaskRequests, parse_tasks,
};
use crate::api::problem::Problem;
use crate::api::routes::submit::{accept, convert};
use crate::api::state::App;
use crate::node::api::NodeApi;
use crate::observe::reports::TaskReport;
use crate::plan::schedule::DueTimes;
use rc_scheduler::schedule::{Missed, Overlap};
use rc_scheduler::{BlobRef, PAYLOAD_BYTES_MAX, Status, TaskId, TaskSpec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Runs that a log keeps.
const RUNS_KEPT: usize = 30;

/// A schedule without its work.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Terms {
    /// Stays the same when the schedule changes, and is part of the idempotency key of each run.
    pub(super) id: String,
    pub(super) when: String,
    pub(super) zone: String,
    pub(super) missed: String,
    pub(super) overlap: String,
    /// Intervals begin here, in milliseconds since 1970.
    pub(super) begun_ms: u64,
    /// Due times up to this one do not count, in milliseconds since 1970.
    pub(super) after_ms: u64,
    #[serde(default)]
    pub(super) paused: bool,
    /// The work, for people.
    pub(super) what: String,
}

/// A stored schedule.
#[derive(Debug, Clone)]
pub(super) struct Schedule {
    pub(super) stored_as: TaskId,
    pub(super) name: String,
    pub(super) terms: Terms,
    /// The data that its work uses.
    pub(super) blobs: Vec<BlobRef>,
}

/// A due time that is done, or a run that a user started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Run {
    /// Milliseconds since 1970; `None` if a user started it.
    pub(super) due_ms: Option<u64>,
    /// When it was submitted or skipped.
    pub(super) at_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) task: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) batch: Option<String>,
    /// If there was no run: `missed`, `skipped` or `refused`, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) none: Option<(String, String)>,
}

/// The log of a schedule, as it is stored.
#[derive(Debug, Serialize, Deserialize)]
struct StoredLog {
    schedule: String,
    done_ms: u64,
    runs: Vec<Run>,
}

/// The log of a schedule. Two devices may have written at the same time, so it may be stored in several tasks.
#[derive(Debug, Clone, Default)]
pub(super) struct Log {
    /// The latest due time that is done, in milliseconds since 1970.
    pub(super) done_ms: u64,
    /// The latest runs, oldest first.
    pub(super) runs: Vec<Run>,
    pub(super) stored_as: Vec<TaskId>,
}

/// The name and the metadata of a task that only stores something, unless that was removed.
fn metadata<T: DeserializeOwned>(report: &TaskReport) -> Option<(String, T)> {
    #[derive(Deserialize)]
    struct Extra<T> {
        name: String,
        metadata: T,
    }
    let is_open = matches!(report.status, Status::Pending | Status::Queued);
    let spec = report.spec.as_ref().filter(|_| is_open)?;
    let extra: Extra<T> = serde_json::from_slice(&spec.extra).ok()?;
    Some((extra.name, extra.metadata))
}

/// The schedules in these tasks. Of several with one name, the newest counts.
pub(super) fn newest<'a>(reports: impl Iterator<Item = &'a TaskReport>) -> BTreeMap<String, Schedule> {
    let mut found: BTreeMap<String, Schedule> = BTreeMap::new();
    for report in reports {
        let Some((name, terms)) = metadata(report) else { continue };
        if found.get(&name).is_none_or(|other| other.stored_as < report.id) {
            let blobs = report.spec.as_ref().map_or_else(Vec::new, |spec: &TaskSpec| spec.blobs.clone());
            found.insert(name.clone(), Schedule { stored_as: report.id, name, terms, blobs });
        }
    }
    found
}

impl Terms {
    /// The due times.
    pub(super) fn due_times(&self) -> Result<DueTimes, Invalid> {
        DueTimes::read(&self.when, &self.zone, self.begun_ms)
    }

    /// A later version may know further words; then the default applies.
    pub(super) fn missed(&self) -> Missed {
        Missed::from_word(&self.missed).unwrap_or(Missed::Once)
    }

    pub(super) fn overlap(&self) -> Overlap {
        Overlap::from_word(&self.overlap).unwrap_or(Overlap::Skip)
    }
}

/// All schedules of the cluster, by name.
pub(super) async fn schedules<N: NodeApi>(app: &App<N>) -> Result<BTreeMap<String, Schedule>, Problem> {
    let (reports, _) = app.node().open_of(SCHEDULE_KEPT_AS.to_owned()).await?;
    Ok(newest(reports.iter()))
}

/// The work of a schedule.
pub(super) async fn work<N: NodeApi>(app: &App<N>, stored_as: TaskId) -> Result<ScheduledWork, Problem> {
    read_work(&app.node().task(stored_as).await?)
}

pub(super) fn read_work(report: &TaskReport) -> Result<ScheduledWork, Problem> {
    let read = serde_json::from_slice(&report.payload);
    Ok(read.map_err(|error| Invalid::new("schedule", format!("cannot be read: {error}")))?)
}

/// A task that stores something, as a request.
#[derive(Serialize)]
struct Keeper<'a, M> {
    task_type: &'a str,
    name: &'a str,
    metadata: M,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<&'a ScheduledWork>,
    blobs: Vec<String>,
}

async fn keep<N: NodeApi>(app: &App<N>, keeper: &Keeper<'_, impl Serialize>) -> Result<AcceptedView, Problem> {
    let request = serde_json::to_vec(keeper).map_err(|error| Invalid::new("schedule", error.to_string()))?;
    let TaskRequests::One(request) = parse_tasks(&request)? else {
        return Err(Invalid::new("schedule", "is a list").into());
    };
    let tasks = convert(app, vec![*request], &|error, _| error).await?;
    let stored = accept(app, tasks, None, None).await?.into_iter().next();
    stored.ok_or_else(|| Invalid::new("schedule", "was not stored").into())
}

/// Removes what these tasks store.
pub(super) async fn remove<N: NodeApi>(app: &App<N>, tasks: Vec<TaskId>) -> Result<(), Problem> {
    for task in tasks {
        app.node().cancel(task).await?;
    }
    Ok(())
}

/// Stores a schedule and removes older ones of its name.
pub(super) async fn store<N: NodeApi>(
    app: &App<N>,
    name: &str,
    terms: &Terms,
    work: &ScheduledWork,
    blobs: &[BlobRef],
) -> Result<AcceptedView, Problem> {
    let bytes = [&work.task, &work.flow].into_iter().flatten().map(|raw| raw.get().len()).sum::<usize>();
    if bytes > PAYLOAD_BYTES_MAX - 64 {
        let why = format!("its task or flow is {bytes} bytes long; the limit is {}", PAYLOAD_BYTES_MAX - 64);
        return Err(Invalid::too_large("schedule", why).into());
    }
    let (older, _) = app.node().open_of(SCHEDULE_KEPT_AS.to_owned()).await?;
    let blobs = blobs.iter().map(|blob| blob.hash.to_string()).collect();
    let keeper = Keeper { task_type: SCHEDULE_KEPT_AS, name, metadata: terms, payload: Some(work), blobs };
    let stored = keep(app, &keeper).await?;
    let is_older = |report: &&TaskReport| metadata::<Terms>(report).is_some_and(|(other, _)| other == name);
    remove(app, older.iter().filter(is_older).map(|report| report.id).collect()).await?;
    app.schedules_changed().notify_one();
    Ok(stored)
}

/// The logs of all schedules, by the schedule's id.
pub(super) async fn logs<N: NodeApi>(app: &App<N>) -> Result<BTreeMap<String, Log>, Problem> {
    let (reports, _) = app.node().open_of(SCHEDULE_LOG_KEPT_AS.to_owned()).await?;
    let mut logs: BTreeMap<String, Log> = BTreeMap::new();
    for report in &reports {
        let Some((_, stored)) = metadata::<StoredLog>(report) else { continue };
        let log = logs.entry(stored.schedule).or_default();
        log.done_ms = log.done_ms.max(stored.done_ms);
        log.runs.extend(stored.runs);
        log.stored_as.push(report.id);
    }
    logs.values_mut().for_each(Log::tidy);
    Ok(logs)
}

impl Log {
    /// Orders the runs, and drops repeated and old ones.
    fn tidy(&mut self) {
        self.runs.sort_by(|a, b| (a.at_ms, &a.task, &a.batch).cmp(&(b.at_ms, &b.task, &b.batch)));
        // Both sides of a split submit the same task.
        let mut seen = BTreeSet::new();
        self.runs.retain(|run| seen.insert((run.due_ms, run.task.clone(), run.batch.clone())));
        let old = self.runs.len().saturating_sub(RUNS_KEPT);
        self.runs.drain(..old);
    }

    /// Adds a run and stores the log.
    pub(super) async fn add<N: NodeApi>(mut self, app: &App<N>, schedule: &Schedule, run: Run) -> Result<(), Problem> {
        self.done_ms = self.done_ms.max(run.due_ms.unwrap_or(0));
        self.runs.push(run);
        self.tidy();
        let metadata = StoredLog { schedule: schedule.terms.id.clone(), done_ms: self.done_ms, runs: self.runs };
        let (task_type, name) = (SCHEDULE_LOG_KEPT_AS, schedule.name.as_str());
        keep(app, &Keeper { task_type, name, metadata, payload: None, blobs: Vec::new() }).await?;
        remove(app, self.stored_as).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_two_devices_wrote_becomes_one() {
        let run =
            |at_ms: u64| Run { due_ms: Some(at_ms), at_ms, task: Some(at_ms.to_string()), batch: None, none: None };
        let mut log = Log { runs: (0..25).chain(20..40).map(run).collect(), ..Log::default() };
        log.tidy();
        assert_eq!(log.runs, (10..40).map(run).collect::<Vec<_>>());
        log.runs.push(Run { at_ms: 99, ..run(39) });
        log.tidy();
        let last = log.runs.last().map(|run| run.at_ms);
        assert_eq!(last, Some(39), "the other side of a split submitted the same task later");
    }
}
