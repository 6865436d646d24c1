//! `echo`: returns its payload. Does no work of its own, which makes it the task to measure overhead with.

use async_trait::async_trait;
use serde_json::Value;

use super::{TaskContext, TaskError, TaskHandler};
use crate::base::blocking::compute;
use crate::base::pairs::in_one_line;

// The names of earlier releases.
pub use self::EchoHandler as Echo;

/// The handler of `echo`.
#[derive(Debug, Default)]
pub struct EchoHandler;

#[async_trait]
impl TaskHandler for EchoHandler {
    fn task_type(&self) -> &str {
        "echo"
    }

    fn runs_inline(&self) -> bool {
        true
    }

    fn passes_on(&self) -> super::PassedOn {
        super::PassedOn::Payload
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        if let Some(long) = ctx.written_payload().filter(|text| super::PassedOn::is_long(text.as_bytes())) {
            ctx.set_written_result(compute(long.len(), || in_one_line(long)));
        }
        Ok(payload)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[tokio::test]
    async fn any_json_comes_back_as_it_is() {
        for payload in [json!(null), json!(1), json!("x"), json!([{"deep": [1, 2.5, "ü"]}])] {
            assert_eq!(EchoHandler.execute(TaskContext::detached("t"), payload.clone()).await, Ok(payload));
        }
    }

    #[tokio::test]
    async fn every_digit_of_a_double_comes_back() {
        let sent = json!((1..1_000).map(|n| f64::from(n).sqrt() / 7.0).collect::<Vec<_>>()).to_string();
        let back = EchoHandler.execute(TaskContext::detached("t"), serde_json::from_str(&sent).unwrap()).await;
        assert_eq!(back.unwrap().to_string(), sent);
    }
}
