//! Turns the times of a new schedule, as people type them, into the text that is stored. Every version reads that text,
//! and reads it alike. Refuses what has no single meaning; stored schedules do not pass through here.

use super::{CRON_FIELDS, at};
use crate::task::request::number::InvalidRequest;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use rc_node_base::calendar::time_of_day::{
    DAY_MINUTES, DAYS, clock, parse_day, parse_days, parse_time, with_plain_dashes,
};
use rc_node_base::calendar::time_zone;
use rc_node_base::units::parse_duration;

/// The text to store for `when`; unchanged if every version reads it. [`super::DueTimes::read`] finds the other errors.
///
/// # Errors
/// Says why the text has no single meaning, and what to write.
pub fn canonical(when: &str) -> Result<String, InvalidRequest> {
    let when = when.trim();
    let (word, rest) = when.split_once(char::is_whitespace).unwrap_or((when, ""));
    let stored = match (word.to_ascii_lowercase().as_str(), rest.trim()) {
        ("every" | "@every", rest) => match parse_duration(rest) {
            Ok(_) if is_plain_duration(rest) => Ok(when.to_owned()),
            _ => days_at(rest).unwrap_or_else(|| interval(rest)),
        },
        ("at", rest) => date(rest).map(|date| if date == rest { when.to_owned() } else { format!("at {date}") }),
        (word @ ("hourly" | "daily" | "weekly" | "monthly" | "yearly"), "") => Ok(format!("@{word}")),
        _ => days_at(when).unwrap_or_else(|| cron(when)),
    };
    stored.map_err(|why| InvalidRequest::new("when", why))
}

/// Whether a duration is one number with a unit that every version knows.
fn is_plain_duration(text: &str) -> bool {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.').trim_start();
    ["", "ms", "s", "sec", "m", "min", "h", "d"].contains(&unit)
}

/// Reads what follows `every`: `1h30m`, `2 weeks`, `day`.
fn interval(text: &str) -> Result<String, String> {
    let lower = text.to_ascii_lowercase();
    if let Some(unit) = ["month", "year"].into_iter().find(|unit| lower.contains(unit)) {
        return Err(format!("{unit}s differ in length; write @{unit}ly, or a cron expression such as '0 0 1 */3 *'"));
    }
    let one = parse_duration(&format!("1{text}")).ok().filter(|_| text.starts_with(char::is_alphabetic));
    let ms = match one.map_or_else(|| parse_duration(text), Ok) {
        Ok(step) => step.as_millis(),
        Err(_) if day_list(&lower).is_ok() => return Err(format!("has no time; write e.g. 'every {text} at 8:00'")),
        Err(error) => return Err(error.to_string()),
    };
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000)];
    let (unit, size) = units.into_iter().find(|(_, size)| ms % size == 0).unwrap_or(("ms", 1));
    Ok(format!("every {}{unit}", ms / size))
}

/// Reads `day at 8:00` and `sat,sun at 10pm` as a cron expression; `None` if the text has another form.
fn days_at(text: &str) -> Option<Result<String, String>> {
    let text = with_plain_dashes(text);
    let (days, time) = text.split_once(" at ")?;
    Some(day_list(days).and_then(|days| {
        let minute = parse_time(time)?;
        if minute == DAY_MINUTES {
            return Err("24:00 belongs to the next day; write 0:00".to_owned());
        }
        Ok(format!("{} {} * * {days}", minute % 60, minute / 60))
    }))
}

/// Reads a list of days as the last field of a cron expression.
fn day_list(text: &str) -> Result<String, String> {
    let mut names = Vec::new();
    for days in text.replace(" and ", ",").split(',') {
        let (first, last) = parse_days(days)?;
        names.extend((0..=(last + 7 - first) % 7).map(|ahead| DAYS[usize::from((first + ahead) % 7)]));
    }
    Ok(if DAYS.iter().all(|day| names.contains(day)) { "*".to_owned() } else { names.join(",") })
}

