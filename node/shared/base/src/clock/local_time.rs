//! The local time of day at a moment.

use super::{PolicyTime, SET_MS};
use crate::calendar::time_of_day::{DAYS, clock};

/// A local time of day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalTime {
    /// Days since 1970.
    pub day: i64,
    /// Minutes since midnight.
    pub minute: u16,
}

impl LocalTime {
    /// The day of the week; 0 is Monday.
    #[must_use]
    pub const fn weekday(self) -> u8 {
        // 1 January 1970 was a Thursday.
        (self.day + 3).rem_euclid(7) as u8
    }
}

impl PolicyTime {
    /// The local time; `None` if the clock has not been set.
    pub fn local(&self) -> Option<LocalTime> {
        (self.wall_ms >= SET_MS).then(|| self.at(self.wall_ms))
    }

    fn at(&self, wall_ms: u64) -> LocalTime {
        let minutes = (i64::try_from(wall_ms / 1000).unwrap_or(i64::MAX / 2) + i64::from(self.ahead_s)).div_euclid(60);
        LocalTime { day: minutes.div_euclid(24 * 60), minute: minutes.rem_euclid(24 * 60) as u16 }
    }

    /// The start of the minute that is `minutes` after the current one, in milliseconds since 1970.
    pub const fn minutes_on(&self, minutes: u16) -> u64 {
        self.wall_ms - self.wall_ms % 60_000 + minutes as u64 * 60_000
    }

    /// Formats a later time for users: `22:14`, `sat 22:14`, or with the number of days.
    pub fn say(&self, wall_ms: u64) -> String {
        let now = self.at(self.wall_ms);
        let then = self.at(wall_ms);
        let clock = clock(then.minute);
        match then.day - now.day {
            0 => clock,
            1..=6 => format!("{} {clock}", DAYS[usize::from(then.weekday())]),
            days => format!("{clock} in {days} days"),
        }
    }
}
