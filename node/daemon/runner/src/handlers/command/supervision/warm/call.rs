//! Gives one task to a warm process, and collects its output.
//!
//! Without the worker protocol, the first line on stdout does not end the task: it may be a stray `print`, and the real
//! answer would then reach the next task. So the process gets a blank, which begins its next line. When it has read
//! that, it is done with this task, and all that it has printed for it is in the pipes.

use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use rustix::io::ioctl_fionread;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::ChildStdin;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use rc_node_base::usage::ResourceUsage;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::TaskError;
use rc_node_sandbox::{PIPE_GRACE, ProcessExit, SandboxedProcess};
use rc_scheduler::DeviceFault;

use super::dialogue::{DialogueEnd, TaskDialogue};
use super::meter::ProcessMeter;
use super::not_prepared;
use super::process::WarmProcess;
use super::subtasks::AttemptSubtasks;
use crate::handlers::command::diagnosis::kill_watch::KillFinding;
use crate::handlers::command::supervision::output::collect;
use crate::handlers::command::supervision::output_spill::OutputSpill;
use crate::handlers::command::supervision::supervise::{CommandEnd, CommandEndCause, wait_failed};
use crate::handlers::command::supervision::suspension::SuspendableCommand;
use crate::handlers::worker_protocol::SubtaskApi;

/// A process that waits for input for so long without an answer will never give one.
const STALL_TIME: Duration = Duration::from_secs(3);
/// The first and the longest pause while the process has not read its input. No event reports that it has.
const READ_PAUSES: (Duration, Duration) = (Duration::from_micros(50), Duration::from_millis(100));
/// Size of the parts in which input is written.
const INPUT_BYTES: usize = 64 * 1024;

/// How a task left its process. Only one that has answered may stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallEnd {
    /// It has answered, and reads on.
    Answered { is_one_line: bool },
    /// It has exited without reading any of the task.
    Unread,
    /// It waited for more input without an answer.
    Stalled,
    /// The input was not one line, or a line of the output was no message.
    NotOneLine,
    /// It has exited, or was stopped or suspended.
    Ended,
}

/// The end of a task, for its process and as the end of a command.
pub(super) struct CallOutcome {
    pub(super) end: CallEnd,
    pub(super) ended: CommandEnd,
    /// The error that the process has reported in a message.
    pub(super) reported: Option<TaskError>,
}

/// Runs one task in a process that reads a line and prints a line.
pub(super) async fn call(
    ctx: &TaskContext,
    warm: &mut WarmProcess,
    input: impl AsyncRead + Unpin,
    timeout: Option<Duration>,
) -> Result<CallOutcome, TaskError> {
    warm.describe(ctx).map_err(not_prepared)?;
    let WarmProcess { process, stdin, stdout, stderr, meter, mark, granted_dirs, .. } = warm;
    let whole = OutputSpill::default();
    let answered = CancellationToken::new();
    let done = CancellationToken::new();

    let mut written = 0;
    let exchanged = async {
        let is_one_line = exchange(stdin, input, &mut written, &answered).await.map_err(not_prepared)?;
        Ok(if is_one_line { CallEnd::Answered { is_one_line } } else { CallEnd::NotOneLine })
    };
    let control = CallControl { process, meter, mark, granted_dirs, timeout, may_wait: &answered, done: &done };

    let mut lines = 0;
    let mut is_whole = false;
    let count_lines = |chunk: &[u8]| {
        // Only the difference between one line and more matters.
        lines += chunk.iter().filter(|byte| **byte == b'\n').take(2).count();
        // A filter such as `cat` repeats the blank.
        is_whole = chunk.iter().rfind(|byte| **byte != b' ').map_or(is_whole, |last| *last == b'\n');
        if lines > 0 {
            answered.cancel();
        }
    };

    let (controlled, (), ()) = tokio::join!(
        control.run(ctx, exchanged),
        collect(ctx, (OutputStream::Stdout, stdout), &whole.stdout, (&done, &done), count_lines),
        collect(ctx, (OutputStream::Stderr, stderr), &whole.stderr, (&done, &done), |_| {}),
    );

    let CallState { mut end, why, exit, memory_kill } = controlled?;
    if let CallEnd::Answered { is_one_line } = &mut end {
        *is_one_line = lines == 1 && is_whole;
    } else if !answered.is_cancelled() && has_exited_unread(&why, stdin, written) {
        end = CallEnd::Unread;
    }
    let ended = CommandEnd { exit, why, whole, memory_kill, killed_after: None };
    Ok(CallOutcome { end, ended, reported: None })
}

