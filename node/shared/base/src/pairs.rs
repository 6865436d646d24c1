//! Reads JSON as it is written: objects with their fields in order, and values with the spelling of their numbers.

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::fmt;

/// The fields of a JSON object in their order.
pub struct OrderedFields<'a>(pub Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'de> Deserialize<'de> for OrderedFields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct InOrder;
        impl<'de> Visitor<'de> for InOrder {
            type Value = OrderedFields<'de>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut pairs = Vec::new();
                while let Some(pair) = map.next_entry()? {
                    pairs.push(pair);
                }
                Ok(OrderedFields(pairs))
            }
        }
        deserializer.deserialize_map(InOrder)
    }
}

/// JSON text in one line and without spaces, with its numbers as they were written.
#[must_use]
pub fn in_one_line(json: &str) -> String {
    let mut in_text = false;
    let mut is_escaped = false;
    let is_kept = |c: &char| {
        let is_space = !in_text && c.is_ascii_whitespace();
        in_text ^= *c == '"' && !is_escaped;
        is_escaped = in_text && *c == '\\' && !is_escaped;
        !is_space
    };
    json.chars().filter(is_kept).collect()
}

/// The text with slices of it replaced, which are given in its order; `None` if there are none.
pub fn spliced<'a>(text: &'a str, edits: impl IntoIterator<Item = (&'a str, String)>) -> Option<String> {
    let mut out = String::new();
    let mut done = 0;
    for (old, new) in edits {
        let begin = (old.as_ptr() as usize).checked_sub(text.as_ptr() as usize)?;
        out.push_str(text.get(done..begin)?);
        out.push_str(&new);
        done = begin + old.len();
    }
    out.push_str(text.get(done..).filter(|_| done > 0)?);
    Some(out)
}

/// A field of a payload as it was written; `None` if it is absent or `null`.
#[must_use]
pub fn written_field(payload: &str, name: &str) -> Option<String> {
    let OrderedFields(fields) = serde_json::from_str(payload).ok()?;
    let (_, value) = fields.into_iter().rfind(|(field, _)| field == name)?;
    (value.get() != "null").then(|| in_one_line(value.get()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_has_the_same_values() {
        let json = "{\"a b\" : [1.50,\n  \"x \\\" y\\\\\" , 1e3 ],\r\n\t\"b\":null}\n";
        assert_eq!(in_one_line(json), r#"{"a b":[1.50,"x \" y\\",1e3],"b":null}"#);
        assert_eq!(written_field(json, "a b").as_deref(), Some(r#"[1.50,"x \" y\\",1e3]"#));
        assert_eq!((written_field(json, "b"), written_field(json, "c")), (None, None));
    }
}
