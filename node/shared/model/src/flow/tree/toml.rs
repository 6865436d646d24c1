//! Parses TOML into a tree. Dates and times become strings.

use super::{DocumentField, DocumentNode, DocumentValue, FlowFileError, LineIndex, ValueBudget};
use rc_node_base::parse_error::pasted;
use serde_json::Value;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

pub(super) fn read(text: &str) -> Result<DocumentNode, FlowFileError> {
    // The parser keeps the line ends of a text over several lines, and a shell script with those of Windows is broken.
    let text = &text.replace("\r\n", "\n");
    let lines = LineIndex::new(text);
    let table = DeTable::parse(text).map_err(|error| {
        let place = lines.of(error.span().map_or(0, |span| span.start));
        FlowFileError::new(place, format!("is not TOML: {}{}", error.message(), pasted(text)))
    })?;
    let begin = lines.of(0);
    let mut reader = TomlReader { lines: &lines, budget: ValueBudget::default() };
    Ok(DocumentNode { place: begin, kind: reader.table(table.get_ref(), 0)? })
}

struct TomlReader<'a> {
    lines: &'a LineIndex<'a>,
    budget: ValueBudget,
}

impl TomlReader<'_> {
    fn table(&mut self, table: &DeTable<'_>, depth: usize) -> Result<DocumentValue, FlowFileError> {
        let mut fields = Vec::with_capacity(table.len());
        for (name, value) in table {
            let place = self.lines.of(name.span().start);
            let value = self.node(value, depth + 1)?;
            fields.push(DocumentField { place, name: name.get_ref().to_string(), value });
        }
        // The parser sorts fields by name; this restores the order of the file.
        fields.sort_by_key(|field| field.place);
        Ok(DocumentValue::Map(fields))
    }

    fn node(&mut self, value: &Spanned<DeValue<'_>>, depth: usize) -> Result<DocumentNode, FlowFileError> {
        let place = self.lines.of(value.span().start);
        self.budget.take(place, depth)?;
        let number =
            |value: Option<Value>| value.ok_or_else(|| FlowFileError::new(place, "the number is out of range"));
        let source = self.lines.text.get(value.span()).unwrap_or_default();
        let kind = match value.get_ref() {
            DeValue::String(text) => DocumentValue::Text(text.to_string()),
            DeValue::Boolean(value) => DocumentValue::Scalar(Value::Bool(*value)),
            DeValue::Integer(integer) => {
                let parsed = i64::from_str_radix(integer.as_str(), integer.radix()).ok();
                DocumentValue::written(number(parsed.map(Value::from))?, source)
            }
            DeValue::Float(float) => {
                let parsed = float.as_str().parse::<f64>().ok();
                DocumentValue::written(
                    number(parsed.and_then(serde_json::Number::from_f64).map(Value::Number))?,
                    source,
                )
            }
            DeValue::Datetime(_) => DocumentValue::Text(source.to_owned()),
            DeValue::Array(items) => {
                DocumentValue::List(items.iter().map(|item| self.node(item, depth + 1)).collect::<Result<_, _>>()?)
            }
            DeValue::Table(table) => self.table(table, depth)?,
        };
        Ok(DocumentNode { place, kind })
    }
}
