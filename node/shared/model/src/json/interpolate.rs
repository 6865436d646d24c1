//! Fills the placeholders of a JSON text with the results of other tasks.
//!
//! A placeholder that is the whole string becomes the JSON value; within a longer string it becomes text. All other
//! parts of the JSON text stay unchanged, byte for byte, so that no number loses digits.

use super::placeholder::{
    MalformedPlaceholder, PathStep, ResultReference, StringPart, escaped, original, parts, portable, protected_word,
};
use crate::task::metadata::TaskMetadata;
use rc_node_base::pairs::spliced;
use rc_node_base::text::mentions;
use rc_node_guess::shell::values::{UnsafeValue, ValueSource, WordUse, uses};
use rc_scheduler::TaskSpec;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// Why placeholders cannot be filled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InterpolationError {
    /// A placeholder is invalid.
    #[error("{0}")]
    Malformed(#[from] MalformedPlaceholder),
    /// There is no such variable.
    #[error("`{{{{{0}}}}}`: there is no such variable")]
    Variable(String),
    /// The referenced task is not a dependency.
    #[error("`{{{{{0}}}}}`: this task does not wait for a task named `{task}`", task = .0.task)]
    Task(ResultReference),
    /// The other task's output does not have this value.
    #[error("`{{{{{reference}}}}}`: {why}")]
    Missing {
        /// The reference.
        reference: ResultReference,
        /// The step that failed, and what exists there.
        why: String,
    },
    /// The output was truncated. Using only its beginning could silently give wrong results.
    #[error(
        "`{{{{{0}}}}}`: task `{task}` printed more than its result can hold, so the rest is missing; write it to a file, name the file \
         in `out` (--out), and use `{{{{tasks.{task}.result.files[0].blob}}}}`, e.g. as `stdin_blob`",
        task = .0.task
    )]
    Cut(ResultReference),
    /// The text is not valid JSON.
    #[error("is not JSON: {0}")]
    Json(String),
    /// The result is too long.
    #[error("is longer than {0} bytes with its placeholders filled in")]
    TooLong(usize),
}

/// Byte ranges of the strings in a JSON text that are values and contain braces.
fn texts(json: &str) -> Vec<std::ops::Range<usize>> {
    let bytes = json.as_bytes();
    // A brace may also be written as `\u007b`.
    let has_braces = |text: &[u8]| mentions(text, b"{{") || mentions(text, b"\\u007");
    let mut found = Vec::new();
    let mut at = if has_braces(bytes) { 0 } else { bytes.len() };
    while let Some(begin) = bytes[at..].iter().position(|byte| *byte == b'"').map(|next| at + next) {
        let mut end = begin + 1;
        while end < bytes.len() && bytes[end] != b'"' {
            end += if bytes[end] == b'\\' { 2 } else { 1 };
        }
        at = (end + 1).min(bytes.len());
        let is_key = bytes[at..].iter().find(|byte| !byte.is_ascii_whitespace()) == Some(&b':');
        if !is_key && has_braces(&bytes[begin..at]) {
            found.push(begin..at);
        }
    }
    found
}

/// The task results that the placeholders of a JSON text refer to, in the order of the text. If a text refers to no
/// result, its braces are literal text.
///
/// # Errors
/// The text refers to a result but also has an invalid placeholder.
pub fn references(json: &str) -> Result<Vec<ResultReference>, InterpolationError> {
    let mut all = Vec::new();
    let mut wrong = None;
    for range in texts(json) {
        match text(&json[range]).and_then(|text| Ok(parts(&text)?)) {
            Ok(parts) => {
                for part in parts {
                    match part {
                        StringPart::Result(reference) => all.push(reference),
                        StringPart::Text(_) => {}
                        StringPart::Variable(name) => wrong = wrong.or(Some(InterpolationError::Variable(name))),
                    }
                }
            }
            Err(error) => wrong = wrong.or(Some(error)),
        }
    }

    match wrong {
        Some(error) if !all.is_empty() => Err(error),
        _ => Ok(all),
    }
}

fn text(json: &str) -> Result<String, InterpolationError> {
    serde_json::from_str(json).map_err(|error| InterpolationError::Json(error.to_string()))
}

