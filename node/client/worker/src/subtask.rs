//! Submits the subtasks of a handler and waits for them. Checks none of their options: the node does.

use crate::handler::{describe, read_json};
use crate::pipes::WorkerMessage;
use crate::{CallError, TaskContext};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use std::collections::VecDeque;

const KEY_FIELD: &str = "idempotency_key";
/// Limit on the subtasks whose results have not been read: enough to keep a hundred devices busy.
const TASKS_AHEAD_MAX: usize = 1_024;
/// Limit on the tasks of one request, which share their disk syncs.
const GROUP_TASKS_MAX: usize = 128;
/// A group takes no further task once it has this size.
const GROUP_BYTES: usize = 1 << 20;

/// The type and the options of subtasks. While a handler waits for them, its slot is free for other tasks.
#[derive(Clone, Debug)]
#[must_use]
#[non_exhaustive]
pub struct SubtaskBuilder {
    parent: TaskContext,
    fields: Map<String, Value>,
}

#[derive(Serialize)]
struct SubtaskRequest<'a, I> {
    #[serde(flatten)]
    fields: &'a Map<String, Value>,
    payload: I,
}

/// The end of a subtask.
#[derive(Deserialize)]
struct SubtaskEnd {
    status: EndStatus,
    result: Option<Box<RawValue>>,
    error: Option<SubtaskFailure>,
    /// The parts that were too long to be stored.
    #[serde(default)]
    cut: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum EndStatus {
    Completed,
    Cancelled,
    #[serde(other)]
    Failed,
}

#[derive(Deserialize)]
struct SubtaskFailure {
    class: String,
    message: String,
}

impl SubtaskBuilder {
    pub(crate) fn new(parent: TaskContext, task_type: &str) -> Self {
        Self { parent, fields: Map::new() }.field("task_type", task_type)
    }

    /// Sets any field of the request by its name in JSON, as in `field("idempotent", true)`. `rc-node help task-json`
    /// lists them. [`map`](Self::map) appends `/` and the index of each input to an `idempotency_key`.
    pub fn field(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.fields.insert(name.to_owned(), value.into());
        self
    }

    /// Sets any requirement by its name in JSON, as in `require("min_cpu_cores", 4)`. `rc-node help requirements` lists
    /// them.
    pub fn require(mut self, name: &str, value: impl Into<Value>) -> Self {
        let mut requirements = match self.fields.remove("requirements") {
            Some(Value::Object(requirements)) => requirements,
            _ => Map::new(),
        };
        requirements.insert(name.to_owned(), value.into());
        self.field("requirements", requirements)
    }

    /// Runs a subtask, and returns its result.
    ///
    /// # Errors
    /// The node has refused the subtask, it has failed, or its result is not an `O`.
    pub fn call<I, O>(&self, input: &I) -> Result<O, CallError>
    where
        I: Serialize + ?Sized,
        O: DeserializeOwned,
    {
        let tasks = [self.request(input)?];
        let [task]: [String; 1] = self.parent.ask(|id| WorkerMessage::Submit { id, tasks: &tasks })?;
        self.wait(task)
    }

    /// Runs a subtask for each input, on all suitable devices at once. Returns the results in the order of the inputs.
    ///
    /// # Errors
    /// The first error of [`call`](Self::call) in that order. The remaining subtasks are then cancelled.
    pub fn map<O: DeserializeOwned>(&self, inputs: impl IntoIterator<Item: Serialize>) -> Result<Vec<O>, CallError> {
        let mut open = VecDeque::new();
        let results = self.map_into(&mut open, inputs);

        // Others may wait for a task that has a key.
        if !self.fields.contains_key(KEY_FIELD) {
            for task in &open {
                // The caller needs the first error, not this one.
                let _ = self.parent.ask::<IgnoredAny>(|id| WorkerMessage::Cancel { id, task });
            }
        }
        results
    }

    /// Keeps the ids of the subtasks that it has not waited for in `open`.
    fn map_into<O: DeserializeOwned>(
        &self,
        open: &mut VecDeque<String>,
        inputs: impl IntoIterator<Item: Serialize>,
    ) -> Result<Vec<O>, CallError> {
        let mut requests =
            inputs.into_iter().enumerate().map(|(index, input)| self.numbered_request(index, input)).peekable();
        let mut results = Vec::new();
        loop {
            while open.len() + GROUP_TASKS_MAX <= TASKS_AHEAD_MAX && requests.peek().is_some() {
                let tasks = next_group(&mut requests)?;
                open.extend(self.parent.ask::<Vec<String>>(|id| WorkerMessage::Submit { id, tasks: &tasks })?);
            }
            let Some(task) = open.pop_front() else { return Ok(results) };
            results.push(self.wait(task)?);
        }
    }

    fn request(&self, payload: impl Serialize) -> Result<Box<RawValue>, CallError> {
        serde_json::value::to_raw_value(&SubtaskRequest { fields: &self.fields, payload }).map_err(CallError::Input)
    }

    fn numbered_request(&self, index: usize, payload: impl Serialize) -> Result<Box<RawValue>, CallError> {
        match self.fields.get(KEY_FIELD).and_then(Value::as_str) {
            Some(key) => self.clone().field(KEY_FIELD, format!("{key}/{index}")).request(payload),
            None => self.request(payload),
        }
    }

    fn wait<O: DeserializeOwned>(&self, task: String) -> Result<O, CallError> {
        let end: SubtaskEnd = self.parent.ask(|id| WorkerMessage::Wait { id, task: &task })?;

        match end.status {
            EndStatus::Completed => {}
            EndStatus::Cancelled => return Err(CallError::Cancelled { task }),
            EndStatus::Failed => {
                let unknown = || SubtaskFailure { class: "task_error".to_owned(), message: "no details".to_owned() };
                let SubtaskFailure { class, message } = end.error.unwrap_or_else(unknown);
                return Err(CallError::Failed { task, class, message });
            }
        }
        if end.cut.iter().any(|part| part == "result") {
            let why = "it was too long to be stored; return large data as a blob".to_owned();
            return Err(CallError::Output { task, why });
        }

        let json = end.result.as_deref().map_or("null", RawValue::get);
        read_json(json).map_err(|error| CallError::Output { task, why: describe("result", &error) })
    }
}

fn next_group(
    requests: &mut impl Iterator<Item = Result<Box<RawValue>, CallError>>,
) -> Result<Vec<Box<RawValue>>, CallError> {
    let mut group = Vec::new();
    let mut bytes = 0;
    while group.len() < GROUP_TASKS_MAX
        && bytes < GROUP_BYTES
        && let Some(request) = requests.next().transpose()?
    {
        bytes += request.get().len();
        group.push(request);
    }
    Ok(group)
}
