//! Runs untrusted programs, isolated as well as this device can. Test runs at the start find out what works.

mod start_files;
mod trial;

use rc_node_base::locks::locked;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::SandboxReport;
use super::WORK;
use super::groups::{CgroupController, CgroupFactory, TaskCgroup};
use super::own_paths::OwnPaths;
use super::platform::{SpawnerClient, guards_signals};
use super::report::advice;
use super::sys::{is_transient, kernel_version};
use super::user::{TaskUser, root_shortfall, task_user};
use super::user_threads::UserThreads;
use super::{
    AccessPolicy, GroupLimits, LaunchError, PRIVATE_UMASK, PlainLauncher, ProgramChannels, ProgramSpec, SandboxConfig,
    SandboxTier, SandboxedProcess,
};

/// The first time limit for a spawner to get ready, and for a test program. It doubles whenever it was too short.
const FIRST_TIME_LIMIT: Duration = Duration::from_secs(5);
const TIME_LIMIT_MAX: Duration = Duration::from_secs(600);
/// The pause before either is tried again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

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
    counted: Mutex<Option<UserThreads>>,
    /// The control groups that work here, and what they limit.
    groups: Option<(CgroupFactory, GroupSupport)>,
    own_paths: Mutex<Arc<OwnPaths>>,
}

/// Limits that control groups can enforce on this device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct GroupSupport {
    cpu: bool,
    memory: bool,
}

impl GroupSupport {
    /// The limits that work here. `None` if those on CPU time and memory are not among them.
    fn enforced(self, limits: GroupLimits) -> Option<GroupLimits> {
        let cpu_percent = if self.cpu { limits.cpu_percent } else { None };
        let memory_bytes = if self.memory { limits.memory_bytes } else { None };
        (cpu_percent.is_some() || memory_bytes.is_some()).then_some(GroupLimits { cpu_percent, memory_bytes, ..limits })
    }
}

