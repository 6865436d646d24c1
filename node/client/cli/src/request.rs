//! Builds a request from a file, a payload and flags, and validates it before anything is sent or started.

mod flags;

use super::args::{SubmitArgs, TaskFlags};
use super::command_files::CommandFiles;
use super::error::{CliError, ExitKind};
use super::input::SubmitInput;
use super::key_values::pair;
use data_encoding::BASE64;
use flags::trimmed;
use rc_node_base::pairs::OrderedFields;
use rc_node_base::parse_error::{json_cause, json_fault};
use rc_node_base::text;
use rc_node_base::units::parse_duration;
use rc_node_model::api::{
    ExtraRequest, InvalidRequest, TASKS_PER_REQUEST_MAX, TaskRequests, is_meant_as_text, parse_json, parse_tasks,
    unseen_device,
};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::request::TaskRequest;
use rc_node_model::task_types::built_in;
use rc_node_model::trace::TraceContext;
use rc_scheduler::shell_word;
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Longest WebAssembly module in bytes, the same limit as on the devices.
const MODULE_BYTES_MAX: u64 = 16 << 20;

type RawJson = Box<RawValue>;

/// A JSON object that keeps its values as they were written, so that no number loses digits.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(transparent)]
pub(super) struct RawObject(BTreeMap<String, RawJson>);

impl<'de> Deserialize<'de> for RawObject {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut fields = BTreeMap::new();
        for (name, value) in OrderedFields::deserialize(deserializer)?.0 {
            if fields.insert(name.clone().into_owned(), value.to_owned()).is_some() {
                return Err(D::Error::custom(format!("has the field `{name}` twice")));
            }
        }
        Ok(Self(fields))
    }
}

impl RawObject {
    /// The object as JSON, without any check.
    pub(super) fn encode(&self) -> Result<Vec<u8>, CliError> {
        serde_json::to_vec(&self.0).map_err(|error| CliError::usage(error.to_string(), ""))
    }

    /// The fields of a request or a payload.
    pub(super) fn of(value: &impl Serialize) -> Result<Self, CliError> {
        let object = serde_json::to_string(value).and_then(|json| serde_json::from_str(&json));
        object.map_err(|error| CliError::usage(error.to_string(), ""))
    }

    /// `example` is an object that would be accepted.
    fn parse(what: &str, text: &str, example: &str) -> Result<Self, CliError> {
        serde_json::from_str(text).map_err(|error| {
            CliError::usage(format!("{what} {}", json_fault(&error, text)), format!("write e.g. {example}"))
        })
    }

