//! Counts a failure after a suspension as a preemption (rule 27g).
//!
//! A suspension stops a command's processes, but not the world around them. Suppose that an import talks to a database,
//! and its phone rests for five minutes. The server closes the silent connection, and the import fails with its next row.
//! Nothing is wrong with the command, and no exit code or message tells this failure from a real one. So the command is
//! *disturbed* from its first suspension on, and any failure lets it run again.

use super::LeaseHolder;
use crate::coordinator::traits_of;
use crate::core::Scheduler;
use crate::id::TaskId;
use crate::record::AttemptOutcome;
use crate::suspension::{SuspensionCause, is_plain_command};
use crate::task::{ErrorClass, RerunCause, RunSandboxes, may_rerun};
use alloc::format;

impl LeaseHolder {
    /// Whether a failure of an attempt here would count as a preemption.
    pub(crate) fn is_disturbed(&self, task: TaskId) -> bool {
        self.runs.get(task).is_some_and(|run| run.is_disturbed)
    }
}

impl Scheduler {
    /// Notes that an attempt is being suspended.
    pub(super) fn note_disturbance(&mut self, task: TaskId, cause: SuspensionCause) {
        let Some(entry) = self.store.get(task) else { return };
        let confines = self.devices.own().capacity.confines();
        let sandboxes = RunSandboxes { earlier: confines, next: confines };
        let is_harmless = may_rerun(&traits_of(&self.env, entry), RerunCause::SuspectedKill, sandboxes).is_ok();
        // Isolation suspends a command so that its effects do not happen twice. It must not repeat them itself.
        let may_run_again = is_plain_command(entry.spec()) && (cause != SuspensionCause::Isolation || is_harmless);

        if let Some(run) = self.holder.runs.get_mut(task) {
            run.is_disturbed |= may_run_again && run.command_started.is_some();
        }
    }
}

/// The outcome of a disturbed attempt, with the mark that lets its task run again if it has failed.
pub(super) fn after_disturbance(outcome: AttemptOutcome) -> AttemptOutcome {
    let Some((class, message)) = &outcome.error else { return outcome };
    // The limits that rc-node enforces count no suspension, and a kill has its own rules.
    let has_other_cause = *class == ErrorClass::Timeout
        || outcome.is_over_own_limit()
        || outcome.cause().is_some_and(RerunCause::is_kill)
        || !outcome.has_started();
    if has_other_cause {
        return outcome;
    }

    let error = Some((*class, format!("after a suspension, {message}")));
    AttemptOutcome { error, ..outcome.without_mark() }.with_rerun_mark(&RerunCause::Suspension.into())
}
