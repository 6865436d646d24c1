//! The capabilities that each release has added. Most have a permission that a device lists by its version, and that no
//! owner grants. A command with a field that a device may not know requires that permission, so coordinators of all
//! versions keep it away from that device. Stored tasks require these permissions, and the ids of tasks with a key depend
//! on them, so a capability stays when every device has it.

use crate::command::payload::CommandPayload;
use crate::command::software_request::SoftwareRequest;
use crate::task::request::TaskRequest;
use crate::task_types::volume::VolumeUse;
use crate::task_types::{checkpoint, places};
use rc_node_base::text::mentions;
use rc_node_guess::shell::is_shell_or_script;
use rc_scheduler::service::{MOVING_CAPABILITY, SCALING_CAPABILITY, SERVICES_CAPABILITY};
use rc_scheduler::suspension::{PIPES_CAPABILITY, SUSPENSION_CAPABILITY, TERMINAL_CAPABILITY};
use rc_scheduler::{Capacity, NewTask};
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The capability of a device that takes secrets. Its owner can withdraw it.
pub const SECRETS_CAPABILITY: &str = "secrets";

/// The capability of a device that makes and restores checkpoints.
pub const CHECKPOINT_CAPABILITY: &str = rc_scheduler::suspension::CHECKPOINT_CAPABILITY;

/// The capability of a device that installs projects and builds for GPUs, and downloads with a login.
pub const PROJECTS_CAPABILITY: &str = "projects";

/// The capability of a device that keeps the directories of `--cache`.
pub const CACHE_CAPABILITY: &str = rc_scheduler::suspension::CACHE_CAPABILITY;

/// The capability of a device that runs the [agents](crate::map_job) for its granted files.
pub const MAP_CAPABILITY: &str = rc_scheduler::retention::AGENT_PERMISSION;

/// The capability of a device that keeps volumes, takes a single file as a checkpoint, and reads files in pieces.
pub const VOLUME_CAPABILITY: &str = "volume";

/// The capability of a device that runs a command in a copy of the submitter's folder.
pub const HERE_CAPABILITY: &str = "here";

/// The capability of a device that gets such a folder although the task does not name it. A `worker-only` one lacks it.
pub const PRIVATE_FILES_CAPABILITY: &str = "private_files";

/// The capability of a device whose commands reach services by name. One that may not connect to services lacks it.
pub const CONNECT_CAPABILITY: &str = "connect";

/// The capability of a device that gives a command a copy of a volume's files.
pub const SNAPSHOT_CAPABILITY: &str = "snapshot";

/// The capability of a device that runs a command beside a replica.
pub const BESIDE_CAPABILITY: &str = rc_scheduler::service::BESIDE_CAPABILITY;
/// The capability of a device that runs a command beside any replica of a service.
pub const SERVICE_CAPABILITY: &str = "service";

/// The capability of a device that gives a command the parts of a volume, and absolute paths for them.
pub const PARTS_CAPABILITY: &str = "volume_parts";
/// The capability of a device that replaces the files of a volume.
pub const RESTORE_CAPABILITY: &str = "restore";

/// The capability of a device that gives a replica the time to stop that its service sets.
pub const STOP_TIMEOUT_CAPABILITY: &str = "stop_timeout";

/// The capability of a device that sends and takes compressed blobs. No task requires it.
pub const COMPRESSION_CAPABILITY: &str = "compression";

/// The capability of a device that installs packages of Debian and npm, and single programs.
pub const PACKAGES_CAPABILITY: &str = "packages";

/// The capability of a device that reads the private variables of a command from a blob.
pub const ENV_BLOB_CAPABILITY: &str = "env_blob";

/// The capability of a device that shows strangers to an image at another address than localhost, and knows
/// [`image_defaults`](crate::serve::ServeOptions::image_defaults).
pub const IMAGE_SERVICES_CAPABILITY: &str = "image_services";

/// The capability of a device that puts data, a secret or a granted directory at an absolute path.
pub const PLACES_CAPABILITY: &str = "places";

/// The capability of a device that knows `--with local`. To run such a command, it also needs the
/// [permission of the architecture](crate::command::local_view::view_permission).
pub const LOCAL_VIEW_CAPABILITY: &str = "local_view";

/// A release that a member of the cluster may run, oldest first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeRelease {
    /// 0.7.0, the oldest release that may be a member.
    #[default]
    V0_7,
    /// 0.8.0.
    V0_8,
}

impl NodeRelease {
    const NEWEST_FIRST: [Self; 2] = [Self::V0_8, Self::V0_7];

    /// Follows the zone of a schedule whose work needs this release. Earlier ones would refuse each run and count its
    /// due time as done, but they leave a schedule with an unknown zone to the other devices.
    pub const fn schedule_mark(self) -> &'static str {
        match self {
            Self::V0_7 => "",
            Self::V0_8 => " (needs 0.8.0)",
        }
    }
}

