//! Measures the memory, CPU time and disk space of a running command from time to time, and reports when it exceeds a
//! limit. The caller then stops the command.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::system::{MetadataExt, thread_time};
use rc_node_base::disk_space::{
    COMMAND_LARGE_BYTES, COMMAND_SPARE_BYTES, LARGE_COMMAND_SPARE_BYTES, file_system_space,
};
use rc_node_base::units::show_limit;
use rc_node_handler::SuspensionState;
use rc_node_sandbox::{MemoryKills, TreeUsage};

/// Delay of the first measurement: most programs have ended by then.
const FIRST: Duration = Duration::from_millis(60);
/// Time between two measurements.
pub(super) const INTERVAL: Duration = Duration::from_millis(200);
/// The same for a program that rests: it has used less than one part in this many of a core, so it cannot grow fast.
const REST_INTERVAL: Duration = Duration::from_secs(10);
const REST_SHARE: u32 = 20;
/// Measuring uses at most one part in this many of the CPU time of one core.
const SHARE: u32 = 20;
/// Most files and directories that one program adds. Too many are as harmful as too many bytes.
const FILES_MAX: u64 = 100_000;
/// Explains a limit on disk space.
pub(super) const DISK_LIMIT: &str = "is the most that the device's owner allows (--max-task-disk)";

/// Limits for one program.
#[derive(Debug, Clone)]
pub(super) struct UsageLimits {
    pub(super) memory_bytes: Option<u64>,
    pub(super) disk_bytes: u64,
    /// The files and directories that went with the program.
    pub(super) files_given: u64,
    /// The measured processes that are not the program's.
    pub(super) sandbox_processes: u32,
    pub(super) work: PathBuf,
    pub(super) volume: Option<std::sync::Arc<super::volume::CommandVolume>>,
    /// These give way before the program lacks space.
    pub(super) kept: rc_node_workdirs::KeptDirs,
    /// The program is that of a service, which mostly waits.
    pub(super) may_rest: bool,
    /// The time that the processes of a replica have to end.
    pub(super) stop_time: Duration,
    /// The limits that the kernel enforced already. It kills one process, and the others might go on without its work.
    pub(super) memory_kills: MemoryKills,
    pub(super) placeholders: Option<super::placeholders::CommandPlaceholders>,
}

/// The limit for which a program was stopped; amounts are bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum ExceededLimit {
    #[error("its processes used more than {} of memory (--memory-limit)", show_limit(.0.unwrap_or(0)))]
    Memory(Option<u64>),
    #[error("it wrote a file of more than {} (--max-file-size)", show_limit(*.0))]
    FileSize(u64),
    #[error("its directories were nested too deeply to measure")]
    Depth,
    #[error("its files took more than {}, which {}", show_limit(*.0), DISK_LIMIT)]
    DiskSpace(u64),
    #[error("it had more than {} files", FILES_MAX)]
    FileCount,
    #[error("its files took {0} bytes, and the device's disk is nearly full")]
    FreeSpace(u64),
    #[error("the device's disk is full, and it exited with code {0}")]
    FullDisk(i32),
}

/// The highest values measured.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct PeakUsage {
    pub(super) memory_bytes: u64,
    pub(super) cpu_micros: u64,
    pub(super) kills: super::memory::KillWatch,
}

