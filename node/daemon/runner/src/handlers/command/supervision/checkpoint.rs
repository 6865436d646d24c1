//! Connects a command to its checkpoints: decides when its state is whole, and when it is started again in place.

use std::time::Duration;

use tokio::time::Instant;

use rc_node_base::text::strip_os_error_code;
use rc_node_checkpoint::{AttemptCheckpoints, CheckpointRepository, StateDirectory};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{ProgramSpec, SandboxedProcess, TaskProcesses};
use std::io::ErrorKind;
use std::sync::{Arc, OnceLock};

use super::output_spill::OutputSpill;
use super::supervise::{CommandEnd, CommandEndCause};
use crate::handlers::command::CommandHandler;
use crate::handlers::command::diagnosis::kill_watch::{KillFinding, is_testing_kill};
use crate::handlers::command::inputs::files::WorkDirSnapshot;

/// The exit code by which a program asks for a checkpoint and a new start, as under `HTCondor`.
const RESTART_CODE: i32 = 85;
/// Such exits in a row that leave the state as it was. A program that means something else by the code would never end.
const IDLE_RESTARTS_MAX: u32 = 10;

/// The checkpoints of a node, which exist only after its handlers.
pub type CheckpointSlot = Arc<OnceLock<CheckpointRepository>>;

/// The checkpoints of a running command.
pub(crate) struct CommandCheckpoints {
    ctx: TaskContext,
    attempt: AttemptCheckpoints,
    /// The output of all its starts.
    pub(crate) output: OutputSpill,
    began: Instant,
    idle_restarts: u32,
    /// No process is left, and none was interrupted while it wrote.
    is_whole: bool,
    /// It has ended with an error by itself.
    has_failed: bool,
    /// The worst of all its starts.
    memory_kill: KillFinding,
    /// See [`CommandHandler::may_test_kill`].
    may_test_kill: bool,
}

impl CommandHandler {
    /// Lets commands have checkpoints.
    #[must_use]
    pub fn with_checkpoints(mut self, slot: CheckpointSlot) -> Self {
        self.checkpoints = slot;
        self
    }

    /// Makes the directory of a command that asks for checkpoints, and fills it from the one that was fetched. Its
    /// files differ from `inputs`, so `out` returns them like files that this attempt wrote.
    pub(crate) async fn restore(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
        inputs: &WorkDirSnapshot,
    ) -> Result<Option<Box<CommandCheckpoints>>, TaskError> {
        let Some(options) = &payload.checkpoint else { return Ok(None) };
        let Some((repository, task)) = self.checkpoints.get().zip(ctx.task().parse().ok()) else {
            return Err(TaskError::new(ErrorClass::UnsupportedOperation, "this task runs without checkpoints"));
        };

        let place = if options.is_file { StateDirectory::of_file } else { StateDirectory::new };
        let dir = place(&inputs.dirs.work, &self.work_seen(inputs), &options.dir);
        let mut attempt = repository.begin(task, ctx.epoch(), dir, options.every);
        if let (Some(note), Some(blobs)) = (attempt.latest(), ctx.blobs().and_then(|blobs| blobs.repository())) {
            // The copy fails if that was not enough.
            blobs.make_disk_room(note.bytes.saturating_add(rc_node_base::disks::disk_space::COMMAND_SPARE_BYTES)).await;
        }

        let name = options.dir.display();
        match Box::pin(attempt.restore(inputs.directory_mode())).await {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::NotADirectory => {
                ctx.set_device_fault(None);
                return Err(TaskError::invalid(format!(
                    "`checkpoint`: `in` has a file or a link in the place of {name}"
                )));
            }
            Err(error) => {
                let message = format!("cannot restore the checkpoint to {name}: {}", strip_os_error_code(&error));
                return Err(TaskError::new(ErrorClass::ResourceExhausted, message));
            }
        }

        ctx.set_saves_on_stop(true);
        let may_test_kill = self.may_test_kill(ctx, payload);
        let ctx = ctx.clone();
        let output = OutputSpill::default();
        let began = ctx.suspension().now();
        let (idle_restarts, is_whole, has_failed, memory_kill) = Default::default();
        Ok(Some(Box::new(CommandCheckpoints {
            ctx,
            attempt,
            output,
            began,
            idle_restarts,
            is_whole,
            has_failed,
            memory_kill,
            may_test_kill,
        })))
    }
}

