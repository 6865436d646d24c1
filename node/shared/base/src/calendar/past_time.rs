//! Reads a moment in the past, as people name it.

use crate::calendar::time_of_day::parse_time;
use crate::units::parse_duration;
use jiff::civil::{Date, Time};
use jiff::{SignedDuration, Timestamp, ZonedDateTime};

/// Reads `yesterday`, a date, a time of day after either or alone, a timestamp, or a duration before `now`. A day stands
/// for its end, and so does a minute.
///
/// # Errors
/// The text is none of these, or names a time that has not begun.
pub fn parse_past_time(text: &str, now: &ZonedDateTime) -> Result<Timestamp, String> {
    let text = text.trim();
    let read = || {
        if let Ok(exact) = text.parse::<Timestamp>() {
            return Some((exact, exact));
        }
        // A number alone could be seconds, an hour or a snapshot.
        let has_unit = text.ends_with(char::is_alphabetic);
        if let Ok(ago) = parse_duration(text.trim_end_matches("ago").trim())
            && has_unit
        {
            return now.timestamp().checked_sub(ago).ok().map(|at| (at, at));
        }

        let (first, rest) =
            text.split_once(' ').or(text.split_once('T').filter(|it| !it.0.is_empty())).unwrap_or((text, ""));
        let (day, time) = match first.to_lowercase().as_str() {
            "yesterday" => (now.date().yesterday().ok()?, rest),
            "today" => (now.date(), rest),
            _ if let Ok(date) = first.parse::<Date>() => (date, rest),
            _ if text.parse::<u64>().is_ok() || text.is_empty() => return None,
            _ => (now.date(), text),
        };
        let (start, length) = match (parse_time(time), format!("{time:0>8}").parse::<Time>()) {
            _ if time.is_empty() => (0, 24 * 3600),
            (Ok(minute), _) => (i64::from(minute) * 60, 60),
            (_, exact) => (exact.ok()?.duration_since(Time::midnight()).as_secs(), 1),
        };
        let at = |milliseconds| {
            let local = day.at(0, 0, 0, 0).checked_add(SignedDuration::from_millis(milliseconds)).ok()?;
            Some(local.to_zoned_datetime(now.time_zone().clone()).ok()?.timestamp())
        };
        at(start * 1000).zip(at((start + length) * 1000 - 1))
    };

    match read() {
        Some((start, _)) if start > now.timestamp() => Err(format!("{text:?} is in the future")),
        Some((_, end)) => Ok(end),
        None => {
            Err(format!("{text:?} is not a time such as yesterday, 'yesterday 18:00', 9:30, 2026-05-01 or '2h ago'"))
        }
    }
}

/// Entry point for the fuzz target.
pub fn fuzz_parse(bytes: &[u8]) {
    drop(parse_past_time(&String::from_utf8_lossy(bytes), &ZonedDateTime::default()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_and_minutes_end_in_the_local_zone() {
        let now =
            "2026-05-03T10:00:00Z".parse::<Timestamp>().unwrap().to_zoned_datetime(jiff::tz::offset(2).to_time_zone());
        for (text, expected) in [
            (" Yesterday", "2026-05-02T21:59:59.999Z"),
            ("yesterday 6pm", "2026-05-02T16:00:59.999Z"),
            ("9:30", "2026-05-03T07:30:59.999Z"),
            ("Today 9 am", "2026-05-03T07:00:59.999Z"),
            ("9:30:07", "2026-05-03T07:30:07.999Z"),
            ("today", "2026-05-03T21:59:59.999Z"),
            ("2026-05-01", "2026-05-01T21:59:59.999Z"),
            ("2026-05-01T18:00", "2026-05-01T16:00:59.999Z"),
            ("2026-05-01T18:00:05Z", "2026-05-01T18:00:05Z"),
            ("2h ago", "2026-05-03T08:00:00Z"),
            ("90m", "2026-05-03T08:30:00Z"),
        ] {
            assert_eq!(parse_past_time(text, &now).map(|at| at.to_string()).as_deref(), Ok(expected), "{text}");
        }
        for text in ["", "12", "tomorrow", "yesterday 25:00", "01/05/2026", "2026-13-01", "12:01", "2027-01-01"] {
            assert!(parse_past_time(text, &now).is_err(), "{text}");
        }
    }
}
