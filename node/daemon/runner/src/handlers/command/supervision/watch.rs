//! Watches the memory, CPU time and disk space of a running command, and reports when it exceeds a limit. The caller then
//! stops the command.
//!
//! Five times a second, a *look* reads two counters: the free room of the disk, and the system's kills for memory. The
//! processes are read ever more rarely, unless a limit or one of those counters calls for it.

mod disk;

use std::path::PathBuf;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::Instant;

use disk::{DiskCount, DiskWatch};
use rc_node_base::locks::locked;
use rc_node_base::units::show_limit;
use rc_node_base::usage::ResourceUsage;
use rc_node_handler::TaskContext;
use rc_node_sandbox::{
    MemoryKills, ProcessEndLog, ProcessExit, SandboxedProcess, TreeActivity, TreeUsage, VICTIM_BYTES_MIN,
};

use crate::handlers::command::diagnosis::exit::KILLED_CODE;
use crate::handlers::command::diagnosis::kill_watch::{CommandSize, KillFinding, KillWatch};
use crate::handlers::command::diagnosis::memory::SystemKills;
use crate::handlers::command::system::thread_time;

/// Delay of the first measurement: most programs have ended by then.
pub(super) const FIRST: Duration = Duration::from_millis(60);
/// Time between two looks, and the shortest between two measurements.
const INTERVAL: Duration = Duration::from_millis(200);
/// The pause between two measurements doubles up to this.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The same for a service that rests: it has used less than this part of a core, in thousandths, so it cannot grow fast.
const REST_PAUSE_MAX: Duration = Duration::from_secs(10);
const REST_MILLI: u32 = 50;
/// Measuring uses at most one part in this many of the CPU time of one core.
const SHARE: u32 = 20;
/// Most files and directories that one program adds. Too many are as harmful as too many bytes.
const FILES_MAX: u64 = 100_000;
/// Explains a limit on disk space.
pub(crate) const DISK_LIMIT: &str = "is the most that the device's owner allows (--max-task-disk)";

/// Limits for one program.
#[derive(Debug, Clone)]
pub(crate) struct UsageLimits {
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) disk_bytes: u64,
    /// The files and directories that went with the program.
    pub(crate) files_given: u64,
    /// Their length.
    pub(crate) bytes_given: u64,
    /// The measured processes that are not the program's.
    pub(crate) sandbox_processes: u32,
    pub(crate) work: PathBuf,
    /// The owner's directories, as the program sees them. It is not suspended while it holds a lock there.
    pub(crate) granted_dirs: Arc<[PathBuf]>,
    pub(crate) volume: Option<Arc<crate::handlers::command::inputs::volume::CommandVolume>>,
    /// These give way before the program lacks space.
    pub(crate) kept: rc_node_workdirs::KeptDirs,
    pub(crate) room_user: rc_node_workdirs::RoomUser,
    /// The program is that of a service, which mostly waits.
    pub(crate) may_rest: bool,
    /// The time that the processes of a replica have to end.
    pub(crate) stop_time: Duration,
    /// The limits that the kernel enforced already. It kills one process, and the others might go on without its work.
    pub(crate) memory_kills: MemoryKills,
    /// Its processes that the kernel has killed for memory, with or without a limit.
    pub(crate) own_kills: MemoryKills,
    /// The system's count before the program has started.
    pub(crate) kills_before: SystemKills,
    /// Counts its own if the program has started without a group.
    pub(crate) late_group: Option<super::late_group::LateGroupPlan>,
    pub(crate) placeholders: Option<crate::handlers::command::diagnosis::placeholders::CommandPlaceholders>,
    /// Cancelled before the processes are ended, so that none of them goes on waiting for a file of `--with local`.
    pub(crate) ending: tokio_util::sync::CancellationToken,
    pub(crate) rerun_alarm: Option<super::rerun_alarm::RerunAlarm>,
}

/// The limit for which a program was stopped; amounts are bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ExceededLimit {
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
pub(crate) struct PeakUsage {
    pub(crate) memory_bytes: u64,
    pub(crate) cpu_micros: u64,
}

