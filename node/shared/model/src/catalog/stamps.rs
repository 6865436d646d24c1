//! The stored form of the stamps by which the versions of an entry are merged, and of removals. Both are labels of the
//! task. A removal has no name, so that no reader takes it for an entry.

use crate::stored_forms::implied_stamps;
use crate::task::metadata::TaskMetadata;
use rc_node_base::names::composed;
use rc_scheduler::TaskId;
use rc_scheduler::catalog::{EntryStamps, EntryVersion};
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
    let stamps =
        labels.get(STAMPS_LABEL).and_then(|text| parse(text)).or_else(|| implied_stamps(task, task_type, extra))?;
    Some((composed(&name), EntryVersion { task, stamps, is_removal }))
}

/// Whether a version has stamps.
pub(crate) fn has_stamps(extra: TaskMetadata<'_>) -> bool {
    extra.labels.read().is_some_and(|labels| labels.contains_key(STAMPS_LABEL))
}

/// A later version may add numbers.
fn parse(text: &str) -> Option<EntryStamps> {
    let mut numbers = text.split(' ').map(|number| number.parse().ok());
    Some(EntryStamps { defined: numbers.next()??, revision: numbers.next()??, set: numbers.next()?? })
}