impl Sandbox {
    /// Tests the tiers, the highest first. Where none works, programs run on [`SandboxTier::Limits`]. Waits for
    /// as long as the device stalls or is short of memory, because only a refusal rules a tier out.
    ///
    /// # Errors
    /// No thread can be created, or no directory for the tests.
    pub async fn new(config: SandboxConfig) -> io::Result<Self> {
        // Runs on a blocking thread, because it looks at all processes.
        let root = config.work_root.clone();
        let plain = tokio::task::spawn_blocking(move || PlainLauncher::for_programs(&root)).await;
        let plain = Arc::new(plain.map_err(io::Error::other)??);
        let tier = SandboxTier::Limits;
        let shortfalls = Vec::new();
        let spawners = Mutex::default();
        let user = task_user();
        let counted = Mutex::default();
        let own_network = false;
        let groups = None;
        let own_paths = Mutex::default();
        let mut shelter =
            Self { config, plain, tier, shortfalls, own_network, user, spawners, counted, groups, own_paths };
        if user.uid == 0 {
            shelter.shortfalls.push(root_shortfall());
        }

        if shelter.config.tier_max == SandboxTier::Limits {
            return Ok(shelter);
        }

        match shelter.spawner(false).await {
            Err(error) => shelter.shortfalls.push(format!("cannot start the spawner process: {error}")),
            Ok(spawner) => {
                shelter.own_network = spawner.own_network();
                let dir = trial::TrialDir::create(&shelter)?;
                for tier in [SandboxTier::Namespaces, SandboxTier::Filters] {
                    if tier > shelter.config.tier_max {
                        continue;
                    }
                    match shelter.test_tier(tier, &dir).await {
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
        let cpu = groups.has(CgroupController::Cpu);
        let memory = groups.has(CgroupController::Memory);
        if self.tier == SandboxTier::Limits || !(cpu || memory) {
            return;
        }
        match self.test_groups(&groups, GroupSupport { cpu, memory }).await {
            Ok(supported) => self.groups = Some((groups, supported)),
            Err(why) => self.shortfalls.push(format!("control groups: {why}")),
        }
    }

    /// Keeps these paths from all programs, as far as the tier can.
    pub fn protect(&self, own_paths: Arc<OwnPaths>) {
        *locked(&self.own_paths) = own_paths;
    }

    /// The paths that it keeps from programs.
    pub fn own_paths(&self) -> Arc<OwnPaths> {
        locked(&self.own_paths).current()
    }

    /// Whether CPU time can be limited.
    pub fn limits_cpu(&self) -> bool {
        self.groups.as_ref().is_some_and(|(_, supported)| supported.cpu)
    }

    /// Whether a program can get a control group that counts its processes that were killed for memory.
    pub fn can_count_kills(&self) -> bool {
        self.groups.as_ref().is_some_and(|(_, supported)| supported.memory) && kernel_version() >= [4, 13]
    }

    /// Creates a control group for one program. `None` if it would have no CPU or memory limit that works here.
    ///
    /// # Errors
    /// The system refuses.
    pub fn group(&self, limits: GroupLimits) -> io::Result<Option<TaskCgroup>> {
        let Some((groups, supported)) = &self.groups else { return Ok(None) };
        supported.enforced(limits).map(|limits| groups.make(&limits)).transpose()
    }

    /// As [`group`](Self::group), but a program without a limit on memory also gets a group that counts its killed
    /// processes, where that is possible.
    ///
    /// # Errors
    /// The system refuses a limit.
    pub fn counting_group(&self, limits: GroupLimits) -> io::Result<Option<TaskCgroup>> {
        if let Some((groups, supported)) = &self.groups
            && self.can_count_kills()
        {
            match groups.make_counting(&supported.enforced(limits).unwrap_or_default()) {
                Ok(group) => return Ok(Some(group)),
                Err(error) => tracing::debug!(%error, "cannot create a control group that counts kills"),
            }
        }
        self.group(limits)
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

    /// Whether a program's root can be a FUSE mount below an overlay, which ordinary users get since Linux 5.11.
    pub fn can_serve_roots(&self) -> bool {
        self.tier == SandboxTier::Namespaces
            && kernel_version() >= [5, 11]
            && super::may_use_device(super::FUSE_DEVICE.as_ref(), self.other_user())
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
    pub fn read_seen(&self, path: &Path) -> PathBuf {
        if self.tier == SandboxTier::Namespaces { super::mounted_at(path) } else { path.to_owned() }
    }

    /// The node's own program.
    pub fn program(&self) -> &Path {
        &self.config.program
    }

    /// The directory in which work directories are created.
    pub fn work_root(&self) -> &Path {
        &self.config.work_root
    }

    /// The user that programs run as, if it is not the node's own.
    pub fn other_user(&self) -> Option<TaskUser> {
        (self.user.uid != rustix::process::geteuid().as_raw()).then_some(self.user)
    }

    /// Starts a program.
    ///
    /// # Errors
    /// The program could not be started or isolated. Nothing of it is left running.
    pub async fn launch(&self, program: ProgramSpec, hold: &AccessPolicy) -> Result<SandboxedProcess, LaunchError> {
        self.launch_with_umask(program, hold, PRIVATE_UMASK).await
    }

    /// As [`launch`](Self::launch), with the umask for the program.
    pub async fn launch_with_umask(
        &self,
        program: ProgramSpec,
        hold: &AccessPolicy,
        umask: u32,
    ) -> Result<SandboxedProcess, LaunchError> {
        self.launch_with_channels(program, hold, umask, ProgramChannels::default()).await
    }

    /// As [`launch_with_umask`](Self::launch_with_umask), with further ways to reach the program.
    pub async fn launch_with_channels(
        &self,
        mut program: ProgramSpec,
        hold: &AccessPolicy,
        umask: u32,
        channels: ProgramChannels,
    ) -> Result<SandboxedProcess, LaunchError> {
        if channels.system.is_some() && self.tier < SandboxTier::Namespaces {
            return Err(LaunchError::Hold("a system of its own needs sandbox level 2".to_owned()));
        }
        if self.tier == SandboxTier::Limits {
            let program = ProgramSpec { cwd: hold.work.join(&program.cwd), ..program };
            if !program.cwd.is_dir() {
                return Err(LaunchError::Directory(io::ErrorKind::NotFound.into()));
            }
            // A program that keeps root's id must still drop the capabilities.
            let user = rustix::process::geteuid().is_root().then_some(self.user);
            let launched = self.plain.launch_as(program, user, umask, channels.terminal, channels.lock).await;
            return launched.map(|process| process.spared(channels.is_spared));
        }
        // Root owns the kernel's settings there, and needs no capability to change them.
        let writes_proc = channels.writes_proc && self.user.uid != 0;
        let channels = self.with_guards(ProgramChannels { writes_proc, ..channels }, hold);
        // If that fails, as on a full disk, all other programs still run.
        let adapted = (self.tier == SandboxTier::Filters)
            .then(|| start_files::adapt_python(&mut program, hold, self.work_root()));
        let hold = adapted.iter().flatten().next().unwrap_or(hold);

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

    /// Adds the protection of the node's own paths.
    fn with_guards(&self, mut channels: ProgramChannels, hold: &AccessPolicy) -> ProgramChannels {
        let own = self.own_paths();
        channels.guards.extend(own.guards(&hold.read, &hold.write));
        channels.guards.sort();

        if !hold.read.is_empty() || !hold.write.is_empty() {
            channels.own_paths = own.protected();
        }
        channels
    }

    /// The kernel's limit on the user's processes that lets this program have `processes_max`. Only a namespace has its
    /// own count, since Linux 5.14; elsewhere all other processes of the user count too.
    async fn processes_max(&self, hold: &AccessPolicy) -> u64 {
        if self.tier == SandboxTier::Namespaces && kernel_version() >= [5, 14] {
            return hold.processes_max;
        }

        let proc = Path::new("/proc");
        let known = *locked(&self.counted);
        if let Some(others) = known.and_then(|known| known.estimate(proc)) {
            return others.saturating_add(hold.processes_max);
        }

        let uid = self.user.uid;
        // An error means that the runtime is shutting down.
        let counted = tokio::task::spawn_blocking(move || UserThreads::count(proc, uid)).await.ok();
        *locked(&self.counted) = counted;
        counted.map_or(0, UserThreads::counted).saturating_add(hold.processes_max)
    }

    async fn spawner(&self, network: bool) -> io::Result<Arc<SpawnerClient>> {
        let known = {
            let spawners = self.spawners();
            if network { spawners.online.clone() } else { spawners.offline.clone() }
        };
        if let Some(spawner) = known {
            return Ok(spawner);
        }
        let started = Arc::new(self.start_spawner(network).await?);
        let mut spawners = self.spawners();
        let place = if network { &mut spawners.online } else { &mut spawners.offline };
        // If two were started at the same time, the first one is kept.
        Ok(Arc::clone(place.get_or_insert(started)))
    }

    async fn start_spawner(&self, network: bool) -> io::Result<SpawnerClient> {
        let mut time_limit = FIRST_TIME_LIMIT;
        loop {
            let program = self.config.program.clone();
            let started = tokio::task::spawn_blocking(move || SpawnerClient::start(&program, network, time_limit));
            match started.await.map_err(io::Error::other)? {
                Err(error) if is_transient(&error) => prepare_retry(&error.to_string(), &mut time_limit).await,
                started => return started,
            }
        }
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
        locked(&self.spawners)
    }
}

async fn prepare_retry(why: &str, time_limit: &mut Duration) {
    tracing::warn!(why, "the sandbox is not ready yet; trying again");
    *time_limit = TIME_LIMIT_MAX.min(2 * *time_limit);
    tokio::time::sleep(RETRY_PAUSE).await;
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(start_files::directory(self.work_root()));
        // Only succeeds if it is empty. The next start removes the rest.
        let _ = std::fs::remove_dir(&self.config.work_root);
    }
}

impl std::fmt::Debug for Sandbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sandbox").field("tier", &self.tier).field("user", &self.user).finish_non_exhaustive()
    }
}
