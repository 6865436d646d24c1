//! Values with a meaning for tasks that the scheduler does not know: the names of the built-in types, the timeout that
//! stands for none, the blobs in a payload, and how a task is treated that is not kept for long.

use crate::capabilities::is_capability;
use crate::command::local_view::arch_of_permission;
use crate::command::secrets::SECRET_PREFIX;
use crate::task::metadata::TaskMetadata;
use crate::task_types::BUILT_IN;
use rc_node_base::file_details::{DETAILS_VARIABLE, InputDetails};
use rc_node_base::text::mentions;
use rc_scheduler::{BlobHash, Capacity, TaskSpec, TimeSpan};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

/// Built-in task types, whose names cannot be registered.
pub const BUILT_IN_TYPES: [&str; BUILT_IN.len()] = names(true);

/// Task types that can run twice without harm.
pub const PURE_TASK_TYPES: [&str; pure()] = names(false);

/// The number of built-in types without side effects.
const fn pure() -> usize {
    let mut at = 0;
    let mut count = 0;
    while at < BUILT_IN.len() {
        count += !BUILT_IN[at].side_effects as usize;
        at += 1;
    }
    count
}

/// The names of all built-in types, or of those without side effects.
const fn names<const N: usize>(all: bool) -> [&'static str; N] {
    let mut names = [""; N];
    let mut at = 0;
    let mut next = 0;
    while at < BUILT_IN.len() {
        if all || !BUILT_IN[at].side_effects {
            names[next] = BUILT_IN[at].name;
            next += 1;
        }
        at += 1;
    }
    names
}

/// The word with which an owner lets commands use the device's GPUs.
pub const GPU_PERMISSION: &str = "gpu";

/// The variable of an attempt that requires a GPU: the number of the one that it has, or nothing if it has none.
pub const GPU_VARIABLE: &str = "RC_GPU";

/// The variable with the sensors that an attempt requires, separated by commas.
pub const SENSORS_VARIABLE: &str = "RC_SENSORS";

/// The variable of an attempt with the id of the lock whose software its task requires.
pub const SOFTWARE_VARIABLE: &str = "RC_SOFTWARE";

/// Longest time in a request, in seconds: one year.
pub const SECONDS_MAX: f64 = 31_536_000.0;

/// The timeout of a task without one: a year, the longest that every version accepts.
pub const NO_TIMEOUT: TimeSpan = TimeSpan::from_secs(SECONDS_MAX as u64);

/// Whether the files of a task are kept with its record. Otherwise whoever submitted it has the input, waits for its
/// end, and fetches the output at once.
#[must_use]
pub fn keeps_files(spec: &TaskSpec) -> bool {
    TaskMetadata::of(spec).keep_files.read().unwrap_or(true)
}

/// The blobs that a built-in task type reads for this payload, whether the task names them or not. Inline files are no
/// blobs, and an invalid payload has none.
#[must_use]
pub fn blobs_read(task_type: &str, payload: &[u8]) -> Vec<BlobHash> {
    blobs_in(task_type, payload, || true)
}

/// The blobs that a command reads and names. They are a part of its id, so those beside a placeholder count only for a task
/// that requires [`Capacity::DATA_CAPABILITY`].
pub(crate) fn blobs_to_name(payload: &[u8]) -> Vec<BlobHash> {
    blobs_in("command", payload, || needs_data_capability("command", payload))
}

fn blobs_in(task_type: &str, payload: &[u8], skips_placeholders: impl Fn() -> bool) -> Vec<BlobHash> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct BlobPayload {
        #[serde(rename = "in")]
        files: Vec<Self>,
        data: Vec<Self>,
        #[serde(alias = "stdin_blob", alias = "module")]
        blob: Option<BlobHash>,
        directory: serde_json::Value,
        env: serde_json::Value,
        env_blob: Option<BlobHash>,
        inline: Option<BTreeMap<BlobHash, IgnoredAny>>,
    }

    let may_have = match task_type {
        "command" | "file_operation" => mentions(payload, b"blob\"") || mentions(payload, b"archive"),
        "wasm" => true,
        _ => false,
    };

    let without_placeholders = || {
        let mut fields: serde_json::Value = serde_json::from_slice(payload).ok()?;
        fields.as_object_mut()?.retain(|_, value| value.as_str().is_none_or(|text| !text.contains("{{")));
        for list in ["in", "data"] {
            let entries = fields.get(list).and_then(|list| list.as_array()).into_iter().flatten();
            let entries = entries.filter(|entry| entry["blob"].as_str().is_some_and(|blob| !blob.contains("{{")));
            let entries = entries.cloned().collect();
            fields.as_object_mut()?.insert(list.to_owned(), entries);
        }
        BlobPayload::deserialize(fields).ok().filter(|_| skips_placeholders())
    };

    let read = || serde_json::from_slice(payload).ok().or_else(without_placeholders);
    let payload: BlobPayload = may_have.then(read).flatten().unwrap_or_default();
    let details = payload.env[DETAILS_VARIABLE].as_str().and_then(|json| serde_json::from_str(json).ok());
    let archive = details.and_then(|details: InputDetails| details.archive?.parse().ok());
    let is_stored = |hash: &BlobHash| payload.inline.as_ref().is_none_or(|inline| !inline.contains_key(hash));
    let files = payload.files.iter().filter_map(|file| file.blob.filter(|it| file.directory == true || is_stored(it)));
    let data = payload.data.iter().filter_map(|entry| entry.blob);
    let mut hashes: Vec<_> = files.chain(data).chain(payload.blob.filter(is_stored)).chain(archive).collect();
    hashes.extend(payload.env_blob);
    hashes.sort_unstable();
    hashes.dedup();
    hashes
}

