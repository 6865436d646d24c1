//! Reads the field `secrets` of a command, and checks it against the other fields.

use super::command::InputFile;
use super::data::DataInput;
use crate::command::secrets::SecretUse;
use crate::json::payload_fields::PayloadFields;
use crate::task::error::TaskError;
use std::path::Path;

pub(super) fn secrets_of<V>(
    fields: &PayloadFields<'_>,
    env: &[(&str, V)],
    files: &[InputFile],
    data: &[DataInput],
) -> Result<Vec<SecretUse>, TaskError> {
    let invalid = |why: &str| TaskError::invalid(format!("`secrets` (--secret): {why}"));
    let all = SecretUse::parse_all(&fields.strings("secrets")?.unwrap_or_default()).map_err(|why| invalid(&why))?;
    let urls = fields.value("data").and_then(|data| data.as_array()).into_iter().flatten();
    let mut tokens = urls.filter_map(|entry| crate::command::data_entry::url_setting(entry["url"].as_str()?, "secret"));
    if !tokens.all(|name| all.iter().any(|secret| secret.name == name)) {
        return Err(invalid("it must list the secret that a URL of `data` names"));
    }

    let is_set = |variable: &str| env.iter().any(|(name, _)| *name == variable);
    let saved =
        fields.value("checkpoint").and_then(|dir| dir.as_str()).map(|dir| Path::new(dir.trim_start_matches("./")));
    let mut taken: Vec<_> = files.iter().map(|it| &*it.path).chain(data.iter().map(|it| &*it.path)).collect();
    for SecretUse { name, file, place } in &all {
        let why = match file.as_deref().or(place.as_deref()) {
            _ if fields.value("terminal").is_some() => {
                "a terminal cannot have secrets: any member could repeat the task and type into it".to_owned()
            }
            None if is_set(name) => format!("the variable {name} is also set by `env` (--env)"),
            Some(file) if taken.iter().any(|other| other.starts_with(file) || file.starts_with(other)) => {
                format!("the path {} is used twice", file.display())
            }
            Some(file) if saved.is_some_and(|dir| file.starts_with(dir)) => {
                format!("{} is in the checkpoint, which goes to other devices", file.display())
            }
            file => {
                taken.extend(file);
                continue;
            }
        };
        return Err(invalid(&why));
    }
    Ok(all)
}
