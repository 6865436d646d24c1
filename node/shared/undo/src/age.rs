//! Counts the ages of runs. A Raspberry Pi boots in 1970, and a laptop with a dead battery in any year, so the date of a
//! journal alone would expire runs early, and put them in the wrong order. Across a jump of the clock, only the time for
//! which the device was certainly on counts.

use rc_node_base::clock;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

/// A device may have been off for so long. A longer gap cannot be told from a clock that was set forward.
const OFF_TIME_MAX: Duration = Duration::from_hours(24);
/// The clock of a network share may differ by so much, and a clock may be corrected by so much.
const DRIFT_MAX: Duration = Duration::from_secs(10);
/// A run that seems older when it is first counted was dated by a wrong clock.
const FIRST_AGE_MAX: Duration = Duration::from_hours(28 * 24);

/// Both clocks at one moment.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ClockSample {
    pub(crate) date: SystemTime,
    /// The time since the boot, including sleep; zero if the system does not tell.
    pub(crate) uptime: Duration,
}

impl ClockSample {
    pub(crate) fn now() -> Self {
        let uptime = if cfg!(unix) { Duration::from_micros(clock::now().mono.0) } else { Duration::ZERO };
        Self { date: SystemTime::now(), uptime }
    }
}

/// The age that a run had when it was last counted.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct CountedAge {
    /// The count holds until the run changes again.
    pub(crate) changed_at: SystemTime,
    pub(crate) age: Duration,
}

/// The ages of all runs at one moment.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AgeLedger {
    pub(crate) counted_at: ClockSample,
    pub(crate) runs: BTreeMap<String, CountedAge>,
}

impl AgeLedger {
    /// The age of a run whose journal has this date.
    pub(crate) fn age(&self, run: &str, changed_at: SystemTime, now: ClockSample) -> Duration {
        let then = self.counted_at;
        // At least so much time has passed, with or without a reboot.
        let certain = now.uptime.checked_sub(then.uptime).unwrap_or(now.uptime);
        let plausible = certain.saturating_sub(DRIFT_MAX)..=certain + OFF_TIME_MAX;
        let by_steady_clock = now.date.duration_since(then.date).ok().filter(|time| plausible.contains(time));
        let passed = by_steady_clock.unwrap_or(certain);

        if let Some(counted) = self.runs.get(run)
            && counted.changed_at == changed_at
        {
            return counted.age.saturating_add(passed);
        }

        match now.date.duration_since(changed_at) {
            Ok(age) if by_steady_clock.is_some() && age <= FIRST_AGE_MAX => age,
            Ok(age) => age.min(passed),
            Err(ahead) if ahead.duration() <= DRIFT_MAX => Duration::ZERO,
            Err(_) => passed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(date_hours: u64, uptime_hours: u64) -> ClockSample {
        let date = SystemTime::UNIX_EPOCH + Duration::from_hours(date_hours);
        ClockSample { date, uptime: Duration::from_hours(uptime_hours) }
    }

    #[test]
    fn only_time_that_has_passed_makes_a_run_older() {
        let changed_at = sample(9_990, 0).date;
        let counted = CountedAge { changed_at, age: Duration::from_hours(10) };
        let ledger = AgeLedger { counted_at: sample(10_000, 50), runs: [("counted".to_owned(), counted)].into() };
        let uncounted_at = sample(10_001, 0).date;

        for (event, now, hours) in [
            ("three hours pass", sample(10_003, 53), [13, 2]),
            ("it sleeps for ten days", sample(10_240, 290), [250, 239]),
            ("it is off for a night", sample(10_012, 1), [22, 11]),
            ("the clock is set ten days ahead", sample(10_243, 53), [13, 3]),
            ("the clock is set two hours back", sample(10_001, 53), [13, 0]),
            ("it boots in 1970", sample(1, 1), [11, 1]),
            ("it boots years ahead", sample(90_000, 1), [11, 1]),
        ] {
            let ages = [ledger.age("counted", changed_at, now), ledger.age("uncounted", uncounted_at, now)];
            assert_eq!(ages, hours.map(Duration::from_hours), "{event}");
        }

        let of_1970 = ledger.age("uncounted", SystemTime::UNIX_EPOCH, sample(10_003, 53));
        assert_eq!(of_1970, Duration::from_hours(3));
    }
}