/// The end of a placeholder for all files of a result.
const LIST_END: &str = ".result.files}}";

/// Whether a payload has directories, read-only data, inline files, or a list of results as an entry of `in`, so that
/// its task requires [`Capacity::DATA_CAPABILITY`].
#[must_use]
pub fn needs_data_capability(task_type: &str, payload: &[u8]) -> bool {
    let signs: [&[u8]; 4] = [b"\"inline", b"\"directory\"", b"\"data\"", LIST_END.as_bytes()];
    if task_type != "command" || !signs.iter().any(|sign| mentions(payload, sign)) {
        return false;
    }
    let payload: serde_json::Value = serde_json::from_slice(payload).unwrap_or_default();
    // These fields count whatever their values are.
    let has_field = |entry: &serde_json::Value| {
        entry.get("directory").is_some() || entry.as_str().is_some_and(|text| text.ends_with(LIST_END))
    };
    ["data", "inline", "inline_out", "out_changed"].iter().any(|field| payload.get(field).is_some())
        || payload["in"].as_array().is_some_and(|files| files.iter().any(has_field))
}

/// The permissions that owners grant, without those that follow from a device's version, sandbox, software, secrets and volumes.
pub fn granted<'a>(permissions: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let prefixes = [
        Capacity::SOFTWARE_PREFIX,
        SECRET_PREFIX,
        rc_scheduler::volume::VOLUME_PREFIX,
        rc_scheduler::service::BESIDE_PREFIX,
    ];
    let is_owned = |name: &str| prefixes.iter().any(|prefix| name.starts_with(prefix));
    let is_granted = |name: &&String| !is_capability(name) && !is_owned(name) && arch_of_permission(name).is_none();
    permissions.into_iter().filter(is_granted).cloned().collect()
}

/// The variable with the bytes of memory that a task has reserved.
pub const MEMORY_VARIABLE: &str = "RC_MEMORY";

/// The label with the start of a task's job, in milliseconds since 1970. Its tasks share one check of each URL.
pub const BEGAN_LABEL: &str = "job_began";

/// The header of an answer with a notice about the versions that the submitted tasks have got; may be repeated.
pub const NOTICE_HEADER: &str = "rc-notice";

/// The variable of a payload with lines that the runner writes to the command's standard error.
pub const NOTICE_VARIABLE: &str = "RCNODE_NOTICE";
/// The label of a task that starts when those in its `after` have ended in any way, with the number of its lane.
pub const LANE_LABEL: &str = "rc-lane";
/// The label that says whether the failure of a task is notified.
pub const NOTIFY_LABEL: &str = "notify";
/// Its value for never.
pub const NOTIFY_OFF: &str = "off";
/// Its value for a command that somebody watches at first.
pub const NOTIFY_IF_LONG: &str = "if-long";
/// Somebody who waits at a terminal is likely to have left after this time.
pub const WATCHED_TIME: std::time::Duration = std::time::Duration::from_mins(10);

/// Whether the submitter of a task has announced that it follows the output.
#[must_use]
pub fn is_followed(spec: &TaskSpec) -> bool {
    TaskMetadata::mentioning(spec, b"\"followed\"").followed.read().unwrap_or(false)
}

/// Whether a task is a command of a batch or of `map`. Like `map` counts any client that keeps no files and follows
/// no output, which it would see twice.
#[must_use]
pub fn is_bulk_command(spec: &TaskSpec) -> bool {
    // A task with a key does not say whether it is followed.
    let is_of_map = || spec.idempotency_key.is_none() && !keeps_files(spec);
    spec.task_type == "command" && (spec.batch.is_some() || is_of_map()) && !is_followed(spec)
}

