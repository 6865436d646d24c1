//! When the tasks of a schedule are due: a cron expression, an interval or a single date, in a time zone with its
//! daylight saving time. Reads no clock. `scheduler/src/schedule.rs` decides which device acts on a due time.

mod when;

pub use when::canonical;

use crate::task::request::number::InvalidRequest;
use croner::parser::{CronParser, FixedTimeRule, Seconds, Year};
use croner::{Cron, CronError};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use rc_node_base::calendar::time_zone;
use rc_node_base::suggest::did_you_mean;
use rc_node_base::units::parse_duration;
use rc_scheduler::schedule::done_here;

/// Shortest interval in seconds: a run needs some messages between devices.
const EVERY_SECONDS_MIN: u64 = 10;
/// Minute, hour, day of the month, month, day of the week.
const CRON_FIELDS: usize = 5;
/// The names that stand for a cron expression.
const NAMES: [&str; 7] = ["@hourly", "@daily", "@midnight", "@weekly", "@monthly", "@yearly", "@annually"];
/// The cause of a range that the parser refuses although no number is too high.
const BACKWARDS: &str = "a range must rise from the first value of its field or a later one (fri-mon is fri-sun,mon)";
/// Forms of a schedule, for error messages.
const FORMS: &str = "write '0 2 * * *', '@hourly', 'every 15m' or 'at 2030-12-24 18:00'";

/// The due times of a schedule, all of them whole seconds.
#[derive(Debug)]
pub struct DueTimes {
    rule: RecurrenceRule,
    zone: TimeZone,
    /// Every hour has the same due times.
    is_hourly: bool,
}

#[derive(Debug)]
enum RecurrenceRule {
    Cron(Box<Cron>),
    /// Seconds since 1970 of the beginning, which is not due itself, and the interval.
    Every(u64, u64),
    /// Seconds since 1970.
    At(u64),
}

/// The name of this device's time zone.
///
/// # Errors
/// Its configuration does not tell the name.
pub fn own_zone() -> Result<String, InvalidRequest> {
    let zone = time_zone::own();
    // A system without a configured zone, such as most containers, uses UTC.
    let name = if zone.is_unknown() { Some("UTC") } else { zone.iana_name() };
    let missing =
        || InvalidRequest::new("zone", "is missing: this device's time zone is unknown; name one, e.g. Europe/Berlin");
    name.map(str::to_owned).ok_or_else(missing)
}

/// A time for people, in the time zone of this device.
#[must_use]
pub fn show_here(time_ms: u64) -> String {
    zoned(time_ms / 1_000, &time_zone::own()).map(|time| show(&time)).unwrap_or_default()
}

fn show(time: &ZonedDateTime) -> String {
    let form = if time.second() == 0 { "%a %Y-%m-%d %H:%M %Z" } else { "%a %Y-%m-%d %H:%M:%S %Z" };
    time.strftime(form).to_string()
}

fn zoned(seconds: u64, zone: &TimeZone) -> Option<ZonedDateTime> {
    let time = Timestamp::from_second(i64::try_from(seconds).ok()?).ok()?;
    Some(time.to_zoned_datetime(zone.clone()))
}

impl DueTimes {
    /// Reads a stored `when` in the time zone with this name. Intervals begin at `begun_ms`, in milliseconds since 1970.
    ///
    /// # Errors
    /// Names the field, and says what is accepted.
    pub fn read(when: &str, zone: &str, begun_ms: u64) -> Result<Self, InvalidRequest> {
        let unknown =
            |_| InvalidRequest::new("zone", format!("{zone:?} is not a time zone; write e.g. Europe/Berlin or UTC"));
        let zone = time_zone::named(zone).map_err(unknown)?;
        let when = when.trim();
        let word = when.split_whitespace().next().unwrap_or_default().to_ascii_lowercase();
        let rest = when.get(word.len()..).unwrap_or_default().trim();
        let rule = match word.as_str() {
            "" => return Err(InvalidRequest::new("when", format!("is empty; {FORMS}"))),
            "every" | "@every" => RecurrenceRule::Every(begun_ms / 1_000, every(rest)?),
            "at" => RecurrenceRule::At(at(rest, &zone)?),
            _ => RecurrenceRule::Cron(Box::new(cron(when)?)),
        };
        let is_hourly = word == "@hourly" || rest.split_whitespace().eq(["*"; CRON_FIELDS - 1]);
        Ok(Self { rule, zone, is_hourly })
    }

    /// The first due time after `after_ms`, in milliseconds since 1970; `None` if there is none.
    #[must_use]
    pub fn next(&self, after_ms: u64) -> Option<u64> {
        let after = after_ms / 1_000;
        let next = match &self.rule {
            RecurrenceRule::Cron(cron) => self.seconds(cron.find_next_occurrence(&self.zoned(after)?, false)),
            RecurrenceRule::Every(begun, step) => Some(begun + (after.saturating_sub(*begun) / step + 1) * step),
            RecurrenceRule::At(at) => Some(*at).filter(|at| *at > after),
        };
        next.map(|seconds| seconds * 1_000)
    }

    /// The last due time that is not after `now_ms`.
    #[must_use]
    pub fn last(&self, now_ms: u64) -> Option<u64> {
        let now = now_ms / 1_000;
        let last = match &self.rule {
            RecurrenceRule::Cron(cron) => self.seconds(cron.find_previous_occurrence(&self.zoned(now)?, true)),
            RecurrenceRule::Every(begun, step) => {
                Some(begun + now.saturating_sub(*begun) / step * step).filter(|last| last > begun)
            }
            RecurrenceRule::At(at) => Some(*at).filter(|at| *at <= now),
        };
        last.map(|seconds| seconds * 1_000)
    }

