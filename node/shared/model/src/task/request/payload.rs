//! Refuses payloads that every device would refuse, before a task is accepted that can only fail.

use super::number::InvalidRequest;
use crate::task_types::built_in;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

/// Longer payloads are checked only by the device that runs the task: reading them twice would cost time and memory.
const CHECKED_BYTES_MAX: usize = rc_scheduler::PAYLOAD_BYTES_MAX;
/// The start of a placeholder that becomes a value of any type when the task starts.
const PLACEHOLDER: &str = "{{tasks.";

/// Adds `"shell": true` to a command line without it, as Retire-Cluster's programs write it. The id of a task with a key
/// depends on that. `None` if nothing is missing.
pub(crate) fn completed(task_type: &str, payload: &RawValue) -> Option<Box<RawValue>> {
    #[derive(Deserialize)]
    struct CommandLine {
        #[serde(rename = "command")]
        _command: String,
        #[serde(default)]
        shell: Option<Value>,
        #[serde(default)]
        argv: Option<Value>,
    }

    let text = payload.get();
    // Most commands have none, and need not be read.
    if task_type != "command" || !text.contains("\"command\"") {
        return None;
    }

    let read: CommandLine = serde_json::from_str(text).ok()?;
    if read.shell.is_some() || read.argv.is_some() {
        return None;
    }

    // The last of two fields with the same name counts, so this also replaces `"shell": null`.
    RawValue::from_string(format!("{},\"shell\":true}}", text.strip_suffix('}')?)).ok()
}

/// Checks the payload of a built-in task type; other types accept any.
pub(crate) fn check(task_type: &str, payload: &RawValue) -> Result<(), InvalidRequest> {
    let text = payload.get();
    let Some(check) = built_in(task_type).and_then(|known| known.check) else { return Ok(()) };
    if text.len() > CHECKED_BYTES_MAX {
        return Ok(());
    }
    let value = serde_json::from_str(text).map_err(|error| InvalidRequest::new("payload", error.to_string()))?;
    match (check.read)(&value) {
        Err(error) if !text.contains(PLACEHOLDER) || check.has_unknown_field(&value) => {
            Err(InvalidRequest::new("payload", error.message.strip_prefix("payload ").unwrap_or(&error.message)))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::requirements::unseen_device;
    use crate::api::{TaskRequests, parse_tasks};

    fn refusal(task: &str) -> Option<String> {
        let TaskRequests::One(task) = parse_tasks(task.as_bytes()).unwrap() else { panic!("a list") };
        task.into_task(&unseen_device).err().map(|error| error.to_string())
    }

    #[test]
    fn a_payload_that_no_device_accepts_is_refused() {
        for (task, why) in [
            (r#"{"task_type": "sleep"}"#, "`payload`: field `duration` is missing"),
            (
                r#"{"task_type": "sleep", "payload": {"duration": [1]}}"#,
                "`payload`: `duration` must be a number of seconds, not a",
            ),
            (
                r#"{"task_type": "sleep", "payload": {"durration": 1}}"#,
                "`payload`: unknown payload field `durration`; did you mean `duration`?",
            ),
            (r#"{"task_type": "python_eval", "payload": 7}"#, "`payload` must be an object, not a number"),
            (r#"{"task_type": "command", "payload": {"cmd": "uname"}}"#, "`payload`: unknown payload field `cmd`"),
            (
                r#"{"task_type": "command", "after": ["01arz3ndektsv4rrffq69g5fav"],
                    "payload": {"cmd": "{{tasks.01arz3ndektsv4rrffq69g5fav.result}}"}}"#,
                "`payload`: unknown payload field `cmd`",
            ),
            #[cfg(all(unix, feature = "files"))]
            (
                r#"{"task_type": "file_operation", "after": ["01arz3ndektsv4rrffq69g5fav"], "payload":
                    {"operation": "read", "path": "a", "recursive": "{{tasks.01arz3ndektsv4rrffq69g5fav.result}}"}}"#,
                "`payload`: unknown payload field `recursive`",
            ),
        ] {
            let refused = refusal(task).unwrap_or_default();
            assert!(refused.starts_with(why), "{task}: {refused}");
        }
    }

    #[test]
    fn a_command_line_runs_in_a_shell_unless_it_says_otherwise() {
        let payload = |text: &str| {
            let task = format!(r#"{{"task_type": "command", "payload": {text}}}"#);
            let TaskRequests::One(task) = parse_tasks(task.as_bytes()).unwrap() else { panic!("a list") };
            task.into_task(&unseen_device).map(|task| String::from_utf8(task.payload.to_vec()).unwrap())
        };
        for (given, sent) in [
            (r#"{"command": "ls -la", "timeout": 10}"#, r#"{"command": "ls -la", "timeout": 10,"shell":true}"#),
            (r#"{"shell": null, "command": "ls"}"#, r#"{"shell": null, "command": "ls","shell":true}"#),
            (r#"{"command": "ls", "shell": true}"#, r#"{"command": "ls", "shell": true}"#),
            (r#"{"argv": ["echo", "\"command\""]}"#, r#"{"argv": ["echo", "\"command\""]}"#),
        ] {
            assert_eq!(payload(given).as_deref(), Ok(sent));
        }
        let refused = payload(r#"{"command": "ls", "shell": false}"#).unwrap_err();
        assert!(refused.message.contains("is run by a shell"), "{refused}");
    }

    #[test]
    fn other_payloads_are_accepted() {
        for task in [
            r#"{"task_type": "sleep", "payload": {"duration": 1.5}}"#,
            r#"{"task_type": "command", "payload": {"argv": ["docker", "ps", "--format", "{{.Names}}"]}}"#,
            r#"{"task_type": "sleep", "after": ["01arz3ndektsv4rrffq69g5fav"],
                "payload": {"duration": "{{tasks.01arz3ndektsv4rrffq69g5fav.result}}"}}"#,
            r#"{"task_type": "echo", "payload": "anything"}"#,
            r#"{"task_type": "resize", "payload": {"any": ["thing"]}}"#,
        ] {
            assert_eq!(refusal(task), None, "{task}");
        }
    }
}
