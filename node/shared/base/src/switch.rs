//! Parses switches as people write them, in any case: `on`, `OFF`, `yes`, `false`, `1`.

use serde::de::{Deserializer, Error, Visitor};
use std::fmt;

const WORDS: &str = "on or off, true or false, yes or no";

/// Parses a switch. The error says what is accepted.
pub fn parse_switch(text: &str) -> Result<bool, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "on" | "true" | "yes" | "y" | "1" | "enabled" => Ok(true),
        "off" | "false" | "no" | "n" | "0" | "disabled" => Ok(false),
        _ => Err(format!("{text:?} is not a switch; write {WORDS}")),
    }
}

/// Whether a text turns off a setting that otherwise has a value. `0` is a value.
pub fn is_off(text: &str) -> bool {
    let text = text.trim().to_ascii_lowercase();
    matches!(text.as_str(), "none" | "never") || (text != "0" && parse_switch(&text) == Ok(false))
}

/// Deserializes a switch in a query or in the configuration file.
pub fn switch<'de, D: Deserializer<'de>, T: From<bool>>(from: D) -> Result<T, D::Error> {
    struct SwitchVisitor;
    impl Visitor<'_> for SwitchVisitor {
        type Value = bool;
        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("true or false")
        }
        fn visit_bool<E: Error>(self, on: bool) -> Result<bool, E> {
            Ok(on)
        }
        fn visit_i64<E: Error>(self, number: i64) -> Result<bool, E> {
            self.visit_str(&number.to_string())
        }
        fn visit_str<E: Error>(self, text: &str) -> Result<bool, E> {
            parse_switch(text).map_err(E::custom)
        }
    }
    from.deserialize_any(SwitchVisitor).map(T::from)
}
