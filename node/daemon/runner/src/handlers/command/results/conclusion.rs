//! Turns the end of a command into its result or its error, and decides whether it should run again.

use std::path::Path;
use std::sync::Arc;

use serde_json::Value;

use rc_node_base::disks::disk_space::file_system_space;
use rc_node_base::units::show_duration;
use rc_node_guess::errors::missing_program;
use rc_node_guess::words::programs::ShellNeeds;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::result::{CommandResult, HINT_FIELD, MissingSoftware};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::Signal;
use rc_scheduler::{RerunCause, RerunMark};

use super::outputs;
use crate::handlers::command::CommandHandler;
use crate::handlers::command::diagnosis::exit::{ExitDiagnosis, ExitFacts, diagnose};
use crate::handlers::command::diagnosis::kill_watch::KillFinding;
use crate::handlers::command::diagnosis::memory::SystemKills;
use crate::handlers::command::diagnosis::{missing, path_hints, surroundings, unequipped};
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::supervision::supervise::{CommandEnd, CommandEndCause};
use crate::handlers::command::supervision::watch::ExceededLimit;

/// With less room than this for its work directory, the failure of a command is blamed on the device.
const FULL_DISK_BYTES: u64 = 1 << 20;

/// Longer output is taken for the result of a command, and not for a log such as that of `make`.
const LOG_BYTES_MAX: usize = 32 << 10;

/// For a command that has succeeded, but cannot run again to rule out a kill.
const POSSIBLE_KILL_NOTICE: &str = "rc-node: the system killed a process for lack of memory while the command ran, and \
                                    this device cannot tell whose it was, so the result may be incomplete\n";

/// A program that a shell inside a successful command has missed without its placeholder, as in a Makefile's
/// pipeline. The command's own line and scripts may deal with that by `||`.
fn missed_after_output<'a>(
    payload: &CheckedCommand,
    inputs: &WorkDirSnapshot,
    stdout: &str,
    stderr: &'a str,
) -> Option<&'a str> {
    let program = inputs.placeholders.as_ref()?.missed_by_shell(stderr)?;
    // The command has not chosen such a program because of its placeholder.
    if inputs.witnesses.as_ref().is_some_and(|witnesses| witnesses.has(program)) {
        return None;
    }

    let scripts = missing::reporting_scripts(inputs, stderr);
    let is_optional = missing_program::has_alternative(payload.argv.iter().chain([&scripts]), program);
    (!is_optional && stdout.len() <= LOG_BYTES_MAX).then_some(program)
}

