//! Builds one request for many tasks from a file, from lines or from a range of numbers. Checks it as a whole first;
//! errors name the place in the input.

mod files;

use crate::base::parse_error::json_cause;
pub(super) use files::BatchFiles;
use files::STDIN;

use super::args::{BatchSubmitArgs, CommandFlags, TaskFlags};
use super::error::{CliError, Exit};
use super::progress::Progress;
use super::replacement::{is_in, left_in, replaced};
use super::request::{self, Object};
use crate::api::model::{BatchHead, Invalid, TASKS_PER_REQUEST_MAX, parse_batch, unseen_device};
use crate::base::text::{list_of, place_of};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::path::Path;

/// Replaced with the line or the number in each command.
const PLACEHOLDER: &str = "{}";

#[derive(Serialize)]
struct Batch {
    #[serde(flatten)]
    head: Head,
    tasks: Vec<Object>,
}

/// Fields of the batch as a whole.
#[derive(Debug, Default, Serialize)]
struct Head {
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
}

/// A batch as the HTTP API takes it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Whole<'a> {
    name: Option<String>,
    description: Option<String>,
    #[serde(borrow)]
    tasks: Vec<&'a RawValue>,
}

/// Builds the request that the flags ask for, as JSON text, and tells for each task where it stands in the input. `text`
/// is what [`read`] returned. The hashes of files that are not stored yet are placeholders.
pub(super) fn request(
    args: &BatchSubmitArgs,
    text: &str,
    files: &mut BatchFiles,
) -> Result<(Vec<u8>, Vec<String>), CliError> {
    // The name belongs to the batch as a whole.
    let mut head = Head { name: args.task.name.clone(), description: args.description.clone() };
    let flags = TaskFlags { name: None, ..args.task.clone() };
    if let Some(one) = args.array.as_deref().and_then(|array| array.parse::<u64>().ok()).filter(|one| *one > 1) {
        let notice = format!("--array {one} is a single task with the number {one}; for {one} tasks: --array 1-{one}");
        Progress::stderr().notice(&notice);
    }
    // It is called again once the files are stored.
    if files.is_empty() {
        check_strings(args)?;
    }
    let reads_lines = args.array.is_none() && args.file.as_deref().is_none_or(|file| file == STDIN);
    if reads_lines && args.files.stdin.as_deref().is_some_and(|stdin| stdin == STDIN) {
        let hint = "give the lines in a FILE, or the commands' input with --stdin FILE";
        return Err(CliError::usage("standard input has the lines, so it cannot be the commands' input, too", hint));
    }
    let mut tasks = match (&args.array, args.each_line) {
        (Some(array), _) => commands(&args.argv, numbers(array)?.into_iter(), &args.files, files),
        (None, true) => commands(&args.argv, list_of(text).map(str::to_owned), &args.files, files),
        (None, false) if !args.argv.is_empty() => {
            return Err(CliError::usage(
                "a command needs --each-line or --array",
                "put --each-line or --array FROM-TO before the --",
            ));
        }
        (None, false) if args.files.is_given() => {
            return Err(CliError::usage(
                "--in, --out, --stdin and --env need --each-line or --array",
                "for tasks from a file, write `in`, `out`, `stdin` and `env` into each payload",
            ));
        }
        (None, false) => {
            let Some(file) = args.file.as_deref() else {
                let hint = "e.g. rc-node batch submit tasks.jsonl, or rc-node batch submit --array 1-20 -- echo {}";
                return Err(CliError::usage("a FILE with tasks, --each-line or --array is required", hint));
            };
            let (own, tasks) = of_file(file, text)?;
            head = Head { name: head.name.or(own.name), description: head.description.or(own.description) };
            Ok(tasks)
        }
    }?;
    check_count(tasks.len())?;
    for (_, task) in &mut tasks {
        task.apply(&flags)?;
    }
    let invalid = |error: Invalid| CliError::usage(error.to_string(), "see `rc-node batch submit --help`");
    BatchHead::new(head.name.clone(), head.description.clone(), false).map_err(invalid)?;
    let (places, tasks): (Vec<_>, _) = tasks.into_iter().unzip();
    let batch = Batch { head, tasks };
    let bytes = serde_json::to_vec(&batch).map_err(|error| CliError::usage(error.to_string(), ""))?;
    check(&bytes, &places)?;
    Ok((bytes, places))
}

