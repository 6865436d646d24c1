//! Events as lines of JSON.

use super::{DeviceNames, ErrorView};
use crate::event::{EventId, EventKind, EventRow};
use crate::reasons::{CodedReason, ReasonKind};
use rc_node_base::calendar::timestamp::rfc3339;
use rc_scheduler::CONFLICTING_FACTS;
use serde::{Deserialize, Serialize};

/// The event for a gap in the list.
const GAP: &str = "gap";

/// One event. Fields that do not apply to its kind are left out.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the names are those of tasks and devices elsewhere")]
pub struct EventView {
    /// The id to continue from after an interruption.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The kind of event, e.g. `on_start`.
    pub event: String,
    /// When the answering device learned of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempt: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<u8>,
    /// Duration of the attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run_seconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorView>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// The text with a code, in plain words, for gaps, conflicts and attempts that were given back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
    /// For `gap`: number of missing events; left out if unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed: Option<u64>,
}

impl EventView {
    /// Converts an event.
    #[must_use]
    pub fn new(id: EventId, row: &EventRow, names: &dyn DeviceNames) -> Self {
        let error = row.error.as_ref();
        Self {
            id: Some(id.to_string()),
            event: row.kind.word().to_owned(),
            at: Some(rfc3339(row.at_wall_ms)),
            task_id: row.task.map(|task| task.to_string()),
            task_type: row.task_type.clone(),
            trace_id: row.trace.map(|trace| trace.to_string()),
            status: row.status.map(|status| status.word().to_owned()),
            device: row.device.map(|device| names.name(device)),
            device_id: row.device.map(|device| device.to_string()),
            attempt: row.attempt,
            epoch: row.epoch.map(|epoch| epoch.0),
            progress: row.progress,
            run_seconds: row.run_ms.map(|ms| ms as f64 / 1_000.0),
            error: error.map(|(class, text)| ErrorView { class: class.word().to_owned(), message: text.clone() }),
            text: row.text.clone(),
            cause: match row.kind {
                EventKind::Attempt => CodedReason::of_outcome(&row.text),
                EventKind::Alert if row.text == CONFLICTING_FACTS => Some(ReasonKind::ConflictingRecords.into()),
                _ => None,
            },
            missed: None,
        }
    }

    /// An event that stands for missing ones.
    #[must_use]
    pub fn gap(missed: Option<u64>) -> Self {
        let text = match missed {
            Some(missed) => format!("{missed} events are not to be had any more"),
            None => "the device has started anew; what it told before that may be incomplete".to_owned(),
        };
        let cause = missed.map_or(ReasonKind::NodeRestarted, |count| ReasonKind::EventsMissed { count });
        Self { event: GAP.to_owned(), text, cause: Some(cause.into()), missed, ..Self::default() }
    }
}
