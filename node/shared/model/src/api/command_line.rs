//! A text by which people recognise a task: its command line, or the beginning of its payload.

use crate::job::JobRef;
use crate::task::metadata::TaskMetadata;
use crate::task_types::built_in;
use rc_node_base::pairs::OrderedFields;
use rc_scheduler::{TaskSpec, shell_word};
use serde_json::Value;
use std::borrow::Cow;

/// Longest text in characters; it is for people, and the payload has the rest.
const CHARS_MAX: usize = 200;
/// Characters that remain of the beginning of a text whose end tells it from others.
const BEGINNING_CHARS: usize = 60;
/// Characters around the one in which a text begins to differ from others.
const BEFORE_CHARS: usize = 30;
const AFTER_CHARS: usize = 40;
/// Most memory for strings that are compared with each other, in bytes.
const COMPARED_BYTES_MAX: usize = 16 << 20;

/// The command line or expression that a task runs. `None` for other types, and if the payload is not known here.
pub(super) fn command_line(spec: &TaskSpec, payload: &[u8]) -> Option<String> {
    clipped(&whole_line(spec, payload)?)
}

fn whole_line(spec: &TaskSpec, payload: &[u8]) -> Option<String> {
    let line = payload_line(spec, payload)?;
    if !line.contains('\n') {
        return Some(line);
    }

    // The script that `map` has written would tell its user little.
    let labels = JobRef::of(spec).labels();
    Some(match labels.map_line().zip(TaskMetadata::of(spec).name.read()) {
        Some((typed, file)) => format!("{typed} ({file})"),
        None => line,
    })
}

fn payload_line(spec: &TaskSpec, payload: &[u8]) -> Option<String> {
    let fields = built_in(&spec.task_type).map(|known| known.line).filter(|fields| !fields.is_empty())?;
    let OrderedFields(payload) = serde_json::from_slice(payload).ok()?;
    let value = |field: &&str| payload.iter().rfind(|(name, _)| name == field).map(|(_, value)| value.get());
    match serde_json::from_str(fields.iter().filter_map(value).find(|value| *value != "null")?).ok()? {
        Value::String(line) => Some(line),
        Value::Array(words) => {
            let words = words.iter().map(|word| word.as_str().map_or_else(|| word.to_string(), shell_word));
            Some(words.collect::<Vec<_>>().join(" "))
        }
        _ => None,
    }
}

/// The command line of one of `count` tasks, or else its payload, for [`shorten`]; `None` if there is none.
pub fn input(spec: Option<&TaskSpec>, payload: &[u8], count: usize) -> Option<String> {
    let line = spec.and_then(|spec| whole_line(spec, payload));
    let mut text = line.unwrap_or_else(|| String::from_utf8_lossy(payload).into_owned());
    text.truncate(text.floor_char_boundary(COMPARED_BYTES_MAX / count.max(1)));
    Some(text).filter(|text| !text.is_empty() && text != "{}")
}

/// Whether [`shorten`] would cut a text.
pub fn is_long(text: &str) -> bool {
    text.chars().nth(CHARS_MAX).is_some()
}

/// Shortens the strings of a list so that each still has the part in which it differs from the most similar one.
/// `others` are not in the list, but are compared, too.
pub fn shorten<'a>(texts: impl Iterator<Item = &'a mut String>, others: &[String]) {
    let mut texts: Vec<_> = texts.collect();
    let mut sorted: Vec<Cow<'_, str>> = texts.iter().map(|text| Cow::Owned((**text).clone())).collect();
    sorted.extend(others.iter().map(|text| Cow::Borrowed(text.as_str())));
    sorted.sort_unstable();
    sorted.dedup();
    for text in texts.iter_mut().filter(|text| is_long(text)) {
        let Ok(at) = sorted.binary_search_by(|other| (**other).cmp(text.as_str())) else { continue };
        // The most similar ones stand beside it.
        let beside = [at.checked_sub(1), Some(at + 1)].into_iter().flatten().filter_map(|at| sorted.get(at));
        let differs = beside.map(|other| common_chars(text, other)).max().unwrap_or(0);
        **text = excerpt(text, differs);
    }
}

/// The number of characters with which both strings begin.
fn common_chars(one: &str, other: &str) -> usize {
    one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count()
}

/// The beginning of a long text, and the part around the character `differs`.
fn excerpt(text: &str, differs: usize) -> String {
    if differs + AFTER_CHARS <= CHARS_MAX {
        return text.chars().take(CHARS_MAX).chain(['…']).collect();
    }
    let from = differs - BEFORE_CHARS;
    let mut rest = text.chars().skip(from);
    let beginning = text.chars().take(BEGINNING_CHARS).chain(['…']);
    let mut short: String = beginning.chain(rest.by_ref().take(CHARS_MAX - BEGINNING_CHARS)).collect();
    if rest.next().is_some() {
        short.push('…');
    }
    short
}

fn clipped(text: &str) -> Option<String> {
    let text = if is_long(text) { excerpt(text, 0) } else { text.to_owned() };
    Some(text).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(task_type: &str) -> TaskSpec {
        TaskSpec { task_type: task_type.to_owned(), ..TaskSpec::idempotent() }
    }

    #[test]
    fn a_command_line_reads_as_it_was_typed() {
        let line = |task_type: &str, payload: &str| command_line(&spec(task_type), payload.as_bytes());
        for (task_type, payload, expected) in [
            ("command", r#"{"argv": ["ping", "-c", 1, "host"]}"#, Some("ping -c 1 host")),
            ("command", r#"{"argv": ["sh", "-c", "ls | wc -l"]}"#, Some("sh -c 'ls | wc -l'")),
            ("command", r#"{"command": "ls | wc", "shell": true}"#, Some("ls | wc")),
            ("python_eval", r#"{"expression": "2**32"}"#, Some("2**32")),
            ("echo", r#"{"argv": ["no"]}"#, None),
            ("command", "", None),
        ] {
            assert_eq!(line(task_type, payload).as_deref(), expected, "{payload}");
        }
        let long = line("command", &format!(r#"{{"argv": ["{}"]}}"#, "x".repeat(1_000))).unwrap();
        assert_eq!(long.chars().count(), CHARS_MAX + 1);
        let input = |payload: &[u8]| input(Some(&spec("echo")), payload, 1);
        assert_eq!((input(b"{}"), input(b"[1]").as_deref()), (None, Some("[1]")));
    }

    #[test]
    fn long_commands_of_a_list_show_where_they_differ() {
        let script = format!("sh -c 'cd /srv; {}", "convert --quality high; ".repeat(20));
        let line = |value: &str| format!("{script}{value}{}'", "; sync".repeat(50));
        let mut texts = ["photo-0017.png", "photo-0018.png", "scan.tiff"].map(line);
        shorten(texts.iter_mut(), &[]);
        for (text, value) in texts.iter().zip(["photo-0017.png", "photo-0018.png", "scan.tiff"]) {
            assert!(text.starts_with("sh -c 'cd /srv") && text.contains(value), "{text}");
            assert!(text.chars().count() <= CHARS_MAX + 2, "{text}");
        }
        // A single one is compared with a task that is not listed.
        let mut texts = [line("photo-0017.png")];
        shorten(texts.iter_mut(), &[line("photo-0018.png")]);
        assert!(texts[0].contains("photo-0017.png"), "{texts:?}");
        let mut short = ["a".to_owned(), "b".to_owned()];
        shorten(short.iter_mut(), &[]);
        assert_eq!(short, ["a", "b"]);
    }
}
