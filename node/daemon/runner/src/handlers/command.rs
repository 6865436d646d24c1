//! `command`: runs a program on the device.
//!
//! The program gets a private work directory and a clean environment, and every process it started is killed when it
//! ends. The [`Sandbox`] isolates it; it may reach files and the network only as far as it asks for them and the
//! device's owner grants them.
//!
//! Each stage of a run has a module:
//!
//! 1. `inputs` copies blobs into the work directory (`in`), or links them (`data`).
//! 2. `confinement` starts the program in its sandbox.
//! 3. `supervision` reads its output and enforces its limits until all its processes have ended.
//! 4. `results` stores its files as blobs if it has ended by itself (`out`).
//! 5. `diagnosis` says why it has failed, and so whether another device should try.
//!
//! The result is `{return_code, stdout, stderr}`, with `files` if `out` asked for any. As in a shell, the return code
//! is 128 + the signal's number for a program that a signal ended, 127 for one that was not found and 126 for one that
//! could not be started. Any code but 0 is a `task_error` that still carries the result. Invalid UTF-8 in the output
//! becomes U+FFFD. Output that is too long for the result is stored as a whole, in a blob.

#[cfg(windows)]
#[path = "command/windows/absent.rs"]
mod absent;
mod confinement;
mod diagnosis;
mod inputs;
mod results;
mod supervision;
#[cfg_attr(windows, path = "command/windows/system.rs")]
mod system;

#[cfg(test)]
#[cfg(unix)]
mod tests;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use serde_json::Value;

#[cfg(windows)]
use absent::{EnvironmentGuard, TerminalSession};
pub use confinement::hardware::HardwareGrants;
use confinement::home::TaskDirs;
use confinement::launch::{LaunchSite, LaunchedCommand, ProgramAccess};
use confinement::software::SoftwarePaths;
pub use confinement::software::is_closed;
pub use confinement::workdir::{AGENTS_DIR, sweep_work_root};
use inputs::data::{DataCache, TaskData};
use inputs::files::WorkDirSnapshot;
use rc_node_handler::{OutputStream, TaskContext, TaskHandler, TaskPermission};
use rc_node_model::conventions::{NOTICE_VARIABLE, SOFTWARE_VARIABLE};
use rc_node_model::task::error::TaskError;
use rc_node_model::task::limits;
use rc_node_model::task_types::command::{CheckedCommand, CommandStdin};
use rc_node_model::task_types::volume::short_hash;
use rc_node_sandbox::{NESTED_WORK, PRIVATE_UMASK, ProcessLimits, ProgramSpec, Sandbox, SandboxTier};
use rc_node_workdirs::KeptDirs;
use rc_scheduler::DeviceFault;
use supervision::output::StdinFeed;
use supervision::supervise::supervise;
pub use supervision::warm::WarmPool;
#[cfg(unix)]
use {rc_node_software::EnvironmentGuard, rc_node_terminal::TerminalSession};

/// The umask of a command whose files go back to a submitter who has not sent one.
const USUAL_UMASK: u32 = 0o022;

async fn stdin_feed(ctx: &TaskContext, stdin: Option<CommandStdin>) -> Result<Option<StdinFeed>, TaskError> {
    Ok(match stdin {
        Some(CommandStdin::Blob(hash)) => Some(StdinFeed::File(ctx.blob(hash).await?)),
        Some(CommandStdin::Bytes(bytes)) => Some(StdinFeed::Bytes(bytes)),
        None => None,
    })
}

/// Tells an update of a service from a restart. `software update` changes only the lock, which is not in the payload.
fn command_hash(ctx: &TaskContext, payload: &Value) -> u64 {
    let lock = ctx.env().iter().find(|(name, _)| name == SOFTWARE_VARIABLE).map_or("", |(_, lock)| lock);
    short_hash(format!("{payload}{lock}").as_bytes())
}

/// Permissions that the owner of the device grants to commands, if a task asks for them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CommandGrants {
    /// The network.
    pub network: bool,
    /// Reading files below [`paths`](Self::paths).
    pub read: bool,
    /// Changing files below [`paths`](Self::paths), too.
    pub write: bool,
    /// Files and directories, as absolute paths.
    pub paths: Vec<PathBuf>,
}

