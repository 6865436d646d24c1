//! Parses placeholders in strings: `{{variable}}` and `{{tasks.NAME.result.field}}`, with `{{{{` for two literal
//! braces.

use data_encoding::BASE64URL_NOPAD;
use rc_node_base::names;
use rc_node_guess::shell::values::{UnsafeValue, ValueSource, WordUse, edited, protect};
use std::fmt;

/// Longest name of a variable or task, characters.
pub const NAME_CHARS_MAX: usize = names::NAME_CHARS_MAX;
/// Signs in the name of a variable. Braces around other text are more likely meant for another program.
pub(crate) const VARIABLE_SIGNS: &str = "_-";
/// Signs in the name of a task or a group.
pub(crate) const TASK_SIGNS: &str = "_-, ";
/// The start of an encoded name.
const ENCODED: &str = "utf8--";
/// Longest path into a result, in steps.
const STEPS_MAX: usize = 32;

/// A part of a string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StringPart {
    /// Literal text.
    Text(String),
    /// A placeholder for a variable.
    Variable(String),
    /// A placeholder for the result of a task.
    Result(ResultReference),
}

/// A reference to the result of a task: `tasks.NAME.result.files[0].blob`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultReference {
    /// The task's name.
    pub task: String,
    /// The path to the value within the task's output. It starts with one of [`ROOTS`].
    pub path: Vec<PathStep>,
}

/// The parts of a task's output: the handler's result, the two output streams, and the blobs it stored.
pub const ROOTS: [&str; 4] = ["result", "stdout", "stderr", "blobs"];

/// One step into a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathStep {
    /// A field of an object. If the name consists of digits, it can also be an index in a list.
    Field(String),
    /// An index in a list, starting at 0.
    Place(usize),
}

impl fmt::Display for ResultReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tasks.{}", self.task)?;
        self.path.iter().try_for_each(|step| match step {
            PathStep::Field(name) => write!(f, ".{name}"),
            PathStep::Place(place) => write!(f, "[{place}]"),
        })
    }
}

/// A string with an invalid placeholder.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MalformedPlaceholder(String);

const OPEN: &str = "{{";
const CLOSE: &str = "}}";

/// Splits a string into its parts. Without placeholders, the result is a single [`StringPart::Text`].
///
/// # Errors
/// A placeholder is not closed or not valid.
pub fn parts(text: &str) -> Result<Vec<StringPart>, MalformedPlaceholder> {
    let mut parts = Vec::new();
    let mut plain = String::new();
    let mut rest = text;
    while let Some(at) = rest.find(OPEN) {
        plain.push_str(&rest[..at]);
        rest = &rest[at + OPEN.len()..];
        if let Some(after) = rest.strip_prefix(OPEN) {
            plain.push_str(OPEN);
            rest = after;
            continue;
        }

        let end = rest.find(CLOSE).ok_or_else(|| {
            let shown: String = rest.chars().take(24).collect();
            MalformedPlaceholder(format!(
                "`{{{{{shown}` has no closing `}}}}` (write `{{{{{{{{` for two literal braces)"
            ))
        })?;

        if !plain.is_empty() {
            parts.push(StringPart::Text(std::mem::take(&mut plain)));
        }

        parts.push(placeholder(rest[..end].trim())?);
        rest = &rest[end + CLOSE.len()..];
    }

    plain.push_str(rest);
    if !plain.is_empty() || parts.is_empty() {
        parts.push(StringPart::Text(plain));
    }
    Ok(parts)
}

/// Escapes a text, so that [`parts`] returns it unchanged.
#[must_use]
pub fn escaped(text: &str) -> String {
    text.replace(OPEN, "{{{{")
}

/// A word of a command in which the placeholders that have a `value` are filled so that no shell runs a part of it; `None`
/// if filling them as text is safe. The other placeholders stay.
pub(crate) fn protected_word(
    text: &str,
    usage: WordUse,
    source: ValueSource,
    value: impl Fn(&StringPart) -> Option<String>,
) -> Result<Option<String>, UnsafeValue> {
    let mut values = Vec::new();
    let mut done = 0;
    while usage != WordUse::Argument
        && let Some(start) = text[done..].find(OPEN).map(|at| done + at)
    {
        let inside = &text[start + OPEN.len()..];
        if inside.starts_with(OPEN) {
            done = start + 2 * OPEN.len();
            continue;
        }
        let Some(length) = inside.find(CLOSE) else { break };
        done = start + OPEN.len() + length + CLOSE.len();
        let found = placeholder(inside[..length].trim()).ok().and_then(|part| value(&part));
        values.extend(found.map(|found| (start..done, found)));
    }

    let assignments = protect(text, usage, &mut values, source)?;
    values.iter_mut().for_each(|(_, value)| *value = escaped(value));
    Ok((!assignments.is_empty()).then(|| escaped(&assignments) + &edited(text, values)))
}

/// Whether a text is a valid name for a variable or task.
#[must_use]
pub fn is_name(text: &str) -> bool {
    names::checked(text, VARIABLE_SIGNS).is_ok()
}

/// A task's name as it travels in placeholders. A stored placeholder has only English letters, digits, `_` and `-`, so
/// other names are encoded, or hashed if that is too long.
pub(crate) fn portable(name: &str) -> String {
    if name.is_ascii() && is_name(name) {
        return name.to_owned();
    }
    let encoded = format!("{ENCODED}{}", BASE64URL_NOPAD.encode(name.as_bytes()));
    if is_name(&encoded) { encoded } else { format!("task-{:.32}", blake3::hash(name.as_bytes()).to_hex().as_str()) }
}

