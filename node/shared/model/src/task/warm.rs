//! Says how a task asks for a process that stays for further tasks, and which tasks can share one. Starts no process.

use crate::command::payload::CommandPayload;
use crate::json::payload_fields::PayloadFields;
use crate::task::error::TaskError;
use crate::task_types::built_in;
use crate::task_types::cache::CacheUse;
use crate::task_types::command::CommandStdin;
use rc_node_base::text::mentions;
use rc_node_base::units::{parse_duration, show_duration};
use rc_scheduler::{BlobHash, TaskSpec};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::time::Duration;

/// The variable in a command's `env` with the time for which its process stays. A device that keeps no process
/// ignores it.
pub const WARM_VARIABLE: &str = "RCNODE_WARM";

/// The fields of a command's payload in which the tasks of one process may differ. The files in `inline` are also named
/// by their hashes.
pub const CALL_FIELDS: [&str; 4] = ["inline", "stdin", "stdin_blob", "timeout"];

/// The error for standard input that a warm process would take for several tasks, or for none.
pub const NOT_ONE_LINE: &str = "the standard input of a warm command (RCNODE_WARM) must be one line";

const IDLE_MAX: Duration = Duration::from_secs(24 * 3600);

/// Reads the time for which an idle process stays.
///
/// # Errors
/// The text says what is accepted.
pub fn parse_idle_time(text: &str) -> Result<Duration, String> {
    let time = parse_duration(text).ok().filter(|time| !time.is_zero() && *time <= IDLE_MAX);
    time.ok_or_else(|| format!("must be a duration above 0 and up to {}, e.g. \"5m\"", show_duration(IDLE_MAX)))
}

/// Reads the idle time that a command asks for, if any, and checks its input as far as that is known.
pub(crate) fn asked_for(
    fields: &PayloadFields<'_>,
    env: &[(&str, std::borrow::Cow<'_, str>)],
    stdin: Option<&CommandStdin>,
) -> Result<Option<Duration>, TaskError> {
    let Some((_, time)) = env.iter().find(|(name, _)| *name == WARM_VARIABLE) else { return Ok(None) };
    let time = parse_idle_time(time).map_err(|why| TaskError::invalid(format!("`env.{WARM_VARIABLE}` {why}")))?;
    if let Some(field) = ["checkpoint", "terminal"].into_iter().find(|field| fields.value(field).is_some()) {
        return Err(TaskError::invalid(format!("a warm command ({WARM_VARIABLE}) cannot have a `{field}`")));
    }
    let is_one_line = match stdin {
        Some(CommandStdin::Bytes(bytes)) => bytes.split_last().is_some_and(|(_, line)| !line.contains(&b'\n')),
        other => other.is_some(),
    };
    if is_one_line { Ok(Some(time)) } else { Err(TaskError::invalid(NOT_ONE_LINE)) }
}

/// The number under which devices list a task's warm process or first cache, or that its folder prefers, for placement.
/// Tasks with the same number may still be unable to share a process, which the device decides.
pub fn affinity_key(spec: &TaskSpec, payload: &[u8]) -> Option<u32> {
    if spec.required_permissions.contains(crate::capabilities::CACHE_CAPABILITY) {
        return Some(CacheUse::parse(CommandPayload::decode(payload).cache.read()?.first()?).ok()?.affinity_key());
    } else if spec.required_permissions.contains(crate::capabilities::HERE_CAPABILITY) {
        return mentions(payload, b"prefers").then(|| CommandPayload::decode(payload).details().folder.prefers)?;
    }

    let fields: BTreeMap<&str, &RawValue> = if spec.task_type == CommandPayload::TASK_TYPE {
        mentions(payload, WARM_VARIABLE.as_bytes()).then_some(())?;
        let fields: BTreeMap<&str, &RawValue> = serde_json::from_slice(payload).ok()?;
        let env: BTreeMap<String, &RawValue> = serde_json::from_str(fields.get("env")?.get()).ok()?;
        env.contains_key(WARM_VARIABLE).then_some(fields)?
    } else {
        built_in(&spec.task_type).is_none().then(BTreeMap::new)?
    };
    let shared = fields.iter().filter(|(name, _)| !CALL_FIELDS.contains(*name));
    let texts = [spec.task_type.as_str(), spec.submitter.as_deref().unwrap_or_default()];
    let mut hasher = blake3::Hasher::new();
    for text in texts.into_iter().chain(shared.flat_map(|(name, json)| [*name, json.get()])) {
        hasher.update(text.as_bytes()).update(b"\0");
    }
    Some(BlobHash(*hasher.finalize().as_bytes()).short())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_that_differ_only_in_their_input_have_one_key() {
        let key = |task_type: &str, payload: &str| {
            affinity_key(&TaskSpec { task_type: task_type.to_owned(), ..TaskSpec::idempotent() }, payload.as_bytes())
        };
        let first = key("command", r#"{"argv":["a"],"env":{"RCNODE_WARM":"5m"},"stdin":"1"}"#).unwrap();
        assert_eq!(key("command", r#"{"stdin":"2","env":{"RCNODE_WARM":"5m"},"argv":["a"]}"#), Some(first));
        assert_ne!(key("command", r#"{"argv":["b"],"env":{"RCNODE_WARM":"5m"},"stdin":"1"}"#).unwrap(), first);
        assert_eq!(key("command", r#"{"argv":["echo","RCNODE_WARM"],"env":{}}"#), None);
        assert_eq!(key("echo", r#"{"env":{"RCNODE_WARM":"5m"}}"#), None);
        assert_eq!(key("embed", "1").unwrap(), key("embed", "2").unwrap());
    }
}
