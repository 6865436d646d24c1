//! Tasks in answers: accepted, in a list, in detail, and with their history.

use super::command_line::command_line;
use super::{CheckpointView, DeviceNames, ErrorView, UsageView};
use crate::command::inline_files::{INPUTS_FIELD, InlineFiles};
use crate::command::payload::CommandPayload;
use crate::job::JobRef;
use crate::log_event::AttemptProgress;
use crate::reasons::{CodedReason, ReasonKind};
use crate::reports::{AttemptReport, HistoryRow, TaskReport};
use crate::task::metadata::TaskMetadata;
use crate::task::request::requirements::RequirementsRequest;
use crate::task::trace::{self, TaskTrace};
use rc_node_base::calendar::timestamp::{known, rfc3339};
use rc_scheduler::Status;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, value::RawValue};

/// A task's W3C trace id in hexadecimal.
fn trace_id(report: &TaskReport) -> String {
    TaskTrace::of(report.id, report.spec.as_ref()).id.to_string()
}

/// The status for a filter word; `success` is an older name for `completed`.
#[must_use]
pub fn status_filter(word: &str) -> Option<Status> {
    let word = word.to_ascii_lowercase();
    Status::from_word(if word == "success" { "completed" } else { &word })
}

/// The answer to a submitted task.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the field names are clear")]
pub struct AcceptedView {
    pub task_id: String,
    pub status: String,
    /// Number of devices that have stored it on disk.
    pub acks: usize,
    pub ack_devices: Vec<String>,
    /// Number of devices that are online; only given if a single device has stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub devices_up: Option<usize>,
    /// The device that it was placed on, if that happened before the answer.
    pub placement: Option<PlacementView>,
    pub trace_id: String,
    /// The value of the `traceresponse` header, if the answer is about this task alone.
    #[serde(skip)]
    pub traceresponse: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The reason with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
}

/// The device that a task was placed on.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PlacementView {
    /// The device's name.
    pub device: String,
    /// The device's id.
    pub device_id: String,
}

/// A task in a list.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the field names are clear")]
pub struct TaskView {
    pub task_id: String,
    pub task_type: Option<String>,
    #[serde(default)]
    pub name: Option<String>,
    /// The command line or expression that the task runs, if it has one and it is known here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    pub status: String,
    pub reason: Option<String>,
    pub detail: Option<String>,
    /// The reason with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
    pub device: Option<String>,
    pub device_id: Option<String>,
    pub priority: Option<String>,
    /// The submitter: the given name, or the device that accepted the task.
    #[serde(default)]
    pub submitter: Option<String>,
    pub attempt: Option<u32>,
    pub progress: Option<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress_text: Option<String>,
    /// Only for a task that asks for checkpoints and may run again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<CheckpointView>,
    pub submitted_at: Option<String>,
    pub started_at: Option<String>,
    pub finished_at: Option<String>,
    pub error: Option<ErrorView>,
    pub disks: u32,
    pub trace_id: String,
}

/// A task in detail.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the field names are clear")]
pub struct TaskDetail {
    pub task_id: String,
    pub task_type: Option<String>,
    pub status: String,
    pub reason: Option<String>,
    pub detail: Option<String>,
    /// The reason with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
    pub device: Option<String>,
    pub device_id: Option<String>,
    pub acceptor: Option<String>,
    pub acceptor_id: Option<String>,
    pub attempts: Vec<AttemptView>,
    pub error: Option<ErrorView>,
    pub progress: Option<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress_text: Option<String>,
    /// Only for a task that asks for checkpoints and may run again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<CheckpointView>,
    /// Resources that the running attempt uses, as reported by its device.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_usage: Option<UsageView>,
    pub disks: u32,
    pub submitted_at: Option<String>,
    pub trace_id: String,
    pub priority: Option<String>,
    /// The submitter: the given name, or the device that accepted the task.
    #[serde(default)]
    pub submitter: Option<String>,
    pub requirements: Value,
    pub retry: Value,
    pub required_permissions: Vec<String>,
    pub idempotency_key: Option<String>,
    /// An attempt that takes far longer than others of its type may get a copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub speculative: bool,
    /// Tasks that it depends on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// The batch or flow that it belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<BatchPlaceView>,
    /// Name, labels, metadata, batch and sandbox, as they were given.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub extra: Option<Box<RawValue>>,
    #[cfg_attr(test, schemars(with = "Option<serde_json::Value>"))]
    pub payload: Option<Box<RawValue>>,
}

/// A task's place in its batch.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BatchPlaceView {
    /// The batch's id.
    pub batch_id: String,
    /// Index in the batch, from 0; in a large batch, in the task's part.
    pub index: u32,
    /// Number of tasks in that batch or part, with the barriers of a flow.
    pub of: u32,
}

