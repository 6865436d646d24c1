//! Reads the `environment.yml` of conda.

use super::{FileAccess, ListedSoftware, requirements};
use rc_node_model::flow::tree::{DocumentNode, FlowFormat};
use rc_node_model::software_request::{InvalidSoftware, conda};
use serde_json::Value;
use std::path::Path;

pub(super) fn read(path: &Path, access: &FileAccess<'_>) -> Result<ListedSoftware, String> {
    let place = path.display();
    let file = DocumentNode::read(FlowFormat::Yaml, &access.text(path)?);
    let file = file.map_err(|error| format!("{place}:{}: {}", error.place, error.message))?.to_value();
    let dependencies =
        file["dependencies"].as_array().ok_or_else(|| format!("{place} has no list of `dependencies`"))?;
    let texts = |list: &Value| {
        Vec::from_iter(list.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned))
    };

    let wheels: Vec<_> = dependencies.iter().flat_map(|entry| texts(&entry["pip"])).collect();
    let mut listed = requirements::read_text(path, &wheels.join("\n"), path.parent().unwrap_or(path), access)?;
    for entry in dependencies.iter().filter(|entry| entry.get("pip").is_none()) {
        match entry.as_str().or(entry["sel(unix)"].as_str()) {
            Some(text) => {
                let wrong = |why: String| format!("{place}: {}", InvalidSoftware::of_entry(text, &why));
                listed.entries.push(conda::normalised(&with_operator(text)).map_err(wrong)?);
            }
            None if entry.is_null() || entry.get("sel(win)").is_some() => {}
            None => return Err(format!("{place}: {entry} is no package for all devices")),
        }
    }

    let channels = texts(&file["channels"]);
    let is_forge = |channel: &String| channel.trim_end_matches('/').rsplit('/').next() == Some("conda-forge");
    if let Some(other) = channels.iter().find(|it| !is_forge(it) && !["defaults", "nodefaults"].contains(&it.as_str()))
    {
        return Err(format!("{place}: the only channel is conda-forge; remove {other:.80} if that has the packages"));
    } else if channels.iter().take_while(|channel| !is_forge(channel)).any(|channel| channel == "defaults") {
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
