//! The specification of a task. Integers only: JSON fractions are converted to bytes and thousandths before they get
//! here.

use super::after::{AFTER_MAX, USES_MAX};
use super::retry::RetryPolicy;
use super::status::words;
use crate::blob::{BLOBS_PER_TASK_MAX, BlobRef};
use crate::bytes::Bytes;
use crate::id::{BatchId, TaskId};
use crate::placement::Requirements;
use crate::time::TimeSpan;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// The longest payload or outcome inside a fact, bytes; longer ones are stored as blobs. Older records with longer ones
/// can still be read.
pub const PAYLOAD_BYTES_MAX: usize = 64 * 1024;
/// The longest encoded specification without its payload, bytes.
pub const SPEC_BYTES_MAX: usize = 64 * 1024;

/// Most tasks of one batch.
pub const BATCH_TASKS_MAX: u32 = 10_000;

words! {
    /// Priorities, referred to by name only.
    Priority {
        /// Weight 0.1.
        Background = 0 "background",
        /// Weight 0.3.
        Low = 1 "low",
        /// Weight 0.5.
        Normal = 2 "normal",
        /// Weight 0.8.
        High = 3 "high",
        /// Weight 1.0.
        Urgent = 4 "urgent",
    }
}

impl Priority {
    /// The weight in the dynamic priority, in thousandths.
    #[must_use]
    pub const fn weight_permille(self) -> u32 {
        match self {
            Self::Background => 100,
            Self::Low => 300,
            Self::Normal => 500,
            Self::High => 800,
            Self::Urgent => 1_000,
        }
    }
}

words! {
    /// The purpose of a device according to its owner.
    Role {
        /// Any work.
        Worker = 0 "worker",
        /// Heavy work.
        Compute = 1 "compute",
        /// Large disks.
        Storage = 2 "storage",
        /// Portable, on battery.
        Mobile = 3 "mobile",
    }
}

/// A task's place in its batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BatchPlace {
    /// The batch.
    #[serde(rename = "i")]
    pub batch: BatchId,
    /// The index, from 0.
    #[serde(rename = "n")]
    pub index: u32,
    /// The number of tasks in the batch, at most [`BATCH_TASKS_MAX`].
    #[serde(rename = "o")]
    pub of: u32,
}

impl BatchPlace {
    /// Whether the place is valid.
    #[must_use]
    pub const fn is_sound(&self) -> bool {
        self.index < self.of && self.of <= BATCH_TASKS_MAX
    }
}

/// A task's specification without its payload. The task's id is a hash of its CBOR form.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TaskSpec {
    /// The task type, which names a handler.
    #[serde(rename = "t")]
    pub task_type: String,
    /// The priority.
    #[serde(rename = "p")]
    pub priority: Priority,
    /// The longest run of one attempt.
    #[serde(rename = "l")]
    pub timeout: TimeSpan,
    /// Requirements for the device.
    #[serde(rename = "r", default)]
    pub requirements: Requirements,
    /// The retry policy.
    #[serde(rename = "y", default)]
    pub retry: RetryPolicy,
    /// Permissions that the device's owner must grant.
    #[serde(rename = "q", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub required_permissions: BTreeSet<String>,
    /// Dependencies: tasks that must complete first.
    #[serde(rename = "a", default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<TaskId>,
    /// Indices in `after` of the dependencies whose results the attempt gets.
    #[serde(rename = "u", default, skip_serializing_if = "Vec::is_empty")]
    pub uses: Vec<u32>,
    /// Running it twice at the same time may do harm; without side effects, a second run is only wasted. The
    /// default is `true`.
    #[serde(rename = "e", default)]
    pub side_effects: bool,
    /// The caller's idempotency key; the same key and specification are the same task.
    #[serde(rename = "k", default, skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
    /// Data for people and handlers that the core ignores: name, labels, metadata, sandbox. JSON text.
    #[serde(rename = "x", default)]
    pub extra: Bytes,
    /// The payload as a blob, if it is too long for the record; the inline payload is then empty.
    #[serde(rename = "z", default, skip_serializing_if = "Option::is_none")]
    pub payload_blob: Option<BlobRef>,
    /// Other blobs that the task uses, kept as long as the task.
    #[serde(rename = "b", default, skip_serializing_if = "Vec::is_empty")]
    pub blobs: Vec<BlobRef>,
    /// Its place in a batch, if it belongs to one.
    #[serde(rename = "g", default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<BatchPlace>,
    /// The submitter that the task is charged to: submitters share the capacity evenly among tasks of equal priority.
    /// Without one, the accepting device is charged.
    #[serde(rename = "w", default, skip_serializing_if = "Option::is_none")]
    pub submitter: Option<String>,
    /// A straggling attempt may get a copy on another device, and the first result counts. Only for tasks that may run
    /// twice at the same time.
    #[serde(rename = "d", default, skip_serializing_if = "core::ops::Not::not")]
    pub speculative: bool,
}

