//! Reads typed payloads strictly: a field with an unknown name or a wrong type is an error that names the field,
//! because a typo must not silently change a task.

use serde_json::{Map, Value};
use std::borrow::Cow;

use crate::task::error::TaskError;
use rc_node_base::suggest::nearest;

/// The fields of a payload that is a JSON object.
#[derive(Debug)]
pub struct PayloadFields<'a> {
    map: Option<&'a Map<String, Value>>,
}

impl<'a> PayloadFields<'a> {
    /// Takes a payload that may only have the fields in `known`. `null` counts as an empty object.
    ///
    /// # Errors
    /// The payload is not an object, or has an unknown field.
    pub fn new(payload: &'a Value, known: &[&str]) -> Result<Self, TaskError> {
        let map = match payload {
            Value::Null => return Ok(Self { map: None }),
            Value::Object(map) => map,
            other => {
                return Err(TaskError::invalid(format!("payload must be an object, not {}", kind(other))));
            }
        };

        if let Some(name) = map.keys().find(|name| !known.contains(&name.as_str())) {
            let short: String = name.chars().take(64).collect();
            let hint = match (known, nearest(&short, known.iter().copied())) {
                ([], _) => "this task type has no fields".to_owned(),
                (_, Some(meant)) => format!("did you mean `{meant}`?"),
                (known, None) => format!("valid fields: {}", known.join(", ")),
            };
            return Err(TaskError::invalid(format!("unknown payload field `{short}`; {hint}")));
        }

        Ok(Self { map: Some(map) })
    }

    /// A field, unless it is absent or `null`.
    pub fn value(&self, name: &str) -> Option<&'a Value> {
        self.map?.get(name).filter(|value| !value.is_null())
    }

    /// A string.
    ///
    /// # Errors
    /// The field is not a string.
    pub fn string(&self, name: &str) -> Result<Option<&'a str>, TaskError> {
        self.typed(name, "a string", Value::as_str)
    }

    /// A boolean.
    ///
    /// # Errors
    /// The field is not a boolean.
    pub fn boolean(&self, name: &str) -> Result<Option<bool>, TaskError> {
        self.typed(name, "true or false", Value::as_bool)
    }

    /// A number of seconds from 0 to `max`.
    ///
    /// # Errors
    /// The field is not such a number.
    pub fn seconds(&self, name: &str, max: f64) -> Result<Option<f64>, TaskError> {
        let Some(seconds) = self.typed(name, "a number of seconds", Value::as_f64)? else {
            return Ok(None);
        };
        if !(0.0..=max).contains(&seconds) {
            return Err(TaskError::invalid(format!("`{name}` must be between 0 and {max} seconds, not {seconds}")));
        }
        Ok(Some(seconds))
    }

    /// A list of strings.
    ///
    /// # Errors
    /// The field is not a list of strings; the message names the element.
    pub fn strings(&self, name: &str) -> Result<Option<Vec<&'a str>>, TaskError> {
        self.list(name, Value::as_str)
    }

    /// Arguments for a program: strings, and numbers and booleans as they are written. A flow's placeholder that is the
    /// whole string becomes a JSON value, which may be a number.
    ///
    /// # Errors
    /// As [`Self::strings`].
    pub fn words(&self, name: &str) -> Result<Option<Vec<Cow<'a, str>>>, TaskError> {
        self.list(name, word)
    }

    fn list<T>(&self, name: &str, read: impl Fn(&'a Value) -> Option<T>) -> Result<Option<Vec<T>>, TaskError> {
        let Some(list) = self.typed(name, "a list of strings", Value::as_array)? else {
            return Ok(None);
        };
        let element = |(i, v): (usize, &'a Value)| {
            read(v).ok_or_else(|| TaskError::invalid(format!("`{name}[{i}]` must be a string, not {}", kind(v))))
        };
        list.iter().enumerate().map(element).collect::<Result<_, _>>().map(Some)
    }

    /// An object whose values are strings.
    ///
    /// # Errors
    /// The field is not an object of strings; the message names the entry.
    pub fn string_map(&self, name: &str) -> Result<Vec<(&'a str, &'a str)>, TaskError> {
        self.map(name, Value::as_str)
    }

    /// An object with values as in [`Self::words`].
    ///
    /// # Errors
    /// As [`Self::string_map`].
    pub fn word_map(&self, name: &str) -> Result<Vec<(&'a str, Cow<'a, str>)>, TaskError> {
        self.map(name, word)
    }

    fn map<T>(&self, name: &str, read: impl Fn(&'a Value) -> Option<T>) -> Result<Vec<(&'a str, T)>, TaskError> {
        let Some(map) = self.typed(name, "an object of strings", Value::as_object)? else {
            return Ok(Vec::new());
        };
        let entry = |(k, v): (&'a String, &'a Value)| {
            let v = read(v).ok_or_else(|| {
                let short: String = k.chars().take(64).collect();
                TaskError::invalid(format!("`{name}.{short}` must be a string, not {}", kind(v)))
            })?;
            Ok((k.as_str(), v))
        };
        map.iter().map(entry).collect()
    }

    fn typed<T>(
        &self,
        name: &str,
        wanted: &str,
        read: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<Option<T>, TaskError> {
        let Some(value) = self.value(name) else {
            return Ok(None);
        };
        let wrong = || TaskError::invalid(format!("`{name}` must be {wanted}, not {}", kind(value)));
        read(value).ok_or_else(wrong).map(Some)
    }
}

/// Checks the payloads of a task type without running them.
#[derive(Clone, Copy)]
pub(crate) struct PayloadCheck {
    /// The names that this payload's fields may have.
    pub(crate) fields: fn(&Value) -> &'static [&'static str],
    /// Checks the names, and then the values.
    pub(crate) read: fn(&Value) -> Result<(), TaskError>,
}

impl PayloadCheck {
    /// Whether a field is wrong by its name, whatever its value.
    pub(crate) fn has_unknown_field(self, payload: &Value) -> bool {
        payload.is_object() && PayloadFields::new(payload, (self.fields)(payload)).is_err()
    }
}

/// An error for a required field that is absent.
pub(crate) fn missing(name: &str) -> TaskError {
    TaskError::invalid(format!("payload field `{name}` is missing"))
}

fn word(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(Cow::Borrowed(text)),
        Value::Number(_) | Value::Bool(_) => Some(Cow::Owned(value.to_string())),
        _ => None,
    }
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}

