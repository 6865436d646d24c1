//! Shows a task's requirements and retry policy as the flags of `submit` that set them.

use rc_node_model::api::SECONDS_MAX;
use rc_scheduler::shell_word;
use serde_json::Value;

/// Fields of a request as flags, e.g. `--memory 2 --gpu`.
pub(super) fn flags(fields: &Value) -> String {
    let fields = fields.as_object().into_iter().flatten();
    fields.filter_map(|(name, value)| flag(name, value)).collect::<Vec<_>>().join(" ")
}

fn flag(name: &str, value: &Value) -> Option<String> {
    // Every task has a timeout in its record; the longest one stands for none.
    if name == "timeout_seconds" && value.as_f64().is_some_and(|seconds| seconds >= SECONDS_MAX) {
        return None;
    }

    let flag = match name {
        "timeout_seconds" => "--timeout".to_owned(),
        name => crate::spelling::taught_flags(&format!("--{}", name.replace('_', "-"))),
    };
    let unit = if matches!(name, "timeout_seconds" | "base_delay" | "max_delay") { "s" } else { "" };
    let word = |value: &Value| match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.as_f64().map_or_else(|| number.to_string(), |number| number.to_string()),
        value => value.to_string(),
    };

    match value {
        Value::Null | Value::Bool(false) => None,
        Value::Bool(true) => Some(flag),
        Value::Array(values) => {
            Some(format!("{flag} {}", shell_word(&values.iter().map(word).collect::<Vec<_>>().join(","))))
        }
        value => Some(format!("{flag} {}{unit}", word(value))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn fields_are_shown_as_the_flags_that_set_them() {
        let needs = json!({
            "min_memory_gb": 2.5, "only_devices": ["attic", "pixel"], "requires_gpu": true, "timeout_seconds": 90.0,
        });
        assert_eq!(flags(&needs), "--memory 2.5 --only-devices attic,pixel --gpu --timeout 90s");
        assert_eq!(flags(&json!({ "timeout_seconds": 31_536_000.0 })), "", "a task without a timeout");
        assert_eq!(flags(&json!({ "max_retries": 3, "base_delay": 2.0 })), "--base-delay 2s --max-retries 3");
        assert_eq!(flags(&Value::Null), "");
    }
}
