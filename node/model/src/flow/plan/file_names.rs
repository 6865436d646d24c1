//! Keeps a shell from running parts of a file's name. A variable that a command's `in` or `data` uses names a file, so it
//! is one value in the command's script, too. So is an item of `each` that has a `$(…)`. Other variables are text, and
//! may hold several words.

use super::value::as_text;
use crate::flow::tree::{DocumentNode, DocumentValue, FlowFileError};
use crate::placeholder::{StringPart, escaped, parts};
use rc_node_base::shell::values::{ValueSource, WordUse, edited, protect, uses};
use std::collections::BTreeMap;

/// The names of the variables in a text, or in a list of texts.
fn variables_in(node: &DocumentNode) -> Vec<String> {
    let name = |part| if let StringPart::Variable(name) = part { Some(name) } else { None };
    match &node.kind {
        DocumentValue::Text(text) => parts(text).into_iter().flatten().filter_map(name).collect(),
        DocumentValue::List(items) => items.iter().flat_map(variables_in).collect(),
        _ => Vec::new(),
    }
}

/// A payload whose scripts have those variables filled in, where their values need protection.
pub(super) fn protected<'a>(
    payload: &DocumentNode,
    items: &BTreeMap<String, DocumentNode>,
    value_of: impl Fn(&str) -> Option<&'a DocumentNode>,
) -> Result<DocumentNode, FlowFileError> {
    let names = ["in", "data"].into_iter().filter_map(|list| payload.get(list)).flat_map(variables_in);
    let runs_code = |value: &DocumentNode| ["$(", "`"].iter().any(|opening| as_text(value).contains(opening));
    let names = names.chain(items.iter().filter(|(_, value)| runs_code(value)).map(|(name, _)| name.clone()));
    let files: BTreeMap<_, _> = names.filter_map(|name| Some((name.clone(), as_text(value_of(&name)?)))).collect();

    let mut payload = payload.clone();
    let DocumentValue::Map(fields) = &mut payload.kind else { return Ok(payload) };
    for field in fields {
        match (field.name.as_str(), &mut field.value.kind) {
            ("command", _) => protect_word(&mut field.value, WordUse::Script, &files)?,
            ("argv", DocumentValue::List(words)) => {
                let uses = uses(&words.iter().map(as_text).collect::<Vec<_>>());
                words.iter_mut().zip(uses).try_for_each(|(word, usage)| protect_word(word, usage, &files))?;
            }
            _ => {}
        }
    }
    Ok(payload)
}

fn protect_word(
    word: &mut DocumentNode,
    usage: WordUse,
    files: &BTreeMap<String, String>,
) -> Result<(), FlowFileError> {
    let DocumentValue::Text(text) = &mut word.kind else { return Ok(()) };
    let value_at = |(at, _)| {
        let rest: &str = &text[at + 2..];
        let name = &rest[..rest.find(['{', '}'])?];
        let is_placeholder = rest[name.len()..].starts_with("}}") && !text[..at].ends_with("{{");
        Some((at..at + name.len() + 4, files.get(name.trim()).filter(|_| is_placeholder)?.clone()))
    };
    let mut values: Vec<_> = text.match_indices("{{").filter_map(value_at).collect();

    let assignments = protect(text, usage, &mut values, ValueSource::Lines);
    let assignments = assignments.map_err(|error| FlowFileError::new(word.place, error.to_string()))?;
    if !assignments.is_empty() {
        values.iter_mut().for_each(|(_, value)| *value = escaped(value));
        *text = format!("{}{}", escaped(&assignments), edited(text, values));
    }
    Ok(())
}
