//! Records in the outcome of an attempt how long it waited for files, software and suspensions. The timeline of a job
//! shows these phases.

use rc_node_model::api::TimelineSuspension;
use rc_scheduler::{AttemptOutcome, PAYLOAD_BYTES_MAX};
use serde::{Deserialize, Serialize};

/// Shorter waits are not worth their bytes in every record.
const RECORDED_MS_MIN: u64 = 10;

/// The field `phases` of a result's body.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AttemptPhases {
    /// The time that the attempt waited for its files.
    pub(crate) fetch_ms: u64,
    /// The time for storing and copying its results.
    pub(crate) store_ms: u64,
    /// The start and the end of the installation of its software, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) installed: Option<[u64; 2]>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) suspensions: Vec<TimelineSuspension>,
}

#[derive(Default, Serialize, Deserialize)]
struct PhasesField {
    phases: AttemptPhases,
}

impl AttemptPhases {
    pub(crate) fn of(outcome: &AttemptOutcome) -> Self {
        serde_json::from_slice::<PhasesField>(&outcome.body).unwrap_or_default().phases
    }

    /// Appends the field `phases` to the JSON object in the outcome's body, unless the waits were short or there is no
    /// room. It cannot go first, because a body that names blobs is recognised by its first bytes.
    pub(super) fn add_to(self, outcome: &mut AttemptOutcome) {
        // These three kinds of failure are recognised, by all versions, from the last field of the body. Appending
        // would hide that field, so such an outcome gets no phases.
        let ends_with_mark =
            outcome.device_fault().is_some() || outcome.is_over_own_limit() || outcome.waits_for_data();
        let has_waited = self.fetch_ms + self.store_ms >= RECORDED_MS_MIN
            || self.installed.is_some()
            || !self.suspensions.is_empty();
        if ends_with_mark || !has_waited {
            return;
        }

        // Joins the texts of the two objects: `{"a":1}` and `{"phases":…}` become `{"a":1,"phases":…}`.
        let field = serde_json::to_vec(&PhasesField { phases: self }).expect("it has only numbers and strings");
        if let [unclosed @ .., b'}'] = outcome.body.as_slice()
            && unclosed.len() > "{".len()
            && unclosed.len() + field.len() <= PAYLOAD_BYTES_MAX
        {
            let field_without_opening_brace = &field[1..];
            outcome.body = [unclosed, b",", field_without_opening_brace].concat().into();
        }
    }
}
