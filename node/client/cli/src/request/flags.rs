//! Turns the flags of a task into the fields of a request.

use crate::args::TaskFlags;
use crate::error::CliError;
use crate::key_values::texts;
use rc_node_model::request::TaskRequest;
use rc_node_model::request::priority::PriorityRequest;
use rc_node_model::request::retry::RetryRequest;
use rc_node_model::request::sandbox::{SandboxRequest, SizeRequest};
use std::time::Duration;

/// The values of a list without spaces around them: `a, b` means `b`, not ` b`.
pub(super) fn trimmed(values: &[String]) -> Vec<String> {
    values.iter().map(|value| value.trim().to_owned()).collect()
}

/// A request without type and payload that has the fields which the flags set. The flags for requirements are not in
/// it: they serialize to the fields of their names.
pub(super) fn request(flags: &TaskFlags) -> Result<TaskRequest, CliError> {
    let seconds = |time: Option<Duration>| time.map(|time| time.as_secs_f64());
    let sandbox = SandboxRequest {
        allow_network: flags.allow_network,
        allow_filesystem: flags.allow_filesystem,
        allowed_paths: trimmed(&flags.allowed_paths),
        max_file_size: flags.max_file_size.map(SizeRequest::Bytes),
        max_execution_time: seconds(flags.max_execution_time),
        memory_limit: flags.memory_limit.map(SizeRequest::Bytes),
        cpu_limit: flags.cpu_limit,
    };
    let retry = RetryRequest {
        max_retries: flags.max_retries,
        backoff_strategy: flags.backoff_strategy.clone(),
        base_delay: seconds(flags.base_delay),
        max_delay: seconds(flags.max_delay),
        retry_on: (!flags.retry_on.is_empty()).then(|| trimmed(&flags.retry_on)),
        crash_limit: flags.crash_limit,
    };
    let mut task = TaskRequest {
        priority: flags.priority.clone().map(PriorityRequest::Word),
        name: flags.name.clone(),
        submitter: flags.submitter.clone(),
        idempotency_key: flags.idempotency_key.clone(),
        idempotent: flags.idempotent,
        speculative: flags.speculative,
        required_permissions: trimmed(&flags.required_permissions),
        labels: texts("--label", &flags.labels)?,
        sandbox: Some(sandbox),
        retry,
        ..TaskRequest::default()
    };
    task.requirements.timeout_seconds = seconds(flags.timeout);
    Ok(task)
}

#[cfg(test)]
mod tests {
    use super::super::with_flags;
    use super::*;
    use rc_node_model::command_payload::CommandPayload;

    /// `watch` derives idempotency keys from these bytes.
    #[test]
    fn a_request_has_its_fields_in_alphabetical_order_and_no_empty_ones() {
        let mut task = TaskRequest::command(&CommandPayload::of_argv(vec!["ls".to_owned()]));
        let json =
            |task: &TaskRequest, flags: &TaskFlags| serde_json::to_string(&with_flags(task, flags).unwrap()).unwrap();
        assert_eq!(json(&task, &TaskFlags::default()), r#"{"payload":{"argv":["ls"]},"task_type":"command"}"#);
        task.retry.retry_on = Some(vec!["preempted".to_owned()]);
        task.name = Some("own".to_owned());
        let flags = TaskFlags {
            name: Some("n".to_owned()),
            labels: vec!["a=b".to_owned()],
            timeout: Some(Duration::from_secs(2)),
            allow_network: Some(false),
            memory_limit: Some(7),
            crash_limit: Some(1),
            ..TaskFlags::default()
        };
        let expected = concat!(
            r#"{"labels":{"a":"b"},"name":"n","payload":{"argv":["ls"]},"requirements":{"timeout_seconds":2.0},"#,
            r#""retry":{"crash_limit":1,"retry_on":["preempted"]},"sandbox":{"allow_network":false,"memory_limit":7},"#,
            r#""task_type":"command"}"#
        );
        assert_eq!(json(&task, &flags), expected);
    }
}
