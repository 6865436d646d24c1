//! The catalog: named things that the cluster stores, such as templates, modules and schedules. An entry is an open task
//! of a type that no device runs, so it is on as many disks as any task, outlives the device where it was made, and
//! keeps its blobs. Each change is a further task, and [`rc_scheduler::catalog`] merges the versions of a name.

mod schedule;
mod stamps;

pub use schedule::{DoneMark, ScheduleRun, ScheduleSpec, StoredScheduleLog};
pub(crate) use stamps::has_stamps;
pub use stamps::{removal_request, version_of};

use crate::api::ScheduledWork;
use crate::reports::TaskReport;
use crate::serve::ServiceKind;
use crate::task::metadata::TaskMetadata;
use crate::task::request::number::InvalidRequest;
use crate::task::request::registered::RegisteredModule;
use rc_node_base::suggest::nearest;
use rc_scheduler::catalog::{EntryHistory, EntryStamps};
use rc_scheduler::{BlobRef, Status, TaskId, TaskSpec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

/// The type of the open tasks that store names of modules.
pub const MODULE_KEPT_AS: &str = "wasm_type";

/// The type of the open tasks that store templates of flows.
pub const TEMPLATE_KEPT_AS: &str = "flow_template";

/// The type of the open tasks that store schedules.
pub const SCHEDULE_KEPT_AS: &str = "task_schedule";

/// The type of the open tasks that store which runs of a schedule are done.
pub const SCHEDULE_LOG_KEPT_AS: &str = "task_schedule_log";

/// The type of the open tasks that store the versions of secrets.
pub const SECRET_KEPT_AS: &str = "sealed_secret";

/// The type of the open tasks that describe large batches.
pub const LARGE_BATCH_KEPT_AS: &str = "large_batch";

/// The type of the open tasks that store the parts of large batches until those are submitted.
pub const BATCH_PART_KEPT_AS: &str = "large_batch_part";

/// The type of the tasks that store the [job of a `map`](crate::map_job).
pub const MAP_JOB_KEPT_AS: &str = rc_scheduler::retention::HOLD_TYPE;

/// The types of all tasks that only store something: the kinds of entries, and the tasks of large batches and of jobs.
const HIDDEN_TASK_TYPES: &[&str] = &[
    ModuleKind::TASK_TYPE,
    TemplateKind::TASK_TYPE,
    ScheduleKind::TASK_TYPE,
    ScheduleLogKind::TASK_TYPE,
    LockKind::TASK_TYPE,
    ServiceKind::TASK_TYPE,
    SECRET_KEPT_AS,
    LARGE_BATCH_KEPT_AS,
    BATCH_PART_KEPT_AS,
    MAP_JOB_KEPT_AS,
];

/// Whether tasks of this type only store something and never run.
#[must_use]
pub fn is_system_task(task_type: &str) -> bool {
    HIDDEN_TASK_TYPES.contains(&task_type)
}

/// Whether the task only stores something, such as a template, and was not submitted by a user.
pub fn only_stores(report: &TaskReport) -> bool {
    report.spec.as_ref().is_some_and(|spec| is_system_task(&spec.task_type))
}

/// The entry that a task stores, in words, and the command that removes it; `None` if the task stores no entry.
pub fn entry_of(spec: &TaskSpec) -> Option<(String, String)> {
    let (noun, command) = match spec.task_type.as_str() {
        MODULE_KEPT_AS => (ModuleKind::NOUN, "task unregister"),
        TEMPLATE_KEPT_AS => (TemplateKind::NOUN, "template rm"),
        SCHEDULE_KEPT_AS => (ScheduleKind::NOUN, "schedule rm"),
        ServiceKind::TASK_TYPE => (ServiceKind::NOUN, "serve rm"),
        SECRET_KEPT_AS => ("secret", "secret rm"),
        LockKind::TASK_TYPE => {
            let LockRecord { id, .. } = TaskMetadata::of(spec).metadata.read_as()?;
            return Some((format!("{} {id}", LockKind::NOUN), format!("rc-node software rm {id}")));
        }
        _ => return None,
    };
    let name: String = TaskMetadata::of(spec).name.read()?;
    Some((format!("{noun} {name}"), format!("rc-node {command} {}", rc_scheduler::shell_word(&name))))
}

/// A kind of entry. Devices of other versions read and write the same tasks, so new fields must be optional.
pub trait CatalogKind {
    /// The type of the tasks that store the entries.
    const TASK_TYPE: &'static str;
    /// The word for an entry in messages.
    const NOUN: &'static str;
    /// The command that lists the entries.
    const LIST_COMMAND: &'static str;
    /// The part of an entry that lists have: a JSON object of at most 32 KiB, or `()` for none.
    type Metadata: Serialize + DeserializeOwned;
    /// The part that is fetched for a single entry, or `()` for none.
    type Payload: Serialize + DeserializeOwned;

    /// Parses the payload of an entry's task.
    fn read_payload(payload: &[u8]) -> Result<Self::Payload, InvalidRequest> {
        serde_json::from_slice(payload)
            .map_err(|error| InvalidRequest::new(Self::NOUN, format!("cannot be read: {error}")))
    }

    /// Reads the metadata of an entry's task.
    fn metadata_of(spec: &TaskSpec) -> Option<Self::Metadata> {
        let extra = TaskMetadata::of(spec);
        // A kind without metadata has `()`, which is read from `null`.
        let mut metadata = extra.metadata.read_as().or_else(|| serde_json::from_str("null").ok())?;
        Self::complete(&mut metadata, extra);
        Some(metadata)
    }

    /// Brings metadata that was parsed from `extra` into [today's form](crate::stored_forms).
    fn complete(_metadata: &mut Self::Metadata, _extra: TaskMetadata<'_>) {}

    /// Gives a version the setting of another one.
    fn take_setting(_metadata: &mut Self::Metadata, _from: &Self::Metadata) {}

    /// The hint for a name that is not among the `known` ones.
    fn unknown_name_hint<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> String {
        match nearest(name, known) {
            Some(meant) => format!("did you mean {meant:?}?"),
            None => format!("`{}` lists them", Self::LIST_COMMAND),
        }
    }
}

/// WebAssembly modules that are registered as task types.
pub struct ModuleKind;

impl CatalogKind for ModuleKind {
    const TASK_TYPE: &'static str = MODULE_KEPT_AS;
    const NOUN: &'static str = "module";
    const LIST_COMMAND: &'static str = "rc-node task types";
    type Metadata = RegisteredModule;
    type Payload = ();
}

/// Flows that are stored as templates.
pub struct TemplateKind;

impl CatalogKind for TemplateKind {
    const TASK_TYPE: &'static str = TEMPLATE_KEPT_AS;
    const NOUN: &'static str = "template";
    const LIST_COMMAND: &'static str = "rc-node template ls";
    type Metadata = ();
    type Payload = Box<RawValue>;
}

/// Schedules, with the task or flow of their runs.
pub struct ScheduleKind;

impl ScheduleKind {
    /// The schedule in a task of this kind.
    pub fn stored_by(spec: &TaskSpec) -> Option<ScheduleSpec> {
        Self::metadata_of(spec)
    }
}

impl CatalogKind for ScheduleKind {
    const TASK_TYPE: &'static str = SCHEDULE_KEPT_AS;
    const NOUN: &'static str = "schedule";
    const LIST_COMMAND: &'static str = "rc-node schedule ls";
    type Metadata = ScheduleSpec;
    type Payload = ScheduledWork;

    fn complete(metadata: &mut ScheduleSpec, extra: TaskMetadata<'_>) {
        crate::stored_forms::read_schedule(metadata, extra);
    }

    fn take_setting(metadata: &mut ScheduleSpec, from: &ScheduleSpec) {
        metadata.set_paused(from.paused, from.after_ms);
    }
}

/// The logs of schedules. Two devices may write one at the same time, so readers merge all its versions.
pub struct ScheduleLogKind;

impl CatalogKind for ScheduleLogKind {
    const TASK_TYPE: &'static str = SCHEDULE_LOG_KEPT_AS;
    const NOUN: &'static str = "schedule";
    const LIST_COMMAND: &'static str = "rc-node schedule ls";
    type Metadata = StoredScheduleLog;
    type Payload = ();
}

/// The versions that were chosen for software. The name stands for the request, and the only blob has the packages.
pub struct LockKind;

impl CatalogKind for LockKind {
    const TASK_TYPE: &'static str = "software_lock";
    const NOUN: &'static str = "software";
    const LIST_COMMAND: &'static str = "rc-node software ls";
    type Metadata = LockRecord;
    type Payload = ();
}

/// The metadata by which devices decide which lock of a request counts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LockRecord {
    /// The id that tasks require.
    pub id: String,
    /// The number of locks that the request had before.
    pub generation: u32,
    /// When the versions were chosen, in milliseconds since 1970.
    pub resolved_ms: u64,
    /// The number of platforms in the blob, or more: it grows with each change of the lock, and the highest one counts.
    pub platforms: usize,
    /// Only earlier tasks use it.
    pub is_removed: bool,
    /// The id of the guest that has asked for the lock, and so owns its programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guest: Option<String>,
}

impl LockRecord {
    /// The guest whose lock a task stores.
    pub fn guest_of(spec: &TaskSpec) -> Option<rc_scheduler::DeviceId> {
        LockKind::metadata_of(spec)?.guest?.parse().ok()
    }
}

/// A stored entry, without its payload.
pub struct CatalogEntry<K: CatalogKind> {
    /// The task that stores it.
    pub stored_as: TaskId,
    /// The other entries of its name that were not removed, oldest first. Both sides of a split may have stored one.
    pub replaces: Vec<Self>,
    /// Its name.
    pub name: String,
    /// Its metadata.
    pub metadata: K::Metadata,
    /// The blobs that it keeps.
    pub blobs: Vec<BlobRef>,
}

/// The entries of a kind, by name.
pub type CatalogEntries<K> = BTreeMap<String, CatalogEntry<K>>;

/// A stored schedule.
pub type ScheduleEntry = CatalogEntry<ScheduleKind>;

impl<K: CatalogKind> CatalogEntry<K> {
    /// The entries that it replaces, which would take its place, and then itself.
    pub fn versions(&self) -> impl Iterator<Item = &Self> {
        self.replaces.iter().chain([self])
    }

    /// The entry that a task of its kind stores. `None` if it is invalid or the task has ended; not every device may
    /// have heard of that end yet.
    pub fn of(report: &TaskReport) -> Option<Self> {
        let spec = open_spec(report)?;
        let (name, metadata) = (TaskMetadata::of(spec).name.read()?, K::metadata_of(spec)?);
        Some(Self { stored_as: report.id, replaces: Vec::new(), name, metadata, blobs: spec.blobs.clone() })
    }
}

/// The versions in these tasks by name, in one Unicode form.
pub fn histories<'a>(reports: impl Iterator<Item = &'a TaskReport>) -> BTreeMap<String, EntryHistory> {
    let mut histories = BTreeMap::<_, EntryHistory>::new();
    for report in reports {
        if let Some((name, version)) = open_spec(report).and_then(|it| version_of(report.id, &it.task_type, &it.extra))
        {
            histories.entry(name).or_default().add(version);
        }
    }
    histories
}

