//! Converts between milliseconds since 1970 and RFC 3339 timestamps in UTC. Reads no clock.

use jiff::Timestamp;

/// Formats a timestamp, e.g. `2026-01-31T09:05:07.120Z`.
#[must_use]
pub fn rfc3339(wall_ms: u64) -> String {
    // Another device may send any number. The last time that has a name ends the year 9999.
    let time = i64::try_from(wall_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

/// Formats a timestamp; `None` for 0, which stands for an unknown time.
#[must_use]
pub fn known(wall_ms: u64) -> Option<String> {
    (wall_ms > 0).then(|| rfc3339(wall_ms))
}

/// Parses a timestamp; `None` if it is not one, or before 1970.
#[must_use]
pub fn parse_rfc3339(text: &str) -> Option<u64> {
    u64::try_from(text.parse::<Timestamp>().ok()?.as_millisecond()).ok()
}

#[cfg(test)]
mod tests {
    use super::{parse_rfc3339, rfc3339};

    #[test]
    fn leap_days_and_ends_of_years_are_right() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_399_999, "2000-02-28T23:59:59.999Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_798_761_599_120, "2026-12-31T23:59:59.120Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
        ] {
            assert_eq!(rfc3339(ms), text);
            assert_eq!(parse_rfc3339(text), Some(ms));
        }
    }

    #[test]
    fn any_number_is_shown_and_other_text_is_no_time() {
        assert!(rfc3339(u64::MAX).starts_with("9999-12-3"), "{}", rfc3339(u64::MAX));
        for text in ["", "yesterday", "2026-13-01T00:00:00.000Z", "1969-12-31T23:59:59.000Z"] {
            assert_eq!(parse_rfc3339(text), None, "{text}");
        }
    }
}
