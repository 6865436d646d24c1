//! Adds a program of the user's shell to the software of a job, after one of its commands has failed to start that program.
//! `make` and Python, for example, start programs that the command line does not name.

use super::MapJob;
use crate::work::FailedCommand;
use rc_node_client::prepare::{may_have_missed_program, may_start_again_with_program};
use rc_node_model::api::ResultView;
use rc_node_outcome::command_output::CommandOutput;

impl MapJob<'_> {
    /// If the command has missed a program, adds that program to the job's software. Returns whether the
    /// command should run again, because the job has more software now than this run had.
    pub(super) async fn gets_missed_program(&self, view: &ResultView, output: &CommandOutput) -> bool {
        let command = &self.work.command;
        // A job with a grant runs as an agent on another device, which has no access to the user's shell.
        if !may_have_missed_program(view)
            || command.grant.is_some()
            || !command.traits.get().is_some_and(|traits| may_start_again_with_program(&traits))
        {
            return false;
        }

        // All commands share the job's software. The others wait for this lock while the first one's program is resolved.
        let mut job_software = self.work.software.lock().await;
        let was_extended_by_other = *job_software != self.sent_software;
        if was_extended_by_other {
            return true;
        }

        // `None` stands for the software of the command line, which is that of `--with`.
        let with = job_software.clone().unwrap_or_else(|| command.spec.with.clone());
        let failed = FailedCommand { command, with, view, stderr: output.stderr() };
        if let Some(extended) = command.tasks.with_missed_program(failed).await {
            *job_software = Some(extended);
        }
        *job_software != self.sent_software
    }
}