/// The part of a payload that a built-in handler passes on as it was written. In a long payload, it is not parsed.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum PassedOn {
    /// The handler needs all of it as a value.
    Nothing,
    /// A field.
    Field(&'static str),
    /// The whole payload.
    Payload,
}

impl PassedOn {
    /// Whether a payload is so long that the part which is passed on is not parsed.
    pub const fn is_long(payload: &[u8]) -> bool {
        payload.len() > rc_scheduler::PAYLOAD_BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn errors_name_the_field_and_what_is_wrong() {
        let message = |e: TaskError| e.message;
        let err = PayloadFields::new(&json!({"durration": 1}), &["duration"]).unwrap_err();
        assert_eq!(message(err), "unknown payload field `durration`; did you mean `duration`?");
        let err = PayloadFields::new(&json!({"size": 1}), &["duration"]).unwrap_err();
        assert_eq!(message(err), "unknown payload field `size`; valid fields: duration");
        assert_eq!(message(PayloadFields::new(&json!([1]), &[]).unwrap_err()), "payload must be an object, not a list");

        let payload = json!({"s": 1, "n": "1", "l": ["a", 2], "m": {"k": []}, "b": 0});
        let fields = PayloadFields::new(&payload, &["s", "n", "l", "m", "b"]).unwrap();
        assert_eq!(message(fields.string("s").unwrap_err()), "`s` must be a string, not a number");
        assert_eq!(message(fields.seconds("n", 1.0).unwrap_err()), "`n` must be a number of seconds, not a string");
        assert_eq!(message(fields.strings("l").unwrap_err()), "`l[1]` must be a string, not a number");
        assert_eq!(message(fields.string_map("m").unwrap_err()), "`m.k` must be a string, not a list");
        assert_eq!(message(fields.boolean("b").unwrap_err()), "`b` must be true or false, not a number");
        assert_eq!(fields.string("absent").unwrap(), None);
    }
}