/// The handler of `command`.
#[derive(Clone)]
pub struct CommandHandler {
    shelter: Arc<Sandbox>,
    work_root: PathBuf,
    data: Arc<DataCache>,
    folders: Arc<inputs::folder_copy::IdleFolders>,
    #[cfg(target_os = "linux")]
    spare_dirs: confinement::spare_dirs::SpareDirs,
    #[cfg(target_os = "linux")]
    mount_lessons: Arc<inputs::lessons::TaskLessons<inputs::side_mounts::MountLesson>>,
    twin_lessons: Arc<inputs::lessons::TaskLessons<inputs::twins::TwinLesson>>,
    #[cfg(target_os = "linux")]
    views: inputs::local_view::ViewSlot,
    grants: CommandGrants,
    /// Its commands are the processes of a worker's handler.
    runs_worker: bool,
    /// The data directory with the notes of the device's disks.
    disk_notes: Option<PathBuf>,
    hardware: Arc<HardwareGrants>,
    software: SoftwarePaths,
    #[cfg(unix)]
    environments: Option<Arc<rc_node_software::EnvironmentStore>>,
    secrets: Option<Arc<rc_node_secrets::SecretVault>>,
    kept: KeptDirs,
    #[cfg(unix)]
    terminals: rc_node_terminal::TerminalHub,
    #[cfg(unix)]
    tunnels: rc_node_streams::tunnel::TunnelHub,
    replicas: rc_node_serve::ReplicaHub,
    beside: Arc<supervision::beside::BesideHosts>,
    path: OsString,
    programs: Arc<crate::programs::ProgramSurvey>,
    placeholders: Arc<diagnosis::placeholders::PlaceholderStore>,
    witnesses: Arc<diagnosis::witnesses::WitnessStore>,
    notices: Arc<diagnosis::silenced::LackNotices>,
    #[cfg(unix)]
    additions: Arc<inputs::added_software::AdditionLessons>,
    #[cfg(unix)]
    warm: Option<supervision::warm::WarmSettings>,
    #[cfg(unix)]
    checkpoints: supervision::checkpoint::CheckpointSlot,
    #[cfg(unix)]
    volumes: inputs::volume::VolumeSlot,
}

impl CommandHandler {
    /// A handler that runs programs in `shelter`, with work directories below `work_root` (created when needed).
    pub fn new(shelter: Arc<Sandbox>, work_root: PathBuf, grants: CommandGrants) -> Self {
        let path = std::env::var_os("PATH").unwrap_or_else(|| confinement::software::PATH_DEFAULT.into());
        // Commands run as another user, who may not be able to enter all of root's `PATH`.
        let path = if shelter.other_user().is_some() { confinement::software::open_to_all(&path) } else { path };
        let data = DataCache::new(&work_root, &shelter);
        let hardware = Arc::default();
        let software = SoftwarePaths::default();

        Self {
            shelter,
            work_root,
            data,
            folders: Arc::default(),
            #[cfg(target_os = "linux")]
            spare_dirs: confinement::spare_dirs::SpareDirs::default(),
            #[cfg(target_os = "linux")]
            mount_lessons: Arc::default(),
            twin_lessons: Arc::default(),
            #[cfg(target_os = "linux")]
            views: Arc::default(),
            grants,
            runs_worker: false,
            disk_notes: None,
            hardware,
            software,
            #[cfg(unix)]
            environments: None,
            secrets: None,
            kept: KeptDirs::default(),
            #[cfg(unix)]
            terminals: rc_node_terminal::TerminalHub::default(),
            #[cfg(unix)]
            tunnels: rc_node_streams::tunnel::TunnelHub::default(),
            replicas: rc_node_serve::ReplicaHub::default(),
            beside: Arc::default(),
            #[cfg(unix)]
            checkpoints: Arc::default(),
            #[cfg(unix)]
            volumes: Arc::default(),
            path,
            programs: Arc::default(),
            placeholders: Arc::default(),
            witnesses: Arc::default(),
            notices: Arc::default(),
            #[cfg(unix)]
            additions: Arc::default(),
            #[cfg(unix)]
            warm: None,
        }
    }