/// Names the place in the input in an error of the node, which knows only the task's number.
pub(super) fn placed(error: CliError, places: &[String]) -> CliError {
    let named = error.why.strip_prefix("`tasks[").and_then(|rest| rest.split_once("]."));
    let why = named.and_then(|(index, field)| Some(format!("{}: `{field}", places.get(index.parse::<usize>().ok()?)?)));
    match why {
        Some(why) => CliError { why, ..error },
        None => error,
    }
}

/// Each task with its place in the input.
type Placed = Vec<(String, Object)>;

fn check_count(count: usize) -> Result<(), CliError> {
    match count {
        0 => Err(CliError::usage("the batch has no tasks", "add at least one task")),
        1..=TASKS_PER_REQUEST_MAX => Ok(()),
        _ => Err(CliError::usage(
            format!("the batch has {count} tasks; the limit is {TASKS_PER_REQUEST_MAX}"),
            "submit several batches",
        )),
    }
}

fn refused(place: &str, error: Invalid) -> CliError {
    let why = format!("{place}: {error}");
    CliError::new(Exit::Usage, "the batch is not valid", why, "correct it; nothing was submitted")
}

/// Validates the batch as the node will, except for device names, which only a node knows.
fn check(bytes: &[u8], places: &[String]) -> Result<(), CliError> {
    let at = |mut error: Invalid, index: usize| {
        if let Some(field) = error.field.strip_prefix(&format!("tasks[{index}].")) {
            error.field = field.to_owned();
        }
        refused(places.get(index).map_or("", String::as_str), error)
    };
    let index = |error: &Invalid| error.field.strip_prefix("tasks[")?.split_once(']')?.0.parse().ok();
    let batch = parse_batch(bytes).map_err(|error| match index(&error) {
        Some(index) => at(error, index),
        None => CliError::usage(error.to_string(), "see `rc-node batch submit --help`"),
    })?;
    for (index, task) in batch.tasks.into_iter().enumerate() {
        task.into_task(&unseen_device).map_err(|error| at(error, index))?;
    }
    Ok(())
}

/// Reads the file or the standard input that the tasks are made of; empty if they come from a range.
pub(super) fn read(args: &BatchSubmitArgs) -> Result<String, CliError> {
    match (&args.file, args.each_line) {
        (Some(file), _) => request::read_file(Path::new(file)),
        (None, true) => request::read_stdin(),
        (None, false) => Ok(String::new()),
    }
}

/// Reads the tasks of a file: a JSON list, JSON objects one after the other, or a batch as the HTTP API takes it.
fn of_file(file: &str, text: &str) -> Result<(Head, Placed), CliError> {
    let file = if file == "-" { "standard input" } else { file };
    let broken = |error: &serde_json::Error| {
        let (line, column) = place_of(error, text);
        let why = format!("{file}:{line}:{column}: is not JSON: {}", json_cause(error, text));
        let hint =
            "write a JSON list of tasks, or one task per line; for a command for each line: --each-line -- CMD {}";
        CliError::new(Exit::Usage, "the batch is not valid", why, hint)
    };
    let raws: Vec<&RawValue> = if text.trim_start().starts_with('[') {
        serde_json::from_str(text).map_err(|error| broken(&error))?
    } else {
        let values = serde_json::Deserializer::from_str(text).into_iter();
        values.collect::<Result<_, _>>().map_err(|error| broken(&error))?
    };
    let (mut head, mut raws) = (Head::default(), raws);
    // Only a batch has the field `tasks`; a task does not.
    if let [one] = raws[..]
        && serde_json::from_str::<BTreeMap<&str, &RawValue>>(one.get()).is_ok_and(|fields| fields.contains_key("tasks"))
    {
        let whole: Whole<'_> = serde_json::from_str(one.get()).map_err(|error| {
            let why = format!("{file}: {}", json_cause(&error, one.get()));
            CliError::new(Exit::Usage, "the batch is not valid", why, "correct it; nothing was submitted")
        })?;
        (head, raws) = (Head { name: whole.name, description: whole.description }, whole.tasks);
    }
    let mut lines = Lines { text, at: 0, line: 1 };
    let mut tasks = Vec::with_capacity(raws.len().min(TASKS_PER_REQUEST_MAX + 1));
    for (number, raw) in (1..).zip(raws) {
        let (last, line) = (lines.line, lines.of(raw.get()));
        // Where several tasks share a line, it does not tell which one is meant.
        let is_first = number == 1 || line != last;
        let place = if is_first { format!("{file}:{line}") } else { format!("{file}:{line}: task number {number}") };
        let task: Object = serde_json::from_str(raw.get())
            .map_err(|error| refused(&place, Invalid::new("task", json_cause(&error, raw.get()))))?;
        tasks.push((place, task));
    }
    Ok((head, tasks))
}

