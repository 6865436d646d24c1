//! Starts commands and workers, each in a job object.

use super::job::{JobObject, ending_with_node};
use super::process::SandboxedProcess;
use super::program::{command, system_variables};
use crate::{
    AccessPolicy, GroupLimits, LaunchError, ProcessLauncher, ProgramChannels, ProgramSpec, SandboxConfig,
    SandboxReport, SandboxTier,
};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::net::TcpSocket;
use windows_sys::Win32::System::Threading::{
    BELOW_NORMAL_PRIORITY_CLASS, CREATE_NO_WINDOW, CREATE_SUSPENDED, DETACHED_PROCESS,
};

const NO_ISOLATION: &str =
    "nothing isolates commands on Windows: they can read and change the files of the node's user, and use the network";

/// Starts a program in a job. One of the `flags` has to keep it from the node's console, and so from Ctrl-C there.
async fn start(spec: ProgramSpec, job: io::Result<JobObject>, flags: u32) -> Result<SandboxedProcess, LaunchError> {
    let job = job.map_err(|error| LaunchError::Hold(format!("cannot create a job object: {error}")))?;
    // Virus scanners make a start take long. If the caller gives up, the process is dropped, which kills it.
    let started = tokio::task::spawn_blocking(move || {
        let spawn = || {
            let mut command = command(&spec)?;
            command.stdin(if spec.stdin { Stdio::piped() } else { Stdio::null() });
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).creation_flags(flags | CREATE_SUSPENDED);
            SandboxedProcess::new(ending_with_node(|| command.spawn())?, job)
        };
        spawn().map_err(|source| LaunchError::Spawn { program: spec.program.to_string_lossy().into_owned(), source })
    });
    started.await.map_err(|_| LaunchError::Gone)?
}

/// Starts the node's own workers, which may start no other process.
#[derive(Debug)]
#[non_exhaustive]
pub struct PlainLauncher;

impl PlainLauncher {
    /// A launcher.
    ///
    /// # Errors
    /// None on Windows.
    pub const fn new() -> io::Result<Self> {
        Ok(Self)
    }
}

#[async_trait::async_trait]
impl ProcessLauncher for PlainLauncher {
    async fn launch(&self, mut program: ProgramSpec) -> Result<SandboxedProcess, LaunchError> {
        program.env.splice(..0, system_variables());
        let job = JobObject::new(program.limits.memory_bytes, 1);
        start(program, job, DETACHED_PROCESS).await
    }
}

/// Starts commands, with limits only.
#[derive(Debug)]
pub struct Sandbox {
    work_root: PathBuf,
    limits_cpu: bool,
}

impl Sandbox {
    /// Tests whether CPU time can be limited, which Remote Desktop Services prevent.
    ///
    /// # Errors
    /// The system has no job objects.
    pub async fn new(config: SandboxConfig) -> io::Result<Self> {
        let limits_cpu = JobObject::new(None, 1)?.limit_cpu(50.0).is_ok();
        Ok(Self { work_root: std::path::absolute(config.work_root)?, limits_cpu })
    }

    /// Whether CPU time can be limited.
    pub const fn limits_cpu(&self) -> bool {
        self.limits_cpu
    }

    /// The limit on CPU time for one program, if it has one.
    ///
    /// # Errors
    /// None on Windows.
    pub fn group(&self, limits: GroupLimits) -> io::Result<Option<TaskCgroup>> {
        Ok(limits.cpu_percent.filter(|_| self.limits_cpu).map(|_| TaskCgroup(limits)))
    }

    /// Never, because there are no kills to count.
    pub const fn can_count_kills(&self) -> bool {
        false
    }

    /// The same as [`group`](Self::group).
    ///
    /// # Errors
    /// None on Windows.
    pub fn counting_group(&self, limits: GroupLimits) -> io::Result<Option<TaskCgroup>> {
        self.group(limits)
    }

    /// The tier on which programs run.
    pub const fn tier(&self) -> SandboxTier {
        SandboxTier::Limits
    }

