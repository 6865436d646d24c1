//! Tells a user who waits for a batch that its remaining tasks wait for software or a late device, or that
//! no device can run them.

use crate::client::ApiClient;
use crate::progress::{OpenQuestion, ProgressReporter};
use crate::software::SoftwareProgress;
use rc_node_client::follow::{DelayWatch, JobFollower, JobStall, NO_FIT_AFTER, open_tasks};
use std::time::Duration;
use tokio::time::Instant;

/// How long no task has run when the node is asked about software.
const SOFTWARE_AFTER: Duration = Duration::from_millis(500);

/// Notices when no device can run the remaining tasks, because the wait would then be silent and without an end.
#[derive(Default)]
pub(super) struct BatchStallDetector {
    since: Option<Instant>,
    /// The present pause has been examined.
    is_examined: bool,
    said: bool,
    pub(super) delays: DelayWatch,
    software: SoftwareProgress,
    /// The open tasks that may wait for software; `None` until they are listed.
    preparing: Option<Vec<String>>,
}

impl BatchStallDetector {
    /// Shows the software that open tasks wait for, if any.
    async fn waits_for_software(&mut self, client: &mut ApiClient, job: &JobFollower) -> bool {
        if self.preparing.is_none() {
            self.preparing = Some(open_tasks(client, &job.view.batch_id).await);
        }
        self.software.of_tasks(client, self.preparing.get_or_insert_default()).await
    }

    /// Prints a notice, once, if all open tasks have waited for a suitable device for a while.
    pub(super) async fn check(&mut self, client: &mut ApiClient, job: &JobFollower, progress: &mut ProgressReporter) {
        // A command may wait for the answer to an open question, which says enough.
        if OpenQuestion::count() == 0 {
            self.delays.examine_job(client, &job.view).await.iter().for_each(|text| progress.notice(text));
        }

        if !job.is_idle() {
            *self = Self { said: self.said, delays: std::mem::take(&mut self.delays), ..Self::default() };
            return;
        }
        let since = *self.since.get_or_insert_with(Instant::now);
        if since.elapsed() >= SOFTWARE_AFTER && self.waits_for_software(client, job).await {
            // The time without a device counts from the end of that.
            self.since = Instant::now().checked_sub(SOFTWARE_AFTER);
            return;
        }
        if self.said || self.is_examined || since.elapsed() < NO_FIT_AFTER {
            return;
        }
        self.is_examined = true;
        if let Some(JobStall { tasks: open, task_id: task, why, .. }) = job.stall(client).await {
            self.said = true;
            let why = why.words;
            let rest = if open == 1 { "the remaining task".to_owned() } else { format!("the {open} remaining tasks") };
            progress.notice(&format!(
                "no device can run {rest} now: {why}\n\
                 waiting for one; Ctrl-C stops waiting; see: rc-node explain {task}"
            ));
        }
    }
}
