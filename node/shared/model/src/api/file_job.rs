//! Turns a shell line and uploaded files into tasks, for clients that have no directory, such as a phone's browser.
//!
//! The line `magick {} small/{/}` and two files that are both called `image.jpg` become two tasks. They get `image.jpg`
//! and `image-2.jpg`, find an empty directory `small`, and return every file that they write. A line without
//! [replacement strings](crate::command::replacement) becomes one task that gets all files.

use super::{AcceptedView, BatchAccepted, BatchHead, InvalidRequest, TASKS_PER_REQUEST_MAX, TaskRequest, TaskRequests};
use super::{parse_tasks, unseen_device};
use crate::command::map_error::MapError;
use crate::command::payload::{CommandFile, CommandPayload};
use crate::command::replacement::FileNamePart;
use crate::command::template::CommandTemplate;
use crate::json::lazy_field::LazyField;
use crate::task::request::head::DESCRIPTION_BYTES_MAX;
use crate::task::request::number::count;
use crate::task::request::or_default;
use crate::task_types::command::path_below;
use crate::task_types::folder::ALL_CHANGES;
use rc_node_base::file_details::{BytePath, FileDetails, SINGLE_FILES_MAX};
use rc_node_guess::shell::ShellLine;
use rc_node_guess::words::files::CommandWords;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use std::collections::{BTreeSet, HashMap};

/// Longest name of a file, bytes. File systems allow 255, and a number or an extension may be added.
const NAME_BYTES_MAX: usize = 240;
/// Most bytes of the payloads of all tasks together. Each task repeats the line.
const PAYLOADS_BYTES_MAX: usize = 64 << 20;

/// A file that a client has uploaded.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct UploadedFile {
    /// Its name, without a directory. Several files may have the same name.
    pub name: String,
    /// The hash of its content.
    pub blob: String,
}

impl UploadedFile {
    /// The file with this name whose content is in this blob.
    pub const fn new(name: String, blob: String) -> Self {
        Self { name, blob }
    }
}

/// A shell line to run with uploaded files.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FileJobRequest {
    /// A task of the type `command`, with the line in `payload.command`. Without `out`, it returns all files that it writes.
    #[cfg_attr(test, schemars(with = "TaskRequest"))]
    pub task: Box<RawValue>,
    /// If the line has a replacement string such as `{}`, it runs once for each of these files.
    #[serde(default, deserialize_with = "or_default")]
    pub files: Vec<UploadedFile>,
}

/// The answer to a line with files: a batch if the line runs for each file, and otherwise a task.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum FileJobAccepted {
    Batch(Box<BatchAccepted>),
    Task(Box<AcceptedView>),
}

/// The work that a [`FileJobRequest`] stands for.
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum FileJob {
    EachFile(BatchHead, Vec<TaskRequest>),
    OneTask(Box<TaskRequest>),
}

impl FileJobRequest {
    /// Checks the request, and creates its tasks.
    ///
    /// # Errors
    /// Names the field, and says what is accepted.
    pub fn into_job(self) -> Result<FileJob, InvalidRequest> {
        let TaskRequests::One(mut task) = parse_tasks(self.task.get().as_bytes())? else {
            return Err(InvalidRequest::new("task", "is a list"));
        };
        task.as_ref().clone().into_task(&unseen_device)?;

        let typed = script_of(&task)?;
        // Without files, `{}` can only be meant for a program such as `find`.
        let line = if self.files.is_empty() { FileLine::once(&typed) } else { FileLine::read(&typed)? };
        let mut payload = CommandPayload::decode(task.payload.get().as_bytes());
        payload.command.set(line.script());
        task.payload = payload.encode();

        let mut tasks = line.tasks(&task, &self.files)?;
        if line.for_each_file.is_none() {
            return Ok(FileJob::OneTask(Box::new(tasks.remove(0))));
        }

        let description = typed[..typed.floor_char_boundary(DESCRIPTION_BYTES_MAX)].to_owned();
        Ok(FileJob::EachFile(BatchHead::new(task.name, Some(description), false)?, tasks))
    }
}

/// The shell line of a task.
fn script_of(task: &TaskRequest) -> Result<String, InvalidRequest> {
    match CommandPayload::decode(task.payload.get().as_bytes()).command.read() {
        Some(line) if task.task_type == CommandPayload::TASK_TYPE => Ok(line),
        _ => Err(InvalidRequest::new("task", "must have the type `command`, and a shell line in `payload.command`")),
    }
}

/// A shell line that gets files.
#[derive(Debug)]
pub(super) struct FileLine {
    typed: String,
    /// `None` if the line runs once, with all files.
    for_each_file: Option<CommandTemplate>,
}

impl FileLine {
    fn once(typed: &str) -> Self {
        Self { typed: typed.to_owned(), for_each_file: None }
    }

