//! Parses durations, sizes and percentages as people write them: `90s`, `1h30m`, `2 weeks`, `512MiB`, `1,5GB`,
//! `50%`.

use super::suggest::nearest;
use std::time::Duration;

/// Units of time: the short form, the length in milliseconds, and other names, which may be plurals, too.
const DURATIONS: [(&str, f64, &[&str]); 6] = [
    ("w", 6.048e8, &["week", "wk"]),
    ("d", 8.64e7, &["day"]),
    ("h", 3.6e6, &["hour", "hr"]),
    ("m", 6e4, &["minute", "min"]),
    ("s", 1e3, &["second", "sec"]),
    ("ms", 1.0, &["millisecond", "msec"]),
];
const SIZES: [&str; 8] = ["kB", "MB", "GB", "TB", "KiB", "MiB", "GiB", "TiB"];

/// Advice in place of a text that is not a duration.
fn duration_advice(text: &str) -> String {
    let text = text.trim();
    let meant = || {
        let (number, typed) = text.split_at(text.find(char::is_alphabetic)?);
        let number = number.trim_end();
        if typed == "M" {
            return Some(format!("M may be minutes or months; write {number}m, or days such as 30d"));
        }
        if typed.to_ascii_lowercase().starts_with("mo") || typed.starts_with(['y', 'Y']) {
            return Some("months and years differ in length; write days, such as 30d".to_owned());
        }

        // The last number of `1h30` has no unit.
        let mut completed = DURATIONS[..5].iter().map(|(unit, ..)| format!("{text}{unit}"));
        if let Some(meant) = completed.find(|meant| text.ends_with(char::is_numeric) && milliseconds(meant).is_some()) {
            return Some(format!("did you mean {meant}?"));
        }

        let near = nearest(typed.trim_end_matches('s'), DURATIONS.iter().map(|(.., names)| names[0]))?;
        let (unit, ..) = DURATIONS.iter().find(|(.., names)| names[0] == near)?;
        Some(format!("did you mean {number}{unit}?"))
    };
    comma_advice(text).or_else(meant).unwrap_or_else(|| "write e.g. 500ms, 90s, 5m, 1h30m, 1d or 2w".to_owned())
}

/// Advice in place of a text that is not a size.
fn size_advice(text: &str) -> String {
    let meant = || {
        let (number, typed) = split(text)?;
        Some(format!("did you mean {number}{}?", nearest(typed, SIZES).filter(|_| !SIZES.contains(&typed))?))
    };
    comma_advice(text).or_else(meant).unwrap_or_else(|| "write e.g. 512MiB or 2GB".to_owned())
}

/// The question about a comma that may separate thousands or decimals, as in `1,500`.
fn comma_advice(text: &str) -> Option<String> {
    let text = text.trim();
    let (whole, rest) = text.split_once(',')?;
    if split(text).is_some() {
        return None;
    }
    let is_number = whole.parse::<u64>().is_ok() && rest.starts_with(|c: char| c.is_ascii_digit());
    match rest.contains([',', '.']) {
        _ if !is_number => None,
        true => Some("write it without separators between thousands".to_owned()),
        false => Some(format!("did you mean {whole}{rest} or {whole}.{rest}?")),
    }
}

/// An invalid duration, size, number or percentage.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    /// Not a duration.
    #[error("{:?} is not a duration; {}", .0, duration_advice(.0))]
    Duration(String),
    /// The duration is too long.
    #[error("{0:?} is too long; the limit is 365d")]
    TooLong(String),
    /// Not a size.
    #[error("{:?} is not a size; {}", .0, size_advice(.0))]
    Size(String),
    /// Not a number.
    #[error("{:?} is not a number; {}", .0, comma_advice(.0).unwrap_or_else(|| "write e.g. 2 or 0.5".to_owned()))]
    Number(String),
    /// Not a percentage.
    #[error("{0:?} is not a percentage; write e.g. 50 or 50%")]
    Percent(String),
}

/// Longest accepted duration in milliseconds: one year.
const DURATION_MS_MAX: f64 = 365.0 * 86_400_000.0;
/// Largest accepted size: 2^53 bytes, beyond which fractions would be inexact.
const SIZE_MAX: f64 = 9_007_199_254_740_992.0;

/// Parses a duration, with one unit or several from the largest to the smallest; a number alone is in seconds.
///
/// # Errors
/// The text is not a duration, or longer than a year.
pub fn parse_duration(text: &str) -> Result<Duration, UnitError> {
    let ms = milliseconds(text).ok_or_else(|| UnitError::Duration(text.to_owned()))?;
    if ms > DURATION_MS_MAX {
        return Err(UnitError::TooLong(text.to_owned()));
    }
    Ok(Duration::from_millis(ms.round() as u64))
}

