//! The way of a request: flags become a [`TaskRequest`], which is checked before anything is started or uploaded, and
//! encoded when its files are stored. Tasks that the user writes as JSON stay JSON, see [`SubmitTasks`].

mod flags;
mod object;
mod submit;

pub(crate) use flags::apply_flags;
pub(crate) use object::RawObject;
pub(crate) use submit::SubmitTasks;

use crate::error::{CliError, ExitKind};
use rc_node_model::api::{ExtraRequest, InvalidRequest, TaskRequests, parse_json, parse_tasks, unseen_device};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task::trace::TraceContext;
use rc_node_model::task_types::built_in;
use rc_scheduler::shell_word;
use serde::Serialize;
use serde_json::value::RawValue;

/// The trace that the flags or the environment name. A command that runs as a task finds its own trace in
/// RC_TRACEPARENT. An invalid value is ignored.
pub(crate) fn trace_of(given: Option<TraceContext>) -> Option<TraceContext> {
    let around = || std::env::var("RC_TRACEPARENT").ok()?.parse().ok();
    given.or_else(around)
}

/// An encoded request.
#[derive(Debug)]
pub(crate) struct RequestBody {
    /// JSON text.
    pub(crate) bytes: Vec<u8>,
    /// Whether it is a list of tasks.
    pub(crate) many: bool,
}

/// Validates a task as the node will, except for device names, which only a node knows.
pub(crate) fn check(task: TaskRequest) -> Result<(), CliError> {
    check_at(task, None).map(drop)
}

/// The same for a task or a list of tasks in JSON.
pub(crate) fn check_json(bytes: &[u8]) -> Result<(), CliError> {
    match parse_tasks(bytes).map_err(|error| invalid(&error, ""))? {
        TaskRequests::One(task) => check(*task),
        TaskRequests::Many(tasks) => {
            tasks.into_iter().enumerate().try_for_each(|(index, task)| check_at(task, Some(index)).map(drop))
        }
    }
}

/// `index` is the task's position, if it is in a list.
pub(crate) fn check_at(task: TaskRequest, index: Option<usize>) -> Result<rc_scheduler::NewTask, CliError> {
    let task_type = task.task_type.clone();
    match (task.into_task(&unseen_device), index) {
        (Ok(task), _) => Ok(task),
        (Err(error), None) => Err(invalid(&error, &task_type)),
        (Err(error), Some(index)) => Err(invalid(&error.at(index), &task_type)),
    }
}

fn invalid(error: &InvalidRequest, task_type: &str) -> CliError {
    let hint = match example(task_type) {
        Some(example) if error.field.ends_with("payload") => format!("e.g. {example}"),
        _ => "see `rc-node submit -h`".to_owned(),
    };
    CliError::new(ExitKind::Usage, "the task is not valid", error.to_string(), hint)
}

/// An example of how to submit a task of this type.
fn example(task_type: &str) -> Option<String> {
    if task_type == CommandPayload::TASK_TYPE {
        return Some("rc-node exec -- uname -a".to_owned());
    }
    let (field, value) = built_in(task_type)?.example?;
    let field = format!("{field}={value}");
    Some(format!("rc-node submit {task_type} -p {}", shell_word(&field)))
}

/// The task as it is sent.
pub(crate) fn encode(task: TaskRequest) -> Vec<u8> {
    to_json(&RawObject::from(task))
}

/// Encodes a request, or a part of one.
pub(crate) fn to_json(request: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(request).expect("all keys in a request are strings")
}

/// The same for a task inside another request.
pub(crate) fn to_raw(task: &RawObject) -> Box<RawValue> {
    serde_json::value::to_raw_value(task).expect("all keys in a request are strings")
}

/// Parses a device for the simulation: a JSON object, or `key=value,…` with lists separated by `+`.
pub(crate) fn extra(text: &str) -> Result<ExtraRequest, CliError> {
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
        match serde_json::from_str::<&RawValue>(value) {
            _ if LISTS.contains(key) => object.set(key, value.split('+').collect::<Vec<_>>()),
            Ok(raw) if !["like", "name"].contains(key) || value.starts_with('"') => object.set(key, raw),
            _ => object.set(key, value),
        }
    }
    parse(&to_json(&object))
}
