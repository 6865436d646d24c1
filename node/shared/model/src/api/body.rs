//! Parses the body of a submit request: one task or an array of tasks. Limits depth and count first.

use super::batch::BatchRequest;
use crate::task::request::TaskRequest;
use crate::task::request::links::{DEPENDENCIES_MAX, TaskLinker, dependencies};
use crate::task::request::number::InvalidRequest;
use crate::task::request::quantities::with_numbers;
use rc_node_base::parse_error::{json_cause, json_fault};
use serde::de::{DeserializeOwned, IgnoredAny};

/// Maximum nesting of brackets; the JSON parsers on the devices stop at 128.
pub const JSON_DEPTH_MAX: usize = 100;
/// Maximum number of tasks in a body that is one JSON value.
pub const TASKS_PER_REQUEST_MAX: usize = 10_000;

/// The tasks of a request.
#[derive(Debug)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(untagged))]
pub enum TaskRequests {
    /// The body is an object.
    One(Box<TaskRequest>),
    /// The body is an array.
    Many(#[cfg_attr(test, schemars(length(min = 1, max = TASKS_PER_REQUEST_MAX)))] Vec<TaskRequest>),
}

/// Parses the body of a submit request.
///
/// # Errors
/// Names the field, and says what is accepted.
pub fn parse_tasks(bytes: &[u8]) -> Result<TaskRequests, InvalidRequest> {
    if bytes.iter().all(u8::is_ascii_whitespace) {
        return Err(InvalidRequest::new("body", "is empty; a task is a JSON object"));
    }

    let objects = check_payloads(bytes, 2)?;
    if bytes.iter().find(|byte| !byte.is_ascii_whitespace()) == Some(&b'[') {
        check_count("body", objects)?;
        let mut tasks: Vec<TaskRequest> = parse_json(bytes)?;
        if tasks.is_empty() {
            return Err(InvalidRequest::new("body", "is an array without tasks"));
        }

        TaskLinker::default().link(&mut tasks, &InvalidRequest::at)?;
        let count = dependencies(&tasks);
        if count > DEPENDENCIES_MAX {
            let why =
                format!("has {count} dependencies; the limit is {DEPENDENCIES_MAX}, but a batch or flow has none");
            return Err(InvalidRequest::new("body", why));
        }

        return Ok(TaskRequests::Many(tasks));
    }

    let mut task: TaskRequest = parse_json(bytes)?;
    TaskLinker::default().link(std::slice::from_mut(&mut task), &|error, _| error)?;
    Ok(TaskRequests::One(Box::new(task)))
}

/// Parses the body of a batch request.
///
/// # Errors
/// Names the field, and says what is accepted.
pub fn parse_batch(bytes: &[u8]) -> Result<BatchRequest, InvalidRequest> {
    if bytes.iter().all(u8::is_ascii_whitespace) {
        return Err(InvalidRequest::new("body", "is empty; a batch is a JSON object with `tasks`"));
    }
    check_count("tasks", check_payloads(bytes, 3)?)?;
    let mut batch: BatchRequest = parse_json(bytes)?;
    if batch.tasks.is_empty() {
        return Err(InvalidRequest::new("tasks", "has no tasks"));
    }
    TaskLinker::default().link(&mut batch.tasks, &InvalidRequest::of_tasks)?;
    Ok(batch)
}

/// Parses one line of a batch that comes as JSON lines.
pub fn parse_line<T: DeserializeOwned>(line: &[u8]) -> Result<T, InvalidRequest> {
    check_payloads(line, 1)?;
    parse_json(line)
}

fn check_count(field: &str, tasks: usize) -> Result<(), InvalidRequest> {
    let why = || format!("has {tasks} entries; the limit is {TASKS_PER_REQUEST_MAX}, except for a batch as JSON lines");
    (tasks <= TASKS_PER_REQUEST_MAX).then_some(()).ok_or_else(|| InvalidRequest::new(field, why()))
}

/// Parses the body of any request. Quantities may be text, such as `"1h30m"`.
///
/// # Errors
/// Names the field, and says what is accepted.
pub fn parse_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, InvalidRequest> {
    if let Ok(value) = serde_json::from_slice(bytes) {
        return Ok(value);
    }
    let text = String::from_utf8_lossy(bytes);
    serde_json::from_str::<IgnoredAny>(&text)
        .map_err(|error| InvalidRequest::new("body", json_fault(&error, &text)))?;
    let rewritten = with_numbers(&text)?;
    let bytes = rewritten.as_ref().map_or(bytes, String::as_bytes);
    // Parse again with a slower reader that tells the path of the error.
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    serde_path_to_error::deserialize(&mut reader).map_err(|error| {
        let path = error.path().to_string();
        let field = if path != "." && !path.contains('?') { path } else { "body".into() };
        InvalidRequest::new(field, json_cause(error.inner(), &text))
    })
}

/// Counts brackets outside strings and looks for halves of characters in them, because the payload is passed on without
/// being parsed here. Returns the number of objects and lists at the depth of the tasks.
fn check_payloads(bytes: &[u8], tasks_depth: usize) -> Result<usize, InvalidRequest> {
    let mut tasks = 0;
    let mut depth = 0usize;
    let mut in_string = false;
    let mut escaped = false;
    // The second half of a character that was written as two escapes.
    let mut second_half = 0;
    let mut rest = bytes.iter().enumerate();

    loop {
        let text = &bytes[bytes.len() - rest.len()..];
        let plain = if in_string && !escaped { memchr::memchr2(b'"', b'\\', text).unwrap_or(text.len()) } else { 0 };
        let Some((at, byte)) = rest.nth(plain) else { return Ok(tasks) };
        if in_string {
            match byte {
                b'u' if escaped => {
                    escaped = false;
                    match utf16_unit(bytes, at) {
                        Some(0xd800..=0xdbff) if matches!(utf16_unit(bytes, at + 6), Some(0xdc00..=0xdfff)) => {
                            second_half = at + 6;
                        }
                        Some(unit @ 0xd800..=0xdfff) if at != second_half => {
                            let why = format!("has half a character, \\u{unit:04x}, which stands for no text");
                            return Err(InvalidRequest::new("body", why));
                        }
                        _ => {}
                    }
                }
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                b'"' => in_string = false,
                _ => {}
            }
            continue;
        }

        match byte {
            b'"' => in_string = true,
            b'{' | b'[' => {
                depth += 1;
                tasks += usize::from(depth == tasks_depth);
            }
            b'}' | b']' => depth = depth.saturating_sub(1),
            _ => {}
        }

        if depth > JSON_DEPTH_MAX {
            return Err(InvalidRequest::new("body", format!("nests deeper than {JSON_DEPTH_MAX} brackets")));
        }
    }
}

/// The number in an escape such as `\u00e9`, whose `u` is at this place.
fn utf16_unit(bytes: &[u8], at: usize) -> Option<u16> {
    let [b'\\', b'u', digits @ ..] = bytes.get(at.checked_sub(1)?..at + 5)? else { return None };
    u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
}
