//! Keeps a shell from running parts of a variable's value. A variable that a command's `in` or `data` uses names a file,
//! so it is one value in the command's script, too. Items of `each` and values of `--set` may hold several words. The
//! flow's own `variables` are part of its text.

use super::value::as_text;
use crate::flow::tree::{DocumentNode, DocumentValue, FlowFileError};
use crate::json::placeholder::{StringPart, parts, protected_word};
use rc_node_guess::shell::values::{ValueSource, WordUse, uses};
use std::collections::BTreeSet;

/// The names of the variables in a text, or in a list of texts.
pub(super) fn variables_in(node: &DocumentNode) -> Vec<String> {
    let name = |part| if let StringPart::Variable(name) = part { Some(name) } else { None };
    match &node.kind {
        DocumentValue::Text(text) => parts(text).into_iter().flatten().filter_map(name).collect(),
        DocumentValue::List(items) => items.iter().flat_map(variables_in).collect(),
        _ => Vec::new(),
    }
}

/// The meaning that given values have in a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GivenValues {
    /// A value may be several words, or the command itself, as for `--set`.
    Words,
    /// A value is part of one word, and the shell reads nothing into it.
    Text,
    /// A value is a part of the script, like the flow's own `variables`. Only for values that a schedule stores.
    Script,
}

/// A payload whose scripts have the variables filled in whose values need protection. `is_given`: the value of this
/// variable does not stand in `variables`.
pub(super) fn protected<'a>(
    payload: &DocumentNode,
    value_of: impl Fn(&str) -> Option<&'a DocumentNode>,
    is_given: impl Fn(&str) -> bool,
    given_values: GivenValues,
) -> Result<DocumentNode, FlowFileError> {
    let lists = ["in", "data"].into_iter().filter_map(|list| payload.get(list));
    let files: BTreeSet<_> = lists.flat_map(variables_in).collect();
    let source_of = |name: &str| match given_values {
        GivenValues::Text => (files.contains(name) || is_given(name)).then_some(ValueSource::Cells),
        GivenValues::Words if files.contains(name) => Some(ValueSource::Lines),
        GivenValues::Words => is_given(name).then_some(ValueSource::Words),
        GivenValues::Script => None,
    };

    let mut payload = payload.clone();
    for (word, usage) in words_of(&mut payload) {
        let DocumentValue::Text(text) = &mut word.kind else { continue };
        for source in [ValueSource::Lines, ValueSource::Words, ValueSource::Cells] {
            let value = |part: &StringPart| match part {
                StringPart::Variable(name) if source_of(name) == Some(source) => value_of(name).map(as_text),
                _ => None,
            };
            let protected = protected_word(text, usage, source, value);
            if let Some(protected) = protected.map_err(|error| FlowFileError::new(word.place, error.to_string()))? {
                *text = protected;
            }
        }
    }
    Ok(payload)
}

/// The words of a payload's command.
pub(super) fn words_of(payload: &mut DocumentNode) -> Vec<(&mut DocumentNode, WordUse)> {
    let DocumentValue::Map(fields) = &mut payload.kind else { return Vec::new() };
    let mut all = Vec::new();
    for field in fields {
        if field.name == "command" {
            all.push((&mut field.value, WordUse::Script));
        } else if let ("argv", DocumentValue::List(words)) = (field.name.as_str(), &mut field.value.kind) {
            let uses = uses(&words.iter().map(as_text).collect::<Vec<_>>());
            all.extend(words.iter_mut().zip(uses));
        }
    }
    all
}