/// Runs one task in a process that speaks version 2 of the worker protocol.
pub(super) async fn converse(
    ctx: &TaskContext,
    warm: &mut WarmProcess,
    mut input: impl AsyncRead + Unpin,
    timeout: Option<Duration>,
    api: Arc<dyn SubtaskApi>,
) -> Result<CallOutcome, TaskError> {
    let mut payload = Vec::new();
    input.read_to_end(&mut payload).await.map_err(not_prepared)?;
    warm.describe(ctx).map_err(not_prepared)?;
    let WarmProcess { process, stdin, stdout, stderr, meter, mark, granted_dirs, .. } = warm;
    let whole = OutputSpill::default();
    let done = CancellationToken::new();
    // Such a process waits for input whenever it waits for a subtask.
    let may_wait = CancellationToken::new();
    may_wait.cancel();

    // The dialogue goes on while the process is being stopped, so that its clean-up can still make requests.
    let subtasks = AttemptSubtasks::new(ctx, api);
    let dialogue = TaskDialogue::new(ctx, &subtasks, stdin);
    let (tell_end, told_end) = oneshot::channel();
    let talk = async {
        let said = tokio::select! {
            biased;
            said = dialogue.run(payload, stdout) => said,
            () = done.cancelled().then(|()| sleep(PIPE_GRACE)) => DialogueEnd::Closed,
        };
        match said {
            DialogueEnd::Closed => {}
            DialogueEnd::Broken(_) => _ = tell_end.send(CallEnd::NotOneLine),
            _ => _ = tell_end.send(CallEnd::Answered { is_one_line: true }),
        }
        said
    };
    let exchanged = async {
        let Ok(end) = told_end.await else { return std::future::pending().await };
        Ok(end)
    };
    let control = CallControl { process, meter, mark, granted_dirs, timeout, may_wait: &may_wait, done: &done };

    let (controlled, said, ()) = tokio::join!(
        control.run(ctx, exchanged),
        Box::pin(talk),
        collect(ctx, (OutputStream::Stderr, stderr), &whole.stderr, (&done, &done), |_| {}),
    );
    let written = dialogue.written_bytes();
    let is_clean = dialogue.is_clean();

    let CallState { mut end, why, exit, memory_kill } = controlled?;
    let is_closed = matches!(said, DialogueEnd::Closed);
    let was_stopped = !matches!(why, CommandEndCause::Exited);
    if is_closed || was_stopped {
        subtasks.cancel_orphans();
    }

    if is_closed && has_exited_unread(&why, stdin, written) {
        end = CallEnd::Unread;
    } else if matches!(end, CallEnd::Answered { .. }) && !(is_clean && said.keeps_process()) {
        end = CallEnd::Ended;
    }
    // The reason for a stop counts more than an error with which the handler has answered it.
    let reported = if was_stopped && end != CallEnd::NotOneLine { None } else { apply(ctx, said) };
    let ended = CommandEnd { exit, why, whole, memory_kill, killed_after: None };
    Ok(CallOutcome { end, ended, reported })
}

/// Makes a result the task's standard output, as if the process had printed it. Returns the error of any other end.
fn apply(ctx: &TaskContext, said: DialogueEnd) -> Option<TaskError> {
    match said {
        DialogueEnd::Closed => None,
        DialogueEnd::Result(json) => {
            ctx.output(OutputStream::Stdout, json.get().as_bytes());
            None
        }
        DialogueEnd::Error(failure) => Some(failure.into()),
        DialogueEnd::Broken(error) => Some(error),
        DialogueEnd::Rejected(error) => {
            ctx.settings().reruns.note_unread_payload();
            Some(error)
        }
        DialogueEnd::Unable(error) => {
            ctx.set_device_fault(Some(DeviceFault::Unable));
            Some(error)
        }
    }
}

fn has_exited_unread(why: &CommandEndCause, stdin: &ChildStdin, written: u64) -> bool {
    matches!(why, CommandEndCause::Exited) && ioctl_fionread(stdin) == Ok(written)
}

/// The state of a process when its task is over.
struct CallState {
    end: CallEnd,
    why: CommandEndCause,
    exit: ProcessExit,
    memory_kill: KillFinding,
}

/// Watches over a process during one task.
struct CallControl<'a> {
    process: &'a mut SandboxedProcess,
    meter: &'a mut ProcessMeter,
    mark: &'a str,
    granted_dirs: &'a Arc<[PathBuf]>,
    timeout: Option<Duration>,
    /// Cancelled when a process that only waits for input no longer counts as stalled.
    may_wait: &'a CancellationToken,
    /// Cancelled when the task is over.
    done: &'a CancellationToken,
}

