//! Takes the place of the modules for what commands do not have on Windows: installed software, checkpoints, terminals
//! and warm processes. The device lists no permission for the first three, so it gets no task that needs them. A warm
//! command starts anew for each task.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rc_node_guess::shell::is_shell_or_script;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{ProgramSpec, SandboxedProcess, TaskProcesses, WindowSize};
use rc_scheduler::DeviceFault;
use serde_json::Value;

use super::CommandHandler;
use super::diagnosis::kill_watch::KillFinding;
use super::inputs::files::WorkDirSnapshot;
use super::supervision::output_spill::OutputSpill;
use super::supervision::supervise::CommandEnd;
use crate::warm_state::WarmState;

/// The name that is kept for warm processes on all devices.
pub(crate) const TASK_FILE: &str = ".rc-task.json";

/// Reads a command. One that cannot run here, for the name of a file or for lack of a shell, goes to another device.
pub(crate) fn read_command(ctx: &TaskContext, json: &Value) -> Result<CheckedCommand, TaskError> {
    ctx.set_device_fault(Some(DeviceFault::Unable));
    let payload = CheckedCommand::read(json)?;
    let why = if is_shell_or_script(&payload.argv[0]) {
        "the device runs Windows, and has no POSIX shell; start the program itself, or use `cmd /c` or `powershell`"
    } else if payload.checkpoint.is_some()
        || payload.volume.is_some()
        || payload.terminal.is_some()
        || !payload.software.is_empty()
    {
        "the device runs Windows, where commands have neither checkpoints, volumes, terminals nor --with"
    } else {
        ctx.set_device_fault(None);
        return Ok(payload);
    };

    // The first release does not know faults of devices, and retries only such a class.
    Err(TaskError::new(ErrorClass::ResourceExhausted, why))
}

/// The caches that no command has.
pub(crate) struct CommandCaches;

impl CommandCaches {
    pub(crate) async fn take(
        _: &TaskContext,
        _: &rc_node_workdirs::KeptDirs,
        _: &CheckedCommand,
    ) -> Result<Self, TaskError> {
        Ok(Self)
    }

    pub(crate) async fn place<T>(&mut self, inputs: T) -> T {
        inputs
    }

    pub(crate) async fn keep(self, _: &super::TaskDirs) {}
}

/// Keeps nothing.
pub(crate) struct FolderState;

impl FolderState {
    pub(crate) const fn place(_: &str, _: &rc_node_workdirs::KeptDirs, _: &super::WorkDirSnapshot) -> Self {
        Self
    }

    pub(crate) const fn keep(self, _: &super::TaskDirs) {}
}

/// Never exists.
#[derive(Debug)]
pub(crate) enum CommandVolume {}

impl CommandVolume {
    pub(crate) fn granted(&self) -> PathBuf {
        match *self {}
    }

    pub(crate) async fn pause_snapshots(&self, _: &TaskContext) {}

    pub(crate) const fn resume_snapshots(&self, _: &TaskContext, _: &TaskProcesses) {}

    pub(crate) const fn forget_processes(&self, _: &TaskContext) {}

    pub(crate) async fn note_use(&self) {}

    pub(crate) async fn processes_ended(&self, _: &TaskContext) -> Result<(), TaskError> {
        Ok(())
    }

    pub(crate) async fn give_back(_: Option<Arc<Self>>, _: bool) {}
}

/// The pool that stays empty.
#[derive(Debug)]
pub struct WarmPool;

impl WarmPool {
    /// A pool.
    pub fn new(_: WarmState) -> Arc<Self> {
        Arc::new(Self)
    }

    /// Does nothing, because no process is idle.
    pub const fn end_idle_of(&self, _: &str) {}
}

#[doc(hidden)]
impl CommandHandler {
    pub(crate) const fn has_own_system(&self, _: &TaskContext, _: &CheckedCommand) -> bool {
        false
    }

    pub(crate) async fn placeholders_of_hidden(
        &self,
        _: &TaskContext,
        _: &CheckedCommand,
        _: &WorkDirSnapshot,
        _: &EnvironmentGuard,
    ) -> Option<super::diagnosis::placeholders::CommandPlaceholders> {
        None
    }