/// The time after which the task must not start any more, in milliseconds since 1970.
#[must_use]
pub fn start_before(spec: &TaskSpec) -> Option<u64> {
    may_have_start_before(&spec.extra).then(|| TaskMetadata::of(spec).start_before.read())?
}

/// Whether a specification, or the part with that time, may have one. Almost none has, and reading each would take time.
#[must_use]
pub fn may_have_start_before(encoded: &[u8]) -> bool {
    mentions(encoded, b"\"start_before\"")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_commands_among_many_that_nobody_follows_are_bulk() {
        let of_map = TaskSpec {
            task_type: "command".to_owned(),
            extra: br#"{"keep_files":false}"#.to_vec().into(),
            ..TaskSpec::idempotent()
        };
        let with = |change: fn(&mut TaskSpec)| {
            let mut spec = of_map.clone();
            change(&mut spec);
            is_bulk_command(&spec)
        };
        assert!(with(|_| ()) && with(|spec| spec.required_permissions = ["read_files".to_owned()].into()));
        assert!(with(|spec| {
            spec.batch = Some(rc_scheduler::BatchPlace { batch: rc_scheduler::BatchId::default(), index: 0, of: 2 });
            (spec.extra, spec.idempotency_key) = (Vec::new().into(), Some("key".to_owned()));
        }));
        assert!(!with(|spec| spec.extra = Vec::new().into()), "a single one");
        assert!(!with(|spec| spec.extra = br#"{"keep_files":false,"followed":true}"#.to_vec().into()), "exec");
        assert!(!with(|spec| spec.idempotency_key = Some("key".to_owned())));
        assert!(!with(|spec| spec.task_type = "render".to_owned()));
        assert!(TaskSpec::WAITING_TYPES.iter().all(|name| BUILT_IN_TYPES.contains(name)));
    }

    #[test]
    fn the_blobs_of_a_payload_are_found() {
        let [a, b, c] = [1, 2, 3].map(|n| BlobHash([n; 32]));
        let read = |task_type, payload: serde_json::Value| blobs_read(task_type, payload.to_string().as_bytes());
        let env = json!({ DETAILS_VARIABLE: json!({ "archive": c }).to_string() });
        assert_eq!(
            read("command", json!({ "in": [{ "blob": b }, { "blob": b }], "stdin_blob": a, "env": env })),
            [a, b, c]
        );
        assert_eq!(read("command", json!({ "data": [{ "url": "u" }, { "blob": b }] })), [b]);
        let inline = json!({ a.to_string(): "", b.to_string(): "" });
        let files = json!([{ "blob": b }, { "blob": c }]);
        assert_eq!(read("command", json!({ "in": files, "stdin_blob": a, "inline": inline })), [c]);
        let files = json!([{ "blob": a, "directory": true }]);
        let data = json!([{ "blob": b }]);
        assert_eq!(read("command", json!({ "in": files, "data": data, "inline": inline })), [a, b]);
        let passed = "{{tasks.a.result.files}}";
        assert_eq!(read("command", json!({ "in": passed, "data": [{ "blob": a }] })), [a]);
        assert_eq!(read("command", json!({ "in": [passed, { "blob": a }] })), [a]);
        assert_eq!(read("file_operation", json!({ "blob": a })), [a]);
        assert_eq!(read("wasm", json!({ "module": a })), [a]);
        assert_eq!(read("wasm", json!({ "module": "a.wasm" })), []);
        assert_eq!(read("echo", json!({ "blob": a })), []);
    }

    #[test]
    fn a_placeholder_hides_no_other_blob() {
        let own = BlobHash([1; 32]);
        let passed = "{{tasks.a.result.stdout_blob}}";
        for (payload, is_named) in [
            (json!({ "stdin_blob": passed, "data": [{ "blob": own }] }), true),
            (json!({ "stdin_blob": passed, "in": [{ "blob": own, "directory": true }] }), true),
            (json!({ "stdin_blob": passed, "in": [{ "blob": own }] }), false),
            (json!({ "in": [{ "blob": passed }, { "blob": own }] }), false),
            (json!({ "in": "{{tasks.a.result.files}}", "stdin_blob": own }), false),
        ] {
            let text = payload.to_string();
            assert_eq!(blobs_read("command", text.as_bytes()), [own], "{text}");
            assert_eq!(blobs_to_name(text.as_bytes()), Vec::from_iter(is_named.then_some(own)), "{text}");
        }
    }

    #[test]
    fn the_names_follow_from_the_descriptors() {
        assert_eq!(PURE_TASK_TYPES, ["echo", "sleep", "system_info", "python_eval", "wasm"]);
        assert_eq!(BUILT_IN_TYPES[..5], PURE_TASK_TYPES);
        assert_eq!(BUILT_IN_TYPES[5..], ["command", "file_operation", "http_request"]);
    }
}
