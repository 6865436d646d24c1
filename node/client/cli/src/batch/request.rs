//! Builds the request for many tasks from a file, a table, lines or a range of numbers. Tasks are made one at a time,
//! so that a million of them take no more memory than their input. Errors name the place in the input.

mod files;
mod line;
mod range;
#[cfg(test)]
mod tests;
mod values;

use line::LineCommand;
use range::NumberRange;
use values::CommandValues;

use crate::args::{BatchSubmitArgs, TaskFlags};
use crate::describe::command_files::{command_line, print_preview, warn_ahead};
use crate::describe::input::InputText;
use crate::describe::request::{RawObject, apply_flags};
use crate::error::{CliError, ExitKind};
use crate::prepare::programs::AddedSoftware;
use crate::progress::ProgressReporter;
use rc_node_base::parse_error::json_cause;
use rc_node_base::text::{list_of, place_of};
use rc_node_base::units::show_size;
use rc_node_client::describe::CommandSpec;
use rc_node_client::describe::guess::InputNaming;
use rc_node_client::describe::replacement::{is_in, left_in};
use rc_node_client::prepare::{InputStager, STDIN};
use rc_node_model::api::{
    BATCH_BYTES_MAX, BatchHead, InvalidRequest, LARGE_BATCH_TASKS_MAX, TASKS_PER_REQUEST_MAX, parse_batch,
    unseen_device,
};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::conventions::LANE_LABEL;
use rc_node_model::task::request::TaskRequest;
use rc_node_table::ParameterTable;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Longest batch that is sent as one JSON value, bytes.
const JSON_BYTES_MAX: usize = 64 << 20;

/// Fields of the batch as a whole.
#[derive(Debug, Default, Serialize)]
struct BatchDescription {
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
}

/// A batch as the HTTP API takes it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BatchDocument<'a> {
    name: Option<String>,
    description: Option<String>,
    #[serde(borrow)]
    tasks: Vec<&'a RawValue>,
}

/// The things that become tasks.
enum TaskSource<'a> {
    Numbers(NumberRange),
    Lines(Vec<&'a str>),
    Table(Box<ParameterTable>),
    /// The name of a file, its text, and the tasks in that.
    Json(&'a str, &'a str, Vec<&'a RawValue>),
}

/// The batch that the flags ask for.
pub(crate) struct BatchInput<'a> {
    args: &'a BatchSubmitArgs,
    /// The flags for each task.
    flags: TaskFlags,
    head: BatchDescription,
    source: TaskSource<'a>,
    /// The software for the commands that the flags do not have.
    pub(crate) added: AddedSoftware,
}