fn milliseconds(text: &str) -> Option<f64> {
    match split(text)? {
        (seconds, "") => return Some(seconds * 1e3),
        // Some programs mean months by it.
        (_, "M") => return None,
        _ => {}
    }

    let lower = text.to_ascii_lowercase();
    let mut rest = lower.trim();
    let mut sum = 0.0;
    let mut units = DURATIONS.iter();
    while !rest.is_empty() {
        let (number, after) = split(rest)?;
        let (unit, after) = after.split_at(after.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(after.len()));
        let singular = unit.strip_suffix('s').unwrap_or(unit);
        let (_, ms, _) = units.find(|(short, _, names)| unit == *short || names.contains(&singular))?;
        sum += number * ms;
        rest = after.trim_start_matches(',').trim_start().trim_start_matches("and ");
    }
    Some(sum)
}

/// Deserializes the seconds in a query: a number or a duration.
pub fn seconds<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<f64>, D::Error> {
    let text: String = serde::Deserialize::deserialize(from)?;
    let seconds = text.parse().or_else(|_| parse_duration(&text).map(|time| time.as_secs_f64()));
    seconds.map(Some).map_err(serde::de::Error::custom)
}

/// Parses a size; a number without a unit is in bytes.
///
/// # Errors
/// The text is not a size, or the size is too large.
pub fn parse_size(text: &str) -> Result<u64, UnitError> {
    parse_size_in(text, 1.0)
}

/// Parses a size; a number without a unit is in units of `unit_bytes`.
///
/// # Errors
/// See [`parse_size`].
pub fn parse_size_in(text: &str, unit_bytes: f64) -> Result<u64, UnitError> {
    let error = || UnitError::Size(text.to_owned());
    let (number, unit) = split(text).ok_or_else(error)?;
    let unit = unit.to_ascii_lowercase();
    let scale = match unit.strip_suffix('s').filter(|one| one.ends_with("byte")).unwrap_or(&unit) {
        "" => unit_bytes,
        "b" | "byte" => 1.0,
        "k" | "kb" | "kilobyte" => 1e3,
        "m" | "mb" | "megabyte" => 1e6,
        "g" | "gb" | "gigabyte" => 1e9,
        "t" | "tb" | "terabyte" => 1e12,
        "ki" | "kib" => 1024.0,
        "mi" | "mib" => 1_048_576.0,
        "gi" | "gib" => 1_073_741_824.0,
        "ti" | "tib" => 1_099_511_627_776.0,
        _ => return Err(error()),
    };

    let bytes = number * scale;
    if bytes > SIZE_MAX {
        return Err(error());
    }
    Ok(bytes.round() as u64)
}

/// Parses a finite number. JSON has no `nan` and `inf`; they would become `null`, which means that nothing was
/// requested.
///
/// # Errors
/// The text is not a number, or not a finite one.
pub fn parse_number(text: &str) -> Result<f64, UnitError> {
    let with_comma = || split(text).filter(|(_, unit)| unit.is_empty()).map(|(number, _)| number);
    let number = text.trim().parse().ok().or_else(with_comma).filter(|number: &f64| number.is_finite());
    number.ok_or_else(|| UnitError::Number(text.to_owned()))
}

/// Parses a percentage, with or without the percent sign.
///
/// # Errors
/// See [`parse_number`].
pub fn parse_percent(text: &str) -> Result<f64, UnitError> {
    let number = text.trim();
    parse_number(number.strip_suffix('%').unwrap_or(number)).map_err(|_| UnitError::Percent(text.to_owned()))
}

/// Splits a text into its number and the rest. The number has digits and at most one point or decimal comma. A comma
/// before three digits may separate thousands, so it makes no number.
fn split(text: &str) -> Option<(f64, &str)> {
    let text = text.trim();
    let (number, rest) = text.split_at(text.find(|c: char| !matches!(c, '0'..='9' | '.' | ',')).unwrap_or(text.len()));
    if number.split_once(',').is_some_and(|(whole, part)| part.is_empty() || (part.len() == 3 && whole != "0")) {
        return None;
    }
    Some((number.replace(',', ".").parse().ok()?, rest.trim_start()))
}

/// Formats a duration in at most two units: `62 m 5 s`, `12 s`, `0.3 s`.
#[must_use]
pub fn show_duration(duration: Duration) -> String {
    let s = duration.as_secs();
    match s {
        0..10 => format!("{:.1} s", duration.as_secs_f64()),
        10..120 => format!("{s} s"),
        120..7_200 => format!("{} m {} s", s / 60, s % 60),
        7_200..172_800 => format!("{} h {} m", s / 3_600, s / 60 % 60),
        _ => format!("{} d {} h", s / 86_400, s / 3_600 % 24),
    }
}

/// Formats an estimated duration in one rounded unit, a second at least: `40 s`, `3 m`, `5 h`.
#[must_use]
pub fn show_estimate(duration: Duration) -> String {
    match duration.as_secs_f64() {
        s if s < 100.0 => format!("{:.0} s", s.max(1.0)),
        s if s < 6_000.0 => format!("{:.0} m", s / 60.0),
        s => format!("{:.0} h", s / 3_600.0),
    }
}

