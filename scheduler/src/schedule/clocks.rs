//! Tells the times that a wrong clock has written from those that count (rule 32f).
//!
//! Example: a phone's clock is a month ahead for some seconds. The phone submits the run of a day in the next month, and
//! logs that due time as done. As long as the phone's clock shows that month, the log counts, and the phone goes on
//! submitting runs. Once no online device has such a clock, the log's time lies beyond the horizon. The devices then
//! continue from the latest due time that is within it.

use alloc::vec::Vec;

/// Clocks that differ by less are both right, milliseconds.
const SLACK_MS: u64 = 60_000;
/// A device whose clock is further from the median uses the median instead, milliseconds.
pub const OUTVOTED_MS: u64 = 3_600_000;

/// The latest time that the clock of an online device can have written, in milliseconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockHorizon(u64);

impl ClockHorizon {
    /// The horizon of a device at its time `now_ms`, if the clocks of the other online devices show `others_ms`.
    #[must_use]
    pub fn new(now_ms: u64, others_ms: &[u64]) -> Self {
        let mut clocks: Vec<_> = others_ms.iter().copied().chain([now_ms]).collect();
        clocks.sort_unstable();
        let in_use_up_to = clocks[clocks.len() / 2].saturating_add(OUTVOTED_MS);
        let latest = clocks.into_iter().filter(|clock| *clock <= in_use_up_to).fold(now_ms, u64::max);
        Self(latest.saturating_add(SLACK_MS))
    }

    /// Whether a stored time counts.
    #[must_use]
    pub const fn includes(self, time_ms: u64) -> bool {
        time_ms <= self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_counts_while_a_clock_in_use_has_reached_it() {
        const NOW: u64 = 1_800_000_000_000;
        const MONTH: u64 = 30 * 24 * 3_600_000;
        for (others, time, counts) in [
            (&[][..], NOW + SLACK_MS, true),
            (&[], NOW + SLACK_MS + 1, false),
            (&[NOW], NOW + MONTH, false),
            (&[NOW + MONTH], NOW + MONTH, true),
            (&[NOW, NOW + MONTH], NOW + MONTH, false),
            (&[NOW, NOW + 600_000], NOW + 600_000, true),
            (&[NOW - MONTH, NOW - MONTH], NOW, true),
        ] {
            assert_eq!(ClockHorizon::new(NOW, others).includes(time), counts, "{others:?} {time}");
        }
    }
}