impl<'a> BatchInput<'a> {
    /// `text` is what [`read`] returned.
    pub(crate) fn new(args: &'a BatchSubmitArgs, text: &'a str) -> Result<Self, CliError> {
        // The name belongs to the batch as a whole.
        let mut head = BatchDescription { name: args.task.name.clone(), description: args.description.clone() };
        if let Some(one) = args.array.as_deref().and_then(|array| array.parse::<u64>().ok()).filter(|one| *one > 1) {
            let notice =
                format!("--array {one} is a single task with the number {one}; for {one} tasks: --array 1-{one}");
            ProgressReporter::stderr().notice(&notice);
        }

        if args.csv.is_none() {
            check_strings(args)?;
        }

        let reads_lines =
            args.array.is_none() && args.file.as_ref().or(args.csv.as_ref()).is_none_or(|file| file == STDIN);
        if reads_lines && args.files.stdin.as_deref().is_some_and(|stdin| stdin == STDIN) {
            let hint = "give the lines in a FILE, or the commands' input with --stdin FILE";
            return Err(CliError::usage(
                "standard input has the lines, so it cannot be the commands' input, too",
                hint,
            ));
        }

        let source = match (&args.array, args.each_line) {
            _ if let Some(file) = &args.csv => TaskSource::Table(Box::new(values::read_table(file, args)?)),
            (Some(array), _) => TaskSource::Numbers(NumberRange::parse(array)?),
            (None, true) => {
                check_count(list_of(text).count())?;
                TaskSource::Lines(list_of(text).collect())
            }
            (None, false) if !args.argv.is_empty() => {
                return Err(CliError::usage(
                    "a command needs --csv, --each-line or --array",
                    "put --csv TABLE, --each-line or --array FROM-TO before the --",
                ));
            }
            (None, false) if args.files.has_more_than_software() => {
                return Err(CliError::usage(
                    "--here, --in, --data, --out, --stdin and --env need --csv, --each-line or --array",
                    "for tasks from a file, write `in`, `data`, `out`, `stdin` and `env` into each payload",
                ));
            }
            (None, false) => {
                let Some(file) = args.file.as_deref() else {
                    let hint = "e.g. rc-node batch submit tasks.jsonl, or rc-node batch submit --array 1-20 -- echo {}";
                    return Err(CliError::usage("a FILE with tasks, --csv, --each-line or --array is required", hint));
                };
                let file = if file == STDIN { "standard input" } else { file };
                let (own, tasks) = of_file(file, text)?;
                head = BatchDescription {
                    name: head.name.or(own.name),
                    description: head.description.or(own.description),
                };
                TaskSource::Json(file, text, tasks)
            }
        };

        let invalid = |error: InvalidRequest| CliError::usage(error.to_string(), "see `rc-node batch submit -h`");
        BatchHead::new(head.name.clone(), head.description.clone(), false).map_err(invalid)?;
        let flags = TaskFlags { name: None, ..args.task.clone() };
        // The other sources have the flag in their commands already.
        let with = if matches!(source, TaskSource::Json(..)) { args.files.with.clone() } else { Vec::new() };
        let input = Self { args, flags, head, source, added: AddedSoftware::of_flag(with) };
        check_count(input.count())?;
        Ok(input)
    }

    pub(crate) fn count(&self) -> usize {
        match &self.source {
            TaskSource::Numbers(range) => range.count,
            TaskSource::Lines(lines) => lines.len(),
            TaskSource::Table(table) => table.count(),
            TaskSource::Json(.., tasks) => tasks.len(),
        }
    }

    /// The number of `--in` options that name other files for each command.
    pub(crate) fn own_inputs(&self) -> usize {
        let is_own = |flag: &str| {
            if let TaskSource::Table(table) = &self.source { table.is_named_in(flag) } else { is_in(flag) }
        };
        self.args.files.ins.iter().filter(|flag| is_own(&flag.to_string_lossy())).count()
    }

