//! Suspends a command's processes and resumes them when the scheduler wishes it, unless that would do harm (rule 27g).
//!
//! Locks and timers outlast a suspension. An import that rests in the middle of a transaction would keep its owner's
//! database locked until the next night, so it runs on to the end of the transaction, or is stopped. A timer that has
//! counted the suspension would cut the command short, so the command ends and runs again.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use rc_node_handler::{SuspensionTerms, TaskContext};
use rc_node_sandbox::TaskProcesses;

use super::supervise::CommandEndCause;

/// A command that holds a lock runs on for at most this time, so that it may release the lock.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(5);
const LOCK_POLL_PAUSE: Duration = Duration::from_millis(50);

/// The processes of a command, which may have to be suspended.
#[derive(Clone)]
pub(crate) struct SuspendableCommand {
    processes: TaskProcesses,
    /// The owner's directories, as the command sees them.
    granted_dirs: Arc<[PathBuf]>,
    timer_expired: CancellationToken,
}

/// The state of the processes after a try to follow a wish.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProcessState {
    Running,
    /// They run, although they should not.
    HoldingLock,
    Suspended,
    /// One of them cannot be suspended.
    OutOfControl,
}

impl SuspendableCommand {
    pub(crate) fn new(processes: TaskProcesses, granted_dirs: Arc<[PathBuf]>) -> Self {
        Self { processes, granted_dirs, timer_expired: CancellationToken::new() }
    }

    /// Follows the scheduler's wishes. Returns only if the command must end instead. `before_suspension` is called before the
    /// processes are touched.
    pub(crate) async fn follow(self, ctx: &TaskContext, before_suspension: impl Fn()) -> CommandEndCause {
        let mut changes = ctx.suspension().follow();
        let mut state = ProcessState::Running;
        let mut lock_seen_at = None;
        loop {
            let is_wanted = ctx.suspension().is_wanted();
            if is_wanted || state != ProcessState::Running {
                before_suspension();
                let command = self.clone();
                let terms = ctx.suspension().terms();
                let step = tokio::task::spawn_blocking(move || command.step(state, is_wanted, terms));
                // An error means that the runtime is shutting down.
                state = step.await.unwrap_or(state);
            }

            let is_locked = state == ProcessState::HoldingLock;
            lock_seen_at = is_locked.then(|| lock_seen_at.unwrap_or_else(Instant::now));
            if state == ProcessState::OutOfControl {
                return CommandEndCause::Stopped;
            }
            if lock_seen_at.is_some_and(|seen| seen.elapsed() >= LOCK_WAIT_MAX) {
                tracing::info!("stopping a command instead of suspending it: it holds a lock in a granted directory");
                return CommandEndCause::HoldsLock;
            }

            tokio::select! {
                () = changes.next() => {}
                () = tokio::time::sleep(LOCK_POLL_PAUSE), if is_locked => {}
                () = self.timer_expired.cancelled() => return CommandEndCause::TimerExpired,
            }
        }
    }

    /// Suspends or resumes the processes, and returns their new state. Blocks for a moment.
    fn step(&self, state: ProcessState, is_wanted: bool, terms: SuspensionTerms) -> ProcessState {
        let must_be_unlocked = !terms.is_isolated && !self.granted_dirs.is_empty();
        if is_wanted && !must_be_unlocked {
            return if self.processes.suspend(true) { ProcessState::Suspended } else { ProcessState::OutOfControl };
        }

        let mut is_suspended = state == ProcessState::Suspended;
        if is_wanted && !self.may_hold_lock() {
            // A process may take a lock until it has stopped, so only a second look counts.
            #[cfg(unix)]
            let _frozen = self.processes.freeze();
            if !self.processes.suspend(true) {
                return ProcessState::OutOfControl;
            }
            if !self.may_hold_lock() {
                return ProcessState::Suspended;
            }
            is_suspended = true;
        }

        if is_suspended {
            self.resume(terms);
        }
        if is_wanted { ProcessState::HoldingLock } else { ProcessState::Running }
    }

    fn may_hold_lock(&self) -> bool {
        self.processes.locked_files(&self.granted_dirs).is_none_or(|files| !files.is_empty())
    }

    /// Leaves the processes suspended if a timer has expired, so that they cannot act on it.
    fn resume(&self, terms: SuspensionTerms) {
        if terms.is_disturbed {
            let expired = self.timer_expired.clone();
            self.processes.watch_timers(&move || expired.cancel());
        }
        if !self.timer_expired.is_cancelled() {
            self.processes.suspend(false);
        }
    }
}