/// The entry of each name in these tasks: the definition that counts, with the setting that counts.
pub fn newest_entries<'a, K: CatalogKind>(reports: impl Iterator<Item = &'a TaskReport> + Clone) -> CatalogEntries<K> {
    let mut stored: BTreeMap<_, _> =
        reports.clone().filter_map(CatalogEntry::<K>::of).map(|entry| (entry.stored_as, entry)).collect();
    let merged = |history: EntryHistory| {
        let mut older: Vec<_> = history.standing().iter().filter_map(|version| stored.remove(&version.task)).collect();
        let mut newest = older.pop()?;
        if let Some(setting) = older.iter().find(|it| Some(it.stored_as) == history.setting().map(|it| it.task)) {
            K::take_setting(&mut newest.metadata, &setting.metadata);
        }
        Some((newest.name.clone(), CatalogEntry { replaces: older, ..newest }))
    };
    histories(reports).into_values().filter_map(merged).collect()
}

fn open_spec(report: &TaskReport) -> Option<&TaskSpec> {
    if matches!(report.status, Status::Pending | Status::Queued) { report.spec.as_ref() } else { None }
}

/// An entry to store.
pub struct NewEntry<'a, K: CatalogKind> {
    /// Its name.
    pub name: &'a str,
    /// Its metadata.
    pub metadata: &'a K::Metadata,
    /// Its payload.
    pub payload: &'a K::Payload,
    /// The hashes of the blobs that it keeps.
    pub blobs: &'a [String],
}

