//! Finds the JSON object in the output of a task, and its fields.

use rc_node_base::pairs::{OrderedFields, in_one_line};

/// Objects at a greater depth stay JSON text.
const DEPTH_MAX: usize = 4;
/// Joins the names of nested fields. Unlike a point, it keeps them apart from a name that has a point.
pub(crate) const NESTED: &str = "\0";

/// The text before the object, and the object's fields with their JSON. The object is the whole output or its last line.
pub(crate) fn split(output: &str) -> (&str, Vec<(String, String)>) {
    let text = output.trim_end();
    let last = text.rfind("\n{").map(|at| (&text[..at], &text[at + 1..]));
    let mut fields = Vec::new();
    for (before, object) in [("", text.trim_start())].into_iter().chain(last) {
        if object.starts_with('{')
            && object.ends_with('}')
            && flatten(&with_quoted_constants(object), "", 0, &mut fields)
        {
            return (before, fields);
        }
    }
    (output, fields)
}

/// Adds the fields of an object; returns whether it is one and has any.
fn flatten(json: &str, prefix: &str, depth: usize, all: &mut Vec<(String, String)>) -> bool {
    let Ok(OrderedFields(fields)) = serde_json::from_str(json) else { return false };
    for (name, value) in &fields {
        let is_nested = depth < DEPTH_MAX && value.get().starts_with('{') && prefix.len() + name.len() < 200;
        if !(is_nested && flatten(value.get(), &format!("{prefix}{name}{NESTED}"), depth + 1, all)) {
            all.push((format!("{prefix}{name}"), in_one_line(value.get())));
        }
    }
    !fields.is_empty()
}

/// Python writes `NaN` and `Infinity` into JSON, which has no such numbers. They become strings.
fn with_quoted_constants(json: &str) -> String {
    let mut whole = String::new();
    let mut rest = json;
    let mut in_text = false;
    let mut is_escaped = false;
    while let Some(c) = rest.chars().next() {
        let constant = ["NaN", "Infinity", "-Infinity"].into_iter().find(|word| !in_text && rest.starts_with(word));
        match constant {
            Some(word) => whole.extend(["\"", word, "\""]),
            None => whole.push(c),
        }
        in_text ^= c == '"' && !is_escaped;
        is_escaped = in_text && c == '\\' && !is_escaped;
        rest = &rest[constant.map_or(c.len_utf8(), str::len)..];
    }
    whole
}
