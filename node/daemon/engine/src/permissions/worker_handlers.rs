//! The task types that worker programs of the owner offer while they run. Each is a warm program, like a
//! `[handlers.NAME]` in the configuration. Does not know how a worker reaches the node.

use super::known_worker_types::KnownWorkerTypes;
use rc_node_config::NodeConfig;
use rc_node_handler::{TaskHandler, TaskPermission};
use rc_node_model::api::InvalidRequest;
use rc_node_model::catalog::is_system_task;
use rc_node_model::routes::{HandlerOffer, OfferedHandler};
use rc_node_model::task::limits::FILESYSTEM;
use rc_node_model::task::warm::parse_idle_time;
use rc_node_model::task_types::handler_notes::{FINGERPRINT_BYTES_MAX, STOPPED_TYPES_MAX, is_fingerprint};
use rc_node_model::task_types::{built_in, is_type_name};
use rc_node_runner::handlers::command::{CommandGrants, CommandHandler, HardwareGrants, WarmPool, is_closed};
use rc_node_runner::handlers::program_fingerprint::ProgramFingerprint;
use rc_node_runner::handlers::script::ScriptHandler;
use rc_node_runner::handlers::worker_protocol::{self, SubtaskApi};
use rc_node_sandbox::Sandbox;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Limit on the task types of all workers, which travel in the device's record.
const TYPES_MAX: usize = 64;

/// The handlers of all connected workers.
pub(super) struct WorkerHandlers {
    by_type: BTreeMap<String, WorkerHandler>,
    offer_count: u64,
    known: KnownWorkerTypes,
}

struct WorkerHandler {
    program: OfferedHandler,
    idle_time: Duration,
    /// A worker that is started again may have new code, so its tasks must get new processes.
    version: String,
    subtask_api: Weak<dyn SubtaskApi>,
}

