//! A `map` as one job of the cluster. The job is a batch of tasks that never run: its [head](MapHead), and then one
//! [report](MapProgress) after the other from the process that has the files. So every device can list and show it.
//!
//! The head is open while that process runs on a user's terminal, and cancelling it stops the process. For the files of
//! another device the process is a task, the *agent*, whose state counts instead.
//!
//! If results wait for `attach`, the last report stays open as a [hold](rc_scheduler::retention). It is then the `task_id`
//! of the [job](MapJobView), and cancelling it lets the retention begin.
//!
//! Each `retry --fresh` is stored as a further job, to which the last report of the run before it points.

use crate::api::{BatchView, InvalidRequest};
use crate::catalog::MAP_JOB_KEPT_AS;
use crate::reports::TaskReport;
use rc_node_base::units::show_duration;
use rc_scheduler::{BatchId, TaskId};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Most reports of a job: with its head, they fill a batch.
pub const REPORTS_MAX: u32 = 9_999;
/// Most commands that a report lists.
pub const LISTED_COMMANDS_MAX: usize = 150;
/// The kind of the worker process of an agent.
pub const AGENT_KIND: &str = "map";
/// The files in an agent's work directory: its program, and the pipes from and to its node.
pub const AGENT_FILES: [&str; 3] = [".rc-node", ".from-node", ".to-node"];

/// The directory in the data directory with the files of jobs, each named after its id.
pub const JOBS_DIR: &str = "map-jobs";
/// The extension of the file whose lock the process of a job holds. It has the latest [`MapProgress`].
pub const LOCK_EXTENSION: &str = "lock";

/// The devices with the number of their files, the busiest first.
#[must_use]
pub fn device_shares(devices: &BTreeMap<String, u32>) -> String {
    let mut devices = Vec::from_iter(devices);
    devices.sort_by_key(|(_, files)| std::cmp::Reverse(**files));
    Vec::from_iter(devices.iter().map(|(name, files)| format!("{name} {files}"))).join(", ")
}

/// How far a job is, in one line.
#[must_use]
pub fn summary(view: &BatchView, devices: &BTreeMap<String, u32>) -> String {
    let mut text = format!("{} of {} files done", view.completed, view.total);
    if !devices.is_empty() {
        text += &format!(" ({})", device_shares(devices));
    }
    for (count, word) in [(view.failed, "failed"), (view.cancelled, "cancelled")] {
        text.extend((count > 0).then(|| format!(", {count} {word}")));
    }
    let left = view.eta_seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    text + &left.map(|left| format!(", {} left", show_duration(left))).unwrap_or_default()
}

/// A request to begin a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct MapJobRequest {
    /// A name for people.
    #[cfg_attr(test, schemars(length(min = 1, max = crate::task::request::WORD_BYTES_MAX)))]
    pub name: Option<String>,
    /// The command line as it was typed.
    #[cfg_attr(test, schemars(length(max = crate::task::request::head::DESCRIPTION_BYTES_MAX)))]
    pub description: Option<String>,
    /// The id of the agent's task, if the job has one.
    pub agent: Option<String>,
    /// For `retry --fresh`, the id of the run whose failed files this one does again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mends: Option<String>,
}

/// The payload of the first task of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MapHead {
    /// The task of the agent.
    pub agent: Option<TaskId>,
    /// For `retry --fresh`, the id of the job with which the user has begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_run: Option<String>,
}

impl MapHead {
    /// The job that a run of `retry --fresh` belongs to, if this task is the head of such a run.
    #[must_use]
    pub fn first_run_of(head: &TaskReport) -> Option<BatchId> {
        head.spec.as_ref().filter(|spec| spec.task_type == MAP_JOB_KEPT_AS)?;
        serde_json::from_slice::<Self>(&head.payload).ok()?.first_run?.parse().ok()
    }
}

