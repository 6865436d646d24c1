//! Helpers for single values of a flow: size in memory, references to results, escaping and text form; and how
//! variables are read.

use crate::flow::definition::LocatedName;
use crate::flow::tree::{DocumentField, DocumentNode, DocumentValue, FlowFileError, FlowFormat, SourcePosition};
use crate::json::placeholder::{StringPart, escaped, parts};
use rc_node_base::names::composed;
use rc_node_base::suggest::nearest;
use serde_json::Value;
use std::collections::BTreeMap;

/// Stands for a variable without a value where only the rest of a flow is checked: a placeholder for a result, which
/// may become a value of any type, too. No task can have this name.
pub(super) const GAP: &str = "{{tasks.?.result}}";
/// The part of it that remains if it is escaped.
const GAP_MARK: &str = "tasks.?.result";

pub(super) fn gap(place: SourcePosition) -> DocumentNode {
    DocumentNode { place, kind: DocumentValue::Text(GAP.to_owned()) }
}

/// Whether a value depends on a variable without a value.
pub(super) fn has_gap(node: &DocumentNode) -> bool {
    node.to_value().to_string().contains(GAP_MARK)
}

/// Approximate size of a value in memory, bytes.
pub(super) fn size_in_memory(node: &DocumentNode) -> usize {
    let below: usize = match &node.kind {
        DocumentValue::Scalar(_) => 0,
        DocumentValue::Text(text) | DocumentValue::Written(_, text) => text.len(),
        DocumentValue::List(items) => items.iter().map(size_in_memory).sum(),
        DocumentValue::Map(fields) => fields.iter().map(|field| field.name.len() + size_in_memory(&field.value)).sum(),
    };
    below + size_of::<DocumentNode>()
}

/// Collects the tasks whose results a payload's placeholders refer to.
pub(super) fn collect_results(node: &DocumentNode, found: &mut Vec<LocatedName>) -> Result<(), FlowFileError> {
    match &node.kind {
        DocumentValue::Text(text) => {
            for part in parts(text).map_err(|error| FlowFileError::new(node.place, error.to_string()))? {
                if let StringPart::Result(reference) = part {
                    found.push((reference.task, node.place));
                }
            }
            Ok(())
        }
        DocumentValue::List(items) => items.iter().try_for_each(|item| collect_results(item, found)),
        DocumentValue::Map(fields) => fields.iter().try_for_each(|field| collect_results(&field.value, found)),
        DocumentValue::Scalar(_) | DocumentValue::Written(..) => Ok(()),
    }
}

/// Escapes all strings in a value, because placeholders are filled in once more where the task runs.
pub(super) fn escape_all(node: DocumentNode) -> DocumentNode {
    let kind = match node.kind {
        DocumentValue::Text(text) => DocumentValue::Text(escaped(&text)),
        DocumentValue::List(items) => DocumentValue::List(items.into_iter().map(escape_all).collect()),
        DocumentValue::Map(fields) => DocumentValue::Map(
            fields.into_iter().map(|field| DocumentField { value: escape_all(field.value), ..field }).collect(),
        ),
        scalar @ (DocumentValue::Scalar(_) | DocumentValue::Written(..)) => scalar,
    };
    DocumentNode { place: node.place, kind }
}

/// Strings and numbers as they are written, everything else as JSON.
pub(super) fn as_text(node: &DocumentNode) -> String {
    match &node.kind {
        DocumentValue::Text(text) | DocumentValue::Written(_, text) => text.clone(),
        _ => node.to_value().to_string(),
    }
}

/// Reads `k=v` pairs as variables. A value that is valid JSON is read as JSON, anything else as a string.
#[must_use]
pub fn set_of(pairs: &[(String, String)]) -> BTreeMap<String, DocumentNode> {
    let text_of = |text: &str| DocumentNode::at(SourcePosition { line: 1, column: 1 }, Value::String(text.to_owned()));
    let value = |text: &str| DocumentNode::read(FlowFormat::Json, text).unwrap_or_else(|_| text_of(text));
    pairs.iter().map(|(name, text)| (composed(name), value(text))).collect()
}

/// The message for a variable that is set but does not exist. `all` are those of the flow.
pub(super) fn no_variable(typed: &str, all: &[&str]) -> String {
    let hint = match nearest(typed, all.iter().copied()) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None if all.is_empty() => "it has none".to_owned(),
        None => format!("it has {}", all.join(", ")),
    };
    format!("the flow has no variable `{typed}`; {hint}")
}

/// Splits a field off a tree.
#[must_use]
pub fn without(root: DocumentNode, name: &str) -> (DocumentNode, Option<DocumentNode>) {
    let DocumentNode { place, kind: DocumentValue::Map(fields) } = root else { return (root, None) };
    let (mut taken, rest): (Vec<_>, _) = fields.into_iter().partition(|field| field.name == name);
    (DocumentNode { place, kind: DocumentValue::Map(rest) }, taken.pop().map(|field| field.value))
}

/// Reads a table as variables; `null` has none.
///
/// # Errors
/// The value is something else.
pub fn set_of_table(node: &DocumentNode) -> Result<BTreeMap<String, DocumentNode>, FlowFileError> {
    match &node.kind {
        DocumentValue::Map(fields) => {
            Ok(fields.iter().map(|field| (composed(&field.name), field.value.clone())).collect())
        }
        DocumentValue::Scalar(Value::Null) => Ok(BTreeMap::new()),
        _ => Err(FlowFileError::new(node.place, format!("`set` must be a table, not {}", node.word()))),
    }
}
