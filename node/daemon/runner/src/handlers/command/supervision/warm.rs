//! Runs a command in a process that stays for further tasks: the process reads one line for each, and answers with one.
//!
//! Such a process is started like any other, and its tasks end like any other. Does not decide where a task runs.

mod call;
mod dialogue;
mod meter;
mod pool;
mod process;
mod subtasks;

use std::ffi::OsString;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use serde::de::IgnoredAny;
use serde_json::Value;
use tokio::io::AsyncRead;

use call::{CallEnd, CallOutcome};
pub use pool::WarmPool;
pub(crate) use process::TASK_FILE;
use process::WarmProcess;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::secrets::APPROVAL_VARIABLE;
use rc_node_model::conventions::{GPU_VARIABLE, MEMORY_VARIABLE};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task::limits::TaskLimits;
use rc_node_model::task::warm::{CALL_FIELDS, NOT_ONE_LINE};
use rc_node_model::task_types::command::{CheckedCommand, CommandStdin};
use rc_node_sandbox::ProgramSpec;
use rc_node_software::EnvironmentGuard;

use crate::handlers::command::CommandHandler;
use crate::handlers::command::confinement::hardware::variable;
use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::confinement::launch::{LaunchSite, ProgramAccess};
use crate::handlers::command::confinement::workdir::WorkDir;
use crate::handlers::command::diagnosis::kill_watch::KillFinding;
use crate::handlers::command::diagnosis::memory::SystemKills;
use crate::handlers::command::inputs::data::TaskData;
use crate::handlers::command::inputs::files;
use crate::handlers::worker_protocol::{self, SubtaskApi};

/// The variables that describe one attempt. A warm process finds them in [`TASK_FILE`], not in its environment.
const ATTEMPT_VARIABLES: [&str; 4] = ["RC_TASK_ID", "RC_TASK_EPOCH", "RC_TASK_ATTEMPT", "RC_TRACEPARENT"];
/// These change from task to task, but need no new process. The share of the cores is only advice.
const CHANGING_VARIABLES: [&str; 2] = ["RC_CORES", APPROVAL_VARIABLE];

const STALLED: &str = "the warm process waits for input, but has not answered: for each line that it reads, it must \
                       print one line to stdout and flush it";
const NOT_KEPT: &str = "rc-node: the warm process was ended, because it printed something else than one result line\n";

/// A handler's access to warm processes.
#[derive(Clone)]
pub(crate) struct WarmSettings {
    pool: Arc<WarmPool>,
    /// For a task type of the owner: its idle time, and a text that changes with its program.
    own_program: Option<(Duration, String)>,
    /// Set if the program speaks version 2 of the worker protocol. It lives as long as the worker's offer.
    subtask_api: Option<Weak<dyn SubtaskApi>>,
}

/// A task that runs in a warm process.
pub(crate) struct WarmTask<'a> {
    settings: &'a WarmSettings,
    idle_time: Duration,
    /// It has paths that the owner grants, so its process must not keep their disks busy while it is idle.
    has_grants: bool,
    affinity: u32,
    /// The hash of all that the tasks of one process have in common.
    key: blake3::Hash,
}

impl CommandHandler {
    /// Lets commands that ask for it share the processes of this pool.
    #[must_use]
    pub fn with_warm_pool(mut self, pool: Arc<WarmPool>) -> Self {
        self.warm = Some(WarmSettings { pool, own_program: None, subtask_api: None });
        self
    }

    /// Runs all commands in warm processes, which answer with JSON. A new `version` gets new processes.
    #[must_use]
    pub fn with_warm_program(mut self, pool: Arc<WarmPool>, idle_time: Duration, version: String) -> Self {
        self.warm = Some(WarmSettings { pool, own_program: Some((idle_time, version)), subtask_api: None });
        self
    }

    /// Speaks version 2 of the worker protocol with the warm program.
    #[must_use]
    pub fn with_subtask_api(mut self, api: Weak<dyn SubtaskApi>) -> Self {
        if let Some(settings) = &mut self.warm {
            settings.subtask_api = Some(api);
        }
        self
    }

    pub(crate) fn end_idle_processes(&self) {
        self.warm.iter().for_each(|settings| settings.pool.free_memory(None));
    }

