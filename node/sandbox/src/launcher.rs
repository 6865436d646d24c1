//! Runs untrusted programs, isolated as well as this device can. Test runs at the start find out what works.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::io::AsyncReadExt;

use super::WORK;
use super::groups::{CgroupController, CgroupFactory, TaskCgroup};
use super::platform::{SpawnerClient, guards_signals};
use super::report::{SandboxReport, advice};
use super::tree;
use super::user::{TaskUser, task_user};
use super::{
    AccessPolicy, GroupLimits, LaunchError, PRIVATE_UMASK, PlainLauncher, ProcessLimits, ProgramChannels, ProgramSpec,
    SandboxConfig, SandboxTier, SandboxedProcess,
};

/// Time limit for testing a tier.
const TRIAL_TIME_MAX: Duration = Duration::from_secs(10);
/// How long a count of the user's processes stays valid.
const COUNT_AGE_MAX: Duration = Duration::from_secs(1);
/// The test program: checks that the work directory is writable and that the pipes work.
const TRIAL: &str = "echo held >probe && read word <probe && echo $word";

/// The test program for limits on CPU time. It never ends by itself.
const SPIN: &str = "while :; do :; done";
/// Time that the kernel has to throttle the test program, and the pause between two checks.
const THROTTLE_TIME_MAX: Duration = Duration::from_secs(2);
const THROTTLE_PAUSE: Duration = Duration::from_millis(5);

/// One spawner for programs without network access, and one for those with it.
#[derive(Default)]
struct SpawnerPair {
    offline: Option<Arc<SpawnerClient>>,
    online: Option<Arc<SpawnerClient>>,
}

/// Starts programs on the highest tier that works on this device.
pub struct Sandbox {
    config: SandboxConfig,
    plain: Arc<PlainLauncher>,
    tier: SandboxTier,
    /// Why higher tiers do not work, one line each.
    shortfalls: Vec<String>,
    own_network: bool,
    user: TaskUser,
    spawners: Mutex<SpawnerPair>,
    /// Number of the user's processes, and when they were counted.
    counted: Mutex<Option<(Instant, u64)>>,
    /// The control groups that work here, and what they limit.
    groups: Option<(CgroupFactory, GroupSupport)>,
}

/// Limits that control groups can enforce on this device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct GroupSupport {
    cpu: bool,
    memory: bool,
}

impl Sandbox {
    /// Tests the tiers, the highest first. Where none works, programs run on [`SandboxTier::Limits`].
    ///
    /// # Errors
    /// No thread can be created.
    pub async fn new(config: SandboxConfig) -> io::Result<Self> {
        // Runs on a blocking thread, because it looks at all processes.
        let root = config.work_root.clone();
        let plain = tokio::task::spawn_blocking(move || PlainLauncher::for_programs(&root)).await;
        let plain = Arc::new(plain.map_err(io::Error::other)??);
        let (tier, shortfalls, spawners) = (SandboxTier::Limits, Vec::new(), Mutex::default());
        let (user, counted) = (task_user(), Mutex::default());
        let (own_network, groups) = (false, None);
        let mut shelter = Self { config, plain, tier, shortfalls, own_network, user, spawners, counted, groups };
        if shelter.config.tier_max == SandboxTier::Limits {
            return Ok(shelter);
        }
        match shelter.spawner(false).await {
            Err(error) => shelter.shortfalls.push(format!("cannot start the spawner process: {error}")),
            Ok(spawner) => {
                shelter.own_network = spawner.own_network();
                for tier in [SandboxTier::Namespaces, SandboxTier::Filters] {
                    if tier > shelter.config.tier_max {
                        continue;
                    }
                    match shelter.test_tier(&spawner, tier).await {
                        Ok(()) => {
                            shelter.tier = tier;
                            break;
                        }
                        Err(why) => shelter.shortfalls.push(format!("{}: {why}", tier.text())),
                    }
                }
            }
        }
        if shelter.tier == SandboxTier::Limits {
            *shelter.spawners() = SpawnerPair::default();
        }
        if shelter.tier == SandboxTier::Filters && !shelter.guards_signals() {
            let why = "filters: a command can end other programs of its user; Linux 6.12 and newer prevent that";
            shelter.shortfalls.push(why.to_owned());
        }
        Ok(shelter)
    }

