//! Keeps numbers as they were typed where a payload holds text: `3.10` as an argument must not become `3.1`. Devices
//! read payloads as values and would write such a number in their own way, so it becomes text before that.

use crate::task_types::built_in;
use rc_node_base::pairs::{OrderedFields, spliced};
use serde_json::Value;
use serde_json::value::RawValue;

/// Fields of `command` in which every version accepts numbers that it writes as they were typed. They stay numbers, so
/// that a repeated request is the same request.
const NUMBERS_TOO: [&str; 2] = ["argv", "env"];

/// Whether a field of this type's payload holds a string, a list of strings or an object of strings.
#[must_use]
pub fn holds_text(task_type: &str, field: &str) -> bool {
    built_in(task_type).is_some_and(|known| known.texts.contains(&field) || known.text_lists.contains(&field))
}

/// The payload with numbers and booleans turned into text where it holds text; `None` if nothing changes.
#[must_use]
pub fn keep_spelling(task_type: &str, payload: &str) -> Option<String> {
    built_in(task_type).filter(|known| !known.texts.is_empty())?;
    let mut found = Vec::new();
    let OrderedFields(fields) = serde_json::from_str(payload).ok()?;
    for (name, value) in fields.iter().filter(|(name, _)| holds_text(task_type, name)) {
        let parts: Vec<&RawValue> = match value.get().as_bytes().first()? {
            b'[' => serde_json::from_str(value.get()).ok()?,
            b'{' => serde_json::from_str::<OrderedFields<'_>>(value.get())
                .ok()?
                .0
                .into_iter()
                .map(|(_, part)| part)
                .collect(),
            _ => vec![value],
        };

        let stays = |text: &str| NUMBERS_TOO.contains(&&**name) && !is_respelled(text);
        found.extend(parts.into_iter().map(RawValue::get).filter(|text| is_scalar(text) && !stays(text)));
    }

    spliced(payload, found.into_iter().map(|text| (text, format!("\"{text}\""))))
}

/// Whether a user who types `json` as the value of a payload field means this text and not the JSON value: `[1, 2]` as
/// a Python expression.
#[must_use]
pub fn is_meant_as_text(task_type: &str, field: &str, json: &str) -> bool {
    let is_one_text = built_in(task_type).is_some_and(|known| known.texts.contains(&field));
    let is_json = json.starts_with('"') || json == "null";
    is_one_text && !is_json
}

/// Whether a number would be written in another way after it was read, such as `3.10`.
fn is_respelled(json: &str) -> bool {
    is_scalar(json)
        && !serde_json::from_str::<Value>(json).map(|read| read.to_string()).is_ok_and(|again| again == json)
}

/// Whether a JSON value is a number or a boolean.
fn is_scalar(text: &str) -> bool {
    matches!(text.as_bytes().first(), Some(b'-' | b'0'..=b'9' | b't' | b'f'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_typed_for_a_text_is_text() {
        for (task_type, field, json, is_text) in [
            ("python_eval", "expression", "[1, 2]", true),
            ("python_eval", "expression", "\"1 + 1\"", false),
            ("file_operation", "content", "{\"a\": 1}", true),
            ("command", "stdin", "null", false),
            ("command", "argv", "[\"ls\"]", false),
            ("http_request", "data", "{\"a\": 1}", false),
            ("echo", "b", "19.90", false),
            ("echo", "message", "3", false),
            ("sleep", "duration", "1.50", false),
            ("resize", "factor", "1.50", false),
        ] {
            assert_eq!(is_meant_as_text(task_type, field, json), is_text, "{task_type} {field} {json}");
        }
    }

    #[test]
    fn text_keeps_its_spelling() {
        let table = [
            (
                "command",
                r#"{"argv": ["printf", 1234e56, 3.10, 7, true], "env": {"V": 1.50, "N": 2}, "timeout": 1.50}"#,
                Some(
                    r#"{"argv": ["printf", "1234e56", "3.10", 7, true], "env": {"V": "1.50", "N": 2}, "timeout": 1.50}"#,
                ),
            ),
            ("command", r#"{"argv": ["sleep", 5, "1.50", null, [1.50]], "in": [1.50]}"#, None),
            ("command", r#"{"argv":["a"],"stdin":42}"#, Some(r#"{"argv":["a"],"stdin":"42"}"#)),
            ("command", r#"{"argv":["a",99999999999999999999]}"#, Some(r#"{"argv":["a","99999999999999999999"]}"#)),
            ("python_eval", r#"{"expression":1e3}"#, Some(r#"{"expression":"1e3"}"#)),
            ("file_operation", r#"{"path":"a","content":3.10}"#, Some(r#"{"path":"a","content":"3.10"}"#)),
            ("echo", r#"{"argv":[1.50]}"#, None),
            ("command", "[1.50]", None),
        ];
        for (task_type, payload, expected) in table {
            assert_eq!(keep_spelling(task_type, payload).as_deref(), expected, "{task_type} {payload}");
        }
    }
}