    /// Reads a line by the rules of `map`, but adds no `{}` to it.
    pub(super) fn read(typed: &str) -> Result<Self, InvalidRequest> {
        if ShellLine::read(typed, |at, _| FileNamePart::at(&typed[at..])).placeholders.is_empty() {
            return Ok(Self::once(typed));
        }

        let template = CommandTemplate::read(typed, 0).map_err(|error| match error {
            MapError::Usage { what, hint, .. } => InvalidRequest::new("command", format!("{what}; {hint}")),
            error @ MapError::File { .. } => InvalidRequest::new("command", error.to_string()),
        })?;
        Ok(Self { typed: typed.to_owned(), for_each_file: Some(template) })
    }

    /// The line with variables of the shell in place of its replacement strings. It is the same for all files.
    pub(super) fn script(&self) -> String {
        match &self.for_each_file {
            Some(template) => template.script_parts(&[Vec::new()], 1).1,
            None => self.typed.clone(),
        }
    }

    /// The tasks for these files; at least one, unless the line runs for each of none. The command of `task` is the
    /// [script](Self::script), with the variables of a template filled in.
    pub(super) fn tasks(&self, task: &TaskRequest, files: &[UploadedFile]) -> Result<Vec<TaskRequest>, InvalidRequest> {
        let Some(template) = &self.for_each_file else {
            count("files", files.len(), SINGLE_FILES_MAX)?;
            return Ok(vec![TaskRequest { payload: payload_with(task, self.inputs(files)?).encode(), ..task.clone() }]);
        };

        count("files", files.len(), TASKS_PER_REQUEST_MAX.min(PAYLOADS_BYTES_MAX / task.payload.get().len()))?;
        let script = script_of(task)?;
        let tasks = (1..).zip(self.inputs(files)?).map(|(number, file)| {
            let name = file.path.clone();
            let names = [name.as_bytes().to_vec()];
            let mut payload = payload_with(task, vec![file]);
            set_script(&mut payload, template, template.script_parts(&names, number).0 + &script);
            add_directories(&mut payload, self.directories(template, &name, number));

            // With `parameters`, a table of results shows no payloads.
            let metadata = task.metadata.clone().or_else(|| to_raw_value(&json!({ "parameters": {} })).ok());
            TaskRequest { payload: payload.encode(), name: Some(name), metadata, ..task.clone() }
        });
        Ok(tasks.collect())
    }

    /// The entries for `in`, each with a name of its own.
    fn inputs(&self, files: &[UploadedFile]) -> Result<Vec<CommandFile>, InvalidRequest> {
        let has_pattern = ShellLine::plain(&self.typed).words.iter().any(|word| word.is_pattern);
        let mut names = Vec::new();
        for (index, UploadedFile { name, .. }) in files.iter().enumerate() {
            if ["", ".", ".."].contains(&name.as_str()) || name.len() > NAME_BYTES_MAX {
                let why = format!("must be the name of a file, of at most {NAME_BYTES_MAX} bytes");
                return Err(InvalidRequest::new(format!("files[{index}].name"), why));
            }

            let mut name = name.replace(|c: char| c.is_control() || c == '/' || c == '\\', "_");
            // `*` would give a program this name as an option.
            if has_pattern && name.starts_with('-') {
                name.replace_range(..1, "_");
            }
            names.push(name);
        }

        let entry = |(file, path): (&UploadedFile, String)| CommandFile {
            blob: file.blob.clone(),
            bytes: None,
            directory: None,
            executable: None,
            path,
        };
        Ok(files.iter().zip(distinct(names)).map(entry).collect())
    }

    /// The directories that the line names together with its file, such as `small` in `small/{/}`. The user of `map`
    /// creates these beforehand. A line with `mkdir` gets none, because `mkdir` fails for a directory that exists.
    fn directories(&self, template: &CommandTemplate, name: &str, number: u64) -> BTreeSet<String> {
        let mut directories = BTreeSet::new();
        if CommandWords::of_line(&self.typed).made_directories().next().is_some() {
            return directories;
        }

        for mention in template.mentions(&[name.into()], number).into_iter().filter(|mention| !mention.is_common) {
            let path = String::from_utf8_lossy(&mention.path);
            let path = path.trim_start_matches("./");
            if path_below(path.as_bytes()).is_some() && path.split('/').next() != Some(name) {
                directories.extend(path.match_indices('/').map(|(slash, _)| path[..slash].to_owned()));
            }
        }
        directories.retain(|directory| !directory.ends_with(['/', ':']));
        directories
    }
}

/// The payload of a task with further inputs. Unless it names its results, they are all files that it writes.
fn payload_with(task: &TaskRequest, inputs: Vec<CommandFile>) -> CommandPayload<'_> {
    let mut payload = CommandPayload::decode(task.payload.get().as_bytes());
    if !inputs.is_empty() {
        let own = payload.files.clone().read().unwrap_or_default();
        payload.files.set([own, inputs].concat());
    }

    if payload.out.is_unset() {
        payload.out.set(vec![ALL_CHANGES.to_owned()]);
        payload.out_changed.set(true);
    }
    payload
}

