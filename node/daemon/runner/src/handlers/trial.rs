//! Tries the task types that need worker processes, so that a device does not offer one whose every task would fail.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rc_node_handler::TaskContext;
use serde_json::json;

use super::HandlerSetup;

/// A module whose function `f` returns 42, in base64.
const MODULE: &str = "AGFzbQEAAAABBQFgAAF/AwIBAAcFAQFmAAAKBgEEAEEqCw==";
/// A trial takes milliseconds, unless the device is very busy.
const TRIAL_TIME_MAX: Duration = Duration::from_secs(60);

/// Runs one task of each of these types that is allowed, in workers of `program` that end afterwards. Returns the types
/// that have failed, with the reason.
pub async fn failing_types(program: &Path, allow: &std::collections::BTreeSet<String>) -> Vec<(String, String)> {
    let allow = allow.iter().filter(|word| ["python_eval", "wasm"].contains(&word.as_str())).cloned().collect();
    let setup = HandlerSetup {
        allow: &allow,
        data_dir: Path::new(""),
        allowed_paths: &[],
        own_paths: Arc::default(),
        http_allow: &[],
        worker_program: Some(program),
        describe_device: Arc::new(|| json!(null)),
        is_member: Arc::new(|_| false),
        command: None,
    };

    // The start of the node reports an error of the setup.
    let handlers = super::setup::processes(&setup).unwrap_or_default();
    let mut trials = Vec::new();
    for handler in handlers {
        trials.push(async move {
            let payload = match handler.task_type() {
                "wasm" => json!({"module": MODULE, "function": "f"}),
                _ => json!({"expression": "6 * 7"}),
            };
            let trial = handler.execute(TaskContext::detached("trial"), payload);
            // A stall says nothing about the type, and its tasks have time limits of their own.
            let why = tokio::time::timeout(TRIAL_TIME_MAX, trial).await.ok()?.err()?.message;
            Some((handler.task_type().to_owned(), why))
        });
    }

    futures_util::future::join_all(trials).await.into_iter().flatten().collect()
}