    pub(super) fn set(&mut self, key: &str, value: impl Serialize) -> Result<(), CliError> {
        let raw = to_raw_value(&value).map_err(|error| CliError::usage(format!("{key}: {error}"), String::new()))?;
        self.0.insert(key.to_owned(), raw);
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn unset(&mut self, key: &str) {
        self.0.remove(key);
    }

    fn set_some(&mut self, key: &str, value: Option<impl Serialize>) -> Result<(), CliError> {
        value.map_or(Ok(()), |value| self.set(key, value))
    }

    fn set_list(&mut self, key: &str, values: &[String]) -> Result<(), CliError> {
        self.set_some(key, (!values.is_empty()).then(|| trimmed(values)))
    }

    /// Sets the fields for which there is a flag. Without their flags, fields keep their values.
    fn set_given(&mut self, flags: &impl Serialize) -> Result<(), CliError> {
        let flags = serde_json::to_value(flags).map_err(|error| CliError::usage(error.to_string(), ""))?;
        for (name, value) in flags.as_object().into_iter().flatten() {
            match value {
                Value::Null | Value::Bool(false) => {}
                Value::Array(words) => {
                    let words: Vec<_> = words.iter().filter_map(Value::as_str).map(str::to_owned).collect();
                    self.set_list(name, &words)?;
                }
                value => self.set(name, value)?,
            }
        }
        Ok(())
    }

    /// Removes and returns the object at `key`, for changes before [`Self::put`].
    fn take(&mut self, key: &str) -> Result<Self, CliError> {
        match self.0.remove(key) {
            Some(raw) => Self::parse(&format!("`{key}`"), raw.get(), "'{\"message\": \"hi\"}'"),
            None => Ok(Self::default()),
        }
    }

    fn put(&mut self, key: &str, object: Self) -> Result<(), CliError> {
        self.set_some(key, (!object.0.is_empty()).then_some(&object.0))
    }

    pub(super) fn add_label(&mut self, name: &str, value: &str) -> Result<(), CliError> {
        let mut labels = self.take("labels")?;
        labels.set(name, value)?;
        self.put("labels", labels)
    }

    /// Applies the flags, which override existing fields.
    pub(super) fn apply(&mut self, flags: &TaskFlags) -> Result<(), CliError> {
        let mut given = Self::of(&flags::request(flags)?)?;
        given.unset("task_type");
        given.unset("payload");
        for group in ["labels", "requirements", "sandbox", "retry"] {
            let mut fields = self.take(group)?;
            fields.0.extend(given.take(group)?.0);
            if group == "requirements" {
                fields.set_given(&flags.requirements)?;
                if flags.max_retries.is_some() {
                    // The flag replaces the value in either place.
                    fields.unset("max_retries");
                }
            }
            self.put(group, fields)?;
        }
        self.0.extend(given.0);
        Ok(())
    }
}

/// The trace that the flags or the environment name. A command that runs as a task finds its own trace in
/// RC_TRACEPARENT. An invalid value is ignored.
pub(super) fn trace_of(given: Option<TraceContext>) -> Option<TraceContext> {
    let around = || std::env::var("RC_TRACEPARENT").ok()?.parse().ok();
    given.or_else(around)
}

/// A validated request.
#[derive(Debug)]
pub(super) struct RequestBody {
    /// JSON text.
    pub(super) bytes: Vec<u8>,
    /// Whether it is a list of tasks.
    pub(super) many: bool,
    /// Whether any task is a `command`, which a device runs only if its owner allows it.
    pub(super) needs_command: bool,
}

/// Parses a device for the simulation: a JSON object, or `key=value,…` with lists separated by `+`.
pub(super) fn extra(text: &str) -> Result<ExtraRequest, CliError> {
    let hint = "write e.g. --add like=nas or --add cpu_cores=8,memory_gb=16,max_concurrent_tasks=8,tags=ssd+fast";
    let invalid = |error: String| CliError::usage(format!("--add {text}: {error}"), hint);
    let parse = |json: &[u8]| parse_json(json).map_err(|error| invalid(error.to_string()));
    if text.trim_start().starts_with('{') {
        return parse(text.as_bytes());
    }
    const LISTS: [&str; 4] = ["tags", "sensors", "task_types", "permissions"];
    let mut pairs: Vec<(&str, String)> = Vec::new();
    for part in text.split(',') {
        match (part.split_once('='), pairs.last_mut()) {
            (Some((key, value)), _) => pairs.push((key.trim(), value.to_owned())),
            // A name or a number with a comma.
            (None, Some((key, value))) if !LISTS.contains(key) => value.extend([",", part]),
            (None, _) => return Err(invalid(format!("{part:?} has no `=`"))),
        }
    }
    let mut object = RawObject::default();
    for (key, value) in &pairs {
        match serde_json::from_str::<RawJson>(value) {
            _ if LISTS.contains(key) => object.set(key, value.split('+').collect::<Vec<_>>())?,
            Ok(raw) if !["like", "name"].contains(key) || value.starts_with('"') => object.set(key, raw)?,
            _ => object.set(key, value)?,
        }
    }
    parse(&serde_json::to_vec(&object).map_err(|error| invalid(error.to_string()))?)
}

/// Checks the files that the flags of `submit` name.
pub(super) fn files_of(args: &SubmitArgs, input: &SubmitInput) -> Result<CommandFiles, CliError> {
    let is_keyed = args.task.idempotency_key.is_some();
    let has_own_key = input.file.as_ref().is_some_and(|text| text.contains("\"idempotency_key\""));
    let naming = args
        .files
        .naming(&[input.file.as_slice(), input.payload.as_slice(), &args.param].concat(), is_keyed || has_own_key);

    let mut files = CommandFiles::open(&args.files, naming)?;
    files.stager.options.is_keyed = is_keyed;
    Ok(files)
}

impl RequestBody {
    /// The payload, if it is a single command.
    pub(super) fn command(&self) -> Option<CommandPayload<'_>> {
        let fields: BTreeMap<&str, &RawValue> =
            serde_json::from_slice(&self.bytes).ok().filter(|_| self.needs_command)?;
        Some(CommandPayload::decode(fields.get("payload")?.get().as_bytes()))
    }

