//! Notices that somebody has set the clock far from its time, and distrusts the new time until other devices have
//! confirmed it. A due time or a deadline that a wrong clock has acted on cannot be taken back.

use super::correction::{ClockReading, OFF_MS_MAX};
use crate::locks::locked;
use std::sync::Mutex;

/// How long a new time is distrusted if the other devices contradict it without outvoting it, in milliseconds. Of two
/// devices, the one whose clock was set may well be right.
const DISPUTE_MS: u64 = 600_000;

#[derive(Debug, Clone, Copy)]
struct LastComparison {
    at: ClockReading,
    /// By the monotonic clock; 0 without a dispute.
    disputed_until_ms: u64,
}

/// The last comparison with the clocks of other devices, if there was one.
#[derive(Debug)]
pub(super) struct ClockJumps(Mutex<Option<LastComparison>>);

impl ClockJumps {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Whether the clock has jumped since the last comparison.
    pub(super) fn has_jumped(&self, at: ClockReading) -> bool {
        locked(&self.0).is_some_and(|last| last.at.began_ms().abs_diff(at.began_ms()) > OFF_MS_MAX)
    }

    /// Whether the time is the result of a jump that is not confirmed.
    pub(super) fn is_in_doubt(&self, at: ClockReading) -> bool {
        self.has_jumped(at) || locked(&self.0).is_some_and(|last| at.mono_ms < last.disputed_until_ms)
    }

    /// Notes that this device uses the time `used_ms`, after the others have `told` theirs.
    pub(super) fn compared(&self, at: ClockReading, used_ms: u64, told: &[u64]) {
        let is_contradicted = !told.is_empty() && told.iter().all(|told| told.abs_diff(used_ms) > OFF_MS_MAX);
        let disputed_until_ms = if !is_contradicted {
            0
        } else if self.has_jumped(at) {
            at.mono_ms + DISPUTE_MS
        } else {
            locked(&self.0).map_or(0, |last| last.disputed_until_ms)
        };
        *locked(&self.0) = Some(LastComparison { at, disputed_until_ms });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;
    const MONTH_MS: u64 = 30 * 24 * 3_600_000;

    fn at(ahead_ms: u64, mono_ms: u64) -> ClockReading {
        ClockReading { wall_ms: NOW_MS + ahead_ms + mono_ms, mono_ms }
    }

    #[test]
    fn a_jump_is_in_doubt_until_it_is_confirmed_or_has_lasted() {
        let later = NOW_MS + MONTH_MS;
        for (used_ms, told, is_disputed) in
            [(later, &[][..], false), (later, &[later], false), (NOW_MS, &[NOW_MS; 2], false), (later, &[NOW_MS], true)]
        {
            let jumps = ClockJumps::new();
            jumps.compared(at(0, 0), NOW_MS, &[NOW_MS - MONTH_MS]);
            assert!(!jumps.is_in_doubt(at(60_000, 1)), "a clock that has not jumped, or only a little");
            assert!(jumps.is_in_doubt(at(MONTH_MS, 1)));

            for mono_ms in [2, 5_000] {
                jumps.compared(at(MONTH_MS, mono_ms), used_ms, told);
                assert_eq!(jumps.is_in_doubt(at(MONTH_MS, mono_ms)), is_disputed, "{told:?}");
            }
            assert!(!jumps.is_in_doubt(at(MONTH_MS, 2 + DISPUTE_MS)));

            jumps.compared(at(0, 6_000), NOW_MS, &[NOW_MS]);
            assert!(!jumps.is_in_doubt(at(0, 6_000)), "it has returned");
        }
    }
}
