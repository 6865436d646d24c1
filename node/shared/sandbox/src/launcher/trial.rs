//! Runs the test programs that show which tier and which control groups work. A test that has stalled, was killed or
//! has lacked memory shows nothing, and is repeated.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt, chown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt};

use super::{FIRST_TIME_LIMIT, GroupSupport, Sandbox, prepare_retry};
use crate::sys::is_transient;
use crate::{
    AccessPolicy, CgroupFactory, GroupLimits, LaunchError, PRIVATE_UMASK, ProcessLimits, ProgramChannels, ProgramSpec,
    SandboxTier, SandboxedProcess, SystemRoot, TaskCgroup,
};

/// Checks that the work directory is writable and that the pipes work. Needs no room on the disk.
const TIER_SCRIPT: &str = "test -w . && echo held";
/// Uses all the CPU time that it gets.
const SPIN_SCRIPT: &str = "while :; do :; done";
/// A kernel that has not metered that script after this much CPU time does not enforce the limit.
const UNMETERED_CPU_MICROS_MAX: u64 = 1_000_000;
const METER_PAUSE: Duration = Duration::from_millis(5);
/// A system that kills the spawner this often during one test does so on purpose.
const LOST_SPAWNERS_MAX: u32 = 5;

/// Why a test has not passed.
#[derive(Debug, thiserror::Error)]
enum TrialError {
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Inconclusive(String),
    #[error("the spawner process has died")]
    SpawnerLost,
}

impl From<io::Error> for TrialError {
    fn from(error: io::Error) -> Self {
        if is_transient(&error) { Self::Inconclusive(error.to_string()) } else { Self::Refused(error.to_string()) }
    }
}

impl From<LaunchError> for TrialError {
    fn from(error: LaunchError) -> Self {
        match &error {
            LaunchError::Gone => Self::SpawnerLost,
            LaunchError::Spawn { source, .. } if is_transient(source) => Self::Inconclusive(error.to_string()),
            _ => Self::Refused(error.to_string()),
        }
    }
}

/// The work directory of test programs, which leave it empty. Dropping it removes it.
pub(super) struct TrialDir(PathBuf);

impl TrialDir {
    /// Creates it in the work root, or elsewhere if that disk is full.
    pub(super) fn create(sandbox: &Sandbox) -> io::Result<Self> {
        let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let create_in = |base: &Path| {
            let dir = Self(base.join(format!("rc-node-trial-{random:x}")));
            std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir.0)?;
            sandbox.other_user().map_or(Ok(()), |user| chown(&dir.0, Some(user.uid), Some(user.gid))).map(|()| dir)
        };

        create_in(sandbox.work_root()).or_else(|error| {
            ["/dev/shm".into(), std::env::temp_dir()].iter().find_map(|base| create_in(base).ok()).ok_or(error)
        })
    }

    fn access(&self, groups: Vec<OwnedFd>) -> AccessPolicy {
        let work = self.0.clone();
        AccessPolicy { work, network: false, read: Vec::new(), write: Vec::new(), processes_max: 16, groups }
    }
}

impl Drop for TrialDir {
    fn drop(&mut self) {
        // The next start sweeps the work root.
        let _ = std::fs::remove_dir(&self.0);
    }
}

impl Sandbox {
    /// Runs a program on a tier. The error says why the system refuses.
    pub(super) async fn test_tier(&self, tier: SandboxTier, dir: &TrialDir) -> Result<(), String> {
        self.until_conclusive(|| self.try_tier(tier, dir)).await
    }

    /// Runs a program in a control group, and returns which of the `offered` limits hold.
    pub(super) async fn test_groups(
        &self,
        groups: &CgroupFactory,
        offered: GroupSupport,
    ) -> Result<GroupSupport, String> {
        let limits = GroupLimits {
            cpu_percent: offered.cpu.then_some(50.0),
            memory_bytes: offered.memory.then_some(64 << 20),
            processes: None,
        };
        let dir = TrialDir::create(self).map_err(|error| error.to_string())?;
        let group = groups.make(&limits).map_err(|error| error.to_string())?;

        let supported = self.until_conclusive(|| self.try_group(&group, offered, &dir)).await;
        group.remove().await;
        supported
    }

