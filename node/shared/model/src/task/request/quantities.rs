//! Rewrites quantities that a request has as text, such as `"1h30m"`, `"512MiB"`, `"50%"` or `"yes"`, into the numbers
//! and booleans that every version reads. Works on the JSON text, so that stored requests can be rewritten, too.

use super::number::InvalidRequest;
use super::requirements::{GB_BYTES, REQUIREMENT_FIELDS, RequirementValue};
use crate::task::quantity::QuantityKind;
use crate::task_types::built_in;
use rc_node_base::pairs::{OrderedFields, spliced};
use rc_node_base::switch::parse_switch;
use rc_node_base::units::{parse_duration, parse_number, parse_percent, parse_size_in};
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

/// Deepest level at which a request has quantities: a schedule's flow, its tasks, one task, its requirements.
const DEPTH_MAX: usize = 5;
/// More tasks than any request may have.
const ITEMS_MAX: usize = 1_000_000;

impl QuantityKind {
    /// The quantity in a field of a request.
    fn of_field(name: &str) -> Option<Self> {
        Some(match name {
            "max_execution_time" | "base_delay" | "max_delay" | "later_seconds" | "late" | "replay" => Self::Seconds,
            "idle" | "start_timeout" | "stop_timeout" | "move_after" => Self::Seconds,
            "memory_gb" | "storage_gb" => Self::Gigabytes,
            "cpu_limit" => Self::Percent,
            "cpu_cores" | "crash_limit" | "rolling" | "max_concurrent_tasks" => Self::Number,
            "idempotent" | "speculative" | "keep_files" | "each_device" | "gpu" | "internet" | "allow_network"
            | "allow_filesystem" => Self::Switch,
            _ => match REQUIREMENT_FIELDS.iter().find(|field| field.name == name)?.value {
                RequirementValue::Quantity(quantity) => quantity,
                RequirementValue::Text | RequirementValue::Texts => return None,
            },
        })
    }

    /// The value of a text as JSON.
    fn read(self, text: &str) -> Result<String, String> {
        let number = match self {
            Self::Switch => return parse_switch(text).map(|on| on.to_string()),
            Self::Seconds => parse_duration(text).map(|time| time.as_secs_f64()),
            Self::Gigabytes => parse_size_in(text, GB_BYTES).map(|bytes| bytes as f64 / GB_BYTES),
            Self::Percent => parse_percent(text),
            Self::Number => parse_number(text),
        };
        number.map(|number| number.to_string()).map_err(|error| error.to_string())
    }
}

/// A task, a list or batch of tasks, a flow, a schedule or a simulation with its quantities as numbers; `None` if
/// nothing changes.
///
/// # Errors
/// Names the field whose text is not such a quantity.
pub fn with_numbers(json: &str) -> Result<Option<String>, InvalidRequest> {
    let mut edits = JsonEdits::default();
    edits.request(json.trim(), "", "", 0)?;
    Ok(spliced(json, edits.0))
}

/// Like [`with_numbers`], for the payload of a task of this type.
pub(crate) fn payload_with_numbers(task_type: &str, payload: &str) -> Result<Option<String>, InvalidRequest> {
    let mut edits = JsonEdits::default();
    edits.payload(task_type, payload, "payload")?;
    Ok(spliced(payload, edits.0))
}

/// Slices of a JSON text, in its order, with their replacements.
#[derive(Default)]
struct JsonEdits<'a>(Vec<(&'a str, String)>);

