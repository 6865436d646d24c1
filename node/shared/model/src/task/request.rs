//! Task requests in JSON, and their conversion for the scheduler. An unknown field is an error, so that a typo cannot
//! change a task unnoticed. Does not know whether any device can run the task.

pub(crate) mod blob;
pub mod each_device;
pub(crate) mod fields;
pub mod head;
pub mod links;
pub(crate) mod number;
pub(crate) mod payload;
pub mod priority;
pub mod quantities;
pub(crate) mod registered;
pub mod requirements;
pub mod retry;
pub mod sandbox;

use crate::command::local_view::view_permission;
use crate::command::payload::CommandPayload;
use crate::command::software_request::SoftwareRequest;
use crate::json::number_literals::keep_spelling;
use crate::task::limits::SandboxOptions;
use crate::task::metadata::TaskMetadata;
use crate::task_types::places::split_granted;
use crate::task_types::{TYPE_NAME_BYTES_MAX, built_in, is_type_name};
use blob::BlobRequest;
use each_device::EachDeviceRequest;
use fields::fields_of;
use head::{BarrierMarks, BatchHead};
use links::TaskLinks;
use number::{InvalidRequest, count, exact, text, word};
use payload::completed;
use priority::PriorityRequest;
use rc_node_base::parse_error::json_cause;
use rc_scheduler::{BLOBS_PER_TASK_MAX, DeviceId, NewTask, Priority, TaskSpec};
use requirements::RequirementsRequest;
use retry::{RetryRequest, retry};
use sandbox::{SandboxRequest, enforced};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::{BTreeMap, BTreeSet};

/// Longest name, tag, label or key, in bytes.
pub(crate) const WORD_BYTES_MAX: usize = 256;
const LABELS_MAX: usize = 64;
const PERMISSIONS_MAX: usize = 16;
const METADATA_BYTES_MAX: usize = 32 * 1024;
const PERMISSIONS: [&str; 4] = ["read_files", "write_files", "network_access", "system_commands"];

/// A request for a task.
#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TaskRequest {
    #[doc(hidden)]
    #[cfg_attr(test, schemars(length(min = 1, max = TYPE_NAME_BYTES_MAX)))]
    pub task_type: String,
    #[serde(default = "empty_object")]
    #[cfg_attr(test, schemars(with = "serde_json::Value"))]
    #[doc(hidden)]
    pub payload: Box<RawValue>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub priority: Option<PriorityRequest>,
    #[serde(default, deserialize_with = "fields::object")]
    #[doc(hidden)]
    pub requirements: RequirementsRequest,
    #[serde(default, alias = "retry_policy", deserialize_with = "fields::object")]
    #[doc(hidden)]
    pub retry: RetryRequest,
    #[serde(
        default,
        alias = "sandbox_config",
        deserialize_with = "fields::some_object",
        skip_serializing_if = "Option::is_none"
    )]
    #[doc(hidden)]
    pub sandbox: Option<SandboxRequest>,
    /// The task may run twice at once without harm, whatever its type.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub idempotent: bool,
    /// An attempt that takes far longer than others of its type may get a copy on another device.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub speculative: bool,
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    #[cfg_attr(test, schemars(length(max = PERMISSIONS_MAX)))]
    pub required_permissions: Vec<String>,
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    pub after: Vec<String>,
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    #[doc(hidden)]
    #[cfg_attr(test, schemars(length(max = BLOBS_PER_TASK_MAX)))]
    pub blobs: Vec<BlobRequest>,
    /// `false`: the files of a command are not kept with the task, because the submitter has them and waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub keep_files: Option<bool>,
    /// Runs the task once on each device that fits; only in batches and flows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub each_device: Option<EachDeviceRequest>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    #[cfg_attr(test, schemars(length(min = 1, max = WORD_BYTES_MAX)))]
    pub batch_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    #[cfg_attr(test, schemars(length(min = 1, max = WORD_BYTES_MAX)))]
    pub name: Option<String>,
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "BTreeMap::is_empty")]
    #[doc(hidden)]
    #[cfg_attr(test, schemars(extend("maxProperties" = LABELS_MAX)))]
    pub labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    #[cfg_attr(test, schemars(length(min = 1, max = WORD_BYTES_MAX)))]
    pub submitter: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    #[cfg_attr(test, schemars(length(min = 1, max = WORD_BYTES_MAX)))]
    pub idempotency_key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<MetadataMap>"))]
    #[doc(hidden)]
    pub metadata: Option<Box<RawValue>>,
    /// Fields of the batch, if this is its first task.
    #[serde(skip)]
    #[doc(hidden)]
    pub head: Option<BatchHead>,
    /// The resolved dependencies.
    #[serde(skip)]
    #[doc(hidden)]
    pub links: TaskLinks,
    /// See [`start_before`](crate::conventions::start_before).
    #[serde(skip)]
    #[doc(hidden)]
    pub start_before: Option<u64>,
    /// See [`is_followed`](crate::conventions::is_followed).
    #[serde(skip)]
    #[doc(hidden)]
    pub followed: bool,
    /// See [`BarrierMarks`].
    #[serde(skip)]
    #[doc(hidden)]
    pub marks: BarrierMarks,
    /// For the run of a schedule: the only approvals that it gets.
    #[serde(skip)]
    #[doc(hidden)]
    pub approvals: Option<std::sync::Arc<crate::command::secrets::ScheduleApprovals>>,
    /// The task belongs to a flow or a stored schedule, which a ban on the network that it needs does not make invalid.
    #[serde(skip)]
    #[doc(hidden)]
    pub tolerates_limits: bool,
    /// For the run of a schedule: `checkpoint` names a directory, whatever its ending.
    #[serde(skip)]
    #[doc(hidden)]
    pub has_only_directory_checkpoints: bool,
}

