//! Limits what all processes of a task use together, with the kernel's control groups.
//!
//! Version 2 is used where this process has a subtree of its own, version 1 where its directories are writable, which
//! takes root. The node has one directory, with one for each task below it that is removed with the task. The next
//! start removes what a killed node left.
//!
//! [`place`] finds out where groups can be created. The [`Sandbox`](super::Sandbox) tests whether their limits work.

mod place;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::GroupLimits;
use place::{CgroupParent, CgroupVersion};

/// Gives all programs together a lower CPU priority than the node, where the kernel schedules by session or by group.
pub(crate) const COMMANDS_NICE: &str = "5";
/// Period over which the kernel measures CPU time, microseconds.
const PERIOD_MICROS: u64 = 100_000;
/// Smallest share of a period that the kernel accepts, microseconds.
const QUOTA_MICROS_MIN: u64 = 1_000;
/// Attempts to remove a group, because dead processes leave it with a short delay.
const REMOVE_TRIES: u32 = 20;
const REMOVE_PAUSE: Duration = Duration::from_millis(10);
/// Further attempts in the background, with pauses that double: 40 s in all.
const LATE_REMOVE_TRIES: u32 = 12;
/// Searches for processes that are still outside of a group.
const MOVE_ROUNDS_MAX: u32 = 20;

/// A resource that a group can limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CgroupController {
    Cpu,
    Memory,
    Processes,
}

impl CgroupController {
    const ALL: [Self; 3] = [Self::Cpu, Self::Memory, Self::Processes];

    const fn name(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Memory => "memory",
            Self::Processes => "pids",
        }
    }
}

impl GroupLimits {
    /// The controllers needed for these limits.
    fn controllers(&self) -> impl Iterator<Item = CgroupController> {
        let asked = [self.cpu_percent.is_some(), self.memory_bytes.is_some(), self.processes.is_some()];
        CgroupController::ALL.into_iter().zip(asked).filter(|(_, asked)| *asked).map(|(controller, _)| controller)
    }
}

/// The places where groups for tasks are created.
#[derive(Debug)]
pub struct CgroupFactory {
    places: Vec<CgroupParent>,
    next: AtomicU64,
}

impl CgroupFactory {
    /// Searches `sys` (`/sys/fs/cgroup`) for places open to the process described in `proc` (`/proc`), and removes what
    /// an earlier node with this `key` left there. If there are none, no limit can be enforced.
    pub fn find(proc: &Path, sys: &Path, key: &str) -> Self {
        Self { places: place::find(proc, sys, key), next: AtomicU64::new(0) }
    }

    fn place(&self, controller: CgroupController) -> Option<&CgroupParent> {
        self.places.iter().find(|place| place.controllers.contains(&controller))
    }

    /// Whether groups with this controller can be created.
    pub(crate) fn has(&self, controller: CgroupController) -> bool {
        self.place(controller).is_some()
    }

    /// Creates a group. Limits without a place are left out.
    ///
    /// # Errors
    /// The system refuses. Nothing is left.
    pub fn make(&self, limits: &GroupLimits) -> io::Result<TaskCgroup> {
        self.make_with(limits.controllers(), limits)
    }

    /// Creates a group that counts the kernel's kills for memory, even if memory has no limit.
    pub(crate) fn make_counting(&self, limits: &GroupLimits) -> io::Result<TaskCgroup> {
        let others = limits.controllers().filter(|controller| *controller != CgroupController::Memory);
        self.make_with(others.chain([CgroupController::Memory]), limits)
    }

    fn make_with(
        &self,
        controllers: impl Iterator<Item = CgroupController>,
        limits: &GroupLimits,
    ) -> io::Result<TaskCgroup> {
        let name = format!("task-{}", self.next.fetch_add(1, Ordering::Relaxed));
        let mut group = TaskCgroup { parts: Vec::new(), has_memory_limit: limits.memory_bytes.is_some() };
        for controller in controllers {
            let Some(place) = self.place(controller) else { continue };
            let dir = place.dir.join(&name);
            if group.parts.iter().all(|part| part.dir != dir) {
                let dir = place.make(&name)?;
                group.parts.push(CgroupDir { dir, version: place.version, controllers: Vec::new() });
            }
            if let Some(part) = group.parts.iter_mut().find(|part| part.dir == dir) {
                part.controllers.push(controller);
                part.limit(controller, limits)?;
            }
        }
        Ok(group)
    }
}

#[derive(Debug)]
struct CgroupDir {
    dir: PathBuf,
    version: CgroupVersion,
    controllers: Vec<CgroupController>,
}

impl CgroupDir {
    fn limit(&self, controller: CgroupController, limits: &GroupLimits) -> io::Result<()> {
        let put = |name: &str, value: String| fs::write(self.dir.join(name), value);
        match (controller, self.version) {
            (CgroupController::Cpu, version) => {
                let percent = limits.cpu_percent.unwrap_or(0.0).clamp(0.0, 1e6);
                #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "clamped before")]
                let quota = ((percent / 100.0 * PERIOD_MICROS as f64) as u64).max(QUOTA_MICROS_MIN);
                if version == CgroupVersion::Two {
                    return put("cpu.max", format!("{quota} {PERIOD_MICROS}"));
                }
                put("cpu.cfs_period_us", PERIOD_MICROS.to_string())?;
                put("cpu.cfs_quota_us", quota.to_string())
            }
            (CgroupController::Memory, version) => {
                let Some(bytes) = limits.memory_bytes.map(|bytes| bytes.to_string()) else { return Ok(()) };
                if version == CgroupVersion::Two {
                    put("memory.max", bytes)?;
                    // Excess memory must not go to swap instead. Fails on systems without swap accounting.
                    let _ = put("memory.swap.max", "0".to_owned());
                    return Ok(());
                }
                put("memory.limit_in_bytes", bytes.clone())?;
                // Limits memory and swap together. The file is missing where swap is not counted.
                let _ = put("memory.memsw.limit_in_bytes", bytes);
                Ok(())
            }
            (CgroupController::Processes, _) => put("pids.max", limits.processes.unwrap_or(0).to_string()),
        }
    }

