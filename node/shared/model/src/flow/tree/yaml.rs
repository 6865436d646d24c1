//! Parses YAML 1.2 into a tree: one document, with scalars as in the core schema. Aliases and merge keys (`<<`) are
//! expanded within limits, and custom tags are rejected.

use super::{DocumentField, DocumentNode, DocumentValue, FlowFileError, SourcePosition, ValueBudget, check_duplicates};
use rc_node_base::parse_error::{has_false_space, pasted};
use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Span};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Most memory for the values that aliases repeat, in bytes.
const REPEATED_BYTES_MAX: usize = 64 << 20;
/// The key whose tables are merged into the table that has it.
const MERGE: &str = "<<";

pub(super) fn read(text: &str) -> Result<DocumentNode, FlowFileError> {
    let anchors = used_anchors(text)?;
    let mut reader = YamlReader { text, events: Parser::new_from_str(text), budget: ValueBudget::default(), anchors };
    let mut document = None;
    loop {
        let (event, span) = reader.next()?;
        match event {
            Event::StreamStart | Event::DocumentEnd | Event::Nothing => {}
            Event::DocumentStart(_) if document.is_none() => {
                let first = reader.next()?;
                document = Some(reader.node(first, 0)?);
            }
            Event::DocumentStart(_) => {
                return Err(FlowFileError::new(place(&span.start), "only one YAML document is allowed"));
            }
            Event::StreamEnd => break,
            _ => return Err(FlowFileError::new(place(&span.start), "is not YAML")),
        }
    }

    document.ok_or_else(|| FlowFileError::new(SourcePosition { line: 1, column: 1 }, "the file is empty"))
}

/// The anchors that aliases refer to, without their values. Measures what the aliases repeat before any of it is built.
fn used_anchors(text: &str) -> Result<BTreeMap<usize, Option<DocumentNode>>, FlowFileError> {
    let mut used = BTreeMap::new();
    let mut sizes = BTreeMap::new();
    let mut open = Vec::new();
    let mut bytes = 0;
    let mut repeated = 0;
    if !text.contains('&') {
        return Ok(used);
    }

    // The reader reports errors of the syntax.
    for (event, span) in Parser::new_from_str(text).map_while(Result::ok) {
        let ended = match event {
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                open.push((anchor, bytes));
                bytes += size_of::<DocumentNode>();
                None
            }
            Event::SequenceEnd | Event::MappingEnd => open.pop(),
            Event::Scalar(text, _, anchor, _) => {
                let before = bytes;
                bytes += size_of::<DocumentNode>() + text.len();
                Some((anchor, before))
            }
            Event::Alias(anchor) => {
                let size: usize = sizes.get(&anchor).copied().unwrap_or(0);
                bytes += size;
                repeated += size;
                used.insert(anchor, None);
                None
            }
            _ => None,
        };

        sizes.extend(ended.filter(|(anchor, _)| *anchor > 0).map(|(anchor, before)| (anchor, bytes - before)));
        if repeated > REPEATED_BYTES_MAX {
            let why = format!("with its aliases expanded, the file is larger than {} MiB", REPEATED_BYTES_MAX >> 20);
            return Err(FlowFileError::new(place(&span.start), why));
        }
    }
    Ok(used)
}

/// The fields that the value of a merge key stands for: those of a table, or of a list of tables.
fn merged(value: DocumentNode) -> Result<Vec<DocumentField>, FlowFileError> {
    let fields = |table: DocumentNode| match table.kind {
        DocumentValue::Map(fields) => Ok(fields),
        _ => Err(FlowFileError::new(table.place, format!("`{MERGE}` merges tables, not {}", table.word()))),
    };
    match value.kind {
        DocumentValue::List(tables) => {
            Ok(tables.into_iter().map(fields).collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
        }
        _ => fields(value),
    }
}

fn place(mark: &Marker) -> SourcePosition {
    SourcePosition { line: mark.line().max(1), column: mark.col() + 1 }
}

struct YamlReader<'a> {
    text: &'a str,
    events: Parser<'a, saphyr_parser::StrInput<'a>>,
    budget: ValueBudget,
    anchors: BTreeMap<usize, Option<DocumentNode>>,
}

impl<'a> YamlReader<'a> {
    fn next(&mut self) -> Result<(Event<'a>, Span), FlowFileError> {
        let text = self.text;
        let broken = |error: ScanError| {
            FlowFileError::new(place(error.marker()), format!("is not YAML: {}{}", error.info(), pasted(text)))
        };
        match self.events.next() {
            // It would make a name or a text of what looks like a nested field.
            Some(Ok((Event::Scalar(word, ScalarStyle::Plain, ..), span))) if has_false_space(&word) => {
                Err(FlowFileError::new(
                    place(&span.start),
                    "has a no-break space; write a space, or put the text in quotes",
                ))
            }
            Some(event) => event.map_err(broken),
            None => Err(FlowFileError::new(SourcePosition { line: 1, column: 1 }, "the file ends unexpectedly")),
        }
    }