/// Measures until a limit is exceeded, and returns which one. Otherwise it never returns.
pub(crate) async fn watch(ctx: &TaskContext, meter: &mut UsageMeter, peak: &mut PeakUsage) -> ExceededLimit {
    let mut pause = FIRST;
    loop {
        ctx.suspension().sleep(pause).await;
        let sample = meter.look().await;
        pause = meter.until_next_look();
        let Some(sample) = sample else { continue };

        if let Some(usage) = sample.usage {
            peak.memory_bytes = peak.memory_bytes.max(usage.memory_bytes);
            peak.cpu_micros = peak.cpu_micros.max(usage.cpu_micros);
            let memory_bytes_max = Some(peak.memory_bytes).filter(|bytes| *bytes > 0);
            ctx.seen_usage(ResourceUsage { cpu_micros: Some(peak.cpu_micros), memory_bytes_max });
        }
        ctx.settings().cpu_demand.report(sample.cpu_demand_milli);
        if let Some(excess) = sample.excess {
            return excess;
        }
    }
}

/// One measurement.
pub(crate) struct UsageSample {
    pub(crate) usage: Option<TreeUsage>,
    /// The cores that the program uses or waits for, in thousandths.
    pub(crate) cpu_demand_milli: u32,
    pub(crate) excess: Option<ExceededLimit>,
}

/// The part of a measurement that blocks.
struct SystemReading {
    activity: Option<TreeActivity>,
    is_killed: bool,
    disk: Option<DiskCount>,
    cost: Duration,
}

/// Decides when to measure one program.
pub(crate) struct UsageMeter {
    probe: Arc<dyn Fn() -> Option<TreeActivity> + Send + Sync>,
    bounds: Arc<UsageLimits>,
    disk: DiskWatch,
    /// The system's count at the last look.
    kills: SystemKills,
    end_log: ProcessEndLog,
    kill_watch: Arc<Mutex<KillWatch>>,
    reading: Option<JoinHandle<SystemReading>>,
    measured_at: Instant,
    cpu_micros: u64,
    /// The time until the next measurement, and the least that its cost allows.
    pause: Duration,
    pause_min: Duration,
    is_resting: bool,
}

impl UsageMeter {
    pub(crate) fn new(process: &SandboxedProcess, bounds: UsageLimits) -> Self {
        Self {
            probe: Arc::new(process.activity_sampler()),
            disk: DiskWatch::new(&bounds),
            kills: bounds.kills_before,
            end_log: process.end_log(),
            kill_watch: Arc::new(Mutex::new(KillWatch::new(bounds.kills_before))),
            bounds: Arc::new(bounds),
            reading: None,
            measured_at: Instant::now(),
            cpu_micros: 0,
            pause: Duration::ZERO,
            pause_min: Duration::ZERO,
            is_resting: false,
        }
    }

    /// The looks at all programs fall on the same moments, so that the node wakes once for them.
    pub(crate) fn until_next_look(&self) -> Duration {
        static FIRST_LOOK: LazyLock<Instant> = LazyLock::new(Instant::now);
        if self.is_resting {
            return self.pause;
        }

        let late = Duration::from_micros((FIRST_LOOK.elapsed().as_micros() % INTERVAL.as_micros()) as u64);
        if late < INTERVAL / 2 { INTERVAL } else { 2 * INTERVAL }.saturating_sub(late)
    }

    /// Makes the next look a measurement.
    #[cfg(unix)]
    pub(crate) const fn hurry(&mut self) {
        self.pause = Duration::ZERO;
    }

    /// Measures if that is due. Nothing is lost if the future is dropped.
    pub(crate) async fn look(&mut self) -> Option<UsageSample> {
        if self.reading.is_none() && self.is_due() {
            self.reading = Some(self.begin_reading());
        }
        if self.reading.is_none() {
            locked(&self.kill_watch).looked();
        }
        self.finish_reading().await
    }

    /// Returns a function that tells whether the system has killed a process of the program for memory so far. It returns
    /// `None` for a moment after each kill.
    pub(crate) fn kill_probe(&self) -> impl Fn() -> Option<KillFinding> + Send + Sync + use<> {
        let own_kills = self.bounds.own_kills.clone();
        let kill_watch = Arc::clone(&self.kill_watch);
        move || {
            let of_group = own_kills.has_any().map(KillFinding::of_group);
            of_group.or_else(|| locked(&kill_watch).settled_finding(SystemKills::read()))
        }
    }

