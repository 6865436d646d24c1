//! Prepares the task type `command`: the sandbox for programs, a directory for their files, and the permissions that
//! the owner grants.

use super::error::NodeError;
use async_trait::async_trait;
use rc_node_config::NodeConfig;
use rc_node_model::handler::{TaskContext, TaskHandler, TaskPermission};
use rc_node_model::task_error::TaskError;
use rc_node_model::task_limits::FILESYSTEM;
use rc_node_runner::handlers::command::{
    CommandGrants, CommandHandler, HardwareGrants, WarmPool, is_closed, sweep_work_root,
};
use rc_node_runner::handlers::script::ScriptHandler;
use rc_node_sandbox::{CgroupFactory, DATA_DIR, Sandbox, SandboxConfig, SandboxTier, own_executable};
use rc_node_software::{EnvironmentSettings, EnvironmentStore};
use rc_node_workdirs::{KeptDirs, KeptLimits};
use rc_scheduler::{Capacity, WhyNot};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The temporary directory that systems keep on a disk.
const LARGE_TEMP_DIR: &str = "/var/tmp";

/// Creates the sandbox and finds out how well it works here, if any programs may run.
pub(crate) async fn shelter(config: &NodeConfig) -> Result<Option<Arc<Sandbox>>, NodeError> {
    sweep_data(&config.data_dir);
    if !config.allow.contains("command") && config.scripts.is_empty() {
        return Ok(None);
    }
    let work_root = work_root(&config.data_dir).map_err(NodeError::Workers)?;
    if let Err(error) = sweep_work_root(&work_root) {
        tracing::warn!(%error, "cannot remove the files of earlier commands");
    }
    let program = config.worker_program.clone().map_or_else(own_executable, Ok).map_err(NodeError::Workers)?;
    let shelter = SandboxConfig { program, work_root, tier_max: SandboxTier::Namespaces };
    let mut shelter = Sandbox::new(shelter).await.map_err(NodeError::Workers)?;
    if cfg!(target_os = "linux") {
        let key = blake3::hash(config.data_dir.as_os_str().as_encoded_bytes()).to_hex();
        let find = move || CgroupFactory::find(Path::new("/proc"), Path::new("/sys/fs/cgroup"), &key[..16]);
        shelter.use_groups(tokio::task::spawn_blocking(find).await?).await;
    }
    let (isolation, own_network) = (shelter.tier().text(), shelter.own_network());
    tracing::info!(isolation, own_network, cpu_limits = shelter.limits_cpu(), "sandbox for commands is ready");
    for shortfall in shelter.shortfalls() {
        tracing::warn!(shortfall, "the sandbox is weaker than it could be");
    }
    if let Some(advice) = shelter.report().advice {
        tracing::warn!(advice, "the sandbox can be made stronger");
    }
    for path in config.software.iter().filter(|path| is_closed(path, shelter.other_user())) {
        let path = path.display();
        tracing::warn!(%path, "commands cannot use this software: they run as another user, who cannot read it");
    }
    Ok(Some(Arc::new(shelter)))
}

/// Runs one program, unless the tests of the sandbox have done so. If that fails, it withdraws the types that run programs.
pub(crate) async fn after_trial(
    config: &mut NodeConfig,
    shelter: Option<Arc<Sandbox>>,
    failing: &mut BTreeMap<String, WhyNot>,
) -> Option<Arc<Sandbox>> {
    let Some(weak) = shelter.clone().filter(|shelter| shelter.tier() == SandboxTier::Limits) else { return shelter };
    let trial = CommandHandler::new(Arc::clone(&weak), weak.work_root().to_owned(), CommandGrants::default());
    let argv = if cfg!(windows) { ["cmd", "/c", "exit"] } else { ["sh", "-c", "exit"] };
    let error = trial.execute(TaskContext::detached("trial"), json!({ "argv": argv })).await.err();
    // A full disk has no result and passes, and a device without a shell can still run other programs.
    let lasts = |error: &TaskError| error.result.as_ref().is_some_and(|result| result["exit_code"] != 127);
    let Some(error) = error.filter(lasts) else { return shelter };
    for task_type in std::mem::take(&mut config.scripts).into_keys().chain(["command".to_owned()]) {
        tracing::warn!("this device does not offer {task_type}, because a trial has failed: {}", error.message);
        config.allow.remove(&task_type);
        failing.insert(task_type, WhyNot::NotHere);
    }
    None
}