    /// See [`CommandFiles::preview`]. Other requests are shown as JSON.
    pub(super) fn preview(&self, files: &CommandFiles) -> String {
        let json = || format!("{}\n{}", String::from_utf8_lossy(&self.bytes), files.stager.describe());
        self.command().map_or_else(json, |payload| files.preview(&payload))
    }
}

/// Builds the request that the flags of `submit` ask for.
pub(super) fn of_submit(args: &SubmitArgs, input: &SubmitInput, files: &CommandFiles) -> Result<RequestBody, CliError> {
    if args.wait == Some(None)
        && let [time] = &args.more[..]
        && parse_duration(time).is_ok()
    {
        return Err(CliError::usage(format!("unexpected {time:?} after --wait"), format!("write --wait={time}")));
    }
    match (&args.task_type, &args.file) {
        (None, None) => {
            let hint = "e.g. rc-node submit echo -p message=hi --wait; `rc-node task types` lists the types";
            return Err(CliError::usage("a task type or --file is required", hint));
        }
        (Some(task_type), _) if !args.more.is_empty() => return Err(by_name(task_type, &args.more)),
        _ => {}
    }
    let text = input.file.as_deref().unwrap_or("{}");
    let many = text.trim_start().starts_with('[');
    let mut tasks: Vec<RawObject> = if many {
        let count = serde_json::from_str::<Vec<IgnoredAny>>(text).map_or(0, |tasks| tasks.len());
        if count > TASKS_PER_REQUEST_MAX {
            let why = format!("the file has {count} tasks; the limit is {TASKS_PER_REQUEST_MAX}");
            return Err(CliError::usage(why, "submit them as a batch: rc-node batch submit FILE"));
        }
        serde_json::from_str(text).map_err(|error| {
            let (cause, (line, _)) = (json_cause(&error, text), text::place_of(&error, text));
            CliError::usage(format!("the file is not a JSON list of tasks: line {line}: {cause}"), "")
        })?
    } else {
        let example = r#"{"task_type": "echo", "payload": {"message": "hi"}}"#;
        vec![RawObject::parse("the file", text, example)?]
    };
    let payload = input.payload.as_deref().map(payload).transpose()?;
    let module = args.module.as_deref().map(module).transpose()?;
    for task in &mut tasks {
        task.set_some("task_type", args.task_type.as_ref())?;
        task.set_some("payload", payload.as_ref())?;
        task.set_list("blobs", &args.blobs)?;
        if !args.param.is_empty() {
            let task_type = task.0.get("task_type").and_then(|word| serde_json::from_str(word.get()).ok());
            let task_type: String = task_type.unwrap_or_default();
            let mut object = task.take("payload")?;
            for param in &args.param {
                let (key, value) = pair("-p", param)?;
                match serde_json::from_str::<RawJson>(value) {
                    Ok(raw) if !is_meant_as_text(&task_type, key, raw.get()) => object.set(key, raw)?,
                    _ => object.set(key, value)?,
                }
            }
            task.set("payload", &object.0)?;
        }
        if let Some(module) = &module {
            let mut object = task.take("payload")?;
            object.set("module", module)?;
            task.set("payload", &object.0)?;
        }
        if !files.spec.is_empty() {
            if task.0.get("task_type").is_none_or(|word| word.get() != "\"command\"") {
                return Err(CliError::usage(
                    "--in, --data, --out, --stdin, --env and --with only work with tasks of type `command`",
                    "",
                ));
            }
            let mut object = task.take("payload")?;
            let given = serde_json::to_vec(&object).map_err(|error| CliError::usage(error.to_string(), ""))?;
            let mut command = CommandPayload::decode(&given);
            files.fill(&mut command, args.task.idempotency_key.is_some() || task.0.contains_key("idempotency_key"));
            // Unknown fields stay, so that the check names them.
            object.0.extend(RawObject::of(&command)?.0);
            task.set("payload", &object.0)?;
        }
        task.apply(&args.task)?;
    }
    let bytes = if many { serde_json::to_vec(&tasks) } else { serde_json::to_vec(&tasks.first()) };
    check(bytes.map_err(|error| CliError::usage(error.to_string(), ""))?)
}

