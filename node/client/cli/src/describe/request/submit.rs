//! The tasks of `submit`, which the user writes as JSON and completes with flags.

use super::flags::trimmed;
use super::{RawObject, RequestBody, check_json, to_json};
use crate::args::SubmitArgs;
use crate::describe::command_files::CommandFiles;
use crate::describe::input::SubmitInput;
use crate::describe::key_values::pair;
use crate::error::CliError;
use crate::prepare::programs::ProgramSupply;
use crate::session::CommandPermission;
use data_encoding::BASE64;
use rc_node_base::parse_error::{json_cause, json_fault};
use rc_node_base::text;
use rc_node_model::api::{TASKS_PER_REQUEST_MAX, is_meant_as_text};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::task::request::TaskRequest;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Longest WebAssembly module in bytes, the same limit as on the devices.
const MODULE_BYTES_MAX: u64 = 16 << 20;

/// The tasks of one `submit`.
#[derive(Debug, Clone)]
pub(crate) struct SubmitTasks {
    tasks: Vec<RawObject>,
    /// Whether they were written as a list.
    pub(crate) many: bool,
}

impl SubmitTasks {
    /// Reads the tasks that the arguments ask for, and checks the files that go with them. Nothing is sent yet.
    pub(crate) fn read(args: &SubmitArgs, input: &SubmitInput) -> Result<(Self, CommandFiles), CliError> {
        let files = open_files(args, input)?;
        if args.task_type.is_none() && args.file.is_none() {
            let hint = "e.g. rc-node submit echo -p message=hi --wait; `rc-node task types` lists the types\n\
                        for a file with one command in each line, run: rc-node batch submit FILE --each-line -- sh -c {}";
            return Err(CliError::usage("a task type or --file is required", hint));
        }

        let mut tasks = Self::parse(input.file.as_deref().unwrap_or("{}"))?;
        let payload = input.payload.as_deref().map(payload).transpose()?;
        let module = args.module.as_deref().map(module).transpose()?;

        for task in &mut tasks.tasks {
            if let Some(task_type) = &args.task_type {
                task.set("task_type", task_type);
            }
            if let Some(payload) = &payload {
                task.set("payload", payload);
            }
            if !args.blobs.is_empty() {
                task.set("blobs", trimmed(&args.blobs));
            }
            set_payload_fields(task, &args.param, module.as_deref())?;
            task.apply_flags(&args.task)?;
        }
        Ok((tasks, files))
    }

    /// The task that `exec` has built for a program.
    pub(crate) fn of_program(task: TaskRequest, args: &SubmitArgs) -> Self {
        let mut task = RawObject::from(task);
        if !args.blobs.is_empty() {
            task.set("blobs", trimmed(&args.blobs));
        }
        Self { tasks: vec![task], many: false }
    }

    fn parse(text: &str) -> Result<Self, CliError> {
        if !text.trim_start().starts_with('[') {
            let example = r#"{"task_type": "echo", "payload": {"message": "hi"}}"#;
            return Ok(Self { tasks: vec![RawObject::parse("the file", text, example)?], many: false });
        }

        let count = serde_json::from_str::<Vec<IgnoredAny>>(text).map_or(0, |tasks| tasks.len());
        if count > TASKS_PER_REQUEST_MAX {
            let why = format!("the file has {count} tasks; the limit is {TASKS_PER_REQUEST_MAX}");
            return Err(CliError::usage(why, "submit them as a batch: rc-node batch submit FILE"));
        }

        let tasks = serde_json::from_str(text).map_err(|error| {
            let cause = json_cause(&error, text);
            let (line, _) = text::place_of(&error, text);
            CliError::usage(format!("the file is not a JSON list of tasks: line {line}: {cause}"), "")
        })?;
        Ok(Self { tasks, many: true })
    }

    /// Validates the tasks as the node will, and returns them with placeholders for the files that are not stored yet.
    pub(crate) fn checked_draft(&self, files: &CommandFiles) -> Result<Self, CliError> {
        let draft = self.clone().with_files(files)?;
        check_json(&draft.body().bytes)?;
        Ok(draft)
    }

    /// Gives the commands the programs that they need. `draft` has them with their files.
    pub(crate) async fn supply_programs(&mut self, draft: &Self, supply: ProgramSupply<'_>) -> Result<(), CliError> {
        let added = supply.for_request(&draft.body().bytes).await;
        self.tasks.iter_mut().try_for_each(|task| task.add_software(&added))
    }

    /// Adds the files to the payload of each task.
    pub(crate) fn with_files(mut self, files: &CommandFiles) -> Result<Self, CliError> {
        if files.spec.is_empty() {
            return Ok(self);
        }

        for task in &mut self.tasks {
            if !is_command(task) {
                let what =
                    "--here, --in, --data, --out, --stdin, --env and --with only work with tasks of type `command`";
                return Err(CliError::usage(what, ""));
            }

            let mut fields = task.take("payload")?;
            let given = to_json(&fields);
            let mut command = CommandPayload::decode(&given);
            files.fill(&mut command, task.0.contains_key("idempotency_key"));

            // Unknown fields stay, so that the check names them.
            let filled: RawObject = serde_json::from_slice(&to_json(&command)).map_err(unreadable)?;
            fields.0.extend(filled.0);
            task.set("payload", fields);
        }
        Ok(self)
    }

