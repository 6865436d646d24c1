//! Jobs in answers. A job is one thing that a user has started: a `map`, a batch, a flow, or a single task.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A job in a list.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct JobView {
    /// The id of its batch, or of the single task.
    pub id: String,
    /// `map`, `batch`, `flow` or `task`.
    pub kind: String,
    /// A name for people.
    pub name: Option<String>,
    /// The command as it was typed, or else the description, or else the command or type of its first task.
    pub command: Option<String>,
    /// The number of its tasks or files by status, as for a batch.
    pub by_status: BTreeMap<String, usize>,
    /// The number of its running tasks that are suspended.
    pub suspended: usize,
    /// The completed share, from 0 to 1; unknown for a single task that reports no progress.
    pub progress: Option<f64>,
    /// The estimated time left.
    pub eta_seconds: Option<f64>,
    /// The devices that work on it now; after its end, the devices of a sample of its tasks.
    pub devices: BTreeSet<String>,
    /// The time of its submission.
    pub submitted_at: Option<String>,
    /// For an ended job whose results are not written yet: the line that writes them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_line: Option<String>,
    /// The device on which that line has to run, if it is a `map`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_device: Option<String>,
}

/// Some of the cluster's jobs.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct JobOverview {
    /// The open ones first, and the newest first among them.
    pub jobs: Vec<JobView>,
    /// The list stops before the oldest job.
    pub is_cut: bool,
}

/// The work of each device on a job. Times are milliseconds since 1970, by the clock of that device.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct TimelineView {
    /// The submission of the job.
    pub from_ms: u64,
    /// The end of its last attempt, or now.
    pub to_ms: u64,
    /// All devices, by name.
    pub lanes: Vec<TimelineLane>,
    /// The bottleneck of the job, once a device has begun.
    pub limit: Option<super::JobLimit>,
    /// Why it waits, while it is open and none of its tasks runs.
    pub waits: Option<String>,
    /// Where and why its tasks are suspended now.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub suspended: BTreeSet<String>,
}

/// The work of one device on a job.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct TimelineLane {
    /// The device's name.
    pub device: String,
    /// Whether it is offline now.
    pub offline: bool,
    /// Whether it has taken part in the job, or could now.
    pub can_help: bool,
    /// An estimate of how many tasks of the job it would run at once.
    pub slots: u32,
    /// The start and the end of each installation of the job's software.
    pub installations: BTreeSet<[u64; 2]>,
    /// Its attempts in the order of their starts; a sample if the job has more than 1,000 tasks.
    pub attempts: Vec<TimelineAttempt>,
}

/// An attempt on a timeline.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct TimelineAttempt {
    /// Its task.
    pub task_id: String,
    /// The name of that task.
    pub name: Option<String>,
    /// Its state.
    pub state: TimelineState,
    /// The task has had an attempt before.
    pub repeated: bool,
    /// The start of its run. An attempt without recorded times has the last known activity of its device.
    pub from_ms: u64,
    /// The end of its run, or now.
    pub to_ms: u64,
    /// How long it has waited for its files before the run.
    pub fetch_ms: u64,
    /// How long it took to store and copy its results after the run.
    pub store_ms: u64,
    /// The number of attempts that it stands for.
    pub weight: usize,
    /// The times within its run in which it was suspended. Until it ends, only the current one is known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub suspensions: Vec<TimelineSuspension>,
}

impl TimelineAttempt {
    /// The length of its run without the suspensions.
    #[must_use]
    pub fn run_ms(&self) -> u64 {
        let whole = self.to_ms.saturating_sub(self.from_ms);
        self.suspensions.iter().map(TimelineSuspension::length_ms).fold(whole, u64::saturating_sub)
    }
}

/// A time in which an attempt was suspended.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct TimelineSuspension {
    /// Its start.
    pub from_ms: u64,
    /// Its end, or now.
    pub to_ms: u64,
    /// Its cause in words.
    pub why: String,
}

impl TimelineSuspension {
    /// A suspension between two times.
    #[must_use]
    pub fn new(from_ms: u64, to_ms: u64, why: String) -> Self {
        Self { from_ms, to_ms: to_ms.max(from_ms), why }
    }

    /// Its length.
    #[must_use]
    pub const fn length_ms(&self) -> u64 {
        self.to_ms.saturating_sub(self.from_ms)
    }
}

/// The state of an attempt on a timeline.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum TimelineState {
    Fetching,
    Running,
    Completed,
    Failed,
    Stopped,
    #[default]
    Lost,
}