    /// Keeps the read-only data of commands below this directory, in place of the work root.
    #[must_use]
    pub fn with_data_in(mut self, base: &Path) -> Self {
        self.data = DataCache::new(base, &self.shelter);
        self
    }

    /// Replaces the owner's grants. Idle warm processes end, because they have the earlier ones.
    #[must_use]
    pub fn with_grants(self, grants: CommandGrants) -> Self {
        #[cfg(unix)]
        self.end_idle_processes();
        Self { grants, ..self }
    }

    /// Treats its commands as the processes of a worker's handler. Their output says nothing about their end, and only an
    /// observed kill runs their task again.
    #[must_use]
    pub fn for_worker(self) -> Self {
        Self { runs_worker: true, ..self }
    }

    /// Lets every command read these files and directories, and find the programs in them.
    #[must_use]
    pub fn with_software(mut self, paths: &[PathBuf]) -> Self {
        self.software = SoftwarePaths::new(paths, self.shelter.other_user());
        self.path = self.software.in_path(&self.path);
        self
    }

    /// The restrictions that this device can enforce on commands, as named in the device record.
    pub fn enforces(&self) -> Vec<&'static str> {
        let mut held = Vec::from_iter(cfg!(unix).then_some(limits::FILE_SIZE));
        if self.shelter.tier() > SandboxTier::Limits {
            held.extend([limits::NETWORK, limits::FILESYSTEM]);
        }
        if cfg!(any(target_os = "linux", windows)) {
            held.push(limits::MEMORY);
        }
        if self.shelter.limits_cpu() {
            held.push(limits::CPU);
        }
        held
    }

    /// The paths under which a program sees its directories.
    fn dirs_seen(&self, dirs: &TaskDirs) -> TaskDirs {
        match self.shelter.tier() {
            SandboxTier::Namespaces if dirs.is_nested() => TaskDirs::nested(NESTED_WORK.as_ref()),
            SandboxTier::Namespaces => TaskDirs::single(&self.shelter.work_seen(&dirs.work)),
            _ => dirs.clone(),
        }
    }

    /// `grouped`: a control group limits the memory that the program uses. A second limit, on the memory that it
    /// reserves, would stop it earlier and in another way.
    fn program(&self, ctx: &TaskContext, payload: &CheckedCommand, seen: &TaskDirs, grouped: bool) -> ProgramSpec {
        let limits = ctx.limits();
        let mut argv = payload.argv.iter().map(OsString::from);
        let mut env: Vec<(OsString, OsString)> = ctx.env().iter().map(|(k, v)| (k.into(), v.into())).collect();
        env.extend(rc_node_sandbox::system_variables());
        env.push(("PATH".into(), self.path.clone()));
        env.push((system::ENCODING.0.into(), system::ENCODING.1.into()));

        let home = |below: Option<&str>| below.map_or_else(|| seen.home.clone(), |below| seen.home.join(below));
        env.extend(system::HOME_VARIABLES.map(|(name, below)| (name.into(), home(below).into())));
        env.extend(system::TMP_VARIABLES.map(|name| (name.into(), seen.tmp.clone().into())));
        // Python holds its output back in a pipe. A warm process, which has one directory, answers there and flushes.
        env.extend(seen.is_nested().then(|| ("PYTHONUNBUFFERED".into(), "1".into())));
        // Compiled modules differ between devices, so the commands of a job would all change the same file.
        env.extend(payload.folder.iter().map(|_| ("PYTHONDONTWRITEBYTECODE".into(), "1".into())));

        // As after `cd` in a shell.
        env.extend(payload.cwd.iter().map(|cwd| ("PWD".into(), seen.work.join(cwd).into())));
        // Last, so that the payload's variables override those above.
        env.extend(payload.env.iter().map(|(k, v)| (k.into(), v.into())));
        ProgramSpec {
            program: argv.next().unwrap_or_default(),
            args: argv.collect(),
            env,
            cwd: payload.cwd.clone().unwrap_or_default(),
            stdin: payload.stdin.is_some() || payload.has_pipes,
            limits: ProcessLimits {
                memory_bytes: limits.memory_bytes_max.filter(|_| !grouped),
                file_bytes: Some(limits.file_bytes_max),
                open_files: Some(limits.open_files_max),
                stack_bytes: None,
            },
        }
    }
}