    /// The number, the line or the JSON text of a task, or the place of its row.
    fn value(&self, index: usize) -> Cow<'a, str> {
        match &self.source {
            TaskSource::Numbers(range) => range.get(index).into(),
            TaskSource::Lines(lines) => lines[index].into(),
            TaskSource::Table(table) => table.place(index).into(),
            TaskSource::Json(.., tasks) => tasks[index].get().into(),
        }
    }

    /// The place of a task in the input.
    fn place(&self, index: usize) -> String {
        let (file, text, tasks) = match &self.source {
            TaskSource::Json(file, text, tasks) => (file, text, tasks),
            TaskSource::Table(table) => return table.place(index),
            _ => return format!("{:?}", self.value(index)),
        };
        let line =
            |task: &RawValue| 1 + text[..task.get().as_ptr().addr() - text.as_ptr().addr()].matches('\n').count();
        match line(tasks[index]) {
            // Where several tasks share a line, it does not tell which one is meant.
            own if index > 0 && own == line(tasks[index - 1]) => format!("{file}:{own}: task number {}", index + 1),
            own => format!("{file}:{own}"),
        }
    }

    /// Names the row of a table in an error.
    fn in_row(&self, index: usize, error: CliError) -> CliError {
        let TaskSource::Table(table) = &self.source else { return error };
        CliError { what: format!("{}: {}", table.place(index), error.what), ..error }
    }

    /// The command for a number, a line or a row, and all that goes with it.
    fn command(&self, index: usize) -> Result<(CommandPayload<'static>, CommandSpec, InputNaming), CliError> {
        let BatchSubmitArgs { argv, files: flags, .. } = self.args;
        let with_spec = |words: Vec<String>, values: CommandValues<'_>| {
            let (spec, naming) = files::spec(flags, &values, &words).map_err(|error| self.in_row(index, error))?;
            Ok((CommandPayload { cwd: spec.cwd.clone().into(), ..CommandPayload::of_argv(words) }, spec, naming))
        };

        if let TaskSource::Table(table) = &self.source {
            let row = table.row(index);
            return with_spec(row.argv(argv)?, CommandValues::Row(&row));
        }
        let value = self.value(index);
        let number = index as u64 + 1;
        with_spec(LineCommand::new(self.args, &value, number)?.words, CommandValues::One(&value, number))
    }

    /// Names the likely mistakes of the first command, whose directories are listed, and the first ambiguous lines.
    pub(crate) fn warn(&self, files: &InputStager) -> Result<(), CliError> {
        if !matches!(self.source, TaskSource::Json(..)) {
            let (payload, spec, naming) = self.command(0)?;
            spec.doubts(files, &naming)
                .iter()
                .for_each(|text| ProgressReporter::stderr().notice(&format!("rc-node: {text}")));
            warn_ahead(&spec, files, &payload);
        }

        let TaskSource::Lines(lines) = &self.source else { return Ok(()) };
        let mut told = BTreeSet::new();
        for line in lines {
            let notice = LineCommand::new(self.args, line, 1)?.notice;
            if let Some(notice) = notice.filter(|notice| told.insert(*notice)) {
                ProgressReporter::stderr().notice(&format!("rc-node: a line such as {line:?} {notice}"));
            }
        }
        Ok(())
    }

    /// Prints each command with its files, for `--dry-run`.
    pub(crate) fn print(&self, files: &InputStager) -> Result<u8, CliError> {
        let mut known = BTreeSet::new();
        for index in 0..self.count() {
            if matches!(self.source, TaskSource::Json(..)) {
                print_preview(&format!("{}\n", self.value(index)))?;
            } else {
                let (payload, spec, _) = self.command(index)?;
                print_preview(&format!("{}\n{}", command_line(&payload), spec.describe(files, &mut known)))?;
            }
        }
        Ok(ExitKind::Ok.code())
    }

    /// Appends a task as JSON. The hashes of files that are not stored yet are placeholders.
    fn write_task(&self, index: usize, files: &mut InputStager, out: &mut Vec<u8>) -> Result<(), CliError> {
        let wrong = |error: serde_json::Error| {
            refused(&self.place(index), InvalidRequest::new("task", json_cause(&error, &self.value(index))))
        };

        let mut task = if let TaskSource::Json(..) = self.source {
            let mut task: RawObject = serde_json::from_str(&self.value(index)).map_err(wrong)?;
            task.apply_flags(&self.flags)?;
            task
        } else {
            self.command_task(index, files)?
        };
        task.add_software(&self.added)?;
        serde_json::to_writer(out, &task).map_err(wrong)
    }

    /// The task for a number, a line or a row.
    fn command_task(&self, index: usize, files: &mut InputStager) -> Result<RawObject, CliError> {
        let (mut payload, spec, _) = self.command(index)?;
        files.add(&spec).map_err(|error| self.in_row(index, error.into()))?;
        spec.fill(files, &mut payload, files.options.is_keyed);

        let mut task = TaskRequest::command(&payload);
        if let TaskSource::Table(table) = &self.source {
            task.metadata = Some(table.row(index).metadata()?);
        }
        let lanes = self.args.jobs.map(usize::from);
        let name = |index: usize| format!("job-{}", index + 1);
        if let Some(lanes) = lanes {
            task.name = Some(name(index));
            task.labels.insert(LANE_LABEL.to_owned(), (index % lanes + 1).to_string());
        }
        apply_flags(&mut task, &self.flags)?;

        let mut task = RawObject::from(task);
        if let Some(lanes) = lanes {
            // Also an empty list, which is part of a request with a key.
            task.set("after", Vec::from_iter(index.checked_sub(lanes).map(name)));
        }
        Ok(task)
    }

    /// The request as one JSON value, checked as the node will; `None` if it is too large for that.
    pub(crate) fn json(&self, files: &mut InputStager) -> Result<Option<Vec<u8>>, CliError> {
        let mut body = serde_json::to_vec(&self.head).unwrap_or_default();
        body.pop();
        body.extend(if body.len() > 1 { &b",\"tasks\":["[..] } else { b"\"tasks\":[" });
        let begin = body.len();
        let count = self.count();
        self.write_task(0, files, &mut body)?;

        let bytes = (body.len() - begin).saturating_mul(count);
        // Commands are alike, except that only some carry their files. The node would say the same much later.
        if bytes > BATCH_BYTES_MAX
            && !files.has_inline()
            && !matches!(self.source, TaskSource::Json(..) | TaskSource::Table(_))
        {
            let bytes = show_size(bytes as u64);
            let limit = show_size(BATCH_BYTES_MAX as u64);
            let why = format!("the {count} commands of the batch have {bytes}; the limit is {limit}");
            return Err(CliError::usage(why, "put a long script into a file, and send that with --in"));
        }

        for index in 1..count {
            if count > TASKS_PER_REQUEST_MAX || body.len() > JSON_BYTES_MAX {
                // Finds the files of the others, and the mistakes in their rows.
                let mut rest = (index..count).filter(|_| self.args.files.is_given() || self.args.csv.is_some());
                return rest.try_for_each(|index| self.write_task(index, files, &mut Vec::new())).map(|()| None);
            }
            body.push(b',');
            self.write_task(index, files, &mut body)?;
        }

        body.extend(b"]}");
        self.check(&body).map(|()| Some(body))
    }

    /// The request as JSON lines, in pieces.
    pub(crate) fn lines<'s>(
        &'s self,
        files: &'s mut InputStager,
    ) -> impl Iterator<Item = Result<Vec<u8>, CliError>> + 's {
        const PIECE_BYTES: usize = 64 * 1024;
        let mut piece = serde_json::to_vec(&self.head).unwrap_or_default();
        let mut indices = 0..self.count();
        std::iter::from_fn(move || {
            while piece.len() < PIECE_BYTES
                && let Some(index) = indices.next()
            {
                piece.push(b'\n');
                let begin = piece.len();
                if let Err(error) = self.write_task(index, files, &mut piece) {
                    return Some(Err(error));
                }
                // A payload keeps the layout that it has in the file.
                piece[begin..].iter_mut().filter(|byte| **byte == b'\n').for_each(|byte| *byte = b' ');
            }
            Some(std::mem::take(&mut piece)).filter(|piece| !piece.is_empty()).map(Ok)
        })
    }

    /// Names the place in the input in an error of the node, which knows only the task's number.
    pub(crate) fn placed(&self, error: CliError) -> CliError {
        let Some(invalid) = InvalidRequest::parse(&error.why) else { return error };
        let named = invalid.field.strip_prefix("tasks[").and_then(|rest| rest.split_once("]."));
        match named.and_then(|(index, field)| Some((index.parse().ok().filter(|index| *index < self.count())?, field)))
        {
            Some((index, field)) => {
                let invalid = InvalidRequest::new(field, invalid.message);
                CliError { why: format!("{}: {invalid}", self.place(index)), ..error }
            }
            None => error,
        }
    }

    /// Validates the batch as the node will, except for device names, which only a node knows.
    fn check(&self, bytes: &[u8]) -> Result<(), CliError> {
        let at = |mut error: InvalidRequest, index: usize| {
            if let Some(field) = error.field.strip_prefix(&format!("tasks[{index}].")) {
                error.field = field.to_owned();
            }
            refused(&self.place(index), error)
        };
        let index = |error: &InvalidRequest| error.field.strip_prefix("tasks[")?.split_once(']')?.0.parse().ok();
        let batch = parse_batch(bytes).map_err(|error| match index(&error) {
            Some(index) => at(error, index),
            None => CliError::usage(error.to_string(), "see `rc-node batch submit -h`"),
        })?;
        for (index, task) in batch.tasks.into_iter().enumerate() {
            task.into_task(&unseen_device).map_err(|error| at(error, index))?;
        }
        Ok(())
    }
}

