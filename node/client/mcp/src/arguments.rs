//! Converts a tool's arguments to the types that its schema names. Models and clients send `null` or `""` for an argument
//! that they do not use, `"5"` or `5.0` for `5`, and lists and objects as JSON in a string. A value that could mean
//! two things stays as it is, for the tool to refuse.

use serde_json::{Map, Value};

/// Doubles hold every integer up to 2^53.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

/// Converts the arguments, and removes those that are not set. A required one is then reported as missing.
pub fn conform_arguments(arguments: &mut Map<String, Value>, schema: &Map<String, Value>) {
    arguments.retain(|name, value| {
        if let Some(field) = schema.get("properties").and_then(|fields| fields.get(name)) {
            conform(value, field);
            return !is_unset(value);
        }
        // The entry of a map is data: `""` is an empty file.
        if let Some(entry) = schema.get("additionalProperties") {
            conform(value, entry);
        }
        true
    });
}

fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

pub(crate) fn conform(value: &mut Value, schema: &Value) {
    let (Some(wanted), Some(keywords)) = (schema["type"].as_str(), schema.as_object()) else { return };
    if let Some(meant) = value.as_str().and_then(|text| from_text(text, wanted)) {
        *value = meant;
    }

    match (wanted, &mut *value) {
        ("object", Value::Object(fields)) => conform_arguments(fields, keywords),
        ("array", Value::Array(items)) => items.retain_mut(|item| {
            conform(item, &schema["items"]);
            !is_unset(item)
        }),
        ("integer", Value::Number(number)) => {
            if let Some(whole) = number.as_f64().filter(|number| number.fract() == 0.0 && number.abs() < EXACT_MAX) {
                *value = (whole as i64).into();
            }
        }
        // Some clients parse what the user types. A fraction has lost its spelling by then: 3.10 is not 3.1.
        ("string", Value::Number(number)) if !number.is_f64() => *value = number.to_string().into(),
        ("string", Value::Bool(switch)) => *value = switch.to_string().into(),
        _ => {}
    }
}

/// The value that a string stands for where the schema wants another type.
fn from_text(text: &str, wanted: &str) -> Option<Value> {
    let word = text.trim();
    let parsed = || serde_json::from_str::<Value>(word).ok();
    match wanted {
        "string" => None,
        _ if word.is_empty() || word == "null" => Some(Value::Null),
        "integer" | "number" => parsed().filter(Value::is_number),
        "boolean" => word.to_ascii_lowercase().parse().ok().map(Value::Bool),
        "object" => parsed().filter(Value::is_object),
        "array" => parsed().filter(Value::is_array).or_else(|| {
            // `[ab].png` is one pattern, but `['a', 'b']` is a list that is not JSON.
            let is_broken_list = word.strip_prefix('[').is_some_and(|rest| rest.trim_start().starts_with(['"', '\'']));
            (!is_broken_list).then(|| Value::from(vec![text]))
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The argument after the conversion; `None` if it is removed.
    fn conformed(field: &Value, given: &Value) -> Option<Value> {
        let mut arguments = json!({ "a": given });
        conform(&mut arguments, &json!({ "type": "object", "properties": { "a": field } }));
        arguments.get("a").cloned()
    }

    #[test]
    fn values_get_the_type_of_their_schema() {
        let of = |name: &str| json!({ "type": name });
        let texts = json!({ "type": "array", "items": of("string") });
        let files = json!({ "type": "object", "additionalProperties": of("string") });
        let nested = json!({ "type": "object", "properties": { "n": of("number"), "list": texts } });
        for (field, given, meant) in [
            (&of("integer"), json!(" 5 "), json!(5)),
            (&of("integer"), json!("-5.0"), json!(-5)),
            (&of("number"), json!("0.5"), json!(0.5)),
            (&of("boolean"), json!("False"), json!(false)),
            (&of("string"), json!(12), json!("12")),
            (&of("string"), json!(true), json!("true")),
            (&texts, json!("[\"a\", 1, \"\", null]"), json!(["a", "1"])),
            (&texts, json!("[ab].png"), json!(["[ab].png"])),
            (&files, json!("{\"empty\": \"\"}"), json!({ "empty": "" })),
            (&nested, json!({ "n": "2", "list": "", "typo": null }), json!({ "n": 2, "typo": null })),
        ] {
            assert_eq!(conformed(field, &given), Some(meant), "{given}");
        }
        for (field, unclear) in [
            (&of("integer"), json!(5.5)),
            (&of("integer"), json!(u64::MAX)),
            (&of("number"), json!("512MiB")),
            (&of("boolean"), json!("maybe")),
            (&of("string"), json!(3.10)),
            (&of("string"), json!("null")),
            (&of("string"), json!(" [1] ")),
            (&texts, json!("['a', 'b']")),
        ] {
            assert_eq!(conformed(field, &unclear), Some(unclear));
        }
        for field in [&of("string"), &of("integer"), &of("boolean"), &texts, &files, &nested] {
            for unset in [json!(null), json!(""), json!([]), json!({})] {
                assert_eq!(conformed(field, &unset), None, "{field}: {unset}");
            }
        }
    }
}