/// One attempt, with its lease.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the field names are clear")]
pub struct AttemptView {
    pub epoch: u64,
    pub attempt: u32,
    pub device: String,
    pub device_id: String,
    pub guardian: String,
    pub started_at: Option<String>,
    pub finished_at: Option<String>,
    pub outcome: String,
    /// How it ended, if it has neither a result nor an error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
    pub late: bool,
    /// For a copy of a slow attempt: the epoch of that attempt's lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beside: Option<u64>,
}

/// The answer to a cancelled or retried task.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "the field names are clear")]
pub struct CancelledView {
    pub task_id: String,
    pub status: String,
}

/// One fact of a task's history.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistoryView {
    /// `submitted`, `leased`, …; or `lost` for an attempt whose end was never reported.
    pub fact: String,
    /// Time by the clock of the device that wrote the fact: for submissions and ends of attempts; for a lease, once the
    /// attempt has ended, the time of its start.
    #[serde(default)]
    pub at: Option<String>,
    /// The name of the device that wrote the fact, or whose attempt was lost.
    pub device: Option<String>,
    /// The id of that device.
    pub device_id: Option<String>,
    /// The device that the task was placed on.
    #[serde(default)]
    pub to: Option<String>,
    /// The id of that device.
    #[serde(default)]
    pub to_id: Option<String>,
    /// The epoch of the lease that the fact is about.
    pub epoch: Option<u64>,
    /// The attempt that the fact is about.
    #[serde(default)]
    pub attempt: Option<u32>,
    /// Details as text.
    pub text: String,
    /// The details with a code, in plain words; without the device in `to`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
    /// Whether another lease or end took precedence.
    pub superseded: bool,
}

/// The name that the submitter gave the task.
#[must_use]
pub fn extra_name(report: &TaskReport) -> Option<String> {
    TaskMetadata::of(report.spec.as_ref()?).name.read()
}

fn submitter(report: &TaskReport, names: &dyn DeviceNames) -> Option<String> {
    let given = report.spec.as_ref().and_then(|spec| spec.submitter.clone());
    given.or_else(|| report.acceptor.map(|device| names.name(device)))
}

fn error(report: &TaskReport) -> Option<ErrorView> {
    let (class, message) = report.error.as_ref()?;
    Some(ErrorView { class: class.word().to_owned(), message: message.clone() })
}

fn submitted_at(report: &TaskReport) -> Option<String> {
    known(report.submitted_wall_ms)
}

fn raw(bytes: &[u8]) -> Option<Box<RawValue>> {
    serde_json::from_slice(bytes).ok()
}

impl TaskReport {
    /// The files inside the payload of a command, and the payload without them.
    #[doc(hidden)]
    #[must_use]
    pub fn inline_inputs(&self) -> Option<(InlineFiles, Box<RawValue>)> {
        self.spec.as_ref().filter(|spec| spec.task_type == CommandPayload::TASK_TYPE)?;
        InlineFiles::split(&self.payload, INPUTS_FIELD)
    }
}

/// The reason of a task. That of a named `map` ends with the command's files, which its name does not show.
fn cause_with_files(report: &TaskReport) -> Option<CodedReason> {
    let files = report.spec.as_ref().and_then(|spec| Some(JobRef::of(spec).labels().map_files()?.to_owned()));
    match (report.cause.clone(), files.map(|files| ReasonKind::ForFiles { files })) {
        (Some(cause), Some(files)) => Some(cause.and_also(files)),
        (cause, files) => cause.or(files.map(CodedReason::from)),
    }
}

impl TaskView {
    /// Converts a task for a list.
    #[must_use]
    pub fn new(report: &TaskReport, names: &dyn DeviceNames) -> Self {
        let counts = report.attempt();
        let spec = report.spec.as_ref();
        Self {
            task_id: report.id.to_string(),
            task_type: spec.map(|spec| spec.task_type.clone()),
            name: extra_name(report),
            command: spec.and_then(|spec| command_line(spec, &report.payload)),
            status: report.status.word().to_owned(),
            reason: report.reason.map(|reason| reason.word().to_owned()),
            detail: report.detail.clone(),
            cause: cause_with_files(report),
            device: report.device.map(|device| names.name(device)),
            device_id: report.device.map(|device| device.to_string()),
            priority: spec.map(|spec| spec.priority.word().to_owned()),
            submitter: submitter(report, names),
            attempt: counts.map(|attempt| attempt.attempt),
            progress: report.progress,
            progress_text: report.progress_text.clone(),
            checkpoint: None,
            submitted_at: submitted_at(report),
            started_at: counts.and_then(|a| a.started_wall_ms).and_then(known),
            finished_at: counts.and_then(|a| a.finished_wall_ms).and_then(known),
            error: error(report),
            disks: report.disks,
            trace_id: trace_id(report),
        }
    }
}