fn check_count(count: usize) -> Result<(), CliError> {
    match count {
        0 => Err(CliError::usage("the batch has no tasks", "add at least one task")),
        1..=LARGE_BATCH_TASKS_MAX => Ok(()),
        _ => Err(CliError::usage(
            format!("the batch has {count} tasks; the limit is {LARGE_BATCH_TASKS_MAX}"),
            "let each command do several points, or submit several batches",
        )),
    }
}

fn refused(place: &str, error: InvalidRequest) -> CliError {
    let why = format!("{place}: {error}");
    CliError::new(ExitKind::Usage, "the batch is not valid", why, "correct it; nothing was submitted")
}

/// Reads the file or the standard input that the tasks are made of; empty for a range or a table.
pub(crate) fn read(args: &BatchSubmitArgs) -> Result<String, CliError> {
    let Some(file) = args.file.as_deref().or(args.each_line.then_some(STDIN)) else {
        return Ok(String::new());
    };
    let input = InputText::open(Path::new(file), !args.each_line)?;
    if args.each_line { input.read_lines(BATCH_BYTES_MAX as u64) } else { input.read(BATCH_BYTES_MAX as u64) }
}

/// Reads the tasks of a file: a JSON list, JSON objects one after the other, or a batch as the HTTP API takes it.
fn of_file<'a>(file: &str, text: &'a str) -> Result<(BatchDescription, Vec<&'a RawValue>), CliError> {
    let broken = |error: &serde_json::Error| {
        let (line, column) = place_of(error, text);
        let why = format!("{file}:{line}:{column}: is not JSON: {}", json_cause(error, text));
        let hint = "write a JSON list of tasks, or one task per line; for a command for each line: --each-line -- CMD {}; \
             for a table: --csv FILE -- CMD {COLUMN}";
        CliError::new(ExitKind::Usage, "the batch is not valid", why, hint)
    };

    let raws: Vec<&RawValue> = if text.trim_start().starts_with('[') {
        // Counting takes no memory.
        check_count(serde_json::from_str::<Vec<IgnoredAny>>(text).map_err(|error| broken(&error))?.len())?;
        serde_json::from_str(text).map_err(|error| broken(&error))?
    } else {
        check_count(
            serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>().take_while(Result::is_ok).count().max(1),
        )?;
        let values = serde_json::Deserializer::from_str(text).into_iter();
        values.collect::<Result<_, _>>().map_err(|error| broken(&error))?
    };

    let mut head = BatchDescription::default();
    let mut raws = raws;
    // Only a batch has the field `tasks`; a task does not.
    if let [one] = raws[..]
        && serde_json::from_str::<BTreeMap<&str, &RawValue>>(one.get()).is_ok_and(|fields| fields.contains_key("tasks"))
    {
        let whole: BatchDocument<'a> = serde_json::from_str(one.get()).map_err(|error| {
            let why = format!("{file}: {}", json_cause(&error, one.get()));
            CliError::new(ExitKind::Usage, "the batch is not valid", why, "correct it; nothing was submitted")
        })?;
        head = BatchDescription { name: whole.name, description: whole.description };
        raws = whole.tasks;
    }
    Ok((head, raws))
}

/// Refuses or names the replacement strings of GNU parallel that would stay as they are.
fn check_strings(args: &BatchSubmitArgs) -> Result<(), CliError> {
    for word in args.argv.iter().chain(&args.files.outs) {
        let why = match left_in(word) {
            Some(left) if left.is_certain && args.files.is_given() => return Err(left.refusal().into()),
            Some(left) => left.notice(),
            None => continue,
        };
        ProgressReporter::stderr().notice(&format!("rc-node: {why}"));
    }
    Ok(())
}