/// The batch that a single task names in `batch_id`.
#[must_use]
pub fn noted_batch(spec: &TaskSpec) -> Option<String> {
    TaskMetadata::of(spec).batch_id.read()
}

/// Reads `null` as a field that is not set.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// Today's name of a field of a task that had another one in Retire-Cluster.
#[must_use]
pub fn current_name(field: &str) -> &str {
    match field {
        "retry_policy" => "retry",
        "sandbox_config" => "sandbox",
        field => field,
    }
}

/// The JSON fields of a task request.
#[must_use]
pub fn task_fields() -> &'static [&'static str] {
    fields_of::<TaskRequest>()
}

impl TaskRequest {
    /// A request with nothing but its type and its payload.
    ///
    /// # Panics
    /// The payload has a map whose keys are not strings.
    pub fn new(task_type: &str, payload: &impl Serialize) -> Self {
        let payload = to_raw_value(payload).expect("all keys are strings");
        Self { task_type: task_type.to_owned(), payload, ..Self::default() }
    }

    /// A request to run a command.
    pub fn command(payload: &CommandPayload<'_>) -> Self {
        Self::new(CommandPayload::TASK_TYPE, payload)
    }

    /// Sets the resolved dependencies.
    pub fn set_links(&mut self, links: TaskLinks) {
        self.links = links;
    }

    /// Marks the task as the first of a batch and stores the batch's fields in it.
    pub fn set_head(&mut self, head: BatchHead) {
        self.head = Some(head).filter(|head| *head != BatchHead::default());
    }

    /// Sets the idempotency key, unless the request has the same one already.
    ///
    /// # Errors
    /// The request has another key.
    pub fn set_key(&mut self, key: &str) -> Result<(), InvalidRequest> {
        match &self.idempotency_key {
            Some(own) if own != key => Err(InvalidRequest::new(
                "idempotency_key",
                format!("is {own:?}, but the Idempotency-Key header is {key:?}; send only one"),
            )),
            _ => {
                self.idempotency_key = Some(key.to_owned());
                Ok(())
            }
        }
    }

    /// The devices that the request names, each by its name, its id or the first characters of its id.
    pub fn devices_named(&self) -> impl Iterator<Item = &str> {
        let named = &self.requirements;
        let lists = [&named.only_devices, &named.exclude_devices];
        lists.into_iter().flatten().map(String::as_str)
    }

    /// Replaces names of devices by their ids, as far as `ids` has them.
    pub fn fix_devices(&mut self, ids: &BTreeMap<String, String>) {
        let lists = [&mut self.requirements.only_devices, &mut self.requirements.exclude_devices];
        for name in lists.into_iter().flatten() {
            if let Some(id) = ids.get(name) {
                name.clone_from(id);
            }
        }
    }

