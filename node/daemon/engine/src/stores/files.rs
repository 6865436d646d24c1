//! Reads from records which files a task has, and which files open tasks are waiting for.

use rc_node_driver::tasks::task_blobs;
use rc_node_model::catalog::entry_of;
use rc_node_model::command::inline_files::{INPUTS_FIELD, InlineFiles};
use rc_node_model::command::result::{KEPT_FIELD, ResultFiles, ResultOutput};
use rc_node_model::conventions::blobs_read;
use rc_node_store::blobs::BodyBlobs;
use rc_scheduler::{BatchId, BlobHash, FactRecord, SchedulerView, TaskId, TaskSpec, wire};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Most blobs that an answer lists as needed from other devices.
const BORROWED_MAX: usize = 50_000;

/// The files of a task.
#[derive(Debug)]
pub(crate) struct TaskFiles {
    pub(super) task: TaskId,
    pub(super) batch: Option<BatchId>,
    /// The round in which the task has ended; `None` while it is open.
    pub(super) ended_round: Option<u32>,
    /// Its inputs and results, whether its facts name them or not, each with its name if it has one.
    pub(super) blobs: BTreeMap<BlobHash, Option<String>>,
    /// The files that are inside the record. A device that has shown the task has them as blobs, which no task claims.
    pub(super) inline: Vec<BlobHash>,
    /// Its result says that a device has kept its work directory.
    pub(super) has_work_dir: bool,
}

impl TaskFiles {
    /// `None` for a record without its specification.
    pub(crate) fn of(task: TaskId, record: &FactRecord) -> Option<Self> {
        let state = record.resolve();
        let submitted = state.submitted?;
        let spec = wire::decode_spec(&submitted.spec).ok()?;
        let mut blobs: BTreeMap<_, _> =
            task_blobs::of_record(submitted.by, record, Some(&spec)).hashes().map(|hash| (hash, None)).collect();
        if let Some((entry, _)) = entry_of(&spec) {
            blobs.values_mut().for_each(|name| *name = Some(format!("({entry})")));
        }

        let payload: Value = serde_json::from_slice(&submitted.payload).unwrap_or_default();
        let table = (spec.task_type == "command").then_some(&payload[INPUTS_FIELD]);
        let table = table.and_then(|table| InlineFiles::deserialize(table).ok()).unwrap_or_default();
        let mut inline: Vec<_> = table.hashes().collect();
        blobs.extend(inline.iter().map(|hash| (*hash, None)));

        let inputs = ["in", "data"].into_iter().filter_map(|field| payload[field].as_array()).flatten();
        for (hash, name) in inputs.filter_map(input_name) {
            blobs.entry(hash).and_modify(|known| *known = Some(name));
        }

        let mut name = |hash, name: &str| drop(blobs.insert(hash, Some(name.to_owned())));
        if let Some(blob) = spec.payload_blob {
            name(blob.hash, "(payload)");
        }

        let body = state.outcome.map_or(&[][..], |outcome| &outcome.body[..]);
        if let Some(blob) = BodyBlobs::of(body).long_body() {
            name(blob.hash, "(result)");
        }

        let mut has_work_dir = false;
        if spec.task_type == "command" {
            let result = &serde_json::from_slice::<Value>(body).unwrap_or_default()["result"];
            has_work_dir = result[KEPT_FIELD] == true;
            let files = ResultFiles::deserialize(result).unwrap_or_default();
            inline.extend(files.inline.hashes());

            let output = ResultOutput::deserialize(result).unwrap_or_default();
            let others = [
                (files.archive.as_ref().map(|archive| &archive.blob), "(further files)"),
                (output.stdout_blob.as_ref(), "(standard output)"),
                (output.stderr_blob.as_ref(), "(standard error)"),
            ];

            let single = files.single().iter().map(|file| (Some(&file.blob), file.path.as_str()));
            let results = single.chain(others).filter_map(|(hash, path)| Some((hash?.parse().ok()?, path)));
            results.for_each(|(hash, path)| name(hash, path));
        }

        if let Some(blob) = BodyBlobs::of(body).short_body() {
            blobs.remove(&blob.hash);
        }

        let batch = spec.batch.map(|place| place.batch.whole());
        Some(Self {
            task,
            batch,
            ended_round: state.is_reportable().then_some(state.round),
            blobs,
            inline,
            has_work_dir,
        })
    }
}

/// The blob of an entry in a command's `in` or `data`, and its name.
fn input_name(entry: &Value) -> Option<(BlobHash, String)> {
    let ending = if entry["directory"] == true { "/" } else { "" };
    Some((entry["blob"].as_str()?.parse().ok()?, format!("{}{ending}", entry["path"].as_str()?)))
}

/// The tasks whose results a task uses.
pub(crate) fn used_tasks(spec: &TaskSpec) -> impl Iterator<Item = TaskId> {
    spec.uses.iter().filter_map(|place| spec.after.get(*place as usize).copied())
}

/// The needs of a device's open tasks that its own store cannot protect, because the blobs are on other devices.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct OpenNeeds {
    /// One of the tasks in question that was retried and is open again.
    pub(crate) retried: Option<TaskId>,
    /// Tasks in question whose results an open task uses, each with one such task.
    pub(crate) used: BTreeMap<TaskId, TaskId>,
    /// Blobs that tasks accepted here read without naming them, each with one such task.
    pub(crate) borrowed: BTreeMap<BlobHash, TaskId>,
}

impl OpenNeeds {
    /// Looks through the open tasks for needs of `tasks`. `is_here` tells whether this device has a blob.
    pub(crate) fn of(view: SchedulerView<'_>, tasks: &BTreeSet<TaskId>, is_here: impl Fn(&BlobHash) -> bool) -> Self {
        let mut needs = Self::default();
        for open in view.tasks() {
            let (Some(record), Some(spec)) = (view.record(open), view.spec(open)) else { continue };
            let state = record.resolve();
            if state.is_reportable() {
                continue;
            }
            // In the first round, this device may just not have heard of the end yet.
            if tasks.contains(&open) {
                needs.retried = needs.retried.or((state.round > 0).then_some(open));
                continue;
            }

            needs.used.extend(used_tasks(spec).filter(|used| tasks.contains(used)).map(|used| (used, open)));
            if let Some(submitted) = state.submitted.filter(|submitted| submitted.by == view.me())
                && needs.borrowed.len() < BORROWED_MAX
            {
                let is_borrowed = |hash: &BlobHash| !is_here(hash) && spec.all_blobs().all(|blob| blob.hash != *hash);
                let reads = blobs_read(&spec.task_type, &submitted.payload).into_iter();
                needs.borrowed.extend(reads.filter(is_borrowed).map(|hash| (hash, open)));
            }
        }
        needs
    }
}
