//! Suspends the processes of a running attempt and lets them go on. The scheduler asks for this while it is unclear
//! whether another device has taken over the task.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;

/// The wish of the executor, and whether the handler can follow it.
#[derive(Debug, Default)]
pub struct SuspensionState {
    wanted: watch::Sender<bool>,
    able: AtomicBool,
}

impl SuspensionState {
    /// Asks the handler to suspend the attempt or to let it go on. Returns `false` if it cannot.
    pub fn ask(&self, suspended: bool) -> bool {
        self.wanted.send_replace(suspended);
        self.able.load(Ordering::Acquire)
    }

    /// Whether the attempt is to be suspended now.
    pub fn is_wanted(&self) -> bool {
        *self.wanted.borrow()
    }

    /// Follows the wishes with `act`, which blocks for a moment. Returns only if it fails to suspend the attempt, which
    /// must end then.
    pub async fn follow(&self, act: impl Fn(bool) -> bool + Clone + Send + 'static) {
        let mut wishes = self.wanted.subscribe();
        self.able.store(true, Ordering::Release);
        // A wish from before the start is followed, too.
        let mut suspended = false;
        loop {
            let wanted = *wishes.borrow_and_update();
            if wanted != suspended {
                let act = act.clone();
                // An error means that the runtime is shutting down.
                let done = tokio::task::spawn_blocking(move || act(wanted)).await.unwrap_or(true);
                if wanted && !done {
                    return;
                }
                suspended = wanted;
            }
            if wishes.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }
}
