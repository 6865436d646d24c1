//! Suspends the processes of a running attempt and lets them go on, when the scheduler asks for that. Also keeps the
//! attempt's clock, which stands still meanwhile.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// The suspensions that the executor has asked for.
#[derive(Clone, Copy, Debug, Default)]
struct SuspensionWish {
    /// The start of the current one.
    since: Option<Instant>,
    /// The length of all earlier ones.
    earlier: Duration,
    terms: SuspensionTerms,
    /// The scheduler wants the current one.
    is_asked: bool,
    /// The handler wants it, because the attempt waits for another device.
    is_held: bool,
    was_held: bool,
}

impl SuspensionWish {
    /// Stops or starts the clock after a change of the reasons.
    fn update_clock(&mut self) {
        if self.is_asked || self.is_held {
            self.since.get_or_insert_with(Instant::now);
        } else if let Some(since) = self.since.take() {
            self.earlier += since.elapsed();
        }
    }
}

/// The scheduler's conditions for a suspension.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SuspensionTerms {
    /// Another device may be about to start the task, so the attempt must stand still whatever it holds.
    pub is_isolated: bool,
    /// The task runs again if the attempt fails.
    pub is_disturbed: bool,
}

/// The wish of the executor, and whether the handler can follow it.
#[derive(Debug, Default)]
pub struct SuspensionState {
    wanted: watch::Sender<SuspensionWish>,
    able: AtomicBool,
}

impl SuspensionState {
    /// Asks the handler to suspend the attempt or to let it go on. Returns `false` if it cannot.
    pub fn ask(&self, suspended: bool) -> bool {
        self.wanted.send_modify(|wish| {
            wish.is_asked = suspended;
            wish.update_clock();
        });
        self.able.load(Ordering::Acquire)
    }

    /// Suspends the attempt while it waits for another device, or ends that. The scheduler does not learn of it.
    pub fn hold(&self, is_held: bool) {
        self.wanted.send_if_modified(|wish| {
            let has_changed = std::mem::replace(&mut wish.is_held, is_held) != is_held;
            wish.was_held |= is_held;
            wish.update_clock();
            has_changed
        });
    }

    /// Whether the attempt has been [held](Self::hold).
    pub fn was_held(&self) -> bool {
        self.wanted.borrow().was_held
    }

    /// Sets the conditions of the next or the current suspension.
    pub fn set_terms(&self, terms: SuspensionTerms) {
        self.wanted.send_if_modified(|wish| std::mem::replace(&mut wish.terms, terms) != terms);
    }

    /// The conditions of the current or the latest suspension.
    pub fn terms(&self) -> SuspensionTerms {
        let wish = self.wanted.borrow();
        SuspensionTerms { is_disturbed: wish.terms.is_disturbed || wish.was_held, ..wish.terms }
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

    /// Promises that the handler follows the executor's wishes from now on, also one that it has made already.
    pub fn follow(&self) -> SuspensionChanges {
        self.able.store(true, Ordering::Release);
        SuspensionChanges(self.wanted.subscribe())
    }
}

/// Tells a handler when to look at the [`SuspensionState`] again.
#[derive(Debug)]
pub struct SuspensionChanges(watch::Receiver<SuspensionWish>);

impl SuspensionChanges {
    /// Waits until the state has changed since the last call.
    pub async fn next(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending().await
        }
    }
}
