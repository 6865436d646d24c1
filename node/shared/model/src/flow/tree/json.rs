//! Parses JSON into a tree. Values are read as slices of the text, which gives their positions.

use super::{DocumentField, DocumentNode, DocumentValue, FlowFileError, LineIndex, ValueBudget, check_duplicates};
use rc_node_base::pairs::OrderedFields;
use rc_node_base::parse_error::json_cause;
use serde_json::value::RawValue;

pub(super) fn read(text: &str) -> Result<DocumentNode, FlowFileError> {
    let lines = LineIndex::new(text);
    let raw: &RawValue = serde_json::from_str(text).map_err(|error| {
        let (line, column) = rc_node_base::text::place_of(&error, text);
        let place = super::SourcePosition { line, column };
        FlowFileError::new(place, format!("is not JSON: {}", json_cause(&error, text)))
    })?;
    JsonReader { lines: &lines, budget: ValueBudget::default() }.node(raw, 0)
}

struct JsonReader<'a> {
    lines: &'a LineIndex<'a>,
    budget: ValueBudget,
}

impl JsonReader<'_> {
    fn node(&mut self, raw: &RawValue, depth: usize) -> Result<DocumentNode, FlowFileError> {
        let place = self.place(raw.get());
        self.budget.take(place, depth)?;
        let broken = |error: serde_json::Error| FlowFileError::new(place, format!("is not JSON: {error}"));
        let kind = match raw.get().as_bytes().first() {
            Some(b'{') => {
                let OrderedFields(pairs) = serde_json::from_str(raw.get()).map_err(broken)?;
                let mut fields = Vec::with_capacity(pairs.len().min(1_024));
                for (name, value) in pairs {
                    // The position of a field's name is not known, so that of its value is used.
                    let value = self.node(value, depth + 1)?;
                    fields.push(DocumentField { place: value.place, name: name.into_owned(), value });
                }
                check_duplicates(&fields)?;
                DocumentValue::Map(fields)
            }
            Some(b'[') => {
                let items: Vec<&RawValue> = serde_json::from_str(raw.get()).map_err(broken)?;
                DocumentValue::List(items.into_iter().map(|item| self.node(item, depth + 1)).collect::<Result<_, _>>()?)
            }
            Some(b'"') => DocumentValue::Text(serde_json::from_str(raw.get()).map_err(broken)?),
            _ => DocumentValue::written(serde_json::from_str(raw.get()).map_err(broken)?, raw.get()),
        };
        Ok(DocumentNode { place, kind })
    }

    fn place(&self, part: &str) -> super::SourcePosition {
        self.lines.of((part.as_ptr() as usize).saturating_sub(self.lines.text.as_ptr() as usize))
    }
}
