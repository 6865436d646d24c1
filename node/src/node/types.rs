//! Determines the task types that a node offers, from its handlers and the owner's settings, and the permissions that
//! go with them.

use super::allowed::PERMISSIONS;
use super::error::NodeError;
use crate::config::NodeConfig;
use crate::device::name::DeviceName;
use crate::node::driver::{Hosts, Latest, PublishedCapacity};
use crate::running::handlers::echo::Echo;
use crate::running::handlers::sleep::Sleep;
use crate::running::handlers::system_info::SystemInfo;
use crate::running::handlers::{BUILT_IN, Permission, Registry, TaskHandler, built_in};
use rc_scheduler::{TEXT_BYTES_MAX, WhyNot};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, PoisonError};

/// The offered task types.
pub(super) struct Types {
    pub(super) registry: Registry,
    pub(super) permissions: BTreeSet<String>,
}

/// The handler that runs programs, if this system supports it.
#[cfg(unix)]
type Command = crate::running::handlers::command::Command;
/// The handler that runs programs, if this system supports it.
#[cfg(not(unix))]
type Command = Echo;

/// Collects all handlers, including `command`, if available, and the owner's scripts.
pub(super) fn registry(
    config: &NodeConfig,
    name: DeviceName,
    (latest, published): (&Latest, &PublishedCapacity),
    hosts: &Arc<Hosts>,
    command: Option<Command>,
    scripts: Vec<Arc<dyn TaskHandler>>,
) -> Result<Types, NodeError> {
    let (latest, published) = (Arc::clone(latest), published.clone());
    let source = move || {
        let now = latest.read().unwrap_or_else(PoisonError::into_inner);
        // Uses the configured name of the device, not the host name.
        let mut value = serde_json::to_value(&*now).unwrap_or_default();
        value["name"] = name.to_string().into();
        published.settings().into_iter().for_each(|(field, setting)| value[field] = setting);
        value
    };
    let mut handlers: Vec<Arc<dyn TaskHandler>> =
        vec![Arc::new(Echo), Arc::new(Sleep), Arc::new(SystemInfo::new(Arc::new(source)))];
    handlers.extend(command.map(|command| Arc::new(command) as Arc<dyn TaskHandler>));
    handlers.extend(processes(config)?);
    handlers.extend(http(config, hosts)?);
    handlers.extend(files(config)?);
    handlers.retain(|handler| config.allow.contains(handler.task_type()));
    handlers.extend(scripts);
    handlers.extend(config.handlers.iter().cloned());
    for word in &config.allow {
        let permission = PERMISSIONS.iter().any(|permission| permission.as_str() == word);
        let offered = handlers.iter().any(|handler| handler.task_type() == word);
        if !permission && !offered && !built_in(word).is_some_and(|known| known.by_default) {
            return Err(NodeError::UnknownType { word: word.clone() });
        }
    }

    let mut registry = Registry::new();
    let granted = PERMISSIONS.iter().map(|permission| permission.as_str()).filter(|word| config.allow.contains(*word));
    let mut permissions: BTreeSet<_> = granted.map(str::to_owned).collect();
    for handler in handlers {
        permissions.extend(handler.permissions().iter().map(|permission| permission.as_str().to_owned()));
        registry.register(handler)?;
    }
    Ok(Types { registry, permissions })
}

/// The known task types that this device does not offer, with the reason.
pub(super) fn lacks(registry: &Registry) -> BTreeMap<String, WhyNot> {
    let lacks = BUILT_IN.iter().filter(|known| registry.get(known.name).is_none());
    lacks.map(|known| (known.name.to_owned(), known.missing.unwrap_or(WhyNot::NotAllowed))).collect()
}

/// The paths that tasks may use, as they are published: as the owner wrote them, and without links. `None` if tasks may
/// use none, or if the list would be too long or incomplete. Then other devices cannot tell.
pub(super) fn granted_paths(allowed: &[PathBuf], permissions: &BTreeSet<String>) -> Option<BTreeSet<String>> {
    const PATHS_MAX: usize = 32;
    const BYTES_MAX: usize = 2_048;
    if !permissions.contains(Permission::ReadFiles.as_str()) && !permissions.contains(Permission::WriteFiles.as_str()) {
        return None;
    }
    let real = allowed.iter().filter_map(|path| Some([path.clone(), path.canonicalize().ok()?]));
    let text = |path: PathBuf| path.into_os_string().into_string().ok().filter(|text| text.len() <= TEXT_BYTES_MAX);
    let paths: BTreeSet<String> = real.flatten().map(text).collect::<Option<_>>()?;
    (paths.len() <= PATHS_MAX && paths.iter().map(String::len).sum::<usize>() <= BYTES_MAX).then_some(paths)
}

/// Access to files in the node's own directory and below the paths that the owner allows.
#[cfg(all(unix, feature = "files"))]
fn files(config: &NodeConfig) -> Result<Option<Arc<dyn TaskHandler>>, NodeError> {
    use crate::running::handlers::files::FileOperation;
    if !config.allow.contains("file_operation") {
        return Ok(None);
    }
    Ok(Some(Arc::new(FileOperation::new(Arc::new(roots(config)?)))))
}

