//! Waiting for conditions in asynchronous tests, with a deadline and a failure that says what was seen last.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// The longest wait for anything: a busy machine does not reach it, only something broken does.
pub const PATIENCE: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(5);

/// An answer to the question whether a condition holds: `true`, `Some` or `Ok` if it does.
pub trait PollResult {
    /// The result once the condition holds.
    type Found;
    /// The state before that, for the message of a failure.
    type Seen: Debug;
    /// `Ok` if the condition holds.
    fn found(self) -> Result<Self::Found, Self::Seen>;
}

impl PollResult for bool {
    type Found = ();
    type Seen = Self;
    fn found(self) -> Result<(), Self> {
        self.then_some(()).ok_or(self)
    }
}

impl<T> PollResult for Option<T> {
    type Found = T;
    type Seen = Option<()>;
    fn found(self) -> Result<T, Option<()>> {
        self.ok_or(None)
    }
}

impl<T, E: Debug> PollResult for Result<T, E> {
    type Found = T;
    type Seen = E;
    fn found(self) -> Self {
        self
    }
}

/// Repeats `look` until the condition holds.
pub async fn eventually<L: PollResult>(what: &str, mut look: impl AsyncFnMut() -> L) -> L::Found {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match look().await.found() {
            Ok(found) => return found,
            Err(seen) => assert!(Instant::now() < deadline, "never happened: {what}; last seen: {seen:#?}"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}