impl<'a> JsonEdits<'a> {
    /// Searches a part of a request. `task_type` is that of tasks that name none.
    fn request(&mut self, json: &'a str, path: &str, task_type: &str, depth: usize) -> Result<(), InvalidRequest> {
        if depth > DEPTH_MAX {
            return Ok(());
        }

        // Counting takes no memory.
        let is_list = serde_json::from_str::<Vec<IgnoredAny>>(json).is_ok_and(|items| items.len() <= ITEMS_MAX);
        let items: Vec<&RawValue> = if is_list { serde_json::from_str(json).unwrap_or_default() } else { Vec::new() };
        for (index, item) in items.into_iter().enumerate() {
            self.request(item.get(), &format!("{path}[{index}]"), task_type, depth + 1)?;
        }

        let Ok(OrderedFields(fields)) = serde_json::from_str(json) else { return Ok(()) };
        let own_type = type_in(&fields).or_else(|| {
            let (_, defaults) = fields.iter().find(|(name, _)| name == "defaults")?;
            type_in(&serde_json::from_str::<OrderedFields<'_>>(defaults.get()).ok()?.0)
        });
        let task_type = own_type.as_deref().unwrap_or(task_type);

        for (name, value) in &fields {
            let inner = if path.is_empty() { name.to_string() } else { format!("{path}.{name}") };
            let is_task = path == "tasks" || path == "flow.tasks";
            match (&**name, QuantityKind::of_field(name)) {
                _ if is_task => self.request(value.get(), &inner, task_type, depth + 1)?,
                (_, Some(quantity)) if value.get().starts_with('"') => self.replace(quantity, value.get(), &inner)?,
                ("payload", _) => self.payload(task_type, value.get(), &inner)?,
                (
                    "task" | "flow" | "tasks" | "defaults" | "add" | "requirements" | "retry" | "retry_policy"
                    | "sandbox" | "sandbox_config" | "each_device",
                    _,
                ) => self.request(value.get(), &inner, task_type, depth + 1)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn payload(&mut self, task_type: &str, json: &'a str, path: &str) -> Result<(), InvalidRequest> {
        let known = built_in(task_type).map_or(&[][..], |known| known.quantities);
        // Most payloads have none, and need not be parsed.
        if !known.iter().any(|(name, _)| json.contains(name)) {
            return Ok(());
        }

        let Ok(OrderedFields(fields)) = serde_json::from_str(json) else { return Ok(()) };
        for (name, value) in fields {
            if let Some((_, quantity)) = known.iter().find(|(known, _)| *known == name) {
                let wanted =
                    if matches!(quantity, QuantityKind::Switch) { "true or false" } else { "a number of seconds" };
                let named = |why: InvalidRequest| {
                    InvalidRequest::new(path, format!("`{name}` must be {wanted}: {}", why.message))
                };
                self.replace(*quantity, value.get(), path).map_err(named)?;
            }
        }
        Ok(())
    }

    /// Replaces a value if it is a text without a placeholder.
    fn replace(&mut self, quantity: QuantityKind, json: &'a str, path: &str) -> Result<(), InvalidRequest> {
        if let Some(text) = serde_json::from_str::<String>(json).ok().filter(|text| !text.contains("{{")) {
            self.0.push((json, quantity.read(&text).map_err(|why| InvalidRequest::new(path, why))?));
        }
        Ok(())
    }
}

fn type_in(fields: &[(std::borrow::Cow<'_, str>, &RawValue)]) -> Option<String> {
    serde_json::from_str(fields.iter().find(|(name, _)| name == "task_type")?.1.get()).ok()
}

#[cfg(test)]
mod tests {
    use super::with_numbers;

    #[test]
    fn a_stored_flow_has_numbers_and_keeps_all_else() {
        let flow = |pause: &str, time: &str, memory: &str, alone: &str| {
            format!(
                r#"{{"flow": {{"defaults": {{"task_type": "sleep", "retry": {{"max_delay": {time}}}}}, "tasks": {{
                "gpu": {{"payload": {{"duration": {pause}}}, "labels": {{"gpu": "yes"}}}},
                "b": {{"task_type": "echo", "payload": {{"duration": "1m", "retry": {{"max_delay": "1m"}}, "n": 1.50}},
                "requirements": {{"min_memory_gb": {memory}, "exclusive": {alone}, "timeout_seconds": "{{{{t}}}}"}}}}}}}}}}"#
            )
        };
        let stored = flow("0.5", "5400", "0.5", "true");
        assert_eq!(with_numbers(&flow("\"500ms\"", "\"1h30m\"", "\"512MiB\"", "\"ON\"")), Ok(Some(stored.clone())));
        assert_eq!(with_numbers(&stored), Ok(None));
        let refused = with_numbers(r#"[{}, {"requirements": {"min_memory_gb": "1,500GB"}}]"#).unwrap_err();
        assert_eq!(refused.field, "[1].requirements.min_memory_gb");
    }
}