    /// Converts the request for the scheduler. `device` finds a device by name.
    ///
    /// # Errors
    /// Names the field, and says what is accepted.
    pub fn into_task(mut self, device: &dyn Fn(&str) -> Result<DeviceId, String>) -> Result<NewTask, InvalidRequest> {
        let with_numbers = quantities::payload_with_numbers(&self.task_type, self.payload.get())?;
        self.payload = with_numbers.and_then(|text| RawValue::from_string(text).ok()).unwrap_or(self.payload);
        self.links.make_portable(&mut self.payload);
        if let Some(payload) = completed(&self.task_type, &self.payload) {
            self.payload = payload;
        }

        self.payload =
            crate::command::inline_files::with_table(&self.task_type, &self.payload)?.unwrap_or(self.payload);
        let spelled = keep_spelling(&self.task_type, self.payload.get());
        let payload = spelled.and_then(|text| RawValue::from_string(text).ok()).unwrap_or(self.payload);
        exact("payload", payload.get())?;
        payload::check(&self.task_type, &payload)?;

        let mut blobs = self.blobs;
        let keep_files = self.keep_files.filter(|keep| !keep);
        // A long payload becomes a blob, and a store would not see the files in it. A key must keep its task.
        let is_opaque = payload.get().len() > rc_scheduler::PAYLOAD_BYTES_MAX && self.idempotency_key.is_none();
        if self.task_type == CommandPayload::TASK_TYPE && (keep_files.is_none() || is_opaque) {
            blobs.extend(BlobRequest::of_command(&payload, &blobs));
        }

        count("blobs", blobs.len(), BLOBS_PER_TASK_MAX)?;
        let priority = self.priority.as_ref().map_or(Ok(Priority::Normal), PriorityRequest::read)?;
        let task_type = task_type(self.task_type)?;
        let timeout = self.requirements.timeout()?;
        let retry = retry(self.retry, self.requirements.max_retries)?;
        let key = self.idempotency_key.map(|key| text("idempotency_key", key, WORD_BYTES_MAX)).transpose()?;
        let mut permissions = permissions(self.required_permissions)?;
        permissions.extend(self.sandbox.iter().flat_map(SandboxRequest::permissions).map(str::to_owned));

        let mut capabilities = crate::capabilities::required(&task_type, payload.get().as_bytes());
        if self.has_only_directory_checkpoints {
            // The device that runs the task sees from this that its checkpoint is no file.
            capabilities.retain(|name| *name != crate::capabilities::VOLUME_CAPABILITY);
        }

        let mut granted = self.sandbox.iter().flat_map(|sandbox| &sandbox.allowed_paths);
        if task_type == CommandPayload::TASK_TYPE && granted.any(|entry| split_granted(entry.as_ref()).1.is_some()) {
            capabilities.push(crate::capabilities::PLACES_CAPABILITY);
        }

        let mut needs_mounts = capabilities.contains(&crate::capabilities::PLACES_CAPABILITY);
        if capabilities.contains(&crate::capabilities::VOLUME_CAPABILITY) {
            let volume = crate::task_types::volume::VolumeUse::of(&CommandPayload::decode(payload.get().as_bytes()));
            needs_mounts |= volume.iter().flat_map(|volume| volume.dirs()).any(|dir| dir.has_root());
            permissions.extend(volume.map(|volume| volume.permission()));
        }

        if capabilities.contains(&crate::capabilities::SERVICE_CAPABILITY) {
            let service = CommandPayload::decode(payload.get().as_bytes()).service.read();
            permissions.extend(service.map(|name| crate::serve::replica_permission(&name)));
        }

        let mut view = None;
        if capabilities.contains(&crate::capabilities::LOCAL_VIEW_CAPABILITY) {
            if self.requirements.has_gpu_flag() {
                let why = "--with local does not go with a GPU, whose libraries must fit the driver of its device";
                return Err(InvalidRequest::new("payload.with", why));
            }
            view = SoftwareRequest::of_payload(payload.get().as_bytes()).ok().and_then(|with| with.view().cloned());
            permissions.extend(view.iter().map(|view| view_permission(&view.arch)));
        }

        let has_private_files = view.is_some() || capabilities.contains(&crate::capabilities::HERE_CAPABILITY);
        if has_private_files && self.requirements.only_devices.is_empty() {
            capabilities.push(crate::capabilities::PRIVATE_FILES_CAPABILITY);
        }

        let connects = capabilities.contains(&crate::capabilities::CONNECT_CAPABILITY);
        permissions.extend(capabilities.into_iter().map(str::to_owned));
        let name = word_of("name", self.name)?;
        let labels = labels(self.labels)?;
        if labels.contains_key(crate::conventions::LANE_LABEL) {
            permissions.insert(rc_scheduler::Capacity::LANES_CAPABILITY.to_owned());
        }

        let metadata = metadata(self.metadata)?;
        let batch_id = word_of("batch_id", self.batch_id)?;
        let sandbox = self.sandbox.map(SandboxRequest::checked).transpose()?;
        let needs = sandbox.as_ref().map(SandboxOptions::needs).unwrap_or_default();
        // Both come with sandbox level 2.
        let needs_own_network =
            needs_mounts || connects && sandbox.as_ref().is_none_or(|it| it.allow_network != Some(true));

        let extra = TaskMetadata {
            cores_milli: self.requirements.cores_milli()?.into(),
            name: name.into(),
            labels: Some(labels).filter(|labels| !labels.is_empty()).into(),
            metadata: metadata.into(),
            batch_id: batch_id.into(),
            sandbox: sandbox.into(),
            batch: self.head.into(),
            keep_files: keep_files.into(),
            start_before: self.start_before.into(),
            // The same key must give the same task, whether or not somebody follows it.
            followed: (self.followed && key.is_none()).then_some(true).into(),
            uses: Some(self.links.names).filter(|names| !names.is_empty()).into(),
            barrier: self.marks.barrier.into(),
            barriers: self.marks.barriers.into(),
            view: view.map(|view| view.to_string()).into(),
            ..TaskMetadata::default()
        };

        let mut requirements = self.requirements.resolve(device)?;
        requirements.enforced = match enforced(&task_type, &needs) {
            Err(_) if self.tolerates_limits => BTreeSet::new(),
            enforced => enforced?,
        };
        requirements.enforced.extend(needs_own_network.then(|| crate::serve::OWN_NETWORK.to_owned()));

        let side_effects = !self.idempotent && built_in(&task_type).is_none_or(|known| known.side_effects);
        if self.speculative {
            check_speculative(&task_type, side_effects, requirements.exclusive)?;
        }

        let spec = TaskSpec {
            side_effects,
            speculative: self.speculative,
            task_type,
            priority,
            timeout,
            requirements,
            retry,
            required_permissions: permissions,
            after: self.links.ids,
            uses: self.links.uses,
            idempotency_key: key,
            extra: extra.encode(),
            payload_blob: None,
            blobs: blobs.iter().map(BlobRequest::reference).collect(),
            batch: None,
            submitter: word_of("submitter", self.submitter)?,
        };

        let payload = String::from(Box::<str>::from(payload)).into_bytes();
        Ok(NewTask { after_new: self.links.new, ..NewTask::new(spec, payload.into()) })
    }
}