impl WorkerHandlers {
    pub(super) fn new(data_dir: &Path) -> Self {
        Self { by_type: BTreeMap::new(), offer_count: 0, known: KnownWorkerTypes::load(data_dir) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_type.is_empty()
    }

    /// Adds all handlers of an offer or none, and returns their task types.
    pub(super) fn add(
        &mut self,
        offer: HandlerOffer,
        subtask_api: &Weak<dyn SubtaskApi>,
        config: &NodeConfig,
    ) -> Result<BTreeSet<String>, InvalidRequest> {
        if offer.handlers.is_empty() {
            return Err(InvalidRequest::new("handlers", "is empty; register a handler first"));
        }
        let count = self.by_type.len() + offer.handlers.len();
        if count > TYPES_MAX {
            let message =
                format!("the workers of this device would offer {count} task types; the limit is {TYPES_MAX}");
            return Err(InvalidRequest::new("handlers", message));
        }

        self.offer_count += 1;
        let mut checked = BTreeMap::new();
        for (task_type, mut program) in offer.handlers {
            self.check_name(&task_type, config)?;
            let idle_time = check_program(&task_type, &program)?;
            let version = format!("{task_type} {}", self.offer_count);
            program.fingerprint.get_or_insert_with(|| ProgramFingerprint::new(&program.command).current());
            checked.insert(task_type, WorkerHandler { program, idle_time, version, subtask_api: subtask_api.clone() });
        }

        let task_types = checked.keys().cloned().collect();
        self.by_type.append(&mut checked);
        Ok(task_types)
    }

    /// Removes handlers, and returns the versions by which the pool knows their processes.
    pub(super) fn remove(&mut self, task_types: &BTreeSet<String>) -> Vec<String> {
        let removed = task_types.iter().filter_map(|task_type| self.by_type.remove(task_type));
        removed.map(|handler| handler.version).collect()
    }

    /// Remembers that a worker has offered these types.
    pub(super) fn note_offer(&mut self, task_types: &BTreeSet<String>) {
        self.known.add(task_types);
    }

    /// The latest types that a worker has offered, and that none offers now.
    pub(super) fn stopped_types(&self) -> Vec<String> {
        let stopped = self.known.latest_first().filter(|task_type| !self.by_type.contains_key(*task_type));
        stopped.take(STOPPED_TYPES_MAX).cloned().collect()
    }

    fn check_name(&self, task_type: &str, config: &NodeConfig) -> Result<(), InvalidRequest> {
        let is_configured = config.scripts.contains_key(task_type)
            || config.handlers.iter().any(|handler| handler.task_type() == task_type);

        let message = if !is_type_name(task_type) {
            "is not a valid name for a task type; use 1 to 64 English letters, digits, `_`, `-`, `.` or `:`"
        } else if built_in(task_type).is_some() || is_system_task(task_type) {
            "is a built-in task type; choose another name"
        } else if is_configured {
            "is a task type of this node already; choose another name"
        } else if self.by_type.contains_key(task_type) {
            "is offered by another worker on this device; stop that worker first"
        } else {
            return Ok(());
        };
        Err(InvalidRequest::new(format!("handlers.{task_type}"), message))
    }

    /// Refuses a program that could not read its own files. A node that runs as root starts programs as another user.
    pub(super) fn check_readable(
        &self,
        task_types: &BTreeSet<String>,
        sandbox: &Sandbox,
    ) -> Result<(), InvalidRequest> {
        for (task_type, WorkerHandler { program, .. }) in &self.by_type {
            let mut paths = program.software.iter().chain(&program.writable);
            if task_types.contains(task_type)
                && let Some(path) = paths.find(|path| is_closed(path, sandbox.other_user()))
            {
                let message = format!(
                    "cannot read {}, because this node runs programs as another user; move it to a directory that \
                     all users can read, such as /opt",
                    path.display()
                );
                return Err(InvalidRequest::new(format!("handlers.{task_type}"), message));
            }
        }
        Ok(())
    }

    /// Creates the handlers. Their programs get the network and the hardware that the owner allows for all tasks.
    pub(super) fn build(
        &self,
        config: &NodeConfig,
        sandbox: &Arc<Sandbox>,
        hardware: &Arc<HardwareGrants>,
        pool: &Arc<WarmPool>,
    ) -> Vec<Arc<dyn TaskHandler>> {
        let network = config.allow.contains(TaskPermission::NetworkAccess.as_str());

        let mut handlers: Vec<Arc<dyn TaskHandler>> = Vec::new();
        for (task_type, WorkerHandler { program, idle_time, version, subtask_api }) in &self.by_type {
            // Links are resolved now, as for the paths that the owner allows.
            let writable: Vec<_> = program.writable.iter().filter_map(|path| path.canonicalize().ok()).collect();
            let grants = CommandGrants { network, read: true, write: true, paths: writable.clone() };
            let software = [&config.software[..], &program.software].concat();
            let mut runner = CommandHandler::new(Arc::clone(sandbox), sandbox.work_root().to_owned(), grants)
                .for_worker()
                .with_software(&software)
                .with_disk_notes(&config.data_dir)
                .with_hardware(Arc::clone(hardware))
                .with_warm_program(Arc::clone(pool), *idle_time, version.clone());
            if program.protocol >= Some(worker_protocol::VERSION) {
                runner = runner.with_subtask_api(subtask_api.clone());
            }

            // Without a file sandbox, a request for certain files would be refused.
            let files = if runner.enforces().contains(&FILESYSTEM) { writable } else { Vec::new() };
            let handler = ScriptHandler::new(task_type, &program.command, files, Arc::new(runner));
            handlers.push(Arc::new(handler.with_offer(program.clone())));
        }
        handlers
    }
}

/// Returns the program's idle time.
fn check_program(task_type: &str, program: &OfferedHandler) -> Result<Duration, InvalidRequest> {
    let field = |name: &str| format!("handlers.{task_type}.{name}");

    if program.command.first().is_none_or(String::is_empty) {
        return Err(InvalidRequest::new(field("command"), "must name a program"));
    }
    for (name, paths) in [("software", &program.software), ("writable", &program.writable)] {
        if let Some(path) = paths.iter().find(|path| !path.is_absolute()) {
            return Err(InvalidRequest::new(field(name), format!("must be absolute, not {}", path.display())));
        }
    }
    for (name, limit) in [("run_ms_max", program.run_ms_max), ("memory_bytes_max", program.memory_bytes_max)] {
        if limit == Some(0) {
            return Err(InvalidRequest::new(field(name), "must be above 0"));
        }
    }
    if program.fingerprint.as_ref().is_some_and(|text| !is_fingerprint(text)) {
        let message = format!("must have 1 to {FINGERPRINT_BYTES_MAX} printable ASCII characters");
        return Err(InvalidRequest::new(field("fingerprint"), message));
    }

    parse_idle_time(&program.warm).map_err(|why| InvalidRequest::new(field("warm"), why))
}
