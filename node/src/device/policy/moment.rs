//! The input of the rules: the time, and the readings of the device's sensors.

use crate::base::clock::{Moment, SET_MS};
use crate::base::time_of_day::{DAYS, clock};
use crate::device::capabilities::{Battery, Capabilities};

/// A local time of day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Local {
    /// Days since 1970.
    pub day: i64,
    /// Minutes since midnight.
    pub minute: u16,
}

impl Local {
    /// The day of the week; 0 is Monday.
    #[must_use]
    pub const fn weekday(self) -> u8 {
        // 1 January 1970 was a Thursday.
        (self.day + 3).rem_euclid(7) as u8
    }
}

impl Moment {
    /// The local time; `None` if the clock has not been set.
    pub(super) fn local(&self) -> Option<Local> {
        (self.wall_ms >= SET_MS).then(|| self.at(self.wall_ms))
    }

    fn at(&self, wall_ms: u64) -> Local {
        let minutes = (i64::try_from(wall_ms / 1000).unwrap_or(i64::MAX / 2) + i64::from(self.ahead_s)).div_euclid(60);
        Local { day: minutes.div_euclid(24 * 60), minute: minutes.rem_euclid(24 * 60) as u16 }
    }

    /// The start of the minute that is `minutes` after the current one, in milliseconds since 1970.
    pub(super) const fn minutes_on(&self, minutes: u16) -> u64 {
        self.wall_ms - self.wall_ms % 60_000 + minutes as u64 * 60_000
    }

    /// Formats a later time for users: `22:14`, `sat 22:14`, or with the number of days.
    pub(super) fn say(&self, wall_ms: u64) -> String {
        let (now, then) = (self.at(self.wall_ms), self.at(wall_ms));
        let clock = clock(then.minute);
        match then.day - now.day {
            0 => clock,
            1..=6 => format!("{} {clock}", DAYS[usize::from(then.weekday())]),
            days => format!("{clock} in {days} days"),
        }
    }
}

/// The power supply of the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Power {
    /// There is no battery, so the battery rules do not apply.
    #[default]
    Mains,
    /// There is a battery. Values that cannot be read are `None`.
    Battery(Battery),
}

/// The readings of the sensors. `None` means unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Readings {
    /// Battery and charger.
    pub power: Power,
    /// The highest temperature of processor and board, in 1/1000 °C.
    pub temperature_milli_c: Option<i32>,
    /// Use of all cores, in 1/1000.
    pub cpu_permille: Option<u32>,
    /// Use of the memory, in 1/1000.
    pub memory_permille: Option<u32>,
}

impl Readings {
    /// Takes the readings from a sample. A phone always counts as having a battery, even if it cannot be read.
    #[must_use]
    pub fn of(now: &Capabilities) -> Self {
        let power = match now.battery {
            Some(battery) => Power::Battery(battery),
            None if now.platform == "android" => Power::Battery(Battery::default()),
            None => Power::Mains,
        };
        let used = |total: u64, available: u64| {
            let used = u128::from(total.saturating_sub(available)) * 1000;
            u32::try_from(used.checked_div(u128::from(total))?).ok()
        };
        let memory = now.memory_total_bytes.zip(now.memory_available_bytes);
        Self {
            power,
            temperature_milli_c: now.temperature_milli_c,
            cpu_permille: now.cpu_usage_permille,
            memory_permille: memory.and_then(|(total, available)| used(total, available)),
        }
    }
}
