//! Parses the payload of an attempt. A parsed value takes up to fifty times the memory of its text, so a long payload is
//! parsed only as far as its handler looks at it.

use rc_node_base::blocking::compute;
use rc_node_base::pairs::OrderedFields;
use rc_node_handler::TaskHandler;
use rc_node_model::json::payload_fields::PassedOn;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::built_in;
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// Limit on the JSON values in the payload of a built-in type. Values that the handler only passes on do not count.
const VALUES_MAX: usize = 200_000;

/// Returns the payload for `handler`. A handler may *pass on* the payload, or one of its fields, as text without looking at
/// it. In a long payload, an empty list replaces that part, and the handler takes the text from its context.
pub(super) fn parse(payload: &[u8], bytes_max: usize, handler: &dyn TaskHandler) -> Result<Value, TaskError> {
    if payload.len() > bytes_max {
        let message = format!("the payload has {} bytes; the limit is {bytes_max}", payload.len());
        return Err(TaskError::invalid(message));
    }

    // The depth needs no check of its own, because serde_json rejects more than 128 levels.
    if !PassedOn::is_long(payload) {
        return serde_json::from_slice(payload).map_err(not_json);
    }

    // Checks the whole text first, without building values, because `parse_long` skips the part that is passed on.
    compute(payload.len(), || serde_json::from_slice::<CheckedJson>(payload)).map_err(not_json)?;
    compute(payload.len(), || parse_long(payload, handler))
}

fn parse_long(payload: &[u8], handler: &dyn TaskHandler) -> Result<Value, TaskError> {
    let (passed_field, fields) = match (handler.passes_on(), serde_json::from_slice::<OrderedFields<'_>>(payload)) {
        (PassedOn::Payload, _) => return Ok(placeholder()),
        (PassedOn::Field(passed), Ok(OrderedFields(fields))) if fields.len() <= VALUES_MAX => (passed, fields),
        _ => return parse_bounded(payload, handler),
    };

    let mut object = serde_json::Map::new();
    for (name, json) in fields {
        let is_passed = name == passed_field && json.get() != "null";
        let value = if is_passed { placeholder() } else { parse_bounded(json.get().as_bytes(), handler)? };
        object.insert(name.into_owned(), value);
    }
    Ok(Value::Object(object))
}

/// Stands in for a part of the payload that is not parsed.
fn placeholder() -> Value {
    Value::Array(Vec::new())
}

/// Parses JSON, unless it has too many values for a built-in type.
fn parse_bounded(json: &[u8], handler: &dyn TaskHandler) -> Result<Value, TaskError> {
    let task_type = handler.task_type();
    if built_in(task_type).is_some()
        && let values = count_values(json)
        && values > VALUES_MAX
    {
        let message = format!("the payload has {values} values; the limit for `{task_type}` is {VALUES_MAX}");
        return Err(TaskError::invalid(message));
    }
    serde_json::from_slice(json).map_err(not_json)
}

fn not_json(error: serde_json::Error) -> TaskError {
    TaskError::invalid(format!("the payload is not JSON: {error}"))
}

/// JSON that would parse as a [`Value`]. Unlike `IgnoredAny`, it checks depth, numbers and characters.
struct CheckedJson;

impl<'de> Deserialize<'de> for CheckedJson {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Self)
    }
}

/// Defines methods of a visitor that accept a scalar and ignore its value.
macro_rules! any_scalar {
    ($($visit:ident($($kind:ty)?)),+) => { $(fn $visit<E>(self $(, _: $kind)?) -> Result<Self, E> { Ok(self) })+ };
}

impl<'de> Visitor<'de> for CheckedJson {
    type Value = Self;

    any_scalar!(visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str));

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JSON")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self, A::Error> {
        while fields.next_entry::<Self, Self>()?.is_some() {}
        Ok(self)
    }
}

/// The approximate number of values in JSON text.
fn count_values(json: &[u8]) -> usize {
    let mut values = 1;
    let mut in_string = false;
    let mut escaped = false;
    for byte in json {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => in_string = !in_string,
            b',' | b'[' | b'{' if !in_string => values += 1,
            _ => {}
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handlers::echo::EchoHandler;
    use crate::handlers::sleep::SleepHandler;
    use serde_json::json;

    #[test]
    fn a_long_payload_is_parsed_only_as_far_as_needed() {
        let rows = format!(r#"{{"duration": [{}0]}}"#, "0,".repeat(VALUES_MAX));
        let parsed = |text: &str, handler: &dyn TaskHandler| parse(text.as_bytes(), usize::MAX, handler);
        assert_eq!(parsed(&rows, &EchoHandler), Ok(json!([])));
        assert!(parsed(&rows[1..], &EchoHandler).unwrap_err().message.starts_with("the payload is not JSON"));
        let refused = parsed(&rows, &SleepHandler).unwrap_err().message;
        assert_eq!(refused, "the payload has 200003 values; the limit for `sleep` is 200000");
        let text = json!({ "duration": "\\\",".repeat(VALUES_MAX) });
        assert_eq!(parsed(&text.to_string(), &SleepHandler), Ok(text), "a string is one value");
    }
}