/// Formats a size with one decimal in binary units: `3.8 GiB`.
#[must_use]
pub fn show_size(bytes: u64) -> String {
    let units = ["KiB", "MiB", "GiB", "TiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let mut value = bytes as f64 / 1024.0;
    let mut unit = units[0];
    for next in &units[1..] {
        if value < 1000.0 {
            break;
        }
        value /= 1024.0;
        unit = next;
    }
    format!("{value:.1} {unit}")
}

/// Formats a limit as it was probably typed, with the largest unit that gives a whole number: `512 MiB`, `1 MB`.
pub fn show_limit(bytes: u64) -> String {
    const UNITS: [(&str, u64); 6] =
        [("GiB", 1 << 30), ("GB", 1_000_000_000), ("MiB", 1 << 20), ("MB", 1_000_000), ("KiB", 1 << 10), ("kB", 1_000)];
    let typed = UNITS.iter().find(|(_, unit)| bytes >= *unit && bytes.is_multiple_of(*unit));
    typed.map_or_else(|| show_size(bytes), |(name, unit)| format!("{} {name}", bytes / unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_shown_as_they_were_typed() {
        for (text, shown) in [("512MiB", "512 MiB"), ("1MB", "1 MB"), ("20GiB", "20 GiB"), ("1500", "1.5 KiB")] {
            assert_eq!(show_limit(parse_size(text).expect("a size")), shown, "{text}");
        }
    }

    #[test]
    fn estimates_have_one_unit() {
        let shown = [0, 40, 200, 17_000].map(|seconds| show_estimate(Duration::from_secs(seconds)));
        assert_eq!(shown, ["1 s", "40 s", "3 m", "5 h"]);
    }

    #[test]
    fn durations_are_read_in_every_unit() {
        for (text, ms) in [
            ("90s", 90_000),
            ("90", 90_000),
            ("500ms", 500),
            ("1.5h", 5_400_000),
            ("2 m", 120_000),
            ("1d", 86_400_000),
            ("0", 0),
            ("1h30m", 5_400_000),
            ("1H 30M", 5_400_000),
            ("1 hour and 30 minutes", 5_400_000),
            ("1,5h", 5_400_000),
            ("2H", 7_200_000),
            ("1w", 604_800_000),
            ("90secs", 90_000),
            ("1d, 1ms", 86_400_001),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for bad in
            ["", "s", "-1s", "1x", "1s2", "1.2.3s", "400d", "1e9", "∞", "1M", "30m1h", "1h1h", "1:30", "1mss", "53w"]
        {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
        for (typed, meant) in [("5 minuts", "5m"), ("2 horus", "2h"), ("1h30", "1h30m"), ("1,500s", "1500s or 1.500s")]
        {
            let refused = parse_duration(typed).unwrap_err().to_string();
            assert!(refused.ends_with(&format!("did you mean {meant}?")), "{refused}");
        }
        let long = parse_duration("400d").unwrap_err().to_string();
        assert_eq!(long, "\"400d\" is too long; the limit is 365d");
    }

    #[test]
    fn sizes_are_read_in_decimal_and_binary_units() {
        for (text, bytes) in [
            ("512MiB", 536_870_912),
            ("2GB", 2_000_000_000),
            ("100MB", 100_000_000),
            ("1.5 KiB", 1_536),
            ("77", 77),
            ("77b", 77),
            ("1,5GB", 1_500_000_000),
            ("0,125 kB", 125),
            ("2 Gigabytes", 2_000_000_000),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        assert_eq!(parse_size_in("0.5", 1_073_741_824.0), Ok(536_870_912));
        for bad in ["", "MiB", "-1", "1 potato", "99999999TB", "1,500MB", "1,000,000", "1.000,5kB"] {
            assert!(parse_size(bad).is_err(), "{bad}");
        }
        let refused = parse_size("10 MiBs").unwrap_err().to_string();
        assert_eq!(refused, "\"10 MiBs\" is not a size; did you mean 10MiB?");
    }

    #[test]
    fn numbers_are_finite() {
        assert_eq!((parse_number("0.5"), parse_number("-2")), (Ok(0.5), Ok(-2.0)));
        assert_eq!([parse_percent("50%"), parse_percent("50 %"), parse_percent("50")], [const { Ok(50.0) }; 3]);
        for bad in ["nan", "NaN", "inf", "-infinity", "1e999", "", "2 cores"] {
            assert!(parse_number(bad).is_err() && parse_percent(bad).is_err(), "{bad}");
        }
        assert!(parse_number("50%").is_err() && parse_percent("%").is_err());
    }

    #[test]
    fn durations_and_sizes_are_short() {
        assert_eq!(show_duration(Duration::from_millis(340)), "0.3 s");
        assert_eq!(show_duration(Duration::from_secs(3_725)), "62 m 5 s");
        assert_eq!(show_size(4_080_218_931), "3.8 GiB");
        assert_eq!(show_size(999), "999 B");
    }
}