    /// Describes this device's isolation for people.
    pub fn report(&self) -> SandboxReport {
        let advice = "run the node under an account of its own: `rc-node help windows`".to_owned();
        SandboxReport { tier: Some(self.tier()), shortfalls: vec![NO_ISOLATION.to_owned()], advice: Some(advice) }
    }

    /// Programs share the device's network.
    pub const fn own_network(&self) -> bool {
        false
    }

    /// The path under which a program sees its work directory.
    pub fn work_seen(&self, work: &Path) -> PathBuf {
        work.to_owned()
    }

    /// The path under which a program sees a path that it may read.
    pub fn read_seen(&self, path: &Path) -> PathBuf {
        path.to_owned()
    }

    /// A job object keeps no file from a program.
    pub fn protect(&self, _: std::sync::Arc<crate::own_paths::OwnPaths>) {}

    /// The paths that it keeps from programs: none.
    pub fn own_paths(&self) -> std::sync::Arc<crate::own_paths::OwnPaths> {
        std::sync::Arc::default()
    }

    /// The directory in which work directories are created.
    pub fn work_root(&self) -> &Path {
        &self.work_root
    }

    /// Programs run as the node's user.
    pub const fn other_user(&self) -> Option<TaskUser> {
        None
    }

    /// Starts a program. Windows has neither a umask nor such channels.
    pub async fn launch_with_channels(
        &self,
        program: ProgramSpec,
        hold: &AccessPolicy,
        _: u32,
        _: ProgramChannels,
    ) -> Result<SandboxedProcess, LaunchError> {
        let cwd = std::path::absolute(hold.work.join(&program.cwd)).ok().filter(|cwd| cwd.is_dir());
        let cwd = cwd.ok_or_else(|| LaunchError::Directory(io::ErrorKind::NotFound.into()))?;
        let job = JobObject::new(program.limits.memory_bytes, hold.processes_max).and_then(|job| {
            hold.groups
                .iter()
                .filter_map(|limits| limits.cpu_percent)
                .try_for_each(|percent| job.limit_cpu(percent))?;
            Ok(job)
        });
        // Its children inherit the priority and share the hidden console. Without any, each would open a window.
        start(ProgramSpec { cwd, ..program }, job, CREATE_NO_WINDOW | BELOW_NORMAL_PRIORITY_CLASS).await
    }
}

/// Limits that a program's job object gets in place of a control group.
#[derive(Debug)]
pub struct TaskCgroup(GroupLimits);

impl TaskCgroup {
    /// The value for [`AccessPolicy::groups`].
    ///
    /// # Errors
    /// None on Windows.
    pub fn procs_fds(&self) -> io::Result<Vec<GroupLimits>> {
        Ok(vec![self.0])
    }

    /// The limit on memory comes with the program.
    pub const fn limits_memory(&self) -> bool {
        false
    }

    /// Counts the processes that the system kills for their memory.
    pub const fn memory_kills(&self) -> MemoryKills {
        MemoryKills
    }

    /// The job object ends with its program.
    pub async fn remove(self) {}
}

/// Windows kills no process for its memory: an allocation beyond the limit fails.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct MemoryKills;

impl MemoryKills {
    /// Always `None`.
    pub const fn has_any(&self) -> Option<bool> {
        None
    }

    /// Always 0.
    pub const fn count(&self) -> u64 {
        0
    }
}

/// Another user for programs, which only Unix has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskUser {
    /// User id.
    pub uid: u32,
    /// Group id.
    pub gid: u32,
}

/// Never exists: no program has a network of its own.
#[derive(Debug)]
pub enum SocketSource {}

impl SocketSource {
    /// Never returns.
    pub async fn listener(&self) -> io::Result<tokio::net::TcpListener> {
        match *self {}
    }

    /// A socket in the program's network.
    ///
    /// # Errors
    /// None on Windows.
    pub async fn socket(&self, _: bool) -> io::Result<TcpSocket> {
        match *self {}
    }
}
