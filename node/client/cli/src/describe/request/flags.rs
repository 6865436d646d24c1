//! Turns the flags of a task into the fields of a request.

use crate::args::TaskFlags;
use crate::describe::key_values::texts;
use crate::error::CliError;
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task::request::priority::PriorityRequest;
use rc_node_model::task::request::requirements::RequirementsRequest;
use rc_node_model::task::request::retry::RetryRequest;
use rc_node_model::task::request::sandbox::{SandboxRequest, SizeRequest};
use std::time::Duration;

/// The values of a list without spaces around them: `a, b` means `b`, not ` b`.
pub(super) fn trimmed(values: &[String]) -> Vec<String> {
    values.iter().map(|value| value.trim().to_owned()).collect()
}

/// Sets the fields for which a flag is given. The others keep their values.
pub(crate) fn apply_flags(task: &mut TaskRequest, flags: &TaskFlags) -> Result<(), CliError> {
    set(&mut task.priority, flags.priority.clone().map(PriorityRequest::Word));
    set(&mut task.name, flags.name.clone());
    set(&mut task.submitter, flags.submitter.clone());
    set(&mut task.idempotency_key, flags.idempotency_key.clone());
    set_list(&mut task.required_permissions, &flags.required_permissions);
    task.idempotent |= flags.idempotent;
    task.speculative |= flags.speculative;
    task.labels.extend(texts("--label", &flags.labels)?);

    apply_requirements(&mut task.requirements, flags);
    apply_sandbox(task.sandbox.get_or_insert_default(), flags);
    apply_retry(&mut task.retry, flags);
    Ok(())
}

fn apply_requirements(requirements: &mut RequirementsRequest, flags: &TaskFlags) {
    let own = std::mem::replace(requirements, flags.requirements.clone());
    for list in requirements.name_lists() {
        *list = trimmed(list);
    }
    requirements.timeout_seconds = seconds(flags.timeout);

    // The verbs set no other requirements.
    requirements.min_storage_gb = requirements.min_storage_gb.or(own.min_storage_gb);
    if requirements.only_devices.is_empty() {
        requirements.only_devices = own.only_devices;
    }
}

fn apply_sandbox(sandbox: &mut SandboxRequest, flags: &TaskFlags) {
    set(&mut sandbox.allow_network, flags.allow_network);
    set(&mut sandbox.allow_filesystem, flags.allow_filesystem);
    set_list(&mut sandbox.allowed_paths, &flags.allowed_paths);
    set(&mut sandbox.max_file_size, flags.max_file_size.map(SizeRequest::Bytes));
    set(&mut sandbox.max_execution_time, seconds(flags.max_execution_time));
    set(&mut sandbox.memory_limit, flags.memory_limit.map(SizeRequest::Bytes));
    set(&mut sandbox.cpu_limit, flags.cpu_limit);
}

fn apply_retry(retry: &mut RetryRequest, flags: &TaskFlags) {
    set(&mut retry.max_retries, flags.max_retries);
    set(&mut retry.backoff_strategy, flags.backoff_strategy.clone());
    set(&mut retry.base_delay, seconds(flags.base_delay));
    set(&mut retry.max_delay, seconds(flags.max_delay));
    set(&mut retry.retry_on, (!flags.retry_on.is_empty()).then(|| trimmed(&flags.retry_on)));
    set(&mut retry.crash_limit, flags.crash_limit);
}

fn set<T>(field: &mut Option<T>, flag: Option<T>) {
    if flag.is_some() {
        *field = flag;
    }
}

fn set_list(field: &mut Vec<String>, flag: &[String]) {
    if !flag.is_empty() {
        *field = trimmed(flag);
    }
}

fn seconds(time: Option<Duration>) -> Option<f64> {
    time.map(|time| time.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::describe::request::{RawObject, encode, to_json};
    use rc_node_model::command::payload::CommandPayload;

    /// The bytes of the task with these flags, which must not depend on whether it was typed or written as JSON.
    fn json(task: &TaskRequest, flags: &TaskFlags) -> String {
        let mut written = RawObject::from(task.clone());
        written.apply_flags(flags).unwrap();
        let mut typed = task.clone();
        apply_flags(&mut typed, flags).unwrap();

        let typed = String::from_utf8(encode(typed)).unwrap();
        assert_eq!(typed, String::from_utf8(to_json(&written)).unwrap());
        typed
    }

    #[test]
    fn a_flag_overrides_only_its_own_requirement() {
        let mut task = TaskRequest::new("echo", &());
        task.requirements.min_storage_gb = Some(3.0);
        task.requirements.only_devices = vec!["nas".to_owned()];
        let mut flags = TaskFlags::default();
        flags.requirements.exclude_devices = vec![" pi".to_owned()];
        let expected = r#"{"exclude_devices":["pi"],"min_storage_gb":3.0,"only_devices":["nas"]}"#;
        assert!(json(&task, &flags).contains(expected));

        flags.requirements.min_storage_gb = Some(1.0);
        flags.requirements.only_devices = vec!["attic".to_owned()];
        let expected = r#"{"exclude_devices":["pi"],"min_storage_gb":1.0,"only_devices":["attic"]}"#;
        assert!(json(&task, &flags).contains(expected));
    }

    /// `watch` derives idempotency keys from these bytes.
    #[test]
    fn a_request_has_its_fields_in_alphabetical_order_and_no_empty_ones() {
        let mut task = TaskRequest::command(&CommandPayload::of_argv(vec!["ls".to_owned()]));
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