impl CommandHandler {
    /// Stores the output and the files of a command, and returns its result. `killed`: the kernel has enforced its limit on
    /// memory.
    pub(crate) async fn conclude(
        &self,
        ctx: &TaskContext,
        payload: CheckedCommand,
        inputs: Arc<WorkDirSnapshot>,
        ended: Result<CommandEnd, TaskError>,
        killed: bool,
        kills_before: SystemKills,
    ) -> Result<Value, TaskError> {
        let rerun = async |cause| self.ask_for_rerun(ctx, &payload, cause, None).await;
        let mut ended = match ended {
            Ok(ended) => ended,
            Err(error) => {
                rerun(RerunCause::Kill).await;
                return Err(error);
            }
        };
        ended.whole.release_held(ctx).await;
        self.witnesses.learn_from(ctx.settings().reruns.job, &inputs);
        if let Some(placeholders) = &inputs.placeholders
            && let Some(program) = placeholders.started()
        {
            placeholders.tell_of_stop(program);
            return Err(self.after_placeholder(ctx, &payload, program).await);
        }

        let code = ended.exit.code();
        let may_test_kill = self.may_test_kill(ctx, &payload);
        let has_succeeded = code == 0 && matches!(ended.why, CommandEndCause::Exited) && payload.agent.is_none();
        if has_succeeded && ended.memory_kill == KillFinding::Possible && !may_test_kill {
            ended.whole.stderr.lock().await.pass_on(ctx, OutputStream::Stderr, POSSIBLE_KILL_NOTICE.as_bytes()).await;
        }

        let (stdout, stderr) = ctx.captured();
        let mut result = CommandResult::new(code, stdout.text(), stderr.text());
        if matches!(ended.why, CommandEndCause::Exited)
            && let Some(limit) = limit_behind(ctx, code, killed, &inputs.dirs.work)
        {
            ended.why = CommandEndCause::OverLimit(limit);
        }
        if !matches!(ended.why, CommandEndCause::Stopped | CommandEndCause::HoldsLock) {
            // A stopped attempt must end soon: another device may wait for the task.
            ended.whole.store(&mut result.output).await;
        }
        ended.whole.add_lengths(ctx, &mut result.output);

        let interruption = match ended.why {
            CommandEndCause::Exited => None,
            CommandEndCause::Stopped | CommandEndCause::HoldsLock => Some(TaskError::stopped()),
            CommandEndCause::TimerExpired => Some(TaskError::task("the command's own timer expired")),
            CommandEndCause::OverLimit(what) => {
                match cause_of_limit(ctx, &what) {
                    Some(RerunCause::SuspectedKill) => self.after_lack_of_room(ctx, &payload).await,
                    Some(cause) => _ = rerun(cause).await,
                    None => ctx.set_over_own_limit(),
                }
                Some(TaskError::new(ErrorClass::ResourceExhausted, format!("the command was stopped: {what}")))
            }
            CommandEndCause::TimedOut(limit) => {
                let limit = show_duration(limit);
                let message = format!("the command did not finish within {limit} (`timeout` in its payload)");
                Some(TaskError::new(ErrorClass::TimeoutError, message))
            }
        };
        // The output of an agent is that of other commands, so it says nothing about this device.
        let of_agent = (payload.agent.is_some() && (1..128).contains(&code)).then(|| {
            TaskError::task(
                result.output.stderr.lines().next_back().unwrap_or_default().trim_start_matches("rc-node: "),
            )
        });
        if let Some(error) = interruption.or(of_agent) {
            return Err(error.with_result(result.to_value()));
        }

        if code != 0 {
            self.discard_check(ctx)?;
        }

        let globs = payload.output_globs.clone();
        let is_inline = payload.has_inline_outputs;
        if payload.beside.is_none()
            && (!globs.is_empty() || payload.umask.is_some() || inputs.may_have_results())
            && let Err(error) = outputs::store_outputs(ctx, Arc::clone(&inputs), globs, is_inline, &mut result).await
        {
            if error.class == ErrorClass::ResourceExhausted && !ctx.is_over_own_limit() {
                self.after_lack_of_room(ctx, &payload).await;
            }
            return Err(error.with_result(result.to_value()));
        }

        let stdout = if self.runs_worker { "" } else { result.output.stdout.as_str() };
        let stderr = if self.runs_worker { "" } else { result.output.stderr.as_str() };
        let needs = if code > 128 { unequipped::named_in(&payload, &inputs) } else { ShellNeeds::default() };
        let diagnosis = diagnose(ExitFacts {
            argv: &payload.argv,
            software: &payload.software,
            software_remark: &self.software_remark(ctx, &payload),
            code,
            signal: ended.exit.signal(),
            stdout,
            stderr,
            scripts: &missing::reporting_scripts(&inputs, stderr),
            has_system_killed: kills_before.has_grown(code != 0 || !stderr.is_empty()),
            memory_kill: ended.memory_kill,
            may_test_kill,
            is_alone: ctx.settings().reruns.is_alone,
            peak_bytes: ctx.usage().memory_bytes_max.unwrap_or(0),
            has_memory_limit: ctx.limits().memory_bytes_max.is_some(),
            is_android: rc_node_base::system::android::is_android(),
            needs: &needs,
            has_outside_effects: self.has_outside_effects(ctx),
        });
        let Some(ExitDiagnosis { message, hint, cause, missing, is_doubt }) = diagnosis else {
            if let Some(program) = missed_after_output(&payload, &inputs, stdout, stderr) {
                if self.needs_fallback(ctx, program).await {
                    return Err(self.after_placeholder(ctx, &payload, program).await);
                }
                if self.ask_for_rerun(ctx, &payload, RerunCause::MissingInPipeline, Some(program)).await {
                    return Err(TaskError::task(missing::elsewhere(program)).with_result(result.to_value()));
                }
            }
            if code == 0 && !inputs.is_reused && payload.agent.is_none() && payload.software.view().is_none() {
                self.check_empty_files(ctx, &payload, &inputs, &mut result).await?;
                self.tell_of_silenced_programs(ctx, &inputs, &mut result).await;
            }
            return Ok(result.to_value());
        };
        #[cfg(unix)]
        if let Some(missing) = missing.as_ref().filter(|_| !is_doubt)
            && let Some(error) = self.after_lack_with_addition(ctx, (&payload, &inputs), missing)
        {
            return Err(error.with_result(result.to_value()));
        }

        let program = if let Some(MissingSoftware::Program(name)) = &missing { Some(name.as_str()) } else { None };
        let unfound = inputs.placeholders.as_ref().and_then(|it| it.reported_in(stderr));
        if let Some(name) = unfound.or_else(|| inputs.placeholders.as_ref()?.missed_by_shell(stderr))
            && self.needs_fallback(ctx, name).await
        {
            return Err(self.after_placeholder(ctx, &payload, name).await);
        }

        let cause = cause.or(unfound.and(Some(RerunCause::SuspectedDevice)));
        let runs_again = match cause {
            Some(cause) => self.ask_for_rerun(ctx, &payload, cause, program).await,
            None => false,
        };
        if is_doubt && !runs_again {
            return Ok(result.to_value());
        }

        let has_network = ctx.limits().sandbox.allow_network == Some(true);
        // Test runners report errors on their standard output.
        let of_sandbox = |text| surroundings::sandbox_hint(self.shelter.tier(), has_network, text);
        let likely = || {
            let of_path = path_hints::hint(&inputs, payload.checkpoint.as_ref(), stderr);
            let of_image = payload.software.has_image().then(|| surroundings::image_hint(stderr)).flatten();
            of_path
                .or_else(|| of_image.or_else(|| of_sandbox(stderr)).or_else(|| of_sandbox(stdout)).map(str::to_owned))
        };
        let hint = hint.map(str::to_owned).or_else(|| path_hints::backslash_hint(&payload.argv, &inputs));
        let hint = hint.or_else(|| cause.is_none().then(likely)?);
        result.output.missing = missing;

        // Some clients show only the output of a failed command, so the result has the hint, too.
        let mut result = result.to_value();
        let Some(hint) = hint else { return Err(TaskError::task(message).with_result(result)) };
        let error = TaskError::task(format!("{message} ({hint})"));
        result[HINT_FIELD] = hint.into();
        Err(error.with_result(result))
    }