    pub(crate) const fn software_remark(&self, _: &TaskContext, _: &CheckedCommand) -> String {
        String::new()
    }

    #[must_use]
    pub fn with_warm_pool(self, _: Arc<WarmPool>) -> Self {
        self
    }

    #[must_use]
    pub fn with_warm_program(self, _: Arc<WarmPool>, _: Duration, _: String) -> Self {
        self
    }

    #[must_use]
    pub fn with_subtask_api(self, _: std::sync::Weak<dyn crate::handlers::worker_protocol::SubtaskApi>) -> Self {
        self
    }

    #[must_use]
    pub fn with_environments(self, never: std::convert::Infallible) -> Self {
        match never {}
    }

    pub(crate) fn environment(&self, _: &TaskContext, _: &CheckedCommand) -> Result<EnvironmentGuard, TaskError> {
        Ok(EnvironmentGuard)
    }

    pub(crate) async fn blame_environment<T>(&self, _: &TaskContext, _: &EnvironmentGuard, done: T) -> T {
        done
    }

    pub(crate) async fn add_snapshot<T>(&self, _: &TaskContext, _: &CheckedCommand, inputs: T) -> Result<T, TaskError> {
        Ok(inputs)
    }

    pub(crate) async fn add_volume<T>(
        &self,
        _: &TaskContext,
        _: (&CheckedCommand, u64),
        _: Option<super::inputs::kept_folder::KeptFolder>,
        inputs: T,
    ) -> Result<T, TaskError> {
        Ok(inputs)
    }

    pub(crate) async fn accept_terminal(
        &self,
        _: &TaskContext,
        _: &CheckedCommand,
    ) -> Result<Option<TerminalSession>, TaskError> {
        Ok(None)
    }

    pub(crate) async fn restore(
        &self,
        _: &TaskContext,
        _: &CheckedCommand,
        _: &WorkDirSnapshot,
    ) -> Result<Option<Box<CommandCheckpoints>>, TaskError> {
        Ok(None)
    }
}

pub(crate) struct EnvironmentGuard;

impl EnvironmentGuard {
    pub(crate) const fn has(&self, _: &str) -> bool {
        false
    }

    pub(crate) const fn system(&self) -> Option<rc_node_sandbox::SystemRoot> {
        None
    }

    pub(crate) const fn granted(&self) -> [PathBuf; 0] {
        []
    }

    pub(crate) const fn variables(&self, _: &OsStr, _: &Path) -> [(OsString, OsString); 0] {
        []
    }
}

/// Never exists.
pub(crate) enum TerminalSession {}

impl TerminalSession {
    pub(crate) const fn term(&self) -> &str {
        match *self {}
    }

    pub(crate) const fn size(&self) -> WindowSize {
        match *self {}
    }

    pub(crate) const fn decline(&self) {
        match *self {}
    }
}

pub(crate) async fn attend<F: Future>(
    _: &TaskContext,
    _: Option<TerminalSession>,
    process: SandboxedProcess,
    supervise: impl FnOnce(SandboxedProcess) -> F,
) -> F::Output {
    supervise(process).await
}

/// Never exists.
pub(crate) struct CommandCheckpoints {
    pub(crate) output: OutputSpill,
    never: std::convert::Infallible,
}

impl CommandCheckpoints {
    pub(crate) const fn add_variable(&self, _: &mut ProgramSpec) {
        match self.never {}
    }

    pub(crate) const fn elapsed(&self) -> Duration {
        match self.never {}
    }

    pub(crate) async fn watch(&mut self, _: &TaskProcesses, _: impl Fn() -> Option<KillFinding>) {
        match self.never {}
    }

    pub(crate) async fn stop(&mut self, _: &mut SandboxedProcess, _: &TaskProcesses) {
        match self.never {}
    }

    pub(crate) async fn starts_again(&mut self, _: &mut CommandEnd, _: bool) -> bool {
        match self.never {}
    }

    pub(crate) async fn finish(self, _: bool) {
        match self.never {}
    }
}
