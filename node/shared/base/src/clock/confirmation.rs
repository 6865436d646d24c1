//! Holds new tasks back after the start until other members have confirmed the time of this device. A task keeps the
//! time of its submission for ever, so it must not get one that is corrected a moment later.

use super::correction::OFF_MS_MAX;
use std::sync::atomic::{AtomicU64, Ordering};

/// Longest wait for members that may be off, in milliseconds.
const WAIT_MS_MAX: u64 = 2_000;

/// The end of the wait, in milliseconds of the monotonic clock; 0 if there is nothing to wait for.
#[derive(Debug)]
pub(super) struct ClockConfirmation(AtomicU64);

impl ClockConfirmation {
    pub(super) const fn new() -> Self {
        Self(AtomicU64::new(0))
    }

    /// The device has started, and its cluster has other members.
    pub(super) fn expect(&self, mono_ms: u64) {
        self.0.store(mono_ms.saturating_add(WAIT_MS_MAX), Ordering::Relaxed);
    }

    pub(super) fn is_awaited(&self, mono_ms: u64) -> bool {
        mono_ms < self.0.load(Ordering::Relaxed)
    }

    /// Ends the wait if it is clear which clocks are right: of two that differ, either may be wrong.
    pub(super) fn compare(&self, own_ms: Option<u64>, told: &[u64]) {
        let agree = |told: &u64| own_ms.is_none_or(|own| own.abs_diff(*told) <= OFF_MS_MAX);
        if told.len() > 1 || told.iter().any(agree) {
            self.0.store(0, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_wait_until_the_time_is_certain_but_not_for_long() {
        let now = 1_800_000_000_000;
        let wrong = 1_790_000_000_000;
        for (own, told, is_clear) in [
            (Some(now), &[][..], false),
            (Some(now), &[now + 1_000], true),
            (Some(wrong), &[now], false),
            (Some(wrong), &[now, now], true),
            (None, &[now], true),
            (None, &[], false),
        ] {
            let confirmation = ClockConfirmation::new();
            assert!(!confirmation.is_awaited(5), "no other members");
            confirmation.expect(5);
            confirmation.compare(own, told);
            assert_eq!(confirmation.is_awaited(6), !is_clear, "{own:?} {told:?}");
            assert!(!confirmation.is_awaited(5 + WAIT_MS_MAX));
        }
    }
}
