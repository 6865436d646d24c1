//! Prepares the task type `command`: the sandbox for programs, a directory for their files, and the permissions that
//! the owner grants.

use super::error::NodeError;
use async_trait::async_trait;
use rc_node_config::NodeConfig;
use rc_node_model::handler::{TaskContext, TaskHandler, TaskPermission};
use rc_node_model::task_error::TaskError;
use rc_node_model::task_limits::FILESYSTEM;
use rc_node_runner::handlers::command::{CommandGrants, CommandHandler, is_closed, sweep_work_root};
use rc_node_runner::handlers::script::ScriptHandler;
use rc_node_sandbox::{CgroupFactory, Sandbox, SandboxConfig, SandboxTier, own_executable};
use serde_json::Value;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Creates the sandbox and finds out how well it works here, if any programs may run.
pub(crate) async fn shelter(config: &NodeConfig) -> Result<Option<Arc<Sandbox>>, NodeError> {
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

/// Creates the handler of `command`.
pub(crate) fn handler(config: &NodeConfig, shelter: Arc<Sandbox>) -> CommandHandler {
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
    CommandHandler::new(shelter, work_root, grants).with_software(&config.software)
}

/// Creates a task type for each program that the owner configured.
pub(crate) fn scripts(config: &NodeConfig, shelter: &Arc<Sandbox>) -> Vec<Arc<dyn TaskHandler>> {
    let network = config.allow.contains(TaskPermission::NetworkAccess.as_str());
    let program = |(name, argv): (&String, &Vec<String>)| -> Arc<dyn TaskHandler> {
        let (name, argv, shelter) = (name.clone(), argv.clone(), Arc::clone(shelter));
        Arc::new(OwnProgram { name, argv, network, software: config.software.clone(), shelter })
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
        let command = command.with_software(&self.software);
        // Without a file sandbox, a request for certain files would be refused.
        let held = command.enforces().contains(&FILESYSTEM);
        ScriptHandler::new(&self.name, &argv, if held { files } else { Vec::new() }, Arc::new(command))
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
    let data_dir = std::path::absolute(data_dir)?;
    let name = blake3::hash(data_dir.as_os_str().as_encoded_bytes()).to_hex();
    let root = std::env::temp_dir().join(format!("rc-node-work-{}", &name[..16]));
    make_own(&root)?;
    Ok(root)
}

/// Creates a directory that others can pass through, and checks that this user owns it: in a shared directory anyone
/// could have created it first.
fn make_own(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
    match std::fs::DirBuilder::new().mode(0o711).create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    let there = std::fs::symlink_metadata(path)?;
    if !there.is_dir() || there.uid() != rustix::process::geteuid().as_raw() {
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