/// The permission that keeps a task away from the devices without a capability.
#[derive(Clone, Copy)]
enum CapabilityGuard {
    /// Required by a command whose payload has the field of the same name.
    Field(&'static str),
    /// Required by a rule of its own, in [`required`] or in the code of its feature.
    Rule(&'static str),
    /// None: older devices can run the task, or lack a permission of their owner. They only cannot read its request.
    Unguarded,
}

#[derive(Clone, Copy, PartialEq)]
enum SupportedSystems {
    All,
    Unix,
}

struct Capability {
    since: NodeRelease,
    systems: SupportedSystems,
    guard: CapabilityGuard,
    /// The fields that came with it, as JSON pointers into a flow or the request for a task.
    fields: &'static [&'static str],
}

/// A new field needs a new row, with the first release that has it. The oldest release that may be a member stands for all
/// before it.
const CAPABILITIES: &[Capability] = {
    use CapabilityGuard::{Field, Rule, Unguarded};
    use NodeRelease::V0_7;
    use SupportedSystems::{All, Unix};
    macro_rules! table {
        ($($since:ident $systems:ident $guard:expr => $($field:literal)*;)+) => {
            &[$(Capability { since: $since, systems: $systems, guard: $guard, fields: &[$($field),*] }),+]
        };
    }
    table! {
        V0_7 Unix Field(CHECKPOINT_CAPABILITY)     => "/payload/checkpoint" "/payload/checkpoint_every";
        V0_7 All  Field(SECRETS_CAPABILITY)        => "/payload/secrets";
        V0_7 Unix Field(TERMINAL_CAPABILITY)       => "/payload/terminal";
        V0_7 All  Rule(Capacity::DATA_CAPABILITY)  => "/payload/data" "/payload/inline" "/payload/inline_out"
                                                      "/payload/out_changed";
        V0_7 All  Rule(SERVICES_CAPABILITY)        => ;
        V0_7 All  Unguarded                        => "/payload/with" "/requirements/gpu_maker" "/files";
        V0_7 Unix Field(CACHE_CAPABILITY)          => "/payload/cache";
        V0_7 Unix Field(MAP_CAPABILITY)            => "/payload/map";
        V0_7 Unix Field(VOLUME_CAPABILITY)         => "/payload/volume" "/payload/failover" "/payload/portable";
        V0_7 All  Rule(Capacity::LANES_CAPABILITY) => ;
        V0_7 All  Rule(PROJECTS_CAPABILITY)        => ;
        V0_7 All  Unguarded                        => "/requirements/cores";
        V0_7 All  Field(HERE_CAPABILITY)           => "/payload/here";
        V0_7 All  Rule(PRIVATE_FILES_CAPABILITY)   => ;
        V0_7 Unix Field(PIPES_CAPABILITY)          => "/payload/pipes";
        V0_7 Unix Field(CONNECT_CAPABILITY)        => "/payload/connect";
        V0_7 Unix Field(SNAPSHOT_CAPABILITY)       => "/payload/snapshot";
        V0_7 Unix Field(BESIDE_CAPABILITY)         => "/payload/beside";
        V0_7 Unix Rule(RESTORE_CAPABILITY)         => ;
        V0_7 Unix Rule(STOP_TIMEOUT_CAPABILITY)    => ;
        V0_7 All  Rule(COMPRESSION_CAPABILITY)     => ;
        V0_7 Unix Rule(PACKAGES_CAPABILITY)        => ;
        V0_7 Unix Field(SERVICE_CAPABILITY)        => "/payload/service";
        V0_7 Unix Rule(PARTS_CAPABILITY)           => ;
        V0_7 All  Rule(SCALING_CAPABILITY)         => ;
        V0_7 All  Field(ENV_BLOB_CAPABILITY)       => "/payload/env_blob";
        V0_7 Unix Rule(IMAGE_SERVICES_CAPABILITY)  => ;
        V0_7 Unix Rule(PLACES_CAPABILITY)          => ;
        V0_7 All  Rule(SUSPENSION_CAPABILITY)      => ;
        V0_7 All  Rule(MOVING_CAPABILITY)          => ;
        V0_7 All  Rule(LOCAL_VIEW_CAPABILITY)      => ;
    }
};

impl Capability {
    fn permission(&self) -> Option<&'static str> {
        match self.guard {
            CapabilityGuard::Field(name) | CapabilityGuard::Rule(name) => Some(name),
            CapabilityGuard::Unguarded => None,
        }
    }
}

