//! Creates the built-in handlers that depend on the owner's settings. Does not know where the settings come from.

use rc_node_handler::TaskHandler;
use serde_json::Value;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The settings and subsystems of a node that built-in handlers need.
pub struct HandlerSetup<'a> {
    /// The task types and permissions that the owner allows.
    pub allow: &'a BTreeSet<String>,
    /// The node's data directory.
    pub data_dir: &'a Path,
    /// Further files and directories that tasks may use.
    pub allowed_paths: &'a [PathBuf],
    /// The paths among these that no task may use.
    pub own_paths: Arc<rc_node_sandbox::own_paths::OwnPaths>,
    /// Private addresses that `http_request` may reach, as the owner wrote them.
    pub http_allow: &'a [String],
    /// The program that workers run; by default this one.
    pub worker_program: Option<&'a Path>,
    /// Returns the result of `system_info`.
    pub describe_device: Arc<dyn Fn() -> Value + Send + Sync>,
    /// Tells whether an address belongs to a device of the cluster.
    pub is_member: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    /// The handler of `command`, if this system supports it.
    pub command: Option<Arc<dyn TaskHandler>>,
}

/// Why a built-in handler cannot be created.
#[derive(Debug)]
pub enum SetupError {
    /// A directory in the data directory cannot be created.
    DataDir {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The directory for files of tasks cannot be used.
    #[cfg(all(unix, feature = "files"))]
    Files(super::files::RootsError),
    /// An address for `http_request` is invalid.
    #[cfg(feature = "http")]
    HttpAllow(super::http::AllowedError),
    /// Worker processes cannot be started.
    Workers(io::Error),
}

/// Access to files in the node's own directory and below the paths that the owner allows.
#[cfg(all(unix, feature = "files"))]
pub(super) fn files(setup: &HandlerSetup<'_>) -> Result<Option<Arc<dyn TaskHandler>>, SetupError> {
    use super::files::FileOperation;
    if !setup.allow.contains("file_operation") {
        return Ok(None);
    }
    Ok(Some(Arc::new(FileOperation::new(Arc::new(roots(setup)?)))))
}

/// The directories that tasks may access.
#[cfg(all(unix, feature = "files"))]
fn roots(setup: &HandlerSetup<'_>) -> Result<super::files::FileRoots, SetupError> {
    let home = setup.data_dir.join("files");
    rc_node_device::identity::make_dir(&home).map_err(|source| SetupError::DataDir { path: home.clone(), source })?;
    let mut roots = super::files::FileRoots::new(&home).map_err(SetupError::Files)?;
    for path in setup.allowed_paths {
        roots.allow_when_present(path);
    }
    Ok(roots.protecting(Arc::clone(&setup.own_paths)).with_disk_notes(setup.data_dir))
}

/// Requests to the Internet, and to other addresses that the owner allows.
#[cfg(feature = "http")]
pub(super) fn http(setup: &HandlerSetup<'_>) -> Result<Arc<super::http::HttpRequest>, SetupError> {
    use super::http::HttpRequest;
    let allowed = setup.http_allow.iter().map(|text| text.parse()).collect::<Result<_, _>>();
    let handler = HttpRequest::new(allowed.map_err(SetupError::HttpAllow)?, Arc::clone(&setup.is_member));
    Ok(Arc::new(handler))
}

/// The task types that run in separate worker processes.
#[cfg(any(feature = "python", feature = "wasm"))]
pub(super) fn processes(setup: &HandlerSetup<'_>) -> Result<Vec<Arc<dyn TaskHandler>>, SetupError> {
    use super::workers::{PoolLimits, WorkerPool};
    use rc_node_sandbox::{PlainLauncher, ProcessLauncher};
    let wants = |task_type: &str| setup.allow.contains(task_type);
    let mut handlers: Vec<Arc<dyn TaskHandler>> = Vec::new();
    if !wants("python_eval") && !wants("wasm") {
        return Ok(handlers);
    }

    let launcher: Arc<dyn ProcessLauncher> = Arc::new(PlainLauncher::new().map_err(SetupError::Workers)?);
    let program = match setup.worker_program {
        Some(program) => program.to_owned(),
        None => WorkerPool::own_executable().map_err(SetupError::Workers)?,
    };
    let pool = |kind, limits: PoolLimits| WorkerPool::new(kind, Arc::clone(&launcher), program.clone(), limits);

    #[cfg(feature = "python")]
    if wants("python_eval") {
        use super::python::{PythonEval, WORKER_KIND};
        handlers.push(Arc::new(PythonEval::new(pool(WORKER_KIND, PoolLimits::default()))));
    }

    #[cfg(feature = "wasm")]
    if wants("wasm") {
        use super::wasm::{WORKER_KIND, WasmHandler};
        let wasm = WasmHandler::new(pool(WORKER_KIND, WasmHandler::pool_limits()));
        #[cfg(all(unix, feature = "files"))]
        let wasm = if wants("file_operation") || wants(rc_node_handler::TaskPermission::ReadFiles.as_str()) {
            let roots = roots(setup)?;
            wasm.with_files(Arc::new(move |path, bytes_max| roots.read(path, bytes_max)))
        } else {
            wasm
        };
        handlers.push(Arc::new(wasm));
    }
    Ok(handlers)
}
