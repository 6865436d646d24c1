//! Gives one task to a warm process, and collects its output.
//!
//! The first line on stdout does not end the task: it may be a stray `print`, and the real answer would then reach the
//! next task. So the process gets a blank, which begins its next line. When it has read that, it is done with this
//! task, and all that it has printed for it is in the pipes.

use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::io::ioctl_fionread;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::ChildStdin;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use rc_node_base::usage::ResourceUsage;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::TaskError;
use rc_node_sandbox::ProcessExit;

use super::meter::ProcessMeter;
use super::not_prepared;
use super::process::WarmProcess;
use crate::handlers::command::supervision::output::collect;
use crate::handlers::command::supervision::output_spill::OutputSpill;
use crate::handlers::command::supervision::supervise::{CommandEnd, CommandEndCause, wait_failed};
use crate::handlers::command::supervision::suspension::SuspendableCommand;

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
    /// The input was not one line.
    NotOneLine,
    /// It has exited, or was stopped or suspended.
    Ended,
}

/// The end of a task, for its process and as the end of a command.
pub(super) struct CallOutcome {
    pub(super) end: CallEnd,
    pub(super) ended: CommandEnd,
}

/// Runs one task.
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
    // A process that was suspended does not stay, because it may have lost its connections.
    let was_suspended = AtomicBool::new(false);
    let suspendable = SuspendableCommand::new(process.processes(), granted_dirs.clone());

    let control = async {
        let _done = done.clone().drop_guard();
        let mut written = 0;
        let awaits_input = process.input_probe();
        let (mut end, why) = tokio::select! {
            biased;
            _ = process.wait() => (CallEnd::Ended, CommandEndCause::Exited),
            () = ctx.cancelled() => (CallEnd::Ended, CommandEndCause::Stopped),
            why = suspendable.follow(ctx, || was_suspended.store(true, Ordering::Relaxed)) => (CallEnd::Ended, why),
            () = ctx.suspension().sleep(timeout.unwrap_or_default()), if timeout.is_some() => {
                (CallEnd::Ended, CommandEndCause::TimedOut(timeout.unwrap_or_default()))
            }
            is_one_line = exchange(stdin, input, &mut written, &answered) => {
                if is_one_line.map_err(not_prepared)? {
                    let exit = ProcessExit { status: ExitStatus::default(), usage: ResourceUsage::default() };
                    return Ok((was_suspended.load(Ordering::Relaxed).then_some(CallEnd::Ended), CommandEndCause::Exited, exit));
                }
                (CallEnd::NotOneLine, CommandEndCause::Stopped)
            }
            ended = watch(ctx, meter, awaits_input, &answered) => ended,
        };

        if matches!(why, CommandEndCause::Exited) {
            if ioctl_fionread(&*stdin) == Ok(written) && !answered.is_cancelled() {
                end = CallEnd::Unread;
            }
        } else if end == CallEnd::Ended && why.has_grace(ctx) {
            process.stop(&process.processes(), vec![mark.clone()], ctx.stop_grace()).await;
        }

        process.kill_tree(vec![mark.clone()]).await;
        Ok::<_, TaskError>((Some(end), why, process.wait().await.map_err(wait_failed)?))
    };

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
        control,
        collect(ctx, (OutputStream::Stdout, stdout), &whole.stdout, (&done, &done), count_lines),
        collect(ctx, (OutputStream::Stderr, stderr), &whole.stderr, (&done, &done), |_| {}),
    );

    let (end, why, exit) = controlled?;
    meter.usage.cpu_micros = meter.usage.cpu_micros.max(exit.usage.cpu_micros.unwrap_or(0));
    ctx.add_usage(meter.report());
    let end = end.unwrap_or(CallEnd::Answered { is_one_line: lines == 1 && is_whole });
    Ok(CallOutcome { end, ended: CommandEnd { exit, why, whole, was_hit: false, killed_after: None } })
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