    fn number(&self, file: &str, name: &str) -> Option<u64> {
        number(&self.dir.join(file), name)
    }
}

/// Reads the number behind a name in one of the kernel's files.
fn number(file: &Path, name: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

/// Counts the processes of a group that the kernel killed for lack of memory, as long as the group exists.
#[derive(Debug, Clone, Default)]
pub struct MemoryKills(Option<PathBuf>);

impl MemoryKills {
    /// Whether a process was killed; `None` without a group, and before Linux 4.13, which does not count.
    pub fn has_any(&self) -> Option<bool> {
        self.read().map(|count| count > 0)
    }

    /// The number so far; 0 without a group.
    pub fn count(&self) -> u64 {
        self.read().unwrap_or(0)
    }

    fn read(&self) -> Option<u64> {
        number(self.0.as_deref()?, "oom_kill ")
    }
}

/// The group of one task. Dropping it removes the group once its last processes have left.
#[derive(Debug)]
pub struct TaskCgroup {
    parts: Vec<CgroupDir>,
    has_memory_limit: bool,
}

impl TaskCgroup {
    /// Opens the files to which a process writes in order to join the group.
    ///
    /// # Errors
    /// The system refuses.
    pub fn procs_fds(&self) -> io::Result<Vec<OwnedFd>> {
        let open =
            |part: &CgroupDir| OpenOptions::new().write(true).open(part.dir.join("cgroup.procs")).map(OwnedFd::from);
        self.parts.iter().map(open).collect()
    }

    /// Moves the running processes that `find` lists into the group's part for memory, and returns whether all are in it.
    pub(crate) fn take_in(&self, find: impl Fn() -> BTreeSet<i32>) -> io::Result<bool> {
        let Some(part) = self.part(CgroupController::Memory) else { return Ok(false) };
        let procs = part.dir.join("cgroup.procs");

        // A process may fork between the search and its move; the next round finds the child.
        let mut inside = BTreeSet::new();
        for _ in 0..MOVE_ROUNDS_MAX {
            let found = find();
            inside.extend(fs::read_to_string(&procs)?.lines().flat_map(str::parse::<i32>));
            if found.is_subset(&inside) {
                return Ok(true);
            }

            for pid in found.into_iter().filter(|pid| inside.insert(*pid)) {
                match fs::write(&procs, pid.to_string()) {
                    Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
                    moved => moved?,
                }
            }
        }
        Ok(false)
    }

    fn part(&self, controller: CgroupController) -> Option<&CgroupDir> {
        self.parts.iter().find(|part| part.controllers.contains(&controller))
    }

    /// Whether the group limits memory.
    pub fn limits_memory(&self) -> bool {
        self.has_memory_limit && self.part(CgroupController::Memory).is_some()
    }

    /// Whether the kernel has begun to count the task's CPU time against its limit.
    pub(crate) fn is_cpu_metered(&self) -> bool {
        self.part(CgroupController::Cpu).and_then(|part| part.number("cpu.stat", "nr_periods ")) > Some(0)
    }

    /// Number of processes that the kernel killed for lack of memory.
    pub fn out_of_memory(&self) -> u64 {
        self.memory_kills().count()
    }

    /// Counts these processes while the group exists.
    pub fn memory_kills(&self) -> MemoryKills {
        let file =
            |part: &CgroupDir| if part.version == CgroupVersion::Two { "memory.events" } else { "memory.oom_control" };
        MemoryKills(self.part(CgroupController::Memory).map(|part| part.dir.join(file(part))))
    }

    /// Whether every part of the group has a process in it.
    pub(crate) fn has_processes(&self) -> bool {
        let occupied = |part: &CgroupDir| fs::read(part.dir.join("cgroup.procs")).is_ok_and(|pids| !pids.is_empty());
        self.parts.iter().all(occupied)
    }

    /// Removes the group, after a short wait for the last processes to leave.
    pub async fn remove(mut self) {
        for _ in 0..REMOVE_TRIES {
            if remove_empty(&mut self.parts) {
                return;
            }
            tokio::time::sleep(REMOVE_PAUSE).await;
        }
    }
}

impl Drop for TaskCgroup {
    fn drop(&mut self) {
        let mut parts = std::mem::take(&mut self.parts);
        if remove_empty(&mut parts) {
            return;
        }

        let retry = move || {
            for doublings in 0..LATE_REMOVE_TRIES {
                std::thread::sleep(REMOVE_PAUSE * (1 << doublings));
                if remove_empty(&mut parts) {
                    return;
                }
            }
            tracing::warn!(group = ?parts[0].dir, "cannot remove a control group; the next start of the node will");
        };
        // Without a thread, the next start removes it, too.
        let _ = std::thread::Builder::new().name("remove-group".to_owned()).spawn(retry);
    }
}

/// Removes the directories without processes, and returns whether none is left.
fn remove_empty(parts: &mut Vec<CgroupDir>) -> bool {
    parts.retain(|part| fs::remove_dir(&part.dir).is_err_and(|error| error.kind() != io::ErrorKind::NotFound));
    parts.is_empty()
}
