//! Parses the owner policy in the file: `battery.min = 30` below `[policy]`, or `min = 30` below `[policy.battery]`.
//! Values are numbers, words, true and false, or lists.

use serde::{Deserialize, Deserializer, de::Error};
use std::collections::BTreeMap;

/// A value in the file; names have at most two parts.
#[derive(Deserialize)]
#[serde(untagged, expecting = "write a whole number, a word, true or false, or a list of texts")]
enum LimitValue {
    Flag(bool),
    Number(i64),
    Text(String),
    List(Vec<String>),
    Table(BTreeMap<String, LimitValue>),
}

impl LimitValue {
    fn text(self) -> Option<String> {
        Some(match self {
            Self::Flag(true) => "on".to_owned(),
            Self::Flag(false) => "off".to_owned(),
            Self::Number(number) => number.to_string(),
            Self::Text(text) => text,
            Self::List(list) => list.join(", "),
            Self::Table(_) => return None,
        })
    }
}

/// Converts to dotted names and values as they would be typed on the command line.
pub(super) fn flat<'de, D: Deserializer<'de>>(from: D) -> Result<Option<BTreeMap<String, String>>, D::Error> {
    let mut flat = BTreeMap::new();
    for (name, value) in BTreeMap::<String, LimitValue>::deserialize(from)? {
        match value {
            LimitValue::Table(inner) => {
                for (part, value) in inner {
                    let name = format!("{name}.{part}");
                    let text = value.text().ok_or_else(|| D::Error::custom(format!("policy.{name} is a table")))?;
                    flat.insert(name, text);
                }
            }
            value => {
                flat.insert(name, value.text().unwrap_or_default());
            }
        }
    }
    Ok(Some(flat))
}
