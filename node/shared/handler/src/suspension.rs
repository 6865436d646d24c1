//! Suspends the processes of a running attempt and lets them go on, when the scheduler asks for that. Also keeps the
//! attempt's clock, which stands still meanwhile.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// The suspensions that the executor has asked for.
#[derive(Clone, Copy, Debug, Default)]
struct SuspensionTimes {
    /// The start of the current one.
    since: Option<Instant>,
    /// The length of all earlier ones.
    earlier: Duration,
}

/// The wish of the executor, and whether the handler can follow it.
#[derive(Debug, Default)]
pub struct SuspensionState {
    wanted: watch::Sender<SuspensionTimes>,
    able: AtomicBool,
}

impl SuspensionState {
    /// Asks the handler to suspend the attempt or to let it go on. Returns `false` if it cannot.
    pub fn ask(&self, suspended: bool) -> bool {
        self.wanted.send_modify(|times| {
            if suspended {
                times.since.get_or_insert_with(Instant::now);
            } else if let Some(since) = times.since.take() {
                times.earlier += since.elapsed();
            }
        });
        self.able.load(Ordering::Acquire)
    }

    /// Whether the attempt is to be suspended now.
    pub fn is_wanted(&self) -> bool {
        self.wanted.borrow().since.is_some()
    }

    /// The time on a clock that stands still while the attempt is suspended. Until then, it is the usual time.
    pub fn now(&self) -> Instant {
        let times = *self.wanted.borrow();
        times.since.unwrap_or_else(Instant::now) - times.earlier
    }

    /// Waits until that clock has advanced by this time.
    pub async fn sleep(&self, time: Duration) {
        let began = self.now();
        let mut left = time;
        while !left.is_zero() {
            tokio::time::sleep(left).await;
            // The sender lives as long as `self`.
            let _ = self.wanted.subscribe().wait_for(|times| times.since.is_none()).await;
            left = time.saturating_sub(self.now() - began);
        }
    }

    /// Follows the wishes with `act`, which blocks for a moment. Returns only if it fails to suspend the attempt, which
    /// must end then.
    pub async fn follow(&self, act: impl Fn(bool) -> bool + Clone + Send + 'static) {
        let mut wishes = self.wanted.subscribe();
        self.able.store(true, Ordering::Release);
        // A wish from before the start is followed, too.
        let mut suspended = false;
        loop {
            let wanted = wishes.borrow_and_update().since.is_some();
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
