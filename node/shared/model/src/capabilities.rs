//! The permissions that follow from a device's version, and that no owner grants. A command with a field that older
//! versions do not know requires one, so coordinators of all versions keep it away from older devices.

use crate::command_payload::CommandPayload;
use crate::task_types::checkpoint;
use rc_node_base::shell::is_shell_or_script;
use rc_node_base::text::mentions;
use rc_scheduler::Capacity;
use rc_scheduler::service::SERVICES_CAPABILITY;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The capability of a device that takes secrets. Its owner can withdraw it.
pub const SECRETS_CAPABILITY: &str = "secrets";

/// The capability of a device that makes and restores checkpoints.
pub const CHECKPOINT_CAPABILITY: &str = "checkpoint";

/// The capability of a device that installs projects and builds for GPUs, and downloads with a login.
pub const PROJECTS_CAPABILITY: &str = "projects";

/// The capability of a device that keeps the directories of `--cache`.
pub const CACHE_CAPABILITY: &str = "cache";

/// The capability of a device that runs the [agents](crate::map_job) for its granted files.
pub const MAP_CAPABILITY: &str = "map";

/// The capability of a device that keeps volumes, takes a single file as a checkpoint, and reads files in pieces.
pub const VOLUME_CAPABILITY: &str = "volume";

/// Fields of a command's payload, each with the capability that it requires.
const FIELD_CAPABILITIES: &[(&str, &str)] = &[
    // One row for each field.
    ("cache", CACHE_CAPABILITY),
    ("checkpoint", CHECKPOINT_CAPABILITY),
    ("map", MAP_CAPABILITY),
    ("secrets", SECRETS_CAPABILITY),
    ("terminal", "terminal"),
    ("volume", VOLUME_CAPABILITY),
];

/// The capabilities of this version.
pub fn all() -> impl Iterator<Item = &'static str> {
    FIELD_CAPABILITIES.iter().map(|(_, capability)| *capability).chain([
        Capacity::DATA_CAPABILITY,
        Capacity::LANES_CAPABILITY,
        PROJECTS_CAPABILITY,
        SERVICES_CAPABILITY,
    ])
}

/// The capabilities that this device lists. Commands on Windows have no caches, checkpoints, agents, terminals or volumes.
pub fn own() -> impl Iterator<Item = &'static str> {
    let only_unix = [CACHE_CAPABILITY, CHECKPOINT_CAPABILITY, MAP_CAPABILITY, "terminal", VOLUME_CAPABILITY];
    all().filter(move |capability| cfg!(unix) || !only_unix.contains(capability))
}

/// Whether the payload of a command is a line or a script for a POSIX shell.
#[must_use]
pub fn needs_shell(payload: &[u8]) -> bool {
    let payload: CommandPayload<'_> = serde_json::from_slice(payload).unwrap_or_default();
    let argv = payload.argv.read().unwrap_or_default();
    !payload.command.is_unset() || argv.first().is_some_and(|program| is_shell_or_script(program))
}

/// Whether a permission is a capability.
#[must_use]
pub fn is_capability(permission: &str) -> bool {
    all().any(|capability| capability == permission)
}

/// Whether a permission is a capability that 0.2.0 lacks.
#[must_use]
pub fn is_since_0_3(permission: &str) -> bool {
    [CACHE_CAPABILITY, MAP_CAPABILITY, PROJECTS_CAPABILITY, VOLUME_CAPABILITY, Capacity::LANES_CAPABILITY]
        .contains(&permission)
}

/// The capabilities that a task requires.
#[must_use]
pub fn required(task_type: &str, payload: &[u8]) -> Vec<&'static str> {
    let needs_data = crate::conventions::needs_data_capability(task_type, payload);
    let mut required = Vec::from_iter(needs_data.then_some(Capacity::DATA_CAPABILITY));
    if needs_data && mentions(payload, b"\"url\"") {
        let data = CommandPayload::decode(payload).data.read().unwrap_or_default();
        let mut urls = data.iter().filter_map(|entry| entry.url.as_deref());
        required.extend(urls.any(crate::data_entry::has_later_parts).then_some(PROJECTS_CAPABILITY));
    }

    // An escape may spell a field's name in another way.
    let may_have = || FIELD_CAPABILITIES.iter().any(|(field, _)| mentions(payload, field.as_bytes()));
    if task_type == CommandPayload::TASK_TYPE && (may_have() || mentions(payload, b"\\u00")) {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(payload).unwrap_or_default();
        let is_set = |field: &str| fields.get(field).is_some_and(|value| value.get() != "null");
        required.extend(FIELD_CAPABILITIES.iter().filter(|(field, _)| is_set(field)).map(|(_, word)| *word));
    }
    if required.contains(&CHECKPOINT_CAPABILITY) && checkpoint::names_file(&CommandPayload::decode(payload)) {
        required.push(VOLUME_CAPABILITY);
    }
    required
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_scripts_need_a_shell() {
        for payload in [r#"{"command":"ls"}"#, r#"{"argv":["/bin/bash","a"]}"#, r#"{"argv":["./build.sh"]}"#] {
            assert!(needs_shell(payload.as_bytes()), "{payload}");
        }
        for payload in [r#"{"argv":["cmd","/c","sh"]}"#, r#"{"argv":["ssh"]}"#, r#"{"argv":["sh/tool"]}"#, "{}"] {
            assert!(!needs_shell(payload.as_bytes()), "{payload}");
        }
    }

    #[test]
    fn only_a_field_that_is_set_requires_its_capability() {
        let of = |task_type, payload: &str| required(task_type, payload.as_bytes()).join(" ");
        assert_eq!(of("command", r#"{"secrets":["A"],"data":[]}"#), "data secrets");
        assert_eq!(of("command", r#"{"\u0073ecrets":["A"]}"#), "secrets");
        assert_eq!(of("command", r#"{"argv":["secrets"],"env":{"secrets":"a"},"secrets":null}"#), "");
        assert_eq!(of("echo", r#"{"secrets":["A"]}"#), "");
    }
}
