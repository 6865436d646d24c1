//! The result of a task. The device that ran the task wrote its body as JSON; unknown fields are ignored, because that
//! device may run another version.

use super::DeviceNames;
use crate::log_event::AttemptProgress;
use crate::reasons::CodedReason;
use crate::reports::TaskReport;
use rc_node_base::blobs::BodyBlobs;
use rc_node_base::calendar::timestamp::known;
use rc_scheduler::{AttemptOutcome, BlobRef};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The result object.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the field names are clear")]
pub struct ResultView {
    pub task_id: String,
    #[serde(default)]
    pub task_type: Option<String>,
    pub status: String,
    /// Number of disks that had stored the end when it was reported.
    pub disks: u32,
    /// The handler's result, byte for byte.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub result: Option<Box<RawValue>>,
    #[serde(default)]
    pub error: Option<ErrorView>,
    #[serde(default)]
    pub device: Option<String>,
    #[serde(default)]
    pub device_id: Option<String>,
    #[serde(default)]
    pub attempt: Option<u32>,
    #[serde(default)]
    pub epoch: Option<u64>,
    #[serde(default)]
    pub progress: Option<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress_text: Option<String>,
    #[serde(default)]
    pub resource_usage: Option<UsageView>,
    #[serde(default)]
    pub submitted_at: Option<String>,
    #[serde(default)]
    pub started_at: Option<String>,
    #[serde(default)]
    pub finished_at: Option<String>,
    #[serde(default)]
    pub stdout: Option<String>,
    #[serde(default)]
    pub stderr: Option<String>,
    /// The bytes of `stdout` in base64, if they are not UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stdout_base64: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stderr_base64: Option<String>,
    #[serde(default)]
    pub truncated: bool,
    /// The truncated ones among `result`, `stdout` and `stderr`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cut: Vec<String>,
    /// Files that the attempt left besides its result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<super::BlobView>"))]
    pub blobs: Vec<BlobRef>,
    /// Why the task does not run, while it waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The reason as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The reason with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
}

/// Why a task failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErrorView {
    /// The error class.
    pub class: String,
    /// The message for people.
    pub message: String,
}

/// Resources that an attempt used.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Usage"))]
pub struct UsageView {
    /// CPU time in user and system mode.
    #[serde(default)]
    pub cpu_seconds: Option<f64>,
    /// Peak memory in MiB.
    #[serde(default)]
    pub max_memory_mb: Option<f64>,
}

impl UsageView {
    /// The usage of an attempt that has ended; `None` if nothing is known.
    #[must_use]
    pub fn of_outcome(outcome: &AttemptOutcome) -> Option<Self> {
        body(outcome).resource_usage.filter(|usage| usage.cpu_seconds.or(usage.max_memory_mb).is_some())
    }

    /// The usage of a running attempt; `None` if nothing is known.
    pub(super) fn of(state: &AttemptProgress) -> Option<Self> {
        let cpu_seconds = state.cpu_micros.map(|us| us as f64 / 1e6);
        let max_memory_mb = state.memory_bytes_max.map(|bytes| (bytes / 10_000) as f64 / 100.0);
        (cpu_seconds.is_some() || max_memory_mb.is_some()).then_some(Self { cpu_seconds, max_memory_mb })
    }
}

/// The fields that the device that ran the task writes into [`AttemptOutcome::body`].
#[derive(Default, Deserialize)]
#[serde(default)]
struct OutcomeBody {
    result: Option<Box<RawValue>>,
    stdout: Option<String>,
    stderr: Option<String>,
    stdout_base64: Option<String>,
    stderr_base64: Option<String>,
    truncated: bool,
    cut: Vec<String>,
    resource_usage: Option<UsageView>,
}

impl ResultView {
    /// Converts the driver's report about a task, ended or not.
    #[must_use]
    pub fn new(report: &TaskReport, names: &dyn DeviceNames) -> Self {
        let counts = report.attempt();
        let outcome = report.outcome.as_ref();
        let body = outcome.map(body).unwrap_or_default();
        let refs = outcome.map(|outcome| BodyBlobs::of(&outcome.body)).unwrap_or_default();
        let started = outcome.map_or_else(|| counts.and_then(|a| a.started_wall_ms), |o| Some(o.started_wall_ms));
        let finished = outcome.map_or_else(|| counts.and_then(|a| a.finished_wall_ms), |o| Some(o.finished_wall_ms));
        let error = report.error.as_ref().or_else(|| outcome.and_then(|outcome| outcome.error.as_ref()));

        Self {
            task_id: report.id.to_string(),
            task_type: report.spec.as_ref().map(|spec| spec.task_type.clone()),
            status: report.status.word().to_owned(),
            disks: report.disks,
            result: body.result,
            error: error.map(|(class, message)| ErrorView { class: class.word().to_owned(), message: message.clone() }),
            device: report.device.map(|device| names.name(device)),
            device_id: report.device.map(|device| device.to_string()),
            attempt: counts.map(|attempt| attempt.attempt),
            epoch: counts.map(|attempt| attempt.epoch.0),
            progress: report.progress,
            progress_text: report.progress_text.clone(),
            resource_usage: body.resource_usage,
            submitted_at: known(report.submitted_wall_ms),
            started_at: started.and_then(known),
            finished_at: finished.and_then(known),
            stdout: body.stdout,
            stderr: body.stderr,
            stdout_base64: body.stdout_base64,
            stderr_base64: body.stderr_base64,
            truncated: body.truncated,
            cut: body.cut,
            blobs: refs.made,
            reason: report.reason.map(|reason| reason.word().to_owned()),
            detail: report.detail.clone(),
            cause: report.cause.clone(),
        }
    }
}

fn body(outcome: &AttemptOutcome) -> OutcomeBody {
    if outcome.body.is_empty() {
        return OutcomeBody::default();
    }
    serde_json::from_slice(&outcome.body).unwrap_or_default()
}
