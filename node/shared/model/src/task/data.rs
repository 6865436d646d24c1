//! The lengths of the blobs that a task reads, for its placement. A specification has those of the blobs that it names,
//! and a payload may state some; the device that accepts the task notes the others in its metadata.

use crate::job::JobRef;
use crate::task::metadata::TaskMetadata;
use rc_node_base::text::mentions;
use rc_scheduler::reservation::CORES_FIELD;
use rc_scheduler::{BlobHash, BlobSizes, LARGE_DATA_BYTES, TaskSpec};
use serde::Deserialize;

/// Keys of [`TaskMetadata`].
const INPUT_KEY: &str = "\"input_bytes\"";
const COMPRESSED_KEY: &str = "\"compressed_bytes\"";
const WORK_KEY: &str = "\"work_bytes\"";

/// An entry of a command's `in` or `data`, or the payload with these lists.
#[derive(Default, Deserialize)]
#[serde(default)]
struct SizedEntry {
    #[serde(rename = "in")]
    files: Vec<Self>,
    data: Vec<Self>,
    blob: Option<BlobHash>,
    bytes: Option<u64>,
}

/// The blobs that a task reads, as far as their lengths are known. A directory has the length of all its files.
#[must_use]
pub fn input_sizes(spec: &TaskSpec, payload: &[u8]) -> BlobSizes {
    let mut sizes: BlobSizes = spec.all_blobs().map(|blob| (blob.hash.short(), blob.bytes)).collect();
    if spec.task_type == "command" && mentions(payload, b"\"bytes\"") {
        let payload: SizedEntry = serde_json::from_slice(payload).unwrap_or_default();
        let entries = payload.files.iter().chain(&payload.data);
        sizes.extend(entries.filter_map(|entry| Some((entry.blob?.short(), entry.bytes?))));
    }
    sizes.extend(TaskMetadata::mentioning(spec, INPUT_KEY.as_bytes()).input_bytes.read().unwrap_or_default());
    sizes
}

/// The same blobs with the lengths that they have on a slow link.
#[must_use]
pub fn wire_sizes(spec: &TaskSpec, payload: &[u8]) -> BlobSizes {
    let mut sizes = input_sizes(spec, payload);
    sizes.extend(TaskMetadata::mentioning(spec, COMPRESSED_KEY.as_bytes()).compressed_bytes.read().unwrap_or_default());
    sizes
}

/// The bytes that a command of a job works on. Small files are in its payload.
#[must_use]
pub fn work_bytes(spec: &TaskSpec, payload: &[u8]) -> u64 {
    let noted = TaskMetadata::mentioning(spec, WORK_KEY.as_bytes()).work_bytes.read();
    noted.unwrap_or_else(|| total(&input_sizes(spec, payload))).max(payload.len() as u64 / 4 * 3)
}

fn total(sizes: &BlobSizes) -> u64 {
    sizes.values().copied().fold(0, u64::saturating_add)
}

/// Notes the lengths of a task's blobs in its metadata, if they are large.
pub fn note_input_sizes(spec: &mut TaskSpec, sizes: &BlobSizes) {
    if total(sizes) >= LARGE_DATA_BYTES {
        note(spec, INPUT_KEY, &serde_json::json!(sizes));
    }
}

/// Notes what [`wire_sizes`] and [`work_bytes`] cannot read from the task itself.
pub fn note_estimates(spec: &mut TaskSpec, compressed: &BlobSizes, work_bytes: u64) {
    if !compressed.is_empty() {
        note(spec, COMPRESSED_KEY, &serde_json::json!(compressed));
    }
    if (spec.batch.is_some() || JobRef::of(spec).placement().is_some()) && work_bytes != total(&input_sizes(spec, &[]))
    {
        note(spec, WORK_KEY, &work_bytes.into());
    }
}

/// Adds a field to the metadata. A task with an idempotency key stays as it is, because its id must be the same on every
/// device and in every version.
fn note(spec: &mut TaskSpec, key: &str, value: &serde_json::Value) {
    if spec.idempotency_key.is_some() || mentions(&spec.extra, key.as_bytes()) {
        return;
    }

    // The cores must stay the first field, and the trace the last one.
    let extra = if spec.extra.is_empty() { b"{}" } else { &spec.extra[..] };
    let (at, field) = match extra.strip_prefix(CORES_FIELD.as_bytes()) {
        Some(rest) => (
            CORES_FIELD.len() + rest.iter().take_while(|byte| byte.is_ascii_digit()).count(),
            format!(",{key}:{value}"),
        ),
        None if extra == b"{}" => (1, format!("{key}:{value}")),
        None if extra.starts_with(b"{\"") => (1, format!("{key}:{value},")),
        // A program that embeds the node has stored its own data there.
        None => return,
    };
    spec.extra = [&extra[..at], field.as_bytes(), &extra[at..]].concat().into();
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::BlobRef;
    use serde_json::json;

    #[test]
    fn lengths_come_from_the_specification_and_the_payload() {
        let [file, root, model, unknown] = [1, 2, 3, 4].map(|n| BlobHash([n; 32]));
        let blobs = vec![BlobRef { hash: file, bytes: 10 }, BlobRef { hash: root, bytes: 1 }];
        let spec = TaskSpec { task_type: "command".to_owned(), blobs, ..TaskSpec::idempotent() };
        let payload = json!({
            "in": [{ "blob": file }, { "blob": root, "directory": true, "bytes": 20 }, { "blob": unknown }],
            "data": [{ "blob": model, "bytes": 30 }, { "url": "https://example.org/a" }],
        });
        let sizes = input_sizes(&spec, payload.to_string().as_bytes());
        assert_eq!(sizes, [(file.short(), 10), (root.short(), 20), (model.short(), 30)].into());
    }

    #[test]
    fn only_large_inputs_of_a_task_without_a_key_are_noted() {
        let noted = |extra: &str, key: Option<&str>, bytes| {
            let extra = extra.as_bytes().into();
            let idempotency_key = key.map(str::to_owned);
            let mut spec = TaskSpec { extra, idempotency_key, ..TaskSpec::idempotent() };
            note_input_sizes(&mut spec, &[(7, bytes)].into());
            (String::from_utf8(spec.extra.to_vec()).unwrap(), input_sizes(&spec, b"{}").get(&7).copied())
        };
        let large = 5_000_000;
        assert_eq!(noted("", None, large), (r#"{"input_bytes":{"7":5000000}}"#.to_owned(), Some(large)));
        let traced = r#"{"trace":"x"}"#;
        let with_sizes = r#"{"input_bytes":{"7":5000000},"trace":"x"}"#;
        assert_eq!(noted(traced, None, large), (with_sizes.to_owned(), Some(large)));
        assert_eq!(noted(r#"{"cores_milli":20}"#, None, large).0, r#"{"cores_milli":20,"input_bytes":{"7":5000000}}"#);
        for (extra, key, bytes) in [(traced, Some("k"), large), (traced, None, 1_000), ("[1]", None, large)] {
            assert_eq!(noted(extra, key, bytes), (extra.to_owned(), None));
        }
    }
}
