//! Validates numbers and strings of a request, and converts fractions once into thousandths, parts per million or
//! bytes. Every error names the field and what is accepted.

use crate::conventions::SECONDS_MAX;
use rc_node_base::names::composed;
use rc_node_base::suggest::did_you_mean;
use rc_scheduler::TimeSpan;

/// Integers with fewer digits fit into 64 bits.
const DIGITS_SAFE: usize = 19;

/// An invalid request. Nothing was done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{field}`{}{message}", between(.message))]
pub struct InvalidRequest {
    /// The field, e.g. `requirements.min_memory_gb`.
    pub field: String,
    /// The mistake, and what is accepted.
    pub message: String,
    /// Whether the value would be valid if it were shorter.
    pub too_large: bool,
}

/// The separator between a field and a message, which may continue the sentence that the field begins.
fn between(message: &str) -> &'static str {
    const VERBS: [&str; 8] = ["is", "has", "must", "may", "lists", "nests", "works", "cannot"];
    if message.split(' ').next().is_some_and(|word| VERBS.contains(&word)) { " " } else { ": " }
}

impl InvalidRequest {
    /// Reports that something is wrong with `field`.
    pub fn new(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self { field: field.into(), message: message.into(), too_large: false }
    }

    /// The inverse of `Display`, for the `detail` of a problem.
    pub fn parse(detail: &str) -> Option<Self> {
        let (field, rest) = detail.strip_prefix('`')?.split_once('`')?;
        Some(Self::new(field, rest.trim_start_matches(':').strip_prefix(' ')?))
    }

    /// Reports that a value is too long.
    pub fn too_large(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self { too_large: true, ..Self::new(field, message) }
    }

    /// Adds the index of an array element to the field.
    #[must_use]
    pub fn at(mut self, index: usize) -> Self {
        self.field = format!("[{index}].{}", self.field);
        self
    }
}

impl InvalidRequest {
    /// Adds the index of an element of `tasks` to the field.
    #[must_use]
    pub fn of_tasks(mut self, index: usize) -> Self {
        self.field = format!("tasks[{index}].{}", self.field);
        self
    }
}

/// `value × scale`, rounded to an integer; `value` must be within `0..=max`.
pub(crate) fn scaled(field: &str, value: Option<f64>, max: f64, scale: f64) -> Result<Option<u64>, InvalidRequest> {
    let Some(value) = value else { return Ok(None) };
    if !(0.0..=max).contains(&value) {
        return Err(InvalidRequest::new(field, format!("{value} is out of range; it must be 0 to {max}")));
    }
    // The value is in range, so the conversion cannot saturate: every `max × scale` here is below 2^63.
    Ok(Some((value * scale).round() as u64))
}

/// Like [`scaled`], for 32 bits.
pub(crate) fn scaled_u32(field: &str, value: Option<f64>, max: f64, scale: f64) -> Result<Option<u32>, InvalidRequest> {
    let wide = scaled(field, value, max, scale)?;
    wide.map(|value| {
        u32::try_from(value).map_err(|_| InvalidRequest::new(field, format!("{value} is out of range; at most {max}")))
    })
    .transpose()
}

/// A time in seconds; at least a millisecond if `positive`.
pub(crate) fn seconds(field: &str, value: Option<f64>, positive: bool) -> Result<Option<TimeSpan>, InvalidRequest> {
    let micros = scaled(field, value, SECONDS_MAX, 1_000_000.0)?;
    match micros {
        Some(micros) if positive && micros < 1_000 => {
            Err(InvalidRequest::new(field, format!("must be more than zero seconds, and at most {SECONDS_MAX}")))
        }
        micros => Ok(micros.map(TimeSpan)),
    }
}

/// Refuses JSON with numbers that would change on the way: integers of more than 64 bits, and numbers beyond the range
/// of a double.
pub(crate) fn exact(field: &str, json: &str) -> Result<(), InvalidRequest> {
    let mut rest = json;
    while let Some(at) = rest.find(|c: char| c == '"' || c == '-' || c.is_ascii_digit()) {
        rest = &rest[at..];
        if let Some(text) = rest.strip_prefix('"') {
            // Searching for one character is fast, and a string may hold a file.
            let is_end = |at: &usize| text[..*at].bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 0;
            rest = text.match_indices('"').map(|(at, _)| at).find(is_end).map_or("", |end| &text[end + 1..]);
            continue;
        }

        let end = rest.find(|c: char| !c.is_ascii_digit() && !"+-.eE".contains(c)).unwrap_or(rest.len());
        let number;
        (number, rest) = rest.split_at(end);
        let is_whole = !number.contains(['.', 'e', 'E']);
        if is_whole && number.len() < DIGITS_SAFE {
            continue;
        }

        let read = serde_json::from_str::<serde_json::Number>(number);
        if !read.is_ok_and(|read| !is_whole || read.is_i64() || read.is_u64()) {
            return Err(InvalidRequest::new(
                field,
                format!("{number} is too large for a number; write it as text: {number:?}"),
            ));
        }
    }
    Ok(())
}

/// A text of 1 to `max` bytes without control characters.
pub(crate) fn text(field: &str, value: String, max: usize) -> Result<String, InvalidRequest> {
    if value.is_empty() {
        return Err(InvalidRequest::new(field, "must not be empty"));
    }
    if value.len() > max {
        return Err(InvalidRequest::new(field, format!("has {} bytes; the limit is {max}", value.len())));
    }
    if value.chars().any(char::is_control) {
        return Err(InvalidRequest::new(field, "must not contain control characters"));
    }
    Ok(value)
}

/// A list of at most `max` such strings, composed and with spaces around them removed.
pub(crate) fn texts<C: FromIterator<String>>(
    field: &str,
    values: Vec<String>,
    max: usize,
) -> Result<C, InvalidRequest> {
    count(field, values.len(), max)?;
    values.iter().map(|value| text(field, composed(value.trim()), super::WORD_BYTES_MAX)).collect()
}

/// Checks that a list has at most `max` entries.
pub(crate) fn count(field: &str, len: usize, max: usize) -> Result<(), InvalidRequest> {
    if len > max {
        return Err(InvalidRequest::new(field, format!("has {len} entries; the limit is {max}")));
    }
    Ok(())
}

/// One of a fixed set of words, in any case.
pub(crate) fn word<T: Copy>(
    field: &str,
    value: &str,
    all: &[T],
    from_word: impl Fn(&str) -> Option<T>,
    name: impl Fn(T) -> &'static str,
) -> Result<T, InvalidRequest> {
    from_word(&value.trim().to_ascii_lowercase()).ok_or_else(|| {
        let names: Vec<_> = all.iter().map(|value| name(*value)).collect();
        InvalidRequest::new(field, format!("{value:?} is unknown; {}", did_you_mean(value, &names)))
    })
}

#[cfg(test)]
mod tests {
    use super::exact;

    #[test]
    fn numbers_arrive_as_they_are_written_or_are_refused() {
        for fine in [
            "18446744073709551615",
            "[-9223372036854775808, 1.5e300, 0.1]",
            r#"{"id": "18446744073709551617", "a\\": "\"99999999999999999999\""}"#,
            "0.12345678901234567890123",
            "null",
        ] {
            assert_eq!(exact("payload", fine), Ok(()), "{fine}");
        }
        for large in ["18446744073709551616", r#"{"a": [1, -9223372036854775809]}"#, "1e400", r#"["\\", 1E999]"#] {
            let refused = exact("payload", large).expect_err(large);
            assert!(refused.message.contains("write it as text"), "{refused}");
        }
    }
}
