//! Helpers for single values of a flow: size in memory, references to results, escaping and text form; and how
//! variables are read.

use crate::base::names::composed;
use crate::base::near::nearest;
use crate::plan::flow::definition::Named;
use crate::plan::flow::tree::{Field, Format, Kind, Node, Place, Refused};
use crate::running::placeholder::{Part, escaped, parts};
use serde_json::Value;
use std::collections::BTreeMap;

/// Stands for a variable without a value where only the rest of a flow is checked: a placeholder for a result, which
/// may become a value of any type, too. No task can have this name.
pub(super) const GAP: &str = "{{tasks.?.result}}";
/// The part of it that remains if it is escaped.
const GAP_MARK: &str = "tasks.?.result";

pub(super) fn gap(place: Place) -> Node {
    Node { place, kind: Kind::Text(GAP.to_owned()) }
}

/// Whether a value depends on a variable without a value.
pub(super) fn has_gap(node: &Node) -> bool {
    node.to_value().to_string().contains(GAP_MARK)
}

/// Approximate size of a value in memory, bytes.
pub(super) fn size_in_memory(node: &Node) -> usize {
    let below: usize = match &node.kind {
        Kind::Scalar(_) => 0,
        Kind::Text(text) | Kind::Written(_, text) => text.len(),
        Kind::List(items) => items.iter().map(size_in_memory).sum(),
        Kind::Map(fields) => fields.iter().map(|field| field.name.len() + size_in_memory(&field.value)).sum(),
    };
    below + size_of::<Node>()
}

/// Collects the tasks whose results a payload's placeholders refer to.
pub(super) fn collect_results(node: &Node, found: &mut Vec<Named>) -> Result<(), Refused> {
    match &node.kind {
        Kind::Text(text) => {
            for part in parts(text).map_err(|error| Refused::new(node.place, error.to_string()))? {
                if let Part::Result(reference) = part {
                    found.push((reference.task, node.place));
                }
            }
            Ok(())
        }
        Kind::List(items) => items.iter().try_for_each(|item| collect_results(item, found)),
        Kind::Map(fields) => fields.iter().try_for_each(|field| collect_results(&field.value, found)),
        Kind::Scalar(_) | Kind::Written(..) => Ok(()),
    }
}

/// Escapes all strings in a value, because placeholders are filled in once more where the task runs.
pub(super) fn escape_all(node: Node) -> Node {
    let kind = match node.kind {
        Kind::Text(text) => Kind::Text(escaped(&text)),
        Kind::List(items) => Kind::List(items.into_iter().map(escape_all).collect()),
        Kind::Map(fields) => {
            Kind::Map(fields.into_iter().map(|field| Field { value: escape_all(field.value), ..field }).collect())
        }
        scalar @ (Kind::Scalar(_) | Kind::Written(..)) => scalar,
    };
    Node { place: node.place, kind }
}

/// Strings and numbers as they are written, everything else as JSON.
pub(super) fn as_text(node: &Node) -> String {
    match &node.kind {
        Kind::Text(text) | Kind::Written(_, text) => text.clone(),
        _ => node.to_value().to_string(),
    }
}

/// Reads `k=v` pairs as variables. A value that is valid JSON is read as JSON, anything else as a string.
#[must_use]
pub fn set_of(pairs: &[(String, String)]) -> BTreeMap<String, Node> {
    let text_of = |text: &str| Node::at(Place { line: 1, column: 1 }, Value::String(text.to_owned()));
    let value = |text: &str| Node::read(Format::Json, text).unwrap_or_else(|_| text_of(text));
    pairs.iter().map(|(name, text)| (composed(name), value(text))).collect()
}

/// The error for a variable that is set but does not exist. `all` are those of the flow.
pub(super) fn no_variable(typed: &str, all: &[&str]) -> Refused {
    let hint = match nearest(typed, all.iter().copied()) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None if all.is_empty() => "it has none".to_owned(),
        None => format!("it has {}", all.join(", ")),
    };
    Refused::unknown_variable(typed, &hint)
}

/// Splits a field off a tree.
#[must_use]
pub fn without(root: Node, name: &str) -> (Node, Option<Node>) {
    let Node { place, kind: Kind::Map(fields) } = root else { return (root, None) };
    let (mut taken, rest): (Vec<_>, _) = fields.into_iter().partition(|field| field.name == name);
    (Node { place, kind: Kind::Map(rest) }, taken.pop().map(|field| field.value))
}

/// Reads a table as variables; `null` has none.
///
/// # Errors
/// The value is something else.
pub fn set_of_table(node: &Node) -> Result<BTreeMap<String, Node>, Refused> {
    match &node.kind {
        Kind::Map(fields) => Ok(fields.iter().map(|field| (composed(&field.name), field.value.clone())).collect()),
        Kind::Scalar(Value::Null) => Ok(BTreeMap::new()),
        _ => Err(Refused::new(node.place, format!("`set` must be a table, not {}", node.word()))),
    }
}