impl CallControl<'_> {
    /// Returns when the process has answered, as `exchanged` tells, or else when it has ended.
    async fn run(
        self,
        ctx: &TaskContext,
        exchanged: impl Future<Output = Result<CallEnd, TaskError>>,
    ) -> Result<CallState, TaskError> {
        let Self { process, meter, mark, granted_dirs, timeout, may_wait, done } = self;
        let _done = done.clone().drop_guard();
        // A process that was suspended does not stay, because it may have lost its connections.
        let was_suspended = AtomicBool::new(false);
        let suspendable = SuspendableCommand::new(process.processes(), Arc::clone(granted_dirs));
        let awaits_input = process.input_probe();

        let (mut end, why) = tokio::select! {
            biased;
            _ = process.wait() => (CallEnd::Ended, CommandEndCause::Exited),
            () = ctx.cancelled() => (CallEnd::Ended, CommandEndCause::Stopped),
            why = suspendable.follow(ctx, || was_suspended.store(true, Ordering::Relaxed)) => (CallEnd::Ended, why),
            () = ctx.suspension().sleep(timeout.unwrap_or_default()), if timeout.is_some() => {
                (CallEnd::Ended, CommandEndCause::TimedOut(timeout.unwrap_or_default()))
            }
            end = exchanged => match end? {
                end @ CallEnd::Answered { .. } => (end, CommandEndCause::Exited),
                end => (end, CommandEndCause::Stopped),
            },
            ended = watch(ctx, meter, awaits_input, may_wait) => ended,
        };

        let has_answered = matches!(end, CallEnd::Answered { .. });
        let exit = if has_answered {
            if was_suspended.load(Ordering::Relaxed) {
                end = CallEnd::Ended;
            }
            ProcessExit { status: ExitStatus::default(), usage: ResourceUsage::default() }
        } else {
            if end == CallEnd::Ended && !matches!(why, CommandEndCause::Exited) && why.has_grace(ctx) {
                process.stop(&process.processes(), vec![mark.to_owned()], ctx.stop_grace()).await;
            }
            process.kill_tree(vec![mark.to_owned()]).await;
            process.wait().await.map_err(wait_failed)?
        };

        meter.usage.cpu_micros = meter.usage.cpu_micros.max(exit.usage.cpu_micros.unwrap_or(0));
        ctx.add_usage(meter.report());

        let memory_kill = if has_answered {
            meter.kill_finding().await
        } else {
            meter.last_kill_finding(matches!(why, CommandEndCause::Exited).then_some(exit))
        };
        Ok(CallState { end, why, exit, memory_kill: memory_kill.with_earlier_attempts(ctx) })
    }
}

/// Writes the task as one line, and waits until the process has answered and reads on. Returns `false` if the input is
/// not one line, and never if the process has closed its input: then its exit ends the task.
async fn exchange(
    stdin: &mut ChildStdin,
    mut input: impl AsyncRead + Unpin,
    written: &mut u64,
    answered: &CancellationToken,
) -> std::io::Result<bool> {
    let mut chunk = Vec::with_capacity(INPUT_BYTES);
    let mut is_ended = false;
    while input.read_buf(&mut chunk).await? > 0 {
        if is_ended || chunk[..chunk.len() - 1].contains(&b'\n') {
            return Ok(false);
        }
        is_ended = chunk.ends_with(b"\n");
        write(stdin, &chunk, written).await;
        chunk.clear();
    }

    if !is_ended {
        write(stdin, b"\n", written).await;
    }

    answered.cancelled().await;
    // A program that prints a line while it starts would read the blank together with the task.
    until_read(stdin).await?;
    write(stdin, b" ", written).await;
    until_read(stdin).await?;
    Ok(true)
}

/// Waits until the process has read all that was written.
async fn until_read(stdin: &ChildStdin) -> std::io::Result<()> {
    let (mut pause, pause_max) = READ_PAUSES;
    while ioctl_fionread(stdin)? > 0 {
        if pause < Duration::from_millis(1) {
            // The runtime's timers would add a millisecond or two to every task.
            tokio::task::spawn_blocking(move || std::thread::sleep(pause)).await?;
        } else {
            sleep(pause).await;
        }
        pause = pause_max.min(pause * 2);
    }
    Ok(())
}

/// Writes all bytes and counts them. Never returns if the pipe is closed.
async fn write(stdin: &mut ChildStdin, mut bytes: &[u8], written: &mut u64) {
    while !bytes.is_empty() {
        let Ok(count @ 1..) = stdin.write(bytes).await else { return std::future::pending().await };
        *written += count as u64;
        bytes = &bytes[count..];
    }
}

/// Returns when the process exceeds a limit, or only waits for input although it has not answered.
async fn watch(
    ctx: &TaskContext,
    meter: &mut ProcessMeter,
    awaits_input: impl Fn() -> bool + Clone + Send + 'static,
    answered: &CancellationToken,
) -> (CallEnd, CommandEndCause) {
    let mut active_at = Instant::now();
    meter.hurry();
    loop {
        let cpu_micros = meter.usage.cpu_micros;
        let sample = meter.next(Duration::ZERO).await;
        if let Some(limit) = sample.excess {
            return (CallEnd::Ended, CommandEndCause::OverLimit(limit));
        }
        ctx.seen_usage(meter.unreported());
        ctx.add_usage(ResourceUsage { cpu_micros: None, ..meter.unreported() });
        ctx.settings().cpu_demand.report(sample.cpu_demand_milli);

        let is_still = meter.usage.cpu_micros == cpu_micros && !answered.is_cancelled();
        if !(is_still && tokio::task::spawn_blocking(awaits_input.clone()).await.unwrap_or(false)) {
            active_at = Instant::now();
        } else if active_at.elapsed() >= STALL_TIME {
            return (CallEnd::Stalled, CommandEndCause::Stopped);
        } else {
            meter.hurry();
        }
    }
}
