//! Judges a command that has exited with 0 and written only empty files, although it has not found a program of the user's
//! shell. Both of these lines do so on a device without their programs:
//!
//! ```sh
//! env jq . a.json | sort > b     # wrong: b lacks its lines
//! env notify-send ok; touch b    # right: b is meant to be empty
//! ```
//!
//! They differ in the missing program's standard output, which a [witness](super::witnesses) can see. If a pipeline was to
//! carry that into a file, the command fails, as it does without `env`. Otherwise it keeps its exit code, and gets a warning.

use rc_node_guess::errors::missing_program::{
    path_reported_by_bash, reported, reported_by_env, unfound_by_other_programs,
};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::result::{CommandResult, MissingSoftware};
use rc_node_model::command::stop_notice;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;

use super::missing;
use super::stubs::{self, OutputUse};
use super::witnesses::{WitnessLesson, can_have_witness, file_name, may_get_witnesses};
use crate::handlers::command::CommandHandler;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::inputs::lessons::may_run_again;

/// The files that a command has written, if none of them has a byte.
fn only_empty_files(CommandResult { files, .. }: &CommandResult) -> Vec<&str> {
    let unchanged = files.details.as_ref().map_or(&[][..], |details| &details.unchanged);
    let written = files.single().iter().filter(|file| unchanged.iter().all(|path| path.0 != file.path.as_bytes()));

    let has_others = files.archive.is_some() || files.details.as_ref().is_some_and(|it| it.left_count > 0);
    if has_others || written.clone().any(|file| file.bytes != Some(0)) {
        return Vec::new();
    }
    written.map(|file| file.path.as_str()).collect()
}

/// Whether the command has written each of these files anew after its last stub, as a fallback does.
fn are_rewritten(files: &[&str], inputs: &WorkDirSnapshot) -> bool {
    let last_stub = stubs::last_start(&inputs.dirs.tmp);
    let date = |path: &&str| inputs.dirs.work.join(path).symlink_metadata().and_then(|file| file.modified()).ok();
    files.iter().all(|path| date(path) > last_stub)
}

/// The programs that an error output reports as missing.
pub(super) fn reported_programs(stderr: &str) -> impl Iterator<Item = &str> {
    let by_starter = |line| reported(line).or_else(|| reported_by_env(line)).or_else(|| path_reported_by_bash(line));
    stderr.lines().filter_map(by_starter).chain(unfound_by_other_programs(stderr))
}

impl CommandHandler {
    /// Fails if a successful command's files are empty for lack of a program, or if it has to run again with a witness or
    /// without one. Otherwise it may add the warning to the result.
    pub(crate) async fn check_empty_files(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        result: &mut CommandResult,
    ) -> Result<(), TaskError> {
        let empty_files = only_empty_files(result);
        let witnessed = inputs.witnesses.as_ref().map(|it| it.started(&inputs.dirs.tmp)).unwrap_or_default();

        if let Some((program, _)) = witnessed.iter().find(|(_, output)| **output == OutputUse::FeedsFile)
            && !are_rewritten(&empty_files, inputs)
        {
            result.output.missing = Some(MissingSoftware::Program(file_name(program).to_owned()));
            let message = missing::not_found(program, &command.software, &self.software_remark(ctx, command));
            return Err(TaskError::task(message).with_result(result.to_value()));
        }

        // A script that has not found a path may test it, or install its program there.
        if self.witnesses.checked_program(ctx).is_some_and(|program| program.contains('/')) {
            self.discard_check(ctx)?;
        }
        if empty_files.is_empty() {
            return Ok(());
        }

        // The reports of witnesses have no paths, and the command may have hidden them.
        let is_witnessed = |program: &&str| witnessed.keys().any(|known| file_name(known) == file_name(program));
        let reported = reported_programs(&result.output.stderr).filter(|program| !is_witnessed(program));
        let unseen = self.only_users_programs(ctx, inputs, reported.map(str::to_owned).collect()).await;

        if let Some(program) = unseen.iter().find(|program| self.may_check(ctx, command, inputs, result, program)) {
            self.witnesses.lessons.add(ctx, WitnessLesson::Check(program.clone()));
            let why = format!("its files are empty, so the device checks what it does without `{program}`");
            return Err(self.run_again_with_notice(ctx, why, &stop_notice::about(program)));
        }

        if result.output.stdout.is_empty()
            && let Some(program) = witnessed.keys().chain(&unseen).next()
        {
            warn_of_empty_files(ctx, program, result);
        }
        Ok(())
    }

    /// Whether a command may run again with a witness for this program.
    fn may_check(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        result: &CommandResult,
        program: &str,
    ) -> bool {
        let reruns = &ctx.settings().reruns;
        // The user has this output already, and the witness of a path is likely to change it.
        let may_spoil_output = program.contains('/') && reruns.is_single && !result.output.stdout.is_empty();
        let is_known = self.witnesses.is_harmless(reruns.job, program) || self.witnesses.lessons.latest(ctx).is_some();

        can_have_witness(program)
            && may_get_witnesses(command, inputs)
            && may_run_again(ctx, command)
            && !may_spoil_output
            && !is_known
    }

    /// Fails if this run has checked a program, so that the command runs again without the witness that may have misled it.
    pub(crate) fn discard_check(&self, ctx: &TaskContext) -> Result<(), TaskError> {
        let Some(program) = self.witnesses.checked_program(ctx) else { return Ok(()) };
        self.witnesses.lessons.add(ctx, WitnessLesson::Checked);

        let why = format!("it has had a stub for `{program}`, so it runs without one");
        Err(self.run_again_with_notice(ctx, why, &stop_notice::about(&program)))
    }
}

/// The result names the program, so that the client can start the command again with it.
fn warn_of_empty_files(ctx: &TaskContext, program: &str, result: &mut CommandResult) {
    let notice = format!(
        "rc-node: the command's files are empty, and it has not found `{program}`; \
         if it needs that program, add --with local, or its package\n"
    );
    ctx.output(OutputStream::Stderr, notice.as_bytes());
    result.output.stderr.push_str(&notice);
    result.output.missing = Some(MissingSoftware::Program(file_name(program).to_owned()));
}