    /// Decides whether a command runs warm, and with which others. Also frees the memory that it reserves.
    pub(crate) fn warm_task(
        &self,
        ctx: &TaskContext,
        (json, payload): (&Value, &CheckedCommand),
        data: &TaskData,
        environment: &EnvironmentGuard,
    ) -> Option<WarmTask<'_>> {
        let settings = self.warm.as_ref()?;
        let idle_time = settings
            .own_program
            .as_ref()
            .map(|(time, _)| *time)
            .or(payload.warm)
            .filter(|_| !payload.software.has_image() && payload.software.view().is_none());

        let scope = &ctx.settings().scope;
        let affinity = scope.warm.as_ref().map(|(affinity, _)| *affinity);
        let task = idle_time.zip(affinity).map(|(idle_time, affinity)| {
            let fields = json.as_object().into_iter().flatten();
            let fields: Vec<_> = fields.filter(|(name, _)| !CALL_FIELDS.contains(&name.as_str())).collect();
            let is_shared = |name: &str| !ATTEMPT_VARIABLES.contains(&name) && !CHANGING_VARIABLES.contains(&name);
            let env: Vec<_> = ctx.env().iter().filter(|(name, _)| is_shared(name)).collect();
            let mut limits = TaskLimits { timeout: Duration::ZERO, ..ctx.limits().clone() };
            limits.stop_grace = Duration::ZERO;
            limits.sandbox.seconds = None;

            // Data or software that was damaged and made again has another path.
            let paths: Vec<_> = data.granted().chain(environment.granted()).collect();
            // A task whose disk is absent finds no process, and the start of one refuses it.
            let granted = self.command_paths(ctx, payload).ok();
            let shared = format!(
                "{:?}",
                (fields, env, scope, ctx.hidden_values(), limits, paths, granted, &settings.own_program)
            );
            let has_grants = settings.own_program.is_none() && ctx.limits().sandbox.wants_files();
            WarmTask { settings, idle_time, has_grants, affinity, key: blake3::hash(shared.as_bytes()) }
        });

        if variable(ctx, MEMORY_VARIABLE).is_some() {
            settings.pool.free_memory(task.as_ref().map(|task| task.key));
        }

