//! Gives the results of `--here` the modification dates that they had on the device. Ninja records the dates of its
//! outputs, and builds again if they differ. The device's clock may be years off, so the dates are shifted until no result
//! is older than its command or newer than now.
//!
//! Before a result is dated, its `attributes.modified` is `None` if the command has simply written the file. It is set if
//! the command has chosen a date, as `cp -p` and `tar` do.

use super::{FetchedFile, OutputFiles};
use rc_node_base::file_details::{ClockLag, from_nanoseconds, to_nanoseconds};
use std::ops::Range;
use std::time::SystemTime;

/// An earlier correction was measured over the network, and may be too large by this much.
const TOLERANCE_NS: i64 = 1_000_000_000;

/// Whether the local inputs are still the ones that a command has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum InputState {
    /// No input was edited.
    AsSent,
    /// An input was edited after the inputs were read at this time.
    EditedSince(SystemTime),
}

impl InputState {
    /// The state of inputs that were read at this time, and have these dates now. A date in the future is no edit.
    pub fn of_dates(read_at: SystemTime, mut dates: impl Iterator<Item = SystemTime>) -> Self {
        let is_edited = dates.any(|date| (read_at..=SystemTime::now()).contains(&date));
        if is_edited { Self::EditedSince(read_at) } else { Self::AsSent }
    }

    /// Lets `date` give the results their dates. If an input was edited, new results are then backdated to before the
    /// edit, or `make` would take them for up to date.
    pub fn date_results<T>(self, results: &mut [FetchedFile], date: impl FnOnce(&mut [FetchedFile]) -> T) -> T {
        let are_new = Vec::from_iter(results.iter().map(|file| file.attributes.modified.is_none()));
        let dated = date(results);

        if let Self::EditedSince(read_at) = self {
            for (file, _) in results.iter_mut().zip(are_new).filter(|(_, is_new)| *is_new) {
                file.attributes.modified = Some(read_at);
            }
        }
        dated
    }
}

/// The nanoseconds to add to the device's dates. Prefers the `earlier` correction, and then a correction of zero, so that
/// the files have their original dates again when the next command takes them to the same device.
///
/// `there` is the time from the first result to the command's end by the device's clock. After the correction it has to lie
/// within `here`, which is the time of the command by the local clock.
fn correction(here: &Range<i64>, there: Range<i64>, earlier: Option<i64>) -> i64 {
    let least = here.start.saturating_sub(there.start);
    let most = here.end.saturating_sub(there.end);
    match earlier {
        Some(earlier) if (least..=most.saturating_add(TOLERANCE_NS)).contains(&earlier) => earlier,
        _ if (least..=most).contains(&0) => 0,
        _ => most,
    }
}

impl OutputFiles {
    /// Dates the results of a command that has run within this time, on a device that has applied `lag`. Returns by how
    /// many nanoseconds its clock is behind, if any result shows that.
    pub fn date(&self, results: &mut [FetchedFile], time: Range<SystemTime>, lag: Option<&ClockLag>) -> Option<i64> {
        let (_, ended) = self.details.as_ref()?.ran_ns;
        let here = to_nanoseconds(time.start)?..to_nanoseconds(time.end)?;
        let first = results
            .iter()
            .filter(|file| file.attributes.modified.is_none())
            .filter_map(|file| file.device_date_ns)
            .min();
        let behind = first.map(|first| correction(&here, first..ended, lag.map(|lag| lag.behind_ns)));

        for file in results {
            let Some(date) = file.device_date_ns else { continue };
            let local_date = match (file.attributes.modified, lag) {
                (None, _) => date.saturating_add(behind.unwrap_or(0)).min(here.end),
                // The command has chosen the date, and may have copied it from an input that the device had shifted.
                (Some(_), Some(lag)) if date <= ended => lag.own_date(date),
                _ => date,
            };
            file.attributes.modified = Some(from_nanoseconds(local_date));
        }
        behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wrong_clock_is_corrected_and_by_the_same_amount_each_time() {
        const S: i64 = 1_000_000_000;
        let seconds = |first: i64, earlier: Option<i64>| {
            correction(&(100 * S..110 * S), first * S..(first + 5) * S, earlier.map(|it| it * S)) / S
        };
        assert_eq!([seconds(102, None), seconds(902, None), seconds(2, None)], [0, -797, 103]);
        assert_eq!([seconds(2, Some(100)), seconds(102, Some(100))], [100, 0]);
    }

    #[test]
    fn a_lag_keeps_the_order_of_dates_and_old_ones_as_they_are() {
        const HOUR: i64 = 3_600_000_000_000;
        let mut lag = ClockLag::default();
        lag.since_ns = 100 * HOUR;
        lag.behind_ns = 10 * HOUR;
        let dates = [1, 89, 90, 95, 99, 100, 101].map(|hours| hours * HOUR);
        let there = dates.map(|date| lag.device_date(date));
        assert!(there.is_sorted_by(|one, next| one < next));
        assert_eq!([there[1], there[6]], [89 * HOUR, 91 * HOUR]);
        assert!(dates.iter().zip(there).all(|(date, there)| date.abs_diff(lag.own_date(there)) < 1_000));
    }
}