/// Fills all placeholders. `left` holds the JSON output of the referenced tasks by name.
///
/// # Errors
/// Names the placeholder that cannot be filled, and why. The result may have at most `bytes_max` bytes.
pub fn fill(json: &str, left: &BTreeMap<String, String>, bytes_max: usize) -> Result<String, InterpolationError> {
    let mut out = String::with_capacity(json.len());
    let mut done = 0;
    for range in texts(json) {
        out.push_str(&json[done..range.start]);
        done = range.end;
        let parts = parts(&text(&json[range])?)?;
        match &parts[..] {
            [StringPart::Result(reference)] => out.push_str(value(reference, left)?.get()),
            _ => {
                let mut whole = String::new();
                for part in &parts {
                    match part {
                        StringPart::Text(text) => whole.push_str(text),
                        StringPart::Variable(name) => return Err(InterpolationError::Variable(name.clone())),
                        StringPart::Result(reference) => whole.push_str(&as_text(value(reference, left)?)?),
                    }
                    if whole.len() > bytes_max {
                        return Err(InterpolationError::TooLong(bytes_max));
                    }
                }

                out.push_str(
                    &serde_json::to_string(&whole).map_err(|error| InterpolationError::Json(error.to_string()))?,
                );
            }
        }

        if out.len() > bytes_max {
            return Err(InterpolationError::TooLong(bytes_max));
        }
    }

    out.push_str(&json[done..]);
    if out.len() > bytes_max { Err(InterpolationError::TooLong(bytes_max)) } else { Ok(out) }
}

/// A command's payload in whose scripts the results are filled that a shell would run a part of; `None` if there are none.
///
/// # Errors
/// Such a result stands where nothing protects it.
pub fn with_protected_results(json: &str, left: &BTreeMap<String, String>) -> Result<Option<String>, UnsafeValue> {
    // `fill` names the results that are missing.
    protected_results(json, |reference| value(reference, left).and_then(as_text).ok())
}

/// Whether a command's script splits a result with quotes into words, which those quotes do not group.
pub fn splits_quoted_result(json: &str, left: &BTreeMap<String, String>) -> bool {
    let has_quotes = |text: String| text.contains(['"', '\'']);
    // Two plain words need protection exactly where the shell splits them.
    let words =
        |it: &ResultReference| value(it, left).and_then(as_text).is_ok_and(has_quotes).then(|| "a b".to_owned());
    matches!(protected_results(json, words), Ok(Some(_)))
}

fn protected_results(
    json: &str,
    text_of: impl Fn(&ResultReference) -> Option<String>,
) -> Result<Option<String>, UnsafeValue> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json).unwrap_or_default();
    let words = match (fields.get("command"), fields.get("argv")) {
        (Some(line), _) if line.get() != "null" => vec![(*line, WordUse::Script)],
        (_, argv) => {
            let words: Vec<&RawValue> = argv.and_then(|argv| serde_json::from_str(argv.get()).ok()).unwrap_or_default();
            let texts: Vec<_> = words.iter().map(|word| text(word.get()).unwrap_or_default()).collect();
            words.into_iter().zip(uses(&texts)).collect()
        }
    };
    let result = |part: &StringPart| match part {
        StringPart::Result(reference) => text_of(reference),
        _ => None,
    };

    let mut edits = Vec::new();
    for (word, usage) in words {
        let protected = protected_word(&text(word.get()).unwrap_or_default(), usage, ValueSource::Results, result)?;
        edits.extend(protected.map(|new| (word.get(), serde_json::Value::from(new).to_string())));
    }
    Ok(spliced(json, edits))
}

/// A payload whose placeholders name their tasks as [`portable`] does; `None` if it has no valid ones.
pub(crate) fn with_portable_names(json: &str) -> Option<String> {
    let written = |part: StringPart| match part {
        StringPart::Text(text) => escaped(&text),
        StringPart::Variable(name) => format!("{{{{{name}}}}}"),
        StringPart::Result(ResultReference { task, path }) => {
            format!("{{{{{}}}}}", ResultReference { task: portable(&task), path })
        }
    };
    let edit = |old| {
        let new: String = parts(&text(old).ok()?).ok()?.into_iter().map(written).collect();
        Some((old, serde_json::to_string(&new).ok()?))
    };
    spliced(json, texts(json).into_iter().map(|range| edit(&json[range])).collect::<Option<Vec<_>>>()?)
}

/// Strings as plain text, everything else as JSON.
fn as_text(value: &RawValue) -> Result<String, InterpolationError> {
    if value.get().starts_with('"') { text(value.get()) } else { Ok(value.get().to_owned()) }
}

