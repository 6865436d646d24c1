//! Parses TOML, YAML and JSON files into the same kind of tree, in which each value has its position in the file.

mod json;
mod toml;
mod yaml;

use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use std::fmt;

/// Deepest nesting that is accepted.
const DEPTH_MAX: usize = 64;
/// Most values in a file, including those that YAML aliases repeat.
const NODES_MAX: usize = 1_000_000;

/// A position in a file. Both numbers start at 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourcePosition {
    /// The line.
    pub line: usize,
    /// The character within the line.
    pub column: usize,
}

impl fmt::Display for SourcePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.line, self.column)
    }
}

/// An error in a file, with its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {message}")]
pub struct FlowFileError {
    /// The position in the file.
    pub place: SourcePosition,
    /// The error, and what would be accepted.
    pub message: String,
    /// Whether the only problem is that a variable has no value yet.
    pub is_open: bool,
}

impl FlowFileError {
    pub(crate) fn new(place: SourcePosition, message: impl Into<String>) -> Self {
        Self { place, message: message.into(), is_open: false }
    }
}

/// The format of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlowFormat {
    /// TOML 1.1.
    Toml,
    /// YAML 1.2, one document.
    Yaml,
    /// JSON.
    Json,
}

impl FlowFormat {
    /// The format according to the file's name, or else to its text.
    #[must_use]
    pub fn of(name: &str, text: &str) -> Self {
        match name.rsplit_once('.').map(|(_, end)| end.to_ascii_lowercase()).as_deref() {
            Some("toml") => Self::Toml,
            Some("yaml" | "yml") => Self::Yaml,
            Some("json") => Self::Json,
            _ if text.trim_start().starts_with('{') => Self::Json,
            // In TOML, an `=` comes before the first `:`; in YAML it is the other way round.
            _ => {
                match text.lines().find_map(|line| line.split('#').next()?.find(['=', ':', '[']).map(|at| &line[at..]))
                {
                    Some(rest) if rest.starts_with(':') => Self::Yaml,
                    _ => Self::Toml,
                }
            }
        }
    }
}

/// A value with its position.
#[derive(Clone, Debug, PartialEq)]
pub struct DocumentNode {
    /// The position of its first character.
    pub place: SourcePosition,
    /// The value.
    pub kind: DocumentValue,
}

/// The content of a value.
#[derive(Clone, Debug, PartialEq)]
pub enum DocumentValue {
    /// `null`, a boolean or a number.
    Scalar(Value),
    /// A number or boolean whose text differs from how this program would write it: `1e3`, `1.50`, `True`, or with more
    /// digits than it can compute with. Inserted into a string, it keeps its original text.
    Written(Value, String),
    /// A string.
    Text(String),
    /// A list.
    List(Vec<DocumentNode>),
    /// Fields in the order of the file.
    Map(Vec<DocumentField>),
}

impl DocumentValue {
    /// A number or boolean with its original text.
    fn written(value: Value, text: &str) -> Self {
        let ours = value.to_string();
        if ours == text { Self::Scalar(value) } else { Self::Written(value, text.to_owned()) }
    }
}

/// A field of a [`DocumentValue::Map`].
#[derive(Clone, Debug, PartialEq)]
pub struct DocumentField {
    /// The position of its name.
    pub place: SourcePosition,
    /// Its name.
    pub name: String,
    /// Its value.
    pub value: DocumentNode,
}

impl DocumentNode {
    /// Parses a file.
    ///
    /// # Errors
    /// The text is not valid in this format, or is too large or too deeply nested.
    pub fn read(format: FlowFormat, text: &str) -> Result<Self, FlowFileError> {
        match format {
            FlowFormat::Toml => toml::read(text),
            FlowFormat::Yaml => yaml::read(text),
            FlowFormat::Json => json::read(text),
        }
    }

    /// The value without positions.
    #[must_use]
    pub fn to_value(&self) -> Value {
        match &self.kind {
            DocumentValue::Scalar(value) | DocumentValue::Written(value, _) => value.clone(),
            DocumentValue::Text(text) => Value::String(text.clone()),
            DocumentValue::List(items) => items.iter().map(Self::to_value).collect(),
            DocumentValue::Map(fields) => Value::Object(
                fields.iter().map(|field| (field.name.clone(), field.value.to_value())).collect::<Map<_, _>>(),
            ),
        }
    }