    /// Tests which limits control groups can enforce, and uses those from then on. Does nothing on
    /// [`SandboxTier::Limits`].
    pub async fn use_groups(&mut self, groups: CgroupFactory) {
        let (cpu, memory) = (groups.has(CgroupController::Cpu), groups.has(CgroupController::Memory));
        if self.tier == SandboxTier::Limits || !(cpu || memory) {
            return;
        }
        match self.try_groups(&groups, GroupSupport { cpu, memory }).await {
            Ok(supported) => self.groups = Some((groups, supported)),
            Err(why) => self.shortfalls.push(format!("control groups: {why}")),
        }
    }

    /// Whether CPU time can be limited.
    pub fn limits_cpu(&self) -> bool {
        self.groups.as_ref().is_some_and(|(_, supported)| supported.cpu)
    }

    /// Creates a control group for one program. `None` if it would have no CPU or memory limit that works here.
    ///
    /// # Errors
    /// The system refuses.
    pub fn group(&self, limits: GroupLimits) -> io::Result<Option<TaskCgroup>> {
        let Some((groups, supported)) = &self.groups else { return Ok(None) };
        let limits = GroupLimits {
            cpu_percent: limits.cpu_percent.filter(|_| supported.cpu),
            memory_bytes: limits.memory_bytes.filter(|_| supported.memory),
            ..limits
        };
        if limits.cpu_percent.is_none() && limits.memory_bytes.is_none() {
            return Ok(None);
        }
        groups.make(&limits).map(Some)
    }

    /// Runs a program that uses all the CPU time it gets, in a group with a low limit.
    async fn try_groups(&self, groups: &CgroupFactory, mut supported: GroupSupport) -> Result<GroupSupport, String> {
        let limits = GroupLimits {
            cpu_percent: supported.cpu.then_some(5.0),
            memory_bytes: supported.memory.then_some(64 << 20),
            processes: None,
        };
        let group = groups.make(&limits).map_err(|error| error.to_string())?;
        let work = self.config.work_root.join(format!("trial-{}-groups", std::process::id()));
        let tried = async {
            make_work(&work, self.other_user()).map_err(|error| error.to_string())?;
            let groups = group.procs_fds().map_err(|error| error.to_string())?;
            let hold = AccessPolicy { groups, ..trial_hold(work.clone()) };
            let mut process = self.launch(trial_program(SPIN), &hold).await.map_err(|error| error.to_string())?;
            let until = Instant::now() + THROTTLE_TIME_MAX;
            while !group.has_processes() || (supported.cpu && group.throttled() == 0) {
                if Instant::now() > until {
                    break;
                }
                tokio::time::sleep(THROTTLE_PAUSE).await;
            }
            let occupied = group.has_processes();
            supported.cpu &= group.throttled() > 0;
            process.kill_tree(Vec::new()).await;
            // It was killed, so its exit status does not matter.
            let _ = process.wait().await;
            if occupied { Ok(supported) } else { Err("a test program could not join them".to_owned()) }
        };
        let tried = tokio::time::timeout(TRIAL_TIME_MAX, tried).await;
        if let Err(error) = std::fs::remove_dir_all(&work) {
            tracing::debug!(%error, "cannot remove the work directory of a test program");
        }
        group.remove().await;
        tried.unwrap_or_else(|_| Err("the test program did not finish".to_owned()))
    }

    /// The tier on which programs run.
    pub fn tier(&self) -> SandboxTier {
        self.tier
    }

    /// Why higher tiers do not work, for people.
    pub fn shortfalls(&self) -> &[String] {
        &self.shortfalls
    }

    /// Whether programs can signal no process outside.
    pub fn guards_signals(&self) -> bool {
        self.tier == SandboxTier::Namespaces || (self.tier == SandboxTier::Filters && guards_signals())
    }

    /// Describes this device's isolation for people.
    pub fn report(&self) -> SandboxReport {
        let advice = if self.tier < SandboxTier::Namespaces { advice(Path::new("/")) } else { None };
        SandboxReport { tier: Some(self.tier), shortfalls: self.shortfalls.clone(), advice }
    }

