//! The limits of a task: those that it asks of its sandbox, with sizes in bytes, and those that apply to an attempt.
//!
//! A device that cannot enforce every restriction a task asks for does not get the task. Whether it can is decided
//! elsewhere.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Limits for one task. The executor enforces the timeout; handlers that start processes enforce the rest.
#[derive(Debug, Clone, PartialEq)]
pub struct TaskLimits {
    /// Longest run, from the start of the attempt. Default 300 s.
    pub timeout: Duration,
    /// Time between asking a task to stop and killing it. Default 2 s.
    pub stop_grace: Duration,
    /// Bytes kept of each output stream. Default 64 KiB, because the result is copied to several devices.
    pub output_bytes_max: usize,
    /// Private memory of each process of the task; `None` means no limit but the device's memory.
    pub memory_bytes_max: Option<u64>,
    /// Largest file that a process of the task may write. Default: no limit but
    /// [`disk_bytes_max`](Self::disk_bytes_max).
    pub file_bytes_max: u64,
    /// Open files per process of the task. Default 65,536; a process that needs more than 1,024 raises its soft limit.
    pub open_files_max: u64,
    /// Processes and threads of the task at any one time, on systems that can count them. Default 512: a Java
    /// program or a parallel build has more than a hundred.
    pub processes_max: u64,
    /// Total size of all files in the task's work directory. Default: no limit but the free space of the device, of
    /// which some is kept.
    pub disk_bytes_max: u64,
    /// The task's sandbox options. Where it also asks for one of the limits above, the tighter value is in the
    /// field above.
    pub sandbox: SandboxOptions,
}

impl Default for TaskLimits {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(300),
            stop_grace: Duration::from_secs(2),
            output_bytes_max: 64 * 1024,
            memory_bytes_max: None,
            file_bytes_max: u64::MAX,
            open_files_max: 65_536,
            processes_max: 512,
            disk_bytes_max: u64::MAX,
            sandbox: SandboxOptions::default(),
        }
    }
}

/// Names of the restrictions that a device can enforce, as the device record lists them.
pub const NETWORK: &str = "network";
/// See [`NETWORK`].
pub const FILESYSTEM: &str = "filesystem";
/// See [`NETWORK`].
pub const FILE_SIZE: &str = "file_size";
/// See [`NETWORK`].
pub const MEMORY: &str = "memory";
/// See [`NETWORK`].
pub const CPU: &str = "cpu";

/// A task's sandbox options. `None` means the device's default.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SandboxOptions {
    /// Whether the task may reach the network. `Some(false)` demands a device that can block it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_network: Option<bool>,
    /// Whether the task may reach files. `Some(false)` demands a device that can block them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_filesystem: Option<bool>,
    /// Files and directories the task asks for; if empty, all that the owner lets tasks use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allowed_paths: Vec<PathBuf>,
    /// Largest file that the task may write, bytes.
    #[serde(rename = "max_file_size", skip_serializing_if = "Option::is_none")]
    pub file_bytes: Option<u64>,
    /// Longest run, seconds.
    #[serde(rename = "max_execution_time", skip_serializing_if = "Option::is_none")]
    pub seconds: Option<f64>,
    /// Memory of all the task's processes together, bytes.
    #[serde(rename = "memory_limit", skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    /// CPU time, in percent of one core.
    #[serde(rename = "cpu_limit", skip_serializing_if = "Option::is_none")]
    pub cpu_percent: Option<f64>,
    /// Whether the task asks to change files too, not only to read them: its permission `write_files`.
    #[serde(skip)]
    pub writes: bool,
}

impl SandboxOptions {
    /// Whether the task asks for files outside its work directory.
    pub fn wants_files(&self) -> bool {
        self.allow_filesystem != Some(false) && (self.allow_filesystem == Some(true) || !self.allowed_paths.is_empty())
    }

    /// Whether the task's own limits let it read a file. It reads the disk, to follow links.
    #[cfg(feature = "wasm")]
    pub fn admits(&self, file: &std::path::Path) -> bool {
        let real = file.canonicalize().ok().filter(|_| file.is_absolute());
        let has = |allowed: &PathBuf| {
            allowed.canonicalize().ok().zip(real.as_ref()).is_some_and(|(dir, real)| real.starts_with(dir))
        };
        self.allow_filesystem != Some(false) && (self.allowed_paths.is_empty() || self.allowed_paths.iter().any(has))
    }

    /// The restrictions that a device must be able to enforce for this task.
    pub fn needs(&self) -> Vec<&'static str> {
        let asked = [
            (NETWORK, self.allow_network == Some(false)),
            (FILESYSTEM, self.allow_filesystem == Some(false) || !self.allowed_paths.is_empty()),
            (FILE_SIZE, self.file_bytes.is_some()),
            (MEMORY, self.memory_bytes.is_some()),
            (CPU, self.cpu_percent.is_some()),
        ];
        asked.into_iter().filter(|(_, asked)| *asked).map(|(name, _)| name).collect()
    }

    /// Applies the task's own limits where they are tighter than the device's.
    pub fn tighten(self, rule: TaskLimits) -> TaskLimits {
        let time = self.seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        TaskLimits {
            timeout: time.map_or(rule.timeout, |time| rule.timeout.min(time)),
            memory_bytes_max: self.memory_bytes.into_iter().chain(rule.memory_bytes_max).min(),
            file_bytes_max: self.file_bytes.map_or(rule.file_bytes_max, |bytes| rule.file_bytes_max.min(bytes)),
            sandbox: self,
            ..rule
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unset_fields_ask_for_nothing() {
        assert_eq!(SandboxOptions::of(b""), SandboxOptions::default());
        assert_eq!(SandboxOptions::of(br#"{"name":"x"}"#).needs(), Vec::<&str>::new());
        let all = SandboxOptions::of(
            br#"{"sandbox":{"allow_network":false,"allowed_paths":["/srv"],"max_file_size":7,"memory_limit":9,"cpu_limit":50}}"#,
        );
        assert_eq!(all.needs(), [NETWORK, FILESYSTEM, FILE_SIZE, MEMORY, CPU]);
        assert!(all.wants_files());
        let rule = TaskLimits { memory_bytes_max: Some(5), ..TaskLimits::default() };
        let limits = all.tighten(rule);
        assert_eq!((limits.memory_bytes_max, limits.file_bytes_max), (Some(5), 7));
        let free = SandboxOptions::of(
            br#"{"sandbox":{"allow_network":true,"allow_filesystem":false,"max_execution_time":1.5}}"#,
        );
        assert_eq!((free.needs(), free.wants_files()), (vec![FILESYSTEM], false));
        assert_eq!(free.tighten(TaskLimits::default()).timeout, Duration::from_millis(1500));
    }
}