    /// The latest beginning up to `time_ms` that gives the same due times as the present beginning, which is later.
    #[must_use]
    pub const fn beginning_before(&self, time_ms: u64) -> u64 {
        let RecurrenceRule::Every(begun, step) = self.rule else { return time_ms };
        begun.saturating_sub(begun.saturating_sub(time_ms / 1_000).div_ceil(step) * step) * 1_000
    }

    /// The first `count` due times after `after_ms`.
    #[must_use]
    pub fn upcoming(&self, after_ms: u64, count: usize) -> Vec<u64> {
        std::iter::successors(self.next(after_ms), |due| self.next(*due)).take(count).collect()
    }

    /// A due time for people, in the schedule's time zone: `Mon 2026-12-21 02:00 CET`.
    #[must_use]
    pub fn show(&self, due_ms: u64) -> String {
        self.zoned(due_ms / 1_000).map(|due| show(&due)).unwrap_or_default()
    }

    /// The offset of the time zone from UTC at a time, in seconds, by the data of this device.
    #[must_use]
    pub fn offset_s(&self, time_ms: u64) -> Option<i32> {
        Some(self.zoned(time_ms / 1_000)?.offset().seconds())
    }

    /// The time up to which due times are done here, after a device with this offset has acted on `due_ms`.
    #[must_use]
    pub fn done_after(&self, due_ms: u64, its_offset_s: Option<i32>) -> u64 {
        let Some((its, own)) = its_offset_s.zip(self.offset_s(due_ms)) else { return due_ms };
        let difference = its.abs_diff(own);
        // Both then act at the same moments. No two offsets differ by more than a day.
        let is_same = matches!(self.rule, RecurrenceRule::Every(..)) || self.is_hourly && difference % 3_600 == 0;
        if is_same || difference > 86_400 { due_ms } else { done_here(due_ms, its, own) }
    }

    fn zoned(&self, seconds: u64) -> Option<ZonedDateTime> {
        zoned(seconds, &self.zone)
    }

    fn seconds(&self, found: Result<ZonedDateTime, CronError>) -> Option<u64> {
        u64::try_from(found.ok()?.timestamp().as_second()).ok()
    }
}

fn every(text: &str) -> Result<u64, InvalidRequest> {
    let step = parse_duration(text).map_err(|error| InvalidRequest::new("when", error.to_string()))?;
    if step.subsec_nanos() != 0 || step.as_secs() < EVERY_SECONDS_MIN {
        let why =
            format!("\"every {text}\" is too short; the shortest interval is {EVERY_SECONDS_MIN}s, in whole seconds");
        return Err(InvalidRequest::new("when", why));
    }
    Ok(step.as_secs())
}

fn at(text: &str, zone: &TimeZone) -> Result<u64, InvalidRequest> {
    // A time with an offset from UTC needs no time zone.
    let own = || text.parse::<DateTime>().and_then(|at| zone.to_timestamp(at));
    let at = text.parse::<Timestamp>().or_else(|_| own()).ok();
    let seconds = at.and_then(|at| u64::try_from(at.as_second()).ok());
    seconds
        .ok_or_else(|| InvalidRequest::new("when", format!("{text:?} is not a date; write e.g. 'at 2030-12-24 18:00'")))
}

fn cron(text: &str) -> Result<Cron, InvalidRequest> {
    if !text.starts_with('@') && text.split_whitespace().count() != CRON_FIELDS {
        return Err(InvalidRequest::new("when", format!("{text:?} is not a schedule; {FORMS}")));
    }
    if text.starts_with('@') && !NAMES.contains(&text.to_ascii_lowercase().as_str()) {
        return Err(InvalidRequest::new("when", format!("{text:?} is not a schedule; {}", did_you_mean(text, &NAMES))));
    }

    let parser = CronParser::builder()
        .seconds(Seconds::Disallowed)
        .year(Year::Disallowed)
        // As other crons do: only `*` and `/` mean that real time counts, not the time on the clock.
        .fixed_time_rule(FixedTimeRule::NoWildcard)
        .build();

    parser.parse(text).map_err(|error| {
        let why = match error {
            CronError::InvalidPattern(why) | CronError::IllegalCharacters(why) | CronError::ComponentError(why) => why,
            error => error.to_string(),
        };
        let why = above_range(text).unwrap_or_else(|| why.replace("Range out of bounds", BACKWARDS));
        // A text of another form is no mistyped cron expression, and what is wrong with it as one says little.
        let is_cron = text.split_whitespace().count() == CRON_FIELDS;
        let why = if is_cron { format!(": {}", why.trim_end_matches('.')) } else { String::new() };
        InvalidRequest::new("when", format!("{text:?} is not a schedule{why}; {FORMS}"))
    })
}

/// Names a number that is too high for its field.
fn above_range(text: &str) -> Option<String> {
    const FIELDS: [(&str, u32); CRON_FIELDS] =
        [("minute", 59), ("hour", 23), ("day of the month", 31), ("month", 12), ("weekday", 7)];
    text.split_whitespace().zip(FIELDS).find_map(|(field, (name, max))| {
        let field = field.split('/').next()?;
        let mut numbers = field.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse::<u32>().ok());
        numbers.find(|number| *number > max).map(|number| format!("the {name} {number} is above {max}"))
    })
}

#[cfg(test)]
mod tests;