/// The fields of a command's payload that require the permission of the same name.
fn guarded_fields() -> impl Iterator<Item = &'static str> {
    CAPABILITIES.iter().filter(|row| matches!(row.guard, CapabilityGuard::Field(_))).filter_map(Capability::permission)
}

/// The capabilities of this version.
pub fn all() -> impl Iterator<Item = &'static str> {
    CAPABILITIES.iter().filter_map(Capability::permission)
}

/// The capabilities that this device lists.
pub fn own() -> impl Iterator<Item = &'static str> {
    let supported = CAPABILITIES.iter().filter(|row| cfg!(unix) || row.systems == SupportedSystems::All);
    supported.filter_map(Capability::permission)
}

/// The first release that can submit the work of a schedule. `written` is its flow or its task as the user wrote it,
/// `requests` were read from that, and `tasks` were made from those.
pub fn first_release_to_submit(written: &RawValue, requests: &[TaskRequest], tasks: &[NewTask]) -> NodeRelease {
    first_release_in(CAPABILITIES, written, requests, tasks)
}

fn first_release_in(
    table: &[Capability],
    written: &RawValue,
    requests: &[TaskRequest],
    tasks: &[NewTask],
) -> NodeRelease {
    let requests = requests.iter().filter_map(|request| serde_json::to_value(request).ok());
    let documents: Vec<Value> = requests.chain(serde_json::from_str(written.get()).ok()).collect();

    let is_written = |field: &&str| documents.iter().any(|document| has_field(document, field));
    let is_required = |name| tasks.iter().any(|task| task.spec.required_permissions.contains(name));
    let used =
        table.iter().filter(|row| row.fields.iter().any(is_written) || row.permission().is_some_and(is_required));
    used.map(|row| row.since).max().unwrap_or_default()
}

fn has_field(document: &Value, field: &str) -> bool {
    // Other task types may use the same names for something else.
    let is_command = document["task_type"] == CommandPayload::TASK_TYPE;
    (is_command || !field.starts_with("/payload/")) && document.pointer(field).is_some()
}

