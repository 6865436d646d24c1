//! Warns that a command has succeeded with empty files, and has not found a program of the user's shell.
//!
//! `env jq . a | sort > b` exits with 0 without `jq`. A placeholder only sends the command to a device with the program, if
//! there is one, and an absolute path finds no placeholder. But a script may do well without a program, as
//! `notify; touch done` does. Only its user can tell the two apart, so the command keeps its exit code and gets a notice.
//! The result names the program, so that the client can start the command again with it.

use std::collections::BTreeSet;

use rc_node_guess::errors::missing_program::{reported, reported_by_env, unfound_by_other_programs};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::result::{CommandResult, MissingSoftware};

use crate::handlers::command::CommandHandler;

/// Whether a command has written files, and neither they nor its standard output have a byte.
fn has_only_empty_files(CommandResult { output, files }: &CommandResult) -> bool {
    let unchanged = files.details.as_ref().map_or(&[][..], |details| &details.unchanged);
    let written = files.single().iter().filter(|file| unchanged.iter().all(|path| path.0 != file.path.as_bytes()));
    let lengths = Vec::from_iter(written.map(|file| file.bytes));

    let has_others = files.archive.is_some() || files.details.as_ref().is_some_and(|it| it.left_count > 0);
    output.stdout.is_empty() && !has_others && !lengths.is_empty() && lengths.iter().all(|bytes| *bytes == Some(0))
}

impl CommandHandler {
    /// Adds the warning to the output of a successful command.
    pub(crate) async fn warn_of_unstarted_program(&self, ctx: &TaskContext, result: &mut CommandResult) {
        let Some(program) = self.unstarted_program(ctx, result).await else { return };
        let warning = format!(
            "rc-node: the command's files are empty, and it has not found `{program}`, which your shell has; \
             if it needs that program, add --with local, or its package\n"
        );
        ctx.output(OutputStream::Stderr, warning.as_bytes());
        result.output.stderr.push_str(&warning);

        let name = program.rsplit('/').next().unwrap_or_default();
        result.output.missing = Some(MissingSoftware::Program(name.to_owned()));
    }

    async fn unstarted_program(&self, ctx: &TaskContext, result: &CommandResult) -> Option<String> {
        let stderr = &result.output.stderr;
        let by_starters = stderr.lines().filter_map(|line| reported(line).or_else(|| reported_by_env(line)));
        let programs = BTreeSet::from_iter(by_starters.chain(unfound_by_other_programs(stderr)));
        if programs.is_empty() || !has_only_empty_files(result) {
            return None;
        }

        for program in programs {
            if self.is_in_users_shell(ctx, program).await {
                return Some(program.to_owned());
            }
        }
        None
    }

    /// Whether the submitter's device has a program of this name. That device lists no paths.
    async fn is_in_users_shell(&self, ctx: &TaskContext, program: &str) -> bool {
        let reruns = &ctx.settings().reruns;
        let Some(submitter) = reruns.submitter.filter(|_| !self.programs.has(program)) else { return false };
        let name = program.rsplit('/').next().unwrap_or(program);

        let list = self.programs.list_of(submitter, reruns.job, true).await;
        list.of_commands.contains(name) || list.of_shell.contains(name)
    }
}