#[async_trait]
impl TaskHandler for CommandHandler {
    fn task_type(&self) -> &str {
        "command"
    }

    fn permissions(&self) -> &[TaskPermission] {
        &[TaskPermission::SystemCommands]
    }

    fn runs_inline(&self) -> bool {
        true
    }

    async fn execute(&self, ctx: TaskContext, json: Value) -> Result<Value, TaskError> {
        #[cfg(unix)]
        let mut payload = CheckedCommand::read(&json)?;
        #[cfg(windows)]
        let mut payload = absent::read_command(&ctx, &json)?;
        for (_, notice) in payload.env.extract_if(.., |(name, _)| name == NOTICE_VARIABLE) {
            ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
        // Data that is unpacked already is not read again.
        for blob in payload.data.iter().filter_map(|data| data.blob) {
            ctx.check_readable(blob).await?;
        }
        if payload.agent.is_none() {
            let private = inputs::env_blob::variables(&ctx, &payload).await?;
            payload.env.extend(private);
        }
        let placed_secrets = self.add_secrets(&ctx, &mut payload)?;
        if !payload.software.has_image() {
            let path = payload.software.view().is_none().then_some(&*self.path);
            confinement::software::choose_shell(&mut payload.argv, path);
        }
        if let Some(task) = payload.beside.clone() {
            return Box::pin(self.run_beside(ctx, &task, payload)).await;
        }
        let has_files = !payload.output_globs.is_empty()
            || payload.input_files.iter().any(|file| file.details.modified_ns.is_some());
        // Files in the owner's directories are private unless the submitter's shell would make them otherwise.
        let is_private = !has_files || ctx.limits().sandbox.writes;
        let umask = payload.umask.map_or(if is_private { PRIVATE_UMASK } else { USUAL_UMASK }, |umask| umask & 0o077);
        let user = self.shelter.other_user();
        // Until the program runs, only this device can be at fault.
        ctx.set_device_fault(Some(DeviceFault::Unable));
        let environment = self.environment(&ctx, &payload)?;
        #[cfg(unix)]
        Self::check_programs_readable(&ctx, &payload, &environment).await?;
        #[cfg(unix)]
        self.tell_versions(&ctx);
        #[cfg(unix)]
        let image_dirs =
            environment.image().map(|image| inputs::image::apply(&ctx, &image, &mut payload)).transpose()?;
        #[cfg(target_os = "linux")]
        let view = Box::pin(self.open_view(&ctx, &payload)).await?;
        let data = self.data.acquire(&ctx, &payload.data).await?;
        #[cfg(unix)]
        if placed_secrets.is_empty()
            && let Some(task) = self.warm_task(&ctx, (&json, &payload), &data, &environment)
        {
            let done = Box::pin(self.run_warm(&ctx, task, payload, umask)).await;
            return data.checked(self.blame_environment(&ctx, &environment, done).await).await;
        }
        let kept_folder = inputs::kept_folder::KeptFolder::take(&mut payload);
        let mut caches = inputs::caches::CommandCaches::take(&ctx, &self.kept, &payload).await?;
        if let Some(folder) = &mut payload.folder {
            folder.hints.lag.take_if(|lag| lag.device.parse().ok() != self.programs.device());
        }
        let returning = inputs::folder_copy::returning_key(&ctx, &payload);
        let dir =
            self.work_dir(&ctx, returning.as_deref().filter(|_| self.shelter.tier() < SandboxTier::Namespaces)).await?;
        // Programs write tokens into their home directory, and shells the lines that were typed.
        let mut may_keep = payload.secrets.is_empty() && payload.terminal.is_none() && payload.agent.is_none();
        // Guests can read the directories that are kept.
        may_keep &= payload.snapshot.is_none();
        let placements = (data.placements(&self.shelter), &*self.folders);
        let copied_twins = self.take_copied_twins(&ctx, &mut payload);
        let mut inputs =
            caches.place(inputs::files::copy_inputs(&ctx, &dir.dirs, &payload, placements, user, umask).await).await;
        let borrowed = inputs.as_mut().map(|inputs| std::mem::take(&mut inputs.borrowed)).unwrap_or_default();
        if let Ok(inputs) = &mut inputs {
            inputs.alias = self.alias(&ctx, &payload);
            inputs.note_copied_twins(copied_twins);
        }
        #[cfg(unix)]
        if let (Ok(inputs), Some(dirs)) = (&mut inputs, image_dirs) {
            inputs.image = environment.image();
            inputs.image_dir = dirs.start;
            inputs.image_home = dirs.home;
            inputs.are_image_dirs_optional = dirs.are_optional;
        }
        #[cfg(target_os = "linux")]
        if let Ok(inputs) = &mut inputs {
            inputs.view = view;
        }
        let lent = inputs.as_ref().ok().and_then(|inputs| inputs.lent_folder.clone());
        let command = payload.volume.as_ref().map_or(0, |_| command_hash(&ctx, &json));
        let mut state = None;
        let inputs = inputs.and_then(|inputs| inputs.add_placed_secrets(placed_secrets));
        let inputs = async { self.add_folder_state(returning, inputs?, &mut state).await }.await;
        let inputs = async { self.add_snapshot(&ctx, &payload, inputs?).await }.await;
        #[cfg(unix)]
        let environment = match &inputs {
            Ok(inputs) => self.unless_hiding(&ctx, &mut payload, inputs, environment),
            Err(_) => environment,
        };
        #[cfg(unix)]
        if let (Some(_), Ok(inputs)) = (&payload.volume, &inputs) {
            let moved = self.move_volume_to_programs(&ctx, (&payload, &environment), (inputs, kept_folder.as_ref()));
            ctx.cancel_token().run_until_cancelled(Box::pin(moved)).await;
        }
        let inputs = async { self.add_volume(&ctx, (&payload, command), kept_folder, inputs?).await }.await;
        #[cfg(target_os = "linux")]
        let inputs = inputs.map(|inputs| self.add_side_mounts(&ctx, &payload, inputs, &data));
        let volume = inputs.as_ref().ok().and_then(|inputs| inputs.volume.clone());
        let done = match inputs {
            Ok(inputs) => match supervision::replica::key_of(&ctx) {
                Some(key) => Box::pin(self.run_replica((&ctx, key), payload, inputs, (&data, &environment))).await,
                None => self.run(&ctx, payload, inputs, &data, &environment).await,
            },
            Err(error) => Err(error),
        };

        Box::pin(inputs::volume::CommandVolume::give_back(volume, done.is_err() && !ctx.is_cancelled())).await;
        caches.keep(&dir.dirs).await;
        borrowed.give_back(&ctx, done.is_err()).await;
        may_keep = match lent.and_then(Arc::into_inner) {
            Some(lent) => Box::pin(self.leave_folder(&ctx, (lent, state), &dir.dirs, &done, may_keep)).await,
            None => may_keep && !confinement::workdir::is_stopped(&ctx, &done),
        };
        let done = self.leave_work_dir(&ctx, dir, may_keep, done).await;
        data.checked(self.blame_environment(&ctx, &environment, done).await).await
    }
}

impl CommandHandler {
    async fn run(
        &self,
        ctx: &TaskContext,
        mut payload: CheckedCommand,
        mut inputs: WorkDirSnapshot,
        data: &TaskData,
        environment: &EnvironmentGuard,
    ) -> Result<Value, TaskError> {
        // A system of its own has the same programs on all devices.
        if environment.system().is_none() && payload.software.view().is_none() {
            let placeholders = Box::pin(self.placeholders(ctx, &payload, &inputs));
            inputs.placeholders =
                ctx.cancel_token().run_until_cancelled(placeholders).await.ok_or_else(TaskError::stopped)?;
            self.check_named_programs(ctx, &payload, &inputs, environment).await?;

            let lacked = Box::pin(self.lacked_programs(ctx, &payload, &inputs, |name| environment.has(name)));
            inputs.lacked = ctx.cancel_token().run_until_cancelled(lacked).await.ok_or_else(TaskError::stopped)?;
            inputs.witnesses = Box::pin(self.witnesses(ctx, &payload, &inputs)).await;
            inputs.silenced = self.silenced_programs(ctx, &payload, (&inputs, data), |name| environment.has(name));
        } else if environment.system().is_some() {
            inputs.placeholders = Box::pin(self.placeholders_of_hidden(ctx, &payload, &inputs, environment)).await;
        }

        #[cfg(unix)]
        let _tunnel = self.prepare_agent(ctx, &mut payload, &inputs.dirs.work).await?;
        let mut session = self.accept_terminal(ctx, &payload).await?;
        let mut checkpoints = self.restore(ctx, &payload, &inputs).await?;
        diagnosis::path_hints::warn_of_line_ends(ctx, &payload.argv, &inputs);
        if checkpoints.is_none() {
            inputs.restore_links(&self.dirs_seen(&inputs.dirs));
        }

        #[cfg(target_os = "linux")]
        let view_mounts = inputs.view.clone().map(|view| view.mount_into_folder(&mut inputs));

        let absent_disks = self.name_absent_disks(ctx, &payload, &[]);
        let kills = diagnosis::memory::SystemKills::now();
        let (ended, killed) = loop {
            let adjust = |program: &mut ProgramSpec| checkpoints.iter().for_each(|it| it.add_variable(program));
            let access = session.as_ref().map_or(ProgramAccess::Pipes, ProgramAccess::Terminal);
            let launched =
                self.launch(ctx, &payload, LaunchSite::new(&inputs, (data, environment)), access, adjust).await;
            #[cfg(target_os = "linux")]
            let launched = match &inputs.view {
                Some(view) if launched.is_err() => view.check_end(ctx, None).await.and(launched),
                _ => launched,
            };
            let LaunchedCommand { process, bounds, group, routes: _routes, .. } =
                launched.inspect_err(|_| session.iter().for_each(TerminalSession::decline))?;
            let stdin = if checkpoints.is_some() { payload.stdin.clone() } else { payload.stdin.take() };
            let stdin = stdin_feed(ctx, stdin).await?;
            let memory_kills = bounds.memory_kills.clone();
            let timeout = payload.timeout;
            let saved = checkpoints.as_deref_mut();
            #[cfg(target_os = "linux")]
            let stop = async { _ = ctx.cancel_token().run_until_cancelled(inputs.until_view_fails()).await };
            #[cfg(not(target_os = "linux"))]
            let stop = ctx.cancelled();
            let supervised = |process| supervise((ctx, stop), process, stdin, timeout, bounds, saved);
            let mut ended = supervision::terminal::attend(ctx, session.take(), process, supervised).await;
            let killed = memory_kills.count() > 0;
            if let Some(group) = group {
                group.remove().await;
            }

            let (Some(checkpoints), Ok(end)) = (&mut checkpoints, &mut ended) else { break (ended, killed) };
            if !Box::pin(checkpoints.starts_again(end, killed)).await {
                break (ended, killed);
            }
        };

        #[cfg(target_os = "linux")]
        if let Some(witnesses) = &mut inputs.witnesses {
            witnesses.remove_links();
        }

        // Below sandbox level 2, a disk can be ejected while the command runs.
        self.name_absent_disks(ctx, &payload, &absent_disks);

        #[cfg(unix)]
        confinement::agent::share_stored_files(ctx, &payload);

        #[cfg(target_os = "linux")]
        let hindrance = self.end_side_mounts(ctx, &payload, &mut inputs, &ended);
        inputs.replace_links();
        #[cfg(target_os = "linux")]
        hindrance?;
        #[cfg(target_os = "linux")]
        if let Some(view) = inputs.view.take() {
            drop(view_mounts);
            view.check_end(ctx, ended.as_ref().ok()).await?;
            view.collect_written_files(ctx, &inputs.dirs).await;
        }
        self.check_twins(ctx, &payload, &inputs, &ended)?;
        let done = self.conclude(ctx, payload, Arc::new(inputs), ended, killed, kills).await;
        if let Some(checkpoints) = checkpoints {
            Box::pin(checkpoints.finish(done.is_ok())).await;
        }
        done
    }
}
