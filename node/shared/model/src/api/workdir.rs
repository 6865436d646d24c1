//! The work directory that a failed command has left on its device.

use serde::{Deserialize, Serialize};

/// A kept work directory, or a part of it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct WorkDirView {
    /// The task's id.
    pub task_id: String,
    /// The name of the device that keeps it.
    pub device: String,
    /// The device's id.
    pub device_id: String,
    /// When the device removes it at the latest.
    pub kept_until: String,
    /// The number of regular files.
    pub file_count: u64,
    /// Their length together.
    pub bytes: u64,
    /// The number of links and special files, which are listed but cannot be fetched.
    pub special_count: u64,
    /// The number of large files that the device has deleted to stay within its limit.
    pub dropped_files: u64,
    /// The entries by name, each directory before its content.
    pub files: Vec<WorkFileView>,
    /// The number of further entries.
    pub more: u64,
}

/// An entry of a kept work directory.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct WorkFileView {
    /// Its path below the work directory. Bytes that are not UTF-8 become U+FFFD; the archive has the exact name.
    pub path: String,
    /// `file`, `directory`, `link` or `special`.
    pub kind: String,
    /// The length of a file.
    pub bytes: u64,
    /// Its permissions.
    pub mode: u32,
    /// Its last change.
    pub modified_at: String,
    /// The text of a link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
}