    /// Makes each task depend on these tasks, too, and checks the results that its payload uses.
    pub(crate) fn with_after(mut self, ids: &[String]) -> Result<Self, CliError> {
        if ids.is_empty() {
            return Ok(self);
        }

        for task in &mut self.tasks {
            let mut after: Vec<String> = match task.0.get("after") {
                Some(raw) => serde_json::from_str(raw.get()).map_err(unreadable)?,
                None => Vec::new(),
            };
            after.extend_from_slice(ids);
            task.set("after", after);
        }

        check_json(&self.body().bytes)?;
        Ok(self)
    }

    /// The permission that a node in this process needs to run these tasks.
    pub(crate) fn command_permission(&self) -> CommandPermission {
        if self.tasks.iter().any(is_command) { CommandPermission::Needed } else { CommandPermission::NotNeeded }
    }

    /// The task, unless there is a list.
    pub(crate) fn single(&self) -> Option<&RawObject> {
        if self.many { None } else { self.tasks.first() }
    }

    /// The payload, if it is a single command.
    pub(crate) fn command(&self) -> Option<CommandPayload<'_>> {
        let task = self.single().filter(|task| is_command(task))?;
        Some(CommandPayload::decode(task.0.get("payload")?.get().as_bytes()))
    }

    /// See [`CommandFiles::preview`]. Other requests are shown as JSON.
    pub(crate) fn preview(&self, files: &CommandFiles) -> String {
        match self.command() {
            Some(payload) => files.preview(&payload),
            None => format!("{}\n{}", String::from_utf8_lossy(&self.body().bytes), files.stager.describe()),
        }
    }

    pub(crate) fn body(&self) -> RequestBody {
        let bytes = self.single().map_or_else(|| to_json(&self.tasks), to_json);
        RequestBody { bytes, many: self.many }
    }
}

fn is_command(task: &RawObject) -> bool {
    task.string("task_type").as_deref() == Some(CommandPayload::TASK_TYPE)
}

fn unreadable(error: serde_json::Error) -> CliError {
    CliError::usage(error.to_string(), "")
}

/// Checks the files that the flags of `submit` name.
fn open_files(args: &SubmitArgs, input: &SubmitInput) -> Result<CommandFiles, CliError> {
    let is_keyed = args.task.idempotency_key.is_some();
    let has_own_key = input.file.as_ref().is_some_and(|text| text.contains("\"idempotency_key\""));
    let naming = args.files.naming(&[input.file.as_slice(), input.payload.as_slice(), &args.param].concat());
    CommandFiles::open(&args.files, naming, is_keyed || has_own_key)
}

/// Sets the fields of `-p` and `--module`.
fn set_payload_fields(task: &mut RawObject, params: &[String], module: Option<&str>) -> Result<(), CliError> {
    if params.is_empty() && module.is_none() {
        return Ok(());
    }

    let task_type = task.string("task_type").unwrap_or_default();
    let mut fields = task.take("payload")?;
    for param in params {
        let (key, value) = pair("-p", param)?;
        match serde_json::from_str::<&RawValue>(value) {
            Ok(raw) if !is_meant_as_text(&task_type, key, raw.get()) => fields.set(key, raw),
            _ => fields.set(key, value),
        }
    }
    if let Some(module) = module {
        fields.set("module", module);
    }

    task.set("payload", fields);
    Ok(())
}

fn payload(text: &str) -> Result<&RawValue, CliError> {
    serde_json::from_str(text).map_err(|error| {
        CliError::usage(
            format!("the payload {}", json_fault(&error, text)),
            "write text with quotes, --payload '\"hi\"', or set fields with -p key=value",
        )
    })
}

/// Reads a WebAssembly module and encodes it for a payload.
fn module(path: &Path) -> Result<String, CliError> {
    let name = path.display().to_string();
    let unread = |error| CliError::file("read", &name, &error);
    let mut bytes = Vec::new();
    File::open(path).and_then(|file| file.take(MODULE_BYTES_MAX + 1).read_to_end(&mut bytes)).map_err(unread)?;
    if bytes.len() as u64 > MODULE_BYTES_MAX {
        return Err(CliError::usage(
            format!("{name} is longer than {MODULE_BYTES_MAX} bytes"),
            "make a smaller module",
        ));
    }
    if !bytes.starts_with(b"\0asm") {
        let hint = "compile the module first, e.g. cargo build --target wasm32-wasip1, or wat2wasm FILE";
        return Err(CliError::usage(format!("{name} is not a WebAssembly module"), hint));
    }
    Ok(BASE64.encode(&bytes))
}
