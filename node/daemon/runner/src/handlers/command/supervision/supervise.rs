//! Watches over a command's processes until all of them have ended.

use std::time::{Duration, Instant};

use rc_node_base::usage::ResourceUsage;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_sandbox::{ProcessExit, SandboxTier, SandboxedProcess};

use super::checkpoint::CommandCheckpoints;
use super::late_group::LateGroup;
use super::output::{PipePumps, StdinFeed};
use super::output_spill::OutputSpill;
use super::rerun_alarm::RerunAlarm;
use super::suspension::SuspendableCommand;
use super::watch::{ExceededLimit, PeakUsage, UsageLimits, UsageMeter, watch};
use crate::handlers::command::diagnosis::kill_watch::KillFinding;
use crate::handlers::command::diagnosis::placeholders::CommandPlaceholders;

/// How the command's main process ended.
pub(crate) struct CommandEnd {
    pub(crate) exit: ProcessExit,
    pub(crate) why: CommandEndCause,
    pub(crate) whole: OutputSpill,
    pub(crate) memory_kill: KillFinding,
    /// The time after which the processes of a replica had not ended, and were killed.
    pub(crate) killed_after: Option<Duration>,
}

/// The reason for the end.
pub(crate) enum CommandEndCause {
    Exited,
    Stopped,
    /// It was stopped instead of being suspended.
    HoldsLock,
    /// A timer of its own has counted a suspension.
    TimerExpired,
    TimedOut(Duration),
    OverLimit(ExceededLimit),
}

impl CommandEndCause {
    /// Whether the processes get time to clean up. One that is over its limits could use even more meanwhile, and a
    /// suspended one must not run.
    pub(crate) fn has_grace(&self, ctx: &TaskContext) -> bool {
        match self {
            Self::OverLimit(_) => false,
            Self::HoldsLock => true,
            _ => !ctx.suspension().is_wanted(),
        }
    }
}