/// Decodes a name that [`portable`] has encoded; any other is unchanged.
pub(crate) fn original(name: &str) -> String {
    let decoded = || String::from_utf8(BASE64URL_NOPAD.decode(name.strip_prefix(ENCODED)?.as_bytes()).ok()?).ok();
    let is_original = |decoded: &String| names::checked(decoded, TASK_SIGNS).is_ok() && portable(decoded) == name;
    decoded().filter(is_original).unwrap_or_else(|| name.to_owned())
}

fn placeholder(inside: &str) -> Result<StringPart, MalformedPlaceholder> {
    let bad = |why: &str| MalformedPlaceholder(format!("`{{{{{inside}}}}}`: {why}"));
    let Some(rest) = inside.strip_prefix("tasks.") else {
        if let Ok(name) = names::checked(inside, VARIABLE_SIGNS) {
            return Ok(StringPart::Variable(name));
        }
        return Err(bad("is neither a variable nor `tasks.NAME.result` (write `{{{{` for two literal braces)"));
    };

    let (task, path) = rest
        .split_once('.')
        .ok_or_else(|| bad("add `.result`, `.stdout`, `.stderr` or `.blobs` after the task's name"))?;
    let task = names::checked(task, TASK_SIGNS).map_err(|why| bad(&format!("the task's name {why}")))?;
    let path = steps(path).ok_or_else(|| bad("write the path as `.field` and `[0]`"))?;
    let root = matches!(path.first(), Some(PathStep::Field(root)) if ROOTS.contains(&root.as_str()));
    if !root {
        return Err(bad(&format!("a task's output has {}", ROOTS.join(", "))));
    }
    if path.len() > STEPS_MAX {
        return Err(bad(&format!("the path has more than {STEPS_MAX} steps")));
    }

    Ok(StringPart::Result(ResultReference { task: original(&task), path }))
}

/// Parses a path such as `result.files[0].blob`.
fn steps(path: &str) -> Option<Vec<PathStep>> {
    let mut steps = Vec::new();
    for part in path.split('.') {
        let (field, mut places) = part.split_at(part.find('[').unwrap_or(part.len()));
        if field.is_empty() || field.contains(']') {
            return None;
        }
        steps.push(PathStep::Field(field.to_owned()));
        while !places.is_empty() {
            let (place, rest) = places.strip_prefix('[')?.split_once(']')?;
            steps.push(PathStep::Place(place.parse().ok()?));
            places = rest;
        }
    }
    Some(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> String {
        match parts(text) {
            Ok(parts) => {
                let shown = parts.into_iter().map(|part| match part {
                    StringPart::Text(text) => format!("{text:?}"),
                    StringPart::Variable(name) => format!("${name}"),
                    StringPart::Result(reference) => format!("<{reference}>"),
                });
                shown.collect::<Vec<_>>().join(" ")
            }
            Err(error) => format!("error: {error}"),
        }
    }

    #[test]
    fn strings_and_their_placeholders() {
        let table = [
            ("", "\"\""),
            ("plain } text }} {", "\"plain } text }} {\""),
            ("{{a}}", "$a"),
            ("{{ a_b-9 }}x", "$a_b-9 \"x\""),
            ("{{a}}{{b}}", "$a $b"),
            ("{{{{a}}", "\"{{a}}\""),
            ("x{{{{{{a}}", "\"x{{\" $a"),
            ("{{tasks.one.result}}", "<tasks.one.result>"),
            ("n={{ tasks.one.result.a.b[3][0].c }};", "\"n=\" <tasks.one.result.a.b[3][0].c> \";\""),
            ("{{tasks.one.stdout}}", "<tasks.one.stdout>"),
            ("{{tasks.one.result.0}}", "<tasks.one.result.0>"),
            ("{{a", "error: `{{a` has no closing `}}` (write `{{{{` for two literal braces)"),
            (
                "{{}}",
                "error: `{{}}`: is neither a variable nor `tasks.NAME.result` (write `{{{{` for two literal braces)",
            ),
            (
                "{{a b}}",
                "error: `{{a b}}`: is neither a variable nor `tasks.NAME.result` (write `{{{{` for two literal braces)",
            ),
            (
                "{{tasks.one}}",
                "error: `{{tasks.one}}`: add `.result`, `.stdout`, `.stderr` or `.blobs` after the task's name",
            ),
            (
                "{{tasks.o/e.result}}",
                "error: `{{tasks.o/e.result}}`: the task's name has the character '/'; use letters of any script, digits \
                 and '_' '-' ',' ' '",
            ),
            (
                "{{名}}{{tasks.下载, 1.result}}{{tasks.utf8--5LiL6L29.result}}",
                "$名 <tasks.下载, 1.result> <tasks.下载.result>",
            ),
            (
                "{{tasks.one.output}}",
                "error: `{{tasks.one.output}}`: a task's output has result, stdout, stderr, blobs",
            ),
            ("{{tasks.one.result.}}", "error: `{{tasks.one.result.}}`: write the path as `.field` and `[0]`"),
            ("{{tasks.one.result[x]}}", "error: `{{tasks.one.result[x]}}`: write the path as `.field` and `[0]`"),
        ];
        for (text, expected) in table {
            assert_eq!(shown(text), expected, "{text}");
        }
    }

    #[test]
    fn escaped_text_is_read_back() {
        for text in ["", "{{a}}", "{{{{", "{", "{{{", "x{{y}} {{{{z", "}}"] {
            let back = parts(&escaped(text)).unwrap();
            assert_eq!(back, [StringPart::Text(text.to_owned())], "{text}");
        }
    }
}
