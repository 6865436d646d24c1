//! Tells the scheduler which blobs a task reads and an attempt leaves, so that tasks go to their data (rule 22d).
//! Mistakes do no harm, because the device that runs a task fetches whatever it lacks.

use rc_node_base::text::mentions;
use rc_node_model::conventions::blobs_read;
use rc_node_model::job::JobRef;
use rc_node_model::json::interpolate::{fill, used_names};
use rc_node_model::task::data::{input_sizes, note_estimates, note_input_sizes, wire_sizes, work_bytes};
use rc_node_model::task::warm::affinity_key;
use rc_node_runner::passed_files::with_passed_files;
use rc_node_store::blobs::{BlobRepository, BodyBlobs};
use rc_scheduler::{
    BlobHash, BlobRef, BlobSizes, Bytes, DataReader, LARGE_DATA_BYTES, NewTask, PAYLOAD_BYTES_MAX, TaskSpec,
};
use std::collections::BTreeMap;

/// Limit on the length of a payload whose placeholders are filled in only to see which files it uses.
const FILLED_BYTES_MAX: usize = 1 << 20;

/// The reader for the scheduler.
pub(crate) const DATA_READER: DataReader =
    DataReader { inputs, results, warm: affinity_key, job: |spec| JobRef::of(spec).placement(), work: work_bytes };

fn sizes(blobs: impl IntoIterator<Item = BlobRef>) -> BlobSizes {
    blobs.into_iter().map(|blob| (blob.hash.short(), blob.bytes)).collect()
}