/// Runs a process to its end: feeds its stdin, collects its output, stops it when needed and kills all its descendants.
/// `stop` completes when the process has to end.
pub(crate) async fn supervise(
    (ctx, stop): (&TaskContext, impl Future<Output = ()>),
    mut process: SandboxedProcess,
    stdin: Option<StdinFeed>,
    timeout: Option<Duration>,
    bounds: UsageLimits,
    mut checkpoints: Option<&mut CommandCheckpoints>,
) -> Result<CommandEnd, TaskError> {
    let marks = marks(ctx);
    let mut peak = PeakUsage::default();
    let processes = process.processes();
    let suspensions = SuspendableCommand::new(processes.clone(), bounds.granted_dirs.clone()).follow(ctx, || ());

    let is_replica = bounds.may_rest;
    let stop_time = bounds.stop_time;
    let volume = bounds.volume.clone();
    let placeholders = bounds.placeholders.clone();
    let rerun_alarm = bounds.rerun_alarm.clone();
    let ending = bounds.ending.clone();
    let late_group_plan = bounds.late_group.clone();
    let mut late_group = LateGroup::default();
    let mut meter = UsageMeter::new(&process, bounds);
    volume.iter().for_each(|volume| volume.resume_snapshots(ctx, &processes));
    let spent = checkpoints.as_ref().map(|checkpoints| checkpoints.elapsed()).unwrap_or_default();
    let output = match &checkpoints {
        _ if is_replica => OutputSpill::unstored(),
        Some(checkpoints) => checkpoints.output.clone(),
        None if let Some(StdinFeed::File(path)) = &stdin => {
            OutputSpill::of_filter(path.metadata().map_or(0, |it| it.len()))
        }
        None => OutputSpill::default(),
    };
    for stream in [&output.stdout, &output.stderr] {
        let mut stream = stream.lock().await;
        stream.placeholders.clone_from(&placeholders);
        stream.rerun_alarm.clone_from(&rerun_alarm);
    }
    let pumps = PipePumps::start(ctx, &mut process, stdin, output);

    let kill_probe = meter.kill_probe();
    let copies = async {
        match &mut checkpoints {
            Some(checkpoints) => Box::pin(checkpoints.watch(&processes, kill_probe)).await,
            None => std::future::pending().await,
        }
    };
    let time_up = async {
        match timeout {
            Some(timeout) => ctx.suspension().sleep(timeout.saturating_sub(spent)).await,
            None => std::future::pending().await,
        }
    };
    let why = tokio::select! {
        biased;
        exit = process.wait() => exit.map(|_| CommandEndCause::Exited),
        () = stop => Ok(CommandEndCause::Stopped),
        () = time_up => Ok(CommandEndCause::TimedOut(timeout.unwrap_or_default())),
        what = watch(ctx, &mut meter, &mut peak) => Ok(CommandEndCause::OverLimit(what)),
        why = suspensions => Ok(why),
        () = CommandPlaceholders::until_started(placeholders.as_ref()) => Ok(CommandEndCause::Stopped),
        () = RerunAlarm::until_raised(rerun_alarm.as_ref()) => Ok(CommandEndCause::Stopped),
        () = copies => Ok(CommandEndCause::Stopped),
        never = late_group.begin(late_group_plan, &processes) => never,
    };
    ending.cancel();
    if let Some(volume) = &volume {
        volume.pause_snapshots(ctx).await;
    }
    let why = match why {
        Ok(why) => why,
        Err(error) => {
            process.kill_tree(marks).await;
            late_group.end().await;
            return Err(wait_failed(error));
        }
    };

    let mut killed_after = None;
    let whole = if is_replica {
        // A server's data counts most: it may save also if it is suspended, or if only its shell has ended.
        let grace = match why {
            CommandEndCause::OverLimit(_) => Duration::ZERO,
            _ if ctx.is_cancelled() => stop_time.min(ctx.stop_grace()),
            _ => stop_time,
        };
        let began = Instant::now();
        process.stop(&processes, marks, grace).await;
        killed_after = (!grace.is_zero() && began.elapsed() >= grace).then_some(grace);
        let whole = pumps.finish().await.1;
        whole.release_held(ctx).await;
        whole
    } else if matches!(why, CommandEndCause::Exited) {
        let (closed, whole) = pumps.finish().await;
        if !closed || process.tier() == SandboxTier::Limits {
            // A process that left the group still holds a pipe, or may have closed it: search for it.
            process.kill_tree(marks).await;
        }
        whole
    } else {
        if !matches!(why, CommandEndCause::OverLimit(_))
            && ctx.saves_on_stop()
            && let Some(checkpoints) = checkpoints
        {
            Box::pin(checkpoints.stop(&mut process, &processes)).await;
            process.kill_tree(marks).await;
        } else if why.has_grace(ctx) {
            process.stop(&processes, marks, ctx.stop_grace()).await;
        } else {
            process.kill_tree(marks).await;
        }
        pumps.finish().await.1
    };

    let exit = process.wait().await;
    let has_lost_process = late_group.end().await;
    let exit = exit.map_err(wait_failed)?;
    if let Some(volume) = &volume {
        volume.processes_ended(ctx).await?;
    }
    // The kernel reports the largest single process, sampling the largest total of all processes.
    let most = |exact: Option<u64>, seen: u64| Some(exact.unwrap_or(0).max(seen)).filter(|most| *most > 0);
    ctx.add_usage(ResourceUsage {
        cpu_micros: most(exit.usage.cpu_micros, peak.cpu_micros),
        memory_bytes_max: most(exit.usage.memory_bytes_max, peak.memory_bytes),
    });

    let memory_kill = has_lost_process.map(KillFinding::of_group).unwrap_or_else(|| {
        let own_exit = matches!(why, CommandEndCause::Exited).then_some(exit);
        meter.last_kill_finding(own_exit, ctx.usage().memory_bytes_max.unwrap_or(0)).with_earlier_attempts(ctx)
    });
    Ok(CommandEnd { exit, why, whole, memory_kill, killed_after })
}

/// Environment variables that identify the processes of this attempt.
fn marks(ctx: &TaskContext) -> Vec<String> {
    let own = |(name, _): &&(String, String)| name == "RC_TASK_ID" || name == "RC_TASK_EPOCH";
    ctx.env().iter().filter(own).map(|(name, value)| format!("{name}={value}")).collect()
}

pub(crate) fn wait_failed(error: std::io::Error) -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, format!("cannot wait for the command: {error}"))
}
