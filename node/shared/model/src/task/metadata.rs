//! The JSON object in `TaskSpec::extra`: information for people and devices that the scheduler does not read.
//!
//! The bytes are part of a task's id, so the order of the fields and the omission of unset ones must not change. A
//! stored object is never written again: fields of later versions, and the data of embedding programs, stay as they are.

use super::limits::SandboxOptions;
use crate::json::lazy_field::LazyField;
use rc_node_base::text::mentions;
use rc_scheduler::{BlobSizes, Bytes, TaskSpec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

/// The start of the last field, which holds the trace.
const TRACE_FIELD: &str = "\"trace\":\"";

/// The metadata of a task. Reading it allocates nothing: each field is parsed when it is asked for.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, bound(deserialize = "'de: 'a"))]
pub struct TaskMetadata<'a> {
    /// The cores that the task reserves. The scheduler reads this one field, and only if it is the first.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) cores_milli: LazyField<'a, u32>,
    /// A name for people.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub name: LazyField<'a, String>,
    /// Labels for people.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub labels: LazyField<'a, BTreeMap<String, String>>,
    /// The submitter's own data, or the content of a task that only stores something.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) metadata: LazyField<'a, serde_json::Map<String, serde_json::Value>>,
    /// The batch that a single task names.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) batch_id: LazyField<'a, String>,
    /// The limits that the task asks for.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub sandbox: LazyField<'a, SandboxOptions>,
    /// In the first task of a batch: the fields of the batch.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub batch: LazyField<'a, BatchHead>,
    /// `false`: the task's files are not kept with its record.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) keep_files: LazyField<'a, bool>,
    /// The time after which the task must not start any more, in milliseconds since 1970.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) start_before: LazyField<'a, u64>,
    /// Whether the submitter has announced that it follows the output.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) followed: LazyField<'a, bool>,
    /// The version of the submitter's list of programs, in hexadecimal. A device that has this list need not ask.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) programs: LazyField<'a, String>,
    /// The names in the payload of the tasks whose results it uses, in the order of `TaskSpec::uses`.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) uses: LazyField<'a, Vec<String>>,
    /// In a barrier of a flow: the number of the user's tasks that were submitted before it.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) barrier: LazyField<'a, u32>,
    /// In the first task of a flow: the number of its barriers, if it has any.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) barriers: LazyField<'a, u32>,
    /// The approval of a command with secrets.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) approval: LazyField<'a, crate::command::secrets::TaskApproval>,
    /// The lengths of the blobs that the task reads; see [`crate::task::data`].
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) input_bytes: LazyField<'a, BlobSizes>,
    /// The estimated lengths on a slow link, of those that compress.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) compressed_bytes: LazyField<'a, BlobSizes>,
    /// In a command of a job: the length of its blobs, without those that its whole batch reads.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) work_bytes: LazyField<'a, u64>,
    /// The entry of `--with local`, because a record need not hold its payload.
    #[serde(skip_serializing_if = "LazyField::is_unset")]
    pub(crate) view: LazyField<'a, String>,
}

impl<'a> TaskMetadata<'a> {
    /// The metadata of a task.
    pub fn of(spec: &'a TaskSpec) -> Self {
        Self::decode(&spec.extra)
    }

    /// The metadata of a task if it contains `word`, otherwise none. Almost no task has some of the fields, and
    /// searching for a name is faster than parsing.
    pub fn mentioning(spec: &'a TaskSpec, word: &[u8]) -> Self {
        if mentions(&spec.extra, word) { Self::of(spec) } else { Self::default() }
    }

    /// Reads the bytes of `extra`. Invalid JSON has no fields.
    pub fn decode(extra: &'a [u8]) -> Self {
        // Most tasks have none, and the parser's error would allocate.
        if extra.is_empty() { Self::default() } else { serde_json::from_slice(extra).unwrap_or_default() }
    }

    /// The bytes for `extra`; none if no field is set.
    pub fn encode(&self) -> Bytes {
        let bytes = serde_json::to_vec(self).expect("all keys are strings, and all paths were read from JSON");
        if bytes == b"{}" { Bytes::default() } else { bytes.into() }
    }

    /// The version of its submitter's list of programs, if a task names one.
    pub fn programs_version(spec: &'a TaskSpec) -> Option<u64> {
        u64::from_str_radix(&Self::mentioning(spec, b"\"programs\"").programs.read()?, 16).ok()
    }

    /// The bytes for `extra`, with that version.
    pub fn with_programs_version(self, version: u64) -> Bytes {
        Self { programs: Some(format!("{version:x}")).into(), ..self }.encode()
    }

    /// Adds a trace as the last field, and keeps all other bytes. `None` if `extra` is not an object: a program that
    /// embeds the node stored its own data there.
    pub(crate) fn append_trace<T: Display>(extra: &[u8], trace: impl FnOnce() -> T) -> Option<Bytes> {
        let rest = match extra {
            [] => "",
            [b'{', rest @ .., b'}'] => std::str::from_utf8(rest).ok()?,
            _ => return None,
        };
        let comma = if rest.trim().is_empty() { "" } else { "," };
        Some(format!("{{{rest}{comma}{TRACE_FIELD}{}\"}}", trace()).into_bytes().into())
    }