/// The blobs that an attempt has left on its device, and the warm process that ran it, read from the body of its outcome.
fn results(body: &[u8]) -> BlobSizes {
    #[derive(serde::Deserialize)]
    struct WarmBody {
        warm_key: u32,
    }

    // Saves parsing most bodies: `warm_key` is the first field, unless the fields that name blobs were put before it.
    let may_have_key = body.starts_with(br#"{"warm_key""#) || BodyBlobs::may_be_in(body);
    let warm = if may_have_key { serde_json::from_slice::<WarmBody>(body).ok() } else { None };

    let BodyBlobs { body, made, .. } = BodyBlobs::of(body);
    let mut all = sizes(body.into_iter().chain(made));
    // A warm process keeps running between tasks. It is listed like a blob of length 0, so that tasks go to it as to data.
    all.extend(warm.map(|warm| (warm.warm_key, 0)));
    all
}

/// The blobs that a task reads. `bodies` has the results of the dependencies that its payload uses.
fn inputs(spec: &TaskSpec, payload: &[u8], bodies: &[Bytes]) -> BlobSizes {
    let dependency_blobs: Vec<_> = bodies.iter().map(|body| BodyBlobs::of(body)).collect();
    let has_files = dependency_blobs.iter().any(|blobs| !blobs.made.is_empty());

    // A task may take only some of the files that a dependency has made: those whose hashes appear in its payload once the
    // placeholders are filled. If the payload cannot be filled here, all files count.
    let filled = if has_files { fill_payload(spec, payload, bodies) } else { None };
    let is_taken = |blob: &BlobRef| filled.as_ref().is_none_or(|text| mentions(text, blob.hash.to_string().as_bytes()));

    let mut all = wire_sizes(spec, filled.as_deref().unwrap_or(payload));
    for BodyBlobs { body, made, .. } in dependency_blobs {
        all.extend(sizes(body.into_iter().chain(made.into_iter().filter(is_taken))));
    }
    all
}

/// The payload with the results in the place of their placeholders.
fn fill_payload(spec: &TaskSpec, payload: &[u8], bodies: &[Bytes]) -> Option<Vec<u8>> {
    let texts = bodies.iter().map(|body| String::from_utf8_lossy(body).into_owned());
    let results: BTreeMap<_, _> = used_names(spec).into_iter().zip(texts).collect();
    let payload = std::str::from_utf8(payload).ok().filter(|payload| !payload.is_empty())?;
    let filled = fill(payload, &results, FILLED_BYTES_MAX).ok()?;
    with_passed_files(&spec.task_type, payload, filled, &results).ok().map(String::into_bytes)
}

/// The lengths of the blobs that a new task reads, as far as this device has them.
pub(crate) fn sizes_here(blobs: &BlobRepository, task: &NewTask) -> BlobSizes {
    blobs_here(blobs, task).into_iter().map(|(hash, bytes)| (hash.short(), bytes)).collect()
}

fn blobs_here(blobs: &BlobRepository, task: &NewTask) -> BTreeMap<BlobHash, u64> {
    let named = task.spec.blobs.iter().map(|blob| blob.hash);
    let all = named.chain(blobs_read(&task.spec.task_type, &task.payload));
    all.filter_map(|hash| Some((hash, blobs.total_bytes(&hash)?))).collect()
}

/// Notes the lengths of a new task's blobs in its metadata, unless every coordinator can read them from the task.
pub fn note_sizes(blobs: &BlobRepository, task: &mut NewTask) {
    let here = sizes_here(blobs, task);
    if here.is_empty() {
        return;
    }

    // A long payload becomes a blob, which a coordinator does not read.
    let readable_payload = if task.payload.len() > PAYLOAD_BYTES_MAX { &[] } else { &task.payload[..] };
    let stated = input_sizes(&task.spec, readable_payload);
    // A stated length is good enough if it is at least half the true one. It need not be exact, because the archives of a
    // directory are a little longer than its files.
    let is_understated = here.iter().any(|(blob, bytes)| stated.get(blob).is_none_or(|stated| *stated < bytes / 2));

    // The tasks of a batch always get the note, because the summary of a batch sees no specification.
    if task.spec.batch.is_some() || is_understated {
        note_input_sizes(&mut task.spec, &here);
    }
}

/// Notes in the tasks of one request everything that placement needs to know about their blobs.
pub(crate) async fn note_for_placement(blobs: &BlobRepository, tasks: &mut [NewTask]) {
    let read: Vec<_> = tasks.iter().map(|task| blobs_here(blobs, task)).collect();
    // The blobs that all tasks of a batch read; empty unless the tasks are a batch. Without tasks, `common` starts empty, so
    // `tasks[0]` is never evaluated.
    let mut common = read.first().cloned().unwrap_or_default();
    common.retain(|hash, _| tasks[0].spec.batch.is_some() && read.iter().all(|here| here.contains_key(hash)));

    for (task, here) in tasks.iter_mut().zip(read).filter(|(_, here)| !here.is_empty()) {
        note_sizes(blobs, task);

        let mut compressed = BlobSizes::new();
        for (hash, _) in here.iter().filter(|(_, bytes)| **bytes >= LARGE_DATA_BYTES) {
            if let Some(bytes) = blobs.compressed_bytes(*hash).await {
                // Placement would ignore data below `LARGE_DATA_BYTES`, even on the slowest link.
                compressed.insert(hash.short(), bytes.max(LARGE_DATA_BYTES));
            }
        }

        // The amount of a task's work is estimated from its own inputs, without those that the whole batch shares.
        let work_bytes = here.iter().filter(|(hash, _)| !common.contains_key(hash)).map(|(_, bytes)| bytes).sum();
        note_estimates(&mut task.spec, &compressed, work_bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_step_reads_the_files_that_it_takes_of_an_earlier_one() {
        let [a, b] = [1, 2].map(|n| BlobRef { hash: BlobHash([n; 32]), bytes: 1_000 * u64::from(n) });
        let file = |path, blob: BlobRef| json!({ "path": path, "blob": blob.hash, "bytes": blob.bytes });
        let files = json!({ "files": [file("a", a), file("b", b)], "return_code": 0 });
        let body = format!(r#"{{"blobs":{},"result":{files}}}"#, json!([a, b]));
        assert_eq!(results(body.as_bytes()), sizes([a, b]));
        let extra = br#"{"uses":["split"]}"#.as_slice().into();
        let spec = TaskSpec { task_type: "command".to_owned(), extra, ..TaskSpec::idempotent() };
        let read = |payload: &str| inputs(&spec, payload.as_bytes(), &[body.as_bytes().into()]);
        assert_eq!(read(r#"{"in":"{{tasks.split.result.files}}"}"#), sizes([a, b]));
        assert_eq!(read(r#"{"in":[{"path":"x","blob":"{{tasks.split.result.files[1].blob}}"}]}"#), sizes([b]));
        assert_eq!(read(r#"{"argv":["echo","code {{tasks.split.result.return_code}}"]}"#), sizes([]));
        assert_eq!(read(""), sizes([a, b]), "the payload is a blob");
    }
}
