//! Tells a user who waits that commands are suspended, or keep losing their work.

use rc_node_model::api::TaskDetail;
use rc_node_model::reasons::{CodedReason, ReasonKind};
use rc_scheduler::suspension::SuspensionCause;
use std::collections::BTreeSet;

/// Most commands of a job that are named for their lost work. A device loses all its commands for the same cause.
const LOSSES_NAMED_MAX: usize = 3;

/// Says where and why a task is suspended, if it is.
#[must_use]
pub fn suspension_words(task: &TaskDetail) -> Option<String> {
    task.cause.as_ref()?.suspension()
}

/// Gives each notice about the interruptions of a job once.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct InterruptionNotices {
    resting_devices: BTreeSet<String>,
    losing_tasks: BTreeSet<String>,
    has_told_of_origin: bool,
}

impl InterruptionNotices {
    /// The notice for a device whose owner's policy has suspended a command. It is for users who see no progress line.
    pub fn of_rest(&mut self, task: &TaskDetail) -> Option<String> {
        let ReasonKind::Suspended { device, by, .. } = task.cause.as_ref()?.kind() else { return None };
        let words = suspension_words(task)?;
        let is_news = by == SuspensionCause::Policy.word() && self.resting_devices.insert(device.clone());
        is_news.then(|| format!("rc-node: {words}"))
    }

    /// The notice for the first command that waits for a file of `--with local`.
    pub fn of_origin(&mut self, task: &TaskDetail) -> Option<String> {
        let cause = task.cause.as_ref().filter(|cause| matches!(cause.kind(), ReasonKind::WaitsForOrigin { .. }))?;
        let is_news = !std::mem::replace(&mut self.has_told_of_origin, true);
        is_news.then(|| format!("rc-node: the command {}", cause.text()))
    }

    /// The notice for a command that has lost its work more than once.
    pub fn of_lost_work(&mut self, task: &TaskDetail) -> Option<String> {
        let words = task.cause.as_ref().and_then(CodedReason::lost_work)?;
        let is_news = self.losing_tasks.len() < LOSSES_NAMED_MAX && self.losing_tasks.insert(task.task_id.clone());
        is_news.then(|| format!("rc-node: task {} {words}", task.task_id))
    }
}