/// Finds the line numbers of successive parts of a text.
struct Lines<'a> {
    text: &'a str,
    at: usize,
    line: usize,
}

impl Lines<'_> {
    /// The line on which `part` begins; `part` must be a slice of the text.
    fn of(&mut self, part: &str) -> usize {
        let begin = (part.as_ptr() as usize).saturating_sub(self.text.as_ptr() as usize);
        let between = self.text.as_bytes().get(self.at..begin).unwrap_or_default();
        self.line += between.iter().filter(|byte| **byte == b'\n').count();
        self.at = begin.max(self.at);
        self.line
    }
}

/// Refuses or names the replacement strings of GNU parallel that would stay as they are.
fn check_strings(args: &BatchSubmitArgs) -> Result<(), CliError> {
    for word in args.argv.iter().chain(&args.files.outs) {
        let why = match left_in(word) {
            Some(left) if left.is_certain && args.files.is_given() => return Err(left.refusal()),
            Some(left) => left.notice(),
            None if !args.files.is_given() && is_in(&word.replace(PLACEHOLDER, "")) => {
                format!("{word}: without --in or --out, only {{}} is replaced")
            }
            None => continue,
        };
        Progress::stderr().notice(&format!("rc-node: {why}"));
    }
    Ok(())
}

/// Builds a command task for each value. Commands with files have all replacement strings, others only the first.
fn commands(
    argv: &[String],
    values: impl Iterator<Item = String>,
    flags: &CommandFlags,
    files: &mut BatchFiles,
) -> Result<Placed, CliError> {
    let all_strings = flags.is_given();
    let has_string = argv.iter().any(|word| word.contains(PLACEHOLDER) || (all_strings && is_in(word)));
    let mut tasks = Placed::new();
    for (number, value) in (1..).zip(values) {
        check_count(tasks.len() + 1)?;
        let fill = |word: &String| {
            if all_strings { replaced(word, &value, number) } else { word.replace(PLACEHOLDER, &value) }
        };
        let mut words: Vec<_> = argv.iter().map(fill).collect();
        if !has_string {
            words.push(value.clone());
        }
        let mut payload = Object::default();
        payload.set("argv", words)?;
        files.apply(flags, &value, number, &mut payload)?;
        let mut task = Object::default();
        task.set("task_type", "command")?;
        task.set("payload", payload)?;
        tasks.push((format!("{value:?}"), task));
    }
    Ok(tasks)
}

