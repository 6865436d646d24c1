//! Adds a program of the user's shell to the software of a job, after one of its commands has failed to start that program.
//! `make` and Python, for example, start programs that the command line does not name.

use super::MapJob;
use crate::work::FailedCommand;
use rc_node_client::prepare::may_start_again_with_program;
use rc_node_model::api::ResultView;
use rc_node_outcome::command_output::CommandOutput;
use rc_scheduler::Status;

impl MapJob<'_> {
    /// Whether the command has failed, and runs again because the job has more software now.
    pub(super) async fn gets_missed_program(&self, view: &ResultView, output: &CommandOutput) -> bool {
        let command = &self.work.command;
        // An agent has no access to the user's shell.
        if view.status() != Some(Status::Failed)
            || command.grant.is_some()
            || !command.traits.get().is_some_and(|traits| may_start_again_with_program(&traits))
        {
            return false;
        }

        // The other commands wait here while the first one's program is resolved.
        let mut software = self.work.software.lock().await;
        if *software == self.software {
            let with = software.clone().unwrap_or_else(|| command.spec.with.clone());
            let failed = FailedCommand { command, with, view, stderr: output.stderr() };
            if let Some(with) = command.tasks.with_missed_program(failed).await {
                *software = Some(with);
            }
        }
        *software != self.software
    }
}
