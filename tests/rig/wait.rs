//! Waiting for conditions, with a deadline and a failure that says what was seen last.

use std::time::{Duration, Instant};

/// The longest wait for anything that has no promised time: a busy machine does not reach it, only something broken
/// does.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// Pause between two looks: three times as long as the last look took, within these limits. Tests that wait by starting
/// programs would otherwise keep the CPU from what they wait for.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Repeats `look` until it returns `Ok`, and returns what it found and after how long. An `Err` says what was seen
/// instead; the last one is part of the failure when `patience` is over.
pub fn until<T>(what: &str, patience: Duration, mut look: impl FnMut() -> Result<T, String>) -> (T, Duration) {
    let began = Instant::now();
    loop {
        // A look that began in time counts.
        let looked = began.elapsed();
        let in_time = looked < patience;
        match look() {
            Ok(found) => return (found, began.elapsed()),
            Err(seen) => assert!(in_time, "not within {patience:?}: {what}\nlast seen: {seen}"),
        }
        std::thread::sleep((3 * (began.elapsed() - looked)).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}