impl CommandCheckpoints {
    /// Tells the program which checkpoint it finds.
    pub(crate) fn add_variable(&self, program: &mut ProgramSpec) {
        program.env.extend(self.attempt.latest().map(|note| ("RC_CHECKPOINT".into(), note.number.to_string().into())));
    }

    /// The time since the first start.
    pub(crate) fn elapsed(&self) -> Duration {
        self.ctx.suspension().now() - self.began
    }

    /// Adds a line to the command's standard error.
    async fn say(&self, text: Option<String>) {
        let Some(line) = text.map(|text| format!("rc-node: {text}\n")) else { return };
        let mut spill = self.output.stderr.lock().await;
        spill.pass_on(&self.ctx, OutputStream::Stderr, line.as_bytes()).await;
    }

    /// Makes checkpoints until it is dropped, but none after a kill for which the command will run again.
    pub(crate) async fn watch(&mut self, processes: &TaskProcesses, kill_probe: impl Fn() -> Option<KillFinding>) {
        let does_doubt_count = self.may_test_kill || is_testing_kill(&self.ctx);
        let has_lost_process = || kill_probe().map(|finding| finding.discards_run(does_doubt_count));
        loop {
            let cause = self.attempt.watch(processes, &has_lost_process).await;
            self.say(Some(cause)).await;
        }
    }

    /// Gives the command time to save, and ends it.
    pub(crate) async fn stop(&mut self, process: &mut SandboxedProcess, processes: &TaskProcesses) {
        let stopped = self.attempt.stop(process, processes, self.ctx.suspension().is_wanted()).await;
        self.is_whole = stopped.is_ok();
        self.say(stopped.err()).await;
    }

    /// Handles the end of the command's processes, and returns whether to start it again.
    pub(crate) async fn starts_again(&mut self, ended: &mut CommandEnd, is_over_limit: bool) -> bool {
        self.memory_kill = self.memory_kill.max(ended.memory_kill);
        ended.memory_kill = self.memory_kill;
        let has_lost_process = is_over_limit || self.memory_kill.discards_run(self.may_test_kill);
        self.is_whole &= !has_lost_process;
        if !matches!(ended.why, CommandEndCause::Exited) || has_lost_process {
            return false;
        }

        let code = ended.exit.code();
        self.is_whole = code == 0 || code == RESTART_CODE;
        // SIGKILL and SIGTERM come from the system, and 126 and 127 from a device that lacks a program.
        self.has_failed = !self.is_whole && ![126, 127, 128 + libc::SIGKILL, 128 + libc::SIGTERM].contains(&code);
        if code != RESTART_CODE {
            return false;
        }

        let (has_changed, cause) = self.attempt.save().await;
        self.say(cause).await;
        self.idle_restarts = if has_changed { 0 } else { self.idle_restarts + 1 };
        if self.ctx.is_cancelled() {
            ended.why = CommandEndCause::Stopped;
        } else if self.idle_restarts >= IDLE_RESTARTS_MAX {
            let times = format!("{IDLE_RESTARTS_MAX} times without changing its checkpoint directory");
            self.say(Some(format!("the command exited with {RESTART_CODE} {times}, and is not started again"))).await;
        } else {
            self.is_whole = false;
            return true;
        }
        false
    }

    /// Unless the task is done, makes a last checkpoint and waits for its copies. The end of the attempt is reported
    /// afterwards, so the next one finds them.
    pub(crate) async fn finish(mut self, is_completed: bool) {
        if !self.ctx.saves_on_stop() || is_completed && !self.ctx.is_cancelled() {
            return;
        }
        if self.is_whole {
            let (_, cause) = self.attempt.save().await;
            self.say(cause).await;
        }
        self.attempt.finish(self.has_failed).await;
    }
}
