//! Finds the commands that hold up a job, so that the user learns what it waits for: they are suspended, keep losing
//! their work, or are late and may not be repeated elsewhere.

use super::interruption::{InterruptionNotices, suspension_words};
use crate::client::ApiClient;
use rc_node_model::api::BatchView;
use rc_node_model::reasons::{CodedReason, ReasonKind};
use rc_node_model::routes::{NOT_LIVE, TASK};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// A job that has not advanced for this long is examined, and again at this interval.
pub const DELAY_AFTER: Duration = Duration::from_secs(3);

/// Names each device that holds up a job, once.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct DelayWatch {
    /// The number of ended commands, and when it has changed or the job was examined.
    progress: Option<(usize, Instant)>,
    named: BTreeSet<String>,
    interruptions: InterruptionNotices,
    /// The words for each suspended command, unless the job has advanced since.
    suspended: Vec<String>,
    has_progress_line: bool,
}

impl DelayWatch {
    /// Counts the suspended commands for a progress line, with the cause of the first. A caller that shows this gets no
    /// notices about suspensions.
    pub fn for_progress_line(&mut self) -> Option<String> {
        self.has_progress_line = true;
        let first = self.suspended.first()?;
        let alike = self.suspended.iter().filter(|words| *words == first).count();
        Some(match self.suspended.len() - alike {
            0 => format!("{alike} {first}"),
            others => format!("{alike} {first} (and {others} more)"),
        })
    }

    /// Takes in how many commands have ended. Returns whether the open ones should be examined now.
    pub fn is_due(&mut self, ended: usize) -> bool {
        let unchanged_since = self.progress.filter(|(before, _)| *before == ended).map(|(_, since)| since);
        let is_due = unchanged_since.is_some_and(|since| since.elapsed() >= DELAY_AFTER);
        if is_due || unchanged_since.is_none() {
            self.progress = Some((ended, Instant::now()));
            self.suspended.clear();
        }
        is_due
    }

    /// The new notices about a job, if it has made no progress for a while.
    pub async fn examine_job(&mut self, client: &mut ApiClient, job: &BatchView) -> Vec<String> {
        if !self.is_due(job.completed + job.failed) {
            return Vec::new();
        }
        let open = super::open_tasks(client, &job.batch_id).await;
        self.examine(client, &open).await
    }

    /// The new notices about these open tasks.
    pub async fn examine(&mut self, client: &mut ApiClient, tasks: &[String]) -> Vec<String> {
        let mut notices = Vec::new();
        for id in tasks.iter().take(super::job::EXAMINED_MAX) {
            let Ok(task) = client.call(TASK.of(id).query(&NOT_LIVE)).await else { break };
            self.suspended.extend(suspension_words(&task));
            notices.extend(self.interruptions.of_lost_work(&task));
            notices.extend(self.interruptions.of_origin(&task));
            if !self.has_progress_line {
                notices.extend(self.interruptions.of_rest(&task));
            }

            if let Some(kind @ ReasonKind::HeldUp { device, .. }) = task.cause.as_ref().map(CodedReason::kind)
                && self.named.insert(device.clone())
            {
                notices.push(format!("rc-node: task {id} {}", kind.words()));
            }
        }
        notices
    }
}