/// Reads a date with a time, and with an offset or a zone of its own. A stored date is read without its zone, so the
/// result has its offset.
fn date(text: &str) -> Result<String, String> {
    let in_brackets = text.strip_suffix(']').and_then(|text| text.rsplit_once('['));
    let is_zone = |(_, word): &(&str, &str)| word.starts_with(char::is_alphabetic) && time_zone::named(word).is_ok();
    let Some((time, name)) = in_brackets.or_else(|| text.rsplit_once(' ').filter(is_zone)) else {
        return padded(text);
    };
    let name = name.trim_start_matches('!');
    let zone = time_zone::named(name).map_err(|_| format!("{name:?} is not a time zone; write e.g. Europe/Berlin"))?;
    let time = padded(time.trim_end())?;
    let seconds = at(&time, &zone).map_err(|error| error.message)?;
    let due = super::zoned(seconds, &zone).ok_or_else(|| format!("{text:?} is too far away"))?;
    if time.parse::<Timestamp>().is_ok() && time.parse::<DateTime>().is_ok_and(|typed| typed != due.datetime()) {
        return Err(format!("the offset in {time:?} is not that of {name} on this date; leave out one of them"));
    }
    Ok(format!("{}[{}]", due.strftime("%Y-%m-%d %H:%M:%S%:z"), zone.iana_name().unwrap_or(name)))
}

/// Writes `2027-3-4 8pm` as `2027-03-04 20:00`, and keeps an offset after it.
fn padded(text: &str) -> Result<String, String> {
    if at(text, &TimeZone::UTC).is_ok() {
        return Ok(text.to_owned());
    }

    let (date, time) = text.split_once([' ', 'T']).unwrap_or((text, "0:00"));
    let parts: Vec<_> = date.trim_end_matches(',').split(['-', '/', '.']).collect();
    let date = match parts[..] {
        [year, month, day] if year.len() == 4 => format!("{year}-{month:0>2}-{day:0>2}"),
        _ => return Err(format!("{text:?} is not a date; write e.g. 'at 2030-12-24 18:00'")),
    };
    if date.parse::<DateTime>().is_err() {
        return Err(format!("the calendar has no day {date}; write year, month and day in this order"));
    }

    let time = time.trim().trim_start_matches("at ");
    let (time, offset) = time.split_at(time.find(['+', '-', 'Z']).unwrap_or(time.len()));
    match parse_time(time)? {
        DAY_MINUTES => Err("24:00 belongs to the next day; write that date with 0:00".to_owned()),
        minute => Ok(format!("{date} {}{offset}", clock(minute))),
    }
}

/// Refuses cron expressions that do not do what they seem to say, or that cron programs read in different ways.
fn cron(text: &str) -> Result<String, String> {
    /// Each field's unit, its number of values, and the unit of `every`.
    const FIELDS: [(&str, u32, &str); CRON_FIELDS] =
        [("minutes", 60, "m"), ("hours", 24, "h"), ("days", 31, "d"), ("months", 12, ""), ("weekdays", 7, "d")];
    let fields: Vec<_> = text.split_whitespace().collect();
    let [minute, hour, day, month, weekday] = fields[..] else { return Ok(text.to_owned()) };
    for (field, (name, count, unit)) in fields.iter().zip(FIELDS) {
        let mut steps = field.split(',').filter_map(|part| part.split_once('/')?.1.parse::<u32>().ok());
        if let Some(step) = steps.find(|step| *step > count) {
            let advice = if unit.is_empty() { String::new() } else { format!("; write 'every {step}{unit}'") };
            return Err(format!("cron counts {name} only up to {count}, so {field} cannot step by {step}{advice}"));
        }
    }

    let is_any = |field: &str| matches!(field, "*" | "?");
    let is_stepped = |field: &str| field.starts_with("*/") || field.starts_with("?/");
    if !is_any(day) && !is_any(weekday) && !weekday.starts_with('+') && (is_stepped(day) || is_stepped(weekday)) {
        let days = day.replacen(['*', '?'], "1-31", 1);
        let weekdays = weekday.replacen(['*', '?'], "0-7", 1);
        return Err(format!(
            "cron programs disagree about {day} as the day of the month beside {weekday} as the weekday; write \
             '{minute} {hour} {day} {month} +{weekday}' for days that match both, as in Debian's cron, or \
             '{minute} {hour} {days} {month} {weekdays}' for days that match either"
        ));
    }

    let short = |part: &str| {
        let name = part.trim_end_matches([',', '-']);
        match parse_day(name) {
            Ok(day) if name.len() > 3 => part.replacen(name, DAYS[usize::from(day)], 1),
            _ => part.to_owned(),
        }
    };

    let weekdays: String = weekday.split_inclusive([',', '-']).map(short).collect();
    Ok(format!("{}{weekdays}", text.strip_suffix(weekday).unwrap_or(text)))
}