/// A report of the process that has the files. All numbers count files.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MapProgress {
    /// Its place among the reports of the job, from 1.
    #[cfg_attr(test, schemars(range(max = REPORTS_MAX)))]
    pub number: u32,
    /// All files that are known so far.
    pub total: u32,
    /// The files whose results are written, by this run or an earlier one.
    pub completed: u32,
    /// The files that have failed.
    pub failed: u32,
    /// The files whose commands are submitted.
    pub running: u32,
    /// The task of the oldest of those commands.
    pub oldest_task: Option<String>,
    /// The time left at the pace so far. The job's view has a better estimate.
    pub eta_seconds: Option<f64>,
    /// The number of files that a command gets, if that is more than one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files_each: Option<u32>,
    /// The completed files by the name of the device that did them.
    pub devices: BTreeMap<String, u32>,
    /// The attempts of its commands that do not count.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<BTreeMap<String, Value>>"))]
    pub repeated: Vec<crate::reasons::Repetition>,
    /// The suspensions of its commands.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<BTreeMap<String, Value>>"))]
    pub suspensions: Vec<crate::reasons::PastSuspension>,
    /// The first commands that have failed, and those that run on without the process.
    pub commands: Vec<ListedCommand>,
    /// The commands that were left to the cluster as a batch.
    pub detached: Option<DetachedCommands>,
    /// The highest number of a command that is not in that batch.
    pub last_attached: u32,
    /// The places before that command, from 0 and in order, which the first commands of the batch have.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub handed_over: Vec<u32>,
    /// The process has ended.
    pub is_last: bool,
    /// The label `map` of its commands, which all runs of one command in one directory share.
    pub label: Option<String>,
    /// The run takes over the files that earlier runs have left.
    pub resumes: bool,
    /// `--jobs`.
    pub jobs: Option<u16>,
    /// The id of the run of `retry --fresh` that has taken over the failed files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mended_by: Option<String>,
}

/// A command in a report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ListedCommand {
    /// Its place among the commands, from 0.
    pub index: u32,
    /// Its files, for people.
    pub name: String,
    /// The number of its files.
    pub files: u32,
    /// Its task, unless the failure was not that of a task.
    pub task_id: Option<String>,
    /// Why it has failed. Without this, the state of its task counts, and the numbers of the report lack its files.
    pub error: Option<String>,
}

/// The commands of a job that need no process any more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct DetachedCommands {
    /// Their batch.
    pub batch_id: String,
    /// The number of their files.
    pub files: u32,
}

/// The facts of a job that other batches do not have.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MapJobView {
    /// The job's id, which is that of a batch.
    pub batch_id: String,
    /// The device that has the files and gets the results, once it has begun.
    pub device: Option<String>,
    /// The task that is cancelled when the job is.
    pub task_id: String,
    /// The task is an agent, and has the output of the job.
    pub has_agent: bool,
    /// The newest report, as it was posted.
    #[cfg_attr(test, schemars(with = "BTreeMap<String, Value>"))]
    pub progress: MapProgress,
    /// The completed files by the name of the device that did them; beyond 500 detached commands, an estimate.
    pub devices: BTreeMap<String, u32>,
    /// The line that writes the results, while the cluster keeps any for `device`.
    pub attach_line: Option<String>,
    /// Why its failed files cannot be retried now.
    pub no_retry: Option<String>,
}

/// The field `map` of a command: in place of `argv`, the device runs an agent, which is its own program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AgentRequest {
    /// The absolute paths that the work names. The device's owner must have granted them.
    pub paths: Vec<String>,
    /// The work, which only the agent reads.
    pub work: Value,
}

impl AgentRequest {
    /// Reads the field.
    pub fn read(field: &Value) -> Result<Self, InvalidRequest> {
        let request = Self::deserialize(field).map_err(|error| InvalidRequest::new("map", error.to_string()))?;
        match request.paths.iter().find(|path| !path.starts_with('/') || path.contains('\0')) {
            Some(path) => Err(InvalidRequest::new("map.paths", format!("{path:?} is not an absolute path"))),
            None => Ok(request),
        }
    }
}

/// The standard input of an agent.
#[derive(Debug, Serialize, Deserialize)]
pub struct AgentStart {
    /// The work of its request.
    pub work: Value,
    /// The paths of the request, without links.
    pub paths: Vec<PathBuf>,
    /// All that the owner grants.
    pub granted: Vec<PathBuf>,
    /// Whether it may change those files.
    pub may_write: bool,
    /// A directory that outlasts the agent and the node.
    pub state_dir: PathBuf,
    /// The private variables of its commands.
    #[serde(default)]
    pub variables: Vec<(String, String)>,
    /// The disks that the node knows in the granted paths.
    #[serde(default)]
    pub disks: rc_node_base::disks::known_disks::DiskNotes,
}
