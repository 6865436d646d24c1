//! The stored form of the stamps by which the versions of an entry are merged, and of removals. Both are labels of the
//! task, which earlier releases ignore. A removal has no name, so that they do not take it for an entry.

use super::{SCHEDULE_KEPT_AS, ScheduleSpec};
use crate::serve::ServiceSpec;
use crate::task::metadata::TaskMetadata;
use rc_node_base::names::composed;
use rc_scheduler::TaskId;
use rc_scheduler::catalog::{EntryStamps, EntryVersion};
use rc_scheduler::service::DEFINITION_TYPE;
use std::collections::BTreeMap;

const STAMPS_LABEL: &str = "stamps";
const REMOVES_LABEL: &str = "removes";

/// The labels of a version.
pub(super) fn labels(EntryStamps { defined, revision, set }: EntryStamps) -> BTreeMap<&'static str, String> {
    [(STAMPS_LABEL, format!("{defined} {revision} {set}"))].into()
}

/// The request for the task that says that an entry was removed, as JSON.
pub fn removal_request(task_type: &str, name: &str, stamps: EntryStamps) -> Vec<u8> {
    let mut labels = labels(stamps);
    labels.insert(REMOVES_LABEL, name.to_owned());
    serde_json::json!({ "task_type": task_type, "labels": labels }).to_string().into_bytes()
}

/// The version that a task with this type and `extra` stores, and the name of its entry in one Unicode form.
pub fn version_of(task: TaskId, task_type: &str, extra: &[u8]) -> Option<(String, EntryVersion)> {
    let TaskMetadata { name, labels, .. } = TaskMetadata::decode(extra);
    let mut labels = labels.read().unwrap_or_default();
    let removed = labels.remove(REMOVES_LABEL);
    let is_removal = removed.is_some();

    let name = removed.or_else(|| name.read())?;
    let stamps = labels.get(STAMPS_LABEL).and_then(|text| parse(text)).or_else(|| implied(task, task_type, extra))?;
    Some((composed(&name), EntryVersion { task, stamps, is_removal }))
}

/// Whether a version has stamps, which all releases since 0.3.0 write.
pub(super) fn has_stamps(extra: TaskMetadata<'_>) -> bool {
    extra.labels.read().is_some_and(|labels| labels.contains_key(STAMPS_LABEL))
}

/// A later version may add numbers.
fn parse(text: &str) -> Option<EntryStamps> {
    let mut numbers = text.split(' ').map(|number| number.parse().ok());
    Some(EntryStamps { defined: numbers.next()??, revision: numbers.next()??, set: numbers.next()?? })
}

/// The stamps of a version that an earlier release has stored.
fn implied(task: TaskId, task_type: &str, extra: &[u8]) -> Option<EntryStamps> {
    let metadata = TaskMetadata::decode(extra).metadata;
    let (defined, set) = match task_type {
        SCHEDULE_KEPT_AS => metadata.read_as().map(|it: ScheduleSpec| (it.begun_ms, it.after_ms))?,
        DEFINITION_TYPE => metadata.read_as().map(|it: ServiceSpec| (it.revision, it.version))?,
        _ => (task.wall_ms(), 0),
    };
    Some(EntryStamps { defined, revision: defined, set })
}