/// The value that a reference points to.
fn value<'a>(
    reference: &ResultReference,
    left: &'a BTreeMap<String, String>,
) -> Result<&'a RawValue, InterpolationError> {
    let body = left.get(&reference.task).ok_or_else(|| InterpolationError::Task(reference.clone()))?;
    let missing = |why: String| InterpolationError::Missing { reference: reference.clone(), why };
    let mut value: &RawValue =
        serde_json::from_str(body).map_err(|error| missing(format!("the task's output is not JSON: {error}")))?;
    let output: DependencyOutput<'_> = serde_json::from_str(body).unwrap_or_default();
    if output.touches(&reference.path, &|name| output.is_cut(name)) {
        return Err(InterpolationError::Cut(reference.clone()));
    }

    if output.touches(&reference.path, &|name| output.is_binary(name)) {
        let task = &reference.task;
        return Err(missing(format!(
            "task `{task}` printed bytes that are not UTF-8 text, which a payload cannot hold; write them to a file, \
             name the file in `out` (--out), and use `{{{{tasks.{task}.result.files[0].blob}}}}`, e.g. as `stdin_blob`"
        )));
    }

    let mut seen = "the task's output".to_owned();
    for step in &reference.path {
        let object = value;
        value = step_into(value, step).map_err(|why| missing(format!("{seen} {why}")))?;
        if value.get() == "null"
            && let Some(instead) = held_elsewhere(object)
        {
            return Err(missing(format!("is null, because JSON cannot hold it here; use `{instead}` beside it")));
        }
        seen = match step {
            PathStep::Field(name) => format!("`{name}`"),
            PathStep::Place(place) => format!("`[{place}]`"),
        };
    }
    Ok(value)
}

/// The field that has what another one cannot hold: the text of a value that is no JSON, or the blob of a long file.
fn held_elsewhere(object: &RawValue) -> Option<&'static str> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(object.get()).ok()?;
    ["repr", "blob"].into_iter().find(|name| fields.get(*name).is_some_and(|value| value.get() != "null"))
}

/// The parts that the output of a task names.
#[derive(Default, Deserialize)]
#[serde(default)]
struct DependencyOutput<'a> {
    truncated: bool,
    cut: Vec<String>,
    stdout_base64: Option<IgnoredAny>,
    stderr_base64: Option<IgnoredAny>,
    #[serde(borrow)]
    result: Option<&'a RawValue>,
}

impl DependencyOutput<'_> {
    const STREAMS: [&'static str; 2] = ["stdout", "stderr"];

    /// Whether a part was truncated.
    fn is_cut(&self, name: &str) -> bool {
        crate::stored_forms::is_cut(name, self.truncated, &self.cut)
    }

    /// Whether a stream is not text.
    fn is_binary(&self, name: &str) -> bool {
        let streams = [&self.stdout_base64, &self.stderr_base64];
        Self::STREAMS.into_iter().zip(streams).any(|(stream, base64)| stream == name && base64.is_some())
    }

    /// Whether the value at `path`, or a part of it, has the flaw. The output of commands and programs also appears
    /// within their result.
    fn touches(&self, path: &[PathStep], has_flaw: &dyn Fn(&str) -> bool) -> bool {
        match path {
            [PathStep::Field(root), rest @ ..] if root == "result" && !has_flaw(root) => match rest {
                [PathStep::Field(name), ..] => has_flaw(name),
                [] => {
                    let fields =
                        self.result.and_then(|raw| serde_json::from_str::<BTreeMap<String, &RawValue>>(raw.get()).ok());
                    fields.is_some_and(|fields| {
                        Self::STREAMS.iter().any(|name| fields.contains_key(*name) && has_flaw(name))
                    })
                }
                [PathStep::Place(_), ..] => false,
            },
            [PathStep::Field(root), ..] => has_flaw(root),
            _ => false,
        }
    }
}

fn step_into<'a>(value: &'a RawValue, step: &PathStep) -> Result<&'a RawValue, String> {
    /// Most field names that an error lists.
    const NAMED: usize = 12;
    let place = match step {
        PathStep::Place(place) => Some(*place),
        PathStep::Field(name) => name.parse().ok(),
    };

    match (value.get().as_bytes().first(), step) {
        (Some(b'{'), PathStep::Field(name)) => {
            let fields: BTreeMap<String, &RawValue> =
                serde_json::from_str(value.get()).map_err(|error| error.to_string())?;
            fields.get(name).copied().ok_or_else(|| {
                let known: Vec<_> = fields.keys().take(NAMED).map(String::as_str).collect();
                format!(
                    "has no `{name}`; it has {}",
                    if known.is_empty() { "nothing".into() } else { known.join(", ") }
                )
            })
        }
        (Some(b'['), _) => {
            let Some(place) = place else { return Err("is a list; use an index such as `[0]`".to_owned()) };
            let items: Vec<&RawValue> = serde_json::from_str(value.get()).map_err(|error| error.to_string())?;
            items.get(place).copied().ok_or_else(|| format!("has no `[{place}]`; its length is {}", items.len()))
        }
        (Some(b'{'), PathStep::Place(_)) => Err("is an object; use a field name instead of an index".to_owned()),
        _ => {
            let shown: String = value.get().chars().take(40).collect();
            Err(format!("is {shown}, which has no fields"))
        }
    }
}