    /// Whether a second run may show if a kill for memory has hit the command.
    pub(crate) fn may_test_kill(&self, ctx: &TaskContext, payload: &CheckedCommand) -> bool {
        let runs_once = payload.terminal.is_some() || payload.beside.is_some() || payload.agent.is_some();
        !runs_once && self.may_repeat_after_kill(ctx)
    }

    /// Whether a second run could repeat an effect. A task's traits do not show the paths that a worker may change.
    fn has_outside_effects(&self, ctx: &TaskContext) -> bool {
        let traits = &ctx.settings().reruns.traits;
        let has_writable_paths = self.runs_worker && !self.grants.paths.is_empty();
        traits.has_outside_effects() || (has_writable_paths && !traits.is_idempotent)
    }

    /// Whether a command has to run again without a withdrawn placeholder. No other device has the program, and the command
    /// may have chosen it only because it has seen the placeholder.
    async fn needs_fallback(&self, ctx: &TaskContext, program: &str) -> bool {
        let reruns = &ctx.settings().reruns;
        reruns.permits_here(RerunCause::Fallback)
            && self.devices_with(program, &reruns.permitted(RerunCause::Placeholder)).await.is_empty()
    }

    /// Asks the coordinator to run a command again that has started, if that is permitted and may help. `program` is the one
    /// that it has missed. Returns whether it has asked.
    async fn ask_for_rerun(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
        cause: RerunCause,
        program: Option<&str>,
    ) -> bool {
        let reruns = &ctx.settings().reruns;
        program.inspect(|name| self.placeholders.note_missed(reruns.job, name));
        let others = reruns.permitted(cause);
        let devices = match (cause, program) {
            _ if payload.terminal.is_some() || payload.beside.is_some() => None,
            _ if self.runs_worker && !matches!(cause, RerunCause::Kill | RerunCause::OutOfMemory) => None,
            (RerunCause::SuspectedDevice, _) => (!others.is_empty() && payload.may_move()).then(Vec::new),
            (RerunCause::MissingProgram | RerunCause::MissingInPipeline, _) if self.has_own_system(ctx, payload) => {
                None
            }
            (RerunCause::MissingProgram | RerunCause::MissingInPipeline, program) => {
                // Any device may try if that is harmless. Otherwise, it has to have the program.
                let guess = RerunCause::SuspectedDevice;
                let known = match program.filter(|_| !reruns.permits(guess, false)) {
                    Some(program) => self.devices_with(program, &others).await,
                    None => Vec::new(),
                };
                let may_guess = reruns.permits(guess, false) || !reruns.permitted(guess).is_empty();
                (may_guess || !known.is_empty()).then_some(known)
            }
            _ => (reruns.permits_here(cause) || !others.is_empty()).then(Vec::new),
        };
        devices.map(|devices| ctx.set_rerun(RerunMark::new(cause, devices))).is_some()
    }

