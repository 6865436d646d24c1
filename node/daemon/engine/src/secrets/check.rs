//! Checks that an attempt is the task that its approval speaks of. The handler checks the keyed hashes, when it takes
//! the values.

use super::{SecretDistributor, catch_up, look};
use crate::handle::NodeHandle;
use rc_node_driver::attempts::blob_staging::failed;
use rc_node_driver::attempts::preparation::PayloadError;
use rc_node_driver::hooks::PreparationFailure;
use rc_node_model::command::secrets::{TaskApproval, task_digest, used_tasks};
use rc_scheduler::{AttemptOutcome, DeviceId, ErrorClass, SchedulerView, StartAttempt, TaskId, TaskSpec};
use std::collections::BTreeMap;
use std::sync::Weak;

/// Most tasks whose results reach one command with secrets; a flow that is submitted in one piece has no more.
const USED_MAX: usize = rc_node_model::api::TASKS_PER_REQUEST_MAX;

/// Why an attempt does not get its secrets.
#[derive(Debug)]
pub(crate) enum ApprovalError {
    /// It never will.
    Refused(&'static str),
    /// A task whose result it uses cannot be read now.
    Unreadable(String),
}

impl PreparationFailure for ApprovalError {
    fn into_outcome(self: Box<Self>, _: SchedulerView<'_>) -> AttemptOutcome {
        match *self {
            Self::Refused(why) => failed(ErrorClass::PermissionDenied, why.to_owned()),
            Self::Unreadable(why) => failed(ErrorClass::Network, why),
        }
    }
}

impl From<ApprovalError> for PayloadError {
    fn from(error: ApprovalError) -> Self {
        Self::Preparer(Box::new(error))
    }
}

fn unreadable(error: impl std::fmt::Display) -> ApprovalError {
    ApprovalError::Unreadable(format!("cannot check the tasks whose results it uses: {error}"))
}

impl SecretDistributor {
    /// Checks an attempt that has an approval. `payload` still has its placeholders.
    pub(crate) async fn check(&self, start: &StartAttempt, payload: &[u8]) -> Result<(), ApprovalError> {
        let Some(TaskApproval { digest, proofs, .. }) = TaskApproval::of(&start.spec) else { return Ok(()) };
        let node =
            self.node.subscribe().wait_for(|node| node.strong_count() > 0).await.map(|node| Weak::upgrade(&node));
        let node = node.ok().flatten().ok_or_else(|| unreadable("the node is stopping"))?;
        catch_up(&node).await;
        if !proofs.iter().all(|(name, proof)| self.vault.approves(name, &digest, proof)) {
            // The accepting device may have a later key.
            drop(look(&node).await);
        }

        let heads: Vec<_> = proofs.keys().filter_map(|name| self.vault.head(name)).collect();
        let is_reader = |id| heads.iter().all(|head| head.audience.readers.iter().any(|key| key.id() == id));
        let used = digests(&node, &start.spec, &is_reader).await?;
        if digest_of(&start.spec, payload, &used) != digest {
            return Err(ApprovalError::Refused("the task differs from the one that was approved to use its secrets"));
        }
        Ok(())
    }
}

fn digest_of(spec: &TaskSpec, payload: &[u8], known: &BTreeMap<TaskId, String>) -> String {
    task_digest(spec, payload, &Vec::from_iter(used_tasks(spec).iter().filter_map(|task| known.get(task))))
}

/// The digests of all tasks whose results reach a task, each computed after those that it uses.
async fn digests(
    node: &NodeHandle,
    spec: &TaskSpec,
    is_reader: &(dyn Fn(DeviceId) -> bool + Sync),
) -> Result<BTreeMap<TaskId, String>, ApprovalError> {
    let mut known = BTreeMap::new();
    let mut open = used_tasks(spec);
    let mut visits = 0;
    while let Some(task) = open.pop() {
        if known.contains_key(&task) {
            continue;
        }

        // Each task is visited before and after those that it uses.
        visits += 1;
        let report = node.task(task).await.map_err(unreadable)?;
        let spec = report.spec.ok_or_else(|| unreadable("a record is incomplete"))?;
        if visits > 2 * USED_MAX || !report.device.is_some_and(is_reader) {
            return Err(ApprovalError::Refused("the task uses a result from a device that does not have its secrets"));
        }

        let unknown: Vec<_> = used_tasks(&spec).into_iter().filter(|used| !known.contains_key(used)).collect();
        if !unknown.is_empty() {
            open.extend([task].into_iter().chain(unknown));
            continue;
        }

        let payload = match spec.payload_blob {
            Some(blob) => node.blobs().load(blob, node.blobs().payload_bytes_max()).await.map_err(unreadable)?,
            None => report.payload.to_vec(),
        };
        known.insert(task, digest_of(&spec, &payload, &known));
    }
    Ok(known)
}
