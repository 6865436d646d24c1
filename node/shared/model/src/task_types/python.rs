//! Reads and checks the payload of `python_eval`.

use crate::json::payload_fields::{PayloadCheck, PayloadFields, missing};
use crate::task::error::TaskError;
use serde_json::Value;

/// Longest expression, bytes.
const EXPRESSION_BYTES_MAX: usize = 256 * 1024;

const FIELDS: [&str; 1] = ["expression"];

pub(super) const CHECK: PayloadCheck =
    PayloadCheck { fields: |_| &FIELDS, read: |payload| expression(payload).map(drop) };

/// The expression in a payload.
pub fn expression(payload: &Value) -> Result<&str, TaskError> {
    let fields = PayloadFields::new(payload, &FIELDS)?;
    let expression = fields.string("expression")?.ok_or_else(|| missing("expression"))?;
    if expression.len() > EXPRESSION_BYTES_MAX {
        return Err(TaskError::invalid(format!("`expression` is longer than {EXPRESSION_BYTES_MAX} bytes")));
    }
    Ok(expression)
}
