//! Tells a user who waits for a batch that no device can run its remaining tasks.

use super::look;
use crate::args::TaskSelection;
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use crate::watch::NO_FIT_AFTER;
use rc_node_model::api::{BatchView, WAITING};
use rc_node_model::reasons::optional_words;
use rc_node_model::routes::{NOT_LIVE, TASK};
use rc_scheduler::Reason;
use tokio::time::Instant;

/// Notices when no device can run the remaining tasks, because the wait would then be silent and without an end.
#[derive(Default)]
pub(super) struct BatchStallDetector {
    since: Option<Instant>,
    said: bool,
}

impl BatchStallDetector {
    /// Tasks that are examined; if the others could run, some of them would.
    const EXAMINED: u32 = 20;

    /// Prints a notice, once, if all open tasks have waited for a suitable device for a while.
    pub(super) async fn check(&mut self, session: &mut NodeSession, view: &BatchView, progress: &mut ProgressReporter) {
        let open = view.total - view.completed - view.failed - view.cancelled - view.forgotten;
        let waiting = view.by_status.get(WAITING).copied().unwrap_or(0);
        if waiting < open {
            *self = Self::default();
            return;
        }
        let since = *self.since.get_or_insert_with(Instant::now);
        if self.said || since.elapsed() < NO_FIT_AFTER {
            return;
        }
        self.said = true;
        // Without an answer the wait goes on; it reports errors itself.
        let Ok(tasks) = look(session, &view.batch_id, TaskSelection::Open, Self::EXAMINED).await else { return };
        let mut why = None;
        for task in &tasks.tasks {
            let Ok(task) = session.client.call(TASK.of(&task.task_id).query(&NOT_LIVE)).await else { return };
            match task.reason() {
                Some(Reason::NoEligibleDevice | Reason::NotEnoughReplicas) => {
                    let words = optional_words(task.cause.as_ref(), task.detail.as_ref());
                    why = why.or(words.map(|words| (task.task_id, words.to_owned())));
                }
                Some(Reason::WaitingDependency) => {}
                _ => return,
            }
        }
        if let Some((task, why)) = why {
            let rest = if open == 1 { "the remaining task".to_owned() } else { format!("the {open} remaining tasks") };
            progress.notice(&format!(
                "no device can run {rest} now: {why}\n\
                 waiting for one; Ctrl-C stops waiting; see: rc-node explain {task}"
            ));
        }
    }
}