    /// The trace in `extra`.
    pub(crate) fn trace<T: FromStr>(extra: &[u8]) -> Option<T> {
        find_trace(extra).map(|(_, trace)| trace)
    }

    /// The inverse of [`append_trace`](Self::append_trace): `extra` as it was before, and the trace.
    pub(crate) fn split_trace<T: FromStr>(extra: &[u8]) -> (Bytes, Option<T>) {
        match find_trace(extra) {
            Some(("{", trace)) => (Bytes::default(), Some(trace)),
            Some((rest, trace)) => (format!("{rest}}}").into_bytes().into(), Some(trace)),
            None => (extra.into(), None),
        }
    }
}

/// Looks only at the end, because users' own data may contain a field of the same name. The returned rest has no
/// closing brace.
fn find_trace<T: FromStr>(extra: &[u8]) -> Option<(&str, T)> {
    let text = std::str::from_utf8(extra).ok()?;
    let (rest, value) = text.strip_suffix("\"}")?.rsplit_once(TRACE_FIELD)?;
    let trace = value.parse().ok()?;
    let rest = rest.strip_suffix(',').or_else(|| (rest == "{").then_some(rest))?;
    Some((rest, trace))
}

/// Fields of a batch as a whole. They travel once, with the batch's first task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchHead {
    /// A name for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// A description for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Whether the batch is a flow: its tasks have names and may depend on each other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub flow: bool,
}

impl BatchHead {
    /// Reads the batch's fields from its first task.
    #[must_use]
    pub fn of(spec: &TaskSpec) -> Self {
        TaskMetadata::of(spec).batch.read().unwrap_or_default()
    }

    /// The `extra` of the task that describes a large batch. Its id depends on the alphabetical order of the fields.
    pub fn encode_sorted(&self) -> Bytes {
        let sorted = serde_json::to_value(self).and_then(|sorted| serde_json::value::to_raw_value(&sorted)).ok();
        let batch = sorted.as_deref().map_or(LazyField::Unset, LazyField::Json);
        TaskMetadata { batch, ..TaskMetadata::default() }.encode()
    }
}

impl SandboxOptions {
    /// Reads the `sandbox` object from the handler's part of a specification. Invalid JSON counts as an empty object,
    /// because the specification was checked when the task was accepted.
    pub fn of(extra: &[u8]) -> Self {
        TaskMetadata::decode(extra).sandbox.read().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_written_in_a_fixed_order_and_unset_ones_are_left_out() {
        assert!(TaskMetadata::default().encode().is_empty());
        let head = BatchHead { name: Some("b".to_owned()), description: None, flow: true };
        let sandbox =
            SandboxOptions { seconds: Some(2.0), file_bytes: Some(0), writes: true, ..SandboxOptions::default() };
        let all = TaskMetadata {
            name: Some("n".to_owned()).into(),
            labels: Some([("k".to_owned(), "v".to_owned())].into()).into(),
            metadata: Some(serde_json::Map::from_iter([("m".to_owned(), 1.into())])).into(),
            batch_id: Some("i".to_owned()).into(),
            sandbox: Some(sandbox).into(),
            batch: Some(head.clone()).into(),
            keep_files: Some(false).into(),
            start_before: Some(7).into(),
            followed: Some(true).into(),
            uses: Some(vec!["u".to_owned()]).into(),
            barrier: Some(1).into(),
            barriers: Some(2).into(),
            ..TaskMetadata::default()
        };
        let expected = concat!(
            r#"{"name":"n","labels":{"k":"v"},"metadata":{"m":1},"batch_id":"i","#,
            r#""sandbox":{"max_file_size":0,"max_execution_time":2.0},"batch":{"name":"b","flow":true},"#,
            r#""keep_files":false,"start_before":7,"followed":true,"uses":["u"],"barrier":1,"barriers":2}"#
        );
        assert_eq!(all.encode().as_slice(), expected.as_bytes());
        assert_eq!(TaskMetadata::decode(expected.as_bytes()).batch.read().as_ref(), Some(&head));
        assert_eq!(head.encode_sorted().as_slice(), br#"{"batch":{"flow":true,"name":"b"}}"#);
        assert_eq!(BatchHead::default().encode_sorted().as_slice(), br#"{"batch":{}}"#);
    }

    #[test]
    fn a_field_of_the_wrong_type_hides_no_other() {
        let read = TaskMetadata::decode(br#"{"name":7,"later":[1],"labels":null,"start_before":5}"#);
        assert_eq!((read.name.read(), read.labels.read(), read.start_before.read()), (None, None, Some(5)));
        assert_eq!(TaskMetadata::decode(b"{").name.read(), None);
    }
}
