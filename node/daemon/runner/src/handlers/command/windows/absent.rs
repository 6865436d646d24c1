//! Takes the place of the modules for what commands do not have on Windows: installed software, checkpoints, terminals
//! and warm processes. The device lists no permission for the first three, so it gets no task that needs them. A warm
//! command starts anew for each task, as on an older device.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rc_node_guess::shell::is_shell_or_script;
use rc_node_handler::TaskContext;
use rc_node_model::task_error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{ProgramSpec, SandboxedProcess, TaskProcesses, WindowSize};
use rc_scheduler::DeviceFault;
use serde_json::Value;

use super::CommandHandler;
use super::files::WorkDirSnapshot;
use super::output_spill::OutputSpill;
use super::supervise::CommandEnd;
use crate::warm_state::WarmState;

/// The name that is kept for warm processes on all devices.
pub(super) const TASK_FILE: &str = ".rc-task.json";

/// Reads a command. One that cannot run here, for the name of a file or for lack of a shell, goes to another device.
pub(super) fn read_command(ctx: &TaskContext, json: &Value) -> Result<CheckedCommand, TaskError> {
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
pub(super) struct CommandCaches;

impl CommandCaches {
    pub(super) async fn take(
        _: &TaskContext,
        _: &rc_node_workdirs::KeptDirs,
        _: &CheckedCommand,
    ) -> Result<Self, TaskError> {
        Ok(Self)
    }

    pub(super) async fn place<T>(&mut self, inputs: T) -> T {
        inputs
    }

    pub(super) async fn keep(self, _: &super::TaskDirs) {}
}

/// Keeps nothing.
pub(super) struct FolderState;

impl FolderState {
    pub(super) const fn place(_: &str, _: &rc_node_workdirs::KeptDirs, _: &super::WorkDirSnapshot) -> Self {
        Self
    }

    pub(super) const fn keep(self, _: &super::TaskDirs) {}
}

/// Never exists.
#[derive(Debug)]
pub(super) enum CommandVolume {}

impl CommandVolume {
    pub(super) fn granted(&self) -> PathBuf {
        match *self {}
    }

    pub(super) async fn pause_snapshots(&self, _: &TaskContext) {}

    pub(super) const fn resume_snapshots(&self, _: &TaskContext, _: &TaskProcesses) {}

    pub(super) const fn forget_processes(&self, _: &TaskContext) {}

    pub(super) async fn note_use(&self) {}

    pub(super) async fn processes_ended(&self, _: &TaskContext) -> Result<(), TaskError> {
        Ok(())
    }

    pub(super) async fn give_back(_: Option<Arc<Self>>, _: bool) {}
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
    pub(super) const fn has_own_system(&self, _: &TaskContext, _: &CheckedCommand) -> bool {
        false
    }

    pub(super) async fn placeholders_of_hidden(
        &self,
        _: &TaskContext,
        _: &CheckedCommand,
        _: &WorkDirSnapshot,
        _: &EnvironmentGuard,
    ) -> Option<super::placeholders::CommandPlaceholders> {
        None
    }

    pub(super) const fn software_remark(&self, _: &TaskContext, _: &CheckedCommand) -> String {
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
    pub fn with_environments(self, never: std::convert::Infallible) -> Self {
        match never {}
    }

    pub(super) fn environment(&self, _: &TaskContext, _: &CheckedCommand) -> Result<EnvironmentGuard, TaskError> {
        Ok(EnvironmentGuard)
    }

    pub(super) async fn blame_environment<T>(&self, _: &TaskContext, _: &EnvironmentGuard, done: T) -> T {
        done
    }

    pub(super) async fn add_snapshot<T>(&self, _: &TaskContext, _: &CheckedCommand, inputs: T) -> Result<T, TaskError> {
        Ok(inputs)
    }

    pub(super) async fn add_volume<T>(
        &self,
        _: &TaskContext,
        _: (&CheckedCommand, u64),
        _: Option<super::kept_folder::KeptFolder>,
        inputs: T,
    ) -> Result<T, TaskError> {
        Ok(inputs)
    }

    pub(super) async fn accept_terminal(
        &self,
        _: &TaskContext,
        _: &CheckedCommand,
    ) -> Result<Option<TerminalSession>, TaskError> {
        Ok(None)
    }

    pub(super) async fn restore(
        &self,
        _: &TaskContext,
        _: &CheckedCommand,
        _: &WorkDirSnapshot,
    ) -> Result<Option<Box<CommandCheckpoints>>, TaskError> {
        Ok(None)
    }
}

pub(super) struct EnvironmentGuard;

impl EnvironmentGuard {
    pub(super) const fn has(&self, _: &str) -> bool {
        false
    }

    pub(super) const fn system(&self) -> Option<rc_node_sandbox::SystemRoot> {
        None
    }

    pub(super) const fn granted(&self) -> [PathBuf; 0] {
        []
    }

    pub(super) const fn variables(&self, _: &OsStr, _: &Path) -> [(OsString, OsString); 0] {
        []
    }
}

/// Never exists.
pub(super) enum TerminalSession {}

impl TerminalSession {
    pub(super) const fn term(&self) -> &str {
        match *self {}
    }

    pub(super) const fn size(&self) -> WindowSize {
        match *self {}
    }

    pub(super) const fn decline(&self) {
        match *self {}
    }
}

pub(super) async fn attend<F: Future>(
    _: &TaskContext,
    _: Option<TerminalSession>,
    process: SandboxedProcess,
    supervise: impl FnOnce(SandboxedProcess) -> F,
) -> F::Output {
    supervise(process).await
}

/// Never exists.
pub(super) struct CommandCheckpoints {
    pub(super) output: OutputSpill,
    never: std::convert::Infallible,
}

impl CommandCheckpoints {
    pub(super) const fn add_variable(&self, _: &mut ProgramSpec) {
        match self.never {}
    }

    pub(super) const fn elapsed(&self) -> Duration {
        match self.never {}
    }

    pub(super) async fn watch(&mut self, _: &TaskProcesses) {
        match self.never {}
    }

    pub(super) async fn stop(&mut self, _: &mut SandboxedProcess, _: &TaskProcesses) {
        match self.never {}
    }

    pub(super) async fn starts_again(&mut self, _: &mut CommandEnd, _: bool) -> bool {
        match self.never {}
    }

    pub(super) async fn finish(self, _: bool) {
        match self.never {}
    }
}
