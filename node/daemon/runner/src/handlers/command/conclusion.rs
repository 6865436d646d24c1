//! Turns the end of a command into its result or its error, and says whether the device is at fault.

use std::sync::Arc;

use serde_json::Value;

use super::files::WorkDirSnapshot;
use super::memory::{self, SystemKills};
use super::supervise::{CommandEnd, CommandEndCause};
use super::watch::ExceededLimit;
use super::{missing, outputs, surroundings};
use rc_node_base::disk_space::file_system_space;
use rc_node_base::units::show_duration;
use rc_node_model::command_result::{CommandResult, HINT_FIELD};
use rc_node_model::handler::TaskContext;
use rc_node_model::task_error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{SandboxTier, Signal};
use rc_scheduler::DeviceFault;

/// With less room than this for its work directory, the failure of a command is blamed on the device.
const FULL_DISK_BYTES: u64 = 1 << 20;

/// Stores the output and the files of a command, and returns its result. `killed`: the kernel has enforced its limit on memory.
pub(super) async fn conclude(
    ctx: &TaskContext,
    tier: SandboxTier,
    payload: CheckedCommand,
    inputs: Arc<WorkDirSnapshot>,
    ended: Result<CommandEnd, TaskError>,
    killed: bool,
    kills_before: SystemKills,
) -> Result<Value, TaskError> {
    let mut ended = ended.inspect_err(|_| ctx.set_device_fault(Some(DeviceFault::Killed)))?;
    let code = ended.exit.code();
    if matches!(ended.why, CommandEndCause::Exited) {
        if killed {
            // The exit code says nothing: a shell goes on without the process that was killed.
            ended.why = CommandEndCause::OverLimit(ExceededLimit::Memory(ctx.limits().memory_bytes_max));
        } else if let limit = ctx.limits().file_bytes_max
            && limit < u64::MAX
            && code == 128 + Signal::XFSZ.as_raw()
        {
            ended.why = CommandEndCause::OverLimit(ExceededLimit::FileSize(limit));
        } else if code != 0 && file_system_space(&inputs.dirs.work).is_some_and(|(_, free)| free < FULL_DISK_BYTES) {
            ended.why = CommandEndCause::OverLimit(ExceededLimit::FullDisk(code));
        }
    }
    let (stdout, stderr) = ctx.captured();
    let mut result = CommandResult::new(code, stdout.text(), stderr.text());
    if !matches!(ended.why, CommandEndCause::Stopped) {
        // A stopped attempt must end soon: another device may wait for the task.
        ended.whole.store(&mut result.output).await;
    }
    ended.whole.add_lengths(ctx, &mut result.output);
    // The output of an agent is that of other commands, so it says nothing about this device.
    if payload.agent.is_some() && matches!(ended.why, CommandEndCause::Exited) && (1..128).contains(&code) {
        let last_line = result.output.stderr.lines().next_back().unwrap_or_default();
        return Err(TaskError::task(last_line.trim_start_matches("rc-node: ")).with_result(result.to_value()));
    }
    if matches!(ended.why, CommandEndCause::Exited)
        && (!payload.output_globs.is_empty() || payload.umask.is_some() || inputs.may_have_results())
        && let Err(error) =
            outputs::store_outputs(ctx, inputs, payload.output_globs, payload.has_inline_outputs, &mut result).await
    {
        if error.class == ErrorClass::ResourceExhausted && !ctx.is_over_own_limit() {
            // This device has no room for the files.
            ctx.set_device_fault(Some(DeviceFault::Killed));
        }
        return Err(error.with_result(result.to_value()));
    }
    if matches!(ended.why, CommandEndCause::Exited)
        && let Some(error) = memory::shortage(ctx, code, &result.output.stderr, kills_before, ended.was_hit)
    {
        ctx.set_device_fault(Some(DeviceFault::Killed));
        return Err(error.with_result(result.to_value()));
    }
    if matches!(ended.why, CommandEndCause::Exited) && surroundings::lacks_instruction(code, &result.output.stderr) {
        ctx.set_device_fault(Some(DeviceFault::Unable));
        return Err(with_hint(TaskError::task("the command has failed"), &result, surroundings::OLD_CPU));
    }

    let error = match ended.why {
        CommandEndCause::Exited => match ended.exit.signal() {
            Some(signal) => {
                // A program that fails ends itself by other signals; these come from its system or its owner.
                if [Signal::KILL, Signal::TERM].iter().any(|sent| sent.as_raw() == signal) {
                    ctx.set_device_fault(Some(DeviceFault::Killed));
                }
                TaskError::task(format!("the command was killed by signal {signal}"))
            }
            None => {
                match missing::exit_error(ctx, &payload.argv, &payload.input_files, &payload.software, code).await {
                    Some((error, missing)) => {
                        result.output.missing = missing;
                        error
                    }
                    None => return Ok(result.to_value()),
                }
            }
        },
        CommandEndCause::Stopped => TaskError::stopped(),
        CommandEndCause::OverLimit(what) => {
            // An owner's limit may be higher elsewhere, but not the task's own.
            let own = &ctx.limits().sandbox;
            let is_own = match what {
                ExceededLimit::Memory(limit) => limit == own.memory_bytes,
                ExceededLimit::FileSize(limit) => Some(limit) == own.file_bytes,
                _ => false,
            };
            if is_own {
                ctx.set_over_own_limit();
            } else {
                ctx.set_device_fault(Some(DeviceFault::Killed));
            }
            TaskError::new(ErrorClass::ResourceExhausted, format!("the command was stopped: {what}"))
        }
        CommandEndCause::TimedOut(limit) => {
            let limit = show_duration(limit);
            let message = format!("the command did not finish within {limit} (`timeout` in its payload)");
            TaskError::new(ErrorClass::TimeoutError, message)
        }
    };

    let has_network = ctx.limits().sandbox.allow_network == Some(true);
    // Test runners report errors on their standard output.
    let streams = [&result.output.stderr, &result.output.stdout];
    Err(match streams.into_iter().find_map(|text| surroundings::sandbox_hint(tier, has_network, text)) {
        Some(hint) if error.class == ErrorClass::TaskError && ctx.device_fault().is_none() => {
            with_hint(error, &result, hint)
        }
        _ => error.with_result(result.to_value()),
    })
}

/// Adds a hint to the message, and to the result for clients that show only the output of a failed command.
fn with_hint(mut error: TaskError, result: &CommandResult, hint: &str) -> TaskError {
    let mut result = result.to_value();
    result[HINT_FIELD] = hint.into();
    error.message = format!("{} ({hint})", error.message);
    error.with_result(result)
}
