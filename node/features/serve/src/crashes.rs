//! Decides whether the ends of a program are a crash loop, also when each run is long enough to look healthy.

use std::time::Duration;

use rc_scheduler::service::TRIAL_MS;

/// Ends in a row that make a crash loop. An end after a run of `ROW_PAUSE` begins a new row.
const ENDS_MIN: u32 = 3;
const ROW_PAUSE: Duration = Duration::from_hours(1);
/// Quicker ends may be those of a program that waits for another one. If they go on, its attempt fails.
const ROW_TIME_MIN: Duration = Duration::from_secs(10);

/// The latest ends of a program.
#[derive(Debug, Default)]
pub(crate) struct CrashHistory {
    ends: u32,
    /// The time of the runs between these ends.
    row_time: Duration,
    last_run: Duration,
    /// Words for people, during a crash loop.
    pub(crate) crash_loop: Option<String>,
}

impl CrashHistory {
    /// The program has ended after a run of this length; `how` completes "it …".
    pub(crate) fn add(&mut self, run: Duration, how: &str) {
        if run >= ROW_PAUSE {
            *self = Self::default();
        } else {
            self.row_time += run;
            self.last_run = run;
        }
        self.ends += 1;

        if self.ends >= ENDS_MIN && self.row_time >= ROW_TIME_MIN {
            self.crash_loop = Some(format!("the program ended {} times in a row; the last time it {how}", self.ends));
        }
    }

    /// A crash loop is over when the program has been ready for this long.
    pub(crate) fn recovery_time(&self) -> Duration {
        Duration::from_millis(TRIAL_MS).max(2 * self.last_run)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_loop(runs: &[u64]) -> bool {
        let mut history = CrashHistory::default();
        runs.iter().for_each(|seconds| history.add(Duration::from_secs(*seconds), "exited with code 1"));
        history.crash_loop.is_some()
    }

    #[test]
    fn three_ends_are_a_loop_unless_they_are_rare_or_a_bumpy_start() {
        assert!(is_loop(&[61, 61, 61]) && is_loop(&[90_000, 1_800, 1_800]));
        assert!(!is_loop(&[61, 61]) && !is_loop(&[0, 1, 0, 1]) && !is_loop(&[61, 61, 61, 3_600]));
    }
}
