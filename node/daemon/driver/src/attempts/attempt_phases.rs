//! Records in the outcome of an attempt how long it waited for files, software and suspensions. The timeline of a job
//! shows these phases.

use rc_node_base::text::mentions;
use rc_node_model::api::TimelineSuspension;
use rc_scheduler::{AttemptOutcome, PAYLOAD_BYTES_MAX};
use serde::{Deserialize, Serialize};

/// Shorter waits are not worth their bytes in every record.
const RECORDED_MS_MIN: u64 = 10;

/// The field `phases` of a result's body.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AttemptPhases {
    /// The time that the attempt waited for its files.
    pub fetch_ms: u64,
    /// The time for storing and copying its results.
    pub store_ms: u64,
    /// The start and the end of the installation of its software, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub installed: Option<[u64; 2]>,
    /// The periods in which it was suspended.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub suspensions: Vec<TimelineSuspension>,
}

#[derive(Default, Serialize, Deserialize)]
struct PhasesField {
    phases: AttemptPhases,
}

impl AttemptPhases {
    /// Reads the phases from the body of an outcome; all zero if it has none.
    pub fn of(outcome: &AttemptOutcome) -> Self {
        serde_json::from_slice::<PhasesField>(&outcome.body).unwrap_or_default().phases
    }

    /// The suspensions of an attempt. Few attempts have any, so the others are not parsed.
    pub(crate) fn suspensions_of(outcome: &AttemptOutcome) -> Vec<TimelineSuspension> {
        if mentions(&outcome.body, br#""suspensions":["#) { Self::of(outcome).suspensions } else { Vec::new() }
    }

    /// Adds the field `phases` to the JSON object in the outcome's body, unless the waits were short or there is no
    /// room. It cannot go first, because a body that names blobs is recognised by its first bytes.
    pub(crate) fn add_to(self, outcome: AttemptOutcome) -> AttemptOutcome {
        let has_waited = self.fetch_ms + self.store_ms >= RECORDED_MS_MIN
            || self.installed.is_some()
            || !self.suspensions.is_empty();
        if !has_waited || !outcome.has_started() {
            return outcome;
        }

        let object = serde_json::to_vec(&PhasesField { phases: self }).expect("it has only numbers and strings");
        let has_room = outcome.body.len() + object.len() <= PAYLOAD_BYTES_MAX;
        let has_fields = outcome.body.ends_with(b"}") && outcome.body.len() > "{}".len();
        let field_without_opening_brace = &object[1..];
        if has_room && has_fields { outcome.with_field(field_without_opening_brace) } else { outcome }
    }
}
