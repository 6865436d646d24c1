//! Parses times of day and days of the week as people write them: `7:00`, `10pm`, `sat,sun`, `Monday-Friday`. Knows no
//! dates and no time zones.

use crate::suggest::nearest;

/// Names of the days, starting with Monday.
pub const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const FULL_DAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
/// Minutes of a day.
pub const DAY_MINUTES: u16 = 24 * 60;

/// Formats minutes since midnight.
pub fn clock(minute: u16) -> String {
    format!("{:02}:{:02}", minute / 60, minute % 60)
}

/// The text in lower case, with `-` for the other dashes and for `to`, and without spaces around it.
pub fn with_plain_dashes(text: &str) -> String {
    let text = text.to_lowercase().replace(['\u{2010}', '\u{2011}', '–', '—', '−'], "-");
    let words: Vec<_> = text.split_whitespace().map(|word| if word == "to" { "-" } else { word }).collect();
    words.join(" ").replace(" -", "-").replace("- ", "-")
}

/// Parses a time of day into minutes since midnight: `07:00`, `7:00`, `7.30`, `7`, `10pm`, `noon`, up to `24:00`.
pub fn parse_time(text: &str) -> Result<u16, String> {
    let lower = text.trim().to_lowercase().replace("a.m.", "am").replace("p.m.", "pm");
    let read = || {
        let (digits, after_noon) = match (lower.strip_suffix("am"), lower.strip_suffix("pm")) {
            _ if lower == "midnight" => return Some(0),
            _ if lower == "noon" => return Some(DAY_MINUTES / 2),
            (Some(digits), _) => (digits.trim_end(), Some(false)),
            (_, Some(digits)) => (digits.trim_end(), Some(true)),
            _ => (lower.as_str(), None),
        };

        let digits = digits.strip_suffix(":00").filter(|short| short.contains(':')).unwrap_or(digits);
        let (hours, minutes) = digits.split_once([':', '.']).unwrap_or((digits, "00"));
        let is_digits = hours.bytes().chain(minutes.bytes()).all(|byte| byte.is_ascii_digit());
        if !is_digits || hours.len() > 2 || minutes.len() != 2 {
            return None;
        }

        let hours = hours.parse::<u16>().ok()?;
        let minutes = minutes.parse::<u16>().ok()?;
        let hours = match after_noon {
            None => hours,
            Some(after_noon) => (1..=12).contains(&hours).then_some(hours % 12 + u16::from(after_noon) * 12)?,
        };
        Some(hours * 60 + minutes).filter(|minute| minutes < 60 && *minute <= DAY_MINUTES)
    };
    read().ok_or_else(|| format!("{:?} is not a time of day, such as 7:00, 22:30 or 10pm", text.trim()))
}

/// Parses two times of day, `22:00-7:00`, after [`with_plain_dashes`]. Refuses `9-5` and `1:00-5pm`, where an hour may
/// be meant before or after noon.
pub fn parse_hours(text: &str) -> Result<(u16, u16), String> {
    let (from, to) =
        text.split_once('-').ok_or_else(|| format!("{text:?} is not a start and an end with - between"))?;
    let hours = (parse_time(from)?, parse_time(to)?);
    let is_12_hour = |time: &str| time.ends_with(['m', '.']);
    let is_open =
        |time: &str, minute: u16| time.starts_with(|c| matches!(c, '1'..='9')) && !is_12_hour(time) && minute < 13 * 60;
    let is_unclear = match (is_open(from, hours.0), is_open(to, hours.1)) {
        (true, true) => hours.1 < hours.0 && !to.contains([':', '.']),
        (true, false) => is_12_hour(to),
        (false, true) => is_12_hour(from),
        (false, false) => false,
    };
    if is_unclear { Err(format!("{text:?} does not say which of its hours are after noon")) } else { Ok(hours) }
}

/// Parses a day, a range of days, `weekdays`, `weekend` or `daily`, after [`with_plain_dashes`]. Returns the first and
/// the last day; 0 is Monday.
pub fn parse_days(text: &str) -> Result<(u8, u8), String> {
    match text.trim() {
        "weekday" | "weekdays" => Ok((0, 4)),
        "weekend" | "weekends" => Ok((5, 6)),
        "day" | "daily" | "every day" => Ok((0, 6)),
        days => {
            let (first, last) = days.split_once('-').unwrap_or((days, days));
            Ok((parse_day(first)?, parse_day(last)?))
        }
    }
}

/// Parses the name of a day, its first three or more letters, or its plural; 0 is Monday.
pub fn parse_day(text: &str) -> Result<u8, String> {
    let lower = text.trim().to_lowercase();
    let begin = lower.strip_suffix(['s', '.']).unwrap_or(&lower);
    let found = (0..).zip(FULL_DAYS).find(|(_, name)| begin.len() >= 3 && name.starts_with(begin));
    found.map(|(day, _)| day).ok_or_else(|| {
        let meant = nearest(&lower, FULL_DAYS).map(|meant| format!("; did you mean {meant}?"));
        format!("{:?} is not a day of the week{}", text.trim(), meant.unwrap_or_default())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_minute_is_read_on_both_clocks() {
        for minute in 0..DAY_MINUTES {
            let time = jiff::civil::time((minute / 60) as i8, (minute % 60) as i8, 0, 0);
            for form in ["%H:%M", "%-H:%M", "%H.%M", "%H:%M:%S", "%-I:%M%P", "%I:%M %p"] {
                let text = time.strftime(form).to_string();
                assert_eq!(parse_time(&text), Ok(minute), "{text}");
            }
        }
        for bad in ["", "24:01", "7:5", "7:60", "13pm", "0am", "+7:00", "700", "7:00:30", "pm"] {
            assert!(parse_time(bad).is_err(), "{bad}");
        }
    }
}