impl<K: CatalogKind> NewEntry<'_, K> {
    /// The request for the task that stores it, as JSON. Kinds with their own rule for versions have no stamps.
    pub fn task_request(&self, stamps: Option<EntryStamps>) -> Result<Vec<u8>, InvalidRequest> {
        #[derive(Serialize)]
        struct EntryRequest<'a> {
            task_type: &'a str,
            name: &'a str,
            #[serde(skip_serializing_if = "Option::is_none")]
            labels: Option<BTreeMap<&'a str, String>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            metadata: Option<Box<RawValue>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            payload: Option<Box<RawValue>>,
            blobs: &'a [String],
        }

        let unless_unit = |json: Box<RawValue>| Some(json).filter(|json| json.get() != "null");
        let write = || {
            serde_json::to_vec(&EntryRequest {
                task_type: K::TASK_TYPE,
                name: self.name,
                labels: stamps.map(stamps::labels),
                metadata: unless_unit(to_raw_value(self.metadata)?),
                payload: unless_unit(to_raw_value(self.payload)?),
                blobs: self.blobs,
            })
        };
        write().map_err(|error| InvalidRequest::new(K::NOUN, error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::request::TaskRequest;

    /// The `extra` and the payload of the task that stores an entry.
    fn stored<K: CatalogKind>(entry: &NewEntry<'_, K>) -> [String; 2] {
        let request: TaskRequest = serde_json::from_slice(&entry.task_request(None).unwrap()).unwrap();
        let task = request.into_task(&|name| Err(name.to_owned())).unwrap();
        assert!(is_system_task(&task.spec.task_type));
        [&task.spec.extra[..], &task.payload[..]].map(|json| String::from_utf8_lossy(json).into_owned())
    }

    #[test]
    fn entries_keep_their_stored_bytes() {
        let flow = RawValue::from_string(r#"{"tasks":{"b":{},"a":{}}}"#.to_owned()).unwrap();
        let template = NewEntry::<TemplateKind> { name: "pair", metadata: &(), payload: &flow, blobs: &[] };
        assert_eq!(stored(&template), [r#"{"name":"pair"}"#, flow.get()]);
        let metadata = &RegisteredModule { module: "0b".to_owned(), function: None, params: Vec::new() };
        let module = NewEntry::<ModuleKind> { name: "fib", metadata, payload: &(), blobs: &[] };
        assert_eq!(stored(&module), [r#"{"name":"fib","metadata":{"function":null,"module":"0b","params":[]}}"#, "{}"]);
    }

    #[test]
    fn stamps_are_read_as_they_were_stored_and_a_removal_has_no_name() {
        let read = |json: Vec<u8>| {
            let request: TaskRequest = serde_json::from_slice(&json).unwrap();
            let spec = request.into_task(&|name| Err(name.to_owned())).unwrap().spec;
            let (name, version) = version_of(TaskId::default(), &spec.task_type, &spec.extra).unwrap();
            (name, version.stamps, version.is_removal, TaskMetadata::of(&spec).name.read().is_some())
        };
        let flow = to_raw_value(&[1]).unwrap();
        let stamps = EntryStamps { defined: 1, revision: 2, set: 3 };
        let template = NewEntry::<TemplateKind> { name: "a", metadata: &(), payload: &flow, blobs: &[] };
        assert_eq!(read(template.task_request(Some(stamps)).unwrap()), ("a".to_owned(), stamps, false, true));
        assert_eq!(read(removal_request(TEMPLATE_KEPT_AS, "a", stamps)), ("a".to_owned(), stamps, true, false));
    }

    #[test]
    fn the_newest_entry_of_a_name_counts_and_knows_the_older_ones() {
        let id = |n: u8| TaskId([n; 16]);
        let version = |(n, name): (u8, &str)| {
            version_of(id(n), TEMPLATE_KEPT_AS, format!(r#"{{"name":"{name}"}}"#).as_bytes()).unwrap().1
        };
        let mut history = EntryHistory::default();
        [(2, "a"), (4, "a"), (1, "a")].into_iter().for_each(|entry| history.add(version(entry)));
        assert_eq!(Vec::from_iter(history.standing().iter().map(|it| it.task)), [id(1), id(2), id(4)]);
    }

    #[test]
    fn the_scheduler_knows_the_types_of_entries() {
        let types = [SCHEDULE_KEPT_AS, ServiceKind::TASK_TYPE, TEMPLATE_KEPT_AS, MODULE_KEPT_AS];
        assert_eq!(types, rc_scheduler::catalog::ENTRY_TYPES);
    }
}
