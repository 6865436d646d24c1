//! Reads the `environment.yml` of conda.

use super::{FileAccess, ListError, ListedSoftware, requirements};
use rc_node_model::command::software_request::conda;
use rc_node_model::flow::tree::{DocumentNode, FlowFormat};
use serde_json::Value;
use std::path::Path;

/// The strings of a list.
fn texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

fn is_forge(channel: &str) -> bool {
    channel.trim_end_matches('/').rsplit('/').next() == Some("conda-forge")
}

pub(super) fn read(path: &Path, access: &FileAccess<'_>) -> Result<ListedSoftware, ListError> {
    let place = path.display().to_string();
    let file = match DocumentNode::read(FlowFormat::Yaml, &access.text(path)?) {
        Ok(document) => document.to_value(),
        Err(error) => {
            return Err(ListError::NotYaml { place: format!("{place}:{}", error.place), message: error.message });
        }
    };
    let Some(dependencies) = file["dependencies"].as_array() else {
        return Err(ListError::NoCondaDependencies { place });
    };

    let wheels: Vec<_> = dependencies.iter().flat_map(|entry| texts(&entry["pip"])).collect();
    let mut listed = requirements::read_text(path, &wheels.join("\n"), path.parent().unwrap_or(path), access)?;
    for entry in dependencies.iter().filter(|entry| entry.get("pip").is_none()) {
        // An entry is a string, or a table that selects a platform. The entries for Unix count, and those for Windows
        // are skipped.
        match entry.as_str().or(entry["sel(unix)"].as_str()) {
            Some(text) => {
                let normalised = conda::normalised(&with_operator(text));
                listed.entries.push(normalised.map_err(|why| ListError::invalid_entry(&place, text, &why))?);
            }
            None if entry.is_null() || entry.get("sel(win)").is_some() => {}
            None => return Err(ListError::PlatformSpecific { place, entry: entry.to_string() }),
        }
    }

    let channels = texts(&file["channels"]);
    let is_allowed = |channel: &str| is_forge(channel) || ["defaults", "nodefaults"].contains(&channel);
    if let Some(channel) = channels.iter().find(|channel| !is_allowed(channel)) {
        return Err(ListError::OtherChannel { place, channel: channel.clone() });
    }

    // Channels are listed by priority, so `defaults` before conda-forge is a preference that is not followed.
    if channels.iter().take_while(|channel| !is_forge(channel)).any(|channel| channel == "defaults") {
        listed.notices.push(format!("{place}: all packages come from conda-forge, and none from `defaults`"));
    }
    if !file["variables"].is_null() {
        listed.notices.push(format!("{place}: `variables` is ignored; set them with --env"));
    }
    Ok(listed)
}

/// Writes `numpy 1.26.*` and `numpy 1.26.4 py312_0` as `--with` takes them.
fn with_operator(text: &str) -> String {
    match text.split_whitespace().collect::<Vec<_>>()[..] {
        [name, version, ref build @ ..]
            if !name.contains(['=', '<', '>']) && version.starts_with(|c: char| c.is_ascii_digit() || c == '*') =>
        {
            let operator = if version.ends_with('*') { "=" } else { "==" };
            format!("{name}{operator}{}", [&[version], build].concat().join("="))
        }
        _ => text.to_owned(),
    }
}
