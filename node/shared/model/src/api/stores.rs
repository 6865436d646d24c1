//! The blob stores of all devices: what they hold and why, and how much space was freed.

use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use serde::{Deserialize, Serialize};

/// A store counts as full when less than this part of its limit can be made free: a tenth.
const ROOM_DIVISOR: u64 = 10;

/// The stores of the cluster's devices.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct StoresView {
    /// The devices that answered, starting with this one.
    pub devices: Vec<StoreView>,
    /// All other members.
    pub unreached: Vec<UnreachedStore>,
}

/// The store of one device.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct StoreView {
    /// The device's name.
    pub device: String,
    /// The device's id.
    pub device_id: String,
    /// Bytes in use, including blobs that are being received.
    pub used: u64,
    /// The part of `used` that the store drops when it needs room: cached data and inputs of ended tasks.
    pub prunable: u64,
    /// The part of `used` that holds results, which stay until their tasks are removed or purged.
    pub results: u64,
    /// The limit in bytes.
    pub max_bytes: u64,
    /// Free bytes on the store's disk, if they are known.
    pub disk_free_bytes: Option<u64>,
    /// Bytes that the request has freed, or would free; absent in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub freed: Option<u64>,
    /// After a removal: bytes of the files that stay, because something else uses them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared: Option<u64>,
    /// In lists: the largest blobs, largest first. A directory is one entry.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blobs: Vec<HoldingView>,
    /// In lists: the number of entries that are left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub more: Option<usize>,
}

impl StoreView {
    /// Bytes that the store does not drop by itself.
    pub const fn kept(&self) -> u64 {
        self.used.saturating_sub(self.prunable)
    }

    /// Whether blobs that the store does not drop have almost reached its limit.
    pub const fn is_full(&self) -> bool {
        self.kept() > self.max_bytes - self.max_bytes / ROOM_DIVISOR
    }

    /// Whether the disk would have no room for blobs even after pruning.
    pub fn is_disk_full(&self) -> bool {
        self.disk_free_bytes.is_some_and(|free| free.saturating_add(self.prunable) < BLOB_SPARE_BYTES)
    }
}

/// A file or a directory in a store.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct HoldingView {
    /// The blob's hash.
    pub blob: String,
    /// Its length; of a directory, that of all its parts.
    pub bytes: u64,
    /// Why it is there: `open_task`, `checkpoint`, `result`, `awaited_result`, `in_use`, `fresh`, `ended_input` or `cached`.
    pub reason: String,
    /// The reason in plain words.
    pub reason_text: String,
    /// Number of tasks on the device that use it.
    pub tasks: usize,
    /// One of these tasks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<String>,
    /// The batch or flow of that task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch_id: Option<String>,
    /// Its name in that task; that of a directory ends with `/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
}

/// A device whose store is unknown.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnreachedStore {
    /// The device's name.
    pub device: String,
    /// The device's id.
    pub device_id: String,
    /// Why it is unknown.
    pub reason: UnreachedReason,
    /// The error, for `failed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Why a device has not carried out a request to its store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum UnreachedReason {
    /// It is not connected.
    Offline,
    /// It did not answer in time, or reported an error.
    Failed,
}

/// Tasks and batches whose files are to be removed.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RemoveRequest {
    /// Ids or their starts, names, idempotency keys, or `last`.
    pub ids: Vec<String>,
}

/// The outcome of a removal.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct RemovedView {
    /// The id of the task or batch that each entry of the request has named.
    pub ids: Vec<String>,
    /// Number of their tasks that had files.
    pub tasks: usize,
    /// Number of their tasks that no device that answered knows. Their files stay.
    pub unknown_tasks: usize,
    /// The stores afterwards.
    #[serde(flatten)]
    pub stores: StoresView,
}