/// An example of how to submit a task of this type; `typed` replaces its value.
fn example(task_type: &str, typed: Option<&str>) -> Option<String> {
    if task_type == CommandPayload::TASK_TYPE {
        return Some(format!("rc-node exec -- {}", typed.unwrap_or("uname -a")));
    }
    let (field, value) = built_in(task_type)?.example?;
    let field = format!("{field}={}", typed.unwrap_or(value));
    Some(format!("rc-node submit {task_type} -p {}", shell_word(&field)))
}

/// The error for input after the task type, which has to be given by name.
fn by_name(task_type: &str, more: &[String]) -> CliError {
    let typed = more.join(" ");
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    // `a==b` is an expression.
    let is_field =
        |word: &String| word.split_once('=').is_some_and(|(name, value)| is_name(name) && !value.starts_with('='));
    let hint = if more.iter().all(is_field) && task_type != CommandPayload::TASK_TYPE {
        let fields: Vec<_> = more.iter().map(|field| format!("-p {}", shell_word(field))).collect();
        format!("rc-node submit {task_type} {}", fields.join(" "))
    } else if typed.starts_with('{') {
        format!("rc-node submit {task_type} --payload {}", shell_word(&typed))
    } else {
        example(task_type, Some(&typed)).unwrap_or_else(|| {
            format!(
                "rc-node submit {task_type} -p FIELD=VALUE; for a program: rc-node exec --detach -- {task_type} {typed}"
            )
        })
    };
    CliError::usage(format!("unexpected {typed:?} after the task type"), hint)
}

/// Adds dependencies on these tasks to every task of the request.
pub(super) fn with_after(body: RequestBody, ids: &[String]) -> Result<RequestBody, CliError> {
    if ids.is_empty() {
        return Ok(body);
    }
    let broken = |error: serde_json::Error| CliError::usage(error.to_string(), "");
    let mut tasks: Vec<RawObject> = if body.many {
        serde_json::from_slice(&body.bytes).map_err(broken)?
    } else {
        vec![serde_json::from_slice(&body.bytes).map_err(broken)?]
    };
    for task in &mut tasks {
        let mut after: Vec<String> = match task.0.get("after") {
            Some(raw) => serde_json::from_str(raw.get()).map_err(broken)?,
            None => Vec::new(),
        };
        after.extend(ids.iter().cloned());
        task.set("after", after)?;
    }
    check(if body.many { serde_json::to_vec(&tasks) } else { serde_json::to_vec(&tasks.first()) }.map_err(broken)?)
}

/// The fields of a task, with the flags applied.
pub(super) fn with_flags(task: &TaskRequest, flags: &TaskFlags) -> Result<RawObject, CliError> {
    let mut object = RawObject::of(task)?;
    object.apply(flags).map(|()| object)
}

/// Builds a request from the fields of one task.
pub(super) fn of_object(object: &RawObject) -> Result<RequestBody, CliError> {
    check(object.encode()?)
}

/// Validates the request as the node will, except for device names, which only a node knows.
pub(super) fn check(bytes: Vec<u8>) -> Result<RequestBody, CliError> {
    let invalid = |error: InvalidRequest, task_type: &str| {
        let of_payload = error.field.ends_with("payload").then(|| example(task_type, None)).flatten();
        let hint = of_payload.map_or("see `rc-node submit --help`".to_owned(), |example| format!("e.g. {example}"));
        CliError::new(ExitKind::Usage, "the task is not valid", error.to_string(), hint)
    };
    let (tasks, many) = match parse_tasks(&bytes).map_err(|error| invalid(error, ""))? {
        TaskRequests::One(task) => (vec![*task], false),
        TaskRequests::Many(tasks) => (tasks, true),
    };
    let mut needs_command = false;
    for (index, task) in tasks.into_iter().enumerate() {
        let task_type = task.task_type().to_owned();
        let place = |error: InvalidRequest| invalid(if many { error.at(index) } else { error }, &task_type);
        let task = task.into_task(&unseen_device).map_err(place)?;
        needs_command |= task.spec.task_type == CommandPayload::TASK_TYPE;
    }
    Ok(RequestBody { bytes, many, needs_command })
}

fn payload(text: &str) -> Result<RawJson, CliError> {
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