    /// Tests whether the work directories can hold the changes to an image. Overlays, network shares and eCryptfs cannot.
    /// `empty` is a directory on the file system of the images.
    ///
    /// # Errors
    /// The system refuses the overlay.
    pub async fn test_overlay(&self, empty: &Path) -> Result<(), LaunchError> {
        let dir = TrialDir::create(self).map_err(LaunchError::Directory)?;
        let system = Some(SystemRoot::new(empty.to_owned()).with_overlay("trial"));
        let channels = ProgramChannels { system, ..ProgramChannels::default() };
        let launched = self.launch_with_channels(shell(""), &dir.access(Vec::new()), PRIVATE_UMASK, channels).await;

        // The next start sweeps the work root.
        let _ = tokio::task::spawn_blocking(move || crate::removal::remove_path(&dir.0)).await;
        match launched {
            // The image has no shell.
            Ok(_) | Err(LaunchError::Spawn { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn until_conclusive<T, F>(&self, test: impl Fn() -> F) -> Result<T, String>
    where
        F: Future<Output = Result<T, TrialError>>,
    {
        let mut time_limit = FIRST_TIME_LIMIT;
        let mut lost_spawners = 0;
        loop {
            let error = match tokio::time::timeout(time_limit, test()).await {
                Ok(Ok(passed)) => return Ok(passed),
                Ok(Err(TrialError::Refused(why))) => return Err(why),
                Ok(Err(error)) => error,
                Err(_) => TrialError::Inconclusive("a test program did not finish".to_owned()),
            };

            // The spawner itself may be stuck.
            self.spawners().offline = None;
            lost_spawners += u32::from(matches!(error, TrialError::SpawnerLost));
            if lost_spawners == LOST_SPAWNERS_MAX {
                return Err(error.to_string());
            }
            prepare_retry(&error.to_string(), &mut time_limit).await;
        }
    }

    async fn try_tier(&self, tier: SandboxTier, dir: &TrialDir) -> Result<(), TrialError> {
        let mut process = self.launch_script(TIER_SCRIPT, tier, dir, Vec::new()).await?;
        let stdout = read_text(process.stdout.take()).await;
        let stderr = read_text(process.stderr.take()).await;
        let exit = process.wait().await.map_err(|_| TrialError::SpawnerLost)?;

        let why = format!("a test program exited with code {} and printed {:?}", exit.code(), stderr.trim());
        match exit.signal() {
            None if exit.code() == 0 && stdout == "held\n" => Ok(()),
            Some(libc::SIGKILL | libc::SIGTERM) => Err(TrialError::Inconclusive(why)),
            _ => Err(TrialError::Refused(why)),
        }
    }

    async fn try_group(
        &self,
        group: &TaskCgroup,
        offered: GroupSupport,
        dir: &TrialDir,
    ) -> Result<GroupSupport, TrialError> {
        let mut process = self.launch_script(SPIN_SCRIPT, self.tier, dir, group.procs_fds()?).await?;
        if !group.has_processes() {
            return Err(TrialError::Refused("a test program could not join them".to_owned()));
        }

        // Counts its CPU time and not the clock's, because a busy device may not let it run.
        while offered.cpu
            && !group.is_cpu_metered()
            && process.usage_sampler()().is_none_or(|usage| usage.cpu_micros < UNMETERED_CPU_MICROS_MAX)
        {
            tokio::time::sleep(METER_PAUSE).await;
        }

        process.kill_tree(Vec::new()).await;
        // It was killed, so its exit status does not matter.
        let _ = process.wait().await;
        Ok(GroupSupport { cpu: group.is_cpu_metered(), ..offered })
    }

    async fn launch_script(
        &self,
        script: &str,
        tier: SandboxTier,
        dir: &TrialDir,
        groups: Vec<OwnedFd>,
    ) -> Result<SandboxedProcess, TrialError> {
        let spawner = self.spawner(false).await?;
        let access = dir.access(groups);
        Ok(spawner.launch(shell(script), &access, tier, u64::MAX, PRIVATE_UMASK, ProgramChannels::default()).await?)
    }
}

fn shell(script: &str) -> ProgramSpec {
    ProgramSpec {
        program: "/bin/sh".into(),
        args: vec!["-c".into(), script.into()],
        env: Vec::new(),
        cwd: PathBuf::new(),
        stdin: false,
        limits: ProcessLimits { file_bytes: Some(4096), open_files: Some(64), ..ProcessLimits::default() },
    }
}

async fn read_text(pipe: Option<impl AsyncRead + Unpin>) -> String {
    let mut text = String::new();
    if let Some(pipe) = pipe {
        // The caller notices missing output.
        let _ = pipe.take(4096).read_to_string(&mut text).await;
    }
    text
}