    /// Whether the system has killed a process of the program for memory so far. Measures at once after a recent kill.
    #[cfg(unix)]
    pub(crate) async fn kill_finding(&mut self) -> KillFinding {
        if let Some(finding) = self.kill_probe()() {
            return finding;
        }

        // A measurement that is under way may be older than the kill.
        self.finish_reading().await;
        for _ in 0..2 {
            self.reading = Some(self.begin_reading());
            self.finish_reading().await;
        }
        locked(&self.kill_watch).finding()
    }

    /// The same after the end of a program that has had `peak_bytes` at most. `own_exit` is `None` if it was stopped.
    pub(crate) fn last_kill_finding(&mut self, own_exit: Option<ProcessExit>, peak_bytes: u64) -> KillFinding {
        if let Some(has_lost_process) = self.bounds.own_kills.has_any() {
            return KillFinding::of_group(has_lost_process);
        }
        if let Some(exit) = own_exit {
            let mut ends = self.end_log.take_last();
            ends.has_killed |= exit.code() == KILLED_CODE && peak_bytes >= VICTIM_BYTES_MIN;
            locked(&self.kill_watch).ended(SystemKills::read(), peak_bytes, ends);
        }
        locked(&self.kill_watch).finding()
    }

    async fn finish_reading(&mut self) -> Option<UsageSample> {
        let reading = self.reading.as_mut()?.await;
        self.reading = None;
        // An error means that the runtime is shutting down.
        Some(self.evaluate(reading.ok()?))
    }

    fn is_due(&mut self) -> bool {
        self.disk.look(&self.bounds);
        let kills = SystemKills::now();
        if std::mem::replace(&mut self.kills, kills) != kills {
            self.pause = Duration::ZERO;
        }

        let waited = self.measured_at.elapsed() + INTERVAL / 2;
        waited >= self.pause_min && (waited >= self.pause || self.disk.is_in_doubt())
    }

    fn begin_reading(&self) -> JoinHandle<SystemReading> {
        let probe = Arc::clone(&self.probe);
        let bounds = Arc::clone(&self.bounds);
        let disk = self.disk;
        tokio::task::spawn_blocking(move || {
            let began = thread_time();
            let activity = probe();
            let cpu_micros = activity.map(|activity| activity.usage.cpu_micros);
            SystemReading {
                activity,
                is_killed: bounds.memory_kills.count() > 0,
                disk: disk.is_walk_due(cpu_micros).then(|| DiskCount::take(&bounds, cpu_micros)),
                cost: thread_time().saturating_sub(began),
            }
        })
    }

    fn evaluate(&mut self, reading: SystemReading) -> UsageSample {
        let usage = reading.activity.map(|activity| activity.usage);
        let period = std::mem::replace(&mut self.measured_at, Instant::now()).elapsed();
        let before = std::mem::replace(&mut self.cpu_micros, usage.map_or(0, |usage| usage.cpu_micros));
        let used = Duration::from_micros(self.cpu_micros.saturating_sub(before));
        let used_milli = (1_000.0 * used.div_duration_f64(period)) as u32;

        if let Some(TreeActivity { usage, process_peak_bytes, .. }) = reading.activity {
            let processes = usage.processes.saturating_sub(self.bounds.sandbox_processes);
            let size = CommandSize { processes, bytes: usage.memory_bytes, process_peak_bytes };
            locked(&self.kill_watch).measured(SystemKills::read(), size, self.end_log.take());
        }

        let limit = self.bounds.memory_bytes;
        self.is_resting = self.bounds.may_rest && used_milli < REST_MILLI;
        self.pause_min = reading.cost * SHARE;
        self.pause = match limit {
            _ if self.is_resting => (2 * self.pause).clamp(INTERVAL, REST_PAUSE_MAX),
            Some(_) => INTERVAL,
            None => (2 * self.pause).clamp(INTERVAL, PAUSE_MAX),
        };

        let is_over = usage.zip(limit).is_some_and(|(usage, limit)| usage.memory_bytes > limit);
        let memory = (is_over || reading.is_killed).then_some(ExceededLimit::Memory(limit));
        let on_disk = reading.disk.and_then(|count| self.disk.note(count));
        // On a crowded device, a program gets only a part of the core that it wants.
        let is_runnable = reading.activity.is_some_and(|activity| activity.is_runnable);
        let cpu_demand_milli = if is_runnable { used_milli.max(1_000) } else { used_milli };
        UsageSample { usage, cpu_demand_milli, excess: memory.or(on_disk) }
    }
}
