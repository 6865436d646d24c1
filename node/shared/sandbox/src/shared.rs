//! Settings and measurements that are the same on all systems.

use super::SandboxTier;
use std::path::PathBuf;

/// The system kills large processes when memory runs out, so a smaller one was ended by something else.
pub const VICTIM_BYTES_MIN: u64 = 12 << 20;

/// Settings of a shelter.
#[derive(Debug, Clone)]
pub struct SandboxConfig {
    /// The program to start as the spawner. It must call `worker_main`.
    pub program: PathBuf,
    /// The directory for work directories. The user that programs run as must be able to reach it by its path.
    pub work_root: PathBuf,
    /// The highest tier to use. Lower it for tests and measurements.
    pub tier_max: SandboxTier,
}

/// Limits on what all processes of one task use together.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct GroupLimits {
    /// CPU time, in percent of one core.
    pub cpu_percent: Option<f64>,
    /// Memory, bytes.
    pub memory_bytes: Option<u64>,
    /// Number of processes and threads.
    pub processes: Option<u64>,
}

/// The state of all processes of a task at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct TreeActivity {
    /// All that they have used.
    pub usage: TreeUsage,
    /// One of their threads runs, or waits for a core or a disk.
    pub is_runnable: bool,
    /// The most memory that one of them has had so far, with its mapped files.
    pub process_peak_bytes: u64,
}

/// The processes of a task that have ended between two measurements.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ProcessEnds {
    /// At least one has ended.
    pub has_any: bool,
    /// A large one is known to have got SIGKILL.
    pub has_killed: bool,
    /// The last measured memory of those that are known to have ended in another way.
    pub unkilled_bytes: u64,
}

impl ProcessEnds {
    /// No process has ended.
    pub const NONE: Self = Self { has_any: false, has_killed: false, unkilled_bytes: 0 };
    /// Some have, and it is not known how.
    pub const UNKNOWN: Self = Self { has_any: true, ..Self::NONE };
    /// One was killed.
    pub const KILLED: Self = Self { has_killed: true, ..Self::UNKNOWN };
}

/// Usage of all processes of a task together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TreeUsage {
    /// Number of processes.
    pub processes: u32,
    /// User and system time in microseconds, of running processes and the children they waited for.
    pub cpu_micros: u64,
    /// Private and shared memory in bytes. Mapped files do not count; a page shared by several processes counts for
    /// each.
    pub memory_bytes: u64,
}
