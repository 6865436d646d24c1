//! Schedules in requests and answers.

use crate::reasons::CodedReason;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// A request to store a schedule.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, schemars(rename = "ScheduleRequest"))]
#[non_exhaustive]
pub struct NewSchedule {
    /// Its name; a schedule of the same name is replaced.
    #[cfg_attr(test, schemars(length(min = 1, max = rc_node_base::names::NAME_CHARS_MAX)))]
    pub name: String,
    /// The due times, e.g. `0 2 * * *`, `@hourly`, `every 15m` or `at 2030-12-24 18:00`.
    pub when: String,
    /// The time zone, e.g. `Europe/Berlin`; without one, that of the device that is asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// `once` (default) or `skip`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missed: Option<String>,
    /// `skip` (default), `queue` or `replace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlap: Option<String>,
    /// A run is late if it has not ended this long after its due time: seconds, or a text such as `2h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1, max = crate::conventions::SECONDS_MAX)))]
    pub late: Option<f64>,
    /// The task of each run, as for `POST /v1/tasks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub task: Option<Box<RawValue>>,
    /// Or the flow of each run, with its variables in `set`, as for `POST /v1/flows`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub flow: Option<Box<RawValue>>,
}

/// A [`NewSchedule`] with only the fields that all versions know.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduleRequest {
    /// Its name; a schedule of the same name is replaced.
    pub name: String,
    /// The due times, e.g. `0 2 * * *`, `@hourly`, `every 15m` or `at 2030-12-24 18:00`.
    pub when: String,
    /// The time zone, e.g. `Europe/Berlin`; without one, that of the device that is asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// `once` (default) or `skip`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missed: Option<String>,
    /// `skip` (default), `queue` or `replace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlap: Option<String>,
    /// The task of each run, as for `POST /v1/tasks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<Box<RawValue>>,
    /// Or the flow of each run, with its variables in `set`, as for `POST /v1/flows`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow: Option<Box<RawValue>>,
}

impl From<ScheduleRequest> for NewSchedule {
    fn from(ScheduleRequest { name, when, zone, missed, overlap, task, flow }: ScheduleRequest) -> Self {
        Self { name, when, zone, missed, overlap, late: None, task, flow }
    }
}

/// The work of each run: either a task or a flow.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ScheduledWork {
    /// A task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<Box<RawValue>>,
    /// A flow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow: Option<Box<RawValue>>,
    /// The ids of the devices that it names, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub devices: BTreeMap<String, String>,
    /// The approvals of its commands with secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub approvals: Option<crate::command::secrets::ScheduleApprovals>,
}

/// A stored schedule.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScheduleView {
    /// Its name.
    pub name: String,
    /// The due times, in the spelling that every version reads.
    pub when: String,
    /// The time zone.
    pub zone: String,
    /// It submits nothing until it is resumed.
    pub paused: bool,
    /// Treatment of missed due times.
    pub missed: String,
    /// Treatment of a run that is still going when the next one is due.
    pub overlap: String,
    /// Seconds after its due time from which a run that has not ended is late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late: Option<f64>,
    /// The device that added it, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub added_by: Option<String>,
    /// When it was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub added_at: Option<String>,
    /// The trouble that it is in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<ScheduleTrouble>,
    /// An early release has stored it, and its commands follow other rules now. `doctor` says which.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outdated: bool,
    /// The work in short, for people.
    pub runs: String,
    /// The next due times, at most five.
    pub next: Vec<String>,
    /// The latest run.
    pub last: Option<ScheduleRunView>,
    /// The task of each run; left out in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub task: Option<Box<RawValue>>,
    /// The flow of each run; left out in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub flow: Option<Box<RawValue>>,
    /// The devices that have stored it, in the answer to a change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ack_devices: Vec<String>,
}

/// A due time and its run.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ScheduleRunView {
    /// The due time; `None` for a run that a user started.
    pub due_at: Option<String>,
    /// When it was submitted or skipped.
    pub at: Option<String>,
    /// The status of its task or flow; or `missed`, `skipped`, `refused`.
    pub status: String,
    /// The task, if it is a single one.
    pub task_id: Option<String>,
    /// The batch of a flow, or of a task that runs on each device.
    pub batch_id: Option<String>,
    /// The device that ran the task.
    pub device: Option<String>,
    /// Why there is no run, or why it failed.
    pub detail: Option<String>,
    /// Why its task waits, with a code and in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
    /// In the answer to a request for a run: this one was still going, so no other was started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_going: bool,
}

/// A run that is late, was missed or has failed. The trouble is over when a later run has completed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ScheduleTrouble {
    /// `late`, `missed` or `failed`.
    pub kind: String,
    /// The trouble and its cause in plain words.
    pub detail: String,
    /// The due time of the run.
    pub due_at: Option<String>,
    /// Its task, if it is a single one.
    pub task_id: Option<String>,
    /// Its batch otherwise.
    pub batch_id: Option<String>,
    /// The device that had its task.
    pub device: Option<String>,
}

impl ScheduleTrouble {
    /// The kind of a run that has not ended in time.
    pub const LATE: &str = "late";
    /// The kind of a due time without a run, or with one that no device took.
    pub const MISSED: &str = "missed";
    /// The kind of a run that has failed.
    pub const FAILED: &str = "failed";

    /// A trouble without a run.
    #[must_use]
    pub fn new(kind: &str, detail: String) -> Self {
        Self { kind: kind.to_owned(), detail, ..Self::default() }
    }

    /// The same trouble of a run.
    #[must_use]
    pub fn of_run(self, run: &ScheduleRunView) -> Self {
        let ScheduleRunView { due_at, task_id, batch_id, device, .. } = run.clone();
        Self { due_at, task_id, batch_id, device, ..self }
    }
}
