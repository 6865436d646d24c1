//! `echo`: returns its payload. Does no work of its own, which makes it the task to measure overhead with.

use async_trait::async_trait;
use serde_json::Value;

use rc_node_base::blocking::compute;
use rc_node_base::pairs::in_one_line;
use rc_node_handler::{TaskContext, TaskHandler};
use rc_node_model::task::error::TaskError;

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

    fn passes_on(&self) -> rc_node_model::json::payload_fields::PassedOn {
        rc_node_model::json::payload_fields::PassedOn::Payload
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        if let Some(long) =
            ctx.written_payload().filter(|text| rc_node_model::json::payload_fields::PassedOn::is_long(text.as_bytes()))
        {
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