/// The name of a stored time zone. The mark of a later release stays, so this device leaves that schedule to others.
pub(crate) fn without_schedule_mark(zone: &str) -> &str {
    NodeRelease::NEWEST_FIRST.iter().find_map(|release| zone.strip_suffix(release.schedule_mark())).unwrap_or(zone)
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

/// The capabilities that a task requires.
#[must_use]
pub fn required(task_type: &str, payload: &[u8]) -> Vec<&'static str> {
    let needs_data = crate::conventions::needs_data_capability(task_type, payload);
    let mut required = Vec::from_iter(needs_data.then_some(Capacity::DATA_CAPABILITY));
    if needs_data && mentions(payload, b"\"url\"") {
        let data = CommandPayload::decode(payload).data.read().unwrap_or_default();
        let mut urls = data.iter().filter_map(|entry| entry.url.as_deref());
        required.extend(urls.any(crate::command::data_entry::has_login_or_options).then_some(PROJECTS_CAPABILITY));
    }

    // An escape may spell a field's name in another way.
    let may_have = || guarded_fields().any(|field| mentions(payload, field.as_bytes()));
    if task_type == CommandPayload::TASK_TYPE && (may_have() || mentions(payload, b"\\u00")) {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(payload).unwrap_or_default();
        let is_set = |field: &str| fields.get(field).is_some_and(|value| value.get() != "null");
        required.extend(guarded_fields().filter(|field| is_set(field)));
    }
    if task_type == CommandPayload::TASK_TYPE
        && mentions(payload, b"\"with\"")
        && let Ok(software) = SoftwareRequest::of_payload(payload)
    {
        required.extend((!software.further().is_empty()).then_some(PACKAGES_CAPABILITY));
        required.extend(software.view().and(Some(LOCAL_VIEW_CAPABILITY)));
    }
    if required.contains(&VOLUME_CAPABILITY)
        && VolumeUse::of(&CommandPayload::decode(payload)).is_some_and(|it| it.has_parts())
    {
        required.push(PARTS_CAPABILITY);
    }
    if (needs_data || required.contains(&SECRETS_CAPABILITY)) && places::are_named(&CommandPayload::decode(payload)) {
        required.push(PLACES_CAPABILITY);
    }
    required.extend(required.contains(&SERVICE_CAPABILITY).then_some(BESIDE_CAPABILITY));
    if required.contains(&CHECKPOINT_CAPABILITY) && checkpoint::names_file(&CommandPayload::decode(payload)) {
        required.push(VOLUME_CAPABILITY);
    }
    required
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flow::definition::{FLOW_FIELDS, TOP_FIELDS};
    use crate::task::request::fields::fields_of;
    use crate::task::request::requirements::RequirementsRequest;
    use crate::task::request::retry::RetryRequest;
    use crate::task::request::sandbox::SandboxRequest;
    use std::collections::BTreeSet;

    #[test]
    fn every_added_field_has_a_row() {
        // A place, its fields today, and those that it has always had.
        let places: [(&str, &[&str], &str); 7] = [
            (
                "",
                fields_of::<TaskRequest>(),
                "after batch_id blobs each_device idempotency_key idempotent keep_files labels metadata name payload \
                 priority required_permissions requirements retry retry_policy sandbox sandbox_config speculative \
                 submitter task_type",
            ),
            (
                "/payload",
                &crate::task_types::command::FIELDS,
                "argv command cwd env in out shell stdin stdin_blob timeout",
            ),
            (
                "/requirements",
                fields_of::<RequirementsRequest>(),
                "bandwidth_mbps exclude_devices exclusive gpu_required internet_required max_cpu_usage \
                 max_memory_usage max_retries min_cpu_available min_cpu_cores min_memory_gb min_storage_gb \
                 only_devices required_arch required_platform required_role required_tags requires_gpu \
                 requires_internet requires_sensors timeout_seconds",
            ),
            (
                "/retry",
                fields_of::<RetryRequest>(),
                "backoff_strategy base_delay crash_limit max_delay max_retries retry_on retryable_errors",
            ),
            (
                "/sandbox",
                fields_of::<SandboxRequest>(),
                "allow_filesystem allow_network allowed_paths cpu_limit max_execution_time max_file_size memory_limit",
            ),
            (
                "",
                &[TOP_FIELDS.as_slice(), &FLOW_FIELDS].concat(),
                "after chains defaults description each groups name tasks variables",
            ),
            ("", &[crate::flow::plan::FILES_FIELD], ""),
        ];

        let mut added = BTreeSet::new();
        for (place, today, first) in places {
            let new = today.iter().filter(|field| !first.split(' ').any(|old| old == **field));
            added.extend(new.map(|field| format!("{place}/{field}")));
        }
        let listed = BTreeSet::from_iter(CAPABILITIES.iter().flat_map(|row| row.fields).map(ToString::to_string));
        assert_eq!(added, listed, "add a row to CAPABILITIES");
    }

    #[test]
    fn the_mark_of_a_schedule_follows_from_its_newest_capability() {
        let row = |guard, fields: &'static [&'static str]| Capability {
            since: NodeRelease::V0_8,
            systems: SupportedSystems::All,
            guard,
            fields,
        };
        let table = [
            Capability {
                since: NodeRelease::V0_7,
                ..row(CapabilityGuard::Field(SECRETS_CAPABILITY), &["/payload/secrets"])
            },
            row(CapabilityGuard::Field(CACHE_CAPABILITY), &["/payload/cache"]),
            row(CapabilityGuard::Rule(Capacity::LANES_CAPABILITY), &[]),
            row(CapabilityGuard::Unguarded, &["/requirements/cores"]),
        ];

        for (task_type, rest, mark) in [
            ("command", r#""payload": {"command": "ls"}"#, ""),
            ("command", r#""payload": {"command": "ls", "secrets": ["A"]}"#, ""),
            ("command", r#""payload": {"command": "ls", "secrets": ["A"], "cache": ["a:b"]}"#, " (needs 0.8.0)"),
            ("echo", r#""payload": {"cache": 11}"#, ""),
            ("echo", &format!(r#""labels": {{"{}": "1"}}"#, crate::conventions::LANE_LABEL), " (needs 0.8.0)"),
            ("echo", r#""requirements": {"cores": 1}"#, " (needs 0.8.0)"),
            ("echo", r#""requirements": {"cores": null}"#, " (needs 0.8.0)"),
        ] {
            let written = RawValue::from_string(format!(r#"{{"task_type": "{task_type}", {rest}}}"#)).unwrap();
            let request: TaskRequest = serde_json::from_str(written.get()).unwrap();
            let task = request.clone().into_task(&|name| Err(name.to_owned())).unwrap();

            let first = first_release_in(&table, &written, &[request], &[task]);
            assert_eq!(first.schedule_mark(), mark, "{rest}");
            assert_eq!(without_schedule_mark(&format!("UTC{mark}")), "UTC");
        }
        assert_ne!(without_schedule_mark("UTC (needs 99.0.0)"), "UTC", "a later release has to run it");
    }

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

    #[test]
    fn only_an_absolute_path_requires_places() {
        let of = |payload: &str| required("command", payload.as_bytes()).join(" ");
        assert_eq!(of(r#"{"secrets":["A:a/b"],"data":[{"path":"c/d"}]}"#), "data secrets");
        assert_eq!(of(r#"{"secrets":["A:/a/b"]}"#), "secrets places");
        assert_eq!(of(r#"{"data":[{"path":"/c/d"}]}"#), "data places");
    }
}
