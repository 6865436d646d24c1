//! Parses and formats the `traceparent` header of W3C trace context. Parsing is strict; the output has version 00.

use data_encoding::HEXLOWER;
use rc_scheduler::{BatchId, TaskId};
use std::fmt;
use std::num::{NonZeroU64, NonZeroU128};
use std::str::FromStr;

/// Number of hexadecimal digits of a trace id and of a span id.
const TRACE_CHARS: usize = 32;
const SPAN_CHARS: usize = 16;
/// Length of the header in version 00.
const CHARS: usize = 55;

/// The id of a trace; never zero.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct TraceId(NonZeroU128);

/// The id of a span within a trace; never zero.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SpanId(NonZeroU64);

/// The text is not a trace context.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "write a trace context as 00-TRACE-SPAN-FLAGS, with 32, 16 and 2 digits of 0-9 and a-f; no id may be all zeros"
)]
pub struct BadTraceparent;

/// A position in a trace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TraceContext {
    /// The trace.
    pub trace: TraceId,
    /// The parent span for the receiver of this context.
    pub span: SpanId,
    /// Whether the trace's spans are recorded.
    pub sampled: bool,
}

impl TraceId {
    /// The id with these bits; `None` for zero.
    #[must_use]
    pub const fn new(bits: u128) -> Option<Self> {
        match NonZeroU128::new(bits) {
            Some(bits) => Some(Self(bits)),
            None => None,
        }
    }

    /// The id derived from a task's id; the same on every device.
    #[must_use]
    pub const fn of_task(task: TaskId) -> Self {
        Self::of(task.0)
    }

    /// The id derived from a batch's id.
    #[must_use]
    pub const fn of_batch(batch: BatchId) -> Self {
        Self::of(batch.0)
    }

    const fn of(id: [u8; 16]) -> Self {
        match Self::new(u128::from_be_bytes(id)) {
            Some(id) => id,
            None => Self(NonZeroU128::MIN),
        }
    }

    /// The id's bits.
    #[must_use]
    pub const fn bits(self) -> u128 {
        self.0.get()
    }
}

impl SpanId {
    /// The span of a phase of a task; `epoch` is that of the attempt, or zero. The same on every device.
    #[must_use]
    pub fn of(task: TaskId, phase: &str, epoch: u64) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key("rc-node span 1");
        hasher.update(&task.0).update(&epoch.to_le_bytes()).update(phase.as_bytes());
        let mut bits = [0; 8];
        bits.copy_from_slice(&hasher.finalize().as_bytes()[..8]);
        Self(NonZeroU64::new(u64::from_be_bytes(bits)).unwrap_or(NonZeroU64::MIN))
    }
}

impl fmt::Display for TraceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HEXLOWER.encode_mut_str(&self.0.get().to_be_bytes(), &mut [0; TRACE_CHARS]))
    }
}

impl fmt::Display for SpanId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HEXLOWER.encode_mut_str(&self.0.get().to_be_bytes(), &mut [0; SPAN_CHARS]))
    }
}

impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let trace = self.trace.0.get().to_be_bytes();
        let span = self.span.0.get().to_be_bytes();
        let mut text = [b'-'; CHARS];
        for (at, bytes) in [(0, &[0][..]), (3, &trace), (36, &span), (53, &[u8::from(self.sampled)])] {
            HEXLOWER.encode_mut(bytes, &mut text[at..at + 2 * bytes.len()]);
        }
        f.write_str(std::str::from_utf8(&text).map_err(|_| fmt::Error)?)
    }
}

/// Parses exactly `count` digits of 0-9 and a-f; capital letters are not allowed.
fn digits(text: &str, count: usize) -> Result<u128, BadTraceparent> {
    let lower = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
    if text.len() != count || !text.bytes().all(lower) {
        return Err(BadTraceparent);
    }
    u128::from_str_radix(text, 16).map_err(|_| BadTraceparent)
}

impl FromStr for TraceId {
    type Err = BadTraceparent;

    fn from_str(text: &str) -> Result<Self, BadTraceparent> {
        Self::new(digits(text, TRACE_CHARS)?).ok_or(BadTraceparent)
    }
}

impl FromStr for SpanId {
    type Err = BadTraceparent;

    fn from_str(text: &str) -> Result<Self, BadTraceparent> {
        let bits = digits(text, SPAN_CHARS)? as u64;
        NonZeroU64::new(bits).map(Self).ok_or(BadTraceparent)
    }
}

impl FromStr for TraceContext {
    type Err = BadTraceparent;

    fn from_str(text: &str) -> Result<Self, BadTraceparent> {
        let mut parts = text.split('-');
        let mut part = || parts.next().ok_or(BadTraceparent);
        let version = part()?;
        let trace = part()?;
        let span = part()?;
        let flags = part()?;
        // Later versions may be longer, but start with the same fields.
        let longer = text.len() > CHARS;
        match digits(version, 2)? {
            0xff => return Err(BadTraceparent),
            0 if longer => return Err(BadTraceparent),
            _ => {}
        }
        let sampled = digits(flags, 2)? & 1 == 1;
        Ok(Self { trace: trace.parse()?, span: span.parse()?, sampled })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    #[test]
    fn the_header_is_read_as_the_standard_says() {
        let read: TraceContext = GOOD.parse().unwrap();
        assert!(read.sampled);
        assert_eq!(read.to_string(), GOOD);
        let later = GOOD.replacen("00", "cc", 1);
        for (text, good) in [
            (GOOD.replace("-01", "-00").as_str(), true),
            (GOOD.replace("-01", "-03").as_str(), true),
            (later.as_str(), true),
            (format!("{later}-what-comes").as_str(), true),
            (format!("{later}what").as_str(), false),
            (format!("{GOOD}-what").as_str(), false),
            (format!("{GOOD}-").as_str(), false),
            (GOOD.replacen("00", "ff", 1).as_str(), false),
            (GOOD.to_ascii_uppercase().as_str(), false),
            (GOOD.replace("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)).as_str(), false),
            (GOOD.replace("00f067aa0ba902b7", &"0".repeat(16)).as_str(), false),
            (GOOD.replace("00f067aa0ba902b7", "+0f067aa0ba902b7").as_str(), false),
            (&GOOD[1..], false),
            ("", false),
            ("00-é-é-01", false),
        ] {
            assert_eq!(text.parse::<TraceContext>().is_ok(), good, "{text}");
        }
    }

    #[test]
    fn spans_have_names_of_their_own() {
        let task = TaskId([3; 16]);
        let span = SpanId::of(task, "execute", 7);
        assert_eq!(span, SpanId::of(task, "execute", 7));
        for other in
            [SpanId::of(task, "execute", 8), SpanId::of(task, "schedule", 7), SpanId::of(TaskId([4; 16]), "execute", 7)]
        {
            assert_ne!(span, other);
        }
    }
}