/// The directories that tasks may access.
#[cfg(all(unix, feature = "files"))]
fn roots(config: &NodeConfig) -> Result<crate::running::handlers::files::Roots, NodeError> {
    let home = config.data_dir.join("files");
    crate::device::identity::make_dir(&home).map_err(|source| NodeError::DataDir { path: home.clone(), source })?;
    let mut roots = crate::running::handlers::files::Roots::new(&home).map_err(NodeError::Files)?;
    for path in &config.allowed_paths {
        // A missing path, such as an unplugged disk, must not keep the node from starting.
        if let Err(error) = roots.allow(path) {
            tracing::debug!(%error, "an allowed path does not exist: tasks cannot use it until a restart");
        }
    }
    Ok(roots)
}

/// Access to files in the node's own directory and below the paths that the owner allows.
#[cfg(not(all(unix, feature = "files")))]
fn files(_: &NodeConfig) -> Result<Option<Arc<dyn TaskHandler>>, NodeError> {
    Ok(None)
}

/// Requests to the Internet, and to other addresses that the owner allows.
#[cfg(feature = "http")]
fn http(config: &NodeConfig, hosts: &Arc<Hosts>) -> Result<Option<Arc<dyn TaskHandler>>, NodeError> {
    use crate::running::handlers::http::HttpRequest;
    let allowed = config.http_allow.iter().map(|text| text.parse()).collect::<Result<_, _>>();
    let hosts = Arc::clone(hosts);
    let handler = HttpRequest::new(allowed.map_err(NodeError::HttpAllow)?, Arc::new(move |host| hosts.contains(host)));
    Ok(Some(Arc::new(handler)))
}

/// Requests to the Internet, and to other addresses that the owner allows.
#[cfg(not(feature = "http"))]
fn http(_: &NodeConfig, _: &Arc<Hosts>) -> Result<Option<Arc<dyn TaskHandler>>, NodeError> {
    Ok(None)
}

/// The task types that run in separate worker processes.
#[cfg(all(unix, any(feature = "python", feature = "wasm")))]
fn processes(config: &NodeConfig) -> Result<Vec<Arc<dyn TaskHandler>>, NodeError> {
    use crate::running::handlers::workers::{PoolLimits, WorkerPool};
    use crate::running::sandbox::{Launcher, PlainLauncher};
    let wants = |task_type: &str| config.allow.contains(task_type);
    let mut handlers: Vec<Arc<dyn TaskHandler>> = Vec::new();
    if !wants("python_eval") && !wants("wasm") {
        return Ok(handlers);
    }
    let launcher: Arc<dyn Launcher> = Arc::new(PlainLauncher::new().map_err(NodeError::Workers)?);
    let program = match &config.worker_program {
        Some(program) => program.clone(),
        None => WorkerPool::own_executable().map_err(NodeError::Workers)?,
    };
    let pool = |kind, limits: PoolLimits| WorkerPool::new(kind, Arc::clone(&launcher), program.clone(), limits);
    #[cfg(feature = "python")]
    if wants("python_eval") {
        use crate::running::handlers::python::{PythonEval, WORKER_KIND};
        handlers.push(Arc::new(PythonEval::new(pool(WORKER_KIND, PoolLimits::default()))));
    }
    #[cfg(feature = "wasm")]
    if wants("wasm") {
        use crate::running::handlers::wasm::{WORKER_KIND, Wasm};
        let wasm = Wasm::new(pool(WORKER_KIND, Wasm::pool_limits()));
        #[cfg(feature = "files")]
        let wasm = if wants("file_operation") || wants(Permission::ReadFiles.as_str()) {
            let roots = roots(config)?;
            wasm.with_files(Arc::new(move |path, bytes_max| roots.read(path, bytes_max)))
        } else {
            wasm
        };
        handlers.push(Arc::new(wasm));
    }
    Ok(handlers)
}

/// The task types that run in separate worker processes.
#[cfg(not(all(unix, any(feature = "python", feature = "wasm"))))]
fn processes(_: &NodeConfig) -> Result<Vec<Arc<dyn TaskHandler>>, NodeError> {
    Ok(Vec::new())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::allowed::like;

    #[test]
    fn an_unknown_word_after_allow_is_answered_with_the_known_ones() {
        assert_eq!(like("comand"), "did you mean command?");
        assert_eq!(like("read_file"), "did you mean read_files?");
        assert!(like("everything").starts_with("it has command, file_operation, http_request, read_files"));
    }

    #[test]
    fn granted_paths_are_published_with_and_without_links() {
        let dir = tempfile::tempdir().unwrap();
        let (real, link) = (dir.path().canonicalize().unwrap().join("films"), dir.path().join("link"));
        std::fs::create_dir(&real).unwrap();
        #[cfg(unix)]
        std::os::unix::fs::symlink(&real, &link).unwrap();
        let may: BTreeSet<_> = ["read_files".to_owned()].into();
        let text = |path: &PathBuf| path.to_str().unwrap().to_owned();
        let missing = dir.path().join("missing");
        if cfg!(unix) {
            let published = granted_paths(&[link.clone(), missing], &may);
            assert_eq!(published, Some([text(&real), text(&link)].into()));
        }
        assert_eq!(granted_paths(&[], &may), Some(BTreeSet::new()));
        assert_eq!(granted_paths(std::slice::from_ref(&real), &BTreeSet::new()), None);
        let many: Vec<_> = (0..33).map(|n| real.join(n.to_string())).collect();
        many.iter().for_each(|path| std::fs::create_dir(path).unwrap());
        assert_eq!(granted_paths(&many, &may), None, "an incomplete list would mislead");
    }
}
