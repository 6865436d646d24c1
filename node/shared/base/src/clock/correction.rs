//! Replaces the system's clock where it is wrong. A Raspberry Pi has no battery for its clock: it starts in 1970 or at
//! the time of its last shutdown, and without Internet it stays there. Then the time continues from the latest one on
//! the disk, until the members of the cluster tell the right one.

use crate::locks::locked;
use std::sync::{Mutex, MutexGuard};

/// An earlier time means that the clock has not been set since the device was switched on: 2024-01-01, in milliseconds
/// since 1970.
pub const SET_MS: u64 = 1_704_067_200_000;

/// A clock that differs more from those of the others is wrong: one hour.
pub(super) const OFF_MS_MAX: u64 = rc_scheduler::schedule::OUTVOTED_MS;

/// The system's clocks at one moment, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClockReading {
    /// Since 1970.
    pub(super) wall_ms: u64,
    /// Since the device was started; nobody sets this clock.
    pub(super) mono_ms: u64,
}

impl ClockReading {
    const fn is_set(self) -> bool {
        self.wall_ms >= SET_MS
    }

    /// When the device was started, by its own clock. It changes when somebody sets the clock.
    pub(super) const fn began_ms(self) -> u64 {
        self.wall_ms.saturating_sub(self.mono_ms)
    }
}

#[derive(Debug, Default, Clone, Copy)]
struct CorrectionState {
    /// The real time minus the system's, milliseconds.
    ahead_ms: i64,
    /// Others have told the time, so the difference is exact, not just a lower bound.
    is_told: bool,
    /// [`ClockReading::began_ms`] at that moment.
    began_ms: u64,
}

/// The difference between the system's clock and the real time, as far as it is known.
#[derive(Debug)]
pub(super) struct ClockCorrection(Mutex<CorrectionState>);

impl ClockCorrection {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(CorrectionState { ahead_ms: 0, is_told: false, began_ms: 0 }))
    }

    fn state(&self) -> MutexGuard<'_, CorrectionState> {
        // Nothing panics while it is locked.
        locked(&self.0)
    }

    /// Whether the system's clock is wrong now. One that was set since the others told the time is right.
    pub(super) fn is_needed(&self, at: ClockReading) -> bool {
        let state = *self.state();
        !at.is_set() || (state.is_told && at.began_ms().abs_diff(state.began_ms) < OFF_MS_MAX)
    }

    /// The best estimate of the real time.
    pub(super) fn apply(&self, at: ClockReading) -> u64 {
        if self.is_needed(at) { at.wall_ms.saturating_add_signed(self.state().ahead_ms) } else { at.wall_ms }
    }

    /// The time by this device's own clock, or, if that is not set, by those of the others; `None` if there is only an
    /// estimate.
    pub(super) fn known(&self, at: ClockReading) -> Option<u64> {
        if at.is_set() {
            return Some(at.wall_ms);
        }
        // A copy, because `apply` locks the state, too.
        let CorrectionState { is_told, .. } = *self.state();
        is_told.then(|| self.apply(at))
    }

    /// The real time is not before `wall_ms`.
    pub(super) fn at_least(&self, at: ClockReading, wall_ms: u64) {
        let mut state = self.state();
        if !state.is_told {
            state.ahead_ms = state.ahead_ms.max(difference(wall_ms, at.wall_ms));
        }
    }

    /// The real time is `wall_ms`.
    pub(super) fn tell(&self, at: ClockReading, wall_ms: u64) {
        let ahead_ms = difference(wall_ms, at.wall_ms);
        *self.state() = CorrectionState { ahead_ms, is_told: true, began_ms: at.began_ms() };
    }

    /// The system's clock is right.
    pub(super) fn trust(&self) {
        *self.state() = CorrectionState::default();
    }
}

fn difference(real_ms: u64, system_ms: u64) -> i64 {
    i64::try_from(i128::from(real_ms) - i128::from(system_ms)).unwrap_or(0)
}

/// The time that the cluster agrees on, if this device's clock is not set (`None`) or far from it. It is the median of
/// all clocks, so a minority of wrong ones changes nothing. Of two that differ the later one counts: a clock that
/// stopped is behind.
pub(super) fn agreed(own_ms: Option<u64>, told: &[u64]) -> Option<u64> {
    let mut all: Vec<u64> = told.iter().copied().chain(own_ms).collect();
    all.sort_unstable();
    let median = *all.get(all.len() / 2)?;
    own_ms.is_none_or(|own| own.abs_diff(median) > OFF_MS_MAX).then_some(median)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = SET_MS + 100_000_000_000;
    const MONTH_MS: u64 = 30 * 24 * 3_600_000;

    fn at(wall_ms: u64, mono_ms: u64) -> ClockReading {
        ClockReading { wall_ms, mono_ms }
    }

    #[test]
    fn a_clock_that_is_not_set_continues_from_the_disk_until_a_member_tells_the_time() {
        let clock = ClockCorrection::new();
        assert_eq!((clock.apply(at(5_000, 0)), clock.known(at(5_000, 0))), (5_000, None));
        clock.at_least(at(5_000, 0), NOW_MS);
        clock.at_least(at(5_000, 0), NOW_MS - 1);
        assert_eq!((clock.apply(at(6_000, 1_000)), clock.known(at(6_000, 1_000))), (NOW_MS + 1_000, None));
        clock.tell(at(7_000, 2_000), NOW_MS + 500_000);
        clock.at_least(at(7_000, 2_000), u64::MAX);
        assert_eq!(clock.known(at(8_000, 3_000)), Some(NOW_MS + 501_000));
        assert_eq!(clock.apply(at(NOW_MS, 4_000)), NOW_MS, "set meanwhile: the system is right");
    }

    #[test]
    fn a_clock_that_is_months_off_is_corrected_until_it_is_set() {
        for own_ms in [NOW_MS - 5 * MONTH_MS, NOW_MS + 5 * MONTH_MS] {
            let clock = ClockCorrection::new();
            assert_eq!(clock.apply(at(own_ms, 9_000)), own_ms);
            clock.tell(at(own_ms, 9_000), NOW_MS);
            assert_eq!(clock.apply(at(own_ms + 1_000, 10_000)), NOW_MS + 1_000);
            assert_eq!(clock.known(at(own_ms, 9_000)), Some(own_ms), "others hear of each clock once");
            assert_eq!(clock.apply(at(NOW_MS + 2_000, 11_000)), NOW_MS + 2_000, "it was set");
            clock.trust();
            assert_eq!(clock.apply(at(own_ms, 9_000)), own_ms);
        }
    }

    #[test]
    fn most_clocks_decide_and_of_two_the_later_one() {
        let late = NOW_MS + 4 * MONTH_MS;
        let early = NOW_MS - 4 * MONTH_MS;
        let odd = NOW_MS + 60_000;
        for (own, told, expected) in [
            (Some(NOW_MS), &[][..], None),
            (Some(NOW_MS), &[odd], None),
            (Some(early), &[NOW_MS], Some(NOW_MS)),
            (Some(NOW_MS), &[early], None),
            (Some(NOW_MS), &[late, odd], None),
            (Some(late), &[NOW_MS, odd], Some(odd)),
            (Some(early), &[NOW_MS, odd, late], Some(odd)),
            (Some(NOW_MS), &[early, early, odd], None),
            (None, &[NOW_MS], Some(NOW_MS)),
            (None, &[], None),
        ] {
            assert_eq!(agreed(own, told), expected, "{own:?} {told:?}");
        }
    }
}