    /// Leaves a command whose files do not fit to another device. With outside effects it fails for good, because the
    /// default retry policy would repeat them.
    async fn after_lack_of_room(&self, ctx: &TaskContext, payload: &CheckedCommand) {
        if self.has_outside_effects(ctx) {
            ctx.set_over_own_limit();
        } else {
            self.ask_for_rerun(ctx, payload, RerunCause::SuspectedKill, None).await;
        }
    }

    /// Sends a command that has started a placeholder to the devices with that program, or else back to this one.
    async fn after_placeholder(&self, ctx: &TaskContext, payload: &CheckedCommand, program: &str) -> TaskError {
        // Under a system of its own, a placeholder stands for a program of this device.
        #[cfg(unix)]
        if self.has_own_system(ctx, payload) {
            return self.start_again_as_typed(ctx, program);
        }

        let reruns = &ctx.settings().reruns;
        self.placeholders.note_missed(reruns.job, program);
        let devices = self.devices_with(program, &reruns.permitted(RerunCause::Placeholder)).await;
        if devices.is_empty() && reruns.permits_here(RerunCause::Fallback) {
            ctx.set_rerun(RerunMark::new(RerunCause::Fallback, Vec::from_iter(self.programs.device())));
            // The summary of the job has this message, so no command needs a further notice.
            self.notices.is_first(ctx, program);
            let hint = missing::hint(program, &payload.software, &self.software_remark(ctx, payload));
            return TaskError::task(format!("no available device has `{program}`, so it runs without it ({hint})"));
        }
        ctx.set_rerun(RerunMark::new(RerunCause::Placeholder, devices));
        TaskError::task(missing::elsewhere(program))
    }
}

/// The limit that has made a command exit with this code, if any.
fn limit_behind(ctx: &TaskContext, code: i32, killed: bool, work_dir: &Path) -> Option<ExceededLimit> {
    let limits = ctx.limits();
    if killed {
        // The exit code says nothing: a shell goes on without the process that was killed.
        Some(ExceededLimit::Memory(limits.memory_bytes_max))
    } else if limits.file_bytes_max < u64::MAX && code == 128 + Signal::XFSZ.as_raw() {
        Some(ExceededLimit::FileSize(limits.file_bytes_max))
    } else if code != 0 && file_system_space(work_dir).is_some_and(|(_, free)| free < FULL_DISK_BYTES) {
        Some(ExceededLimit::FullDisk(code))
    } else {
        None
    }
}

/// `None` if the limit is the task's own. An owner's limit may be higher elsewhere.
fn cause_of_limit(ctx: &TaskContext, what: &ExceededLimit) -> Option<RerunCause> {
    let own = &ctx.limits().sandbox;
    match what {
        ExceededLimit::Memory(limit) if *limit == own.memory_bytes => None,
        ExceededLimit::FileSize(limit) if Some(*limit) == own.file_bytes => None,
        ExceededLimit::FullDisk(_) => Some(RerunCause::SuspectedKill),
        _ => Some(RerunCause::Kill),
    }
}
