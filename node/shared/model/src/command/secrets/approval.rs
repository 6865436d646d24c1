//! The approval of a task with secrets: a digest of all that decides what it runs and reaches, and for each secret a
//! keyed hash of that digest. The device that accepts the task makes it, and the device that runs the task checks it.

use super::{SECRET_PREFIX, SecretUse, required_secrets};
use crate::capabilities::SECRETS_CAPABILITY;
use crate::command::payload::CommandPayload;
use crate::command::software_notes::{software_of, software_permission};
use crate::json::interpolate::used_names;
use crate::task::limits::SandboxOptions;
use crate::task::metadata::TaskMetadata;
use crate::task::request::number::InvalidRequest;
use rc_scheduler::{Capacity, NewTask, TaskId, TaskSpec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const FIELD: &str = "payload.secrets";
/// The permissions that change what a command reaches. Those for hardware depend on the devices of the moment.
const COVERED_PERMISSIONS: [&str; 3] = ["network_access", "read_files", "write_files"];

/// The approval in a task's metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskApproval {
    /// See [`task_digest`].
    pub digest: String,
    /// The keyed hashes, by the names of the secrets.
    pub proofs: BTreeMap<String, String>,
}

impl TaskApproval {
    /// The approval that a task claims to have.
    #[must_use]
    pub fn of(spec: &TaskSpec) -> Option<Self> {
        TaskMetadata::mentioning(spec, b"\"approval\"").approval.read()
    }
}

/// The approvals that a schedule got when it was added. Its runs get no others: any member can store a schedule, so the
/// device that submits a run must not vouch for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ScheduleApprovals {
    /// The keyed hashes of each task, by its digest.
    pub tasks: BTreeMap<String, BTreeMap<String, String>>,
    /// The software that was approved, by the hash of a payload.
    locks: BTreeMap<String, String>,
}

impl ScheduleApprovals {
    /// The approvals of these tasks; `None` if they need none.
    #[must_use]
    pub fn of(tasks: &[NewTask]) -> Option<Self> {
        let mut all = Self::default();
        for NewTask { spec, payload, .. } in tasks.iter().filter(|task| required_secrets(&task.spec).next().is_some()) {
            all.tasks.extend(TaskApproval::of(spec).map(|approval| (approval.digest, approval.proofs)));
            all.locks.extend(software_of(spec).map(|id| (blake3::hash(payload).to_string(), id.to_owned())));
        }
        Some(all).filter(|all| !all.tasks.is_empty())
    }

    /// The keyed hash of a task for a secret. The device that runs a task without one refuses it.
    #[must_use]
    pub fn proof(&self, name: &str, digest: &str) -> String {
        self.tasks.get(digest).and_then(|proofs| proofs.get(name)).cloned().unwrap_or_default()
    }

    /// Gives the tasks of a run the versions of their software that were approved.
    pub fn pin_software(&self, tasks: &mut [NewTask]) {
        for NewTask { spec, payload, .. } in tasks.iter_mut().filter(|_| !self.locks.is_empty()) {
            if let Some(id) = self.locks.get(&blake3::hash(payload).to_string()) {
                spec.required_permissions.retain(|name| !name.starts_with(Capacity::SOFTWARE_PREFIX));
                spec.required_permissions.insert(software_permission(id));
            }
        }
    }
}

/// The digest of a task: its type, its whole payload before placeholders are filled, its software, sandbox and
/// permissions, and the digests of the tasks whose results it has `used`.
#[must_use]
pub fn task_digest(spec: &TaskSpec, payload: &[u8], used: &[&String]) -> String {
    let is_covered =
        |name: &&String| name.starts_with(Capacity::SOFTWARE_PREFIX) || COVERED_PERMISSIONS.contains(&name.as_str());
    let permissions: Vec<_> = spec.required_permissions.iter().filter(is_covered).collect();
    let payload = blake3::hash(payload).to_string();
    let sandbox = SandboxOptions::of(&spec.extra);
    let all = serde_json::json!([spec.task_type, payload, permissions, sandbox, used_names(spec), used]);
    blake3::Hash::from(blake3::derive_key("rc-node task digest 1", all.to_string().as_bytes())).to_string()
}

/// The tasks whose results a stored task uses.
#[must_use]
pub fn used_tasks(spec: &TaskSpec) -> Vec<TaskId> {
    spec.uses.iter().filter_map(|place| spec.after.get(*place as usize)).copied().collect()
}

/// The secrets that a new task names.
fn named(task: &NewTask) -> Result<Vec<SecretUse>, String> {
    if !task.spec.required_permissions.contains(SECRETS_CAPABILITY) {
        return Ok(Vec::new());
    }
    let entries = CommandPayload::decode(&task.payload).secrets.read();
    SecretUse::parse_all(&entries.ok_or("must be a list of names, in a payload that has each field once")?)
}

/// Makes tasks require their secrets, and adds their approvals. `first` is the place of the first task in its batch, and
/// `prove` makes the keyed hash for a name and a digest. An error has the index of its task.
///
/// The result of another task can decide what a command does, so such a task must run on a device with the secret, too.
pub fn approve(
    tasks: &mut [NewTask],
    first: usize,
    prove: impl Fn(&str, &str) -> Result<String, String>,
) -> Result<(), (InvalidRequest, usize)> {
    let mut covered = Vec::new();
    for index in (0..tasks.len()).rev() {
        let refused = |why| (InvalidRequest::new(FIELD, why), index);
        let own = named(&tasks[index]).map_err(refused)?;
        let NewTask { spec, after_new, .. } = &mut tasks[index];
        spec.required_permissions.extend(own.iter().map(|secret| format!("{SECRET_PREFIX}{}", secret.name)));

        let required: Vec<_> = required_secrets(spec).map(|name| format!("{SECRET_PREFIX}{name}")).collect();
        if required.is_empty() {
            continue;
        }

        let place = |used: &u32| {
            let in_batch = *after_new.get((*used as usize).checked_sub(spec.after.len())?)? as usize;
            in_batch.checked_sub(first).filter(|place| *place < index)
        };
        let why = "a command with secrets can only use the results of tasks that are submitted with it, in a flow that \
                   is not split into parts";
        let used: Vec<_> = spec.uses.iter().map(place).collect::<Option<_>>().ok_or_else(|| refused(why.to_owned()))?;
        used.iter().for_each(|place| tasks[*place].spec.required_permissions.extend(required.iter().cloned()));
        covered.push((index, own, used));
    }

    let mut digests = BTreeMap::new();
    for (index, own, used) in covered.into_iter().rev() {
        let NewTask { spec, payload, .. } = &mut tasks[index];
        let digest = task_digest(spec, payload, &Vec::from_iter(used.iter().filter_map(|place| digests.get(place))));
        if !own.is_empty() {
            let proof = |secret: SecretUse| prove(&secret.name, &digest).map(|proof| (secret.name, proof));
            let proofs = own.into_iter().map(proof).collect::<Result<_, _>>();
            let proofs = proofs.map_err(|why| (InvalidRequest::new(FIELD, why), index))?;
            let approval = Some(TaskApproval { digest: digest.clone(), proofs }).into();
            spec.extra = TaskMetadata { approval, ..TaskMetadata::of(spec) }.encode();
        }
        digests.insert(index, digest);
    }
    Ok(())
}