    /// Whether programs without network access run in an empty network namespace, besides being refused sockets.
    pub fn own_network(&self) -> bool {
        self.tier > SandboxTier::Limits && self.own_network
    }

    /// The launcher for the node's own worker processes.
    pub fn plain(&self) -> Arc<PlainLauncher> {
        Arc::clone(&self.plain)
    }

    /// The path under which a program sees its work directory.
    pub fn work_seen(&self, work: &Path) -> PathBuf {
        if self.tier == SandboxTier::Namespaces { WORK.into() } else { work.to_owned() }
    }

    /// The path under which a program sees a path that it may read.
    #[doc(hidden)]
    pub fn read_seen(&self, path: &Path) -> PathBuf {
        if self.tier == SandboxTier::Namespaces { super::mounted_at(path) } else { path.to_owned() }
    }

    /// The directory in which work directories are created.
    pub fn work_root(&self) -> &Path {
        &self.config.work_root
    }

    /// The user that programs run as, if it is not the node's own.
    pub fn other_user(&self) -> Option<TaskUser> {
        rustix::process::geteuid().is_root().then_some(self.user)
    }

    /// Starts a program.
    ///
    /// # Errors
    /// The program could not be started or isolated. Nothing of it is left running.
    pub async fn launch(&self, program: ProgramSpec, hold: &AccessPolicy) -> Result<SandboxedProcess, LaunchError> {
        self.launch_with_umask(program, hold, PRIVATE_UMASK).await
    }

    /// As [`launch`](Self::launch), with the umask for the program.
    #[doc(hidden)]
    pub async fn launch_with_umask(
        &self,
        program: ProgramSpec,
        hold: &AccessPolicy,
        umask: u32,
    ) -> Result<SandboxedProcess, LaunchError> {
        self.launch_with_channels(program, hold, umask, ProgramChannels::default()).await
    }

    /// As [`launch_with_umask`](Self::launch_with_umask), with further ways to reach the program.
    #[doc(hidden)]
    pub async fn launch_with_channels(
        &self,
        program: ProgramSpec,
        hold: &AccessPolicy,
        umask: u32,
        channels: ProgramChannels,
    ) -> Result<SandboxedProcess, LaunchError> {
        if self.tier == SandboxTier::Limits {
            let program = ProgramSpec { cwd: hold.work.join(&program.cwd), ..program };
            if !program.cwd.is_dir() {
                return Err(LaunchError::Directory(io::ErrorKind::NotFound.into()));
            }
            let launched = self.plain.launch_as(program, self.other_user(), umask, channels.terminal).await;
            return launched.map(|process| process.spared(channels.is_spared));
        }
        let processes = self.processes_max(hold).await;
        let spawner = self.spawner(hold.network).await.map_err(|_| LaunchError::Gone)?;
        match spawner.launch(program.clone(), hold, self.tier, processes, umask, channels.clone()).await {
            Err(LaunchError::Gone) => {
                // The spawner was killed, perhaps because memory ran out, and its programs with it. This program had
                // not started, so it is safe to try again.
                self.forget(&spawner);
                let spawner = self.spawner(hold.network).await.map_err(|_| LaunchError::Gone)?;
                spawner.launch(program, hold, self.tier, processes, umask, channels).await
            }
            launched => launched,
        }
    }