        if let Some(gpu) = variable(ctx, GPU_VARIABLE) {
            settings.pool.free_gpu(gpu, task.as_ref().map(|task| task.key));
        }
        task
    }

    /// Runs a task in an idle process, or else in a new one.
    pub(crate) async fn run_warm(
        &self,
        ctx: &TaskContext,
        task: WarmTask<'_>,
        payload: CheckedCommand,
        umask: u32,
    ) -> Result<Value, TaskError> {
        self.name_absent_disks(ctx, &payload, &[]);

        let subtask_api = match &task.settings.subtask_api {
            // The worker has just stopped, and the node is about to give this attempt back.
            Some(api) => Some(api.upgrade().ok_or_else(TaskError::stopped)?),
            None => None,
        };
        let pool = &task.settings.pool;
        let kills = SystemKills::now();
        let (process, outcome) = loop {
            let input = open_input(ctx, payload.stdin.as_ref()).await?;
            let mut idle = pool.take(task.key).await;
            let was_idle = idle.is_some();
            let while_idle = match &mut idle {
                Some(process) => process.meter.kill_finding().await,
                None => KillFinding::Spared,
            };
            let mut process = match idle {
                // This task is not the cause of a kill while the process was idle.
                Some(process) if while_idle >= KillFinding::Possible => {
                    process.end().await;
                    continue;
                }
                Some(process) => process,
                None => self.start_warm(ctx, &task, &payload, umask).await?,
            };
            ctx.set_device_fault(None);

            let outcome = match &subtask_api {
                Some(api) => call::converse(ctx, &mut process, input, payload.timeout, Arc::clone(api)).await,
                None => call::call(ctx, &mut process, input, payload.timeout).await,
            };
            match outcome {
                Ok(CallOutcome { end: CallEnd::Unread, .. }) if was_idle => process.end().await,
                outcome => break (process, outcome),
            }
        };

        let (end, ended, reported) = match outcome {
            Ok(CallOutcome { end, ended, reported }) => (Some(end), Ok(ended), reported),
            Err(error) => (None, Err(error), None),
        };
        let is_whole = ended.as_ref().is_ok_and(|ended| ended.memory_kill < KillFinding::Possible);
        let mut stays = matches!(end, Some(CallEnd::Answered { .. })) && is_whole;
        // The real answer may still come, and must not reach the next task.
        let is_json = || serde_json::from_slice::<IgnoredAny>(&ctx.captured().0.bytes).is_ok();

        if stays
            && subtask_api.is_none()
            && (end != Some(CallEnd::Answered { is_one_line: true })
                || task.settings.own_program.is_some() && !is_json())
        {
            ctx.output(OutputStream::Stderr, NOT_KEPT.as_bytes());
            stays = false;
        }

        let globs = payload.output_globs.clone();
        let killed = process.memory_kills.count() > 0;
        let done = self.conclude(ctx, payload, Arc::clone(&process.inputs), ended, killed, kills).await;
        if stays && done.is_ok() && !ctx.is_cancelled() && process.remove_outputs(globs).await {
            pool.put(&task, variable(ctx, GPU_VARIABLE), process);
        } else {
            process.end().await;
        }

        if let Some(error) = reported {
            return Err(error);
        }
        match (done, end) {
            (Err(error), Some(CallEnd::Stalled)) => Err(TaskError { result: error.result, ..TaskError::task(STALLED) }),
            (Err(_), Some(CallEnd::NotOneLine)) => Err(TaskError::invalid(NOT_ONE_LINE)),
            (done, _) => done,
        }
    }

    async fn start_warm(
        &self,
        ctx: &TaskContext,
        task: &WarmTask<'_>,
        payload: &CheckedCommand,
        umask: u32,
    ) -> Result<WarmProcess, TaskError> {
        ctx.set_device_fault(Some(rc_scheduler::DeviceFault::Unable));
        // The process has guards of its own, which keep its software and data beyond this task.
        let environment = self.environment(ctx, payload)?;
        let data = self.data.acquire(ctx, &payload.data).await?;
        let user = self.shelter.other_user();
        let dir = WorkDir::create(&self.work_root, user, TaskDirs::single, None).await?;
        let mut inputs =
            files::copy_inputs(ctx, &dir.dirs, payload, (data.placements(&self.shelter), &self.folders), user, umask)
                .await?;
        inputs.is_reused = true;

        let task_file = inputs.create_own(TASK_FILE.as_ref()).map_err(not_prepared)?;
        // No other process of any node on this host has that name, so it identifies the children of this one.
        let name = dir.dirs.top.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let own: [(OsString, OsString); 2] = [
            ("RC_WARM".into(), name.as_str().into()),
            ("RC_TASK_FILE".into(), self.shelter.work_seen(&dir.dirs.work).join(TASK_FILE).into()),
        ];
        let adjust = |program: &mut ProgramSpec| {
            program.env.retain(|(name, _)| ATTEMPT_VARIABLES.iter().all(|own| name != *own));
            program.env.extend(own);
            if task.settings.subtask_api.is_some() {
                program
                    .env
                    .push((worker_protocol::VERSION_VARIABLE.into(), worker_protocol::VERSION.to_string().into()));
            }
        };

        let launched = self
            .launch(ctx, payload, LaunchSite::new(&inputs, (&data, &environment)), ProgramAccess::Pipes, adjust)
            .await?;

        let guards = (dir, data, environment, task.settings.pool.list(task.affinity));
        WarmProcess::new(launched, inputs, task_file, format!("RC_WARM={name}"), guards).map_err(not_prepared)
    }
}

async fn open_input<'a>(
    ctx: &TaskContext,
    stdin: Option<&'a CommandStdin>,
) -> Result<Box<dyn AsyncRead + Send + Unpin + 'a>, TaskError> {
    Ok(match stdin {
        Some(CommandStdin::Bytes(bytes)) => Box::new(&bytes[..]),
        Some(CommandStdin::Blob(hash)) => {
            ctx.set_device_fault(None);
            Box::new(tokio::fs::File::open(ctx.blob(*hash).await?).await.map_err(not_prepared)?)
        }
        None => return Err(TaskError::invalid(NOT_ONE_LINE)),
    })
}

fn not_prepared(error: io::Error) -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, format!("cannot give the task to a warm process: {error}"))
}
