//! Posts that the node makes on its own account, alerts and traces, and the answers of the servers. Does not know how
//! a connection is made.

use bytes::Bytes;
use http::header::{HeaderMap, RETRY_AFTER};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use std::time::Duration;

/// A server that asks for a longer pause is contacted after this time anyway.
const PAUSE_MAX: Duration = Duration::from_secs(3600);

/// An answer of any status.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct PostResponse {
    pub status: u16,
    /// The pause that the server asks for.
    pub retry_after: Option<Duration>,
    /// The beginning of the body.
    pub body: Bytes,
}

impl PostResponse {
    /// An answer with this status, headers and body.
    pub fn new(status: u16, headers: &HeaderMap, body: Bytes) -> Self {
        let retry_after = headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        Self { status, retry_after: retry_after.and_then(|text| pause(text, Timestamp::now())), body }
    }

    /// Whether the status is 2xx.
    pub const fn is_success(&self) -> bool {
        matches!(self.status, 200..=299)
    }
}

/// Reads a `Retry-After` header: seconds, or a date.
fn pause(text: &str, now: Timestamp) -> Option<Duration> {
    let text = text.trim();
    let pause = match text.parse::<u64>() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            let at = DateTimeParser::new().parse_timestamp(text).ok()?;
            // A date in the past means that the pause is over.
            Duration::try_from(at.duration_since(now)).unwrap_or_default()
        }
    };
    Some(pause.min(PAUSE_MAX))
}

/// Varies a pause by up to a half, so that devices that failed together do not try again together.
pub fn jittered(pause: Duration) -> Duration {
    use std::hash::{BuildHasher, RandomState};
    // Each state has other random keys.
    let random = RandomState::new().hash_one(0) % 1_000;
    pause / 2 + pause * u32::try_from(random).unwrap_or_default() / 1_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_given_in_seconds_or_as_a_date() {
        let now: Timestamp = "2026-12-20T10:00:00Z".parse().unwrap();
        for (text, seconds) in [
            ("0", Some(0)),
            (" 120 ", Some(120)),
            ("99999999999", Some(3600)),
            ("Sun, 20 Dec 2026 10:01:30 GMT", Some(90)),
            ("Sun, 20 Dec 2026 09:00:00 GMT", Some(0)),
            ("soon", None),
            ("-1", None),
            ("", None),
        ] {
            assert_eq!(pause(text, now), seconds.map(Duration::from_secs), "{text:?}");
        }
        let second = Duration::from_secs(1);
        assert!((0..100).all(|_| (second / 2..second * 3 / 2).contains(&jittered(second))));
    }
}