impl TaskSpec {
    /// The default values for a task that is safe to run twice at the same time.
    #[must_use]
    pub fn idempotent() -> Self {
        Self { side_effects: false, ..Self::default() }
    }

    /// All blobs that it names.
    pub fn all_blobs(&self) -> impl Iterator<Item = BlobRef> + '_ {
        self.payload_blob.iter().chain(&self.blobs).copied()
    }

    /// Whether attempts may be copied: the task asks for it, and two at the same time do no harm.
    #[must_use]
    pub const fn may_be_copied(&self) -> bool {
        self.speculative && !self.side_effects && !self.requirements.exclusive
    }

    /// The built-in task types that wait rather than compute, so that a faster core does not help (rule 22e).
    #[doc(hidden)]
    pub const WAITING_TYPES: [&'static str; 5] = ["echo", "sleep", "system_info", "http_request", "file_operation"];

    /// Whether the task is expected to end sooner on a faster core.
    pub(crate) fn computes(&self) -> bool {
        type_computes(&self.task_type)
    }
}

/// Whether tasks of this type are expected to end sooner on a faster core.
pub(crate) fn type_computes(task_type: &str) -> bool {
    !TaskSpec::WAITING_TYPES.contains(&task_type)
}

impl Default for TaskSpec {
    fn default() -> Self {
        Self {
            task_type: String::new(),
            priority: Priority::Normal,
            timeout: TimeSpan::from_secs(300),
            requirements: Requirements::default(),
            retry: RetryPolicy::default(),
            required_permissions: BTreeSet::new(),
            after: Vec::new(),
            uses: Vec::new(),
            side_effects: true,
            idempotency_key: None,
            extra: Bytes::default(),
            payload_blob: None,
            blobs: Vec::new(),
            batch: None,
            submitter: None,
            speculative: false,
        }
    }
}

/// Why a specification was refused. Nothing was accepted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SpecError {
    /// The payload is longer than [`PAYLOAD_BYTES_MAX`].
    PayloadTooLarge(usize),
    /// Everything but the payload is longer than [`SPEC_BYTES_MAX`].
    SpecTooLarge(usize),
    /// No task type.
    NoTaskType,
    /// More blobs than [`BLOBS_PER_TASK_MAX`].
    TooManyBlobs(usize),
    /// More tasks to wait for than [`AFTER_MAX`].
    TooManyDependencies(usize),
    /// More results to be given than [`USES_MAX`].
    TooManyUses(usize),
    /// A dependency appears twice.
    DependencyTwice(TaskId),
    /// It depends on the task with this index in the same submit, which does not come before it.
    NotEarlier(u32),
    /// It uses the result of this index in `after`, which does not exist or appears twice.
    BadUse(u32),
    /// An invalid place in a batch.
    BatchPlace(BatchPlace),
    /// It asks for copies of stragglers but has side effects.
    CopiesDoHarm,
    /// It asks for copies of stragglers and to run alone.
    CopiesOfExclusive,
}

impl fmt::Display for SpecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PayloadTooLarge(bytes) => {
                write!(f, "the payload has {bytes} bytes; a task carries at most {PAYLOAD_BYTES_MAX}")
            }
            Self::SpecTooLarge(bytes) => write!(
                f,
                "the specification has {bytes} bytes without its payload; at most {SPEC_BYTES_MAX} are accepted"
            ),
            Self::NoTaskType => f.write_str("the task has no type"),
            Self::TooManyBlobs(blobs) => {
                write!(f, "the task names {blobs} blobs; at most {BLOBS_PER_TASK_MAX} are accepted")
            }
            Self::TooManyDependencies(tasks) => {
                write!(f, "the task has {tasks} dependencies; at most {AFTER_MAX} are accepted")
            }
            Self::TooManyUses(uses) => {
                write!(f, "the task uses the results of {uses} others; at most {USES_MAX} are accepted")
            }
            Self::DependencyTwice(task) => write!(f, "the task depends on {task} twice"),
            Self::NotEarlier(place) => {
                write!(f, "the task depends on the one at index {place}, which does not come before it")
            }
            Self::BadUse(place) => {
                write!(f, "the task uses the result of dependency {place}, which is missing or named twice")
            }
            Self::CopiesDoHarm => {
                f.write_str("a task with side effects cannot be speculative: running it twice at once may do harm")
            }
            Self::CopiesOfExclusive => f.write_str("an exclusive task cannot be speculative"),
            Self::BatchPlace(BatchPlace { index, of, .. }) => {
                write!(
                    f,
                    "index {index} of {of} is not a valid place in a batch; a batch has at most {BATCH_TASKS_MAX} tasks"
                )
            }
        }
    }
}

impl core::error::Error for SpecError {}