    /// Converts a JSON value, with `place` as the position of all its parts.
    #[must_use]
    pub fn at(place: SourcePosition, value: Value) -> Self {
        let kind = match value {
            Value::String(text) => DocumentValue::Text(text),
            Value::Array(items) => DocumentValue::List(items.into_iter().map(|item| Self::at(place, item)).collect()),
            Value::Object(fields) => {
                let field = |(name, value)| DocumentField { place, name, value: Self::at(place, value) };
                DocumentValue::Map(fields.into_iter().map(field).collect())
            }
            scalar => DocumentValue::Scalar(scalar),
        };
        Self { place, kind }
    }

    /// A field by name, if this is a map.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Self> {
        self.fields().iter().find(|field| field.name == name).map(|field| &field.value)
    }

    /// All fields; empty if this is not a map.
    #[must_use]
    pub fn fields(&self) -> &[DocumentField] {
        match &self.kind {
            DocumentValue::Map(fields) => fields,
            _ => &[],
        }
    }

    /// The type of the value, for messages.
    #[must_use]
    pub const fn word(&self) -> &'static str {
        match &self.kind {
            DocumentValue::Scalar(Value::Null) => "null",
            DocumentValue::Scalar(Value::Bool(_)) | DocumentValue::Written(Value::Bool(_), _) => "a boolean",
            DocumentValue::Scalar(_) | DocumentValue::Written(..) => "a number",
            DocumentValue::Text(_) => "a string",
            DocumentValue::List(_) => "a list",
            DocumentValue::Map(_) => "a table",
        }
    }
}

/// Serialises numbers with their original text where that is valid JSON.
impl Serialize for DocumentNode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.kind {
            DocumentValue::Scalar(value) => value.serialize(serializer),
            DocumentValue::Written(value, text) => match serde_json::from_str::<&RawValue>(text) {
                Ok(raw) => raw.serialize(serializer),
                Err(_) => value.serialize(serializer),
            },
            DocumentValue::Text(text) => serializer.serialize_str(text),
            DocumentValue::List(items) => serializer.collect_seq(items),
            DocumentValue::Map(fields) => {
                serializer.collect_map(fields.iter().map(|field| (&field.name, &field.value)))
            }
        }
    }
}

/// Converts byte offsets to lines and columns, in the same short time for any offset and line length.
struct LineIndex<'a> {
    text: &'a str,
    begins: Vec<usize>,
    /// Number of characters before each block of [`MARK_EVERY`] bytes.
    marks: Vec<usize>,
}

/// Bytes per block.
const MARK_EVERY: usize = 256;

/// Number of characters that start in these bytes.
fn characters(bytes: &[u8]) -> usize {
    bytes.iter().filter(|byte| **byte & 0xc0 != 0x80).count()
}

impl<'a> LineIndex<'a> {
    fn new(text: &'a str) -> Self {
        let begins = std::iter::once(0).chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        let before = text.as_bytes().chunks(MARK_EVERY).scan(0, |sum, chunk| {
            let before = *sum;
            *sum += characters(chunk);
            Some(before)
        });
        Self { text, begins, marks: before.collect() }
    }

    /// Number of characters before a byte.
    fn before(&self, byte: usize) -> usize {
        let byte = byte.min(self.text.len());
        // At the very end of the text there may be no further block.
        let mark = (byte / MARK_EVERY).min(self.marks.len().saturating_sub(1));
        let marked = self.marks.get(mark).copied().unwrap_or(0);
        marked + characters(&self.text.as_bytes()[mark * MARK_EVERY..byte])
    }

    /// The position of a byte.
    fn of(&self, byte: usize) -> SourcePosition {
        let line = self.begins.partition_point(|begin| *begin <= byte).max(1);
        let begin = self.begins.get(line - 1).copied().unwrap_or(0);
        SourcePosition { line, column: self.before(byte) - self.before(begin) + 1 }
    }
}

/// Counts the values of a file, to enforce the limits.
#[derive(Default)]
struct ValueBudget(usize);

impl ValueBudget {
    fn take(&mut self, place: SourcePosition, depth: usize) -> Result<(), FlowFileError> {
        self.0 += 1;
        if depth > DEPTH_MAX {
            return Err(FlowFileError::new(place, format!("is nested deeper than {DEPTH_MAX} levels")));
        }
        if self.0 > NODES_MAX {
            return Err(FlowFileError::new(place, format!("has more than {NODES_MAX} values")));
        }
        Ok(())
    }
}

/// Rejects a map with duplicate names.
fn check_duplicates(fields: &[DocumentField]) -> Result<(), FlowFileError> {
    let mut names = std::collections::BTreeSet::new();
    match fields.iter().find(|field| !names.insert(&field.name)) {
        Some(twice) => Err(FlowFileError::new(twice.place, format!("`{}` is defined twice", twice.name))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