/// Parses `1-1000`, `0-90:10` or `7`. As in a shell, all numbers of `001-100` have three digits.
fn numbers(text: &str) -> Result<Vec<String>, CliError> {
    let wrong = || CliError::usage(format!("--array {text:?} is not a range"), "write e.g. --array 1-1000, or 0-90:10");
    let (range, step) = match text.split_once(':') {
        Some((range, step)) => (range, step.parse::<u64>().ok().filter(|step| *step > 0).ok_or_else(wrong)?),
        None => (text, 1),
    };
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    let (first, last) = (first.trim(), last.trim());
    let has_zeros = [first, last].iter().any(|text| text.len() > 1 && text.starts_with('0'));
    let digits = if has_zeros { first.len().max(last.len()) } else { 0 };
    let number = |text: &str| text.parse::<u64>().map_err(|_| wrong());
    let (first, last) = (number(first)?, number(last)?);
    if first > last {
        return Err(wrong());
    }
    let count = (last - first) / step;
    check_count(usize::try_from(count).unwrap_or(usize::MAX).saturating_add(1))?;
    Ok((0..=count).map(|n| format!("{:0digits$}", first + n * step)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges() {
        for (text, expected) in [
            ("1-3", "1 2 3"),
            ("7", "7"),
            ("0-90:45", "0 45 90"),
            ("0-5:3", "0 3"),
            ("08-10", "08 09 10"),
            ("007", "007"),
        ] {
            assert_eq!(numbers(text).unwrap().join(" "), expected, "{text}");
        }
        for bad in ["", "-", "3-1", "a-b", "1-2-3", "1-2:0", "1-", "0-10000", "0-18446744073709551615"] {
            assert!(numbers(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn an_invalid_task_is_named_by_its_line() {
        let place = |text: &str| of_file("f", text).unwrap().1.into_iter().map(|(place, _)| place).collect::<Vec<_>>();
        assert_eq!(place("[\n {\"task_type\":\"echo\"},\n {}\n]"), ["f:2", "f:3"]);
        assert_eq!(place("{}\n\n{}\n"), ["f:1", "f:3"]);
        assert_eq!(place("\n{\n\"task_type\": \"echo\"\n}\n{}"), ["f:2", "f:5"]);
        assert_eq!(place("{\"name\": \"n\",\n\"tasks\": [{},\n{}]}"), ["f:2", "f:3"]);
        assert_eq!(place("[{}, {}]"), ["f:1", "f:1: task number 2"]);
        let error = of_file("f", "{}\n{,}\n").unwrap_err();
        assert_eq!(error.why, "f:2:2: is not JSON: a field's name in double quotes is missing");
        let error = of_file("f", "{}\n{\"task_type\": \"echo\"\n").unwrap_err();
        assert!(error.why.starts_with("f:2:20: is not JSON"), "{error:?}");
        let error = of_file("f", "[{},\n3]").unwrap_err();
        assert!(error.why.starts_with("f:2: `task` must be an object"), "{error:?}");
    }

    #[test]
    fn an_error_of_the_node_names_the_line_too() {
        let places = ["f:1".to_owned(), "f:3".to_owned()];
        let said = |why: &str| placed(CliError::new(Exit::Usage, "", why, ""), &places).why;
        assert_eq!(said("`tasks[1].task_type`: no device knows \"x\""), "f:3: `task_type`: no device knows \"x\"");
        for other in ["`tasks[2].after`: no", "`tasks`: too many", ""] {
            assert_eq!(said(other), other);
        }
    }

    #[test]
    fn a_batch_in_the_format_of_the_http_api_is_read() {
        let (head, tasks) =
            of_file("f", r#" {"name": "n", "description": "d", "tasks": [{"task_type": "echo"}]} "#).unwrap();
        assert_eq!((head.name.as_deref(), head.description.as_deref(), tasks.len()), (Some("n"), Some("d"), 1));
        let error = of_file("f", r#"{"nam": "n", "tasks": []}"#).unwrap_err();
        assert!(error.why.starts_with("f: unknown field `nam`"), "{error:?}");
    }

    #[test]
    fn a_value_replaces_the_placeholder_or_is_appended() {
        let argv = |argv: &[&str]| {
            let argv: Vec<_> = argv.iter().map(ToString::to_string).collect();
            let values = ["a b".to_owned()].into_iter();
            let tasks = commands(&argv, values, &CommandFlags::default(), &mut BatchFiles::default()).unwrap();
            serde_json::to_value(&tasks[0].1).unwrap()["payload"]["argv"].clone()
        };
        assert_eq!(argv(&["cp", "{}", "x/{}.bak"]), serde_json::json!(["cp", "a b", "x/a b.bak"]));
        assert_eq!(argv(&["wc", "-l"]), serde_json::json!(["wc", "-l", "a b"]));
    }
}