/// Opens the work directories of failed commands, also if no commands run now: they have to expire.
pub(crate) async fn kept_dirs(config: &NodeConfig) -> Result<KeptDirs, NodeError> {
    let root = match rustix::process::geteuid().is_root() {
        true => shared_root(&std::env::temp_dir(), &config.data_dir).ok().filter(|root| is_own(root).unwrap_or(false)),
        false => Some(config.data_dir.join("work")),
    };
    let (bytes_max, count_max, time_max) = (config.keep_failed_bytes, config.keep_failed_dirs, config.keep_failed_time);
    let open = move || root.map(|root| KeptDirs::open(&root, KeptLimits { bytes_max, count_max, time_max }));
    Ok(tokio::task::spawn_blocking(open).await?.unwrap_or_default())
}

/// Opens the installed software, if commands may have any. A node that cannot still does its other work.
pub(crate) async fn environments(
    config: &mut NodeConfig,
    shelter: Option<Arc<Sandbox>>,
) -> Option<Arc<EnvironmentStore>> {
    let is_allowed = ["command", Capacity::SOFTWARE_PERMISSION].iter().all(|word| config.allow.contains(*word));
    let (bytes_max, provides) = (config.packages.bytes_max, config.packages.provides.clone());
    let settings = EnvironmentSettings { data_dir: config.data_dir.clone(), bytes_max, provides };
    let opened = EnvironmentStore::open(settings, shelter.filter(|_| is_allowed)?).await;
    if let Err(error) = &opened {
        tracing::warn!(%error, "cannot make a directory for software, so none is installed until the next start");
        config.allow.remove(Capacity::SOFTWARE_PERMISSION);
    }
    opened.ok()
}

/// Creates the handler of `command`.
pub(crate) fn handler(
    config: &NodeConfig,
    shelter: Arc<Sandbox>,
    environments: Option<Arc<EnvironmentStore>>,
) -> CommandHandler {
    let granted = |permission: TaskPermission| config.allow.contains(permission.as_str());
    let write = granted(TaskPermission::WriteFiles);
    let grants = CommandGrants {
        network: granted(TaskPermission::NetworkAccess),
        read: write || granted(TaskPermission::ReadFiles),
        write,
        // Links are resolved now; a path that does not exist grants nothing.
        paths: config.allowed_paths.iter().filter_map(|path| path.canonicalize().ok()).collect(),
    };
    let work_root = shelter.work_root().to_owned();
    let data_base = data_base(&config.data_dir, &work_root);
    let handler = CommandHandler::new(shelter, work_root, grants).with_software(&config.software);
    environments.into_iter().fold(handler.with_data_in(&data_base), CommandHandler::with_environments)
}

/// The directory for the `data` of commands: the work root, unless that is root's and on another file system than the
/// blobs. `/tmp` is often in memory, where the data could not be linked and would not fit.
fn data_base(data_dir: &Path, work_root: &Path) -> PathBuf {
    let device = |path: &Path| path.metadata().ok().map(|about| about.dev());
    if !rustix::process::geteuid().is_root() || device(data_dir) == device(work_root) {
        return work_root.to_owned();
    }
    let base = shared_root(Path::new(LARGE_TEMP_DIR), data_dir).and_then(|base| make_own(&base).map(|()| base));
    base.unwrap_or_else(|_| work_root.to_owned())
}

/// Removes the `data` that an earlier run has left, also if no commands run now: its links would keep removed blobs.
fn sweep_data(data_dir: &Path) {
    let shared = [std::env::temp_dir(), LARGE_TEMP_DIR.into()].map(|temp| shared_root(&temp, data_dir));
    let own = shared.into_iter().flatten().filter(|root| is_own(root).unwrap_or(false));
    for base in own.chain([data_dir.join("work")]) {
        if let Err(error) = sweep_work_root(&base.join(DATA_DIR)) {
            tracing::warn!(%error, "cannot remove the data of earlier commands");
        }
    }
}

/// Creates a task type for each program that the owner configured.
pub(crate) fn scripts(
    config: &NodeConfig,
    shelter: &Arc<Sandbox>,
    hardware: &Arc<HardwareGrants>,
    pool: &Arc<WarmPool>,
) -> Vec<Arc<dyn TaskHandler>> {
    let network = config.allow.contains(TaskPermission::NetworkAccess.as_str());
    let program = |(name, argv): (&String, &Vec<String>)| -> Arc<dyn TaskHandler> {
        let (name, argv, shelter) = (name.clone(), argv.clone(), Arc::clone(shelter));
        Arc::new(OwnProgram {
            warm: config.warm_scripts.get(&name).copied(),
            pool: Arc::clone(pool),
            name,
            argv,
            network,
            software: config.software.clone(),
            shelter,
            hardware: Arc::clone(hardware),
        })
    };
    config.scripts.iter().map(program).collect()
}

