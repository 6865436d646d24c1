//! Splits what a task was given besides its work into the parts that people read and the rest.

use rc_node_model::task::metadata::TaskMetadata;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// A task's name and labels, and its other extra fields as JSON.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct DisplayedExtra {
    pub(super) name: Option<String>,
    /// `key=value`, as `--label` takes them.
    pub(super) labels: String,
    pub(super) rest: String,
}

impl DisplayedExtra {
    pub(super) fn of(extra: Option<&RawValue>) -> Self {
        let fields = extra.and_then(|extra| serde_json::from_str(extra.get()).ok());
        let mut fields: BTreeMap<&str, &RawValue> = fields.unwrap_or_default();
        // `view` repeats `with` of the payload.
        fields.retain(|field, _| !["name", "labels", "view"].contains(field));
        let metadata = TaskMetadata::decode(extra.map_or("", RawValue::get).as_bytes());
        let (name, labels) = (metadata.name.read(), metadata.labels.read().unwrap_or_default());
        let labels: Vec<_> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let rest: Vec<_> = fields.iter().map(|(field, value)| format!("\"{field}\":{}", value.get())).collect();
        let rest = if rest.is_empty() { String::new() } else { format!("{{{}}}", rest.join(",")) };
        Self { name, labels: labels.join(", "), rest }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_and_labels_are_text_and_the_rest_stays_as_it_was() {
        let given = |json: &str| DisplayedExtra::of(Some(&RawValue::from_string(json.to_owned()).unwrap()));
        let all = given(r#"{"labels":{"b":"2","a":"ä 1"},"metadata":{"n":1.50},"name":"build","sandbox":{}}"#);
        assert_eq!(all.name.as_deref(), Some("build"));
        assert_eq!(all.labels, "a=ä 1, b=2");
        assert_eq!(all.rest, r#"{"metadata":{"n":1.50},"sandbox":{}}"#);
        assert_eq!(given(r#"{"name":"n"}"#).rest, "");
        assert_eq!(DisplayedExtra::of(None), DisplayedExtra::default());
    }
}
