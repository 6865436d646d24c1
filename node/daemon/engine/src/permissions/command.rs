//! Prepares the task type `command`: the sandbox for programs, a directory for their files, and the permissions that
//! the owner grants.

use crate::software::LocalEnvironments;
use crate::start_error::NodeError;
use async_trait::async_trait;
use rc_node_config::NodeConfig;
use rc_node_handler::{TaskContext, TaskHandler, TaskPermission};
use rc_node_model::task::error::TaskError;
use rc_node_model::task::limits::FILESYSTEM;
use rc_node_runner::handlers::command::{
    AGENTS_DIR, CommandGrants, CommandHandler, HardwareGrants, WarmPool, is_closed, sweep_work_root,
};
use rc_node_runner::handlers::program_fingerprint::ProgramFingerprint;
use rc_node_runner::handlers::script::ScriptHandler;
use rc_node_sandbox::directory::FileStatus;
use rc_node_sandbox::{Sandbox, SandboxConfig, SandboxTier, own_executable, removal, work_roots};
#[cfg(unix)]
use rc_node_software::{EnvironmentSettings, EnvironmentStore};
use rc_node_workdirs::{KEPT_DIR, KeptDirs, KeptLimits};
use rc_scheduler::WhyNot;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Creates the sandbox and finds out how well it works here.
pub(crate) async fn create_sandbox(config: &NodeConfig) -> Result<Sandbox, NodeError> {
    let work_root = work_roots::work_root(&config.data_dir).map_err(NodeError::Workers)?;
    leave_former_roots(&config.data_dir, &work_root);
    // Creates it, so that it is found among the node's own files.
    work_roots::data_base(&config.data_dir, &work_root);

    let program = config.worker_program.clone().map_or_else(own_executable, Ok).map_err(NodeError::Workers)?;
    let sandbox = SandboxConfig { program, work_root, tier_max: SandboxTier::Namespaces };
    let sandbox = Sandbox::new(sandbox).await.map_err(NodeError::Workers)?;
    #[cfg(target_os = "linux")]
    let sandbox = {
        use rc_node_sandbox::CgroupFactory;
        let mut sandbox = sandbox;
        let key = blake3::hash(config.data_dir.as_os_str().as_encoded_bytes()).to_hex();
        let find = move || CgroupFactory::find(Path::new("/proc"), Path::new("/sys/fs/cgroup"), &key[..16]);
        sandbox.use_groups(tokio::task::spawn_blocking(find).await?).await;
        sandbox
    };

    let isolation = sandbox.tier().text();
    let own_network = sandbox.own_network();
    tracing::info!(isolation, own_network, cpu_limits = sandbox.limits_cpu(), "sandbox for commands is ready");
    let report = sandbox.report();
    for shortfall in &report.shortfalls {
        tracing::warn!(shortfall, "the sandbox is weaker than it could be");
    }

    if let Some(advice) = report.advice {
        tracing::warn!(advice, "the sandbox can be made stronger");
    }

    for path in config.software.iter().filter(|path| is_closed(path, sandbox.other_user())) {
        let path = path.display();
        tracing::warn!(%path, "commands cannot use this software: they run as another user, who cannot read it");
    }
    Ok(sandbox)
}

/// Runs one program, unless the tests of the sandbox have done so. If that fails, it withdraws the types that run programs.
pub(crate) async fn after_trial(
    config: &mut NodeConfig,
    sandbox: Option<Arc<Sandbox>>,
    failing: &mut BTreeMap<String, WhyNot>,
) -> Option<Arc<Sandbox>> {
    let Some(weak) = sandbox.clone().filter(|sandbox| sandbox.tier() == SandboxTier::Limits) else { return sandbox };
    let trial = CommandHandler::new(Arc::clone(&weak), weak.work_root().to_owned(), CommandGrants::default());
    let argv = if cfg!(windows) { ["cmd", "/c", "exit"] } else { ["sh", "-c", "exit"] };
    let error = trial.execute(TaskContext::detached("trial"), json!({ "argv": argv })).await.err();
    // A full disk has no result and passes, and a device without a shell can still run other programs.
    let lasts = |error: &TaskError| error.result.as_ref().is_some_and(|result| result["return_code"] != 127);
    let Some(error) = error.filter(lasts) else { return sandbox };
    for task_type in std::mem::take(&mut config.scripts).into_keys().chain(["command".to_owned()]) {
        tracing::warn!("this device does not offer {task_type}, because a trial has failed: {}", error.message);
        config.allow.remove(&task_type);
        failing.insert(task_type, WhyNot::NotHere);
    }
    None
}

/// Opens the work directories of failed commands, also if no commands run now: they have to expire.
pub(crate) async fn open_kept_dirs(config: &NodeConfig, kept: KeptDirs) -> Result<(), NodeError> {
    let root = work_roots::existing(&config.data_dir);
    let bytes_max = config.keep_failed_bytes;
    let count_max = config.keep_failed_dirs;
    let time_max = config.keep_failed_time;
    let open = move || root.map(|root| kept.open_once(&root, KeptLimits { bytes_max, count_max, time_max }));
    tokio::task::spawn_blocking(open).await?;
    Ok(())
}