    /// The kernel's limit on the user's processes that lets this program have `processes_max`. Only a namespace has its
    /// own count; elsewhere all other processes of the user count too.
    async fn processes_max(&self, hold: &AccessPolicy) -> u64 {
        if self.tier == SandboxTier::Namespaces {
            return hold.processes_max;
        }
        let known = *self.counted.lock().unwrap_or_else(PoisonError::into_inner);
        let others = match known {
            Some((at, count)) if at.elapsed() < COUNT_AGE_MAX => count,
            _ => {
                let uid = self.user.uid;
                let count = tokio::task::spawn_blocking(move || tree::threads_of(Path::new("/proc"), uid));
                // An error means that the runtime is shutting down.
                let count = count.await.unwrap_or(0);
                *self.counted.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), count));
                count
            }
        };
        others.saturating_add(hold.processes_max)
    }

    async fn spawner(&self, network: bool) -> io::Result<Arc<SpawnerClient>> {
        let known = {
            let spawners = self.spawners();
            if network { spawners.online.clone() } else { spawners.offline.clone() }
        };
        if let Some(spawner) = known {
            return Ok(spawner);
        }
        let program = self.config.program.clone();
        let started = tokio::task::spawn_blocking(move || SpawnerClient::start(&program, network)).await;
        let started = Arc::new(started.map_err(io::Error::other)??);
        let mut spawners = self.spawners();
        let place = if network { &mut spawners.online } else { &mut spawners.offline };
        // If two were started at the same time, the first one is kept.
        Ok(Arc::clone(place.get_or_insert(started)))
    }

    fn forget(&self, gone: &Arc<SpawnerClient>) {
        let mut spawners = self.spawners();
        let SpawnerPair { offline, online } = &mut *spawners;
        for place in [offline, online] {
            if place.as_ref().is_some_and(|known| Arc::ptr_eq(known, gone)) {
                *place = None;
            }
        }
    }

    /// The content is only replaced as a whole, so a poisoned lock is still usable.
    fn spawners(&self) -> MutexGuard<'_, SpawnerPair> {
        self.spawners.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs the test program on a tier.
    async fn test_tier(&self, spawner: &SpawnerClient, tier: SandboxTier) -> Result<(), String> {
        let work = self.config.work_root.join(format!("trial-{}-{}", std::process::id(), tier as u8));
        let made = make_work(&work, self.other_user());
        let tried = match made {
            Ok(()) => tokio::time::timeout(TRIAL_TIME_MAX, trial(spawner, tier, work.clone())).await,
            Err(error) => {
                return Err(format!("cannot create a work directory in {}: {error}", self.config.work_root.display()));
            }
        };
        if let Err(error) = std::fs::remove_dir_all(&work) {
            tracing::debug!(%error, "cannot remove the work directory of a test program");
        }
        tried.unwrap_or_else(|_| Err("the test program did not finish".to_owned()))
    }
}

/// Creates a work directory that only its user can enter.
fn make_work(path: &Path, user: Option<TaskUser>) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    user.map_or(Ok(()), |user| std::os::unix::fs::chown(path, Some(user.uid), Some(user.gid)))
}

fn trial_program(script: &str) -> ProgramSpec {
    ProgramSpec {
        program: "/bin/sh".into(),
        args: vec!["-c".into(), script.into()],
        env: Vec::new(),
        cwd: PathBuf::new(),
        stdin: false,
        limits: ProcessLimits { file_bytes: Some(4096), open_files: Some(64), ..ProcessLimits::default() },
    }
}

fn trial_hold(work: PathBuf) -> AccessPolicy {
    AccessPolicy { work, network: false, read: Vec::new(), write: Vec::new(), processes_max: 16, groups: Vec::new() }
}

async fn trial(spawner: &SpawnerClient, tier: SandboxTier, work: PathBuf) -> Result<(), String> {
    let hold = trial_hold(work);
    let mut process = spawner
        .launch(trial_program(TRIAL), &hold, tier, u64::MAX, PRIVATE_UMASK, ProgramChannels::default())
        .await
        .map_err(|error| error.to_string())?;
    let (stdout, stderr) = (process.stdout.take(), process.stderr.take());
    let read = |pipe: Option<_>| async move {
        let mut text = String::new();
        if let Some(pipe) = pipe {
            let mut pipe: std::pin::Pin<Box<dyn tokio::io::AsyncRead + Send>> = pipe;
            let _ = (&mut pipe).take(4096).read_to_string(&mut text).await;
        }
        text
    };
    let stdout = read(stdout.map(|pipe| Box::pin(pipe) as _)).await;
    let stderr = read(stderr.map(|pipe| Box::pin(pipe) as _)).await;
    let exit = process.wait().await.map_err(|error| error.to_string())?;
    if stdout == "held\n" && exit.code() == 0 {
        return Ok(());
    }
    Err(format!("a test program exited with code {} and printed {:?}", exit.code(), stderr.trim()))
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // Only succeeds if it is empty. The next start removes the rest.
        let _ = std::fs::remove_dir(&self.config.work_root);
    }
}

impl std::fmt::Debug for Sandbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sandbox").field("tier", &self.tier).field("user", &self.user).finish_non_exhaustive()
    }
}
