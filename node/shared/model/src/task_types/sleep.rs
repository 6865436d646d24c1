//! Reads and checks the payload of `sleep`.

use crate::json::payload_fields::{PayloadCheck, PayloadFields, missing};
use crate::task::error::TaskError;
use serde_json::Value;

/// One year. A longer duration is most likely a mistake in units.
const SLEEP_SECONDS_MAX: f64 = 31_536_000.0;

const FIELDS: [&str; 1] = ["duration"];

pub(super) const CHECK: PayloadCheck = PayloadCheck { fields: |_| &FIELDS, read: |payload| seconds(payload).map(drop) };

/// The duration in a payload.
pub fn seconds(payload: &Value) -> Result<f64, TaskError> {
    let fields = PayloadFields::new(payload, &FIELDS)?;
    fields.seconds("duration", SLEEP_SECONDS_MAX)?.ok_or_else(|| missing("duration"))
}