    fn node(&mut self, (event, span): (Event<'a>, Span), depth: usize) -> Result<DocumentNode, FlowFileError> {
        let at = place(&span.start);
        self.budget.take(at, depth)?;
        let (kind, anchor) = match event {
            Event::Scalar(.., Some(tag)) | Event::SequenceStart(_, Some(tag)) | Event::MappingStart(_, Some(tag))
                if !tag.is_yaml_core_schema() =>
            {
                return Err(FlowFileError::new(at, "custom tags are not supported"));
            }
            Event::Scalar(text, style, anchor, tag) => {
                let text_tag = tag.is_some_and(|tag| tag.suffix == "str");
                let plain = style == ScalarStyle::Plain && !text_tag;
                (if plain { scalar(&text) } else { DocumentValue::Text(text.into_owned()) }, anchor)
            }
            Event::SequenceStart(anchor, _) => {
                let mut items = Vec::new();
                loop {
                    match self.next()? {
                        (Event::SequenceEnd, _) => break,
                        item => items.push(self.node(item, depth + 1)?),
                    }
                }
                (DocumentValue::List(items), anchor)
            }
            Event::MappingStart(anchor, _) => (self.map(depth)?, anchor),
            Event::Alias(anchor) => {
                let known = self.anchors.get(&anchor).cloned().flatten();
                let node =
                    known.ok_or_else(|| FlowFileError::new(at, "the alias is used before or inside its anchor"))?;
                self.repeat(&node, at, depth)?;
                return Ok(DocumentNode { place: at, ..node });
            }
            _ => return Err(FlowFileError::new(at, "is not YAML")),
        };

        let node = DocumentNode { place: at, kind };
        if let Some(used) = self.anchors.get_mut(&anchor) {
            *used = Some(node.clone());
        }
        Ok(node)
    }

    fn map(&mut self, depth: usize) -> Result<DocumentValue, FlowFileError> {
        let mut fields = Vec::new();
        let mut inherited = Vec::new();
        loop {
            let (event, span) = self.next()?;
            let at = place(&span.start);
            let name = match event {
                Event::MappingEnd => break,
                Event::Scalar(name, ScalarStyle::Plain, ..) if name == MERGE => {
                    let value = self.next()?;
                    inherited.extend(merged(self.node(value, depth + 1)?)?);
                    continue;
                }
                Event::Scalar(name, ..) => name.into_owned(),
                Event::MappingStart(..) => {
                    return Err(FlowFileError::new(
                        at,
                        "a table stands in place of a field's name; put `{{…}}` in quotes",
                    ));
                }
                _ => return Err(FlowFileError::new(at, "field names must be strings")),
            };

            let value = self.next()?;
            let value = self.node(value, depth + 1)?;
            fields.push(DocumentField { place: at, name, value });
        }

        check_duplicates(&fields)?;
        if !inherited.is_empty() {
            // The table's own fields count first, then those of the first merged table.
            let mut names: BTreeSet<_> = fields.iter().map(|field| field.name.clone()).collect();
            inherited.retain(|field| names.insert(field.name.clone()));
            fields.splice(..0, inherited);
        }

        Ok(DocumentValue::Map(fields))
    }

    /// Counts the values of an alias as if they were written again.
    fn repeat(&mut self, node: &DocumentNode, at: SourcePosition, depth: usize) -> Result<(), FlowFileError> {
        self.budget.take(at, depth)?;
        match &node.kind {
            DocumentValue::List(items) => items.iter().try_for_each(|item| self.repeat(item, at, depth + 1)),
            DocumentValue::Map(fields) => fields.iter().try_for_each(|field| self.repeat(&field.value, at, depth + 1)),
            DocumentValue::Scalar(_) | DocumentValue::Written(..) | DocumentValue::Text(_) => Ok(()),
        }
    }
}

/// The value of an unquoted scalar in the core schema of YAML 1.2. Infinity and NaN become strings, because JSON has no
/// numbers for them.
fn scalar(text: &str) -> DocumentValue {
    let value = match text {
        "" | "~" | "null" | "Null" | "NULL" => Some(Value::Null),
        "true" | "True" | "TRUE" => Some(Value::Bool(true)),
        "false" | "False" | "FALSE" => Some(Value::Bool(false)),
        _ => number(text),
    };
    match value {
        Some(value @ (Value::Number(_) | Value::Bool(_))) => DocumentValue::written(value, text),
        Some(value) => DocumentValue::Scalar(value),
        None => DocumentValue::Text(text.to_owned()),
    }
}

fn number(text: &str) -> Option<Value> {
    let radix =
        |digits: &str, radix| i64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with(['+', '-']));
    if let Some(digits) = text.strip_prefix("0o") {
        return radix(digits, 8).map(Value::from);
    }
    if let Some(digits) = text.strip_prefix("0x") {
        return radix(digits, 16).map(Value::from);
    }

    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return None;
    }
    if !unsigned.is_empty() && unsigned.bytes().all(|byte| byte.is_ascii_digit()) {
        return text.parse::<i64>().map(Value::from).or_else(|_| text.parse::<u64>().map(Value::from)).ok();
    }

    let float = unsigned.bytes().all(|byte| byte.is_ascii_digit() || b".eE+-".contains(&byte));
    let parsed = text.parse::<f64>().ok()?;
    if !float {
        return None;
    }

    serde_json::Number::from_f64(parsed).map(Value::Number)
}
