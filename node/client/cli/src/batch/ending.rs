//! Ends the wait for a batch or a flow: deals with its files, and sums it up in one line on a terminal.

use super::files::fetch_and_sum_up;
use crate::args::{BackupFlag, TaskSelection};
use crate::deliver::aftermath::{has_ended, name_batch_files};
use crate::error::CliError;
use crate::follow::job::idle_devices::DroppedDevices;
use crate::follow::job::look;
use crate::interrupt::fetched;
use crate::output::short_id;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_base::units::show_duration;
use rc_node_model::api::BatchView;
use tokio::time::Instant;

/// A wait for a job that is over, whether or not the job is.
pub(crate) struct JobEnding {
    pub(crate) id: String,
    /// The exit code of the wait.
    pub(crate) code: u8,
    /// The time of the submission, if this process has made it.
    pub(crate) began: Option<Instant>,
}

impl JobEnding {
    /// Leaves the job's files in the cluster, and returns the exit code.
    pub(crate) async fn leave_files(self, session: &mut NodeSession) -> u8 {
        name_batch_files(&mut session.client, &self.id, self.code).await;

        if has_ended(self.code)
            && let Some(view) = self.review(session).await
            && let Some(mut line) = self.summary(&view)
        {
            if view.kind == "flow" {
                line.push_str(&format!("; see: rc-node result {}", short_id(&self.id)));
            }
            ProgressReporter::stderr().notice(&line);
        }
        self.code
    }

    /// Writes the job's files to the current directory, and returns the exit code.
    pub(crate) async fn fetch_files(
        self,
        paths: &NodePaths,
        session: &mut NodeSession,
        backup: BackupFlag,
    ) -> Result<u8, CliError> {
        if has_ended(self.code) {
            let summary = self.review(session).await.and_then(|view| self.summary(&view));
            fetched(fetch_and_sum_up(paths, session, &self.id, None, backup, summary)).await?;
        }
        Ok(self.code)
    }

    /// Reads the job, and tells its author which devices got no more of its tasks.
    async fn review(&self, session: &mut NodeSession) -> Option<BatchView> {
        let view = look(session, &self.id, TaskSelection::All, 1).await.ok()?;
        if self.began.is_some()
            && let Some(task) = view.tasks.first()
            && let Some(notice) = DroppedDevices::of(&mut session.client, &task.task_id).await.notice()
        {
            ProgressReporter::stderr().notice(&notice);
        }
        Some(view)
    }

    /// The last line, if a person is watching.
    fn summary(&self, view: &BatchView) -> Option<String> {
        if !ProgressReporter::stderr().is_terminal() {
            return None;
        }

        let noun = view.job_kind().unit();
        let plural = if view.completed == 1 { "" } else { "s" };
        let mut line = format!("rc-node: {} {noun}{plural} done", view.completed);
        if let Some(began) = self.began {
            line.push_str(&format!(" in {}", show_duration(began.elapsed())));
        }
        for (count, word) in [(view.failed, "failed"), (view.cancelled, "cancelled")] {
            if count > 0 {
                line.push_str(&format!(", {count} {word}"));
            }
        }
        Some(line)
    }
}