/// Opens the installed software. A node that cannot still does its other work.
#[cfg(unix)]
pub(crate) async fn environments(config: &mut NodeConfig, sandbox: Arc<Sandbox>) -> Option<LocalEnvironments> {
    let bytes_max = config.packages.bytes_max;
    let provides = config.packages.provides.clone();
    let settings = EnvironmentSettings { data_dir: config.data_dir.clone(), bytes_max, provides };
    let opened = EnvironmentStore::open(settings, sandbox).await;
    if let Err(error) = &opened {
        tracing::warn!(%error, "cannot make a directory for software, so none is installed");
        config.allow.remove(rc_scheduler::Capacity::SOFTWARE_PERMISSION);
    }
    opened.ok()
}

/// No software is installed on Windows.
#[cfg(windows)]
pub(crate) async fn environments(_: &mut NodeConfig, _: Arc<Sandbox>) -> Option<LocalEnvironments> {
    None
}

/// The network and the files that commands may ask for.
pub(crate) fn grants(config: &NodeConfig) -> CommandGrants {
    let granted = |permission: TaskPermission| config.allow.contains(permission.as_str());
    let write = granted(TaskPermission::WriteFiles);
    CommandGrants {
        network: granted(TaskPermission::NetworkAccess),
        read: write || granted(TaskPermission::ReadFiles),
        write,
        // Links are resolved now. A path that does not exist may come with its disk.
        paths: config.allowed_paths.iter().map(|path| rc_node_sandbox::own_paths::trace(path).0).collect(),
    }
}

/// Removes what an earlier run has left, also if no commands run now: work directories may hold secrets, and the links of
/// `data` would keep removed blobs.
pub(crate) fn sweep(data_dir: &Path) {
    for root in work_roots::all(data_dir) {
        if let Err(error) = sweep_work_root(&root) {
            tracing::warn!(%error, "cannot remove the files of earlier commands");
        }
    }
}

/// Removes the work roots of runs that chose another place. Their kept directories come along within one file system.
fn leave_former_roots(data_dir: &Path, work_root: &Path) {
    let real = work_root.canonicalize().ok();
    for former in work_roots::all(data_dir).iter().filter(|root| root.exists() && root.canonicalize().ok() != real) {
        for dir in [KEPT_DIR, AGENTS_DIR] {
            let _ = std::fs::rename(former.join(dir), work_root.join(dir));
        }
        if let Err(error) = removal::remove_path(former) {
            tracing::warn!(%error, "cannot remove the files of earlier commands");
        }
    }
}

/// Creates a task type for each program that the owner configured.
pub(crate) fn scripts(
    config: &NodeConfig,
    sandbox: &Arc<Sandbox>,
    hardware: &Arc<HardwareGrants>,
    pool: &Arc<WarmPool>,
) -> Vec<Arc<dyn TaskHandler>> {
    let network = config.allow.contains(TaskPermission::NetworkAccess.as_str());
    let program = |(name, argv): (&String, &Vec<String>)| -> Arc<dyn TaskHandler> {
        let name = name.clone();
        let argv = argv.clone();
        let sandbox = Arc::clone(sandbox);
        Arc::new(OwnProgram {
            warm: config.warm_scripts.get(&name).copied(),
            pool: Arc::clone(pool),
            fingerprint: ProgramFingerprint::new(&argv),
            name,
            argv,
            network,
            software: config.software.clone(),
            sandbox,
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
    sandbox: Arc<Sandbox>,
    hardware: Arc<HardwareGrants>,
    /// The time for which an idle process stays.
    warm: Option<Duration>,
    pool: Arc<WarmPool>,
    fingerprint: ProgramFingerprint,
}

impl OwnProgram {
    fn script(&self) -> ScriptHandler {
        let real = |word: &String| Path::new(word).canonicalize().ok().filter(|path| path.is_file());
        // Interpreters on Windows do not understand canonical paths, and nothing there needs them.
        let real = |word: &String| real(word).map(|path| if cfg!(windows) { word.into() } else { path });
        let named = |word: &String| Path::new(word).is_absolute().then(|| real(word))?;
        let files: Vec<PathBuf> = self.argv.iter().filter_map(named).collect();
        let text = |word: &String| named(word).and_then(|path| path.to_str().map(str::to_owned));
        let argv: Vec<_> = self.argv.iter().map(|word| text(word).unwrap_or_else(|| word.clone())).collect();
        let grants = CommandGrants { network: self.network, read: true, write: false, paths: files.clone() };
        let command = CommandHandler::new(Arc::clone(&self.sandbox), self.sandbox.work_root().to_owned(), grants);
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
        let marks: Vec<_> = files.iter().filter_map(|file| FileStatus::at(file).ok()).collect();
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

    fn fingerprint(&self) -> Option<String> {
        Some(self.fingerprint.current())
    }

    fn passes_on(&self) -> rc_node_model::json::payload_fields::PassedOn {
        rc_node_model::json::payload_fields::PassedOn::Payload
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        self.script().execute(ctx, payload).await
    }
}
