//! Turns a typed function into a handler of JSON text. Does not know how tasks arrive.

use crate::{TaskContext, TaskError};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use std::fmt::Display;

/// A function that can be a task type: it takes an input and optionally a [`TaskContext`], and returns a `Result` with
/// any error that can be displayed. The compiler infers `Form`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be a handler",
    note = "a handler is `fn(Input) -> Result<Output, Error>`, and may take a `TaskContext` after its input",
    note = "it cannot be `async`; call `block_on` of your runtime inside it"
)]
pub trait HandlerFunction<Form, I, O> {
    /// Runs the function for one task.
    #[doc(hidden)]
    fn run(&mut self, input: I, task: TaskContext) -> Result<O, TaskError>;
}

/// The values of `Form`, which keep the implementations from overlapping.
pub mod form {
    pub struct Plain;
    pub struct WithContext;
}

impl<F: FnMut(I) -> Result<O, E>, I, O, E: Display + 'static> HandlerFunction<form::Plain, I, O> for F {
    fn run(&mut self, input: I, _: TaskContext) -> Result<O, TaskError> {
        self(input).map_err(TaskError::of_handler)
    }
}

impl<F: FnMut(I, TaskContext) -> Result<O, E>, I, O, E: Display + 'static> HandlerFunction<form::WithContext, I, O>
    for F
{
    fn run(&mut self, input: I, task: TaskContext) -> Result<O, TaskError> {
        self(input, task).map_err(TaskError::of_handler)
    }
}

/// The end of a task.
pub(crate) enum TaskEnd {
    Completed(Box<RawValue>),
    Failed(TaskError),
    /// The payload does not fit the input type, so the function has not run.
    Rejected(String),
    Panicked(String),
}

/// Takes the JSON text of a payload.
pub(crate) type Handler<'a> = Box<dyn FnMut(&str, TaskContext) -> TaskEnd + 'a>;

pub(crate) fn typed<'a, Form, I, O>(mut function: impl HandlerFunction<Form, I, O> + 'a) -> Handler<'a>
where
    I: DeserializeOwned,
    O: Serialize,
{
    Box::new(move |payload, task| {
        let input = match read_input(payload) {
            Ok(input) => input,
            Err(error) => return TaskEnd::Rejected(describe("payload", &error)),
        };
        function
            .run(input, task)
            .and_then(|output| write_output(&output))
            .map_or_else(TaskEnd::Failed, TaskEnd::Completed)
    })
}

type FieldError = serde_path_to_error::Error<serde_json::Error>;

pub(crate) fn read_json<T: DeserializeOwned>(json: &str) -> Result<T, FieldError> {
    serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(json))
}

fn read_input<I: DeserializeOwned>(payload: &str) -> Result<I, FieldError> {
    // A task without a payload has `{}`, but serde reads `()` and `None` only from `null`.
    read_json(payload).or_else(|error| if payload == "{}" { read_json("null").or(Err(error)) } else { Err(error) })
}

fn write_output(output: &impl Serialize) -> Result<Box<RawValue>, TaskError> {
    serde_json::value::to_raw_value(output)
        .map_err(|error| TaskError::task(format!("the handler's result cannot be written as JSON: {error}")))
}

/// Names the wrong field of the value `root`. Leaves out line and column, because users never see that text.
pub(crate) fn describe(root: &str, error: &FieldError) -> String {
    let field = match error.path().to_string().as_str() {
        "." => root.to_owned(),
        path if path.starts_with('[') => format!("{root}{path}"),
        path => format!("{root}.{path}"),
    };

    let cause = error.inner().to_string();
    let place = format!(" at line {} column {}", error.inner().line(), error.inner().column());
    format!("`{field}`: {}", cause.strip_suffix(&place).unwrap_or(&cause))
}