impl TaskDetail {
    /// Converts a task with all details.
    #[must_use]
    pub fn new(report: &TaskReport, names: &dyn DeviceNames) -> Self {
        let spec = report.spec.as_ref();
        let requirements = spec.map(|spec| {
            let name = |device| names.name(device);
            RequirementsRequest::describe(spec, &name)
        });
        Self {
            task_id: report.id.to_string(),
            task_type: spec.map(|spec| spec.task_type.clone()),
            status: report.status.word().to_owned(),
            reason: report.reason.map(|reason| reason.word().to_owned()),
            detail: report.detail.clone(),
            cause: report.cause.clone(),
            device: report.device.map(|device| names.name(device)),
            device_id: report.device.map(|device| device.to_string()),
            acceptor: report.acceptor.map(|device| names.name(device)),
            acceptor_id: report.acceptor.map(|device| device.to_string()),
            attempts: report.attempts.iter().map(|attempt| AttemptView::new(attempt, names)).collect(),
            error: error(report),
            progress: report.progress,
            progress_text: report.progress_text.clone(),
            checkpoint: None,
            resource_usage: report.outcome.as_ref().and_then(UsageView::of_outcome),
            disks: report.disks,
            submitted_at: submitted_at(report),
            trace_id: trace_id(report),
            priority: spec.map(|spec| spec.priority.word().to_owned()),
            submitter: submitter(report, names),
            requirements: serde_json::to_value(requirements).unwrap_or_default(),
            retry: spec.map(|spec| retry(&spec.retry)).unwrap_or_default(),
            required_permissions: spec
                .map(|spec| crate::conventions::granted(&spec.required_permissions))
                .unwrap_or_default(),
            idempotency_key: spec.and_then(|spec| spec.idempotency_key.clone()),
            speculative: spec.is_some_and(|spec| spec.speculative),
            after: spec.map(|spec| spec.after.iter().map(ToString::to_string).collect()).unwrap_or_default(),
            batch: spec.and_then(|spec| spec.batch).map(|place| BatchPlaceView {
                batch_id: place.batch.whole().to_string(),
                index: place.index,
                of: place.of,
            }),
            extra: spec.and_then(|spec| raw(&trace::split(&spec.extra).0)),
            payload: report.inline_inputs().map(|(_, rest)| rest).or_else(|| raw(&report.payload)),
        }
    }
}

impl TaskDetail {
    /// Adds the live state that the device running the task reported.
    #[must_use]
    pub fn with_live(mut self, state: Option<AttemptProgress>) -> Self {
        let Some(state) = state else { return self };
        // A device without a record of the task may not know yet that it runs.
        Status::Running.word().clone_into(&mut self.status);
        self.progress = state.percent.or(self.progress);
        // The text of a wait is the task's reason already.
        let is_news = |text: &String| !text.is_empty() && self.detail.as_ref() != Some(text);
        self.progress_text = Some(state.text.clone()).filter(is_news).or(self.progress_text);
        self.resource_usage = UsageView::of(&state);
        self
    }
}

fn retry(policy: &rc_scheduler::RetryPolicy) -> Value {
    let seconds = |span: rc_scheduler::TimeSpan| Value::from(span.0 as f64 / 1_000_000.0);
    let mut map = Map::new();
    map.insert("max_retries".into(), policy.max_retries.into());
    map.insert("backoff_strategy".into(), policy.backoff.word().into());
    map.insert("base_delay".into(), seconds(policy.base_delay));
    map.insert("max_delay".into(), seconds(policy.max_delay));
    map.insert("crash_limit".into(), policy.crash_limit.into());
    if let Some(classes) = &policy.retry_on {
        let words = classes.iter().map(|class| Value::from(class.word()));
        map.insert("retry_on".into(), words.collect());
    }
    Value::Object(map)
}

impl AttemptView {
    fn new(attempt: &AttemptReport, names: &dyn DeviceNames) -> Self {
        Self {
            epoch: attempt.epoch.0,
            attempt: attempt.attempt,
            device: names.name(attempt.device),
            device_id: attempt.device.to_string(),
            guardian: names.name(attempt.guardian),
            started_at: attempt.started_wall_ms.and_then(known),
            finished_at: attempt.finished_wall_ms.and_then(known),
            outcome: attempt.outcome.clone(),
            cause: CodedReason::of_outcome(&attempt.outcome),
            late: attempt.late,
            beside: attempt.beside.map(|epoch| epoch.0),
        }
    }
}

impl HistoryView {
    /// Converts one fact.
    #[must_use]
    pub fn new(row: &HistoryRow, names: &dyn DeviceNames) -> Self {
        Self {
            fact: row.fact.to_owned(),
            at: row.at_wall_ms.map(rfc3339),
            device: row.by.map(|device| names.name(device)),
            device_id: row.by.map(|device| device.to_string()),
            to: row.to.map(|device| names.name(device)),
            to_id: row.to.map(|device| device.to_string()),
            epoch: row.epoch.map(|epoch| epoch.0),
            attempt: row.attempt,
            text: match row.to {
                Some(to) => format!("to {}: {}", names.name(to), row.text),
                None => row.text.clone(),
            },
            cause: row.cause.clone(),
            superseded: row.superseded,
        }
    }
}