/// Measures until a limit is exceeded, and returns which one. Otherwise it never returns. `report` receives each
/// measurement.
pub(super) async fn watch(
    clock: &SuspensionState,
    measure: impl Fn() -> UsageProbe,
    bounds: UsageLimits,
    peak: &mut PeakUsage,
    report: impl Fn(&PeakUsage),
) -> ExceededLimit {
    let (mut pause, may_rest, mut cpu_micros) = (FIRST, bounds.may_rest, 0);
    let sandbox_processes = bounds.sandbox_processes;
    loop {
        clock.sleep(pause).await;
        let (sample, bounds) = (measure(), bounds.clone());
        let seen = tokio::task::spawn_blocking(move || UsageSample::take(sample, &bounds));
        // An error means that the runtime is shutting down.
        let Ok(seen) = seen.await else { return std::future::pending().await };
        let before = std::mem::replace(&mut cpu_micros, seen.usage.map_or(0, |usage| usage.cpu_micros));
        let rests = may_rest && Duration::from_micros(cpu_micros.saturating_sub(before)) * REST_SHARE < pause;
        pause = if rests { seen.pause.max(REST_INTERVAL.min(2 * pause)) } else { seen.pause };
        if let Some(usage) = seen.usage {
            peak.memory_bytes = peak.memory_bytes.max(usage.memory_bytes);
            peak.cpu_micros = peak.cpu_micros.max(usage.cpu_micros);
            peak.kills.measured(usage.processes.saturating_sub(sandbox_processes), usage.memory_bytes);
            report(peak);
        }
        if let Some(excess) = seen.excess {
            return excess;
        }
    }
}

/// One measurement.
pub(super) struct UsageSample {
    pub(super) usage: Option<TreeUsage>,
    pub(super) excess: Option<ExceededLimit>,
    /// The time until the next one.
    pub(super) pause: Duration,
}

impl UsageSample {
    /// Blocks.
    pub(super) fn take(sample: impl FnOnce() -> Option<TreeUsage>, bounds: &UsageLimits) -> Self {
        let begin = thread_time();
        let usage = sample();
        let is_over = usage.zip(bounds.memory_bytes).is_some_and(|(usage, limit)| usage.memory_bytes > limit);
        let memory = (is_over || bounds.memory_kills.count() > 0).then_some(ExceededLimit::Memory(bounds.memory_bytes));
        let excess = memory.or_else(|| excess_on_disk(bounds));
        Self { usage, excess, pause: INTERVAL.max(thread_time().saturating_sub(begin) * SHARE) }
    }
}

/// Takes one measurement; `None` if it fails.
pub(super) type UsageProbe = Box<dyn FnOnce() -> Option<TreeUsage> + Send>;

fn excess_on_disk(bounds: &UsageLimits) -> Option<ExceededLimit> {
    let (mut bytes, mut files) = (0_u64, 0_u64);
    let files_max = FILES_MAX + bounds.files_given;
    if !add_up(&bounds.work, &mut bytes, &mut files, (bounds.disk_bytes, files_max)) {
        return Some(ExceededLimit::Depth);
    }
    if bytes > bounds.disk_bytes {
        return Some(ExceededLimit::DiskSpace(bounds.disk_bytes));
    }
    if files > files_max {
        return Some(ExceededLimit::FileCount);
    }
    let keep = if bytes > COMMAND_LARGE_BYTES { LARGE_COMMAND_SPARE_BYTES } else { COMMAND_SPARE_BYTES };
    bounds.kept.make_room(keep);
    // Checks free space too, because deleted files that are still open do not show up in the directory.
    let (_, free) = file_system_space(&bounds.work)?;
    (free < keep && bytes > 0).then_some(ExceededLimit::FreeSpace(bytes))
}

/// Adds up the files below a directory, until a limit is exceeded. Returns `false` if some lie too deep to have a path.
/// Symbolic links are not followed. Directories that cannot be read are skipped: the program cannot write to them
/// either.
fn add_up(dir: &Path, bytes: &mut u64, files: &mut u64, (bytes_max, files_max): (u64, u64)) -> bool {
    let mut open = vec![dir.to_owned()];
    while let Some(dir) = open.pop() {
        let entries = std::fs::read_dir(dir);
        if entries.as_ref().is_err_and(|error| error.kind() == std::io::ErrorKind::InvalidFilename) {
            return false;
        }
        for entry in entries.into_iter().flatten().flatten() {
            let Ok(seen) = entry.metadata() else { continue };
            *files += 1;
            *bytes = bytes.saturating_add(seen.blocks().saturating_mul(512));
            if *bytes > bytes_max || *files > files_max {
                return true;
            }
            if seen.is_dir() {
                open.push(entry.path());
            }
        }
    }
    true
}
