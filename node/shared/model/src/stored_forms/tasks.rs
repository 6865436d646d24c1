//! Open tasks, which may start long after the release that has accepted them was replaced.

use crate::capabilities::{CHECKPOINT_CAPABILITY, HERE_CAPABILITY, PROJECTS_CAPABILITY, VOLUME_CAPABILITY};
use crate::command::payload::CommandPayload;
use crate::task_types::checkpoint::names_file;
use rc_scheduler::{Capacity, StartAttempt, TaskSpec};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

/// The payload of an attempt in today's spelling. `payload` has the results of other tasks filled in, and the approval of
/// its secrets has been checked.
pub fn attempt_payload(start: &StartAttempt, payload: Vec<u8>) -> Vec<u8> {
    let submitted = if start.inputs.is_empty() { &payload[..] } else { &start.payload[..] };
    if is_directory_named_like_file(&start.spec, submitted) {
        with_directory_checkpoint(&payload).unwrap_or(payload)
    } else {
        payload
    }
}

/// In 0.2.0, every checkpoint is a directory. Later releases make a task whose checkpoint is a file require
/// [`VOLUME_CAPABILITY`], too.
fn is_directory_named_like_file(spec: &TaskSpec, submitted: &[u8]) -> bool {
    let requires = |name| spec.required_permissions.contains(name);
    spec.task_type == CommandPayload::TASK_TYPE
        && requires(CHECKPOINT_CAPABILITY)
        && !requires(VOLUME_CAPABILITY)
        && names_file(&CommandPayload::decode(submitted))
}

/// Appends a slash to `checkpoint`, and keeps the bytes of all other fields.
fn with_directory_checkpoint(payload: &[u8]) -> Option<Vec<u8>> {
    let mut fields: BTreeMap<String, Box<RawValue>> = serde_json::from_slice(payload).ok()?;
    let checkpoint = fields.get_mut("checkpoint")?;
    let name: String = serde_json::from_str(checkpoint.get()).ok()?;

    *checkpoint = to_raw_value(&format!("{name}/")).ok()?;
    serde_json::to_vec(&fields).ok()
}

/// The checks that a member has made before it submitted the replicas, runs and large batches of guests.
///
/// The tasks of a member that is too old to connect stay in the cluster, and a device with 0.7.0 still passes on its new
/// ones. Such a task must not get a member's rights.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GuestChecks {
    /// It refuses volumes and caches to guests, as releases since 0.3.0 do.
    pub of_volumes_and_caches: bool,
    /// It also refuses commands that only read a volume, as releases since 0.4.0 do.
    pub of_volume_readers: bool,
}

impl GuestChecks {
    /// The checks of the device with this stored record. Each release is recognised by a capability that came with it.
    pub fn of(device: &Capacity) -> Self {
        Self {
            of_volumes_and_caches: device.permissions.contains(PROJECTS_CAPABILITY),
            of_volume_readers: device.permissions.contains(HERE_CAPABILITY),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::request::TaskRequest;
    use crate::task_types::command::CheckedCommand;

    const PAYLOAD: &str = r#"{"argv":["./train"],"checkpoint":"model.ckpt","env":{"RATE":1.10}}"#;

    fn is_file(payload: &[u8]) -> bool {
        CheckedCommand::read(&serde_json::from_slice(payload).unwrap()).unwrap().checkpoint.unwrap().is_file
    }

    #[test]
    fn a_checkpoint_of_0_2_stays_a_directory_and_its_task_keeps_its_payload() {
        let task = |has_only_directory_checkpoints| {
            let request = TaskRequest::new("command", &RawValue::from_string(PAYLOAD.to_owned()).unwrap());
            TaskRequest { has_only_directory_checkpoints, ..request }.into_task(&|name| Err(name.to_owned())).unwrap()
        };
        let [early, current] = [true, false].map(task);
        assert_eq!(early.payload, current.payload);
        assert!(is_directory_named_like_file(&early.spec, &early.payload));
        assert!(!is_directory_named_like_file(&current.spec, &current.payload));

        let converted = with_directory_checkpoint(&early.payload).unwrap();
        assert_eq!((is_file(&early.payload), is_file(&converted)), (true, false));
        assert_eq!(String::from_utf8(converted).unwrap().replace("ckpt/", "ckpt").as_bytes(), &early.payload[..]);
    }
}
