//! Fills variables into the values of a flow, within a limit on memory. Knows nothing of the order of tasks.

use super::FlowPlanner;
use super::value::{as_text, escape_all, gap, size_in_memory};
use crate::flow::tree::{DocumentField, DocumentNode, DocumentValue, FlowFileError, SourcePosition};
use crate::json::placeholder::{StringPart, escaped, parts};
use std::collections::{BTreeMap, BTreeSet};

/// Most memory for all tasks with their variables filled in, bytes. A short file can expand to a very large flow.
const FILLED_BYTES_MAX: usize = 64 << 20;

impl FlowPlanner<'_> {
    pub(super) fn node(
        &mut self,
        node: &DocumentNode,
        own: &BTreeMap<String, DocumentNode>,
    ) -> Result<DocumentNode, FlowFileError> {
        self.value(node, own, false, false)
    }

    /// Fills the variables into a value. `escape`: the strings are searched for placeholders again where the task runs.
    /// `results`: placeholders for results are allowed and remain.
    pub(super) fn value(
        &mut self,
        node: &DocumentNode,
        own: &BTreeMap<String, DocumentNode>,
        escape: bool,
        results: bool,
    ) -> Result<DocumentNode, FlowFileError> {
        self.spend(node.place, size_of::<DocumentNode>())?;
        let kind = match &node.kind {
            scalar @ (DocumentValue::Scalar(_) | DocumentValue::Written(..)) => scalar.clone(),
            DocumentValue::List(items) => DocumentValue::List(
                items.iter().map(|item| self.value(item, own, escape, results)).collect::<Result<_, _>>()?,
            ),
            DocumentValue::Map(fields) => {
                let mut filled = Vec::with_capacity(fields.len());
                let mut names = BTreeSet::new();
                for field in fields {
                    let name = self.key(field, own)?;
                    if !names.insert(name.clone()) {
                        let message = format!("with its variables filled in, the table has `{name}` twice");
                        return Err(FlowFileError::new(field.place, message));
                    }
                    let value = self.value(&field.value, own, escape, results)?;
                    filled.push(DocumentField { place: field.place, name, value });
                }

                DocumentValue::Map(filled)
            }
            DocumentValue::Text(text) => return self.text(node.place, text, own, escape, results),
        };
        Ok(DocumentNode { place: node.place, kind })
    }

    /// Fills the variables into the name of a field. Braces that name no variable with a value are part of the name.
    fn key(&mut self, field: &DocumentField, own: &BTreeMap<String, DocumentNode>) -> Result<String, FlowFileError> {
        let is_set = |name| own.contains_key(name) || self.variables.contains_key(name);
        let parts = parts(&field.name).unwrap_or_default();
        if parts.iter().any(|part| matches!(part, StringPart::Variable(name) if is_set(name))) {
            return Ok(as_text(&self.text(field.place, &field.name, own, false, false)?));
        }
        self.spend(field.place, field.name.len())?;
        Ok(field.name.clone())
    }

    fn text(
        &mut self,
        place: SourcePosition,
        text: &str,
        own: &BTreeMap<String, DocumentNode>,
        escape: bool,
        results: bool,
    ) -> Result<DocumentNode, FlowFileError> {
        let parts = parts(text).map_err(|error| FlowFileError::new(place, error.to_string()))?;
        if let [StringPart::Variable(name)] = &parts[..] {
            let value = self.variable(name, place, own)?;
            self.spend(place, size_in_memory(&value))?;
            let value = if escape { escape_all(value) } else { value };
            return Ok(DocumentNode { place, ..value });
        }

        let mut whole = String::new();
        let mut paid = 0;
        for part in parts {
            self.spend(place, whole.len() - std::mem::replace(&mut paid, whole.len()))?;
            match part {
                StringPart::Text(text) if escape => whole.push_str(&escaped(&text)),
                StringPart::Text(text) => whole.push_str(&text),
                StringPart::Variable(name) => {
                    let text = as_text(&self.variable(&name, place, own)?);
                    whole.push_str(&if escape { escaped(&text) } else { text });
                }
                StringPart::Result(reference) if results => whole.push_str(&format!("{{{{{reference}}}}}")),
                StringPart::Result(reference) => {
                    let message = format!("`{{{{{reference}}}}}`: results can only be used in a task's `payload`");
                    return Err(FlowFileError::new(place, message));
                }
            }
        }

        self.spend(place, whole.len() - paid)?;
        Ok(DocumentNode { place, kind: DocumentValue::Text(whole) })
    }

    /// Counts memory, and fails if the flow grows too large.
    fn spend(&mut self, place: SourcePosition, bytes: usize) -> Result<(), FlowFileError> {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes > FILLED_BYTES_MAX {
            let most = FILLED_BYTES_MAX >> 20;
            let message = format!("with its variables filled in, the flow is larger than {most} MiB");
            return Err(FlowFileError::new(place, message));
        }
        Ok(())
    }

    fn variable(
        &mut self,
        name: &str,
        place: SourcePosition,
        own: &BTreeMap<String, DocumentNode>,
    ) -> Result<DocumentNode, FlowFileError> {
        if let Some(node) = own.get(name) {
            return Ok(node.clone());
        }
        self.used.insert(name.to_owned());
        let value = self.variables.get(name).cloned().or_else(|| self.allows_gaps.then(|| gap(place)));
        value.ok_or_else(|| {
            let message = format!("the variable `{name}` has no value; give it one with --set {name}=VALUE");
            FlowFileError { is_open: true, ..FlowFileError::new(place, message) }
        })
    }
}