/// A copy may run at the same time as the attempt, so this must do no harm.
fn check_speculative(task_type: &str, side_effects: bool, exclusive: bool) -> Result<(), InvalidRequest> {
    let why = match (side_effects, exclusive) {
        (true, _) => format!(
            "may run the task twice at once, which can do harm for a `{task_type}` task; \
             set `idempotent: true` (--idempotent) if it does not"
        ),
        (_, true) => "cannot be combined with `exclusive`".to_owned(),
        _ => return Ok(()),
    };
    Err(InvalidRequest::new("speculative", why))
}

fn empty_object() -> Box<RawValue> {
    RawValue::from_string("{}".to_owned()).unwrap_or_else(|_| unreachable!("{{}} is JSON"))
}

fn word_of(field: &str, value: Option<String>) -> Result<Option<String>, InvalidRequest> {
    value.map(|value| text(field, value, WORD_BYTES_MAX)).transpose()
}

fn task_type(value: String) -> Result<String, InvalidRequest> {
    let value = text("task_type", value, TYPE_NAME_BYTES_MAX)?;
    if !is_type_name(&value) {
        return Err(InvalidRequest::new(
            "task_type",
            format!("{value:?} has characters other than English letters, digits and _ - . :"),
        ));
    }
    Ok(value)
}

fn permissions(values: Vec<String>) -> Result<BTreeSet<String>, InvalidRequest> {
    let field = "required_permissions";
    count(field, values.len(), PERMISSIONS_MAX)?;
    let known = |text: &str| PERMISSIONS.into_iter().find(|known| *known == text);
    values.iter().map(|value| word(field, value, &PERMISSIONS, known, |known| known).map(str::to_owned)).collect()
}

fn labels(labels: BTreeMap<String, String>) -> Result<BTreeMap<String, String>, InvalidRequest> {
    count("labels", labels.len(), LABELS_MAX)?;
    for (key, value) in &labels {
        text("labels", key.clone(), WORD_BYTES_MAX)?;
        if value.len() > WORD_BYTES_MAX {
            return Err(InvalidRequest::new(
                format!("labels.{key}"),
                format!("has {} bytes; the limit is {WORD_BYTES_MAX}", value.len()),
            ));
        }
    }
    Ok(labels)
}

type MetadataMap = serde_json::Map<String, serde_json::Value>;

/// Checks the length first: parsed JSON takes up to fifty times its length in memory.
fn metadata(written: Option<Box<RawValue>>) -> Result<Option<MetadataMap>, InvalidRequest> {
    let Some(written) = written else { return Ok(None) };
    let too_long =
        |bytes| InvalidRequest::new("metadata", format!("has {bytes} bytes; the limit is {METADATA_BYTES_MAX}"));
    // Spaces and escapes do not count.
    if written.get().len() > 16 * METADATA_BYTES_MAX {
        return Err(too_long(written.get().len()));
    }
    let map: MetadataMap = serde_json::from_str(written.get())
        .map_err(|error| InvalidRequest::new("metadata", json_cause(&error, written.get())))?;
    match serde_json::to_string(&map).map_or(usize::MAX, |text| text.len()) {
        bytes if bytes > METADATA_BYTES_MAX => Err(too_long(bytes)),
        _ => Ok(Some(map).filter(|map| !map.is_empty())),
    }
}