/// A task type that runs a program of the owner. It runs like a command and may read the files named in its own command
/// line. They are looked up for each task, because the program may be installed, moved or replaced at any time.
struct OwnProgram {
    name: String,
    argv: Vec<String>,
    network: bool,
    software: Vec<PathBuf>,
    shelter: Arc<Sandbox>,
    hardware: Arc<HardwareGrants>,
    /// The time for which an idle process stays.
    warm: Option<Duration>,
    pool: Arc<WarmPool>,
}

impl OwnProgram {
    fn script(&self) -> ScriptHandler {
        let real = |word: &String| Path::new(word).canonicalize().ok().filter(|path| path.is_file());
        let named = |word: &String| Path::new(word).is_absolute().then(|| real(word))?;
        let files: Vec<PathBuf> = self.argv.iter().filter_map(named).collect();
        let text = |word: &String| named(word).and_then(|path| path.to_str().map(str::to_owned));
        let argv: Vec<_> = self.argv.iter().map(|word| text(word).unwrap_or_else(|| word.clone())).collect();
        let grants = CommandGrants { network: self.network, read: true, write: false, paths: files.clone() };
        let command = CommandHandler::new(Arc::clone(&self.shelter), self.shelter.work_root().to_owned(), grants);
        let command = command.with_software(&self.software).with_hardware(Arc::clone(&self.hardware));
        let command = match self.warm {
            Some(time) => command.with_warm_program(Arc::clone(&self.pool), time, self.version(&files)),
            None => command.with_warm_pool(Arc::clone(&self.pool)),
        };
        // Without a file sandbox, a request for certain files would be refused.
        let held = command.enforces().contains(&FILESYSTEM);
        ScriptHandler::new(&self.name, &argv, if held { files } else { Vec::new() }, Arc::new(command))
    }

    /// A text that changes when one of the program's files does.
    fn version(&self, files: &[PathBuf]) -> String {
        let abouts = files.iter().filter_map(|file| file.metadata().ok());
        let marks: Vec<_> = abouts.map(|about| (about.ino(), about.len(), about.ctime(), about.ctime_nsec())).collect();
        format!("{} {marks:?}", self.name)
    }
}

#[async_trait]
impl TaskHandler for OwnProgram {
    fn task_type(&self) -> &str {
        &self.name
    }

    fn runs_inline(&self) -> bool {
        true
    }

    fn passes_on(&self) -> rc_node_model::payload_fields::PassedOn {
        rc_node_model::payload_fields::PassedOn::Payload
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        self.script().execute(ctx, payload).await
    }
}

/// The directory for work directories: below the data directory. For root it is elsewhere, because programs then run as
/// another user, who cannot enter root's data directory.
fn work_root(data_dir: &Path) -> io::Result<PathBuf> {
    if !rustix::process::geteuid().is_root() {
        return Ok(data_dir.join("work"));
    }
    let root = shared_root(&std::env::temp_dir(), data_dir)?;
    make_own(&root)?;
    Ok(root)
}

/// The node's directory in one that all users share.
fn shared_root(shared: &Path, data_dir: &Path) -> io::Result<PathBuf> {
    let name = blake3::hash(std::path::absolute(data_dir)?.as_os_str().as_encoded_bytes()).to_hex();
    Ok(shared.join(format!("rc-node-work-{}", &name[..16])))
}

/// Whether a path is a directory of this user, and not a link to one.
fn is_own(path: &Path) -> io::Result<bool> {
    std::fs::symlink_metadata(path).map(|there| there.is_dir() && there.uid() == rustix::process::geteuid().as_raw())
}

/// Creates a directory that others can pass through, and checks that this user owns it: in a shared directory anyone
/// could have created it first.
fn make_own(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
    match std::fs::DirBuilder::new().mode(0o711).create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    if !is_own(path)? {
        return Err(io::Error::other(format!(
            "{} belongs to another user: remove it, or start the node with another TMPDIR",
            path.display()
        )));
    }
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o711))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_work_root_of_another_kind_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let (root, file) = (dir.path().join("root"), dir.path().join("file"));
        make_own(&root).unwrap();
        make_own(&root).unwrap();
        assert_eq!(std::fs::metadata(&root).unwrap().permissions().mode() & 0o777, 0o711);
        let link = dir.path().join("link");
        std::os::unix::fs::symlink(&root, &link).unwrap();
        std::fs::write(&file, "").unwrap();
        for bad in [link, file] {
            assert!(make_own(&bad).is_err(), "{}", bad.display());
        }
    }
}
