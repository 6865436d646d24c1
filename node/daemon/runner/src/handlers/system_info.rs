//! `system_info`: returns the device's current record, which the caller supplies.

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::Value;

use rc_node_handler::{TaskContext, TaskHandler};
use rc_node_model::json::payload_fields::PayloadFields;
use rc_node_model::task::error::TaskError;

/// Returns the record. Called on a runtime thread for every task, so it must return within about a millisecond.
pub type RecordSource = Arc<dyn Fn() -> Value + Send + Sync>;

/// The handler of `system_info`.
pub struct SystemInfo {
    source: RecordSource,
}

impl SystemInfo {
    /// A handler that returns the record from `source`.
    pub fn new(source: RecordSource) -> Self {
        Self { source }
    }
}

#[async_trait]
impl TaskHandler for SystemInfo {
    fn task_type(&self) -> &str {
        "system_info"
    }

    fn runs_inline(&self) -> bool {
        true
    }

    async fn execute(&self, _: TaskContext, payload: Value) -> Result<Value, TaskError> {
        PayloadFields::new(&payload, &[])?;
        Ok((self.source)())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[tokio::test]
    async fn returns_the_current_record() {
        let count = std::sync::atomic::AtomicU32::new(0);
        let source = move || json!({"n": count.fetch_add(1, std::sync::atomic::Ordering::Relaxed)});
        let handler = SystemInfo::new(Arc::new(source));
        assert_eq!(handler.execute(TaskContext::detached("t"), json!({})).await, Ok(json!({"n": 0})));
        assert_eq!(handler.execute(TaskContext::detached("t"), json!(null)).await, Ok(json!({"n": 1})));
        let error = handler.execute(TaskContext::detached("t"), json!({"verbose": true})).await.unwrap_err();
        assert!(error.message.contains("`verbose`"), "{}", error.message);
    }
}
