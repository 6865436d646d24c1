//! Judges that no device can run a task, so that a wait would be silent and without an end.

use rc_node_model::api::TaskDetail;
use rc_node_model::reasons::{CodedReason, ReasonKind, optional_words};
use rc_scheduler::{Reason, Status};
use std::time::Duration;
use tokio::time::Instant;

/// Time for devices to be found and to report their capabilities, before a task counts as one that no device can run.
pub const NO_FIT_AFTER: Duration = Duration::from_secs(5);

/// Whether no device can take the task now. If a suitable device is merely busy, the task is queued instead.
pub fn fits_nowhere(status: Option<Status>, reason: Option<&str>) -> bool {
    // A reason of a later version counts, too.
    let waits_for_tasks = |reason| Reason::from_word(reason) == Some(Reason::WaitingDependency);
    status == Some(Status::Pending) && reason.is_some_and(|reason| !waits_for_tasks(reason))
}

/// Why no device is suitable for a task.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct NoFitReason {
    /// The reason for people.
    pub words: String,
    /// The task's type, if the closest device has never heard of it.
    pub unknown_type: Option<String>,
    /// The worker that has offered the task's type has stopped.
    pub has_worker_stopped: bool,
}

impl NoFitReason {
    /// The reason of a task that no device can take now.
    pub fn of(task: &TaskDetail) -> Option<Self> {
        (task.reason() == Some(Reason::NoEligibleDevice) || fits_nowhere(task.status(), task.reason.as_deref()))
            .then(|| Self::new(task.cause.as_ref(), task.detail.as_ref()))
    }

    /// The reason with this code or, without a code, this text.
    pub fn new(cause: Option<&CodedReason>, detail: Option<&String>) -> Self {
        let unknown = |unmet: &CodedReason| match unmet.kind() {
            ReasonKind::TypeUnknown { task_type } => Some(task_type.clone()),
            _ => None,
        };
        let unknown_type = match cause.map(CodedReason::kind) {
            Some(ReasonKind::ClosestDevice { unmet, .. }) => unmet.iter().find_map(unknown),
            _ => None,
        };
        let words = optional_words(cause, detail).unwrap_or("no device meets its requirements");
        let has_worker_stopped = matches!(cause.map(CodedReason::kind), Some(ReasonKind::WorkerStopped { .. }));
        Self { words: words.to_owned(), unknown_type, has_worker_stopped }
    }
}

/// Measures for how long no device has been suitable for a task.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct NoFitTimer {
    since: Option<Instant>,
}

impl NoFitTimer {
    /// Takes in why the task waits now, and returns whether it is time to give up. A busy or paused device becomes
    /// available again, and so may the device that went offline after the task `has_begun`.
    pub fn is_over(&mut self, reason: Option<Reason>, has_begun: bool) -> bool {
        if reason != Some(Reason::NoEligibleDevice) || has_begun {
            self.since = None;
            return false;
        }
        self.since.get_or_insert_with(Instant::now).elapsed() >= NO_FIT_AFTER
    }

    /// The same for a task in detail. Returns the reason for giving up.
    pub fn verdict(&mut self, task: &TaskDetail) -> Option<NoFitReason> {
        if self.is_over(task.reason(), !task.attempts.is_empty()) { NoFitReason::of(task) } else { None }
    }
}
