//! Finds the commands that hold up a job and may not be repeated elsewhere, so that the user learns what it waits for.

use crate::client::ApiClient;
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
}

impl DelayWatch {
    /// Takes in how many commands have ended. Returns whether the open ones should be examined now.
    pub fn is_due(&mut self, ended: usize) -> bool {
        let unchanged_since = self.progress.filter(|(before, _)| *before == ended).map(|(_, since)| since);
        let is_due = unchanged_since.is_some_and(|since| since.elapsed() >= DELAY_AFTER);
        if is_due || unchanged_since.is_none() {
            self.progress = Some((ended, Instant::now()));
        }
        is_due
    }

    /// The new notices about these open tasks.
    pub async fn examine(&mut self, client: &mut ApiClient, tasks: &[String]) -> Vec<String> {
        let mut notices = Vec::new();
        for id in tasks.iter().take(super::follow::EXAMINED_MAX) {
            let Ok(task) = client.call(TASK.of(id).query(&NOT_LIVE)).await else { break };
            if let Some(kind @ ReasonKind::HeldUp { device, .. }) = task.cause.as_ref().map(CodedReason::kind)
                && self.named.insert(device.clone())
            {
                notices.push(format!("rc-node: task {id} {}", kind.words()));
            }
        }
        notices
    }
}
