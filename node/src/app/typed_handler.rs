//! Makes a [`TaskHandler`] of an async function with typed input and output.

use super::program_handler::fingerprint_of;
use async_trait::async_trait;
use rc_node_base::parse_error::json_cause;
use rc_node_handler::{TaskContext, TaskHandler};
use rc_node_model::api::InvalidRequest;
use rc_node_model::json::payload_fields::PassedOn;
use rc_node_model::task::error::TaskError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::marker::PhantomData;

/// Whether a second run of a task could be noticed outside its result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SideEffects {
    Possible,
    None,
}

pub(super) struct TypedHandler<F, I> {
    task_type: String,
    side_effects: SideEffects,
    function: F,
    input: PhantomData<fn(I)>,
}

impl<F, I> TypedHandler<F, I> {
    pub(super) fn new(task_type: &str, side_effects: SideEffects, function: F) -> Self {
        Self { task_type: task_type.to_owned(), side_effects, function, input: PhantomData }
    }
}

#[async_trait]
impl<F, R, I, O> TaskHandler for TypedHandler<F, I>
where
    F: Fn(I, TaskContext) -> R + Send + Sync,
    R: Future<Output = Result<O, TaskError>> + Send,
    I: DeserializeOwned + Send,
    O: Serialize,
{
    fn task_type(&self) -> &str {
        &self.task_type
    }

    fn side_effects(&self) -> bool {
        self.side_effects == SideEffects::Possible
    }

    fn fingerprint(&self) -> Option<String> {
        // One executable may choose among functions when it starts.
        Some(fingerprint_of(std::any::type_name::<(F, I)>()))
    }

    fn passes_on(&self) -> PassedOn {
        // `execute` reads the payload's text, so the executor need not parse a long payload into a `Value`.
        PassedOn::Payload
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        // Input and output travel as text, because a `Value` rounds numbers beyond 64 bits.
        let input = match ctx.written_payload() {
            Some(text) => read_input(text).inspect_err(|_| ctx.settings().reruns.note_unread_payload())?,
            // The handler was called without an executor, as in a test.
            None => read_input(&payload.to_string())?,
        };

        let output = (self.function)(input, ctx.clone()).await?;

        let text = serde_json::to_string(&output).map_err(not_json)?;
        let result = serde_json::from_str(&text).map_err(not_json)?;
        ctx.set_written_result(text);
        Ok(result)
    }
}

/// Reads a payload. An error names the field.
fn read_input<I: DeserializeOwned>(payload: &str) -> Result<I, TaskError> {
    let error = match serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(payload)) {
        Ok(input) => return Ok(input),
        Err(error) => error,
    };

    // A task without a payload has `{}`, but serde reads `()` and `None` only from `null`.
    if payload == "{}"
        && let Ok(input) = serde_json::from_str("null")
    {
        return Ok(input);
    }

    let field = match error.path().to_string().as_str() {
        "." => "payload".to_owned(),
        path if path.starts_with('[') => format!("payload{path}"),
        path => format!("payload.{path}"),
    };
    let invalid = InvalidRequest::new(field, json_cause(error.inner(), payload));
    Err(TaskError::invalid(invalid.to_string()))
}

fn not_json(error: serde_json::Error) -> TaskError {
    TaskError::task(format!("the handler's result cannot be written as JSON: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Order {
        count: u128,
        #[serde(default)]
        sizes: Vec<u8>,
    }

    #[test]
    fn a_wrong_payload_names_its_field() {
        let table = [
            (r#"{"count": 1, "sizes": "S"}"#, r#"`payload.sizes` must be a list, not the text "S""#),
            (r#"{"count": 1, "sizes": [1, 300]}"#, "`payload.sizes[1]` must be a whole number from 0 to 255, not 300"),
            ("{}", "`payload`: missing field `count`"),
            ("7", "`payload` must be an object, not 7"),
        ];
        for (payload, expected) in table {
            assert_eq!(read_input::<Order>(payload).unwrap_err().message, expected);
        }

        let mistyped = read_input::<Order>(r#"{"cuont": 1}"#).unwrap_err().message;
        assert!(mistyped.starts_with("`payload.cuont`") && mistyped.contains("`count`"), "{mistyped}");
    }

    #[test]
    fn a_payload_keeps_its_digits_and_may_be_absent() {
        let largest = format!(r#"{{"count": {}}}"#, u128::MAX);
        assert_eq!(read_input(&largest), Ok(Order { count: u128::MAX, sizes: Vec::new() }));
        assert_eq!(read_input("{}"), Ok(()));
    }
}
