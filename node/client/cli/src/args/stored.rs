//! Flags as JSON, for another process: `attach` on this device, or an agent on another one. The names of the fields are
//! a stored format, so a renamed field needs an alias.

pub(crate) use rc_node_map::file_names;
use serde::Serialize;
use serde_json::Value;

/// The flags that differ from their defaults, so that another version understands all that it has itself.
pub(crate) fn given<T: Serialize + Default>(flags: &T) -> Value {
    without(serde_json::json!(flags), &serde_json::json!(T::default()))
}

fn without(value: Value, default: &Value) -> Value {
    let Value::Object(fields) = value else { return value };
    let differing = fields.into_iter().filter(|(name, value)| default.get(name) != Some(value));
    differing.map(|(name, value)| (name.clone(), without(value, &default[&name]))).collect()
}

/// As [`file_names`], for a flag with at most one name.
pub(crate) mod file_name {
    pub(crate) use super::file_names::serialize;

    pub(crate) fn deserialize<'de, D: serde::Deserializer<'de>>(
        from: D,
    ) -> Result<Option<std::ffi::OsString>, D::Error> {
        super::file_names::deserialize(from).map(|mut names| names.pop())
    }
}

#[cfg(test)]
mod tests {
    use super::super::MapArgs;
    use super::*;

    #[test]
    fn only_given_flags_are_stored() {
        let mut args = MapArgs { to: Some("small".into()), command: "a {}".to_owned(), ..MapArgs::default() };
        args.each.task.allow_network = Some(false);
        args.each.files.ins.push("b".into());

        let json = given(&args);
        let expected =
            r#"{"command":"a {}","each":{"files":{"ins":["b"]},"task":{"allow_network":false}},"to":["small"]}"#;
        assert_eq!(json, serde_json::from_str::<Value>(expected).unwrap());
        assert_eq!(given(&serde_json::from_value::<MapArgs>(json.clone()).unwrap()), json);
    }
}