fn set_script(payload: &mut CommandPayload<'_>, template: &CommandTemplate, script: String) {
    if template.needs_bash() {
        payload.command = LazyField::Unset;
        payload.shell = LazyField::Unset;
        payload.argv.set(vec!["bash".to_owned(), "-c".to_owned(), script]);
    } else {
        payload.command.set(script);
    }
}

fn add_directories(payload: &mut CommandPayload<'_>, directories: BTreeSet<String>) {
    if directories.is_empty() {
        return;
    }

    let mut details = payload.details();
    let entry = |path: String| FileDetails { path: Some(BytePath(path.into_bytes())), ..FileDetails::default() };
    details.directories.extend(directories.into_iter().map(entry));
    payload.set_details(&details);
}

/// Numbers the repetitions of a name, as in `image-2.jpg`. Case does not count, because some file systems ignore it.
fn distinct(mut names: Vec<String>) -> Vec<String> {
    let mut taken: BTreeSet<_> = names.iter().map(|name| name.to_lowercase()).collect();
    let mut last_numbers = HashMap::<String, usize>::new();
    for name in &mut names {
        let number = last_numbers.entry(name.to_lowercase()).or_default();
        *number += 1;
        if *number == 1 {
            continue;
        }

        let (stem, extension) = name.split_at(name.rfind('.').filter(|dot| *dot > 0).unwrap_or(name.len()));
        while !taken.insert(format!("{stem}-{number}{extension}").to_lowercase()) {
            *number += 1;
        }
        *name = format!("{stem}-{number}{extension}");
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::parse_json;
    use serde_json::Value;

    fn job(payload: &Value, names: &[&str]) -> Result<FileJob, InvalidRequest> {
        let files: Vec<_> = names.iter().map(|name| json!({ "name": name, "blob": "0".repeat(64) })).collect();
        let request = json!({ "task": { "task_type": "command", "payload": payload }, "files": files });
        parse_json::<FileJobRequest>(request.to_string().as_bytes())?.into_job()
    }

    fn payloads(line: &str, names: &[&str]) -> Vec<Value> {
        let tasks = match job(&json!({ "command": line }), names).unwrap() {
            FileJob::EachFile(_, tasks) => tasks,
            FileJob::OneTask(task) => vec![*task],
        };
        tasks.iter().map(|task| serde_json::from_str(task.payload.get()).unwrap()).collect()
    }

    /// The paths of the inputs of each task.
    fn inputs(line: &str, names: &[&str]) -> Value {
        let paths = |payload: &Value| payload["in"].as_array().unwrap().iter().map(|it| it["path"].clone()).collect();
        Value::Array(payloads(line, names).iter().map(paths).collect())
    }

    #[test]
    fn every_file_gets_a_name_of_its_own_in_the_work_directory() {
        let names = ["a.jpg", "A.jpg", "a-2.jpg", "a.jpg", "../b\n", "-c"];
        let expected = json!([["a.jpg"], ["A-3.jpg"], ["a-2.jpg"], ["a-4.jpg"], [".._b_"], ["-c"]]);
        assert_eq!(inputs("wc {}", &names), expected);
        assert_eq!(inputs("tar cf all.tar *", &["a", "a", "--help"]), json!([["a", "a-2", "_-help"]]));

        for name in ["", "..", &"a".repeat(NAME_BYTES_MAX + 1)] {
            assert_eq!(job(&json!({ "command": "wc {}" }), &["a", name]).err().unwrap().field, "files[1].name");
        }
    }

    #[test]
    fn a_line_without_files_or_replacement_strings_stays_as_it_is() {
        for (line, names) in [("find . -exec wc {} +", &[][..]), ("echo {2} ${#} {%}", &["a"])] {
            assert_eq!(payloads(line, names)[0]["command"], line);
        }
    }

    #[test]
    fn the_directories_around_a_result_are_created() {
        let directories = |line| {
            let payload = payloads(line, &["a.pdf"])[0].to_string();
            let all = CommandPayload::decode(payload.as_bytes()).details().directories;
            Vec::from_iter(all.into_iter().map(|directory| directory.path.unwrap().to_string()))
        };
        assert_eq!(directories("split {} ./out/{.}/page other/x /tmp/{} ../{} {}/x"), ["out", "out/a"]);
        assert!(directories("mkdir small && cp {} small/{}").is_empty());
    }

    #[test]
    fn the_rules_of_map_hold() {
        assert_eq!(payloads("cmp {} <(sort {})", &["a"])[0]["argv"][0], "bash");
        let refused = job(&json!({ "command": "sh -c 'wc {}'" }), &["a"]).err().unwrap();
        assert!(refused.message.contains("could run as commands"), "{refused}");
    }
}