/// The names in a task's payload of the tasks whose results it uses, in the order of [`TaskSpec::uses`].
#[must_use]
pub fn used_names(spec: &TaskSpec) -> Vec<String> {
    TaskMetadata::of(spec).uses.read().unwrap_or_default().iter().map(|name| original(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn left() -> BTreeMap<String, String> {
        let one = r#"{"result":{"n": 12345678901234567890.10,"s":"a \"b\"","list":[1,{"x":null},"z"],"o":{"k" : 1}},
            "stdout":"out\n","stderr":"","truncated":false}"#;
        [("one".to_owned(), one.to_owned()), ("two".to_owned(), r#"{"result":"{{x}}"}"#.to_owned())].into()
    }

    #[test]
    fn placeholders_are_filled() {
        let table = [
            // A placeholder that is the whole string becomes the value, with its original digits.
            (r#"{"a":"{{tasks.one.result.n}}"}"#, r#"{"a":12345678901234567890.10}"#),
            (r#"["{{tasks.one.result.s}}", 1.50]"#, r#"["a \"b\"", 1.50]"#),
            (r#""{{tasks.one.result.list}}""#, r#"[1,{"x":null},"z"]"#),
            (r#""{{tasks.one.result.list[1].x}}""#, "null"),
            (r#""{{tasks.one.result.list.2}}""#, r#""z""#),
            // Within a longer string it becomes text.
            (
                r#"{"a":"n={{tasks.one.result.n}}, {{tasks.one.result.o}}"}"#,
                r#"{"a":"n=12345678901234567890.10, {\"k\" : 1}"}"#,
            ),
            (r#""<{{tasks.one.result.s}}>""#, r#""<a \"b\">""#),
            (r#""{{tasks.one.stdout}}.""#, r#""out\n.""#),
            // Field names, and strings without placeholders, stay unchanged.
            (
                r#"{ "{{tasks.one.result}}" : "x\u00e9\/" , "b":[ ]}"#,
                r#"{ "{{tasks.one.result}}" : "x\u00e9\/" , "b":[ ]}"#,
            ),
            (r#""{{{{x}}""#, r#""{{x}}""#),
            (r#""\u007b{tasks.one.result.n}}""#, "12345678901234567890.10"),
            // Inserted values are not searched for placeholders.
            (r#""{{tasks.two.result}}""#, r#""{{x}}""#),
            (r#"{"a":"\"","b":"{{tasks.two.result}}!"}"#, r#"{"a":"\"","b":"{{x}}!"}"#),
        ];
        for (json, expected) in table {
            assert_eq!(fill(json, &left(), 1_000).as_deref(), Ok(expected), "{json}");
        }
    }

    #[test]
    fn errors_name_missing_values() {
        let table = [
            ("{{tasks.one.result.m}}", "`{{tasks.one.result.m}}`: `result` has no `m`; it has list, n, o, s"),
            ("x{{tasks.one.result.list[9]}}", "`{{tasks.one.result.list[9]}}`: `list` has no `[9]`; its length is 3"),
            (
                "{{tasks.one.result.n.x}}",
                "`{{tasks.one.result.n.x}}`: `n` is 12345678901234567890.10, which has no fields",
            ),
            (
                "{{tasks.one.result.list.x}}",
                "`{{tasks.one.result.list.x}}`: `list` is a list; use an index such as `[0]`",
            ),
            (
                "{{tasks.one.result.o[0]}}",
                "`{{tasks.one.result.o[0]}}`: `o` is an object; use a field name instead of an index",
            ),
            ("{{tasks.two.stdout}}", "`{{tasks.two.stdout}}`: the task's output has no `stdout`; it has result"),
            ("{{tasks.six.result}}", "`{{tasks.six.result}}`: this task does not wait for a task named `six`"),
            ("{{x}}", "`{{x}}`: there is no such variable"),
            ("{{x", "`{{x` has no closing `}}` (write `{{{{` for two literal braces)"),
        ];
        for (text, expected) in table {
            let json = serde_json::to_string(&[text]).unwrap();
            assert_eq!(fill(&json, &left(), 1_000).unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn a_value_that_json_cannot_hold_is_not_used_as_null() {
        let body = r#"{"result":{"result":null,"repr":"nan","n":null}}"#.to_owned();
        let left = BTreeMap::from([("a".to_owned(), body)]);
        let error = fill(r#"["{{tasks.a.result.result}}"]"#, &left, 1_000).unwrap_err().to_string();
        assert!(error.contains("use `repr` beside it"), "{error}");
        assert_eq!(fill(r#""{{tasks.a.result.repr}}""#, &left, 1_000).as_deref(), Ok("\"nan\""));
    }

    #[test]
    fn truncated_output_is_not_used() {
        let body = |cut: &str| {
            let result = r#""result":{"return_code":0,"stdout":"1\n","stderr":""}"#;
            let body = format!(r#"{{{result},"stdout":"1\n","stderr":"","truncated":true{cut}}}"#);
            BTreeMap::from([("a".to_owned(), body)])
        };
        let of_stdout = body(r#","cut":["stdout"]"#);
        for used in ["stdout", "result.stdout", "result"] {
            let error = fill(&format!("[\"{{{{tasks.a.{used}}}}}\"]"), &of_stdout, 1_000).unwrap_err().to_string();
            assert!(
                error.starts_with(&format!("`{{{{tasks.a.{used}}}}}`: task `a` printed more than its result can hold")),
                "{error}"
            );
            assert!(error.contains("`out` (--out)") && error.contains("{{tasks.a.result.files[0].blob}}"), "{error}");
        }
        for whole in ["stderr", "result.stderr", "result.return_code"] {
            assert!(fill(&format!("\"{{{{tasks.a.{whole}}}}}\""), &of_stdout, 1_000).is_ok(), "{whole}");
        }
        // A stored result may not say which stream was truncated.
        assert!(matches!(fill("\"{{tasks.a.stdout}}\"", &body(""), 1_000), Err(InterpolationError::Cut(_))));
        assert_eq!(fill("\"{{tasks.a.result.return_code}}\"", &body(""), 1_000).as_deref(), Ok("0"));
        let of_result = body(r#","cut":["result"]"#);
        assert!(matches!(
            fill("\"{{tasks.a.result.return_code}}\"", &of_result, 1_000),
            Err(InterpolationError::Cut(_))
        ));
        assert!(fill("\"{{tasks.a.stdout}}\"", &of_result, 1_000).is_ok());
    }

    #[test]
    fn output_that_is_not_text_is_not_used() {
        let streams = r#""stdout":"caf?","stderr":"x""#;
        let body = format!(r#"{{"result":{{"return_code":0,{streams}}},{streams},"stdout_base64":"Y2Fm6Q=="}}"#);
        let left = BTreeMap::from([("a".to_owned(), body)]);
        for used in ["stdout", "result.stdout", "result"] {
            let error = fill(&format!("[\"<{{{{tasks.a.{used}}}}}>\"]"), &left, 1_000).unwrap_err().to_string();
            assert!(error.contains("not UTF-8") && error.contains("`stdin_blob`"), "{error}");
        }
        for text in ["stderr", "result.stderr", "result.return_code"] {
            assert!(fill(&format!("\"{{{{tasks.a.{text}}}}}\""), &left, 1_000).is_ok(), "{text}");
        }
    }

    #[test]
    fn the_result_is_bounded() {
        let json = r#"["{{tasks.one.result.list}}","{{tasks.one.result.list}} "]"#;
        let long = fill(json, &left(), 1_000).unwrap().len();
        assert!(fill(json, &left(), long).is_ok());
        assert_eq!(fill(json, &left(), long - 1), Err(InterpolationError::TooLong(long - 1)));
        assert_eq!(fill(json, &left(), 20), Err(InterpolationError::TooLong(20)));
    }

    #[test]
    fn references_are_found_only_in_values() {
        let json = r#"{"{{tasks.k.result}}":["{{tasks.a.result.x}}-{{tasks.b.stdout}}",{"x":"{{{{"}]}"#;
        let found: Vec<_> = references(json).unwrap().iter().map(ToString::to_string).collect();
        assert_eq!(found, ["tasks.a.result.x", "tasks.b.stdout"]);
        assert_eq!(references(r#"["{{x}}", "{{"]"#), Ok(Vec::new()), "braces of its own");
        assert!(references(r#"["{{x}}", "{{tasks.a.result}}"]"#).is_err());
        for broken in ["\"", "\"\\", "\"{{\\", "{\"a\":\"{{tasks.a.result}}"] {
            // Must not panic, whatever the text is.
            let _ = references(broken);
            let _ = fill(broken, &left(), 100);
        }
    }
}
