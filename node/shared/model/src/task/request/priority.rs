//! Reads a priority: its name in any case, or the number that Retire-Cluster gave it, from 1 for `urgent` to 5 for
//! `background`.

use super::number::{InvalidRequest, word};
use rc_scheduler::Priority;
use serde::{Deserialize, Serialize};

/// A priority in a request.
#[derive(Debug, Clone, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "must be a word such as \"high\", or a number from 1 (urgent) to 5 (background)")]
pub enum PriorityRequest {
    /// Its number.
    Number(#[cfg_attr(test, schemars(range(min = 1, max = 5)))] u8),
    /// Its name.
    Word(String),
}

impl PriorityRequest {
    pub(crate) fn read(&self) -> Result<Priority, InvalidRequest> {
        match self {
            Self::Number(number) => parse_priority("priority", &number.to_string()),
            Self::Word(word) => parse_priority("priority", word),
        }
    }
}

/// Reads a priority from text.
///
/// # Errors
/// Says what is accepted.
pub fn parse_priority(field: &str, text: &str) -> Result<Priority, InvalidRequest> {
    let by_number = |text: &str| {
        let place = text.parse::<usize>().ok().filter(|number| *number > 0)?;
        Priority::ALL.iter().rev().nth(place - 1).copied()
    };
    let known = |text: &str| Priority::from_word(text).or_else(|| by_number(text));
    word(field, text, Priority::ALL, known, Priority::word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_mean_the_same() {
        let read = |json: &str| serde_json::from_str::<PriorityRequest>(json).unwrap().read();
        for (json, expected) in [
            ("1", Priority::Urgent),
            ("2", Priority::High),
            ("3", Priority::Normal),
            ("4", Priority::Low),
            ("5", Priority::Background),
            (r#""URGENT""#, Priority::Urgent),
            (r#""Low""#, Priority::Low),
            (r#""2""#, Priority::High),
        ] {
            assert_eq!(read(json), Ok(expected), "{json}");
        }
        for json in ["0", "6", r#""soon""#, r#""""#] {
            let refused = read(json).unwrap_err();
            assert!(refused.message.contains("use background"), "{json}: {refused}");
        }
    }
}
